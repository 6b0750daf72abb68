//! Converts a provider of Gatus's `alerting` to a webhook.

use serde_json::{Value, json};

use super::{Settings, scalar, set, variables};
use crate::sink::WebhookConfig;

/// Parts of templates: a whole message, and whether it is the last of its incident.
const MESSAGE: &str = r#"{{ title ~ "\n" ~ text }}"#;
const IS_OVER: &str = r#"event in ["ended", "merged"]"#;

/// The settings of a provider.
struct Provider<'a>(&'a Settings);

/// The webhook for a provider, without its `services`.
pub(super) fn webhook(name: &str, settings: &Settings) -> Result<Settings, String> {
    let (provider, mut webhook) = (Provider(settings), Settings::new());
    let (url, template) = match name {
        "slack" | "discord" | "teams" | "teams-workflows" => {
            set(&mut webhook, "format", name.split('-').next());
            (provider.required("webhook-url")?, None)
        }
        "ntfy" => {
            set(&mut webhook, "format", Some("ntfy"));
            let bearer = |token| json!({ "Authorization": format!("Bearer {token}") });
            set(&mut webhook, "headers", provider.text("token").map(bearer));
            let base = provider.base("url", "https://ntfy.sh");
            (format!("{base}/{}", provider.required("topic")?), None)
        }
        "custom" => {
            let headers = settings.get("headers").and_then(Value::as_object).map(|all| {
                let text = |value| variables(&scalar(value).unwrap_or_default());
                all.iter().map(|(name, it)| (name.clone(), text(it).into())).collect::<Settings>()
            });
            set(&mut webhook, "headers", headers);
            (provider.required("url")?, Some(provider.custom()?))
        }
        _ => provider.with_template(name).map(|(url, template)| (url, Some(template)))?,
    };
    set(&mut webhook, "url", Some(url));
    set(&mut webhook, "format", template.as_ref().map(|_| "template"));
    set(&mut webhook, "template", template);
    Ok(webhook)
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

impl Provider<'_> {
    fn text(&self, key: &str) -> Option<String> {
        scalar(self.0.get(key)?).filter(|text| !text.is_empty()).map(|text| variables(&text))
    }

    fn required(&self, key: &str) -> Result<String, String> {
        self.text(key).ok_or_else(|| format!("`{key}` is missing"))
    }

    fn quoted(&self, key: &str) -> Result<String, String> {
        self.required(key).map(|text| Value::from(text).to_string())
    }

    /// A URL to which a path can be added.
    fn base(&self, key: &str, default: &str) -> String {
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
                let priority = ("priority", self.text("priority").or_else(|| part("5")));
                let url = format!("{base}/message?token={}", self.required("token")?);
                (url, object(&[title, ("message", part(MESSAGE)), priority]))
            }
            "pushover" => {
                let token = ("token", Some(self.quoted("application-token")?));
                let user = ("user", Some(self.quoted("user-key")?));
                let message = ("message", part(r#"{{ (title ~ "\n" ~ text)[:1024] }}"#));
                let url = "https://api.pushover.net/1/messages.json".to_owned();
                (url, object(&[token, user, message]))
            }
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
            let own =
                self.0.get("placeholders").map(|it| &it["ALERT_TRIGGERED_OR_RESOLVED"][state]);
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
