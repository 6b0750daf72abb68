//! Outages that are played second by second.

#![allow(clippy::unwrap_used, reason = "only tests use this")]

use std::collections::{BTreeMap, HashMap};

use arcstr::ArcStr;

use rollcall_model::Reason;

use super::{
    Agreement, Change, History, Millis, Sample, ServiceFailure, ServiceState, ServiceStates,
    dependencies::Problem,
    sample::{Attributes, Component, Failure, Metered, places},
};
use crate::{error_rate::Errors, service::State, workload::Verdict};

pub const DAY: Millis = 86_400_000;

#[derive(Debug, Clone, Default)]
pub struct Instance {
    pub(crate) service: String,
    pub(crate) attributes: Attributes,
    pub depends_on: Option<String>,
    pub team: Option<String>,
    pub failure: Option<Failure>,
    pub is_unknown: bool,
}

/// Instances that are probed at every sample, unless `probed` says when they last were.
#[derive(Debug, Clone, Default)]
pub struct World {
    pub instances: BTreeMap<String, Instance>,
    pub history: History,
    pub problems: Vec<Problem>,
    pub services: ServiceStates,
    pub errors: Vec<Errors>,
    /// Those of a hub, by service.
    pub verdicts: BTreeMap<&'static str, Verdict>,
    /// One of these, with its dependencies.
    pub declared: Option<(&'static str, &'static str)>,
    pub delay: Millis,
    pub agreement: Agreement,
    pub now: Millis,
    pub probed: Option<Millis>,
    pub is_warming_up: bool,
    /// Whether the times of failed probes are not known.
    pub is_cluster: bool,
    pub routing: super::sample::Routing,
    pub changes: HashMap<ArcStr, Vec<Change>>,
}

impl World {
    /// Each line is an id such as `web-1`, and pairs such as `zone=a`, `team=shop` or `needs=db,redis`.
    pub fn of(lines: &[impl AsRef<str>]) -> Self {
        let instance = |line: &str| {
            let id = line.split(' ').next().unwrap();
            let get = |key: &str| line.split(' ').find_map(|word| word.strip_prefix(key));
            let instance = Instance {
                service: id.rsplit_once('-').unwrap().0.to_owned(),
                attributes: ["host=", "node=", "zone=", "version="]
                    .map(|it| get(it).map(Into::into)),
                depends_on: get("needs=").map(Into::into),
                team: get("team=").map(Into::into),
                ..Instance::default()
            };
            (id.to_owned(), instance)
        };
        let instances = lines.iter().map(|line| instance(line.as_ref())).collect();
        Self { instances, now: 20_000 * DAY, ..Self::default() }
    }

    /// Two services of two instances, which need Redis.
    pub fn shop() -> Self {
        let needing = ["api-1", "api-2", "web-1", "web-2"].map(|id| format!("{id} needs=redis"));
        Self::of(&[&needing[..], &["redis-1".to_owned(), "mail-1".to_owned()]].concat())
    }

    pub fn each(&mut self, prefixes: &str, change: impl Fn(&str, &mut Instance)) -> &mut Self {
        for (id, instance) in &mut self.instances {
            if prefixes.split(' ').any(|prefix| id.starts_with(prefix)) {
                change(id, instance);
            }
        }
        self
    }

    pub fn fail_as(&mut self, prefixes: &str, how: &Failure) -> &mut Self {
        let since = self.now;
        self.each(prefixes, |id, instance| {
            instance.failure =
                Some(Failure { instance: id.into(), since, stamp: since, ..how.clone() });
        })
    }

    pub fn fail(&mut self, prefixes: &str) -> &mut Self {
        self.fail_as(
            prefixes,
            &Failure { reason: Some(Reason::TimeoutConnect), ..Failure::default() },
        )
    }

    /// Unlike silence, a refusal is no sign that services fail together.
    pub fn crash(&mut self, prefixes: &str) -> &mut Self {
        self.fail_as(
            prefixes,
            &Failure { reason: Some(Reason::ConnectionRefused), ..Failure::default() },
        )
    }

