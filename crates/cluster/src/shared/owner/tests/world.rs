//! One world: daemons, targets, the network between them and etcd, and what must hold.

use rand::{RngExt as _, SeedableRng as _, rngs::Xoshiro256PlusPlus};

use rollcall_judge::Verdict;
use rollcall_model::clock::{Timestamp, played};
use rollcall_outbound::etcd::{self, Update};
use rollcall_source::{SourceId, testing::discovered};
use rollcall_store::{WriteError, etcd::Failure};

use super::{
    daemon::{Daemon, SLOTS},
    etcd::Etcd,
    *,
};
use crate::shared::{
    board::Keys,
    subject::{self, NODE},
};

const TICK: Duration = Duration::from_millis(200);
/// For so many ticks things go wrong; by the last one, all must be well again.
const FAULTY: u32 = 500;
const TICKS: u32 = 700;
const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];

/// What has happened in all worlds.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Tally {
    pub(super) joins: usize,
    pub(super) stops: usize,
    pub(super) kills: usize,
    pub(super) cuts: usize,
    /// Writes that arrived after their claim was lost.
    pub(super) fenced: usize,
    pub(super) outvoted: usize,
    pub(super) transitions: usize,
}

struct Target {
    id: String,
    /// The one daemon whose path to it breaks, if it never fails itself.
    path_of: Option<&'static str>,
    /// Whether it, or that path, is broken now.
    is_broken: bool,
    /// Its verdict in the catalog.
    published: Verdict,
}

/// A request on its way to etcd, or the answer on its way back.
struct Flight<T> {
    process: u64,
    lease: i64,
    arrives: Instant,
    load: T,
}

pub(super) struct World {
    seed: u64,
    rng: Xoshiro256PlusPlus,
    etcd: Etcd,
    configured: Arc<Configured>,
    targets: Vec<Target>,
    /// By the number of their process.
    daemons: BTreeMap<u64, Daemon>,
    requests: Vec<Flight<Request>>,
    /// Each with the number of transitions that it confirms.
    answers: Vec<Flight<(Event<'static>, usize)>>,
    /// When each daemon votes next.
    next_votes: BTreeMap<u64, Instant>,
    /// Numbers processes and leases.
    serial: u64,
    /// One daemon at a time is in trouble, so that a majority is always there.
    calm_from: Instant,
    is_faulty: bool,
    /// Transitions that were committed for a daemon that lived to hear of it, and those reported.
    confirmed: usize,
    reported: usize,
}

fn is_up(targets: &[Target], daemon: &str, id: &str) -> bool {
    let target = targets.iter().find(|target| target.id == id).unwrap();
    !(target.is_broken && target.path_of.is_none_or(|name| name == daemon))
}

impl World {
    pub(super) fn new(seed: u64) -> Self {
        let ids = (0..).map(|n| format!("web-{n}"));
        let ids = ids.filter(|id| Subject::new(NODE, id).unwrap().slot.index() < SLOTS).take(10);
        let target = |(n, id): (usize, String)| Target {
            id,
            path_of: NAMES.get(n).copied(),
            is_broken: false,
            published: Verdict::Unknown,
        };
        let targets: Vec<_> = ids.enumerate().map(target).collect();
        let instances =
            targets.iter().map(|it| discovered(SourceId("test"), &it.id, "1").registration);
        Self {
            seed,
            rng: Xoshiro256PlusPlus::seed_from_u64(seed),
            etcd: Etcd::new(),
            configured: Arc::new(Configured::new(instances.collect(), Arc::default())),
            targets,
            daemons: BTreeMap::new(),
            requests: Vec::new(),
            answers: Vec::new(),
            next_votes: BTreeMap::new(),
            serial: 0,
            calm_from: Instant::now() + Duration::from_secs(10),
            is_faulty: true,
            confirmed: 0,
            reported: 0,
        }
    }

