<?xml version="1.0" encoding="utf-8"?>
<feed xmlns="http://www.w3.org/2005/Atom">
<id>{{ id }}</id>
<title>{{ title }}</title>
<updated>{{ updated }}</updated>
<author><name>{{ title }}</name></author>
<link rel="alternate" type="text/html" href="{{ url }}"/>
<link rel="self" type="application/atom+xml" href="{{ url }}feed.atom"/>
{%- for entry in entries %}
<entry>
<id>{{ entry.id }}</id>
<title>{{ entry.event.status() }}: {{ entry.event.title }}</title>
<updated>{{ entry.updated }}</updated>
<link rel="alternate" type="text/html" href="{{ url }}"/>
<content type="xhtml"><div xmlns="http://www.w3.org/1999/xhtml">
{%- if entry.event.is_cancelled() %}
<p>Was planned for {{ entry.event.start.text }}</p>
{%- else if let Some(end) = entry.event.end %}
<p>From {{ entry.event.start.text }} to {{ end.text }}</p>
{%- else %}
<p>Since {{ entry.event.start.text }}</p>
{%- endif %}
{%- if !entry.event.affects.is_empty() %}
<p>Affects {{ entry.event.affects }}</p>
{%- endif %}
{%- for (at, text) in entry.event.updates %}
<p><b>{{ at.text }}</b>{% for line in text.lines() %}<br/>{{ line }}{% endfor %}</p>
{%- endfor %}
{%- for part in entry.event.parts %}
<p>{{ part }}</p>
{%- endfor %}
{%- for detail in entry.event.details %}
<p>{{ detail }}</p>
{%- endfor %}
</div></content>
</entry>
{%- endfor %}
</feed>
