//! What a check must satisfy beyond its own request: its steps, and the other hosts that it calls.

use rollcall_probe::{Probe, steps};

use super::head;
use crate::daemon::config::{destination, diagnostic::Problem, read::Reader, tree::Node};

/// Reports what is wrong with the steps of a check, at the step that it is about.
pub(super) fn validate(
    reader: &mut Reader<'_>,
    check: &Node,
    steps: Option<&steps::Spec>,
) -> Option<()> {
    let Some((index, message)) = steps.and_then(steps::Spec::problem) else { return Some(()) };
    let step = check.get("steps").and_then(|steps| steps.items().get(index));
    let place = reader.place(&head(step.unwrap_or(check)));
    reader.report(Problem::error(message).at(place, "cannot be set up"));
    None
}

/// Reports steps and token servers with a denied address.
pub(super) fn validate_hosts(reader: &mut Reader<'_>, check: &Node, probe: &Probe) {
    let key = check.entry(probe.probe_type().as_str());
    let place = reader.place(&key.map_or_else(|| head(check), |entry| entry.key_span.clone()));
    for host in probe.further_hosts() {
        destination::validate(reader, host, place.clone());
    }
}
