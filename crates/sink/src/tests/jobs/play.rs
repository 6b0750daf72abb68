//! Plays the script of a job to a daemon without sockets, and notes what its receivers get.

use std::{
    net::Ipv4Addr,
    path::Path,
    sync::{Arc, Mutex},
};

use serde_json::json;
use tokio::{
    sync::mpsc,
    time::{Instant, sleep_until},
};
use tokio_util::sync::CancellationToken;

use rollcall_agent::{
    Agent, LocalNode, Setup,
    jobs::{Due, Job, Jobs, Outcome, Report, Timetable},
    passive::Engine,
    upkeep::maintenance::{Planner, Window},
};
use rollcall_model::clock::{Timestamp, played};
use rollcall_monitor::{
    Monitor,
    checks::{
        CheckSpec, CheckTable, CommandSenders, Instance, Registration, checkpoint::Checkpoint,
    },
    events::Log,
    incidents::Incidents,
    services::{Local, Services},
};
use rollcall_probe::Endpoint;
use rollcall_runtime::{metrics::Daemon, tasks::Tasks};
use rollcall_store::Store;

use super::{GRACE, Kind, LENGTH, Script, TTL};
use crate::{
    alertmanager::testing::run_posting,
    messages::{Audience, Severity, testing::run_messages},
    observed::Observed,
    tests::{
        play::{Heard, duration},
        script::{MINUTE, Ms, Span},
    },
};

/// A midnight in UTC.
const START: Timestamp = Timestamp::from_seconds(20_800 * 86_400);

struct World<'a> {
    script: &'a Script,
    began: Instant,
    store: Arc<Store>,
    folder: &'a Path,
    heard: Mutex<Heard>,
}

pub(super) fn play(script: &Script) -> Heard {
    let folder = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_time().start_paused(true).build().unwrap().block_on(async {
        let _clock = played::begin(START);
        let (store, heard) = (Arc::new(Store::in_memory()), Mutex::default());
        let world = World { script, began: Instant::now(), store, folder: folder.path(), heard };
        let mut saved = Checkpoint::default();
        for (absence, is_killed) in script.absences.iter().cloned().chain([(LENGTH..LENGTH, true)])
        {
            saved = Box::pin(world.run_daemon(saved, absence.start, is_killed)).await;
            world.until(absence.end).await;
        }
        world.heard.into_inner().unwrap()
    })
}