    pub(super) async fn run(mut self, tally: &mut Tally) {
        let _clock = played::begin(Timestamp::from_seconds(1_800_000_000));
        (0..3).for_each(|_| self.join());
        for tick in 0..TICKS {
            tokio::time::advance(TICK).await;
            self.is_faulty = tick < FAULTY;
            if self.is_faulty {
                self.disturb(tally);
            }
            self.etcd.expire();
            self.serve(tally);
            for process in self.daemons.keys().copied().collect::<Vec<_>>() {
                self.turn(process, tick % 5 == 0, tally);
            }
        }
        self.assert_settled();
        tally.outvoted += self.daemons.values().map(Daemon::outvoted).sum::<usize>();
    }

    fn after(&mut self, millis: std::ops::Range<u64>) -> Instant {
        Instant::now() + Duration::from_millis(self.rng.random_range(millis))
    }

    /// Starts a daemon under a name that is free.
    fn join(&mut self) {
        let is_free = |name: &&str| {
            !self.etcd.keys.contains_key(name.as_bytes())
                && self.daemons.values().all(|it| it.context.name != *name)
        };
        let Some(name) = NAMES.into_iter().find(is_free) else { return };
        self.serial += 1;
        self.daemons.insert(self.serial, Daemon::start(name, &self.configured, self.serial << 32));
    }

    /// Cuts a daemon off from etcd, perhaps for longer than its lease. Returns until when.
    fn cut(&mut self, process: u64, tally: &mut Tally) -> Instant {
        let (until, is_noticed) = (self.after(1000..12_000), self.rng.random_bool(0.5));
        let daemon = self.daemons.get_mut(&process).unwrap();
        if is_noticed {
            let error = etcd::Error::Unavailable("cut off".into());
            daemon.board.apply(&daemon.context.keys, &Update::CutOff(error));
        }
        (daemon.cut_until, self.calm_from) = (until, until + Duration::from_secs(2));
        tally.cuts += 1;
        until
    }

    fn disturb(&mut self, tally: &mut Tally) {
        for target in &mut self.targets {
            target.is_broken ^= self.rng.random_bool(0.015);
        }
        if Instant::now() < self.calm_from || !self.rng.random_bool(0.06) {
            return;
        }
        let chosen = self.rng.random_range(0..self.daemons.len());
        let process = *self.daemons.keys().nth(chosen).unwrap();
        self.calm_from = Instant::now() + Duration::from_secs(8);
        match self.rng.random_range(0..5) {
            0 => drop(self.cut(process, tally)),
            1 | 2 if self.daemons.len() > 3 => {
                self.daemons.remove(&process);
                tally.kills += 1;
            }
            3 | 4 if self.daemons.len() > 3 => {
                self.daemons.get_mut(&process).unwrap().tell(Event::Draining);
            }
            _ => {
                self.join();
                tally.joins += 1;
            }
        }
    }

    /// Has etcd answer the requests that have arrived, whatever has become of their senders.
    fn serve(&mut self, tally: &mut Tally) {
        let arrived: Vec<_> =
            self.requests.extract_if(.., |it| it.arrives <= Instant::now()).collect();
        for Flight { process, lease, load, .. } in arrived {
            let load = if let Request::Claims(request) = load {
                (Event::Claimed(self.etcd.txn(&request.compare, request.success)), 0)
            } else if let Request::Write(batch, fence) = load {
                let keys = Keys("/rollcall/v1/shared/".into());
                let holder = |slot: &Slot| {
                    self.etcd.keys.get(keys.claim(*slot).as_bytes()).map(|kv| kv.lease)
                };
                let is_owner = batch.tokens.keys().all(|slot| holder(slot) == Some(lease));
                let outcome = self.etcd.write(&batch, &fence);
                let is_committed = matches!(outcome, Outcome::Committed);
                assert!(
                    is_owner || !is_committed,
                    "seed {}: a former owner has written",
                    self.seed
                );
                tally.fenced += usize::from(!is_owner);
                let transitions = self.read_catalog();
                tally.transitions += transitions;
                (Event::Written(batch, outcome), transitions)
            } else {
                panic!("{load:?}")
            };
            self.answers.push(Flight { process, lease, arrives: Instant::now(), load });
        }
    }

