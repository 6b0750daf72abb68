//! A daemon of a world: a real owner, with simple stand-ins for its driver, prober and voter.

use futures_util::FutureExt as _;
use tokio::sync::mpsc;

use rollcall_agent::{LocalNode, Setup};
use rollcall_judge::{
    Machine, Maintenance,
    policy::{damping, guard},
    quorum::Vote,
};
use rollcall_model::{self as model, Observation, Reason, clock};
use rollcall_monitor::{
    Monitor,
    checks::{Check, CheckTable, CommandSenders, Intake, checkpoint::Checkpoint},
    events::Log,
};
use rollcall_outbound::etcd::{Listing, Update, op};
use rollcall_runtime::metrics;
use rollcall_store::{Store, Subscription};

use super::{
    etcd::{self, Etcd},
    *,
};
use crate::{
    Config,
    shared::{
        announcer::Announcer,
        board::{Ballot, Votes},
    },
};

/// All instances of a world are in the first slots, and owners look at no others.
pub(super) const SLOTS: usize = 16;
pub(super) const LEASE: Duration = Duration::from_secs(5);

pub(super) struct Daemon {
    pub(super) context: Arc<Context>,
    owner: Owner,
    monitor: Monitor,
    pub(super) board: Board,
    pub(super) events: Log,
    /// What its scheduler would be told.
    pub(super) commands: Intake,
    pub(super) mirror: Arc<Store>,
    deltas: Subscription,
    /// How many writes the mirror has.
    mirrored: usize,
    pub(super) announcer: Announcer,
    /// Its lease, and when it was last renewed.
    pub(super) lease: (i64, Instant),
    /// Until when it does not reach etcd.
    pub(super) cut_until: Instant,
    /// Its votes as it has last cast them.
    votes: BTreeMap<Slot, Vec<Ballot>>,
}

impl Daemon {
    pub(super) fn start(name: &str, configured: &Arc<Configured>, first_round: u64) -> Self {
        let (commands, intake) = mpsc::channel(1024);
        let commands = CommandSenders::probed(commands);
        let check_table = Arc::new(CheckTable::new(Checkpoint::default(), commands));
        let (events, metrics, now) = (Log::new(64), metrics::Daemon::new(), Instant::now());
        let monitor = Monitor::new(Arc::clone(&check_table), events.clone(), metrics.clone());
        let store = Arc::new(Store::in_memory());
        let local =
            LocalNode { node: name.into(), store, check_table, metrics, events: events.clone() };
        let context = Arc::new(Context::new(&Config::default().into(), &local, &Setup::default()));
        // What is published is what the daemons agree on.
        let off = guard::Config { enabled: false, ..Default::default() };
        context.holds.configure(off, damping::Config { suppress: u32::MAX, ..Default::default() });
        let (mut owner, mirror) =
            (Owner::new(Arc::clone(&context), now, first_round), Arc::new(etcd::catalog()));
        owner.claimable = SLOTS;
        owner.handle(now, Event::Configured(Arc::clone(configured)));
        owner.handle(now, Event::Listed(&mirror.read()));
        Self {
            context,
            owner,
            monitor,
            events,
            commands: Intake::new(intake),
            board: Board::default(),
            deltas: mirror.subscribe_now(),
            mirror,
            mirrored: 0,
            announcer: Announcer::default(),
            lease: (0, now),
            cut_until: now,
            votes: BTreeMap::new(),
        }
    }

    pub(super) fn is_connected(&self) -> bool {
        self.cut_until <= Instant::now()
    }

    pub(super) fn tell(&mut self, event: Event<'_>) {
        self.owner.handle(Instant::now(), event);
    }

    /// Renews the lease, or joins with the `spare` one, and writes what is to be announced.
    pub(super) fn reach(&mut self, etcd: &mut Etcd, spare: i64) {
        let is_new = !etcd.leases.contains_key(&self.lease.0);
        self.lease = (if is_new { spare } else { self.lease.0 }, Instant::now());
        etcd.leases.insert(self.lease.0, Instant::now() + LEASE);
        if is_new {
            etcd.txn(&[], vec![op::put_leased(self.context.name.as_str(), "", spare)]);
            self.announcer.repeat_all();
        }
        let (_, ops) = self.announcer.take(self.lease.0);
        if !ops.is_empty() {
            etcd.txn(&[], ops).unwrap();
        }
    }

