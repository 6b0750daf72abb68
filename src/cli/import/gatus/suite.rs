//! Converts a suite to a service with one check of HTTP steps.

use std::{
    collections::{BTreeSet, HashMap},
    sync::LazyLock,
    time::Duration,
};

use regex::{Captures, Regex};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::{
    Endpoint, Entry, Others, Settings, Switch,
    alerting::Alerts,
    condition::json_path,
    endpoint::{self, Certificate, duration, period},
    scalar, set, tags, texts, variables,
};
use crate::cli::import::{Check, Service};

/// The defaults of Gatus.
const INTERVAL: Duration = Duration::from_secs(600);
const TIMEOUT: Duration = Duration::from_secs(300);

/// Most characters of a step's name.
const MAX_NAME: usize = 40;

static REFERENCE: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"\[CONTEXT\]\.([A-Za-z0-9_.-]+)").expect("a valid expression"));

#[derive(Debug, Default, Deserialize)]
#[serde(default, expecting = "a suite")]
pub(super) struct Suite {
    pub(super) enabled: Option<Switch>,
    pub(super) name: Option<String>,
    pub(super) group: Option<String>,
    interval: Option<String>,
    timeout: Option<String>,
    context: Value,
    endpoints: Option<Vec<Endpoint>>,
    #[serde(flatten)]
    others: Others,
}

/// What `[CONTEXT]` stands for, step by step.
struct Context<'a> {
    initial: &'a Value,
    /// For each key that has been stored, the step that did so last, and its placeholder.
    stored: HashMap<&'a str, (usize, &'a str)>,
    /// What each step has to take. Only what is used, since Gatus does not fail for the rest.
    takes: Vec<Settings>,
    /// The first key that is used but has no value.
    lacking: Option<String>,
}

impl Suite {
    pub(super) fn steps(&self) -> impl Iterator<Item = &Endpoint> {
        self.endpoints.iter().flatten().filter(|step| step.enabled != Some(Switch::Off))
    }

    pub(super) fn convert(&self, name: String, alerts: &Alerts) -> Entry {
        let mut entry = Entry { name, is_active: true, ..Entry::default() };
        match self.service(&mut entry, alerts) {
            Ok(service) => Entry { service: Some(service), ..entry },
            Err(why) => Entry::left_out(entry.name, &why),
        }
    }

    fn service(&self, entry: &mut Entry, alerts: &Alerts) -> Result<Service, String> {
        let (stored, takes) = (HashMap::new(), Vec::new());
        let mut context = Context { initial: &self.context, stored, takes, lacking: None };
        let (mut steps, mut instances, mut longest) = (Vec::new(), Vec::new(), Duration::ZERO);
        let (mut notes, mut changes) = (BTreeSet::new(), BTreeSet::new());
        let mut certificates = Vec::<Certificate>::new();
        for (index, written) in self.steps().enumerate() {
            let step = endpoint::step(&entry.name, &context.apply(written)?)?;
            context.takes.push(Settings::new());
            let stored = texts(written.store.as_ref());
            context.stored.extend(stored.map(|(key, of)| (key.as_str(), (index, of.trim()))));
            instances.extend(step.instance.filter(|_| index == 0));
            let certificate = step.certificate.filter(|it| !certificates.contains(it));
            certificates.extend(certificate);
            longest = longest.saturating_add(step.timeout);
            notes.extend(step.notes);
            changes.extend(step.changes);
            let name =
                written.name.as_deref().map(|it| it.chars().take(MAX_NAME).collect::<String>());
            let mut ours = Settings::from_iter([("http".to_owned(), step.http.into())]);
            set(&mut ours, "name", name);
            steps.push(ours);
        }
        for (step, take) in steps.iter_mut().zip(context.takes) {
            set(step, "take", Some(take).filter(|take| !take.is_empty()));
        }
        entry
            .notes
            .extend(notes.into_iter().chain(self.others.keys().map(|key| format!("`{key}`"))));
        entry.changes.extend(changes);
        let interval = duration("interval", self.interval.as_deref(), &mut entry.notes);
        let timeout = duration("timeout", self.timeout.as_deref(), &mut entry.notes);
        let interval = interval.unwrap_or(INTERVAL);
        let timeout = timeout.unwrap_or(TIMEOUT).min(longest).min(interval * 4 / 5);
        let mut settings = alerts.pace();
        set(&mut settings, "interval", Some(period(interval)));
        set(&mut settings, "timeout", Some(period(timeout)));
        let name = self.name.as_deref().map_or_else(|| entry.name.clone(), variables);
        let probe = Map::from_iter([("steps".to_owned(), steps.into())]);
        let mut checks = vec![Check { name: name.clone(), probe, settings: settings.clone() }];
        for (number, certificate) in (1_usize..).zip(certificates) {
            set(&mut settings, "id", Some(format!("certificate-{number}")));
            checks.push(certificate.check(name.clone(), settings.clone(), instances.first()));
        }
        Ok(Service {
            name: entry.name.clone(),
            description: None,
            tags: tags(self.group.as_deref()),
            meta: Map::new(),
            instances,
            checks,
        })
    }
}

impl Context<'_> {
    /// The step with initial values in their places, and stored ones as `{{name}}`. Conditions cannot
    /// use stored ones, and are then listed as not converted.
    fn apply(&mut self, step: &Endpoint) -> Result<Endpoint, String> {
        let mut step = step.clone();
        for text in step.conditions.iter_mut().flatten() {
            let fixed = |found: &Captures<'_>| self.fixed(&found[1]).unwrap_or(found[0].to_owned());
            *text = REFERENCE.replace_all(text, fixed).into_owned();
        }
        let headers = step.headers.iter_mut().flat_map(|all| all.values_mut());
        for text in [&mut step.url, &mut step.body].into_iter().chain(headers).flatten() {
            let value = |found: &Captures<'_>| {
                let value = self.fixed(&found[1]).or_else(|| self.take(&found[1]));
                value.unwrap_or_else(|| self.lacking.get_or_insert(found[0].to_owned()).clone())
            };
            *text = REFERENCE.replace_all(text, value).into_owned();
        }
        match &self.lacking {
            Some(key) => Err(format!("{key} is neither in `context` nor stored from a [BODY]")),
            None => Ok(step),
        }
    }

    fn fixed(&self, key: &str) -> Option<String> {
        let value = key.split('.').try_fold(self.initial, |value, part| value.get(part));
        scalar(value.filter(|_| !self.stored.contains_key(key))?)
    }

    fn take(&mut self, key: &str) -> Option<String> {
        let (step, placeholder) = *self.stored.get(key)?;
        let path = json_path(placeholder)?;
        let mut name = key.replace(['.', '-'], "_");
        if name.starts_with(|c: char| c.is_ascii_digit()) {
            name.insert(0, '_');
        }
        let source = if path == "$" { json!({}) } else { json!({ "json": path }) };
        self.takes[step].insert(name.clone(), source);
        Some(format!("{{{{{name}}}}}"))
    }
}