    /// They answer with the status 503 and this body.
    pub fn say(&mut self, prefixes: &str, body: &str) -> &mut Self {
        let detail =
            format!("GET http://a/: 503 Service Unavailable; expected 200; body: \"{body}\"");
        self.fail_as(
            prefixes,
            &Failure { reason: Some(Reason::Status), detail, ..Failure::default() },
        )
    }

    pub fn report(&mut self, prefixes: &str, name: &str) -> &mut Self {
        let components =
            vec![Component { name: name.to_owned(), report: format!("{name}: DOWN (refused)") }];
        self.fail_as(
            prefixes,
            &Failure { reason: Some(Reason::Status), components, ..Failure::default() },
        )
    }

    /// Three instances of each of these services have errors from now on.
    pub fn err(&mut self, services: &str) -> &mut Self {
        let errors = |service: &str| Errors {
            service: service.into(),
            targets: 3,
            percent: 30,
            since: self.now,
            last_failed: self.now,
            is_recent: true,
            reason: "500".into(),
            ..Errors::default()
        };
        let new: Vec<_> = services.split(' ').map(errors).collect();
        self.errors.extend(new);
        self
    }

    pub fn heal(&mut self, prefixes: &str) -> &mut Self {
        self.each(prefixes, |_, instance| instance.failure = None)
    }

    /// Takes a sample every second.
    pub fn wait(&mut self, seconds: u32) -> &mut Self {
        for _ in 0..seconds {
            self.now += 1000;
            let sample = Sample { routing: self.routing, ..self.sample() };
            let findings = self.history.observe(sample, self.now, self.is_warming_up);
            self.problems = findings.problems;
            self.services = findings.services;
        }
        self
    }

    /// What the last sample has published of a service.
    pub fn state(&self, service: &str) -> &ServiceState {
        self.services.get(service).unwrap()
    }

    pub fn failure(&self, service: &str) -> &ServiceFailure {
        self.services.failure(service).unwrap()
    }

    #[cfg(test)]
    pub(crate) fn skip(&mut self, time: Millis) -> &mut Self {
        self.now += time;
        self.wait(1)
    }

    pub(crate) fn sample(&self) -> Sample {
        let (mut sample, probed) = (Sample::default(), self.probed.unwrap_or(self.now));
        for Instance { service, attributes, depends_on, team, failure, is_unknown } in
            self.instances.values()
        {
            let service = &service.as_str().into();
            let state = match failure.clone() {
                _ if *is_unknown => State::Pending,
                None => State::Passing,
                Some(failure) => {
                    let (attributes, last_failed) =
                        (attributes.clone(), Some(probed).filter(|_| !self.is_cluster));
                    sample.fail(service, Failure { last_failed, attributes, ..failure });
                    State::Critical
                }
            };
            sample.count(service, state);
            if let Some(team) = team {
                sample.labels.insert(service.clone(), [("team".into(), team.into())].into());
            }
            if let Some(list) = depends_on {
                sample.declare(service, list);
            }
        }
        for (&service, verdict) in &self.verdicts {
            let is_node = service.strip_suffix(".node").is_some();
            sample.state(&service.into(), verdict.stated(is_node), false, self.now);
        }
        if let Some((service, list)) = self.declared {
            sample.declare(&service.into(), list);
        }
        sample.delay = self.delay;
        sample.changes.clone_from(&self.changes);
        sample.agreement = self.agreement.clone();
        let mut metered = BTreeMap::<_, Metered>::new();
        for errors in &self.errors {
            // As a meter does, this takes an instance for dead once it has been critical for a minute.
            let own = self.instances.values().filter(|instance| instance.service == errors.service);
            let failures = own.clone().filter_map(|instance| instance.failure.as_ref());
            let dead = failures.clone().filter(|it| self.now - it.since > 60_000).count();
            let targets = errors.targets.min(own.count() - dead);
            let critical = (failures.count() - dead).min(targets);
            let errors = Errors { targets, critical, ..errors.clone() };
            metered.entry(errors.service.clone()).or_default().checks.push(errors);
        }
        sample.add_errors(metered.iter());
        for passing in self.instances.values().filter(|it| it.failure.is_none() && !it.is_unknown) {
            sample.surroundings.pass(&places(&passing.attributes, Vec::new()), probed);
            sample.compare(&passing.service, &passing.attributes, probed);
        }
        sample
    }
}
