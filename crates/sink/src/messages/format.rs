//! The body of a message for each kind of receiver.
//!
//! What a target wrote goes only into fields without markup, or into a block of code. The bounds are in
//! bytes, which is never more than a service allows in characters.

use serde::Serialize;
use serde_json::{Value, json};
use url::Url;

use rollcall_judge::incident::why;
use rollcall_model::words;

use super::{
    Template, Urgency,
    backlog::Meanwhile,
    message::{Event, Kind, Message, Severity},
};

/// Most bytes of a title, of one line, and of all lines. Discord's title and Slack's section, which take 256 and
/// 3,000 characters, are the smallest.
const MAX_TITLE: usize = 250;
const MAX_LINE: usize = 400;
const MAX_TEXT: usize = 2800;

/// Most bytes of Slack's header.
const MAX_HEADER: usize = 150;

/// A longer link is left out.
const MAX_LINK: usize = 500;

/// Most bytes of `PagerDuty`'s summary, which is all that a call or a text message has.
const MAX_SUMMARY: usize = 1024;

#[derive(Debug, Clone, PartialEq, Serialize)]
pub enum Format {
    Slack,
    Teams,
    Discord,
    Ntfy { topic: String },
    PagerDuty { routing_key: String },
    Template(Template),
}

/// How a message is coloured.
#[derive(Debug, Clone, Copy)]
enum Tone {
    Bad,
    Middling,
    Good,
}

/// A link below a message.
#[derive(Debug, Clone, Copy)]
struct Link<'a> {
    /// The word that is shown.
    text: &'static str,
    url: &'a str,
}

impl Format {
    /// Whether the receiver keeps a list of open incidents, and so has to hear the end of each.
    pub const fn keeps_state(&self) -> bool {
        matches!(self, Self::PagerDuty { .. } | Self::Template(_))
    }

    /// Whether the receiver gets a message at all.
    pub(super) fn takes(&self, message: &Message) -> bool {
        if message.is_acknowledgement() {
            return !matches!(self, Self::Template(template) if !template.knows_acknowledgements());
        }
        message.event != Event::Merged || self.keeps_state()
    }

    /// The body without what a receiver may refuse although it is not essential; `None` for a template.
    pub(super) fn render_without_extras(&self, message: &Message) -> Option<String> {
        if matches!(self, Self::Template(_)) {
            return None;
        }
        let mut plain = Message { link: None, ..message.clone() };
        plain.about.runbook_url = None;
        Some(self.render(&plain, &Urgency::default()))
    }

    pub(super) fn render(&self, message: &Message, urgency: &Urgency) -> String {
        let mention = urgency.mention(message);
        let body = match self {
            Self::Slack => slack(message, mention),
            Self::Teams => teams(message, mention),
            Self::Discord => discord(message, mention),
            Self::Ntfy { topic } => ntfy(message, topic, urgency.priority(message)),
            Self::PagerDuty { routing_key } => pager_duty(message, routing_key),
            Self::Template(template) => return template.render(message),
        };
        body.to_string()
    }
}

impl Message {
    const fn tone(&self) -> Tone {
        match self.severity {
            _ if self.is_unresolved || self.is_acknowledgement() => Tone::Middling,
            _ if self.event.is_last() => Tone::Good,
            Severity::Warning => Tone::Middling,
            Severity::Critical => Tone::Bad,
        }
    }

    fn short_link(&self) -> Option<&str> {
        self.link.as_deref().filter(|link| link.len() <= MAX_LINK)
    }

    /// The runbook is left out once there is nothing to do.
    fn runbook(&self) -> Option<&str> {
        self.about.runbook_url.as_deref().filter(|_| !self.event.is_last())
    }

    /// The link to the details, and then that to the runbook, as far as the message has them.
    fn links(&self) -> impl Iterator<Item = Link<'_>> {
        let details = self.short_link().map(|url| Link { text: "Details", url });
        let runbook = self.runbook().map(|url| Link { text: "Runbook", url });
        details.into_iter().chain(runbook)
    }

    /// As many lines as fit, each as `escape` writes its characters.
    pub(super) fn text(&self, escape: Escape) -> String {
        self.text_below("", escape)
    }

    /// The text below a `heading`. It begins with the rest of the title if the heading is cut.
    fn text_below(&self, heading: &str, escape: Escape) -> String {
        let lines = self.lateness().into_iter().chain(self.lines());
        let lines = lines.map(|line| fit(&line, MAX_LINE, escape));
        let mut text = String::new();
        for line in self.rest_of_title(heading, escape).into_iter().chain(lines) {
            if text.len() + line.len() + "\n…".len() > MAX_TEXT {
                return text + "…";
            }
            text.extend([&line, "\n"]);
        }
        text.trim_end().to_owned()
    }

    /// The end of the title that a `heading` has cut off, unless it is longer than two lines.
    fn rest_of_title(&self, heading: &str, escape: Escape) -> Option<String> {
        let title = fit(&self.title, usize::MAX, escape);
        // A title may end in an ellipsis of its own.
        if heading == title {
            return None;
        }
        let shown = heading.strip_suffix('…')?;
        let rest = title.strip_prefix(shown)?;
        (rest.len() <= 2 * MAX_LINE).then(|| format!("…{rest}"))
    }
}

