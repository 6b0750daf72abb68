//! Decides about this daemon's share of the shared checks: a state machine without I/O.
//!
//! It is given [`Event`]s and the time, and answers with [`Request`]s; one for [`claims`] and one
//! status [`write`] can be in flight. [`table`] keeps the check table in step with the catalog and the
//! slots, and [`judge`] finds the verdict that the daemons agree on, which [`maintenance`] may hide. The
//! results of probes are read from the check table, and their ages from the wall clock.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, VecDeque},
    mem,
    sync::Arc,
    time::Duration,
};

use arcstr::ArcStr;
use tokio::time::Instant;

mod claims;
mod judge;
mod maintenance;
mod table;
#[cfg(test)]
mod tests;
pub(super) mod write;

use rollcall_agent::{survey::Surveyor, upkeep::maintenance::Window};
use rollcall_model::{CheckKey, InstanceId, Transition};
use rollcall_outbound::etcd::pb;
use rollcall_store::{Deltas, Tables, etcd::Fence, row::Index};

use self::{
    judge::Case,
    write::{Batch, Outcome},
};
use super::{
    Context,
    board::{Board, Daemon, Progress, encode},
    slots::{self, Slot},
    subject::{Configured, Subject},
};
use crate::member::Incarnation;

/// Instances that are dealt with before other tasks get their turn.
const CHUNK: usize = 500;

/// Checks that are due when they arrive are probed within this many steps of this length.
const RECHECK_STEPS: usize = 10;
const RECHECK_STEP: Duration = Duration::from_millis(100);

/// A shared instance, probed here or not.
#[derive(Debug)]
struct Known {
    subject: Subject,
    /// Its checks, if it is in the check table.
    cases: Vec<Case>,
    /// How many of its checks should run here, but cannot.
    unprobed: usize,
    /// Whether its rows do not follow the configuration and the windows yet.
    has_other_rows: bool,
    /// The reason of the maintenance that its checks are in.
    maintenance: Option<ArcStr>,
}

#[derive(Debug, Default)]
struct Share {
    is_probed: bool,
    instances: BTreeMap<InstanceId, Known>,
}

