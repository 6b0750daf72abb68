//! A body of the user's own, in the language of Jinja.

use arcstr::ArcStr;
use minijinja::{AutoEscape, Environment, UndefinedBehavior, Value, value::Serde};
use serde::{Serialize, de::IgnoredAny};
use tracing::error;

use super::{
    format::PLAIN,
    message::{Kind, Message},
    wording::inert,
};

/// Most instructions of one rendering, so that no loop holds up the daemon.
const FUEL: u64 = 100_000;

#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Template {
    source: String,
    /// Whether every value is written as JSON, and the whole must be JSON.
    is_json: bool,
}

/// The variables of a template.
#[derive(Debug, Serialize)]
struct Variables {
    #[serde(flatten)]
    message: Message,
    text: String,
}

impl Template {
    /// Tries the template on samples, so that a mistake shows before an outage does.
    pub(crate) fn new(source: String, is_json: bool) -> Result<Self, String> {
        let template = Self { source, is_json };
        for sample in Message::samples("node", Some("https://rollcall.example/ui/".to_owned())) {
            template.try_render(&sample).map_err(|why| format!("the template fails: {why}"))?;
        }
        Ok(template)
    }

    /// Whether the template tells acknowledgements apart. Any other would take one for bad news, and may ring for it.
    pub(super) fn knows_acknowledgements(&self) -> bool {
        self.source.contains("acknowledged_by")
    }

    /// If the template fails for this very message, the receiver gets its variables: it may refuse
    /// them, but the message is not lost without a try.
    pub(super) fn render(&self, message: &Message) -> String {
        self.try_render(message).unwrap_or_else(|why| {
            error!(why, "The template of a webhook fails; posting its variables");
            serde_json::json!(Variables::of(message)).to_string()
        })
    }

    fn try_render(&self, message: &Message) -> Result<String, String> {
        let is_json = self.is_json;
        let mut environment = Environment::new();
        environment.set_fuel(Some(FUEL));
        environment.set_undefined_behavior(UndefinedBehavior::Strict);
        environment.set_auto_escape_callback(move |_| {
            if is_json { AutoEscape::Json } else { AutoEscape::None }
        });
        let variables = Value::from(Serde(Variables::of(message)));
        let body = environment.render_named_str("template", &self.source, variables);
        let body = body.map_err(|error| error.to_string())?;
        match serde_json::from_str::<IgnoredAny>(&body) {
            Err(error) if is_json => Err(format!(
                "its result is no JSON ({error}); values come with their quotes, so write \
                 `{{\"text\": {{{{ title }}}}}}`"
            )),
            Ok(_) | Err(_) => Ok(body),
        }
    }
}

impl Variables {
    fn of(message: &Message) -> Self {
        let key = message.receivers_key().to_owned();
        let text = message.text(PLAIN);
        let mut message = Message { key, lines: None, ..message.clone() };
        if message.is_of_warnings() {
            message.kind = Kind::Warning;
        }
        // Whoever registers an instance chooses its names.
        let make_inert = |name: &mut ArcStr| *name = inert(name).into();
        for service in &mut message.services {
            make_inert(&mut service.name);
            for instance in &mut service.instances {
                make_inert(instance);
            }
            if let Some(dependency) = &mut service.follows {
                make_inert(dependency);
            }
        }
        make_inert(&mut message.bookkeeping.lead);
        message.node = inert(&message.node);
        Self { message, text }
    }
}
