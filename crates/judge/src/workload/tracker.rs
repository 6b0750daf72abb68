//! Draws the conclusion about a workload from the survey of its pods and from its last verdict.
//!
//! The condition is the worse of two: the one that the pods show at present, and what lasts of the previous verdict
//! until a recovery is proved. `clocks` makes the survey, and `withholding` lets a verdict wait for other workloads.

use serde::{Deserialize, Serialize};

mod clocks;
mod withholding;

use rollcall_model::Millis;

use self::withholding::Interruption;
use super::{
    baseline::Baseline,
    cause,
    circumstances::{Circumstances, Ties},
    input::{Context, Controller, Demand, Kind, Run},
    node::Nodes,
    pod::{Eviction, Pod, State},
    stopwatch::Stopwatch,
    survey::{Classified, Survey},
    timing::{FAILED_JOB, LONG_AGO, MINUTE, PRECISION, ROUND, STEADY},
    verdict::{Condition, Tally, Verdict},
};

/// A verdict, with what the next one needs to know. A successor of the hub reads it: a new field needs a default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Tracker {
    pub verdict: Verdict,
    /// Whether a pod of it has ever served steadily.
    has_served: bool,
    /// Whether its outage is far older than the hub.
    is_old_news: bool,
    /// After a crash loop: how much longer than [`STEADY`] pods must serve.
    probation: Millis,
    /// When a Job of it last succeeded. Kubernetes may delete that Job before an older one that has failed.
    succeeded: Option<Millis>,
    /// How many pods it wanted at the last verdict.
    wanted: usize,
    /// Runs while it has fewer pods than that, and no controller says how many it wants.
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
    /// The last eviction since about the beginning of the shortfall.
    #[serde(default)]
    eviction: Option<Eviction>,
    /// Whether its pods are meant to end.
    #[serde(skip)]
    is_batch: bool,
    #[serde(skip)]
    interruption: Option<Interruption>,
    /// Since when a worse condition has been withheld, until it has recovered from that.
    #[serde(skip)]
    withheld_since: Option<Millis>,
}

impl Tracker {
    /// The next verdict on a workload. There is no `last` one when it is first seen.
    pub fn judge(
        last: Option<Self>,
        controller: &Controller,
        pods: &[&Pod],
        context: Context<'_>,
    ) -> Self {
        Self::next(last, controller, pods, context, false)
    }

    fn next(
        last: Option<Self>,
        controller: &Controller,
        pods: &[&Pod],
        context: Context<'_>,
        is_withheld: bool,
    ) -> Self {
        let now = context.now;
        let is_new = last.is_none();
        let mut tracker = last.unwrap_or_default();
        let survey = tracker.survey(controller, pods, context, is_new);
        tracker.circumstances.follow_pods(pods, now);

        let is_out = survey.tally.serving == 0 || tracker.verdict.condition == Condition::Down;
        // The beginning of an outage from before the hub is not known.
        let out_began = if is_new { 0 } else { now };
        tracker.out.follow(is_out.then_some(out_began), STEADY, now);

        // A Job that has ended wants no pod, and may still have failed.
        if controller.is_deleted || (survey.tally.wanted == 0 && !survey.is_batch) {
            return tracker.at_zero();
        }

        let since = if is_new && survey.is_down() { survey.down_since(now) } else { now };
        if survey.is_up_again() {
            tracker.is_old_news = false;
        } else if context.is_installation && now - since > LONG_AGO {
            // Installing the hub wakes nobody for old failures.
            tracker.is_old_news = true;
        }
        tracker.is_batch = survey.is_batch;
        tracker.conclude(&survey, since, context.nodes, is_withheld);
        tracker
    }

    /// When its last pod ceased to serve, if none does. The stopwatch `out` also runs while it wants no pod.
    fn lost_at(&self) -> Option<Millis> {
        Some(self.out.since()?.max(self.shortfall.since()?))
    }

