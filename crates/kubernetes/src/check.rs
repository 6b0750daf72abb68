//! Builds checks and instances from what Kubernetes objects say.

use std::{net::IpAddr, num::NonZeroU32, sync::Arc, time::Duration};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use rollcall_judge::{Thresholds, Verdict};
use rollcall_model::{Pace, Schedule, Tripwire, duration::Period};
use rollcall_monitor::checks::{
    CheckSpec, Definition, Instance, Registration,
    discovered::{REPORTED, SOURCE},
};
use rollcall_probe::{
    Endpoint, Host,
    kubernetes::{Action, Destination},
};
use rollcall_source::{Discovered, SourceId};

use super::annotations::{Annotations, Family, Tuning};

/// A check before the annotations have tuned it.
#[derive(Debug, Clone)]
pub(super) struct Draft {
    pub(super) id: String,
    pub(super) action: Action,
    pub(super) port: u16,
    pub(super) timing: Timing,
    /// Whether it is a copy of one of kubelet's probes.
    pub(super) is_kubelets: bool,
}

/// A check with all that its object says. A hub hands it to agents of other releases: a new field needs a default.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Tuned {
    id: String,
    host: String,
    port: u16,
    action: Action,
    interval: Period,
    timeout: Period,
    failures: NonZeroU32,
    successes: NonZeroU32,
    slo_objective: Option<f64>,
    #[serde(skip)]
    may_complete: bool,
    #[serde(skip)]
    is_kubelets: bool,
}

/// A check that can be probed, and what it has been made from.
pub(super) type Prepared = (CheckSpec, Tuned);

/// When a check is probed, and how many results in a row decide.
#[derive(Debug, Clone, Copy)]
pub(super) struct Timing {
    pub(super) interval: Duration,
    pub(super) timeout: Duration,
    pub(super) failures: NonZeroU32,
    pub(super) successes: NonZeroU32,
}

/// The same as for checks in the configuration.
impl Default for Timing {
    fn default() -> Self {
        Self {
            interval: Duration::from_secs(10),
            timeout: Duration::from_secs(2),
            failures: NonZeroU32::new(3).expect("not zero"),
            successes: NonZeroU32::MIN,
        }
    }
}

impl Draft {
    /// The checks of these hosts. If there are two, the second's id ends in its address family.
    pub(super) fn at(
        &self,
        hosts: &[Host],
        destination: Destination,
        tuning: &Tuning,
    ) -> Result<Vec<Prepared>, String> {
        let each = hosts.iter().enumerate().map(|(index, host)| {
            let suffix = match (index, host) {
                (0, _) => "",
                (_, Host::Ip(IpAddr::V6(_))) => "-ipv6",
                (_, Host::Ip(IpAddr::V4(_)) | Host::Name(_)) => "-ipv4",
            };
            let tuned = self.tuned(format!("{}{suffix}", self.id), host, tuning);
            Ok((tuned.prepare(destination)?, tuned))
        });
        each.collect()
    }

    fn tuned(&self, id: String, host: &Host, tuning: &Tuning) -> Tuned {
        let (mut action, timing) = (self.action.clone(), self.timing);
        if let Action::Http(request) = &mut action {
            let own = request.expected_status.take();
            request.expected_status = tuning.expected_status.clone().or(own);
            request.body_contains.clone_from(&tuning.body_contains);
        }
        Tuned {
            id,
            host: host.to_string(),
            port: self.port,
            action,
            interval: tuning.interval.unwrap_or(timing.interval).into(),
            timeout: tuning.timeout.unwrap_or(timing.timeout).into(),
            failures: tuning.failures.unwrap_or(timing.failures),
            successes: tuning.successes.unwrap_or(timing.successes),
            slo_objective: tuning.slo_objective,
            may_complete: tuning.may_complete,
            is_kubelets: self.is_kubelets,
        }
    }
}

impl Tuned {
    /// With those of the `defaults` that its object's `own` annotations leave open.
    pub(super) fn with_defaults(&self, own: &Tuning, defaults: &Tuning) -> Self {
        Self {
            interval: own.interval.or(defaults.interval).map_or(self.interval, Period::from),
            timeout: own.timeout.or(defaults.timeout).map_or(self.timeout, Period::from),
            failures: own.failures.or(defaults.failures).unwrap_or(self.failures),
            successes: own.successes.or(defaults.successes).unwrap_or(self.successes),
            slo_objective: own.slo_objective.or(defaults.slo_objective),
            ..self.clone()
        }
    }

