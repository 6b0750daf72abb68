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
        target::{Backend, Memory, Target},
    },
};
use rollcall_monitor::{
    hub::{Report, Subject},
    node_report::Configured,
    profiles::Profile,
};

use super::verdicts::{Objects, Setting};

/// An instance with the checks that fail for all its agents.
#[derive(Debug)]
pub(super) struct Failing {
    pub(super) instance: Configured,
    pub(super) failures: Vec<Failure>,
}

/// By name. One that has recovered stays, so that its page does not end as that of a removed service.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Services(BTreeMap<ArcStr, Service>);

/// A successor of the hub reads it: a new field needs a default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Service {
    /// What was last reported of any of its instances.
    known: Configured,
    /// The verdicts that are open, by the id of the instance.
    instances: BTreeMap<ArcStr, Memory>,
    verdict: Verdict,
    /// Since when some instances have been down, but not most.
    partial_since: Option<Millis>,
}

impl Services {
    pub(super) fn judge(&mut self, objects: &Objects, setting: Setting) -> Vec<Report> {
        let mut profiles = BTreeMap::<&ArcStr, Profile>::new();
        for (id, Failing { instance, .. }) in &objects.configured {
            // Agents may say anything, and no annotation makes tickets of a configured service.
            let own = Profile::of(&instance.profile.to_meta().collect(), &objects.label_keys);
            let profile = profiles.entry(&instance.service).or_default();
            *profile = Profile { never_pages: false, ..profile.merged(&own) };
            let service = self.0.entry(instance.service.clone()).or_default();
            service.known = Configured { profile: profile.clone(), ..instance.clone() };
            service.instances.entry(id.clone()).or_default();
        }
        let each = self.0.values_mut().filter_map(|service| {
            service.judge_instances(objects, setting);
            service.conclude(setting.now);
            Some(Report::new(Arc::new(service.subject()?), service.verdict.clone()))
        });
        each.collect()
    }

    pub(super) fn is_settled(&self) -> bool {
        self.0.values().all(|it| it.instances.is_empty())
    }

    /// Those that a successor has to know.
    pub(super) fn open(&self) -> Self {
        let open = self.0.iter().filter(|it| it.1.verdict.condition != Condition::Fine);
        Self(open.map(|(name, it)| (name.clone(), it.clone())).collect())
    }

    pub(super) fn adopt(&mut self, told: Self) {
        self.0.extend(told.0);
    }
}

impl Service {
    fn judge_instances(&mut self, objects: &Objects, setting: Setting) {
        self.instances.retain(|id, memory| {
            let reported =
                objects.configured.get(id).filter(|it| it.instance.service == self.known.service);
            let failures = reported.into_iter().flat_map(|it| &it.failures);
            let target = Target {
                failing: failures.map(|it| (it.clone(), Backend::Unknown)).collect(),
                agents: objects.division.agents_of(objects.division.nodes_of(id)),
                interval: self.known.interval.into(),
                outage_ended: setting.outage_ended,
                ..Target::default()
            };
            *memory = mem::take(memory).judge(&target, setting.now);
            memory.is_open()
        });
    }

    fn conclude(&mut self, now: Millis) {
        let all = self.instances.iter().map(|(id, it)| (id, &it.verdict));
        let down: Vec<_> = all.filter(|it| it.1.condition == Condition::Down).collect();
        let (failing, open) = (down.len(), self.instances.len());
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
                    is_recovering: down.iter().all(|it| it.1.is_recovering),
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
        let names = [Subject::CONFIGURED.into(), ArcStr::new(), service.clone()];
        let plain = Subject::new(&format!("{service}.configured"), &service, names)?;
        Some(Subject { is_target: true, tags, depends_on, notify_after, profile, ..plain })
    }
}
