//! Classifies the pods of a workload, with the clocks that this takes.

use super::{
    Condition, Controller, Kind, MINUTE, Memory, Millis, STEADY, Setting, Tally,
    pod::{Pod, Readiness, State},
};

/// The pods of a workload, classified.
pub(super) struct Survey<'a> {
    pub(super) controller: &'a Controller,
    pub(super) pods: Vec<(&'a Pod, State)>,
    pub(super) tally: Tally,
    /// How many have served for long enough to count as recovered, and since when the newest of them has.
    pub(super) steady: usize,
    pub(super) progress: Option<Millis>,
    pub(super) allowance: Millis,
    /// Whether its pods are meant to end.
    pub(super) is_batch: bool,
}

impl Survey<'_> {
    /// Whether an outage is over. A pod that has replaced a failing one proves nothing until it serves.
    pub(super) fn is_up_again(&self) -> bool {
        let Tally { serving, starting, .. } = self.tally;
        let unproven = self.tally.troubled() + starting + serving - self.steady;
        self.steady > 0 && !self.tally.is_outnumbered(unproven, self.steady)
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
        let states: Vec<_> =
            pods.iter().map(|pod| (*pod, pod.state(setting, is_per_node))).collect();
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
        let steady = having(State::Serving).filter_map(|pod| match pod.readiness {
            Readiness::Ready { since } => {
                (now - since >= recovery && !pod.has_just_failed).then_some(since)
            }
            Readiness::Lost { .. } | Readiness::Never => None,
        });
        let (steady, progress) = (steady.clone().count(), steady.max());
        self.has_served |= steady > 0;

        // Of a shortfall that was there before the hub, only the pods tell the beginning.
        let short = live.clone().filter(|it| is_new && it.1 != Some(State::Serving));
        let began = short.map(|it| it.0.out_since()).min().unwrap_or(now);
        if serving < wanted.max(present) {
            self.shortfall.follow(Some(began), STEADY, now);
        } else {
            let newest = having(State::Serving).max_by_key(|it| it.created);
            self.end_shortfall(newest.map(|it| it.release), steady == serving, now);
        }
        self.shortfall.restart(progress);
        let allowance = live.clone().map(|it| it.0.allowance(grace)).max().unwrap_or(grace);
        self.discount_surge(serving >= wanted, steady >= wanted, allowance, now);
        self.stuck.follow(live.clone().any(|it| it.0.is_stuck()).then_some(now), STEADY, now);
        let is_batch = matches!(controller.kind, Kind::Job | Kind::CronJob)
            || (present > 0 && live.clone().all(|it| it.0.may_complete));

        let is_overdue = self.shortfall.shows(allowance, now);
        let waiting = |pod: &Pod| {
            let is_late = if pod.may_complete { pod.is_late(allowance, now) } else { is_overdue };
            let is_blocked = is_late || (pod.is_stuck() && self.stuck.shows(MINUTE, now));
            if is_blocked { State::Blocked } else { State::Starting }
        };
        let pods: Vec<_> = states
            .iter()
            .map(|(pod, state)| (*pod, state.unwrap_or_else(|| waiting(pod))))
            .collect();
        let count = |state| pods.iter().filter(|it| it.1 == state).count();
        let is_refused = controller.replica_failure.as_ref().is_some_and(|it| now - it.0 >= MINUTE);
        let missing = wanted.saturating_sub(present);
        let given_up = if is_overdue || is_refused { missing } else { 0 };
        let tally = Tally {
            wanted,
            serving,
            starting: count(State::Starting) + missing - given_up,
            failing: count(State::Failing),
            blocked: count(State::Blocked) + given_up,
        };
        self.wanted = if is_batch { 0 } else { wanted };
        self.trouble.follow((tally.troubled() > 0).then_some(now), recovery, now);
        Survey { controller, pods, tally, steady, progress, allowance, is_batch }
    }

    /// Time in which only an extra pod of a rollout was starting does not count against a real shortfall.
    fn discount_surge(
        &mut self,
        has_enough: bool,
        is_steady: bool,
        allowance: Millis,
        now: Millis,
    ) {
        if self.had_enough && !has_enough && !self.shortfall.shows(allowance, now) {
            self.shortfall.restart(Some(now));
        }
        self.had_enough = has_enough && (self.had_enough || is_steady);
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
