//! HTTP in steps: several requests in order, of which later ones use values from earlier responses.
//! Succeeds if every response is as expected; the first step that fails ends the probe, and is named.
//!
//! Values and cookies live for one probe, and are hidden in its message. A value cannot become part of
//! a host, so a target does not choose where the next request goes.

mod take;
mod values;

#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    path::PathBuf,
    sync::Arc,
};

use tokio::time::timeout_at;

use rollcall_model::Phase;
use rollcall_net::watched::Watched;

use self::{
    take::Take,
    values::{Name, Values},
};
use super::{
    PrepareError,
    endpoint::Endpoint,
    fault::Fault,
    http::{self, CredentialSource, HttpSpec, Jar, Traceparent},
    oauth2, tls,
    trace::Trace,
};

pub(super) const TRAITS: super::Traits = super::Traits {
    transport: super::Transport::Stream,
    phases: http::TRAITS.phases,
    label: "HTTP steps from",
    success: |url| format!("HTTP steps from {url}: success"),
};

/// Maximum number of steps.
const MAX_STEPS: usize = 16;

/// Maximum number of values that a step takes, and that it reads from files.
const MAX_VALUES: usize = 16;

/// Maximum number of places in one request at which a value is inserted.
const MAX_PLACEHOLDERS: usize = 64;

/// Maximum length of the name of a step, in characters.
const MAX_NAME: usize = 40;

/// The requests of a check, in order.
#[derive(Debug, Clone, PartialEq, serde::Deserialize, schemars::JsonSchema)]
#[serde(transparent)]
#[schemars(inline)]
pub struct Spec(Vec<Step>);

/// One request of a check in [steps](http.md#steps). In its path, query, header values and body, `{{name}}`
/// stands for a value from `secret_files`, or one that an earlier step has taken.
#[derive(Debug, Clone, PartialEq, serde::Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "HttpStep")]
struct Step {
    /// What a failure calls the step besides its number; at most 40 characters. Default: none.
    name: Option<String>,
    /// The request and what is expected of its response, as in an `http` check but without
    /// `keep_alive` and `traceparent`. Required.
    http: HttpSpec,
    /// Values for this and later steps, each with the file that holds it; at most 16. A file is read
    /// again when it changes. Default: none.
    #[serde(default)]
    #[schemars(with = "BTreeMap<String, String>")]
    secret_files: BTreeMap<Name, PathBuf>,
    /// Values for later steps, each with its place in the response; at most 16. The step fails if one
    /// is not there. Default: none.
    #[serde(default)]
    #[schemars(with = "BTreeMap<String, Take>")]
    take: BTreeMap<Name, Take>,
}

/// A prepared check in steps.
#[derive(Debug, PartialEq)]
pub(super) struct Probe {
    spec: Spec,
    /// One for each step.
    prepared: Vec<Prepared>,
}

struct Prepared {
    http: http::Probe,
    files: Vec<(Name, Watched<String>)>,
}

/// What one probe carries from step to step.
#[derive(Default)]
struct Session {
    values: Values,
    jar: Jar,
}

impl Spec {
    /// The first thing that is wrong with the steps, and the index of the step that it is about.
    pub fn problem(&self) -> Option<(usize, String)> {
        if !(1..=MAX_STEPS).contains(&self.0.len()) {
            return Some((MAX_STEPS, format!("`steps` must have 1 to {MAX_STEPS} steps")));
        }
        let mut known = BTreeSet::new();
        self.0.iter().enumerate().find_map(|(index, step)| {
            known.extend(step.secret_files.keys().map(Name::as_str));
            let problem = step.problem(&known);
            known.extend(step.take.keys().map(Name::as_str));
            problem.map(|problem| (index, problem))
        })
    }

    /// The endpoint of the first step, if no step goes to the instance.
    pub(super) fn url_endpoint(&self) -> Option<&Endpoint> {
        let first = self.0.first()?.http.url_endpoint();
        first.filter(|_| self.0.iter().all(|step| step.http.url.is_some()))
    }

    /// The URL of the first step, for display.
    pub(super) fn url(&self, instance: &Endpoint) -> String {
        self.0.first().map_or_else(|| instance.to_string(), |step| step.url(instance))
    }

    /// The TLS settings of the first step that has any, for modification.
    pub(super) fn tls_mut(&mut self) -> Option<&mut tls::Spec> {
        self.0.iter_mut().find_map(|step| step.http.tls_mut())
    }
}