    pub(super) fn prepare(&self, destination: Destination) -> Result<CheckSpec, String> {
        // kubelet keeps its period whatever a target asks for.
        let mut pace = Pace { heeds_wishes: false, ..Pace::default() };
        if self.may_complete {
            // Its ports close before the API server tells of its end, so haste would be wrong.
            (pace.confirm_probes, pace.tripwire) = (0, Tripwire::Off);
        }
        let schedule = Schedule {
            interval: self.interval.get(),
            timeout: self.timeout.get(),
            jitter: Schedule::DEFAULT_JITTER,
            initial_delay: Duration::ZERO,
            pace,
        };
        let definition = Definition {
            id: self.id.parse().map_err(|error| format!("invalid id: {error}"))?,
            name: None,
            notes: None,
            probe: Arc::new(
                self.action.prepare(destination)?.copied_from_kubelet(self.is_kubelets),
            ),
            schedule,
            thresholds: Thresholds::new(self.successes, self.failures, self.failures)
                .map_err(|error| error.to_string())?
                .with_objective(self.slo_objective.is_some()),
            initial: Verdict::Unknown,
            slo_objective: self.slo_objective.unwrap_or(Definition::DEFAULT_OBJECTIVE),
        };
        let host = self.host.parse::<Host>().map_err(|error| error.to_string())?;
        let endpoint = Some(Endpoint::new(host, self.port));
        Ok(CheckSpec { definition: Arc::new(definition), endpoint, consul_id: None })
    }
}

/// Those of an object's addresses that are probed. Without one of the family asked for, it is the
/// first, with a complaint.
pub(super) fn hosts(addresses: &[IpAddr], annotations: &mut Annotations) -> Vec<Host> {
    let family = annotations.family;
    let chosen = addresses.iter().enumerate().filter(|(index, address)| match family {
        Family::Primary => *index == 0,
        Family::Ipv4 => address.is_ipv4(),
        Family::Ipv6 => address.is_ipv6(),
        Family::Both => *index < 2,
    });
    let mut chosen: Vec<_> = chosen.map(|(_, address)| Host::Ip(*address)).collect();
    if let ([], [first, ..]) = (chosen.as_slice(), addresses) {
        annotations.complain("rollcall.dev/address-family", "there is no address of this family");
        chosen.push(Host::Ip(*first));
    }
    chosen
}

/// The checks that the annotations define, except for those with a problem. `port_of` looks up a
/// port, and `taken` are the checks that the object has already.
pub(super) fn annotated(
    annotations: &mut Annotations,
    hosts: &[Host],
    destination: Destination,
    taken: &[&CheckSpec],
    port_of: impl Fn(&str) -> Option<u16>,
) -> Vec<Prepared> {
    let mut checks: Vec<Prepared> = Vec::new();
    for defined in std::mem::take(&mut annotations.checks) {
        let port = port_of(&defined.port).ok_or_else(|| format!("no port {:?}", defined.port));
        let made = port.and_then(|port| {
            let (id, action) = (defined.id, defined.action);
            let draft = Draft { id, action, port, timing: Timing::default(), is_kubelets: false };
            draft.at(hosts, destination, &annotations.tuning)
        });
        let is_taken = |(new, _): &Prepared| {
            let mut all = taken.iter().copied().chain(checks.iter().map(|it| &it.0));
            all.any(|other| other.definition.id == new.definition.id)
        };
        match made {
            Ok(made) if made.iter().any(is_taken) => annotations.complain(
                &defined.key,
                "another check has this name; add a name of its own to the key, such as `.admin`",
            ),
            Ok(made) => checks.extend(made),
            Err(problem) => annotations.complain(&defined.key, &problem),
        }
    }
    checks
}

/// A port number, if it is a valid one.
pub(super) fn port(number: i32) -> Option<u16> {
    u16::try_from(number).ok().filter(|port| *port != 0)
}

/// An instance at the endpoint of its first check; `None` if it has none.
pub(super) fn registration(
    source: SourceId,
    id: &str,
    service: &str,
    meta: &[(&str, &str)],
    checks: Vec<CheckSpec>,
) -> Option<Registration> {
    let meta = meta.iter().copied().chain([(SOURCE, source.0)]);
    let instance = Instance {
        id: id.parse().ok()?,
        service: service.parse().ok()?,
        endpoint: checks.first()?.endpoint.clone()?,
        tags: Arc::default(),
        meta: Arc::new(meta.map(|(key, value)| (key.into(), value.into())).collect()),
    };
    Some(Registration { instance, checks })
}

/// Marks an instance as one whose failures a hub tells people of.
pub(super) fn reported(found: Discovered) -> Discovered {
    with_meta(found, [(REPORTED.into(), "true".into())])
}

/// Adds to the metadata of an instance.
pub(super) fn with_meta(
    mut found: Discovered,
    more: impl IntoIterator<Item = (ArcStr, ArcStr)>,
) -> Discovered {
    let meta = &mut found.registration.instance.meta;
    let pairs = meta.iter().map(|(key, value)| (key.clone(), value.clone()));
    *meta = Arc::new(pairs.chain(more).collect());
    found
}
