//! How a Kubernetes workload is doing, from summaries of its objects, its last verdict and the time.
//!
//! `pod` and `survey` classify the pods, and [`Memory::judge`] draws the conclusion. `docs/reference/hub.md` has both tables.
//! `baseline` keeps what a loss is measured against, and `probe` weighs what agents report. `target` judges the
//! Services, Ingresses and routes in front of workloads. `cause` and `reason` word the evidence.

use std::collections::BTreeMap;

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

mod baseline;
mod cause;
mod circumstances;
mod handover;
pub mod node;
pub mod pod;
pub mod probe;
mod reason;
mod stopwatch;
mod survey;
pub mod target;
#[cfg(test)]
mod tests;
pub mod warning;

use rollcall_model::{Millis, closed_set};

pub use self::circumstances::{Need, Ties};
use self::{
    baseline::Baseline,
    circumstances::Circumstances,
    node::Nodes,
    pod::{Eviction, Pod},
    stopwatch::Stopwatch,
    survey::Survey,
    warning::{Inquiry, Warning},
};

pub const MINUTE: Millis = 60_000;

/// How long pods must serve, or a node be ready, to count as recovered.
pub const STEADY: Millis = 10_000;

/// How long agents take to probe all pods of a workload: a default interval, and its jitter.
const ROUND: Millis = 11_000;

/// For how long a Job that has failed is degraded.
pub const FAILED_JOB: Millis = 60 * MINUTE;

/// What has been down for so long when the hub is installed pages nobody.
const LONG_AGO: Millis = 60 * MINUTE;

/// Kubernetes cuts its times to whole seconds.
const PRECISION: Millis = 2000;

closed_set! {
    #[derive(Default, Serialize, Deserialize)]
    #[serde(rename_all = "lowercase")]
    pub Condition {
        #[default]
        Fine = "fine",
        Degraded = "degraded",
        Down = "down",
    }
}

/// Which rules apply to a workload.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Kind {
    #[default]
    Replicas,
    /// Its pods come and go with their nodes.
    PerNode,
    /// A pod without an owner, which has not asked for pages.
    BarePod,
    Job,
    CronJob,
}

/// What the objects around a workload say about who relies on it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Demand {
    /// It takes requests, or may.
    #[default]
    Requests,
    /// No Service selects it.
    Unexposed,
    /// It is a revision that takes requests once it has served. An older one takes them now.
    Successor,
    /// Another workload serves in its place, or its namespace seems to be on its way out.
    None,
}

/// What the controller of a workload says.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Controller {
    pub kind: Kind,
    /// `None` if only its pods tell.
    pub wanted: Option<usize>,
    /// How many of them are meant to serve, if the others stand by.
    pub active: Option<usize>,
    pub demand: Demand,
    pub created: Millis,
    pub is_deleted: bool,
    /// Since when pods cannot be created, and why.
    pub replica_failure: Option<(Millis, ArcStr)>,
    pub is_past_deadline: bool,
    /// The Job, or the newest that has finished.
    pub run: Option<Run>,
    /// The answer to the last [`Evidence::inquiry`].
    pub warning: Option<Warning>,
}

/// A Job that has finished.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Run {
    pub name: ArcStr,
    pub ended: Millis,
    pub failure: Option<ArcStr>,
}

/// What holds for all workloads at one moment.
#[derive(Debug, Clone, Copy)]
pub struct Setting<'a> {
    pub nodes: &'a Nodes,
    /// How long pods may take to start, unless they say otherwise.
    pub grace: Millis,
    /// Whether no hub has judged this cluster before.
    pub is_installation: bool,
    /// When the API server last came back.
    pub outage_ended: Option<Millis>,
    pub now: Millis,
}

