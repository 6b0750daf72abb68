//! How a receiver's critical messages get attention: by a mention, or by a priority.

use regex::Regex;

use super::{Format, Message};
use crate::config::FormatName;

/// Most bytes of a mention.
const MAX_MENTION: usize = 300;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Urgency {
    mention: Option<String>,
    priority: Option<u8>,
}

/// The mentions that a chat acts on.
struct MentionSyntax {
    /// The name of the chat.
    chat: &'static str,
    /// A regular expression for a mention that notifies somebody.
    pattern: &'static str,
    /// The forms that a warning suggests.
    forms: &'static str,
}

const SLACK: MentionSyntax = MentionSyntax {
    chat: "Slack",
    pattern: r"<[@!][^\s>]+>|\B@(?:here|channel|everyone)\b",
    forms: "`@here`, `<@MEMBER_ID>` or `<!subteam^GROUP_ID>`",
};

const DISCORD: MentionSyntax = MentionSyntax {
    chat: "Discord",
    pattern: r"<@[&!]?\d+>|\B@(?:here|everyone)\b",
    forms: "`@here`, `@everyone`, `<@USER_ID>` or `<@&ROLE_ID>`",
};

impl Urgency {
    /// Refuses what would notify nobody, since no receiver says so.
    pub(crate) fn new(
        mention: Option<&str>,
        priority: Option<u8>,
        format: Option<&Format>,
    ) -> Result<Self, String> {
        if priority.is_some_and(|priority| !(1..=5).contains(&priority)) {
            return Err("`priority` must be from 1 to 5".to_owned());
        }
        let Some(mention) = mention.map(str::trim) else {
            return Ok(Self { mention: None, priority });
        };
        if mention.is_empty() || mention.len() > MAX_MENTION || mention.contains(char::is_control) {
            return Err(format!("`mention` must be one line of 1 to {MAX_MENTION} bytes"));
        }
        let mention = match format {
            Some(Format::Slack) => for_slack(mention)?,
            Some(Format::Teams) if !mention.split_whitespace().all(is_teams_id) => {
                return Err("`mention` must be e-mail addresses or Entra ids, separated by spaces"
                    .to_owned());
            }
            _ => mention.to_owned(),
        };
        Ok(Self { mention: Some(mention), priority })
    }

    pub(super) fn mention(&self, message: &Message) -> Option<&str> {
        self.mention.as_deref().filter(|_| message.is_urgent())
    }

    pub(super) fn priority(&self, message: &Message) -> Option<u8> {
        self.priority.filter(|_| message.is_urgent())
    }
}

/// What is wrong with a mention that a chat takes, but shows as plain text. Releases have accepted it, so it is no
/// error.
pub(crate) fn idle_mention(mention: &str, format: FormatName) -> Option<String> {
    let MentionSyntax { chat, pattern, forms } = if format == FormatName::Slack {
        SLACK
    } else if format == FormatName::Discord {
        DISCORD
    } else {
        return None;
    };
    let rest = Regex::new(pattern).expect("a valid expression").replace_all(mention, " ");
    let attempt =
        rest.split_whitespace().find(|word| word.starts_with('@') || word.starts_with("<@"));
    let idle = match attempt {
        Some(word) => word,
        // No part of it notifies anybody, as with a bare id.
        None if rest == mention => mention,
        None => return None,
    };
    Some(format!("{chat} notifies nobody for the `mention` {idle:?}; write {forms}"))
}

fn for_slack(mention: &str) -> Result<String, String> {
    let word = |word: &str| match word.strip_prefix('@') {
        Some(all @ ("here" | "channel" | "everyone")) => Ok(format!("<!{all}>")),
        Some(_) => Err(format!(
            "Slack notifies nobody for the `mention` {word}; write `<@MEMBER_ID>` or `<!subteam^GROUP_ID>`"
        )),
        None => Ok(word.to_owned()),
    };
    Ok(mention.split_whitespace().map(word).collect::<Result<Vec<_>, _>>()?.join(" "))
}

fn is_teams_id(word: &str) -> bool {
    let is_address =
        word.split_once('@').is_some_and(|(name, domain)| !name.is_empty() && domain.contains('.'));
    let is_guid = word.len() == 36 && word.chars().all(|c| c.is_ascii_hexdigit() || c == '-');
    (is_address || is_guid) && !word.contains(['<', '>', ','])
}
