//! Probes the checks on which their owners ask this daemon for a vote, for as long as they ask.
//!
//! These probes appear in no metric of the check, which is the owner's. A vote is written when it
//! changes. A target on which all agree that it is critical is still probed now and then: its owner may
//! be unable to see it recover.

use std::{
    collections::{BTreeSet, HashMap},
    panic::AssertUnwindSafe,
    sync::Arc,
    time::Duration,
};

use futures_util::{FutureExt as _, StreamExt as _, stream::FuturesUnordered};
use tokio::time::{Instant, sleep_until};

use rollcall_judge::{Machine, Maintenance, Streak, Verdict, quorum::Vote};
use rollcall_model::{Observation, Outcome, Reason};
use rollcall_monitor::checks::Definition;
use rollcall_probe::{Prober, Target};

use super::{
    SharedChecks,
    board::{Ballot, Board, Call, Votes, encode},
    slots::Slot,
    subject::{self, Definitions, Subject},
};

/// Most probes in flight; further ones wait their turn.
const MAX_IN_FLIGHT: usize = 512;

/// After this many failures in a row, only one in as many intervals has a probe.
const BACK_OFF: u32 = 4;

/// The wait before a probe that could not be made, or proved nothing, is tried again.
const RETRY: Duration = Duration::from_millis(250);

/// After this many of those in a row, the daemon abstains.
const MAX_VOID: u32 = 4;

/// The wait between attempts to find a check that this daemon does not know.
const UNKNOWN: Duration = Duration::from_secs(5);

/// A probe that overran its timeout by more than this was held up here.
const OVERRUN: Duration = Duration::from_millis(250);

type Round = (Slot, u64);

/// The work on one call.
#[derive(Debug)]
struct Poll {
    call: Call,
    ballot: Ballot,
    machine: Machine,
    /// Whether failures have been counted up to the threshold elsewhere, so that one result decides.
    is_confirming: bool,
    /// Attempts in a row without a result.
    void: u32,
    /// When it is probed next; `None` while a probe is in flight.
    due: Option<Instant>,
    /// That of the last probe. It keeps what has been prepared for it.
    definition: Option<Arc<Definition>>,
}

impl Poll {
    fn new(call: Call, now: Instant) -> Self {
        let ballot = Ballot { round: call.round, ..Ballot::default() };
        Self {
            call,
            ballot,
            machine: Machine::default(),
            is_confirming: true,
            void: 0,
            due: Some(now),
            definition: None,
        }
    }

    /// Takes note of the verdict in the catalog, until there is a result here. An owner that abstains
    /// has counted no failures, so its voters count them in its place, starting from that verdict.
    fn continue_from(&mut self, stored: Verdict) {
        if self.machine.streak().is_empty() {
            self.is_confirming = self.call.vote != Vote::Abstain || stored == Verdict::Critical;
            let verdict = if self.is_confirming { Verdict::Unknown } else { stored };
            self.machine = Machine::restore(verdict, Streak::NONE, Maintenance::Off);
        }
    }

    /// Counts the outcome of an attempt, if it has one. Returns the wait until the next.
    fn count(&mut self, outcome: Option<Outcome>) -> Duration {
        let interval = self.definition.as_ref().map_or(UNKNOWN, |it| it.schedule.interval);
        let (Some(outcome), Some(definition)) = (outcome, &self.definition) else {
            self.void = self.void.saturating_add(1);
            if self.void < MAX_VOID {
                return RETRY;
            }
            self.vote(Vote::Abstain, None);
            return interval;
        };
        self.void = 0;
        let usual = definition.thresholds;
        let thresholds = if self.is_confirming { usual.as_in_consul() } else { usual };
        self.machine.observe(&thresholds, outcome);
        let is_critical = self.machine.verdict() == Verdict::Critical;
        let failures = self.machine.streak().failures();
        let is_settled = failures >= thresholds.failures_before_critical().saturating_add(BACK_OFF);
        self.vote(Vote::of(self.machine.verdict()), outcome.reason());
        if is_critical && is_settled { interval * BACK_OFF } else { interval }
    }

    /// The reason stays that of the change, so that results alone cause no write.
    fn vote(&mut self, vote: Vote, reason: Option<Reason>) {
        if vote != self.ballot.vote {
            (self.ballot.vote, self.ballot.reason) =
                (vote, reason.map_or("", Reason::as_str).into());
        }
    }
}