/// Numbers of pods. Those that are missing count as starting or blocked.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Tally {
    pub wanted: usize,
    pub serving: usize,
    pub starting: usize,
    pub failing: usize,
    pub blocked: usize,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Verdict {
    pub condition: Condition,
    /// Since when it is not fine.
    pub since: Millis,
    /// Why it is not, or why no pod serves. While it recovers, this stays as it was.
    pub evidence: Evidence,
    #[serde(skip)]
    pub is_recovering: bool,
    /// Whether it is meant to have no pod.
    #[serde(skip)]
    pub is_scaled_to_zero: bool,
    /// Whether it has served, and now no pod does. People see that at once, but it is fine while pods may yet start.
    #[serde(skip)]
    pub is_interrupted: bool,
    /// Whether it pages nobody although no pod may serve: nobody relies on it, it is new, or it has been down since
    /// long before the hub.
    #[serde(skip)]
    pub is_exempt: bool,
    #[serde(skip)]
    pub pods: Tally,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Evidence {
    /// It may [quote](super::quote) other people.
    pub cause: String,
    /// The first of the pods that do not serve, and the nodes of those that have one.
    pub pods: Vec<ArcStr>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub nodes: BTreeMap<ArcStr, ArcStr>,
    /// The lost node that has taken pods with it.
    pub node: Option<ArcStr>,
    pub serving: usize,
    pub failing: usize,
    /// Whether agents have found a failure of it.
    pub is_reported: bool,
    /// Whether its newest revision fails in another way than an older one.
    pub has_failed_fix: bool,
    /// Whether the outage of something that it needs could explain it.
    pub may_follow: bool,
    pub example: Option<Example>,
    /// Where to look next. This and the link are only in reports.
    #[serde(skip)]
    pub hint: String,
    #[serde(skip)]
    pub link: Option<Link>,
    #[serde(skip)]
    pub inquiry: Option<Inquiry>,
}

/// The pod that a cause is said of.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Example {
    pub pod: ArcStr,
    pub node: Option<ArcStr>,
    /// The container whose log says more, and whether that is the log of its previous run.
    pub log: Option<(ArcStr, bool)>,
}

/// Ties an outage to others, which are then one incident if they are close in time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    /// The service that has gone down first, which may be its own, or else a name that no service has.
    pub group: ArcStr,
    /// Such as `redis.shop went down`, if it only follows the others.
    pub summary: Option<ArcStr>,
}

/// A verdict, with what the next one needs to know. A successor of the hub reads it: a new field needs a default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Memory {
    pub verdict: Verdict,
    has_served: bool,
    /// Whether its outage is far older than the hub.
    is_old_news: bool,
    /// After a crash loop: how much longer than [`STEADY`] pods must serve.
    probation: Millis,
    /// When a Job of it last succeeded. Kubernetes may delete that Job before an older one that has failed.
    succeeded: Option<Millis>,
    /// How many pods it wanted, and a clock that runs while it has fewer and no controller says how many it wants.
    wanted: usize,
    vacancy: Stopwatch,
    /// Runs while a pod is missing or does not serve.
    shortfall: Stopwatch,
    #[serde(default)]
    baseline: Baseline,
    /// The release with which all pods last served, unless they did so for long enough to count as recovered.
    #[serde(default)]
    unproven_release: Option<u64>,
    /// Runs while a pod waits for something that seldom comes by itself.
    stuck: Stopwatch,
    /// Runs while a pod is failing or blocked.
    trouble: Stopwatch,
    /// Whether a pod was blocked at the last verdict.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_blocked: bool,
    /// Runs while it is down, or no pod serves.
    #[serde(default)]
    out: Stopwatch,
    #[serde(default)]
    circumstances: Circumstances,
    #[serde(default)]
    eviction: Option<Eviction>,
}

impl Tally {
    const fn troubled(&self) -> usize {
        self.failing + self.blocked
    }
}