/// What stands for a character that a receiver would take for markup.
type Escape = fn(char) -> Option<&'static str>;

pub(super) const PLAIN: Escape = |_| None;

/// A text of at most so many bytes, with no half of a word or of an escape at its end.
fn fit(text: &str, most: usize, escape: Escape) -> String {
    let mut whole = String::new();
    // The last end of a character that leaves room for the ellipsis.
    let mut cut = 0;
    for character in text.chars() {
        match escape(character) {
            Some(escaped) => whole.push_str(escaped),
            None => whole.push(character),
        }
        if whole.len() > most {
            return format!("{}…", words::head(&whole, cut));
        }
        if whole.len() + '…'.len_utf8() <= most {
            cut = whole.len();
        }
    }
    whole
}

fn slack(message: &Message, mention: Option<&str>) -> Value {
    let escape: Escape = |character| match character {
        '&' => Some("&amp;"),
        '<' => Some("&lt;"),
        '>' => Some("&gt;"),
        _ => None,
    };
    let plain = |text: &str| json!({ "type": "plain_text", "text": text, "emoji": false });
    let sign = match message.tone() {
        Tone::Bad => '🔴',
        Tone::Middling => '🟡',
        Tone::Good => '🟢',
    };
    let heading = fit(&message.title, MAX_HEADER - sign.len_utf8() - " ".len(), escape);
    let mut blocks = vec![json!({ "type": "header", "text": plain(&format!("{sign} {heading}")) })];
    let text = message.text_below(&heading, escape);
    if !text.is_empty() {
        blocks.push(json!({ "type": "section", "text": plain(&text) }));
    }
    let markup = |text: &str| json!({ "type": "mrkdwn", "text": text, "verbatim": true });
    if let Some(mention) = mention {
        blocks.push(json!({ "type": "section", "text": markup(mention) }));
    }
    let mut footer = vec![plain(&fit(&message.footer(), MAX_LINE, escape))];
    for Link { text, url } in message.links() {
        footer.push(markup(&format!("<{}|{text}>", fit(url, usize::MAX, escape))));
    }
    blocks.push(json!({ "type": "context", "elements": footer }));
    // `text` is what a phone shows.
    json!({
        "text": fit(&message.title, MAX_LINE, escape),
        "mrkdwn": false,
        "unfurl_links": false,
        "unfurl_media": false,
        "blocks": blocks,
    })
}

/// An Adaptive Card, as Workflows takes it. Unlike a `TextBlock`, a `TextRun` knows no Markdown.
fn teams(message: &Message, mention: Option<&str>) -> Value {
    let block = |run: Value| json!({ "type": "RichTextBlock", "inlines": [run] });
    let color = match message.tone() {
        Tone::Bad => "attention",
        Tone::Middling => "warning",
        Tone::Good => "good",
    };
    let title = fit(&message.title, MAX_TITLE, PLAIN);
    let mut body = vec![block(json!({
        "type": "TextRun", "text": title, "size": "large", "weight": "bolder", "color": color,
    }))];
    let text = message.text_below(&title, PLAIN);
    body.extend(text.lines().map(|line| block(json!({ "type": "TextRun", "text": line }))));
    let tag = |id: &str| format!("<at>{id}</at>");
    if let Some(people) = mention {
        let tags = people.split_whitespace().map(tag).collect::<Vec<_>>().join(" ");
        body.push(json!({ "type": "TextBlock", "text": tags, "wrap": true }));
    }
    let footer = fit(&message.footer(), MAX_LINE, PLAIN);
    body.push(block(
        json!({ "type": "TextRun", "text": footer, "size": "small", "isSubtle": true }),
    ));
    let action =
        |Link { text, url }| json!({ "type": "Action.OpenUrl", "title": text, "url": url });
    let mut card = json!({
        "type": "message",
        "summary": title,
        "attachments": [{
            "contentType": "application/vnd.microsoft.card.adaptive",
            "content": {
                "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
                "type": "AdaptiveCard",
                "version": "1.4",
                "body": body,
                "actions": message.links().map(action).collect::<Vec<_>>(),
            },
        }],
    });
    if let Some(people) = mention {
        let entity = |id: &str| json!({ "type": "mention", "text": tag(id), "mentioned": { "id": id, "name": id } });
        let entities: Vec<_> = people.split_whitespace().map(entity).collect();
        card["attachments"][0]["content"]["msteams"] = json!({ "entities": entities });
    }
    card
}

