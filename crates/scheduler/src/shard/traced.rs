//! Spans and exemplars for the probes that are traced.

use std::time::Duration;

use opentelemetry::{KeyValue, trace::SpanKind};
use tracing::debug;

use rollcall_model::{Answer, Observation, Outcome};
use rollcall_monitor::checks::Check;
use rollcall_outbound::traces::{Span, Tracer};
use rollcall_probe::{Prober, http::Ids};
use rollcall_runtime::metrics::histogram::Exemplar;

/// The ids of the next probe of a check, if it is to be traced. One that follows a failure is.
pub(super) fn sample(tracer: &Tracer, check: &Check) -> Option<Ids> {
    let is_failing = matches!(check.slot.read_numbers().last_outcome, Some(Outcome::Failure(_)));
    is_failing.then(|| tracer.sample_failure(None)).flatten().or_else(|| tracer.sample(None))
}

/// Probes with these ids in `traceparent`.
pub(super) async fn probe<P: Prober>(
    prober: &P,
    tracer: &Tracer,
    ids: Ids,
    check: &Check,
    timeout: Duration,
) -> Observation {
    let mut observation = ids.scope(prober.probe(&check.target, timeout)).await;
    record(tracer, ids, check, &mut observation);
    observation
}

/// Gives a span to a probe that was not sampled, if it has failed. Its target has not seen the ids.
pub(super) fn catch_failure(tracer: &Tracer, check: &Check, observation: &mut Observation) {
    if matches!(observation.outcome, Outcome::Failure(_))
        && let Some(ids) = tracer.sample_failure(None)
    {
        record(tracer, ids, check, observation);
    }
}

/// The output of a failure gets the trace id, and with it the log, the events and `explain`.
fn record(tracer: &Tracer, ids: Ids, check: &Check, observation: &mut Observation) {
    let (protocol, took) = (check.target.probe_type(), observation.duration);
    let reason = observation.outcome.reason();
    let mut attributes = vec![
        KeyValue::new("rollcall.service", check.service.to_string()),
        KeyValue::new("rollcall.target", check.instance.to_string()),
        KeyValue::new("rollcall.check", check.definition.id.to_string()),
    ];
    if let Some(to) = check.target.destination() {
        attributes.push(KeyValue::new("server.address", to.host.to_string()));
        attributes.push(KeyValue::new("server.port", i64::from(to.port)));
    }
    if let Answer::Http(code) = observation.answer {
        attributes.push(KeyValue::new("http.response.status_code", i64::from(code)));
    }
    attributes.extend(reason.map(|reason| KeyValue::new("error.type", reason.as_str())));
    let phases =
        protocol.phases().iter().map(|(phase, name)| (*name, observation.phases.get(*phase)));
    let detail = observation.detail.as_deref().unwrap_or_default();
    tracer.record(Span {
        ids,
        parent: None,
        name: format!("probe {}", protocol.as_str()),
        kind: SpanKind::Client,
        started: observation.started,
        took,
        attributes,
        error: matches!(observation.outcome, Outcome::Failure(_)).then(|| detail.to_owned()),
        phases: phases.filter(|(_, took)| !took.is_zero()).collect(),
    });
    let at = observation.started.after(took);
    check.class.slot.record_exemplar(Exemplar { trace_id: ids.trace_id(), took, at });
    let trace_id = ids.trace();
    debug!(check = %check.key(), trace_id, "Probe traced");
    if reason.is_some() && !detail.contains(&trace_id) {
        observation.detail = Some(format!("{detail}; trace {trace_id}").into());
    }
}
