//! Classifies the pods of a workload, with the clocks that this takes.

use super::{
    Condition, Controller, Demand, Kind, MINUTE, Memory, Millis, STEADY, Setting, Tally,
    pod::{Eviction, Obstacle, Pod, State},
    warning::Finding,
};
use crate::service::Counts;

/// The pods of a workload, classified.
pub(super) struct Survey<'a> {
    pub(super) controller: &'a Controller,
    pub(super) pods: Vec<(&'a Pod, State)>,
    pub(super) tally: Tally,
    /// How many of the wanted pods served before.
    expected: usize,
    /// How many have served for long enough to count as recovered, and since when the newest of them has.
    pub(super) steady: usize,
    pub(super) progress: Option<Millis>,
    pub(super) allowance: Millis,
    /// Whether its pods are meant to end.
    pub(super) is_batch: bool,
    /// Since when it has been short of pods, and the last eviction since about then.
    pub(super) short_since: Option<Millis>,
    pub(super) eviction: Option<Eviction>,
    pub(super) now: Millis,
}

/// A pod has no state while that depends on how long it has waited.
type States<'a> = [(&'a Pod, Option<State>)];

impl Survey<'_> {
    pub(super) fn is_down(&self) -> bool {
        let Tally { serving, starting, failing, .. } = self.tally;
        self.is_outnumbered(failing, serving) || serving + starting == 0
    }

    /// Whether so many failing pods are an outage beside so many that serve.
    fn is_outnumbered(&self, failing: usize, serving: usize) -> bool {
        Counts::failing_of(failing, failing + serving).pages() && 2 * serving < self.expected
    }

    /// How many pods are failing or blocked, without those that are missing.
    pub(super) fn troubled_pods(&self) -> usize {
        self.pods.iter().filter(|it| it.1.is_trouble()).count()
    }

    /// How many pods serve or may have, or take the place of one that has. A standby is old, and has never been ready.
    fn may_have_served(&self) -> usize {
        let Self { tally, allowance, now, .. } = *self;
        let starting = self.pods.iter().filter(|it| it.1 == State::Starting);
        let late = starting.filter(|it| it.0.is_late(allowance, now)).count();
        tally.serving + tally.failing + if self.is_young(now) { 0 } else { tally.starting - late }
    }

    pub(super) const fn is_young(&self, now: Millis) -> bool {
        now - self.controller.created < self.allowance
    }

    /// Whether it takes no requests, and all its pods that do not serve are meant to be out at times.
    pub(super) fn is_idle_by_design(&self) -> bool {
        let out = self.pods.iter().filter(|it| it.1.is_trouble() || it.1 == State::Starting);
        let mut out = out.peekable();
        self.controller.demand == Demand::Unexposed
            && out.peek().is_some()
            && out.all(|it| it.0.may_idle)
    }

    /// Whether an outage is over. A pod that has replaced a failing one proves nothing until it serves.
    pub(super) fn is_up_again(&self) -> bool {
        let Tally { serving, starting, .. } = self.tally;
        let unproven = self.tally.troubled() + starting + serving - self.steady;
        self.steady > 0 && !self.is_outnumbered(unproven, self.steady)
    }

    /// When the last of its pods ceased to serve, as far as they show that.
    pub(super) fn down_since(&self, now: Millis) -> Millis {
        let troubled = self.pods.iter().filter(|(_, state)| state.is_trouble());
        let failure = self.controller.replica_failure.as_ref().map(|(since, _)| *since);
        troubled.map(|(pod, _)| pod.out_since()).max().or(failure).unwrap_or(now).min(now)
    }
}