    /// Brings the board and the mirror up to date.
    pub(super) fn catch_up(&mut self, etcd: &Etcd) {
        let keys = &self.context.keys;
        if !self.board.is_listed {
            let listing =
                Listing { revision: etcd.revision(), kvs: etcd.keys.values().cloned().collect() };
            self.board.apply(keys, &Update::Listed(listing));
        }
        self.board.apply(keys, &Update::Resumed);
        for (revision, events) in
            (1..).zip(&etcd.events).skip(self.board.revision.try_into().unwrap())
        {
            self.board.apply(keys, &Update::Changed { revision, events: events.clone() });
        }
        for edits in &etcd.writes[mem::replace(&mut self.mirrored, etcd.writes.len())..] {
            etcd::apply(&self.mirror, edits).unwrap();
        }
        let deltas =
            std::iter::from_fn(|| tokio::task::unconstrained(self.deltas.next()).now_or_never());
        let deltas: Vec<_> = deltas.map(Result::unwrap).collect();
        self.owner.handle(Instant::now(), Event::Changed(&self.mirror.read(), &deltas));
    }

    /// Probes all its checks once. `is_up` says what it finds of an instance.
    pub(super) fn probe(&mut self, is_up: impl Fn(&str) -> bool) {
        self.probe_some(self.context.check_table.checks(), is_up);
    }

    pub(super) fn probe_some(&mut self, checks: Vec<Arc<Check>>, is_up: impl Fn(&str) -> bool) {
        for check in checks {
            let (_, instance) = check.instance.as_str().split_once('/').unwrap();
            let refused = model::Outcome::Failure(Reason::ConnectionRefused);
            let outcome = if is_up(instance) { model::Outcome::Success } else { refused };
            let stats = check.slot.read();
            let mut machine = Machine::restore(stats.verdict, stats.streak, Maintenance::Off);
            let observation = Observation::new(clock::now(), Duration::ZERO, outcome);
            self.monitor.observe(&check, &mut machine, observation);
        }
        self.tell(Event::Results(self.context.check_table.dirty().take_changed()));
    }

    /// Votes on all that it is asked about.
    pub(super) fn vote(&mut self, is_up: impl Fn(&str) -> bool) {
        let Context { name, keys, .. } = &*self.context;
        for slot in self.owner.all_slots() {
            let asked = self.board.slot(slot).calls.values().filter(|it| it.voters.contains(name));
            let ballots = asked.flat_map(|calls| &calls.checks).map(|call| {
                let vote = if is_up(&call.instance) { Vote::Passing } else { Vote::Critical };
                Ballot { round: call.round, vote, ..Ballot::default() }
            });
            let votes: Vec<_> = ballots.collect();
            if self.votes.insert(slot, votes.clone()).unwrap_or_default() != votes {
                self.announcer.set(keys.votes(slot, name), Some(encode(&Votes { votes })));
            }
        }
    }

    /// How many of its checks it sees fail, and has been outvoted on.
    pub(super) fn outvoted(&self) -> usize {
        let cases =
            self.owner.slots.iter().flat_map(|it| it.instances.values()).flat_map(|it| &it.cases);
        let is_passing = |case: &&Case| case.agreement.agreed == rollcall_judge::Verdict::Passing;
        cases
            .filter(is_passing)
            .filter(|case| case.call.as_ref().is_some_and(|call| call.tally.0 == 1))
            .count()
    }

    /// Lets the owner do all there is to do.
    pub(super) fn work(&mut self, is_review_due: bool) -> Vec<Request> {
        let (now, (lease, renewed), tables) = (Instant::now(), self.lease, self.mirror.read());
        let incarnation = Incarnation { lease, key: self.context.name.clone() };
        let incarnation = (lease != 0 && now < renewed + LEASE).then_some(incarnation);
        self.owner.handle(now, Event::Cluster(&self.board, incarnation));
        if is_review_due {
            self.owner.handle(now, Event::ReviewChecks(&self.board));
            self.owner.handle(now, Event::ReviewHolds(&tables));
        }
        let mut requests = Vec::new();
        for _ in 0..100 {
            requests.extend(self.owner.step(now, &self.board, &tables));
            if !self.owner.is_busy() {
                return requests;
            }
        }
        panic!("the owner never comes to rest");
    }
}
