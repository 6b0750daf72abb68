//! The task that owns this daemon's share of the shared checks.
//!
//! One loop holds all state, and never waits for etcd: a request for [`claims`] and a status [`write`]
//! can each be in flight. [`table`] keeps the check table in step with the catalog and the slots, and
//! [`judge`] finds the verdict that the daemons agree on.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use futures_util::{FutureExt as _, StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use tokio::{
    task::yield_now,
    time::{Instant, sleep_until},
};

mod claims;
mod judge;
mod table;
mod write;

use self::judge::Case;
use super::{
    Shared,
    board::{Board, Daemon, Progress, encode},
    slots::{self, Slot},
    subject::{Configured, Subject},
};
use crate::{
    agent::{
        Agent,
        cluster::member::{Incarnation, StopGuard},
        survey::Surveyor,
    },
    model::{CheckKey, InstanceId},
    store::row::Index,
};

/// How often all checks are looked at, for what only time changes.
const REVIEW: Duration = Duration::from_secs(1);

/// That takes at most one part in this many of the time.
const REVIEW_SHARE: u32 = 50;

/// The longest time between two reviews. One that the machine has stalled must not put off the next.
const REVIEW_AT_LATEST: Duration = Duration::from_secs(5);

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
    /// Whether its rows do not follow the configuration yet.
    has_other_rows: bool,
}

#[derive(Debug, Default)]
struct Share {
    is_probed: bool,
    instances: BTreeMap<InstanceId, Known>,
}

/// The answer to a request.
#[derive(Debug)]
enum Answer {
    /// With its revision, if it was applied.
    Claims(Option<i64>),
    Write(write::Batch, write::Outcome),
}

/// Lets one request be in flight at a time.
#[derive(Debug, Default)]
struct Turn {
    is_taken: bool,
    not_before: Option<Instant>,
}

impl Turn {
    fn is_free(&mut self) -> bool {
        self.not_before.take_if(|at| *at <= Instant::now());
        !self.is_taken && self.not_before.is_none()
    }

