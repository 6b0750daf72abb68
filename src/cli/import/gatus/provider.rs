//! Converts a provider of Gatus's `alerting` to a webhook, and names the keys that are lost.
//!
//! Discord's `message-content` becomes `mention` if it is short enough. ntfy's `priority`, by
//! default 3, stays, and its `email` becomes the header `X-Email`. Pushover's and Gotify's settings
//! go into the template. Mentions and raised priorities are only for what is critical.

use std::{cell::RefCell, collections::BTreeSet, time::Duration};

use serde_json::{Value, json};

use rollcall_model::duration::Period;
use rollcall_sink::WebhookConfig;

use super::{Settings, endpoint::period, scalar, set, variables};

/// Parts of templates: a whole message, and whether it is the last of its incident.
const MESSAGE: &str = r#"{{ title ~ "\n" ~ text }}"#;
const IS_OVER: &str = r#"event in ["ended", "merged"]"#;

/// The setting of an alert that is passed here among those of its provider.
pub(super) const REMINDER: &str = "minimum-reminder-interval";

/// The limits of a webhook's `remind_every`, and of its `mention` in bytes.
const MIN_REMINDER: Duration = Duration::from_secs(60);
const MAX_MENTION: usize = 300;

/// The defaults of Gatus.
const NTFY_PRIORITY: i64 = 3;
const GOTIFY_PRIORITY: &str = "5";
const PUSHOVER_RETRY: &str = "60";
const PUSHOVER_EXPIRE: &str = "3600";

/// What has become of a provider.
pub(super) struct Converted {
    /// Without its `services`.
    pub(super) webhook: Settings,
    /// The keys that have no part in it.
    pub(super) lost: Vec<String>,
}

/// The settings of a provider.
struct Provider<'a> {
    settings: &'a Settings,
    /// The keys whose values were used. All others are lost, whatever Gatus may add.
    taken: RefCell<BTreeSet<&'static str>>,
}

pub(super) fn convert(name: &str, settings: &Settings) -> Result<Converted, String> {
    let provider = Provider { settings, taken: RefCell::default() };
    let webhook = provider.webhook(name)?;
    let taken = provider.taken.into_inner();
    let lost =
        settings.iter().filter(|(key, value)| is_set(value) && !taken.contains(key.as_str()));
    Ok(Converted { webhook, lost: lost.map(|(key, _)| key.clone()).collect() })
}

/// Whether Gatus tells a value from a missing one.
pub(super) fn is_set(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Bool(is_on) => *is_on,
        Value::Number(number) => number.as_i64() != Some(0),
        Value::String(text) => !text.is_empty(),
        Value::Array(all) => !all.is_empty(),
        Value::Object(all) => !all.is_empty(),
    }
}

/// Fails if the daemon would reject a webhook. One with variables cannot be judged here.
pub(super) fn validate(webhook: &Settings) -> Result<(), String> {
    let webhook = Value::from(webhook.clone());
    if webhook.to_string().contains("${") {
        return Ok(());
    }
    let config = serde_json::from_value::<WebhookConfig>(webhook);
    config.map_err(|error| error.to_string())?.read().map(drop)
}

/// A JSON object with these members, whose values are parts of a template.
fn object(members: &[(&str, Option<String>)]) -> String {
    let member =
        |(key, value): &(&str, Option<String>)| Some(format!("\"{key}\": {}", value.as_ref()?));
    format!("{{ {} }}", members.iter().filter_map(member).collect::<Vec<_>>().join(", "))
}