impl Memory {
    /// Classifies the pods, and advances the clocks.
    pub(super) fn survey<'a>(
        &mut self,
        controller: &'a Controller,
        pods: &[&'a Pod],
        setting: Setting<'_>,
        is_new: bool,
    ) -> Survey<'a> {
        let (Setting { nodes, grace, now, .. }, is_per_node) =
            (setting, controller.kind == Kind::PerNode);
        let mut states: Vec<_> =
            pods.iter().map(|pod| (*pod, pod.state(setting, is_per_node))).collect();
        excuse_standbys(&mut states, controller, setting);
        let having = |state| states.iter().filter(move |it| it.1 == Some(state)).map(|it| it.0);
        let live =
            states.iter().filter(|it| !matches!(it.1, Some(State::Ignored | State::Excused)));
        let (present, serving) = (live.clone().count(), having(State::Serving).count());
        let wanted =
            match controller.wanted.map(|it| it.saturating_sub(having(State::Excused).count())) {
                // Kubernetes may have taken a lost node off the number too.
                Some(wanted) if is_per_node => wanted.max(present),
                Some(wanted) => wanted,
                None if controller.kind != Kind::Replicas => present,
                None => {
                    let stranded =
                        having(State::Ignored).filter(|it| it.lost_node(nodes).is_some());
                    self.wanted_by_owner(present, stranded.count(), now)
                }
            };
        if let Some(run) = having(State::Failing).filter_map(Pod::run_in_crash_loop).max() {
            self.probation = run + MINUTE - STEADY;
        }
        let recovery = STEADY + self.probation;
        let steady =
            having(State::Serving).filter_map(Pod::sound_since).filter(|it| now - it >= recovery);
        let (steady, progress) = (steady.clone().count(), steady.max());
        self.has_served |= steady > 0;
        if steady > 0 {
            let oldest = having(State::Serving).min_by_key(|it| it.out_since());
            self.baseline.release = oldest.map(|it| it.release);
        }

        // Of a shortfall that was there before the hub, only the pods tell the beginning.
        let short = live.clone().filter(|it| is_new && it.1 != Some(State::Serving));
        let began = short.map(|it| it.0.out_since()).min().unwrap_or(now);
        if serving < wanted.max(present) {
            self.shortfall.follow(Some(began), STEADY, now);
        } else {
            let newest = having(State::Serving).max_by_key(|it| it.created);
            self.end_shortfall(newest.map(|it| it.release), steady == serving, now);
        }
        // The successor of a pod that served has a whole allowance, however long others have been out.
        let has_lost = self.baseline.follow_serving(serving, steady);
        self.shortfall.restart(if has_lost { Some(now) } else { progress });
        let allowance = live.clone().map(|it| it.0.allowance(grace)).max().unwrap_or(grace);
        let is_batch = matches!(controller.kind, Kind::Job | Kind::CronJob)
            || (present > 0 && live.clone().all(|it| it.0.may_complete));
        let is_stuck = live.clone().any(|it| self.is_stuck(it.0, controller, serving));
        self.stuck.follow(is_stuck.then_some(now), STEADY, now);
        self.follow_evictions(pods);