impl Memory {
    /// The next verdict on a workload. There is no `last` one when it is first seen.
    pub fn judge(
        last: Option<Self>,
        controller: &Controller,
        pods: &[&Pod],
        setting: Setting<'_>,
    ) -> Self {
        let (is_new, now) = (last.is_none(), setting.now);
        let mut memory = last.unwrap_or_default();
        let survey = memory.survey(controller, pods, setting, is_new);
        let tally = survey.tally;
        memory.circumstances.follow_pods(pods, now);
        let is_out = tally.serving == 0 || memory.verdict.condition == Condition::Down;
        // When it began before the hub is not known.
        memory.out.follow(is_out.then_some(if is_new { 0 } else { now }), STEADY, now);
        if controller.is_deleted || (tally.wanted == 0 && !survey.is_batch) {
            let verdict = Verdict { is_scaled_to_zero: true, ..Verdict::default() };
            memory.circumstances.recover();
            let Self { has_served, out, circumstances, .. } = memory;
            let baseline = memory.baseline.at_zero();
            return Self { verdict, has_served, baseline, out, circumstances, ..Self::default() };
        }
        let since = if is_new && survey.is_down() { survey.down_since(now) } else { now };
        memory.is_old_news |= setting.is_installation && now - since > LONG_AGO;
        memory.is_old_news &= !survey.is_up_again();
        let found = memory.present_condition(&survey, now);
        let condition = found.max(memory.lasting_condition(&survey, now));
        let is_exempt = memory.is_exempt(&survey, now);
        if condition == Condition::Down || !memory.trouble.shows(MINUTE, now) {
            memory.baseline.tolerated = 0;
        } else if tally.serving > 0 && !survey.is_down() {
            memory.baseline.tolerated = survey.troubled_pods();
        }
        let serves_nothing = tally.serving == 0 && !survey.is_batch;
        let verdict = &mut memory.verdict;
        if verdict.condition == Condition::Fine {
            verdict.since = since;
        }
        if condition > verdict.condition {
            memory.circumstances.worsen(since);
        }
        (verdict.condition, verdict.is_recovering) = (condition, found < condition);
        (verdict.pods, verdict.is_scaled_to_zero) = (tally, false);
        if condition == Condition::Fine {
            *verdict = Verdict { pods: tally, ..Verdict::default() };
            if serves_nothing {
                verdict.evidence = cause::of_start(&survey);
            }
            memory.circumstances.recover();
        } else if found == condition {
            verdict.evidence = cause::evidence(&survey, setting.nodes);
        }
        verdict.is_exempt = is_exempt;
        verdict.is_interrupted = serves_nothing && !is_exempt && memory.baseline.release.is_some();
        if condition == Condition::Fine && !memory.trouble.is_running() {
            memory.probation = 0;
        }
        memory
    }

    /// Since when nothing of it serves, if that is so or has just been.
    pub const fn out_since(&self) -> Option<Millis> {
        self.out.since()
    }

    /// The verdict, with what happened shortly before it in its cause.
    pub fn explained(&mut self, mut ties: Ties) -> Verdict {
        ties.needs.retain(|_| self.verdict.evidence.may_follow);
        self.circumstances.add_ties(ties);
        let mut verdict = self.verdict.clone();
        verdict.evidence.link.clone_from(&self.circumstances.link);
        let statements = self.circumstances.statements(verdict.evidence.has_failed_fix);
        // A lost node is cause enough.
        for statement in statements.filter(|_| verdict.evidence.node.is_none()) {
            verdict.evidence.cause.extend(["; ", statement]);
        }
        verdict
    }

    /// Whether it has only just failed, so that the outage of a Service may yet turn out to explain that.
    pub fn awaits_needs(&self, now: Millis) -> bool {
        self.circumstances.awaits_needs(now)
    }

    /// Whether a successor has to know it.
    pub fn is_open(&self) -> bool {
        self.verdict.condition != Condition::Fine || self.circumstances.rollout.is_some()
    }

    /// Takes over what another hub has told people, unless this one knows of worse.
    pub fn adopt(&mut self, mut told: Self) {
        let is_news = told.verdict.condition != Condition::Fine || *self == Self::default();
        if is_news && (self.verdict.condition <= told.verdict.condition || told.is_old_news) {
            *self = told;
        } else if self.circumstances.rollout.is_none() {
            self.circumstances.rollout = told.circumstances.rollout.take();
        }
    }

    /// Whether a successor would page for it if it did not know this verdict.
    pub fn is_outage(&self) -> bool {
        self.verdict.condition == Condition::Down || self.is_old_news
    }

    /// Takes a time in which nothing was seen off the clocks.
    pub fn skip(&mut self, time: Millis) {
        for stopwatch in
            [&mut self.vacancy, &mut self.shortfall, &mut self.stuck, &mut self.trouble]
        {
            stopwatch.skip(time);
        }
    }

