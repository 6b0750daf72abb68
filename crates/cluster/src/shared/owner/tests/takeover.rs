//! What Alertmanager makes of an outage whose checks change their owner. Each daemon has a real owner,
//! real pages and real alerts.

use std::{cell::RefCell, rc::Rc};

use futures_util::{
    FutureExt as _,
    future::{LocalBoxFuture, join_all},
};
use tempfile::TempDir;

use rollcall_model::clock::{self, Timestamp, played};
use rollcall_monitor::{
    checks::Command,
    incidents::{Incidents, rechecks},
    services::Services,
};
use rollcall_outbound::etcd::{self, Update};
use rollcall_runtime::metrics;
use rollcall_sink::{alertmanager::testing::run_alerts, observed::Observed};
use rollcall_source::{SourceId, testing::discovered};
use rollcall_store::{WriteError, etcd::Failure};

use super::{
    daemon::{Daemon, SLOTS},
    etcd::Etcd,
    *,
};
use crate::shared::{Catalog, SharedChecks, subject::NODE};

const TICKS_A_SECOND: u32 = 4;
const TICK: Duration = Duration::from_millis(1000 / TICKS_A_SECOND as u64);

/// In seconds: the interval of the checks, and how long a cut or a pause lasts.
const INTERVAL: u32 = 10;
const ABSENCE: u32 = 40;

/// How long a probe takes that is asked for out of turn.
const RECHECK: Duration = Duration::from_millis(1500);

/// The second of the fault. The alerts are due to be repeated after it, when another daemon has the check.
const FAULT: u32 = 42;

/// By then the page of an outage that has ended around the fault has closed, also at a daemon that was away.
const CLOSED: u32 = 200;

/// What befalls the owner of the first target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    Cut,
    Pause,
    /// The pause begins while its alerts are being evaluated.
    PauseAtWork,
    Kill,
    Restart,
    /// A daemon joins that gets the target.
    Join,
}

const FAULTS: [Fault; 6] =
    [Fault::Cut, Fault::Pause, Fault::PauseAtWork, Fault::Kill, Fault::Restart, Fault::Join];

/// The times are in seconds since the start.
#[derive(Debug, Clone)]
struct Script {
    fault: Fault,
    targets: usize,
    /// When all targets are down.
    outage: std::ops::Range<u32>,
    /// From then on, the owner of the first target cannot write statuses while it has that target.
    writes_fail: u32,
    probes: Probes,
    end: u32,
}

/// What probes find from the fault on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Probes {
    Truth,
    /// The path from the first target's new owner is broken.
    FailAtHeir,
    /// There are no results and no votes.
    Nothing,
}

/// Until when each alert fires, and how often it has begun to.
#[derive(Debug, Default)]
struct Alertmanager(RefCell<BTreeMap<String, (Timestamp, usize)>>);

impl Alertmanager {
    fn post(&self, alert: &str, until: Timestamp) {
        let (now, mut all) = (clock::now(), self.0.borrow_mut());
        let (end, pages) = all.entry(alert.to_owned()).or_default();
        *pages += usize::from(*end <= now && until > now);
        *end = until;
    }

    /// For each alert that has fired: how often, and whether it still does.
    fn pages(&self) -> Vec<(usize, bool)> {
        let all = self.0.borrow();
        let fired = all.values().filter(|(_, pages)| *pages > 0);
        fired.map(|(end, pages)| (*pages, *end > clock::now())).collect()
    }
}

struct Process {
    daemon: Daemon,
    view: Arc<SharedChecks>,
    alerts: LocalBoxFuture<'static, ()>,
    paused_until: Instant,
    rechecks: Vec<(Instant, CheckKey)>,
    /// The tick of each interval in which it probes.
    phase: u32,
}

struct Scene {
    script: Script,
    etcd: Etcd,
    configured: Arc<Configured>,
    first: Subject,
    processes: BTreeMap<String, Process>,
    /// The owner of the first target before the fault.
    victim: String,
    alertmanager: Rc<Alertmanager>,
    folder: TempDir,
    /// Numbers processes and leases.
    serial: u32,
}

impl Scene {
    fn new(script: Script) -> Self {
        let ids = (0..).map(|n| format!("web-{n}"));
        let ids = ids.filter(|id| Subject::new(NODE, id).unwrap().slot.index() < SLOTS);
        let ids: Vec<_> = ids.take(script.targets).collect();
        let instances = ids.iter().map(|id| discovered(SourceId("test"), id, "1").registration);
        Self {
            script,
            etcd: Etcd::new(),
            configured: Arc::new(Configured::new(instances.collect(), Arc::default())),
            first: Subject::new(NODE, &ids[0]).unwrap(),
            processes: BTreeMap::new(),
            victim: String::new(),
            alertmanager: Rc::default(),
            folder: tempfile::tempdir().unwrap(),
            serial: 0,
        }
    }

