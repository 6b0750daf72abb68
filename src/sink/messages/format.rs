//! The body of a message for each kind of receiver.
//!
//! What a target wrote goes only into fields without markup, or into a block of code. The bounds are in
//! bytes, which is never more than a service allows in characters.

use serde::Serialize;
use serde_json::{Value, json};

use super::{
    Template,
    message::{Event, Message, Severity},
};

/// Most bytes of a title, of one line, and of all lines. Slack's header and section, which take 150 and
/// 3,000 characters, are the smallest.
const MAX_TITLE: usize = 150;
const MAX_LINE: usize = 400;
const MAX_TEXT: usize = 2800;

/// A longer link is left out.
const MAX_LINK: usize = 500;

/// Most bytes of `PagerDuty`'s summary, which is all that a call or a text message has.
const MAX_SUMMARY: usize = 1024;

#[derive(Debug, Clone, PartialEq, Serialize)]
pub(crate) enum Format {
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

impl Format {
    /// Whether the receiver keeps a list of open incidents, and so has to hear the end of each.
    pub(crate) const fn keeps_state(&self) -> bool {
        matches!(self, Self::PagerDuty { .. } | Self::Template(_))
    }

    pub(super) fn takes(&self, message: &Message) -> bool {
        message.event != Event::Merged || self.keeps_state()
    }

    pub(super) fn render(&self, message: &Message) -> String {
        let body = match self {
            Self::Slack => slack(message),
            Self::Teams => teams(message),
            Self::Discord => discord(message),
            Self::Ntfy { topic } => ntfy(message, topic),
            Self::PagerDuty { routing_key } => pager_duty(message, routing_key),
            Self::Template(template) => return template.render(message),
        };
        body.to_string()
    }
}

impl Message {
    const fn tone(&self) -> Tone {
        match self.severity {
            _ if self.is_unresolved => Tone::Middling,
            _ if self.event.is_last() => Tone::Good,
            Severity::Warning => Tone::Middling,
            Severity::Critical => Tone::Bad,
        }
    }

    fn short_link(&self) -> Option<&str> {
        self.link.as_deref().filter(|link| link.len() <= MAX_LINK)
    }

    /// As many lines as fit, each as `escape` writes its characters.
    pub(super) fn text(&self, escape: Escape) -> String {
        let mut text = String::new();
        for line in self.lines().iter().map(|line| fit(line, MAX_LINE, escape)) {
            if text.len() + line.len() + "\n…".len() > MAX_TEXT {
                return text + "…";
            }
            text.extend([&line, "\n"]);
        }
        text.trim_end().to_owned()
    }
}

/// What stands for a character that a receiver would take for markup.
type Escape = fn(char) -> Option<&'static str>;

pub(super) const PLAIN: Escape = |_| None;

/// A text of at most so many bytes, with no half of an escape at its end.
fn fit(text: &str, most: usize, escape: Escape) -> String {
    let (mut whole, mut cut) = (String::new(), 0);
    for character in text.chars() {
        match escape(character) {
            Some(escaped) => whole.push_str(escaped),
            None => whole.push(character),
        }
        if whole.len() > most {
            return format!("{}…", &whole[..cut]);
        }
        if whole.len() + '…'.len_utf8() <= most {
            cut = whole.len();
        }
    }
    whole
}

fn slack(message: &Message) -> Value {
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
    let header = fit(&format!("{sign} {}", message.title), MAX_TITLE, escape);
    let mut blocks = vec![json!({ "type": "header", "text": plain(&header) })];
    let text = Some(message.text(escape)).filter(|text| !text.is_empty());
    blocks.extend(text.map(|text| json!({ "type": "section", "text": plain(&text) })));
    let mut footer = vec![plain(&fit(&message.footer(), MAX_LINE, escape))];
    footer.extend(message.short_link().map(|link| {
        let text = format!("<{}|Details>", fit(link, usize::MAX, escape));
        json!({ "type": "mrkdwn", "text": text, "verbatim": true })
    }));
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
fn teams(message: &Message) -> Value {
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
    let text = message.text(PLAIN);
    body.extend(text.lines().map(|line| block(json!({ "type": "TextRun", "text": line }))));
    let footer = fit(&message.footer(), MAX_LINE, PLAIN);
    body.push(block(
        json!({ "type": "TextRun", "text": footer, "size": "small", "isSubtle": true }),
    ));
    let action = |url| json!({ "type": "Action.OpenUrl", "title": "Details", "url": url });
    json!({
        "type": "message",
        "summary": title,
        "attachments": [{
            "contentType": "application/vnd.microsoft.card.adaptive",
            "content": {
                "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
                "type": "AdaptiveCard",
                "version": "1.4",
                "body": body,
                "actions": Vec::from_iter(message.short_link().map(action)),
            },
        }],
    })
}

fn discord(message: &Message) -> Value {
    let color = match message.tone() {
        Tone::Bad => 0xd7_3a_49,
        Tone::Middling => 0xdb_ab_09,
        Tone::Good => 0x28_a7_45,
    };
    let mut embed = json!({
        "title": fit(&message.title, MAX_TITLE, PLAIN),
        "color": color,
        "footer": { "text": fit(&message.footer(), MAX_LINE, PLAIN) },
    });
    let text = message.text(|character| (character == '`').then_some("'"));
    if !text.is_empty() {
        embed["description"] = format!("```\n{text}\n```").into();
    }
    if let Some(link) = message.short_link() {
        embed["url"] = link.into();
    }
    json!({ "embeds": [embed], "allowed_mentions": { "parse": [] } })
}

fn ntfy(message: &Message, topic: &str) -> Value {
    let (priority, tag) = match message.tone() {
        Tone::Bad => (4, "red_circle"),
        Tone::Middling => (3, "yellow_circle"),
        Tone::Good => (2, "green_circle"),
    };
    let text = format!("{}\n{}", message.text(PLAIN), fit(&message.footer(), MAX_LINE, PLAIN));
    let mut body = json!({
        "topic": topic,
        "title": fit(&message.title, MAX_TITLE, PLAIN),
        "message": text.trim_start(),
        "priority": priority,
        "tags": [tag],
    });
    if let Some(link) = message.short_link() {
        body["click"] = link.into();
    }
    body
}

/// Version 2 of the Events API.
fn pager_duty(message: &Message, routing_key: &str) -> Value {
    let key = format!("rollcall-{}", message.receivers_key());
    if message.event.is_last() {
        return json!({ "routing_key": routing_key, "dedup_key": key, "event_action": "resolve" });
    }
    let summary = match message.cause.first() {
        Some(cause) => format!("{}: {cause}", message.title),
        None => message.title.clone(),
    };
    let link = |href| json!({ "href": href, "text": "Details" });
    json!({
        "routing_key": routing_key,
        "dedup_key": key,
        "event_action": "trigger",
        "client": "rollcall",
        "links": Vec::from_iter(message.short_link().map(link)),
        "payload": {
            "summary": fit(&summary, MAX_SUMMARY, PLAIN),
            "source": fit(&message.node, MAX_TITLE, PLAIN),
            "severity": if message.is_test { json!("info") } else { json!(message.severity) },
            "timestamp": message.began,
            "custom_details": { "incident": message.incident, "evidence": message.text(PLAIN) },
        },
    })
}