impl Step {
    fn problem(&self, known: &BTreeSet<&str>) -> Option<String> {
        let used = values::placeholders(&self.http);
        let has_name = |name: &String| (1..=MAX_NAME).contains(&name.chars().count());
        Some(if !self.name.as_ref().is_none_or(has_name) {
            format!("the name of a step must have 1 to {MAX_NAME} characters")
        } else if self.http.keep_alive || self.http.traceparent != Traceparent::Off {
            "a step cannot have `keep_alive` or `traceparent`".to_owned()
        } else if self.take.len().max(self.secret_files.len()) > MAX_VALUES {
            format!("a step can have at most {MAX_VALUES} values in `take`, and in `secret_files`")
        } else if used.len() > MAX_PLACEHOLDERS {
            format!("a step can use values in at most {MAX_PLACEHOLDERS} places")
        } else if let Some(name) = used.iter().find(|name| !known.contains(*name)) {
            format!("`{{{{{name}}}}}` is neither in `secret_files` nor taken by an earlier step")
        } else if let Some(problem) = self.take.values().find_map(Take::problem) {
            problem.to_owned()
        } else {
            self.http.validate().err()?.to_string()
        })
    }

    /// The URL as it is configured, without values.
    fn url(&self, instance: &Endpoint) -> String {
        self.http.url(instance).replace("%7B%7B", "{{").replace("%7D%7D", "}}")
    }
}

impl Probe {
    pub(super) fn prepare(spec: &Spec) -> Result<Self, PrepareError> {
        if spec.problem().is_some() {
            return Err(PrepareError::Conflict("the steps are not valid"));
        }
        let prepared = spec.0.iter().map(Prepared::of).collect::<Result<_, _>>()?;
        Ok(Self { spec: spec.clone(), prepared })
    }

    pub(super) fn spec(&self) -> &Spec {
        &self.spec
    }

    /// The prepared request of each step.
    pub(super) fn requests(&self) -> impl Iterator<Item = &http::Probe> {
        self.prepared.iter().map(|step| &step.http)
    }

    /// Names the step in a fault, and hides what any step sends or has taken.
    fn blame(&self, index: usize, fault: &Fault, session: &Session, instance: &Endpoint) -> Fault {
        let mut cause = session.jar.secrets.hide(&session.values.secrets().hide(&fault.detail));
        for request in self.requests() {
            cause = request.secrets().hide(&cause);
        }
        let (step, number, count) = (&self.spec.0[index], index + 1, self.spec.0.len());
        let name = step.name.as_ref().map(|name| format!(" ({name})")).unwrap_or_default();
        let (method, url) = (step.http.method.as_str(), step.url(instance));
        let detail = format!("step {number} of {count}{name}: {method} {url}: {cause}");
        Fault { outcome: fault.outcome, detail }
    }
}

impl Prepared {
    fn of(step: &Step) -> Result<Self, PrepareError> {
        let mut files = Vec::new();
        for (name, path) in step.secret_files.clone() {
            files.push((name, Watched::new(vec![path.clone()], move || http::read_secret(&path))?));
        }
        Ok(Self { http: http::Probe::prepare(&step.http)?, files })
    }

    fn contents(&self) -> impl Iterator<Item = (&Name, Arc<String>)> {
        self.files.iter().map(|(name, file)| (name, file.get()))
    }
}

impl PartialEq for Prepared {
    fn eq(&self, other: &Self) -> bool {
        self.http == other.http && self.contents().eq(other.contents())
    }
}

/// Leaves out the contents of the files.
impl fmt::Debug for Prepared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Prepared").finish_non_exhaustive()
    }
}

/// Runs the steps in order until one fails.
pub(super) async fn probe(
    probe: &Probe,
    instance: &Endpoint,
    trace: &mut Trace,
) -> Result<(), Fault> {
    let mut session = Session::default();
    for (index, (step, prepared)) in probe.spec.0.iter().zip(&probe.prepared).enumerate() {
        trace.begin_again();
        trace.refusal = None;
        trace.enter(Phase::Resolve);
        // The deadline of the whole probe, caught here so that a timeout names its step too.
        let deadline = trace.deadline();
        let run = Box::pin(session.run(step, prepared, instance, trace));
        let result = timeout_at(deadline, run).await;
        if let Err(fault) = result.unwrap_or_else(|_| Err(trace.expired())) {
            return Err(probe.blame(index, &fault, &session, instance));
        }
    }
    Ok(())
}

impl Session {
    async fn run(
        &mut self,
        step: &Step,
        prepared: &Prepared,
        instance: &Endpoint,
        trace: &mut Trace,
    ) -> Result<(), Fault> {
        for (name, value) in prepared.contents() {
            self.values.set(name, &value);
        }
        let request = self.values.request(&step.http, instance)?;
        let mut bearer = match prepared.http.credentials().and_then(CredentialSource::tokens) {
            Some(tokens) => Some(oauth2::Bearer::new(tokens, instance, trace).await?),
            None => None,
        };
        loop {
            let response = http::ask_step(&prepared.http, &request, &mut self.jar, trace).await;
            let mut result = response.and_then(|response| {
                // Also from a response that is not as expected, whose fault may quote the values.
                let taken = take::all(&step.take, &response, &mut self.values, &trace.gate.bodies);
                response.verdict.and(taken)
            });
            let Some(bearer) = &mut bearer else { return result };
            if !bearer.repeats(&mut result, trace).await {
                return result;
            }
        }
    }
}
