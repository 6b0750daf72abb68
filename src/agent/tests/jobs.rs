//! Jobs with a cron schedule, over reloads, restarts and changes of the clock.

use super::{
    configured::{assigned, registration},
    *,
};
use crate::{
    agent::jobs::{self, Job, Jobs, Timetable},
    model::clock::played,
    probe::ProbeSpec,
};

const MINUTE: f64 = 60.0;
const WELL: &str = "passing done";

/// A daemon with one job.
struct Watch {
    rig: Rig,
    jobs: Arc<Jobs>,
}

/// A job in UTC with so many minutes of grace.
fn job(cron: &str, grace: u64) -> Job {
    let (cron, zone) = (cron.to_owned().try_into().unwrap(), "UTC".to_owned().try_into().unwrap());
    let timetable = Timetable { cron, zone, grace: Duration::from_secs(grace * 60) };
    Job { name: "backup".into(), digest: "digest".to_owned(), timetable: Some(timetable) }
}

fn hourly() -> Job {
    job("0 * * * *", 10)
}

fn missed(time: &str) -> String {
    format!("critical the run of 1970-01-01 {time}:00 UTC has not reported within 10m")
}

/// Waits until a time of the first day.
async fn until(hour: u32, minute: f64) {
    wait((f64::from(hour) * 60.0 + minute) * MINUTE - clock::now().seconds()).await;
}

impl Watch {
    /// Begins at 00:05, and has a report then.
    async fn new() -> (Self, played::Played) {
        let clock = played::begin(Timestamp::from_seconds(300));
        let watch = Self::over(Arc::new(Store::in_memory()), hourly()).await;
        watch.report().await;
        (watch, clock)
    }

    async fn over(store: Arc<Store>, job: Job) -> Self {
        let mut rig = Rig::over(store, "node-1").await.without_guard();
        let jobs = Arc::new(Jobs::new(&rig.agent, &[job]));
        let checks = vec![assigned(jobs::CHECK, &ProbeSpec::Ttl(jobs::ENDLESS))];
        let instance = Registration { checks, ..registration("backup", "backup", &[]) };
        rig.agent.reconciler.configure(vec![instance]).await;
        rig.tasks.spawn_until(&rig.stop, "jobs", Arc::clone(&jobs).run());
        Self { rig, jobs }
    }

    /// The process is killed, and the next one begins so many minutes later.
    async fn killed_for(self, minutes: f64, job: Job) -> Self {
        let Rig { store, tasks, .. } = self.rig;
        drop(tasks);
        wait(minutes * MINUTE).await;
        Self::over(store, job).await
    }

    async fn report(&self) {
        let job = self.jobs.find("backup", "digest").unwrap();
        self.jobs.report(&job, Health::Passing, "done").await.unwrap();
    }

    async fn at(&self, hour: u32, minute: f64) -> String {
        until(hour, minute).await;
        self.rig.publish().await;
        self.rig.said("backup:heartbeat")
    }
}

#[tokio::test(start_paused = true)]
async fn a_run_is_missed_at_the_end_of_its_grace_time_and_not_before() {
    let (watch, _clock) = Watch::new().await;
    assert_eq!(watch.at(1, 9.9).await, WELL, "the run before the start is not awaited");
    watch.report().await;
    // A run by hand does not stand for the next one.
    until(1, 55.0).await;
    watch.report().await;
    assert_eq!(watch.at(2, 9.98).await, WELL);
    assert_eq!(watch.at(2, 10.02).await, missed("02:00"));
    assert_eq!(watch.at(3, 10.02).await, missed("03:00"));
    assert_eq!(watch.rig.metrics.heartbeats_missed.get(), 2);
    // Neither does a late report.
    watch.report().await;
    assert_eq!(watch.at(4, 9.98).await, WELL);
    assert_eq!(watch.at(4, 10.02).await, missed("04:00"));
    // The job's clock is three seconds ahead.
    until(4, 59.95).await;
    watch.report().await;
    assert_eq!(watch.at(6, 9.98).await, WELL);
    assert_eq!(watch.at(6, 10.02).await, missed("06:00"));
}

#[tokio::test(start_paused = true)]
async fn a_restart_forgets_neither_a_report_nor_an_awaited_run() {
    let (watch, _clock) = Watch::new().await;
    until(1, 1.0).await;
    watch.report().await;
    let watch = watch.killed_for(0.1, hourly()).await;
    assert_eq!(watch.at(2, 8.0).await, WELL);
    let watch = watch.killed_for(3.0, hourly()).await;
    assert_eq!(watch.at(2, 11.9).await, WELL, "a repeated report may still come");
    assert_eq!(watch.at(2, 12.1).await, missed("02:00"));
    let watch = watch.killed_for(20.0, hourly()).await;
    assert_eq!(watch.at(2, 40.0).await, missed("02:00"));
}

#[tokio::test(start_paused = true)]
async fn only_runs_whose_reports_may_be_lost_are_excused_after_a_long_absence() {
    let (watch, _clock) = Watch::new().await;
    let watch = watch.killed_for(50.0, hourly()).await;
    assert_eq!(watch.at(1, 10.1).await, missed("01:00"));
    watch.report().await;
    let watch = watch.killed_for(56.0, hourly()).await;
    assert_eq!(watch.at(3, 9.9).await, WELL);
    assert_eq!(watch.at(3, 10.1).await, missed("03:00"));
}

#[tokio::test(start_paused = true)]
async fn a_reload_keeps_the_awaited_run_unless_the_schedule_changes() {
    let (watch, _clock) = Watch::new().await;
    watch.jobs.configure(&[job("0 * * * *", 30)]);
    assert_eq!(watch.at(1, 5.0).await, WELL);
    watch.jobs.configure(&[hourly()]);
    assert_eq!(watch.at(1, 10.1).await, missed("01:00"));
    watch.report().await;
    until(2, 5.0).await;
    watch.jobs.configure(&[job("30 * * * *", 10)]);
    assert_eq!(watch.at(2, 39.0).await, WELL);
    let watch = watch.killed_for(0.1, job("45 * * * *", 10)).await;
    assert_eq!(watch.at(2, 54.9).await, WELL);
    assert_eq!(watch.at(2, 55.1).await, missed("02:45"));
    watch.jobs.configure(&[]);
    wait(2.0).await;
    assert!(watch.jobs.find("backup", "digest").is_none());
    assert_eq!(watch.rig.store.read().notes("job/").count(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_clock_that_is_set_neither_misses_runs_nor_postpones_them() {
    let (watch, _clock) = Watch::new().await;
    wait(2.0).await;
    played::jump(10 * 3_600_000 + 60_000);
    assert_eq!(watch.at(10, 30.0).await, WELL);
    played::jump(-10 * 3_600_000);
    assert_eq!(watch.at(1, 9.9).await, WELL);
    assert_eq!(watch.at(1, 10.1).await, missed("01:00"));
}
