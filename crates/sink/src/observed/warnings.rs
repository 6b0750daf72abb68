//! Finds the services that are slow or warn, from one survey to the next.
//!
//! A `spell` is the time that one check spends in `warning`, and `slowness` the time in which most probes of a service
//! take over half their timeout. Either gives the service its one notice, for which `symptom` finds the words.

use std::{
    collections::{BTreeMap, HashMap},
    mem,
    time::Duration,
};

use arcstr::ArcStr;
use tokio::time::Instant;

mod slowness;
mod spell;
mod symptom;

use rollcall_model::{CheckKey, Status};
use rollcall_monitor::{
    checks::{Check, discovered},
    notices::{Notice, Notices},
    services::STARTUP,
    state::Stats,
};

use self::{
    slowness::{Slowness, Tally},
    spell::Spell,
};
use super::notices::Silence;

/// How many slow probes it takes at least, however long the interval. With one slow answer in a hundred, so many in a
/// row happen once in decades.
const MIN_SLOW_PROBES: u64 = 4;

/// For how long after its end a warning counts as a relapse.
const RELAPSE: Duration = Duration::from_secs(3600);

/// How long a relapse must have been over before it ends.
const RELAPSE_END_WAIT: Duration = Duration::from_secs(30 * 60);

/// What a spell or a slowness says of its service. The greatest counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    /// It is too young to be told.
    Suspected,
    /// It may have been told, and is neither seen at this moment nor known to be over.
    Unsettled,
    Due,
}

/// Follows all checks through the surveys.
#[derive(Debug)]
pub(super) struct Watch {
    started: Instant,
    /// The spells of the last survey, of the checks that the present one has yet to see.
    spells: HashMap<CheckKey, Spell>,
    slownesses: HashMap<ArcStr, Slowness>,
    tickets: BTreeMap<ArcStr, Ticket>,
    round: Round,
}

/// What the present survey has found so far.
#[derive(Debug, Default)]
struct Round {
    spells: HashMap<CheckKey, Spell>,
    /// The probes of the service that the walk is at.
    tally: Option<(ArcStr, Tally)>,
    slownesses: HashMap<ArcStr, Slowness>,
    found: Notices,
}

/// A warning that has been due.
#[derive(Debug)]
struct Ticket {
    /// It keeps its first words, since each change is a write to a Lease and another series.
    notice: Notice,
    is_relapse: bool,
    /// When it was last due or unsettled.
    seen: Instant,
    is_open: bool,
}

impl Watch {
    pub(super) fn new() -> Self {
        Self {
            started: Instant::now(),
            spells: HashMap::new(),
            slownesses: HashMap::new(),
            tickets: BTreeMap::new(),
            round: Round::default(),
        }
    }

    /// Takes in a check. Those of one service must follow each other.
    ///
    /// A target that answers only 429 is told of as one without a result, so its spell is returned as a silence.
    pub(super) fn look_at(&mut self, check: &Check, stats: &Stats) -> Option<Silence> {
        self.count(check, stats);
        // Most surveys find no warning at all, and then no key is made.
        if stats.status != Status::Warning && self.spells.is_empty() {
            return None;
        }
        if discovered::has_stated_verdict(&check.meta) {
            return None;
        }
        let key = check.key();
        let spell = Spell::next(self.spells.remove(&key), check, stats, self.is_new(stats))?;
        let (stage, throttling) = (spell.stage(), spell.throttling());
        self.round.spells.insert(key, spell);
        if throttling.is_none() {
            self.round.add(check.service.shared(), stage, || symptom::of_warning(check));
        }
        throttling
    }

    /// Ends a survey, and adds its warnings to the `notices`. `warns_elsewhere` says whether a service has a check in
    /// `warning` that may have moved to another daemon.
    pub(super) fn conclude(
        &mut self,
        notices: &mut Notices,
        warns_elsewhere: impl Fn(&str) -> bool,
    ) {
        self.close_tally();
        let Round { spells, slownesses, found, .. } = mem::take(&mut self.round);
        (self.spells, self.slownesses) = (spells, slownesses);
        notices.unsettled = found.unsettled;
        for notice in found.due.into_values() {
            let Some(service) = notice.topic.warned().cloned() else { continue };
            let ticket = Ticket::next(self.tickets.remove(&service), notice);
            notices.add(&ticket.notice);
            self.tickets.insert(service, ticket);
        }
        self.tickets.retain(|service, ticket| {
            let is_seen = notices.due.contains_key(&ticket.notice.topic)
                || notices.unsettled.contains(service)
                || (ticket.is_open && warns_elsewhere(service));
            if is_seen {
                ticket.seen = Instant::now();
            }
            let may_return = ticket.is_relapse && ticket.seen.elapsed() < RELAPSE_END_WAIT;
            ticket.is_open &= is_seen || may_return;
            if ticket.is_open {
                notices.unsettled.insert(service.clone());
            }
            ticket.seen.elapsed() < RELAPSE
        });
    }

    /// Whether a check has just begun to be watched, so that its trouble may have been told before a restart or a move.
    fn is_new(&self, stats: &Stats) -> bool {
        self.started.elapsed() < STARTUP || stats.probes - stats.inconclusive <= 1
    }

    /// Counts the last probe of a check among those of its service.
    fn count(&mut self, check: &Check, stats: &Stats) {
        let is_counting = |(service, _): &(ArcStr, Tally)| service == check.service.as_str();
        if !self.round.tally.as_ref().is_some_and(is_counting) {
            self.close_tally();
        }
        let is_new = self.is_new(stats);
        let (_, tally) =
            self.round.tally.get_or_insert_with(|| (check.service.shared(), Tally::default()));
        tally.add(check, stats, is_new);
    }

    fn close_tally(&mut self) {
        let Some((service, tally)) = self.round.tally.take() else { return };
        let Some(slowness) = Slowness::next(self.slownesses.remove(&service), &tally) else {
            return;
        };
        self.round.slownesses.insert(service.clone(), slowness);
        if let Some(example) = tally.into_example().filter(|_| slowness.stage() == Stage::Due) {
            self.round.found.add(&symptom::of_slowness(service, &example));
        } else if slowness.stage() > Stage::Suspected {
            self.round.found.unsettled.insert(service);
        }
    }
}

impl Round {
    fn add(&mut self, service: ArcStr, stage: Stage, notice: impl FnOnce() -> Notice) {
        match stage {
            Stage::Suspected => {}
            Stage::Unsettled => _ = self.found.unsettled.insert(service),
            Stage::Due => self.found.add(&notice()),
        }
    }
}

impl Ticket {
    /// The ticket of a service whose `notice` is due.
    fn next(before: Option<Self>, notice: Notice) -> Self {
        match before {
            Some(ticket) if ticket.is_open => ticket,
            ended => {
                Self { notice, is_relapse: ended.is_some(), seen: Instant::now(), is_open: true }
            }
        }
    }
}