    /// Returns how many verdicts have changed.
    fn read_catalog(&mut self) -> usize {
        let (tables, mut changed) = (self.etcd.catalog.read(), 0);
        for Target { id, path_of, published, .. } in &mut self.targets {
            let row = tables.instance_checks(NODE, id).next();
            let verdict = row.map_or(Verdict::Unknown, subject::agreed);
            let is_false = path_of.is_some() && verdict == Verdict::Critical;
            assert!(!is_false, "seed {}: one daemon alone has made {id} critical", self.seed);
            changed += usize::from(mem::replace(published, verdict) != verdict);
        }
        changed
    }

    /// What a daemon does in one tick.
    fn turn(&mut self, process: u64, is_second: bool, tally: &mut Tally) {
        self.serial += 1;
        let is_late = self.is_faulty && self.rng.random_bool(0.1);
        let next_vote = self.after(if is_late { 3000..8000 } else { 0..600 });
        let daemon = self.daemons.get_mut(&process).unwrap();
        if daemon.is_connected() {
            daemon.reach(&mut self.etcd, self.serial.cast_signed());
            // Watches lag. An answer comes only once the mirror shows the write.
            if self.rng.random_bool(0.7) {
                daemon.catch_up(&self.etcd);
                for Flight { load: (event, transitions), .. } in
                    self.answers.extract_if(.., |it| it.process == process)
                {
                    self.confirmed += transitions;
                    daemon.tell(event);
                }
            }
        }
        let name = daemon.context.name.clone();
        if is_second {
            daemon.probe(|id| is_up(&self.targets, &name, id));
        }
        if self.next_votes.get(&process).is_none_or(|at| *at <= Instant::now()) {
            daemon.vote(|id| is_up(&self.targets, &name, id));
            self.next_votes.insert(process, next_vote);
        }
        let (lease, mut is_released) = (daemon.lease.0, false);
        for request in daemon.work(is_second) {
            match request {
                Request::Announce(key, value) => self.daemons[&process].announcer.set(key, value),
                Request::Claims(_) | Request::Write(..) => self.send(process, request, tally),
                Request::Report(_) => self.reported += 1,
                Request::Release => is_released = true,
                Request::Touch(_) | Request::Flush => {}
            }
        }
        if is_released {
            self.daemons.remove(&process);
            self.etcd.leases.remove(&lease);
            tally.stops += 1;
        }
    }

    fn send(&mut self, process: u64, load: Request, tally: &mut Tally) {
        let daemon = self.daemons.get_mut(&process).unwrap();
        let lease = daemon.lease.0;
        if !daemon.is_connected() {
            let failed = Outcome::Failed(WriteError::of(Failure::Unavailable("cut off".into())));
            let answer = if let Request::Write(batch, _) = load {
                Event::Written(batch, failed)
            } else {
                Event::Claimed(None)
            };
            return daemon.tell(answer);
        }
        // The worst moment to be cut off: the write arrives when another daemon has the slot.
        let may_stall = self.is_faulty && self.calm_from <= Instant::now();
        let arrives =
            if may_stall && matches!(load, Request::Write(..)) && self.rng.random_bool(0.2) {
                self.cut(process, tally)
            } else {
                self.after(0..400)
            };
        self.requests.push(Flight { process, lease, arrives, load });
    }

    fn assert_settled(&self) {
        let seed = self.seed;
        for Target { id, path_of, is_broken, published } in &self.targets {
            let is_down = *is_broken && path_of.is_none();
            let expected = if is_down { Verdict::Critical } else { Verdict::Passing };
            assert_eq!(*published, expected, "seed {seed}: {id}");
            let subject = Subject::new(NODE, id).unwrap();
            let probing =
                self.daemons.values().filter(|it| it.context.check_table.has(&subject.id));
            assert_eq!(probing.count(), 1, "seed {seed}: daemons that probe {id}");
        }
        assert_eq!(self.reported, self.confirmed, "seed {seed}: transitions reported");
    }
}