    /// Since when nothing of it serves, if that is so or has just been.
    pub const fn out_since(&self) -> Option<Millis> {
        self.out.since()
    }

    /// The verdict, with what happened shortly before it in its cause.
    pub fn explained(&mut self, mut ties: Ties) -> Verdict {
        // A workload that lacks an image, a node or memory has a problem of its own.
        if !self.verdict.evidence.may_follow {
            ties.needs.clear();
        }
        self.circumstances.add_ties(ties);
        let mut verdict = self.verdict.clone();
        let evidence = &mut verdict.evidence;
        evidence.link.clone_from(&self.circumstances.link);
        // A lost node is cause enough.
        if evidence.node.is_none() {
            for statement in self.circumstances.statements(evidence.has_failed_fix) {
                evidence.cause.extend(["; ", statement]);
            }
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

    /// What remains of the tracker while the workload is meant to have no pod.
    fn at_zero(mut self) -> Self {
        self.circumstances.recover();
        Self {
            verdict: Verdict { is_scaled_to_zero: true, ..Verdict::default() },
            has_served: self.has_served,
            baseline: self.baseline.at_zero(),
            out: self.out,
            circumstances: self.circumstances,
            ..Self::default()
        }
    }

    /// Replaces the verdict. If the condition has worsened, it did so at `since`.
    fn conclude(&mut self, survey: &Survey<'_>, since: Millis, nodes: &Nodes, is_withheld: bool) {
        let now = survey.now;
        let present = self.present_condition(survey, now);
        let mut condition = present.max(self.lasting_condition(survey, now));
        let is_exempt = self.is_exempt(survey, now);
        self.follow_interruption(survey, condition, is_exempt);
        if is_withheld {
            condition = self.verdict.condition;
            self.withheld_since.get_or_insert(since);
        } else if condition <= self.verdict.condition
            && (survey.is_up_again() || !self.trouble.is_running())
        {
            self.withheld_since = None;
        }
        let serves_nothing = survey.tally.serving == 0 && !survey.is_batch;
        self.update_tolerated(survey, condition, now);

        if condition == Condition::Fine {
            self.verdict = Verdict::default();
            // The lists show what the pods wait for, although nobody is told yet.
            if serves_nothing {
                self.verdict.evidence = cause::of_start(survey);
            }
            self.circumstances.recover();
            if !self.trouble.is_running() {
                self.probation = 0;
            }
        } else {
            if self.verdict.condition == Condition::Fine {
                self.verdict.since = since;
            }
            if condition > self.verdict.condition {
                let failed_at = self.withheld_since.take().unwrap_or(since);
                self.circumstances.worsen(since, failed_at);
                self.verdict.since = self.verdict.since.min(failed_at);
                // The time in which new pods might have started was part of the outage.
                if condition == Condition::Down
                    && let Some(lost_at) = self.lost_at()
                {
                    self.verdict.since = self.verdict.since.min(lost_at);
                }
            }
            self.verdict.condition = condition;
            self.verdict.is_recovering = present < condition;
            self.verdict.is_scaled_to_zero = false;
            // Pods that are recovering no longer show why they failed.
            if !self.verdict.is_recovering {
                self.verdict.evidence = cause::evidence(survey, nodes);
            }
        }
        self.verdict.pods = survey.tally;
        // So a target in front of it waits too.
        if is_withheld && serves_nothing {
            let starting = survey.tally.starting + survey.tally.troubled();
            self.verdict.pods = Tally { starting, failing: 0, blocked: 0, ..survey.tally };
        }
        self.verdict.is_exempt = is_exempt;
        self.verdict.is_interrupted =
            serves_nothing && !is_exempt && self.baseline.release.is_some();
    }

    /// Notes how many pods have long been out while the workload was up, for [`Self::is_changing_over`].
    fn update_tolerated(&mut self, survey: &Survey<'_>, condition: Condition, now: Millis) {
        if condition == Condition::Down || !self.trouble.shows(MINUTE, now) {
            self.baseline.tolerated = 0;
        } else if survey.tally.serving > 0 && !survey.is_down() {
            self.baseline.tolerated = survey.troubled_pods();
        }
    }

    /// The condition that the pods show, without waiting for a recovery to be proved.
    fn present_condition(&mut self, survey: &Survey<'_>, now: Millis) -> Condition {
        let Survey { controller, tally, .. } = survey;
        // A Job never pages, and one that is still retrying has not failed.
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
            && survey.all_pods().any(|pod| pod.failure().is_some());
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
        if self.verdict.condition == Condition::Down {
            return false;
        }
        // The successor of a pod is created a moment after its deletion.
        let has_successor = survey.tally.starting > 0 || survey.all_pods().any(Pod::is_draining);
        let is_replacing = has_successor
            && (1..=self.baseline.tolerated).contains(&survey.troubled_pods())
            && !self.shortfall.shows(survey.allowance, now);
        is_replacing || self.may_standby_take_over(survey, now)
    }

    /// Whether no pod serves, but one that has long stood by may be about to be called ready. An agent finds that a
    /// leader has stepped down before kubelet finds the next one ready.
    fn may_standby_take_over(&self, survey: &Survey<'_>, now: Millis) -> bool {
        let may_take_over = |&Classified { pod, state }: &Classified<'_>| {
            let is_declared = state == State::Excused && survey.controller.active.is_some();
            (is_declared || state.counts())
                && pod.may_stand_by()
                && now - pod.out_since() >= MINUTE
                && !self.out.shows(pod.readiness_lag(), now)
        };
        survey.tally.serving == 0 && survey.pods.iter().any(may_take_over)
    }

    /// Whether it pages nobody, even if no pod serves.
    fn is_exempt(&self, survey: &Survey<'_>, now: Millis) -> bool {
        let is_unproven = survey.is_young(now) || survey.controller.demand == Demand::Successor;
        self.is_old_news
            || (is_unproven && !self.has_served)
            || survey.controller.demand == Demand::None
            || survey.is_idle_by_design()
    }

    /// Whether its newest Job has failed, and that still counts. Takes note of a Job that has succeeded.
    fn has_failed_run(&mut self, controller: &Controller, now: Millis) -> bool {
        let Some(Run { ended, failure, .. }) = &controller.run else { return false };
        if failure.is_none() {
            self.succeeded = self.succeeded.max(Some(*ended));
        }
        self.succeeded < Some(*ended)
            && (controller.kind == Kind::CronJob || now - ended < FAILED_JOB)
    }

    /// What remains of the last condition, until enough pods have proved to serve.
    fn lasting_condition(&self, survey: &Survey<'_>, now: Millis) -> Condition {
        if survey.is_batch {
            return Condition::Fine;
        }
        // Pods come back one by one. Until the last has, or has failed for long enough, it is neither of the others.
        let is_undecided = survey.tally.troubled() > 0 && !self.trouble.shows(MINUTE, now);
        match self.verdict.condition {
            // It would never serve for long enough.
            Condition::Down if survey.is_idle_by_design() => Condition::Degraded,
            Condition::Down if !survey.is_up_again() || is_undecided => Condition::Down,
            Condition::Degraded if !self.is_trouble_over(survey) => Condition::Degraded,
            Condition::Fine | Condition::Degraded | Condition::Down => Condition::Fine,
        }
    }

    /// Whether no pod is failing or blocked any more. Deleting such a pod resolves nothing: all wanted pods have to
    /// serve steadily, or one that has become ready since.
    fn is_trouble_over(&self, survey: &Survey<'_>) -> bool {
        let is_replaced =
            self.trouble.ended().is_none_or(|ended| survey.progress >= Some(ended - PRECISION));
        !self.trouble.is_running() && (survey.steady >= survey.tally.wanted || is_replaced)
    }
}
