//! Applies the limits on instances and on the node to what files define.

use rollcall_model::limits::{self, Exceeded, MAX_ALIASES, MAX_CHECKS};
use rollcall_monitor::checks::{CheckSpec, Registration};
use rollcall_probe::Passive;

use super::{diagnostic::Problem, read::Reader, service::Roll};

/// Reports the instances that are beyond a limit.
pub(super) fn validate(reader: &mut Reader<'_>, roll: &Roll) {
    for (registration, location) in roll.registrations.iter().zip(&roll.places) {
        if let Err(exceeded) = instance(registration) {
            let problem = Problem::error(exceeded.to_string());
            reader.report(problem.at(location.clone(), "this instance"));
        }
    }
    if let Err(exceeded) = checks("checks of one node", &roll.definitions.node_checks()) {
        reader.report(Problem::error(format!("the service files have {exceeded}")));
    }
}

fn instance(registration: &Registration) -> Result<(), Exceeded> {
    limits::list("tags", &*registration.instance.tags)?;
    limits::map("metadata pairs", &*registration.instance.meta)?;
    checks("checks of one instance", &Vec::from_iter(&registration.checks))
}

fn checks(what: &'static str, checks: &[&CheckSpec]) -> Result<(), Exceeded> {
    // In our own format, one instance may stand for any number of URLs.
    let of_consul = checks.iter().filter(|check| check.consul_id.is_some());
    limits::count(what, of_consul.count(), MAX_CHECKS)?;
    let aliases = checks.iter().map(|check| check.definition.probe.pushed());
    let aliases = aliases.filter(|passive| matches!(passive, Some(Passive::Alias(_))));
    limits::count("aliases of one instance or node", aliases.count(), MAX_ALIASES)
}