/// An expression for a priority: as given while an incident is critical, otherwise at most `usual`.
fn urgency(priority: &str, usual: &str) -> String {
    format!(r#"({priority} if severity == "critical" else [{priority}, {usual}] | min)"#)
}

impl Provider<'_> {
    fn webhook(&self, name: &str) -> Result<Settings, String> {
        let mut webhook = Settings::new();
        let (url, template) = match name {
            "slack" | "discord" | "teams" | "teams-workflows" => {
                set(&mut webhook, "format", name.split('-').next());
                if name == "discord" {
                    set(&mut webhook, "mention", self.mention());
                }
                (self.required("webhook-url")?, None)
            }
            "ntfy" => {
                webhook.extend(self.ntfy());
                let base = self.base("url", "https://ntfy.sh");
                (format!("{base}/{}", self.required("topic")?), None)
            }
            "custom" => {
                let headers = self.take("headers", Value::as_object).map(|all| {
                    let text = |value| variables(&scalar(value).unwrap_or_default());
                    all.iter()
                        .map(|(name, it)| (name.clone(), text(it).into()))
                        .collect::<Settings>()
                });
                set(&mut webhook, "headers", headers);
                (self.required("url")?, Some(self.custom()?))
            }
            _ => self.with_template(name).map(|(url, template)| (url, Some(template)))?,
        };
        // As with the format `pagerduty`, nobody is woken for a certificate that has weeks left.
        set(&mut webhook, "min_severity", (name == "pagerduty").then_some("critical"));
        // Chats remind by default, which Gatus does not.
        let never = template.is_none().then(|| Value::from("0s"));
        set(&mut webhook, "remind_every", self.reminder().or(never));
        set(&mut webhook, "url", Some(url));
        set(&mut webhook, "format", template.as_ref().map(|_| "template"));
        set(&mut webhook, "template", template);
        Ok(webhook)
    }

    /// Reads a key, which counts as converted if that succeeds.
    fn take<'a, T>(
        &'a self,
        key: &'static str,
        read: impl FnOnce(&'a Value) -> Option<T>,
    ) -> Option<T> {
        let value = read(self.settings.get(key)?)?;
        self.taken.borrow_mut().insert(key);
        Some(value)
    }

    fn parsed<T>(&self, key: &'static str, parse: impl FnOnce(String) -> Option<T>) -> Option<T> {
        self.take(key, |value| parse(variables(&scalar(value).filter(|text| !text.is_empty())?)))
    }

    fn text(&self, key: &'static str) -> Option<String> {
        self.parsed(key, Some)
    }

    /// A whole number other than zero or a variable, as a part of a template.
    fn number(&self, key: &'static str) -> Option<String> {
        self.parsed(key, |text| match text.parse::<i64>() {
            Ok(number) => (number != 0).then(|| number.to_string()),
            Err(_) => text.contains("${").then_some(text),
        })
    }

    fn reminder(&self) -> Option<Value> {
        self.parsed(REMINDER, |text| match text.parse::<Period>() {
            Ok(every) => (every.get() >= MIN_REMINDER).then(|| period(every.get())),
            Err(_) => text.contains("${").then(|| text.into()),
        })
    }

    fn mention(&self) -> Option<String> {
        self.parsed("message-content", |text| {
            let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
            let fits = (1..=MAX_MENTION).contains(&line.len()) && !line.contains(char::is_control);
            fits.then_some(line)
        })
    }

    /// The settings of a webhook for ntfy, but for its URL.
    fn ntfy(&self) -> Settings {
        let (mut webhook, mut headers) = (Settings::new(), Settings::new());
        set(&mut headers, "Authorization", self.text("token").map(|it| format!("Bearer {it}")));
        set(&mut headers, "X-Email", self.text("email"));
        let priority = self.parsed("priority", |text| match text.parse::<i64>() {
            Ok(number) => (1..=5).contains(&number).then(|| json!(number)),
            Err(_) => text.contains("${").then(|| json!(text)),
        });
        set(&mut webhook, "format", Some("ntfy"));
        set(&mut webhook, "headers", Some(headers).filter(|all| !all.is_empty()));
        set(&mut webhook, "priority", priority.or_else(|| Some(json!(NTFY_PRIORITY))));
        webhook
    }

    /// The body for Pushover.
    fn pushover(&self) -> Result<String, String> {
        let priorities = ["priority", "resolved-priority"].map(|key| self.number(key));
        let [open, over] = priorities.each_ref().map(|it| it.as_deref().unwrap_or("0"));
        let priority = format!("{{{{ {over} if {IS_OVER} else {} }}}}", urgency(open, "0"));
        // Pushover refuses an emergency without `retry` and `expire`, and otherwise ignores them.
        let is_emergency = [open, over].iter().any(|it| *it == "2" || it.contains("${"));
        let repeat = |key: &'static str, default: &str| {
            let seconds = self.number(key).unwrap_or_else(|| default.to_owned());
            (key, is_emergency.then_some(seconds))
        };
        // As an expression, so that braces in it mean nothing.
        let literal =
            |key: &'static str| (key, self.quoted(key).ok().map(|it| format!("{{{{ {it} }}}}")));
        Ok(object(&[
            ("token", Some(self.quoted("application-token")?)),
            ("user", Some(self.quoted("user-key")?)),
            ("message", Some(r#"{{ (title ~ "\n" ~ text)[:1024] }}"#.to_owned())),
            ("priority", Some(priority)),
            repeat("retry", PUSHOVER_RETRY),
            repeat("expire", PUSHOVER_EXPIRE),
            ("ttl", self.number("ttl")),
            literal("title"),
            literal("sound"),
            literal("device"),
        ]))
    }

    fn required(&self, key: &'static str) -> Result<String, String> {
        self.text(key).ok_or_else(|| format!("`{key}` is missing"))
    }

    fn quoted(&self, key: &'static str) -> Result<String, String> {
        self.required(key).map(|text| Value::from(text).to_string())
    }

    /// A URL to which a path can be added.
    fn base(&self, key: &'static str, default: &str) -> String {
        self.text(key).as_deref().unwrap_or(default).trim_end_matches('/').to_owned()
    }

    /// The URL and the body for a provider that has no format of its own.
    fn with_template(&self, name: &str) -> Result<(String, String), String> {
        let part = |text: &str| Some(text.to_owned());
        let (title, text) = (("title", part("{{ title }}")), ("text", part(MESSAGE)));
        Ok(match name {
            "mattermost" | "rocketchat" | "googlechat" => {
                let channel = ("channel", self.quoted("channel").ok());
                (self.required("webhook-url")?, object(&[text, channel]))
            }
            "telegram" => {
                let base = self.base("api-url", "https://api.telegram.org");
                let chat = ("chat_id", Some(self.quoted("id")?));
                let topic = ("message_thread_id", self.quoted("topic-id").ok());
                let url = format!("{base}/bot{}/sendMessage", self.required("token")?);
                (url, object(&[chat, topic, text]))
            }
            "gotify" => {
                let key = "server-url";
                let base = self.base(key, &self.required(key)?);
                let given = self.number("priority");
                let priority =
                    urgency(given.as_deref().unwrap_or(GOTIFY_PRIORITY), GOTIFY_PRIORITY);
                let priority = ("priority", Some(format!("{{{{ {priority} }}}}")));
                let url = format!("{base}/message?token={}", self.required("token")?);
                (url, object(&[title, ("message", part(MESSAGE)), priority]))
            }
            "pushover" => ("https://api.pushover.net/1/messages.json".to_owned(), self.pushover()?),
            // The format `pagerduty` takes its key only from a file.
            "pagerduty" => {
                let payload = object(&[
                    ("summary", part("{{ title[:1000] }}")),
                    ("source", part("{{ node }}")),
                    ("severity", part(r#"{{ "info" if is_test else severity }}"#)),
                    ("custom_details", Some(object(&[text]))),
                ]);
                let action = format!(r#"{{{{ "resolve" if {IS_OVER} else "trigger" }}}}"#);
                let body = object(&[
                    ("routing_key", Some(self.quoted("integration-key")?)),
                    ("dedup_key", part(r#"{{ "rollcall-" ~ key }}"#)),
                    ("event_action", Some(action)),
                    ("payload", Some(payload)),
                ]);
                ("https://events.pagerduty.com/v2/enqueue".to_owned(), body)
            }
            _ => return Err("there is no such receiver; see `webhooks` and `alertmanagers`".into()),
        })
    }

    /// The body of `custom`, with its placeholders as expressions.
    fn custom(&self) -> Result<String, String> {
        let is_post = self.text("method").is_some_and(|it| it.eq_ignore_ascii_case("POST"));
        let url = self.required("url")?;
        if !is_post || ["[ALERT_", "[ENDPOINT_", "[RESULT_"].iter().any(|it| url.contains(it)) {
            return Err("a webhook is a POST to a fixed URL".to_owned());
        }
        let word = |state: &str| {
            let words = self.take("placeholders", |all| all.get("ALERT_TRIGGERED_OR_RESOLVED"));
            let own = words.map(|it| &it[state]);
            Value::from(own.and_then(scalar).map_or_else(|| state.to_owned(), |it| variables(&it)))
        };
        let state = format!("{} if {IS_OVER} else {}", word("RESOLVED"), word("TRIGGERED"));
        let mut body = self.required("body")?;
        let is_json = body.trim_start().starts_with('{');
        for (placeholder, value) in [
            ("[ALERT_TRIGGERED_OR_RESOLVED]", &*state),
            ("[ALERT_DESCRIPTION]", "title"),
            ("[ENDPOINT_NAME]", r#"services | map(attribute="name") | join(", ")"#),
            ("[ENDPOINT_GROUP]", r#""""#),
            ("[ENDPOINT_URL]", r#"link or """#),
            ("[RESULT_ERRORS]", "text"),
            ("[RESULT_CONDITIONS]", "text"),
        ] {
            // In JSON they stand within the quotes of a string.
            let within = if is_json { " | tojson)[1:-1]" } else { ")" };
            body = body.replace(placeholder, &format!("{{{{ (({value}){within} | safe }}}}"));
        }
        Ok(body)
    }
}