fn discord(message: &Message, mention: Option<&str>) -> Value {
    let color = match message.tone() {
        Tone::Bad => 0xd7_3a_49,
        Tone::Middling => 0xdb_ab_09,
        Tone::Good => 0x28_a7_45,
    };
    let in_code: Escape = |character| (character == '`').then_some("'");
    // A title has Markdown, though no links.
    let title = fit(&message.title, MAX_TITLE, |character| match character {
        '`' => Some("'"),
        '\\' => Some(r"\\"),
        '*' => Some(r"\*"),
        '_' => Some(r"\_"),
        '~' => Some(r"\~"),
        '|' => Some(r"\|"),
        _ => None,
    });
    // The rest of a title goes on in a block of code, so it is found by the title without its backslash escapes.
    let shown: Vec<_> = title.split(r"\\").map(|piece| piece.replace('\\', "")).collect();
    let mut embed = json!({
        "title": title,
        "color": color,
        "footer": { "text": fit(&message.footer(), MAX_LINE, PLAIN) },
    });
    let text = message.text_below(&shown.join("\\"), in_code);
    if !text.is_empty() {
        embed["description"] = format!("```\n{text}\n```").into();
    }
    // Discord refuses a link to a host without a dot.
    let has_dot = |link: &str| {
        Url::parse(link).is_ok_and(|url| url.host_str().is_some_and(|host| host.contains('.')))
    };
    let of_title = message.short_link().filter(|link| has_dot(link));
    if let Some(link) = of_title {
        embed["url"] = link.into();
    }
    let others = message.links().skip(usize::from(of_title.is_some()));
    let fields: Vec<_> =
        others.map(|Link { text, url }| json!({ "name": text, "value": url })).collect();
    if !fields.is_empty() {
        embed["fields"] = fields.into();
    }
    let mut body = json!({ "embeds": [embed], "allowed_mentions": { "parse": [] } });
    // Only `content` can mention anybody, and it has nothing from a target.
    if let Some(mention) = mention {
        body["content"] = mention.into();
        body["allowed_mentions"]["parse"] = json!(["users", "roles", "everyone"]);
    }
    body
}

fn ntfy(message: &Message, topic: &str, priority: Option<u8>) -> Value {
    let (usual, tag) = match message.tone() {
        Tone::Bad => (4, "red_circle"),
        Tone::Middling => (3, "yellow_circle"),
        Tone::Good => (2, "green_circle"),
    };
    let title = fit(&message.title, MAX_TITLE, PLAIN);
    let footer = fit(&message.footer(), MAX_LINE, PLAIN);
    let text = format!("{}\n{footer}", message.text_below(&title, PLAIN));
    let mut body = json!({
        "topic": topic,
        "title": title,
        "message": text.trim_start(),
        "priority": priority.unwrap_or(usual),
        "tags": [tag],
    });
    if let Some(link) = message.short_link() {
        body["click"] = link.into();
    }
    if let Some(link) = message.runbook() {
        body["actions"] = json!([{ "action": "view", "label": "Runbook", "url": link }]);
    }
    body
}

/// Version 2 of the Events API.
fn pager_duty(message: &Message, routing_key: &str) -> Value {
    let key = format!("rollcall-{}", message.receivers_key());
    if message.event.is_last() {
        return json!({ "routing_key": routing_key, "dedup_key": key, "event_action": "resolve" });
    }
    let summary = pager_duty_summary(message);
    // A page that arrives after its outage has been resolved is only information.
    let is_over =
        message.bookkeeping.is_late && message.bookkeeping.meanwhile == Some(Meanwhile::Resolved);
    // A test page keeps its severity, since PagerDuty's rules may route by that.
    let is_sample = message.is_test && message.severity == Severity::Warning;
    let link = |Link { text, url }| json!({ "href": url, "text": text });
    json!({
        "routing_key": routing_key,
        "dedup_key": key,
        "event_action": "trigger",
        "client": "rollcall",
        "links": message.links().map(link).collect::<Vec<_>>(),
        "payload": {
            "summary": fit(&summary, MAX_SUMMARY, PLAIN),
            "source": fit(&message.node, MAX_TITLE, PLAIN),
            "severity": if is_sample || is_over { json!("info") } else { json!(message.severity) },
            "timestamp": message.began,
            "custom_details": { "incident": message.incident, "evidence": message.text(PLAIN) },
        },
    })
}

/// The title, with what else somebody has to know who only gets a call or a text message.
fn pager_duty_summary(message: &Message) -> String {
    let mut parts = vec![message.title.clone()];
    let is_of_node = message.services.first().is_some_and(|service| service.is_node);
    let affected =
        || message.services.iter().skip(1).filter(|service| is_of_node || service.is_affected);
    // The first line may be a statement of the cause, such as that only the new version fails. One about an affected
    // service only repeats the title.
    if message.kind == Kind::Incident
        && !message.is_test
        && let Some(first_line) = message.lines().into_iter().next()
        && message.cause.contains(&first_line)
        && !affected().any(|service| first_line.starts_with(&format!("{}: ", service.name)))
    {
        // The title has the name of a lone service, and how much of it fails.
        let name = if let [only] = &message.services[..] { Some(&only.name) } else { None };
        let news = name.and_then(|name| first_line.strip_prefix(&format!("{name}: ")));
        parts.push(news.map_or(first_line.as_str(), why::without_count).to_owned());
    }
    if let Some(lateness) = message.lateness() {
        parts.push(lateness);
    }
    parts.join("; ")
}
