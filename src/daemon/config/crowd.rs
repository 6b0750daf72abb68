//! Warns about the distribution of checks: hosts with so many checks that a hang would cause
//! skipped probes, and instances without any check.

use rollcall_model::{Schedule, ServiceName};
use rollcall_probe::Host;

use super::{
    HashMap,
    diagnostic::{Location, Problem},
    read::Reader,
    service::Roll,
};

/// Warn above this number of checks for one host. It is probably a proxy, or a name with many
/// addresses.
const MANY: usize = 500;

/// The load on one host.
#[derive(Debug, Default)]
struct Load {
    first: usize,
    checks: usize,
    /// Probes a second.
    rate: f64,
    /// Number of probes in flight if every probe runs into its timeout.
    hung: f64,
}

/// Warns about hosts with too many checks, or with more potentially hanging probes than the `most`
/// that may be in flight.
pub(super) fn warn(reader: &mut Reader<'_>, roll: &Roll, most: usize) {
    let is_too_many = |hung: f64| hung > u32::try_from(most).map_or(f64::INFINITY, f64::from);
    let crowded = |load: &Load| is_too_many(load.hung) || load.checks > MANY;
    let mut loads: Vec<_> = loads(roll).into_iter().filter(|(_, load)| crowded(load)).collect();
    loads.sort_by_key(|(_, load)| load.first);
    for (host, load) in loads {
        let location: Location = roll.places[load.first].clone();
        let problem = Problem::warning(format!("{} checks probe the host `{host}`", load.checks))
            .at(location, "the first of these checks belongs to this instance");
        reader.report(if is_too_many(load.hung) {
            problem
                .help(format!(
                    "if it hangs, {:.0} probes would wait for it at once; \
                     `scheduler.max_in_flight_per_host` allows {most}, the rest are skipped",
                    load.hung.ceil()
                ))
                .help("raise the limit, lengthen intervals or shorten timeouts")
        } else {
            problem
                .help(format!(
                    "more than {MANY} are rarely intended: the host gets {:.1} probes per second, \
                     and if it fails, they all fail",
                    load.rate
                ))
                .help("probe the instances directly, lengthen intervals or remove checks")
        });
    }
}

/// Warns about services without instances, and about instances without checks, which are always
/// passing.
pub(super) fn warn_unasked(reader: &mut Reader<'_>, roll: &Roll) {
    for (service, location) in &roll.empty {
        reader.report(
            Problem::warning(format!("the service `{service}` has no instances"))
                .at(location.clone(), "nothing to probe")
                .help("add `instances`, or give its checks a URL or an `address`"),
        );
    }
    let mut unasked: HashMap<&ServiceName, (usize, usize)> = HashMap::default();
    for (index, registration) in roll.registrations.iter().enumerate() {
        if registration.checks.is_empty() {
            unasked.entry(&registration.instance.service).or_insert((index, 0)).1 += 1;
        }
    }
    let mut unasked: Vec<_> = unasked.into_iter().collect();
    unasked.sort_unstable_by_key(|(_, (first, _))| *first);
    for (service, (first, count)) in unasked {
        let instances = if count == 1 { "an instance" } else { "instances" };
        reader.report(
            Problem::warning(format!("no check covers {instances} of the service `{service}`"))
                .at(roll.places[first].clone(), "always passing")
                .help("add `checks` to the service, or remove the instance"),
        );
    }
}

fn loads(roll: &Roll) -> HashMap<Host, Load> {
    let mut loads: HashMap<Host, Load> = HashMap::default();
    for (index, registration) in roll.registrations.iter().enumerate() {
        for check in &registration.checks {
            let endpoint = check.endpoint.as_ref().unwrap_or(&registration.instance.endpoint);
            let Some(destination) = check.definition.probe.destination(endpoint) else { continue };
            let host = &destination.host;
            let load = match loads.get_mut(host) {
                Some(load) => load,
                None => {
                    loads.entry(host.clone()).or_insert(Load { first: index, ..Load::default() })
                }
            };
            let Schedule { interval, timeout, .. } = check.definition.schedule;
            load.checks += 1;
            load.rate += 1.0 / interval.as_secs_f64();
            // With a timeout longer than the interval, a check still has only one probe in flight.
            load.hung += (timeout.as_secs_f64() / interval.as_secs_f64()).min(1.0);
        }
    }
    loads
}