#[derive(Debug)]
pub(super) struct Voter {
    shared: Arc<SharedChecks>,
    polls: HashMap<Slot, HashMap<u64, Poll>>,
    due: BTreeSet<(Instant, Round)>,
    /// The slots in which a vote has changed.
    changed: BTreeSet<Slot>,
    /// The version of the board that has been looked at.
    seen: u64,
    /// First probes count as due since then, which puts them ahead of repeated ones.
    started: Instant,
}

impl Voter {
    pub(super) fn new(shared: Arc<SharedChecks>) -> Self {
        let (polls, due, changed) = Default::default();
        Self { shared, polls, due, changed, seen: 0, started: Instant::now() }
    }

    /// Never returns.
    pub(super) async fn run(mut self, prober: impl Prober) {
        let mut board = self.shared.board.subscribe();
        board.mark_changed();
        let mut flights = FuturesUnordered::new();
        loop {
            let next = self.due.first().filter(|_| flights.len() < MAX_IN_FLIGHT).copied();
            tokio::select! {
                biased;
                Some((round, found)) = flights.next() => self.land(round, found),
                Ok(()) = board.changed() => self.follow(&board.borrow_and_update()),
                () = sleep_until(next.map_or_else(Instant::now, |(at, _)| at)), if next.is_some() => {
                    let now = Instant::now();
                    while flights.len() < MAX_IN_FLIGHT && let Some(round) = self.take_due(now) {
                        let Some((target, timeout)) = self.prepare(round) else { continue };
                        flights.push(probe(&prober, target, timeout).map(move |found| (round, found)));
                    }
                }
            }
            self.announce();
        }
    }

    /// Opens and closes polls as the calls come and go.
    fn follow(&mut self, board: &Board) {
        let (seen, first) = (std::mem::replace(&mut self.seen, board.version), self.started);
        for slot in Slot::all().filter(|slot| board.slot(*slot).changed > seen) {
            let mut before = self.polls.remove(&slot).unwrap_or_default();
            let mut polls = HashMap::new();
            let asked = board.slot(slot).calls.values();
            let asked = asked.filter(|calls| calls.voters.contains(&self.shared.context.name));
            for call in asked.flat_map(|calls| &calls.checks) {
                let poll = before.remove(&call.round).unwrap_or_else(|| {
                    self.due.insert((first, (slot, call.round)));
                    Poll::new(call.clone(), first)
                });
                polls.insert(call.round, poll);
            }
            for (round, poll) in before {
                self.changed.insert(slot);
                if let Some(due) = poll.due {
                    self.due.remove(&(due, (slot, round)));
                }
            }
            if !polls.is_empty() {
                self.polls.insert(slot, polls);
            }
        }
    }

    fn take_due(&mut self, now: Instant) -> Option<Round> {
        self.due.first().filter(|(at, _)| *at <= now)?;
        self.due.pop_first().map(|(_, round)| round)
    }

    /// What to probe, by the definition as it is now.
    fn prepare(&mut self, round: Round) -> Option<(Target, Duration)> {
        let poll = self.polls.get_mut(&round.0)?.get_mut(&round.1)?;
        poll.due = None;
        let found = {
            let (configured, tables) = (self.shared.configured(), self.shared.catalog.read());
            let admission = &self.shared.context.admission;
            let definitions = Definitions { admission, tables: &tables, configured: &configured };
            let subject = Subject::new(&poll.call.node, &poll.call.instance);
            let row = subject.as_ref().and_then(|it| it.status_row(&tables, &poll.call.check));
            poll.continue_from(row.map_or(Verdict::Unknown, subject::agreed));
            subject.and_then(|subject| definitions.check(&subject, &poll.call.check))
        };
        poll.definition = found.as_ref().map(|(check, _)| Arc::clone(&check.definition));
        let Some((check, endpoint)) = found else {
            self.land(round, None);
            return None;
        };
        self.shared.context.metrics.probes.inc();
        let target = Target::new(Arc::clone(&check.definition.probe), endpoint);
        Some((target, check.definition.schedule.timeout))
    }