/// What the owner is told.
#[derive(Debug)]
pub(super) enum Event<'a> {
    /// The board may have changed, or the incarnation, which is `None` while etcd takes no writes.
    Cluster(&'a Board, Option<Incarnation>),
    /// The catalog, when it is not known how it has changed.
    Listed(&'a Tables),
    /// The catalog and its changes.
    Changed(&'a Tables, &'a [Deltas]),
    Configured(Arc<Configured>),
    /// The slots that an earlier process has probed.
    LastShare(BTreeSet<Slot>),
    /// These checks have new results.
    Results(Vec<CheckKey>),
    /// A planned stop has begun.
    Draining,
    /// The answer to [`Request::Claims`], with its revision if it was applied.
    Claimed(Option<i64>),
    /// The answer to [`Request::Write`].
    Written(Batch, Outcome),
    /// It is time to look at all checks, for what only time changes.
    ReviewChecks(&'a Board),
    /// The same for what the guard and the damping hold back.
    ReviewHolds(&'a Tables),
    /// The same for maintenance, with the windows of the configuration.
    ReviewMaintenance(&'a [Window]),
}

/// What the owner wants done.
#[derive(Debug)]
pub(super) enum Request {
    /// Keep this key in etcd as long as the lease lasts, or delete it.
    Announce(String, Option<Vec<u8>>),
    Claims(pb::TxnRequest),
    /// Apply the batch to the catalog if the fence holds.
    Write(Batch, Fence),
    Report(Transition),
    /// Have the alerts of this service looked at.
    Touch(ArcStr),
    /// Send the commands of the check table.
    Flush,
    /// A planned stop need not wait any longer.
    Release,
}

/// Lets one request be in flight at a time.
#[derive(Debug, Default)]
struct Turn {
    is_taken: bool,
    not_before: Option<Instant>,
}

impl Turn {
    const fn is_free(&self) -> bool {
        !self.is_taken && self.not_before.is_none()
    }

    fn end(&mut self, not_before: Option<Instant>) {
        *self = Self { is_taken: false, not_before };
    }
}

/// This daemon's standing with etcd.
#[derive(Debug)]
struct Link {
    /// `None` while it cannot write, or does not see what others do.
    incarnation: Option<Incarnation>,
    /// When that last changed.
    since: Instant,
    last_lease: Option<i64>,
    /// When it got a lease in place of one that it had lost.
    rejoined: Option<Instant>,
    /// When a daemon last came or went.
    daemons_changed: Instant,
}

#[derive(Debug)]
pub(super) struct Owner {
    context: Arc<Context>,
    /// The time of the event or step at hand.
    now: Instant,
    requests: Vec<Request>,
    /// Whether the check table has commands to send.
    has_commands: bool,
    configured: Option<Arc<Configured>>,
    /// The windows of maintenance that were open at the last review.
    open_windows: Arc<[Window]>,
    started: Instant,
    link: Link,
    is_draining: bool,

    slots: Vec<Share>,
    /// The slots to probe until etcd has answered, if they are known.
    last_share: Option<BTreeSet<Slot>>,
    /// How many of them it may claim: all, but for simulations, which are faster with few.
    claimable: usize,
    /// The index of the catalog and the version of the board that have been looked at.
    index: Index,
    seen: u64,
    /// Instances whose checks have to be built again, judged, and written.
    outdated: BTreeSet<Subject>,
    unjudged: BTreeSet<Subject>,
    unwritten: BTreeSet<Subject>,
    /// Slots whose calls have changed.
    unannounced: BTreeSet<Slot>,
    /// What former owners have handed over, by the hash of the check.
    handed: HashMap<u64, Progress>,
    /// Adopted checks, by when their schedule should have given them a first result here.
    expected: BTreeSet<(Instant, CheckKey)>,
    rechecks: VecDeque<CheckKey>,
    rechecks_per_step: usize,
    next_recheck: Instant,

    next_round: u64,
    surveyor: Surveyor,
    claiming: Turn,
    /// Whether claims may have to be made or handed over, once the board has this revision.
    claims_due: Option<i64>,
    writing: Turn,
    /// Most rows in the next write.
    batch_size: usize,
}

impl Owner {
    /// An owner of no slots yet. It numbers its calls for votes from `first_round`.
    pub(super) fn new(context: Arc<Context>, now: Instant, first_round: u64) -> Self {
        Self {
            context,
            now,
            requests: Vec::new(),
            has_commands: false,
            configured: None,
            open_windows: Arc::default(),
            started: now,
            link: Link {
                incarnation: None,
                since: now,
                last_lease: None,
                rejoined: None,
                daemons_changed: now,
            },
            is_draining: false,
            slots: Slot::all().map(|_| Share::default()).collect(),
            last_share: None,
            claimable: slots::SLOTS.into(),
            index: 0,
            seen: 0,
            outdated: BTreeSet::new(),
            unjudged: BTreeSet::new(),
            unwritten: BTreeSet::new(),
            unannounced: BTreeSet::new(),
            handed: HashMap::new(),
            expected: BTreeSet::new(),
            rechecks: VecDeque::new(),
            rechecks_per_step: 0,
            next_recheck: now,
            next_round: first_round,
            surveyor: Surveyor::default(),
            claiming: Turn::default(),
            claims_due: None,
            writing: Turn::default(),
            batch_size: write::MAX_ROWS,
        }
    }

    pub(super) fn handle(&mut self, now: Instant, event: Event<'_>) {
        self.now = now;
        match event {
            Event::Cluster(board, incarnation) => self.follow_cluster(board, incarnation),
            Event::Listed(tables) => self.read_catalog(tables),
            Event::Changed(tables, deltas) => self.follow_catalog(tables, deltas),
            Event::Configured(configured) => self.follow_configuration(configured),
            Event::LastShare(slots) => self.last_share = Some(slots),
            Event::Results(keys) => self.follow_results(&keys),
            Event::Draining => self.is_draining = true,
            Event::Claimed(revision) => self.claimed(revision),
            Event::Written(batch, outcome) => self.written(batch, &outcome),
            Event::ReviewChecks(board) => self.review_cases(board),
            Event::ReviewHolds(tables) => self.review_holds(tables),
            Event::ReviewMaintenance(windows) => self.review_maintenance(windows),
        }
    }

    /// Does a bounded part of what is to do. Call it after events, at [`Owner::next_wake`], and as long
    /// as it [`Owner::is_busy`].
    pub(super) fn step(&mut self, now: Instant, board: &Board, tables: &Tables) -> Vec<Request> {
        self.now = now;
        for turn in [&mut self.claiming, &mut self.writing] {
            turn.not_before.take_if(|at| *at <= now);
        }
        self.has_commands = self.update_table(tables) | self.recheck();
        self.judge_some(board, tables);
        self.announce_calls(board);
        self.request_claims(board);
        self.request_write(board, tables);
        self.requests.extend(self.has_commands.then_some(Request::Flush));
        mem::take(&mut self.requests)
    }

    pub(super) fn is_busy(&self) -> bool {
        let can_write = self.writing.is_free() && self.link.incarnation.is_some();
        !self.outdated.is_empty()
            || !self.unjudged.is_empty()
            || (can_write && !self.unwritten.is_empty())
    }

    pub(super) fn next_wake(&self) -> Option<Instant> {
        let recheck = (!self.rechecks.is_empty()).then_some(self.next_recheck);
        let expected = self.expected.first().map(|(at, _)| *at);
        let all = [recheck, expected, self.claiming.not_before, self.writing.not_before];
        all.into_iter().flatten().min()
    }

    /// The slots for the next process to begin with; `None` if those known before are better. What is
    /// handed over at a planned stop stays part of them, since the heirs may stop next.
    pub(super) fn share(&self, board: &Board) -> Option<BTreeSet<Slot>> {
        let probed = self.all_slots().filter(|slot| self.slots[slot.index()].is_probed);
        let share = (board.is_listed && !self.is_draining).then(|| probed.collect::<BTreeSet<_>>());
        share.filter(|share| !share.is_empty())
    }

    fn all_slots(&self) -> impl Iterator<Item = Slot> + use<> {
        Slot::all().take(self.claimable)
    }

    fn lease_time(&self) -> Duration {
        self.context.config.lease.get()
    }

    fn known(&self, id: &InstanceId) -> Option<&Known> {
        self.slots[Slot::of(id.as_str()).index()].instances.get(id)
    }

    fn follow_results(&mut self, keys: &[CheckKey]) {
        for key in keys {
            let subject = self.known(&key.instance).map(|known| known.subject.clone());
            self.unjudged.extend(subject);
        }
    }

    /// Looks at the lease and the board: which slots to probe, and which votes have come in.
    fn follow_cluster(&mut self, board: &Board, incarnation: Option<Incarnation>) {
        self.follow_link(incarnation.filter(|_| board.is_current));
        self.announce_daemon();
        let has_other_daemons = board.daemons_changed > self.seen;
        if has_other_daemons {
            self.link.daemons_changed = self.now;
        }
        for slot in self.all_slots() {
            let (entry, was_probed) = (board.slot(slot), self.slots[slot.index()].is_probed);
            let may_take = entry.claim.is_none()
                && (self.takes_without_etcd(board, slot) || self.may_take(board, slot));
            let is_probed =
                slots::is_probed(entry.holder(&self.context.name), may_take, was_probed);
            if is_probed != was_probed {
                self.set_probed(slot, is_probed, entry.claim.as_ref());
            } else if is_probed && (has_other_daemons || entry.changed > self.seen) {
                self.reconsider_calls(slot, has_other_daemons);
            }
        }
        self.seen = board.version;
        self.claims_due.get_or_insert(0);
        let is_active = board.daemons.get(&self.context.name).is_some_and(|own| !own.draining);
        let has_claims = || self.all_slots().any(|slot| self.token(board, slot).is_some());
        let must_wait =
            || is_active || self.writing.is_taken || (!board.assignment.is_empty() && has_claims());
        if self.is_draining && !(self.link.incarnation.is_some() && must_wait()) {
            self.requests.push(Request::Release);
        }
    }

    fn follow_link(&mut self, incarnation: Option<Incarnation>) {
        if incarnation == self.link.incarnation {
            return;
        }
        let link = &mut self.link;
        link.since = self.now;
        if let Some(lease) = incarnation.as_ref().map(|own| own.lease)
            && link.last_lease.replace(lease).is_some_and(|last| last != lease)
        {
            link.rejoined = Some(link.since);
        }
        link.incarnation = incarnation;
    }

    /// Offers to take slots, as soon as it is known what they contain.
    fn announce_daemon(&mut self) {
        let Some(configured) = self.configured.as_ref().filter(|_| self.index > 0) else { return };
        let daemon = Daemon {
            zone: self.context.config.zone.as_str().into(),
            draining: self.is_draining,
            configured: configured.digest,
            ..Daemon::default()
        };
        let key = self.context.keys.daemon(&self.context.name);
        self.requests.push(Request::Announce(key, Some(encode(&daemon))));
    }

    /// Whether a daemon that has not reached etcd since its start probes a slot. Without a last share
    /// it knows of nobody else who would.
    fn takes_without_etcd(&self, board: &Board, slot: Slot) -> bool {
        let is_overdue = !board.is_listed && self.now - self.started >= self.lease_time();
        match &self.last_share {
            Some(share) => (is_overdue || board.is_unreachable()) && share.contains(&slot),
            None => is_overdue,
        }
    }

    /// Whether a free slot is for this daemon. When all leases have ended at once, the first daemon to
    /// return leaves the others time to take back theirs.
    fn may_take(&self, board: &Board, slot: Slot) -> bool {
        let is_settling = self.link.rejoined.is_some_and(|at| self.now - at < self.lease_time());
        board.assignment.heir(slot) == Some(&self.context.name)
            && (self.slots[slot.index()].is_probed || !is_settling)
    }

    /// The fencing token for a slot, if this daemon has the claim.
    fn token(&self, board: &Board, slot: Slot) -> Option<i64> {
        let (claim, own) = (board.slot(slot).claim.as_ref()?, self.link.incarnation.as_ref()?);
        (claim.lease == own.lease).then_some(claim.token)
    }

    /// Probes some of the checks that are waiting for it. Returns whether there were any.
    fn recheck(&mut self) -> bool {
        self.queue_missed_runs();
        if self.rechecks.is_empty() || self.next_recheck > self.now {
            return false;
        }
        let step = self.rechecks_per_step.max(self.rechecks.len().div_ceil(RECHECK_STEPS)).max(100);
        let keys = self.rechecks.drain(..step.min(self.rechecks.len()));
        self.context.check_table.recheck_all(keys);
        self.rechecks_per_step = if self.rechecks.is_empty() { 0 } else { step };
        self.next_recheck = self.now + RECHECK_STEP;
        true
    }
}
