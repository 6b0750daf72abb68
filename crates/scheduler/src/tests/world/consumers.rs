//! What consumers are told: the policy, shown what the agent shows it.

use std::{cell::RefCell, collections::BTreeMap, sync::Arc, time::Duration};

use rollcall_agent::survey::{self, Surveyor};
use rollcall_judge::{
    Verdict,
    policy::{Crowd, Evidence, Groups, Input, Policy, damping, guard, survey::Context},
    self_health::Confidence,
};
use rollcall_model::{CheckKey, Outcome, duration::Period, share::Share};
use rollcall_monitor::checks::CheckTable;

use super::{
    history::Told,
    plan::{Figures, Ms, Subject, World},
};

/// Who tells consumers.
#[derive(Debug)]
pub(super) struct Publisher {
    world: Arc<World>,
    policy: Policy,
    published: BTreeMap<u16, Verdict>,
    told: Vec<Told>,
}

fn period(millis: Ms) -> Period {
    Period::from_millis(millis)
}

fn policy(figures: &Figures) -> Policy {
    let guard = guard::Config {
        window: period(figures.window),
        min_failures: u32::try_from(figures.min_failures).unwrap().try_into().unwrap(),
        max_share: Share::percent(figures.share),
        release_after: period(figures.release_after),
        hold_at_most: period(figures.hold_at_most),
        ..guard::Config::default()
    };
    let damping = damping::Config {
        half_life: period(figures.half_life),
        suppress: figures.suppress,
        reuse: figures.reuse,
        hold_at_most: period(figures.damp_at_most),
        ..damping::Config::default()
    };
    assert!(damping.is_consistent(), "{damping:?}");
    Policy::new(guard, damping)
}

pub(super) fn service_of(subject: &Subject) -> String {
    format!("s{}", subject.service)
}

impl Publisher {
    /// One by whom all are told to be well, as before a restart.
    pub(super) fn new(world: Arc<World>) -> Self {
        let published = world.subjects.iter().map(|one| (one.port, Verdict::Passing)).collect();
        Self { policy: policy(&world.figures), world, published, told: Vec::new() }
    }

    pub(super) fn into_told(self) -> Vec<Told> {
        self.told
    }

    /// The checks to be decided again.
    pub(super) fn pending(&mut self, now: Ms, confidence: Confidence) -> Vec<CheckKey> {
        self.policy.begin(Duration::from_millis(now), confidence);
        self.policy.pending()
    }

    /// Decides what is told of these checks.
    pub(super) fn decide(
        &mut self,
        (now, confidence): (Ms, Confidence),
        check_table: &CheckTable,
        mut keys: Vec<CheckKey>,
    ) {
        let time = Duration::from_millis(now);
        self.policy.begin(time, confidence);
        let surveyor = RefCell::new(Surveyor::default());
        // Hash sets have no order of their own.
        keys.sort_unstable();
        keys.dedup();
        for key in keys {
            let check = check_table.check(&key).expect("nobody leaves");
            let stats = check.slot.read_numbers();
            if stats.verdict == Verdict::Unknown {
                continue;
            }
            let world = Arc::clone(&self.world);
            let subject = &world.subjects[usize::from(check.target.endpoint().port) - 1];
            let before = self.published[&subject.port];
            let input = Input {
                key: &key,
                place: &Groups {
                    service: Some(check.service.clone()),
                    zone: Some(format!("z{}", subject.zone).into()),
                },
                observed: stats.verdict,
                published: before,
                flips: check.slot.take_flips(),
                evidence: Evidence::of_last(stats.last_outcome.and_then(Outcome::reason)),
                is_out: self.is_out(subject),
            };
            let crowd = self.crowd(subject);
            let context = Context {
                path: survey::path(&check),
                failed_at: survey::failed_at(time, &check, &stats),
                survey: &|| surveyor.borrow_mut().survey(time, check_table),
            };
            let decision = self.policy.decide_in(time, &input, context, || crowd);
            self.published.insert(subject.port, decision.status);
            let (observed, published, held) = (stats.verdict, decision.status, decision.held);
            self.told.push(Told { at: now, port: subject.port, observed, published, held });
        }
    }

    /// Whether something else of the instance is told to be critical.
    fn is_out(&self, of: &Subject) -> bool {
        self.world.subjects.iter().any(|one| {
            one.instance == of.instance
                && one.port != of.port
                && self.published[&one.port] == Verdict::Critical
        })
    }

    fn crowd(&self, of: &Subject) -> Crowd {
        let world = &self.world;
        let out = |one: &Subject| self.published[&one.port] == Verdict::Critical;
        Crowd {
            all: world.instances(|_| true),
            service: world.instances(|one| one.service == of.service),
            service_out: world.instances(|one| one.service == of.service && out(one)),
            zone: world.instances(|one| one.zone == of.zone),
        }
    }
}