    fn land(&mut self, round: Round, found: Option<Observation>) {
        let poll = self.polls.get_mut(&round.0).and_then(|polls| polls.get_mut(&round.1));
        // A call that was closed and opened again meanwhile has a probe of its own coming.
        let Some(poll) = poll.filter(|poll| poll.due.is_none()) else { return };
        let timeout = poll.definition.as_ref().map_or(Duration::ZERO, |it| it.schedule.timeout);
        let counts = |found: &Observation| match found.outcome {
            Outcome::Success | Outcome::Warning(_) => true,
            Outcome::Inconclusive(_) | Outcome::Failure(Reason::Denied) => false,
            Outcome::Failure(_) => {
                found.duration <= timeout + OVERRUN && !self.shared.context.self_health.abstains()
            }
        };
        let before = poll.ballot.vote;
        let due = Instant::now() + poll.count(found.filter(counts).map(|found| found.outcome));
        poll.due = Some(due);
        self.due.insert((due, round));
        if poll.ballot.vote != before {
            self.changed.insert(round.0);
        }
    }

    fn announce(&mut self) {
        for slot in std::mem::take(&mut self.changed) {
            let polls = self.polls.get(&slot).into_iter().flat_map(HashMap::values);
            let cast = polls.map(|poll| &poll.ballot).filter(|ballot| ballot.vote != Vote::Pending);
            let mut votes: Vec<_> = cast.cloned().collect();
            votes.sort_unstable_by_key(|ballot| ballot.round);
            let value = (!votes.is_empty()).then(|| encode(&Votes { votes }));
            self.shared
                .announcer
                .set(self.shared.context.keys.votes(slot, &self.shared.context.name), value);
        }
    }
}

/// `None` if the probe has panicked.
async fn probe(prober: &impl Prober, target: Target, timeout: Duration) -> Option<Observation> {
    AssertUnwindSafe(Box::pin(prober.probe(&target, timeout))).catch_unwind().await.ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_definition::{CheckDefinition, Naming, Programs, decode_json};

    const FAILURE: Option<Outcome> = Some(Outcome::Failure(Reason::ConnectionRefused));

    fn poll() -> Poll {
        let json = br#"{"tcp":"db:1","interval":"10s","failures_before_critical":3}"#;
        let naming = Naming { id: "db".into(), name: "db".into() };
        let check =
            decode_json::<CheckDefinition>(json).unwrap().assigned(&naming, Programs::Refused);
        let definition = Some(check.unwrap().definition);
        Poll { definition, ..Poll::new(Call::default(), Instant::now()) }
    }

    #[test]
    fn the_first_result_decides_and_a_lasting_failure_is_probed_less_often() {
        let mut poll = poll();
        let waits = [0; 6].map(|_| poll.count(FAILURE).as_secs());
        assert_eq!(waits, [10, 10, 10, 10, 40, 40]);
        assert_eq!(
            (poll.ballot.vote, &*poll.ballot.reason),
            (Vote::Critical, "connection_refused")
        );
        assert_eq!(poll.count(Some(Outcome::Success)).as_secs(), 10);
        assert_eq!((poll.ballot.vote, &*poll.ballot.reason), (Vote::Passing, ""));
        poll.count(FAILURE);
        assert_eq!(poll.ballot.vote, Vote::Passing, "later on the thresholds apply");
    }

    #[test]
    fn failures_that_nobody_has_counted_must_reach_the_threshold() {
        use Vote::{Abstain, Critical, Passing, Warning};
        for (owner, stored, expected) in [
            (Abstain, Verdict::Passing, [Passing, Passing, Critical]),
            (Abstain, Verdict::Warning, [Warning, Warning, Critical]),
            (Abstain, Verdict::Critical, [Critical; 3]),
            (Critical, Verdict::Passing, [Critical; 3]),
        ] {
            let mut poll = poll();
            poll.call.vote = owner;
            let votes = [0; 3].map(|_| {
                poll.continue_from(stored);
                poll.count(FAILURE);
                poll.ballot.vote
            });
            assert_eq!(votes, expected, "the owner votes {owner:?} on what was {stored:?}");
        }
    }

    #[test]
    fn a_voter_without_results_abstains() {
        let mut poll = poll();
        let votes = [0; 4].map(|_| (poll.count(None), poll.ballot.vote));
        assert_eq!(votes[2], (RETRY, Vote::Pending));
        assert_eq!(votes[3], (Duration::from_secs(10), Vote::Abstain));
    }
}