    /// Returns [`Alertmanager::pages`] at the end.
    async fn play(script: &Script) -> Vec<(usize, bool)> {
        let _clock = played::begin(Timestamp::from_seconds(1_800_000_000));
        let mut scene = Self::new(script.clone());
        for name in ["a", "b", "c"] {
            scene.start(name);
        }
        // Alerts are evaluated at every full second.
        let delay = if script.fault == Fault::Pause { TICKS_A_SECOND / 2 } else { 0 };
        for tick in 0..script.end * TICKS_A_SECOND {
            if tick == INTERVAL * TICKS_A_SECOND {
                scene.victim = scene.owner();
            } else if tick == FAULT * TICKS_A_SECOND + delay {
                scene.strike();
            } else if tick == (FAULT + INTERVAL - 1) * TICKS_A_SECOND {
                assert_ne!(scene.owner(), scene.victim, "{script:?}");
                if script.fault == Fault::Restart {
                    scene.start(&scene.victim.clone());
                }
                scene.script.writes_fail = u32::MAX;
            }
            scene.etcd.expire();
            for name in scene.processes.keys().cloned().collect::<Vec<_>>() {
                scene.turn(&name, tick).await;
            }
            let awake = scene.processes.values_mut().filter(|it| it.paused_until <= Instant::now());
            tokio::time::timeout(TICK, join_all(awake.map(|it| &mut it.alerts))).await.unwrap_err();
        }
        scene.alertmanager.pages()
    }

    fn start(&mut self, name: &str) {
        self.serial += 1;
        let daemon = Daemon::start(name, &self.configured, u64::from(self.serial) << 32);
        let view =
            SharedChecks::without_etcd(Arc::clone(&daemon.context), Arc::clone(&daemon.mirror));
        view.set_stale(true);
        let check_table = Arc::clone(&daemon.context.check_table);
        let observed = Observed::new(Arc::clone(&check_table), Some(Arc::clone(&view) as _));
        let (alertmanager, folder) = (Rc::clone(&self.alertmanager), self.folder.path().join(name));
        std::fs::create_dir_all(&folder).unwrap();
        let post = move |alert: &str, until| alertmanager.post(alert, until);
        let (events, population) = (daemon.events.follow(0).1, Catalog::new(Arc::clone(&view)));
        let alerts = async move {
            let (services, incidents) = (Arc::new(Services::default()), Incidents::default());
            let metrics = metrics::Daemon::new().incidents;
            tokio::join!(biased;
                services.follow(Arc::new(population), &incidents, &metrics),
                rechecks::run(&incidents, &check_table),
                run_alerts((observed, events), (incidents.clone(), folder), post),
            );
        };
        let alerts = alerts.boxed_local();
        let (paused_until, phase) =
            (Instant::now(), self.serial * 13 % (INTERVAL * TICKS_A_SECOND));
        let process = Process { daemon, view, alerts, paused_until, rechecks: Vec::new(), phase };
        self.processes.insert(name.to_owned(), process);
    }

    /// The daemon that has the claim to the first target.
    fn owner(&self) -> String {
        let witness = self.processes.iter().find(|(name, _)| **name != self.victim).unwrap().1;
        witness.daemon.board.slot(self.first.slot).claim.as_ref().unwrap().daemon.to_string()
    }

    fn strike(&mut self) {
        let until = Instant::now() + Duration::from_secs(ABSENCE.into());
        let victim = self.processes.get_mut(&self.victim).unwrap();
        match self.script.fault {
            Fault::Cut => {
                let error = etcd::Error::Unavailable("cut off".into());
                victim.daemon.board.apply(&victim.daemon.context.keys, &Update::CutOff(error));
                victim.daemon.cut_until = until;
            }
            // It wakes a moment before it hears from etcd.
            Fault::Pause | Fault::PauseAtWork => {
                (victim.paused_until, victim.daemon.cut_until) = (until, until + TICK * 2);
            }
            Fault::Kill => drop(self.processes.remove(&self.victim)),
            Fault::Restart => victim.daemon.tell(Event::Draining),
            Fault::Join => {
                let gets_it = |name: &String| {
                    let all = self.processes.keys().chain([name]);
                    let all = slots::Assignment::new(all.map(|it| (it.into(), ArcStr::new())));
                    all.heir(self.first.slot).is_some_and(|heir| heir == name)
                };
                let name = (0..100).map(|n| format!("d{n}")).find(gets_it).unwrap();
                self.start(&name);
            }
        }
    }