    /// What the workload is, whatever it was before.
    fn present_condition(&mut self, survey: &Survey<'_>, now: Millis) -> Condition {
        let Survey { controller, tally, .. } = survey;
        if survey.is_batch {
            let is_degraded = self.has_failed_run(controller, now) || tally.blocked > 0;
            return if is_degraded { Condition::Degraded } else { Condition::Fine };
        }
        let may_page = !self.is_exempt(survey, now) && controller.kind != Kind::BarePod;
        let has_lasted = self.is_old_news || self.trouble.shows(MINUTE, now);
        // The rest may only not have been probed yet, and the page is to say how many fail.
        let is_spreading = self.verdict.condition != Condition::Down
            && tally.serving > 0
            && !self.trouble.shows(ROUND, now)
            && survey.pods.iter().any(|it| it.0.failure().is_some());
        if survey.is_down() && may_page && !is_spreading && !self.is_changing_over(survey, now) {
            Condition::Down
        } else if (tally.troubled() > 0 && has_lasted) || controller.is_past_deadline {
            Condition::Degraded
        } else {
            Condition::Fine
        }
    }

    /// Whether the pods that served are being relieved, beside others that have long been out.
    fn is_changing_over(&self, survey: &Survey<'_>, now: Millis) -> bool {
        let (tally, mut pods) = (survey.tally, survey.pods.iter());
        // The successor of a pod is created a moment after its deletion.
        let is_replacing = (tally.starting > 0 || pods.clone().any(|it| it.0.is_draining()))
            && (1..=self.baseline.tolerated).contains(&survey.troubled_pods())
            && !self.shortfall.shows(survey.allowance, now);
        // An agent finds that a leader has stepped down before kubelet finds the next one ready.
        let may_take_over = |(pod, state): &(&Pod, pod::State)| {
            let is_declared = *state == pod::State::Excused && survey.controller.active.is_some();
            (is_declared || !matches!(state, pod::State::Ignored | pod::State::Excused))
                && pod.may_stand_by()
                && now - pod.out_since() >= MINUTE
                && !self.out.shows(pod.readiness_lag(), now)
        };
        self.verdict.condition != Condition::Down
            && (is_replacing || (tally.serving == 0 && pods.any(may_take_over)))
    }

    fn is_exempt(&self, survey: &Survey<'_>, now: Millis) -> bool {
        let is_unproven = survey.is_young(now) || survey.controller.demand == Demand::Successor;
        self.is_old_news
            || (is_unproven && !self.has_served)
            || survey.controller.demand == Demand::None
            || survey.is_idle_by_design()
    }

    fn has_failed_run(&mut self, controller: &Controller, now: Millis) -> bool {
        let Some(Run { ended, failure, .. }) = &controller.run else { return false };
        if failure.is_none() {
            self.succeeded = self.succeeded.max(Some(*ended));
        }
        self.succeeded < Some(*ended)
            && (controller.kind == Kind::CronJob || now - ended < FAILED_JOB)
    }

    /// What it remains of the last verdict, until enough pods have proved to serve.
    fn lasting_condition(&self, survey: &Survey<'_>, now: Millis) -> Condition {
        let is_replaced =
            self.trouble.ended().is_none_or(|it| survey.progress >= Some(it - PRECISION));
        let has_recovered =
            !self.trouble.is_running() && (survey.steady >= survey.tally.wanted || is_replaced);
        // Pods come back one by one. Until the last has, or has failed for long enough, it is neither of the others.
        let is_undecided = survey.tally.troubled() > 0 && !self.trouble.shows(MINUTE, now);
        match self.verdict.condition {
            _ if survey.is_batch => Condition::Fine,
            // It would never serve for long enough.
            Condition::Down if survey.is_idle_by_design() => Condition::Degraded,
            Condition::Down if !survey.is_up_again() || is_undecided => Condition::Down,
            Condition::Degraded if !has_recovered => Condition::Degraded,
            Condition::Fine | Condition::Degraded | Condition::Down => Condition::Fine,
        }
    }
}
