//! Advances the clocks of a tracker, and classifies by them the pods that wait or are missing.

use rollcall_model::Millis;

use super::Tracker;
use crate::workload::{
    input::{Context, Controller, Kind},
    pod::{Obstacle, Pod, State},
    roster::Roster,
    survey::Survey,
    timing::{MINUTE, STEADY},
    verdict::{Condition, Tally},
    warning::Finding,
};

/// The pods that have served for long enough to count as recovered.
struct Steady {
    count: usize,
    /// Since when the newest of them has served.
    newest_since: Option<Millis>,
}

impl Tracker {
    /// Classifies the pods, and advances the clocks.
    pub(super) fn survey<'a>(
        &mut self,
        controller: &'a Controller,
        pods: &[&'a Pod],
        context: Context<'_>,
        is_new: bool,
    ) -> Survey<'a> {
        let Context { grace, now, .. } = context;
        let roster = Roster::new(controller, pods, context);
        let present = roster.present().count();
        let serving = roster.having(State::Serving).count();
        let wanted = self.wanted_pods(controller, &roster, present, context);
        let steady = self.follow_steady(&roster, now);

        if serving < wanted.max(present) {
            // Of a shortfall that was there before the hub, only the pods tell the beginning.
            let began = if is_new { roster.out().map(Pod::out_since).min() } else { None };
            self.shortfall.follow(Some(began.unwrap_or(now)), STEADY, now);
        } else {
            let newest = roster.having(State::Serving).max_by_key(|pod| pod.created);
            self.end_shortfall(newest.map(|pod| pod.release), steady.count == serving, now);
        }
        // The successor of a pod that served has a whole allowance, however long others have been out. The allowance
        // also begins again whenever a further pod serves, since a slow rollout that makes progress is no failure.
        let has_lost = self.baseline.follow_serving(serving, steady.count);
        self.shortfall.restart(if has_lost { Some(now) } else { steady.newest_since });

        let is_stuck = roster.present().any(|pod| self.is_stuck(pod, controller, serving));
        self.stuck.follow(is_stuck.then_some(now), STEADY, now);
        self.follow_evictions(pods);

        let is_batch = matches!(controller.kind, Kind::Job | Kind::CronJob)
            || (present > 0 && roster.present().all(|pod| pod.may_complete));
        let mut survey = Survey {
            controller,
            pods: Vec::new(),
            tally: Tally { wanted, serving, ..Tally::default() },
            expected: 0,
            steady: steady.count,
            progress: steady.newest_since,
            allowance: roster.present().map(|pod| pod.allowance(grace)).max().unwrap_or(grace),
            is_batch,
            short_since: self.shortfall.since(),
            eviction: self.eviction.clone(),
            now,
        };
        self.count_waiting(&mut survey, &roster, wanted.saturating_sub(present), now);
        let most = [controller.active, controller.wanted].into_iter().flatten().min();
        survey.expected = self.baseline.expected(wanted, most, survey.may_have_served());