    /// What a daemon does in one tick.
    async fn turn(&mut self, name: &str, tick: u32) {
        let (second, now) = (tick / TICKS_A_SECOND, Instant::now());
        let process = self.processes.get_mut(name).unwrap();
        let Process { daemon, view, rechecks, phase, paused_until, .. } = process;
        if *paused_until > now {
            return;
        }
        self.serial += 1;
        if daemon.is_connected() {
            daemon.reach(&mut self.etcd, self.serial.into());
            daemon.catch_up(&self.etcd);
        }
        view.set_stale(!daemon.board.is_current);

        let table = Arc::clone(&daemon.context.check_table);
        let is_blind = self.script.probes == Probes::FailAtHeir
            && second >= FAULT
            && name != self.victim
            && table.has(&self.first.id);
        let is_up = !self.script.outage.contains(&second) && !is_blind;
        for command in daemon.commands.arrived() {
            if let Command::Recheck(key) = command {
                rechecks.push((now + RECHECK, key));
            }
        }
        let asked = rechecks.extract_if(.., |(at, _)| *at <= now);
        let mut due: Vec<_> = asked.filter_map(|(_, key)| table.check(&key)).collect();
        if tick % (INTERVAL * TICKS_A_SECOND) == *phase {
            due = table.checks();
        }
        if self.script.probes != Probes::Nothing || second < FAULT {
            daemon.probe_some(due, |_| is_up);
            daemon.vote(|_| is_up);
        }

        let can_write = name != self.victim || second < self.script.writes_fail;
        let requests = daemon.work(tick.is_multiple_of(TICKS_A_SECOND));
        for request in requests {
            self.carry_out(name, request, can_write);
        }
        table.flush().await;
    }

    fn carry_out(&mut self, name: &str, request: Request, can_write: bool) {
        let Some(Process { daemon, view, .. }) = self.processes.get_mut(name) else { return };
        let is_connected = daemon.is_connected();
        match request {
            Request::Announce(key, value) => daemon.announcer.set(key, value),
            Request::Claims(request) => {
                let revision =
                    is_connected.then(|| self.etcd.txn(&request.compare, request.success));
                daemon.tell(Event::Claimed(revision.flatten()));
            }
            Request::Write(batch, fence) if is_connected && can_write => {
                let outcome = self.etcd.write(&batch, &fence);
                daemon.catch_up(&self.etcd);
                daemon.tell(Event::Written(batch, outcome));
            }
            Request::Write(batch, _) => {
                let error = WriteError::of(Failure::Unavailable("no answer".into()));
                daemon.tell(Event::Written(batch, Outcome::Failed(error)));
            }
            Request::Report(transition) => drop(daemon.events.push(transition)),
            Request::Touch(service) => view.touch(&service),
            Request::Flush => {}
            Request::Release => {
                self.etcd.leases.remove(&daemon.lease.0);
                self.processes.remove(name);
            }
        }
    }
}

/// Plays every third script, or all at full size. Every target's alert, and that of the service, must
/// have begun once.
async fn assert_one_page(scripts: impl IntoIterator<Item = Script>) {
    let mut wrong = Vec::new();
    for script in scripts.into_iter().step_by(rollcall_testing::size(3, 1)) {
        let pages = Scene::play(&script).await;
        if pages != vec![(1, script.outage.end > script.end); script.targets + 1] {
            wrong.push(format!("{script:?}: {pages:?}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Every fault, for a service with one target and for one whose targets have several owners.
fn scripts(
    outage: std::ops::Range<u32>,
    writes_fail: u32,
    end: u32,
) -> impl Iterator<Item = Script> {
    let all = FAULTS.into_iter().flat_map(|fault| [(fault, 1), (fault, 4)]);
    all.map(move |(fault, targets)| Script {
        fault,
        targets,
        outage: outage.clone(),
        writes_fail,
        probes: Probes::Truth,
        end,
    })
}

#[tokio::test(start_paused = true)]
async fn an_outage_that_the_former_owner_has_seen_end_does_not_page_again() {
    assert_one_page(scripts(12..30, 30, CLOSED)).await;
}

#[tokio::test(start_paused = true)]
async fn a_broken_path_of_the_new_owner_does_not_confirm_an_ended_outage() {
    let scripts =
        scripts(12..30, 30, CLOSED).filter(|it| it.targets == 1 && it.fault == Fault::Join);
    assert_one_page(scripts.map(|script| Script { probes: Probes::FailAtHeir, ..script })).await;
}

#[tokio::test(start_paused = true)]
async fn a_former_owner_does_not_repeat_an_alert_that_the_new_one_has_ended() {
    let ends = [FAULT + 1, FAULT + 10, FAULT + 13, FAULT + 16];
    assert_one_page(ends.into_iter().flat_map(|end| scripts(12..end, u32::MAX, CLOSED))).await;
}

#[tokio::test(start_paused = true)]
async fn an_outage_that_goes_on_stays_one_alert() {
    // Longer than Alertmanager believes an alert that is not repeated.
    assert_one_page(scripts(12..u32::MAX, u32::MAX, 360)).await;
}

#[tokio::test(start_paused = true)]
async fn an_outage_that_the_former_owner_could_not_store_stays_one_alert() {
    assert_one_page(scripts(12..u32::MAX, 12, CLOSED)).await;
}

#[tokio::test(start_paused = true)]
async fn an_outage_that_cannot_be_stored_pages_within_six_seconds_of_its_probe() {
    assert_one_page(scripts(12..u32::MAX, 12, 12 + INTERVAL + 6).take(1)).await;
}

#[tokio::test(start_paused = true)]
async fn lack_of_results_at_the_new_owner_ends_no_alert() {
    let scripts = scripts(12..u32::MAX, u32::MAX, 360).filter(|it| it.fault == Fault::Kill);
    assert_one_page(scripts.map(|script| Script { probes: Probes::Nothing, ..script })).await;
}
