//! The states of a workload's pods, as far as they follow without the workload's clocks.

use super::{
    input::{Context, Controller, Kind},
    pod::{Pod, State},
    survey::Classified,
};

/// The pods of a workload, before those that wait are told apart into starting and blocked.
pub(super) struct Roster<'a> {
    entries: Vec<Entry<'a>>,
}

struct Entry<'a> {
    pod: &'a Pod,
    /// The state of the pod; `None` while that depends on how long it has waited.
    state: Option<State>,
}

impl<'a> Roster<'a> {
    pub(super) fn new(controller: &Controller, pods: &[&'a Pod], context: Context<'_>) -> Self {
        let is_per_node = controller.kind == Kind::PerNode;
        let entries = pods.iter().map(|&pod| Entry { pod, state: pod.state(context, is_per_node) });
        let mut roster = Self { entries: entries.collect() };
        roster.excuse_standbys(controller, context);
        roster
    }

    pub(super) fn having(&self, state: State) -> impl Iterator<Item = &'a Pod> {
        self.entries.iter().filter(move |entry| entry.state == Some(state)).map(|entry| entry.pod)
    }

    /// The pods that count, being neither ignored nor excused.
    pub(super) fn present(&self) -> impl Iterator<Item = &'a Pod> {
        self.entries.iter().filter(|entry| entry.counts()).map(|entry| entry.pod)
    }

    /// The pods that count, but do not serve.
    pub(super) fn out(&self) -> impl Iterator<Item = &'a Pod> {
        let entries = self.entries.iter();
        entries.filter(|entry| entry.state.is_none_or(State::is_out)).map(|entry| entry.pod)
    }

    /// All pods with their states. `of_waiting` gives the state of a pod that has none yet.
    pub(super) fn classify(&self, of_waiting: impl Fn(&Pod) -> State) -> Vec<Classified<'a>> {
        let each = self.entries.iter().map(|entry| Classified {
            pod: entry.pod,
            state: entry.state.unwrap_or_else(|| of_waiting(entry.pod)),
        });
        each.collect()
    }

    /// Excuses as many pods as are meant to stand by: of those that could, the ones that have been unready for longest.
    fn excuse_standbys(&mut self, controller: &Controller, context: Context<'_>) {
        let Some(active) = controller.active else { return };
        let ignored = self.having(State::Ignored).count();
        let excused = self.having(State::Excused).count();
        let all = controller.wanted.unwrap_or(self.entries.len() - ignored);
        let spare = all.saturating_sub(active + excused);
        let candidates = self.entries.iter_mut().filter(|entry| {
            entry.counts()
                && entry.pod.may_stand_by()
                && entry.pod.lost_node(context.nodes).is_none()
        });
        let mut candidates: Vec<_> = candidates.collect();
        candidates.sort_by_key(|entry| entry.pod.out_since());
        for entry in candidates.into_iter().take(spare) {
            entry.state = Some(State::Excused);
        }
    }
}

impl Entry<'_> {
    fn counts(&self) -> bool {
        self.state.is_none_or(State::counts)
    }
}