        let mut survey = Survey {
            controller,
            pods: Vec::new(),
            tally: Tally { wanted, serving, ..Tally::default() },
            expected: 0,
            steady,
            progress,
            allowance,
            is_batch,
            short_since: self.shortfall.since(),
            eviction: self.eviction.clone(),
            now,
        };
        self.count_waiting(&mut survey, &states, wanted.saturating_sub(present), now);
        let most = controller.active.into_iter().chain(controller.wanted).min();
        survey.expected = self.baseline.expected(wanted, most, survey.may_have_served());
        self.has_blocked = survey.tally.blocked > 0;
        self.wanted = if is_batch { 0 } else { wanted };
        self.trouble.follow((survey.tally.troubled() > 0).then_some(now), recovery, now);
        survey
    }

    /// Completes the pods and the tally of a survey. Those that wait or are `missing` are starting or blocked.
    fn count_waiting<'a>(
        &self,
        survey: &mut Survey<'a>,
        states: &States<'a>,
        missing: usize,
        now: Millis,
    ) {
        let Survey { controller, allowance, tally: Tally { serving, .. }, .. } = *survey;
        let is_overdue = self.shortfall.shows(allowance, now);
        let is_stuck = self.stuck.shows(MINUTE, now);
        let waiting = |pod: &Pod| {
            // A new allowance is not for the pods that have used up the last.
            let goes_by_age = pod.may_complete || self.has_blocked;
            let is_blocked = (is_overdue && !pod.may_complete)
                || (goes_by_age && pod.is_late(allowance, now))
                || (is_stuck && self.is_stuck(pod, controller, serving));
            if is_blocked { State::Blocked } else { State::Starting }
        };
        let each = states.iter().map(|(pod, state)| (*pod, state.unwrap_or_else(|| waiting(pod))));
        survey.pods = each.collect();
        let count = |state| survey.pods.iter().filter(|it| it.1 == state).count();
        let is_refused = controller.replica_failure.as_ref().is_some_and(|it| now - it.0 >= MINUTE);
        // A StatefulSet creates no further pod until the last is ready.
        let is_held_up = is_stuck && count(State::Blocked) > 0 && self.out.shows(MINUTE, now);
        let given_up = if is_overdue || is_refused || is_held_up { missing } else { 0 };
        survey.tally = Tally {
            starting: count(State::Starting) + missing - given_up,
            failing: count(State::Failing),
            blocked: count(State::Blocked) + given_up,
            ..survey.tally
        };
    }

    /// An autoscaler may bring back a kind of node that has gone. But one that only a new release asks for may
    /// never have existed, which is worth no wait while nothing serves.
    fn is_stuck(&self, pod: &Pod, controller: &Controller, serving: usize) -> bool {
        let lacks_volume = pod.obstacle == Some(Obstacle::Setup)
            && controller.warning.as_ref().is_some_and(|it| it.finding == Finding::MissingVolume);
        let is_untried = self.baseline.release.is_some_and(|it| it != pod.release);
        pod.is_stuck() || lacks_volume || (pod.fits_no_node() && is_untried && serving == 0)
    }

    /// Some evicted pods are deleted at once, and others stay for days.
    fn follow_evictions(&mut self, pods: &[&Pod]) {
        let all = pods.iter().filter_map(|it| it.eviction.as_deref()).chain(&self.eviction);
        let recent = all.filter(|it| self.shortfall.since().is_some_and(|at| at - it.at <= MINUTE));
        self.eviction = recent.max_by_key(|it| it.at).cloned();
    }

    /// All pods serve, so whatever follows has a whole allowance: a pipeline may begin its next rollout at once.
    /// But pods of one release that keep going away as soon as they serve must not renew it for ever.
    fn end_shortfall(&mut self, release: Option<u64>, is_steady: bool, now: Millis) {
        let pause = if self.unproven_release == release { STEADY } else { 0 };
        self.shortfall.follow(None, pause, now);
        self.unproven_release = release.filter(|_| !is_steady);
    }

    /// How many pods an owner wants that does not say so. While it is not fine, one that is gone may be about to be
    /// created again, and the owner may be waiting for those that are `stranded` on a lost node.
    fn wanted_by_owner(&mut self, present: usize, stranded: usize, now: Millis) -> usize {
        let before = if self.verdict.condition == Condition::Fine { 0 } else { self.wanted };
        let known = before.min(present + stranded);
        self.vacancy.follow((known < before).then_some(now), 0, now);
        present.max(if self.vacancy.shows(MINUTE, now) { known } else { before })
    }
}

/// Excuses as many pods as are meant to stand by: of those that could, the ones that have been unready for longest.
fn excuse_standbys(states: &mut States<'_>, controller: &Controller, setting: Setting<'_>) {
    let Some(active) = controller.active else { return };
    let having = |state| states.iter().filter(|it| it.1 == Some(state)).count();
    let all = controller.wanted.unwrap_or(states.len() - having(State::Ignored));
    let spare = all.saturating_sub(active + having(State::Excused));
    let could = states.iter_mut().filter(|(pod, state)| {
        !matches!(state, Some(State::Ignored | State::Excused))
            && pod.may_stand_by()
            && pod.lost_node(setting.nodes).is_none()
    });
    let mut could: Vec<_> = could.collect();
    could.sort_by_key(|it| it.0.out_since());
    for (_, state) in could.into_iter().take(spare) {
        *state = Some(State::Excused);
    }
}
