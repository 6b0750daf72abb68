//! Judges the `services` of the agents' configuration. Each instance is judged as a probed Service is.
//!
//! The hub does not have that configuration, which may come from files and servers that only agents can read. It learns
//! of a service from the first failure on which all agents of an instance agree.

use std::{collections::BTreeMap, mem, sync::Arc};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use rollcall_judge::{
    incident::Millis,
    service::Counts,
    workload::{
        Condition, Evidence, MINUTE, Tally, Verdict,
        probe::Failure,
        target::{Backend, FailingCheck, Target, Tracker},
    },
};
use rollcall_monitor::{
    hub::{Report, Subject},
    node_report::Configured,
    profiles::Profile,
};

use super::objects::{Context, Objects};

/// An instance with the checks that fail for all its agents.
#[derive(Debug)]
pub(super) struct Failing {
    pub(super) instance: Configured,
    pub(super) failures: Vec<Failure>,
}

/// The configured services that have had a failure. One that has recovered stays, so that its page does not end as
/// that of a removed service.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct Services {
    by_name: BTreeMap<ArcStr, Service>,
}

/// The verdict on a service and its instances. A successor of the hub reads it: a new field needs a default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Service {
    /// What was last reported of any of its instances.
    known: Configured,
    /// The verdicts that are open, by the id of the instance.
    instances: BTreeMap<ArcStr, Tracker>,
    verdict: Verdict,
    /// Since when some instances have been down, but not most.
    partial_since: Option<Millis>,
}

impl Services {
    pub(super) fn judge(&mut self, objects: &Objects, context: Context) -> Vec<Report> {
        let mut profiles = BTreeMap::<&ArcStr, Profile>::new();
        for (id, Failing { instance, .. }) in &objects.configured {
            // Agents may say anything, and no annotation makes tickets of a configured service.
            let own = Profile::of(&instance.profile.to_meta().collect(), &objects.label_keys);
            let profile = profiles.entry(&instance.service).or_default();
            *profile = Profile { never_pages: false, ..profile.merged(&own) };
            let service = self.by_name.entry(instance.service.clone()).or_default();
            service.known = Configured { profile: profile.clone(), ..instance.clone() };
            service.instances.entry(id.clone()).or_default();
        }
        let each = self.by_name.values_mut().filter_map(|service| {
            service.judge_instances(objects, context);
            service.conclude(context.now);
            Some(Report::new(Arc::new(service.subject()?), service.verdict.clone()))
        });
        each.collect()
    }

    pub(super) fn is_settled(&self) -> bool {
        self.by_name.values().all(|service| service.instances.is_empty())
    }

    /// The services that a successor has to know.
    pub(super) fn open(&self) -> Self {
        let open =
            self.by_name.iter().filter(|(_, service)| service.verdict.condition != Condition::Fine);
        Self { by_name: open.map(|(name, service)| (name.clone(), service.clone())).collect() }
    }

    pub(super) fn adopt(&mut self, told: Self) {
        self.by_name.extend(told.by_name);
    }
}

impl Service {
    /// Judges each instance, and keeps only the verdicts that are open.
    fn judge_instances(&mut self, objects: &Objects, context: Context) {
        self.instances.retain(|id, tracker| {
            let reported = objects
                .configured
                .get(id)
                .filter(|failing| failing.instance.service == self.known.service);
            let failures = reported.into_iter().flat_map(|failing| &failing.failures);
            let failing = failures.map(|failure| FailingCheck {
                failure: failure.clone(),
                backend: Backend::Unknown,
                entrance: Backend::Unknown,
            });
            let target = Target {
                failing: failing.collect(),
                agents: objects.division.agents_of(objects.division.nodes_of(id)),
                interval: self.known.interval.into(),
                outage_ended: context.outage_ended,
                ..Target::default()
            };
            *tracker = mem::take(tracker).judge(&target, context.now);
            tracker.is_open()
        });
    }

    /// Makes the verdict on the service from those on its instances.
    fn conclude(&mut self, now: Millis) {
        let all = self.instances.iter().map(|(id, tracker)| (id, &tracker.verdict));
        let down: Vec<_> =
            all.filter(|(_, verdict)| verdict.condition == Condition::Down).collect();
        let failing = down.len();
        let open = self.instances.len();
        let wanted = usize::from(self.known.instances).max(open);
        let pods =
            Tally { wanted, serving: wanted - open, starting: open - failing, failing, blocked: 0 };
        let pages = Counts::failing_of(failing, wanted).pages();
        self.partial_since =
            (failing > 0 && !pages).then(|| self.partial_since.unwrap_or(now).min(now));
        let condition = match self.partial_since {
            _ if pages => Condition::Down,
            None => Condition::Fine,
            // Instances fail and recover one by one.
            Some(since) if now - since < MINUTE => self.verdict.condition,
            Some(_) => Condition::Degraded,
        };
        let last = mem::take(&mut self.verdict);
        self.verdict = match down.first() {
            // Too few instances fail for a page, but the rest may be about to recover too.
            Some(_) if condition == Condition::Down && !pages => {
                Verdict { is_recovering: true, pods, ..last }
            }
            Some((id, first)) if condition != Condition::Fine => {
                let cause = match (wanted, &first.evidence.cause) {
                    (1, why) => why.clone(),
                    (_, why) => format!("{failing} of {wanted} instances fail; at {id}, {why}"),
                };
                Verdict {
                    condition,
                    since: if last.condition == Condition::Fine { now } else { last.since },
                    evidence: Evidence {
                        cause,
                        serving: wanted - failing,
                        failing,
                        ..first.evidence.clone()
                    },
                    is_recovering: down.iter().all(|(_, verdict)| verdict.is_recovering),
                    pods,
                    ..Verdict::default()
                }
            }
            Some(_) | None => Verdict { pods, ..Verdict::default() },
        };
    }

    fn subject(&self) -> Option<Subject> {
        let Configured { service, tags, depends_on, notify_after, profile, .. } =
            self.known.clone();
        let id = format!("{service}.configured");
        let plain = Subject::new(
            &id,
            &service,
            Subject::CONFIGURED.into(),
            ArcStr::new(),
            service.clone(),
        )?;
        Some(Subject { is_target: true, tags, depends_on, notify_after, profile, ..plain })
    }
}
