//! What Kubernetes objects turn into.

use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use rollcall_model::duration::Period;
use rollcall_source::{Discovered, kubernetes::Config};

mod agents;
pub(super) mod api;
mod assignment;
mod deletions;
mod namespaces;
mod pods;
mod routes;
mod services;
mod targets;
mod watch;

/// An object from a base with a merge patch (RFC 7386) applied.
pub(super) fn object<K: DeserializeOwned>(mut base: Value, patch: &Value) -> K {
    fn merge(base: &mut Value, patch: &Value) {
        match (base, patch) {
            (Value::Object(base), Value::Object(patch)) => {
                for (key, value) in patch {
                    merge(base.entry(key).or_insert(Value::Null), value);
                }
            }
            (base, patch) => *base = patch.clone(),
        }
    }
    merge(&mut base, patch);
    serde_json::from_value(base).unwrap()
}

/// A patch that sets these annotations, which lack their prefix.
pub(super) fn annotated(annotations: &[(&str, &str)]) -> Value {
    let all = annotations.iter().map(|(key, value)| (format!("rollcall.dev/{key}"), json!(value)));
    json!({ "metadata": { "annotations": all.collect::<serde_json::Map<_, _>>() } })
}

/// Each check as `id protocol endpoint interval/timeout failures/successes`.
fn checks(instance: Option<&Discovered>) -> Vec<String> {
    let all = instance.iter().flat_map(|instance| &instance.registration.checks);
    let described = all.map(|check| {
        let definition = &check.definition;
        format!(
            "{} {} {} {}/{} {}/{}",
            definition.id,
            definition.probe.probe_type().as_str(),
            check.endpoint.as_ref().unwrap(),
            Period::from(definition.schedule.interval),
            Period::from(definition.schedule.timeout),
            definition.thresholds.failures_before_critical(),
            definition.thresholds.success_before_passing(),
        )
    });
    described.collect()
}

/// The HTTP settings of an instance's check.
fn http(instance: Option<&Discovered>, index: usize) -> rollcall_probe::http::HttpSpec {
    let spec = instance.unwrap().registration.checks[index].definition.probe.to_spec();
    let rollcall_probe::ProbeSpec::Http(spec) = spec else { panic!("{spec:?}") };
    spec
}

/// With the labels `team` and `env`.
pub(super) fn labelling() -> Config {
    let keys = vec!["example.org/team".to_owned(), "env".to_owned()];
    Config { label_keys: keys.try_into().unwrap(), ..config() }
}

fn config() -> Config {
    Config { enabled: true, ..Config::default() }
}