    fn end(&mut self, pause: Option<Duration>) {
        *self = Self { is_taken: false, not_before: pause.map(|pause| Instant::now() + pause) };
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
    agent: Arc<Agent>,
    shared: Arc<Shared>,
    configured: Option<Arc<Configured>>,
    started: Instant,
    link: Link,
    is_draining: bool,
    /// Keeps a planned stop waiting until the slots have been handed over.
    stop_guard: Option<StopGuard>,
    slots: Vec<Share>,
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
    next_review: Instant,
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
    pub(super) fn new(agent: Arc<Agent>, shared: Arc<Shared>) -> Self {
        let now = Instant::now();
        Self {
            stop_guard: Some(shared.cluster.members.hold_stop()),
            agent,
            shared,
            configured: None,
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
            next_review: now,
            // Other daemons and earlier processes have other rounds; all fit a JSON number.
            next_round: uuid::Uuid::new_v4().as_u64_pair().1 & ((1 << 52) - 1),
            surveyor: Surveyor::default(),
            claiming: Turn::default(),
            claims_due: None,
            writing: Turn::default(),
            batch_size: write::MAX_ROWS,
        }
    }

    /// Never returns.
    pub(super) async fn run(mut self) {
        let (agent, shared) = (Arc::clone(&self.agent), Arc::clone(&self.shared));
        // The first configuration restores the saved state of all checks. The sender is our own.
        agent.configured.subscribe().wait_for(|is_configured| *is_configured).await.ok();
        let (mut board, mut configured) = (shared.board.subscribe(), shared.configured.subscribe());
        configured.mark_changed();
        let mut incarnation = shared.cluster.members.incarnation();
        let mut deltas = self.read_catalog();
        let mut requests = FuturesUnordered::<BoxFuture<'static, Answer>>::new();
        loop {
            let (is_busy, wake) = (self.is_busy(), self.next_wake());
            tokio::select! {
                Some(answer) = requests.next() => self.answered(answer),
                next = deltas.next() => self.follow_catalog(next, &mut deltas),
                Ok(()) = board.changed() => self.follow_cluster(),
                Ok(()) = incarnation.changed() => self.follow_cluster(),
                Ok(()) = configured.changed() => self.follow_configuration(),
                () = shared.dirty.wait() => self.follow_results(),
                () = shared.cluster.members.draining(), if !self.is_draining => self.drain(),
                () = sleep_until(wake) => {}
                () = yield_now(), if is_busy => {}
            }
            if self.step(&requests) {
                agent.check_table.flush().await;
            }
        }
    }

    /// Does a bounded part of what is to do. Returns whether the check table has new commands.
    fn step(&mut self, requests: &FuturesUnordered<BoxFuture<'static, Answer>>) -> bool {
        if self.next_review <= Instant::now() {
            self.review();
        }
        let has_commands = self.update_table() | self.recheck();
        self.judge_some();
        self.announce_calls();
        if self.claiming.is_free()
            && let Some(request) = self.next_claims()
        {
            self.claiming.is_taken = true;
            requests.push(request.map(Answer::Claims).boxed());
        }
        if self.writing.is_free()
            && let Some(request) = self.next_write()
        {
            self.writing.is_taken = true;
            requests.push(request);
        }
        has_commands
    }

    fn is_busy(&mut self) -> bool {
        let can_write = self.writing.is_free() && self.link.incarnation.is_some();
        !self.outdated.is_empty()
            || !self.unjudged.is_empty()
            || (can_write && !self.unwritten.is_empty())
    }

    fn next_wake(&self) -> Instant {
        let recheck = (!self.rechecks.is_empty()).then_some(self.next_recheck);
        let expected = self.expected.first().map(|(at, _)| *at);
        let all = [recheck, expected, self.claiming.not_before, self.writing.not_before];
        all.into_iter().flatten().fold(self.next_review, Instant::min)
    }

    fn answered(&mut self, answer: Answer) {
        match answer {
            Answer::Claims(revision) => self.claimed(revision),
            Answer::Write(batch, outcome) => self.written(batch, &outcome),
        }
    }

    fn lease_time(&self) -> Duration {
        self.shared.cluster.config.lease.get()
    }

    fn known(&self, id: &InstanceId) -> Option<&Known> {
        self.slots[Slot::of(id.as_str()).index()].instances.get(id)
    }

    fn follow_results(&mut self) {
        for key in self.shared.dirty.take_changed() {
            let subject = self.known(&key.instance).map(|known| known.subject.clone());
            self.unjudged.extend(subject);
        }
    }

    fn drain(&mut self) {
        self.is_draining = true;
        self.follow_cluster();
    }

    /// Looks at the lease and the board: which slots to probe, and which votes have come in.
    fn follow_cluster(&mut self) {
        let shared = Arc::clone(&self.shared);
        let board = shared.board.borrow();
        self.follow_link(&board);
        self.announce_daemon();
        let has_other_daemons = board.daemons_changed > self.seen;
        if has_other_daemons {
            self.link.daemons_changed = Instant::now();
        }
        // A daemon that has never reached etcd knows of nobody else who would probe.
        let is_alone = !board.is_listed && self.started.elapsed() >= self.lease_time();
        for slot in Slot::all() {
            let (entry, was_probed) = (board.slot(slot), self.slots[slot.index()].is_probed);
            let may_take = entry.claim.is_none() && (is_alone || self.may_take(&board, slot));
            let is_probed = slots::is_probed(entry.holder(&shared.name), may_take, was_probed);
            if is_probed != was_probed {
                self.set_probed(slot, is_probed, entry.claim.as_ref());
            } else if is_probed && (has_other_daemons || entry.changed > self.seen) {
                self.reconsider_calls(slot, has_other_daemons);
            }
        }
        self.seen = board.version;
        self.claims_due.get_or_insert(0);
        let is_active = board.daemons.get(&shared.name).is_some_and(|own| !own.draining);
        let has_claims = || Slot::all().any(|slot| self.token(&board, slot).is_some());
        let must_wait =
            || is_active || self.writing.is_taken || (!board.assignment.is_empty() && has_claims());
        if self.is_draining && !(self.link.incarnation.is_some() && must_wait()) {
            self.stop_guard.take();
        }
    }

    fn follow_link(&mut self, board: &Board) {
        let incarnation = self.shared.cluster.members.incarnation().borrow().clone();
        let incarnation =
            incarnation.filter(|_| board.is_current && !self.shared.cluster.is_etcd_full());
        if incarnation == self.link.incarnation {
            return;
        }
        let link = &mut self.link;
        link.since = Instant::now();
        if let Some(lease) = incarnation.as_ref().map(|own| own.lease)
            && link.last_lease.replace(lease).is_some_and(|last| last != lease)
        {
            link.rejoined = Some(link.since);
        }
        link.incarnation = incarnation;
    }

    /// Offers to take slots, as soon as it is known what they contain.
    fn announce_daemon(&self) {
        let Some(configured) = self.configured.as_ref().filter(|_| self.index > 0) else { return };
        let daemon = Daemon {
            zone: self.shared.cluster.config.zone.as_str().into(),
            draining: self.is_draining,
            configured: configured.digest,
            ..Daemon::default()
        };
        self.shared
            .announcer
            .set(self.shared.keys.daemon(&self.shared.name), Some(encode(&daemon)));
    }

    /// Whether a free slot is for this daemon. When all leases have ended at once, the first daemon to
    /// return leaves the others time to take back theirs.
    fn may_take(&self, board: &Board, slot: Slot) -> bool {
        let is_settling = self.link.rejoined.is_some_and(|at| at.elapsed() < self.lease_time());
        board.assignment.heir(slot) == Some(&self.shared.name)
            && (self.slots[slot.index()].is_probed || !is_settling)
    }

    /// The fencing token for a slot, if this daemon has the claim.
    fn token(&self, board: &Board, slot: Slot) -> Option<i64> {
        let (claim, own) = (board.slot(slot).claim.as_ref()?, self.link.incarnation.as_ref()?);
        (claim.lease == own.lease).then_some(claim.token)
    }

    fn review(&mut self) {
        let began = Instant::now();
        // etcd may have been restored to an earlier revision.
        self.claims_due = Some(0);
        self.follow_cluster();
        self.review_cases();
        self.review_holds();
        self.next_review =
            Instant::now() + (began.elapsed() * REVIEW_SHARE).clamp(REVIEW, REVIEW_AT_LATEST);
    }

    /// Probes some of the checks that are waiting for it. Returns whether there were any.
    fn recheck(&mut self) -> bool {
        self.queue_missed_runs();
        if self.rechecks.is_empty() || self.next_recheck > Instant::now() {
            return false;
        }
        let step = self.rechecks_per_step.max(self.rechecks.len().div_ceil(RECHECK_STEPS)).max(100);
        let keys = self.rechecks.drain(..step.min(self.rechecks.len()));
        self.agent.check_table.recheck_all(keys);
        self.rechecks_per_step = if self.rechecks.is_empty() { 0 } else { step };
        self.next_recheck = Instant::now() + RECHECK_STEP;
        true
    }
}