        self.has_blocked = survey.tally.blocked > 0;
        self.wanted = if is_batch { 0 } else { wanted };
        let has_trouble = survey.tally.troubled() > 0;
        self.trouble.follow(has_trouble.then_some(now), self.recovery_time(), now);
        survey
    }

    /// How long a pod must serve to count as recovered.
    const fn recovery_time(&self) -> Millis {
        STEADY + self.probation
    }

    /// How many pods the workload wants, without those that are excused.
    fn wanted_pods(
        &mut self,
        controller: &Controller,
        roster: &Roster<'_>,
        present: usize,
        context: Context<'_>,
    ) -> usize {
        if let Some(declared) = controller.wanted {
            let wanted = declared.saturating_sub(roster.having(State::Excused).count());
            // Kubernetes may have taken a lost node off the number too.
            return if controller.kind == Kind::PerNode { wanted.max(present) } else { wanted };
        }
        if controller.kind != Kind::Replicas {
            return present;
        }
        let stranded =
            roster.having(State::Ignored).filter(|pod| pod.lost_node(context.nodes).is_some());
        self.wanted_by_owner(present, stranded.count(), context.now)
    }

    /// How many pods an owner wants that does not say so. While it is not fine, one that is gone may be about to be
    /// created again, and the owner may be waiting for those that are `stranded` on a lost node.
    fn wanted_by_owner(&mut self, present: usize, stranded: usize, now: Millis) -> usize {
        let before = if self.verdict.condition == Condition::Fine { 0 } else { self.wanted };
        let known = before.min(present + stranded);
        self.vacancy.follow((known < before).then_some(now), 0, now);
        present.max(if self.vacancy.shows(MINUTE, now) { known } else { before })
    }

    /// Finds the pods that count as recovered, and notes that they have served.
    fn follow_steady(&mut self, roster: &Roster<'_>, now: Millis) -> Steady {
        // A pod in a crash loop is ready between its crashes, so it must serve for a minute longer than its last run.
        if let Some(run) = roster.having(State::Failing).filter_map(Pod::run_in_crash_loop).max() {
            self.probation = run + MINUTE - STEADY;
        }
        let mut steady = Steady { count: 0, newest_since: None };
        for since in roster.having(State::Serving).filter_map(Pod::sound_since) {
            if now - since >= self.recovery_time() {
                steady.count += 1;
                steady.newest_since = steady.newest_since.max(Some(since));
            }
        }
        if steady.count > 0 {
            self.has_served = true;
            let oldest = roster.having(State::Serving).min_by_key(|pod| pod.out_since());
            self.baseline.release = oldest.map(|pod| pod.release);
        }
        steady
    }

    /// Notes that all pods serve. Whatever follows has a whole allowance: a pipeline may begin its next rollout at
    /// once. But pods of one release that keep going away as soon as they serve must not renew it for ever.
    fn end_shortfall(&mut self, release: Option<u64>, is_steady: bool, now: Millis) {
        let pause = if self.unproven_release == release { STEADY } else { 0 };
        self.shortfall.follow(None, pause, now);
        self.unproven_release = if is_steady { None } else { release };
    }

    /// Whether a pod waits for something that seldom comes by itself.
    fn is_stuck(&self, pod: &Pod, controller: &Controller, serving: usize) -> bool {
        let finding = controller.warning.as_ref().map(|warning| warning.finding);
        let lacks_volume =
            pod.obstacle == Some(Obstacle::Setup) && finding == Some(Finding::MissingVolume);
        // An autoscaler may bring back a kind of node that has gone. But one that only a new release asks for may
        // never have existed, which is worth no wait while nothing serves.
        let is_untried = self.baseline.release.is_some_and(|served| served != pod.release);
        pod.is_stuck() || lacks_volume || (pod.fits_no_node() && is_untried && serving == 0)
    }

    /// Keeps the last eviction that may explain the shortfall. Some evicted pods are deleted at once, and others stay
    /// for days.
    fn follow_evictions(&mut self, pods: &[&Pod]) {
        let Some(short_since) = self.shortfall.since() else {
            self.eviction = None;
            return;
        };
        let all = pods.iter().filter_map(|pod| pod.eviction.as_deref()).chain(&self.eviction);
        let recent = all.filter(|eviction| short_since - eviction.at <= MINUTE);
        self.eviction = recent.max_by_key(|eviction| eviction.at).cloned();
    }

    /// Completes the pods and the tally of a survey. Pods that wait or are `missing` are starting or blocked.
    fn count_waiting<'a>(
        &self,
        survey: &mut Survey<'a>,
        roster: &Roster<'a>,
        missing: usize,
        now: Millis,
    ) {
        let Survey { controller, allowance, tally: Tally { serving, .. }, .. } = *survey;
        let is_overdue = self.shortfall.shows(allowance, now);
        let is_stuck = self.stuck.shows(MINUTE, now);
        survey.pods = roster.classify(|pod| {
            // A new allowance is not for the pods that have used up the last.
            let goes_by_age = pod.may_complete || self.has_blocked;
            let is_blocked = (is_overdue && !pod.may_complete)
                || (goes_by_age && pod.is_late(allowance, now))
                || (is_stuck && self.is_stuck(pod, controller, serving));
            if is_blocked { State::Blocked } else { State::Starting }
        });
        let starting = survey.having(State::Starting).count();
        let failing = survey.having(State::Failing).count();
        let blocked = survey.having(State::Blocked).count();

        let refusal = controller.replica_failure.as_ref();
        let is_refused = refusal.is_some_and(|refusal| now - refusal.since >= MINUTE);
        // A StatefulSet creates no further pod until the last is ready.
        let is_held_up = is_stuck && blocked > 0 && self.out.shows(MINUTE, now);
        let given_up = if is_overdue || is_refused || is_held_up { missing } else { 0 };
        survey.tally = Tally {
            starting: starting + missing - given_up,
            failing,
            blocked: blocked + given_up,
            ..survey.tally
        };
    }
}
