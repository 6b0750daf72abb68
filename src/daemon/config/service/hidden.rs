//! Warns of the two ways to write a service that hide its outage. Each has a released meaning, which stays.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use arcstr::ArcStr;

use rollcall_judge::incident::list;
use rollcall_model::ServiceName;
use rollcall_probe::{Endpoint, Host};

use crate::daemon::config::{
    check::Defined,
    diagnostic::{Location, Problem},
};

/// Most instances or hosts that a warning names.
const MAX_NAMED: usize = 3;

/// Whether a check goes to a place of its own that is not this instance. Another port of the host of a service's only
/// instance is taken to be that instance's port for management.
pub(super) fn misses(check: &Defined, instance: &Endpoint, is_only: bool) -> bool {
    let target = &check.target;
    let is_other_port = target.port.is_some_and(|port| port != instance.port) && instance.port != 0;
    target
        .host
        .as_ref()
        .is_some_and(|host| !is_same(host, &instance.host) || (is_other_port && !is_only))
}

fn is_same(one: &Host, other: &Host) -> bool {
    let is_local = |host: &Host| match host {
        Host::Ip(ip) => {
            [IpAddr::from(Ipv4Addr::LOCALHOST), Ipv6Addr::LOCALHOST.into()].contains(ip)
        }
        Host::Name(name) => name.eq_ignore_ascii_case("localhost"),
    };
    one == other || (is_local(one) && is_local(other))
}

/// For instances of which every check goes elsewhere, such as to their load balancer.
pub(super) fn unprobed(service: &ServiceName, instances: &[ArcStr], check: Location) -> Problem {
    let names = list(instances, MAX_NAMED);
    Problem::warning(format!("no probe of the service `{service}` goes to {names}"))
        .at(check, "has an address of its own, so a dead instance passes and is given to clients")
        .help("to probe each instance, add a check without a host, such as `http: /healthz`")
        .help("to watch only this address, remove `instances`")
        .help("if it is to stand for an instance, move it into the `checks` of that instance")
}

/// For a list of which every check is a whole URL.
pub(super) fn unprobed_targets(check: Location) -> Problem {
    Problem::warning("no probe goes to the targets of this list")
        .at(check, "has an address of its own, so a dead target passes")
        .help("add a check without a host, such as `http: /healthz`")
}

/// For a service without `instances` whose checks name several hosts. `check` is the first one of the second host.
pub(super) fn replicas(service: &ServiceName, hosts: &[ArcStr], check: Location) -> Problem {
    let names = list(hosts, MAX_NAMED);
    Problem::warning(format!("{names} count as replicas of the service `{service}`"))
        .at(check, "one host can be down without a page")
        .help("if users need all of them, give each a service of its own")
        .help(
            "if they are replicas, list them: `instances: [{ address: HOST, port: PORT }, …]`, \
             with a check such as `http: /healthz`, or each with `checks` of its own",
        )
}
