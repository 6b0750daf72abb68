//! What a post-mortem needs of an incident besides its steps: each different failure, what had changed, who was told,
//! and what people have said.
//!
//! [`Remark`]s are only ever added. They are kept apart from the timeline, since earlier releases and programs that read
//! the API know only its four steps. [`Incident::chronicle`] tells both as one story.

use std::time::Duration;

use arcstr::ArcStr;

#[cfg(test)]
mod tests;

use rollcall_model::{Millis, duration::Period};

use super::{
    record::{Incident, Member, Remark, Step, Topic},
    sample::{Change, Failing},
    why::{self, Why},
};

/// Most remarks of one topic. The first and the latest are kept.
pub const MAX_REMARKS: usize = 40;

/// Most different failures of one service that are noted.
const MAX_FINDINGS: usize = 8;

/// For how long before a failure a change is worth a mention.
pub const RECENT_CHANGE: Millis = 15 * 60_000;

/// Most changes in the line of a cause.
const MAX_CHANGES: usize = 3;

/// Events that say the same of several services within this time are told as one.
const AT_ONCE: Millis = 2000;

/// A line of an incident's story.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    pub at: Millis,
    pub kind: EventKind,
    pub services: Vec<ArcStr>,
    /// It may be empty. For a failure that begins, it is what the probes found.
    pub text: ArcStr,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EventKind {
    Step(Step),
    Remark(Topic),
}

impl EventKind {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Step(step) => step.as_str(),
            Self::Remark(topic) => topic.as_str(),
        }
    }
}

impl Remark {
    pub fn about(service: &ArcStr, topic: Topic, text: impl Into<ArcStr>, at: Millis) -> Self {
        Self { at, topic, services: vec![service.clone()], text: text.into() }
    }
}

impl Incident {
    /// The steps and the remarks, oldest first.
    pub fn chronicle(&self) -> Vec<Event> {
        let mut remarks: Vec<_> = self.journal.iter().collect();
        let mut events = Vec::new();
        for entry in &self.timeline {
            let describes_step = |remark: &&Remark| {
                (entry.step, remark.topic, remark.at) == (Step::Failed, Topic::Found, entry.at)
                    && remark.services.contains(&entry.service)
            };
            let finding = remarks.iter().position(describes_step).map(|at| remarks.remove(at));
            events.push(Event {
                at: entry.at,
                kind: EventKind::Step(entry.step),
                services: vec![entry.service.clone()],
                text: finding.map(|remark| remark.text.clone()).unwrap_or_default(),
            });
        }
        events.extend(remarks.into_iter().map(|remark| Event {
            at: remark.at,
            kind: EventKind::Remark(remark.topic),
            services: remark.services.clone(),
            text: remark.text.clone(),
        }));
        events.sort_by_key(|event| event.at);
        events.dedup_by(|next, event| event.take_in(next));
        events
    }

    /// Whether a further remark of this topic would push out another.
    pub fn is_full_of(&self, topic: Topic) -> bool {
        self.journal.iter().filter(|remark| remark.topic == topic).count() >= MAX_REMARKS
    }

    /// Adds a remark to the journal. A topic that is full loses its middle.
    pub(super) fn add_remark(&mut self, remark: Remark) {
        let topic = remark.topic;
        let was_full = self.is_full_of(topic);
        let at = self.journal.partition_point(|earlier| earlier.at <= remark.at);
        self.journal.insert(at, remark);
        let mut of_topic = (0..self.journal.len()).filter(|at| self.journal[*at].topic == topic);
        if was_full && let Some(middle) = of_topic.nth(MAX_REMARKS / 2) {
            self.journal.remove(middle);
        }
    }
}

impl Event {
    /// Adds the services of the `next` event if that says the same. Returns whether it does.
    fn take_in(&mut self, next: &Self) -> bool {
        let is_same =
            (self.kind, &self.text) == (next.kind, &next.text) && next.at - self.at <= AT_ONCE;
        if is_same {
            let further = next.services.iter().filter(|name| !self.services.contains(name));
            let further: Vec<_> = further.cloned().collect();
            self.services.extend(further);
        }
        is_same
    }
}

impl Member {
    /// The remark about the way in which the service fails now, unless it has failed so before. Call it before the
    /// sample is applied to the member.
    pub(super) fn new_finding(
        &mut self,
        service: &ArcStr,
        failing: &Failing,
        now: Millis,
    ) -> Option<Remark> {
        if self.findings.len() >= MAX_FINDINGS {
            return None;
        }
        let why = Why::of_any(failing)?;
        let gist = why.gist();
        if self.findings.contains(&gist) {
            return None;
        }
        self.findings.push(gist);
        let text = match (&why, why::further_detail(&failing.detail)) {
            // A predicate leaves out what a job has written.
            (Why::Predicate(predicate), said) if !said.is_empty() => format!("{predicate}: {said}"),
            _ => why.text().to_owned(),
        };
        let at = if self.description.why.is_none() { self.since } else { now };
        Some(Remark::about(service, Topic::Found, text, at))
    }

    /// Takes in the recent `changes` of the service, oldest first, and returns the remarks about those that are new. Call
    /// it before the sample is applied to the member.
    pub(super) fn follow_changes(
        &mut self,
        service: &ArcStr,
        failing: &Failing,
        changes: &[Change],
    ) -> Vec<Remark> {
        // What changes once people have been paged is more likely an attempt at a repair than the cause.
        let has_paged = self.tracker.page().is_firing() || self.tracker.recovered().is_some();
        if !has_paged && let Some(line) = line_about(service, changes, failing.tipped_at()) {
            self.change = Some(line.into());
        }
        let oldest = self.last_change.map_or(self.since - RECENT_CHANGE, |last| last + 1);
        let new: Vec<_> = changes.iter().filter(|change| change.at >= oldest).collect();
        self.last_change = new.last().map(|change| change.at).or(self.last_change);
        let remark =
            |change: &Change| Remark::about(service, Topic::Changed, &change.text, change.at);
        new.into_iter().map(remark).collect()
    }
}

/// The line of a cause that names the changes shortly before a service `failed`, if there are any.
fn line_about(service: &str, changes: &[Change], failed: Millis) -> Option<String> {
    let is_before = |change: &&Change| (0..=RECENT_CHANGE).contains(&(failed - change.at));
    let latest: Vec<_> = changes.iter().rev().filter(is_before).take(MAX_CHANGES).collect();
    let seconds = (failed - latest.first()?.at).unsigned_abs().div_ceil(1000).max(1);
    let texts: Vec<_> = latest.iter().rev().map(|change| change.text.as_str()).collect();
    let before = Period::from(Duration::from_secs(seconds));
    Some(format!("{service} had changed {before} before: {}", texts.join("; ")))
}