impl World<'_> {
    fn now(&self) -> Ms {
        Ms::try_from(self.began.elapsed().as_millis()).unwrap()
    }

    async fn until(&self, at: Ms) {
        sleep_until(self.began + duration(at)).await;
    }

    /// Runs a daemon until a time. Returns what the next one finds besides the store.
    async fn run_daemon(&self, saved: Checkpoint, until: Ms, is_killed: bool) -> Checkpoint {
        let (started, stop, mut tasks) = (self.now(), CancellationToken::new(), Tasks::default());
        let (local, jobs) = self.start_agent(saved, &stop, &mut tasks).await;
        let LocalNode { check_table: table, events, metrics, .. } = local;
        let (services, incidents) = (Arc::new(Services::default()), Incidents::default());
        incidents.load(self.folder).await;
        let judging = async {
            let waking = async {
                let mut coming = events.follow(u64::MAX).1;
                while let Some(Ok(event)) = coming.next().await {
                    self.heard.lock().unwrap().log.push(format!(
                        "{}   {}",
                        self.now(),
                        event.transition.to
                    ));
                    services.wake();
                }
            };
            let population = Arc::new(Local::new(Arc::clone(&table)));
            tokio::join!(biased; services.follow(population, &incidents, &metrics.incidents), waking);
        };
        let reporting = async {
            for (at, is_success) in
                self.script.reports().filter(|it| (started..until).contains(&it.0))
            {
                self.until(at).await;
                let outcome = if is_success { Outcome::Success } else { Outcome::Failure(Some(1)) };
                let job = jobs.find("backup", "digest").unwrap();
                jobs.report(&job, &Report { outcome, text: String::new() }).await.unwrap();
            }
            self.until(until).await;
            let tasks = (!is_killed).then_some(tasks);
            stop.cancel();
            let Some(mut tasks) = tasks else { return Checkpoint::default() };
            while tasks.next_ended().await.is_some() {}
            table.snapshot()
        };
        let heard = || self.heard.lock().unwrap();
        let pager =
            Audience { min_severity: Severity::Critical, is_pager: true, ..Audience::default() };
        let observed = (Observed::new(Arc::clone(&table), None), events.follow(u64::MAX).1);
        let (saved, ..) = tokio::join!(biased;
            reporting,
            incidents.save(self.folder, &stop),
            stop.run_until_cancelled(judging),
            run_messages((incidents.clone(), pager), self.folder.join("pager"), &stop, |it| heard().message_to_pager(&it, self.now())),
            run_posting(observed, (incidents.clone(), self.folder.to_owned()), &stop, |it, fires| heard().alert(&it, fires, self.now())),
        );
        saved
    }

    async fn start_agent(
        &self,
        saved: Checkpoint,
        stop: &CancellationToken,
        tasks: &mut Tasks,
    ) -> (LocalNode, Arc<Jobs>) {
        let ((probed, _), (pushed, commands)) = (mpsc::channel(16), mpsc::channel(16));
        let check_table = Arc::new(CheckTable::new(saved, CommandSenders { probed, pushed }));
        let (store, events, metrics) = (Arc::clone(&self.store), Log::new(1000), Daemon::new());
        let monitor = Monitor::new(Arc::clone(&check_table), events.clone(), metrics.clone());
        let local = LocalNode { node: "node-1".into(), store, check_table, metrics, events };
        let (agent, heartbeats) = Agent::of(local.clone(), Setup::default());
        let (agent, job) = (Arc::new(agent), job(self.script.kind));
        let jobs = Arc::new(Jobs::new(&agent, std::slice::from_ref(&job)));
        let engine = Engine::new(Arc::clone(&agent), monitor);
        tasks.spawn("heartbeats", engine.run(commands, heartbeats, stop.clone()));
        tasks.spawn("publisher", Arc::clone(&agent.publisher).run(stop.clone()));
        agent.start(Ipv4Addr::LOCALHOST.into()).await.unwrap();
        tasks.spawn("uptime", Arc::clone(&agent.ttl_clock).run(stop.clone()));
        let planner = Planner::new(&agent, self.script.windows.iter().map(window).collect(), false);
        tasks.spawn_until(stop, "maintenance", Arc::new(planner).run_when_configured());
        tasks.spawn_until(stop, "jobs", Arc::clone(&jobs).run());
        agent.reconciler.configure(vec![registration(&job)]).await;
        (local, jobs)
    }
}

fn job(kind: Kind) -> Job {
    let after = |cron: &str| {
        let (cron, zone) =
            (cron.to_owned().try_into().unwrap(), "UTC".to_owned().try_into().unwrap());
        Due::After(Timetable::new(&cron, None, zone, duration(GRACE)).unwrap())
    };
    let due = match kind {
        Kind::Cron => after("*/20 * * * *"),
        Kind::Every => after("@every 20m"),
        Kind::Ttl => Due::Within(duration(TTL)),
    };
    Job { name: "backup".into(), digest: "digest".to_owned(), due }
}

fn registration(job: &Job) -> Registration {
    let instance = Instance {
        id: job.name.parse().unwrap(),
        service: job.name.parse().unwrap(),
        endpoint: Endpoint { host: "0.0.0.0".parse().unwrap(), port: 0 },
        tags: Arc::default(),
        meta: Arc::default(),
    };
    let check =
        CheckSpec { definition: Arc::new(job.definition()), endpoint: None, consul_id: None };
    Registration { instance, checks: vec![check] }
}

fn window(open: &Span) -> Window {
    let (start, minutes) = (open.start / MINUTE, (open.end - open.start) / MINUTE);
    let window = json!({
        "name": format!("work-{start}"), "start": format!("{:02}:{:02}", start / 60, start % 60),
        "duration": format!("{minutes}m"), "time_zone": "UTC", "services": ["backup"],
    });
    serde_json::from_value(window).unwrap()
}
