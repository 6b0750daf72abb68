//! Scheduled jobs over reloads, restarts, maintenance and changes of the clock.

use rollcall_judge::incident::why::MAY_BE_LOST;
use rollcall_model::clock::played;

use super::{configured::registration, *};
use crate::jobs::{Dialect, Due, Job, Jobs, Outcome, Report, Timetable};

const MINUTE: f64 = 60.0;
const WELL: &str = "passing the job has succeeded";

/// A daemon with one job.
struct Watch {
    rig: Rig,
    jobs: Arc<Jobs>,
}

fn backup(due: Due) -> Job {
    Job { name: "backup".into(), digest: "digest".to_owned(), due }
}

/// A job in UTC with so many minutes of grace.
fn job(cron: &str, grace: u64) -> Job {
    job_in(None, cron, grace)
}

fn job_in(dialect: Option<Dialect>, cron: &str, grace: u64) -> Job {
    let (cron, zone) = (cron.to_owned().try_into().unwrap(), "UTC".to_owned().try_into().unwrap());
    let grace = Duration::from_secs(grace * 60);
    backup(Due::After(Timetable::new(&cron, dialect, zone, grace).unwrap()))
}

fn within_an_hour() -> Job {
    backup(Due::Within(Duration::from_secs(3600)))
}

fn hourly() -> Job {
    job("0 * * * *", 10)
}

fn missed(time: &str) -> String {
    format!("critical the run of 1970-01-01 {time}:00 UTC has not reported within 10m")
}

fn perhaps_lost(time: &str) -> String {
    format!("{}; {MAY_BE_LOST}", missed(time))
}

/// Waits until a time of the first day.
async fn until(hour: u32, minute: f64) {
    wait((f64::from(hour) * 60.0 + minute) * MINUTE - clock::now().seconds()).await;
}

impl Watch {
    /// Begins at 00:05, and has a report then.
    async fn new() -> (Self, played::Played) {
        Self::of(hourly()).await
    }

    async fn of(job: Job) -> (Self, played::Played) {
        let clock = played::begin(Timestamp::from_seconds(300));
        let watch = Self::over(Arc::new(Store::in_memory()), job).await;
        watch.report().await;
        (watch, clock)
    }

    async fn over(store: Arc<Store>, job: Job) -> Self {
        let mut rig = Rig::over(store, "node-1").await.without_guard();
        let definition = Arc::new(job.definition());
        let checks = vec![CheckSpec { definition, endpoint: None, consul_id: None }];
        let jobs = Arc::new(Jobs::new(&rig.agent, &[job]));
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

    /// The daemon is without its uplink for so many minutes.
    async fn cut_off_for(&self, minutes: f64) {
        let (uplink, now) = (self.rig.check_table.uplink(), tokio::time::Instant::now);
        uplink.cut(now());
        wait(minutes * MINUTE).await;
        uplink.clear(now());
    }

    async fn report(&self) {
        self.end(Outcome::Success).await;
    }

    async fn end(&self, outcome: Outcome) {
        let job = self.jobs.find("backup", "digest").unwrap();
        self.jobs.report(&job, &Report { outcome, text: String::new() }).await.unwrap();
    }

    async fn start(&self) {
        self.jobs.start(&self.jobs.find("backup", "digest").unwrap()).await.unwrap();
    }

    /// Keeps it in maintenance for so many minutes. Returns its status after that.
    async fn maintained_for(&self, minutes: f64) -> Status {
        self.rig.agent.maintain("backup", Some("work".into())).await.unwrap();
        wait(minutes * MINUTE).await;
        self.rig.agent.maintain("backup", None).await.unwrap();
        self.rig.publish().await;
        self.rig.check_table.instance("backup").unwrap().status()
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
    assert_eq!(watch.at(2, 12.1).await, perhaps_lost("02:00"));
    let watch = watch.killed_for(20.0, hourly()).await;
    assert_eq!(watch.at(2, 40.0).await, perhaps_lost("02:00"));
}

#[tokio::test(start_paused = true)]
async fn an_absence_excuses_only_a_run_whose_whole_time_to_report_falls_into_it() {
    let (watch, _clock) = Watch::new().await;
    let watch = watch.killed_for(50.0, hourly()).await;
    assert_eq!(watch.at(1, 10.1).await, missed("01:00"));
    watch.report().await;
    // It comes back four minutes before the deadline.
    let watch = watch.killed_for(56.0, hourly()).await;
    assert_eq!(watch.at(2, 9.9).await, WELL);
    assert_eq!(watch.at(2, 10.1).await, perhaps_lost("02:00"));
    watch.report().await;
    let watch = watch.killed_for(61.0, hourly()).await;
    assert_eq!(watch.at(4, 9.9).await, WELL);
    assert_eq!(watch.at(4, 10.1).await, missed("04:00"));
    watch.report().await;
    // It has seen the first seconds of the run, and none of the next.
    until(5, 0.1).await;
    let watch = watch.killed_for(90.0, hourly()).await;
    let watch = watch.killed_for(0.1, hourly()).await;
    assert_eq!(watch.at(6, 31.0).await, WELL, "a repeated report may still come");
    assert_eq!(watch.at(6, 31.5).await, perhaps_lost("05:00"));
}

#[tokio::test(start_paused = true)]
async fn a_run_that_may_still_repeat_its_report_is_not_excused() {
    for (away, is_excused) in [(59.9, false), (60.1, true)] {
        let (watch, _clock) = Watch::of(job("0 * * * *", 1)).await;
        wait(2.0).await;
        let watch = watch.killed_for(away, job("0 * * * *", 1)).await;
        assert_eq!(watch.at(1, 7.0).await == WELL, is_excused);
    }
}

#[tokio::test(start_paused = true)]
async fn a_time_to_live_begins_anew_only_after_an_absence_that_is_as_long() {
    let expired = format!(
        "critical TTL expired; {MAY_BE_LOST} (last output before timeout follows): the job has succeeded"
    );
    for (away, is_well, is_over) in [(20.0, 85.0, 88.0), (70.0, 174.0, 177.0)] {
        let (watch, _clock) = Watch::of(within_an_hour()).await;
        until(0, 45.0).await;
        let watch = watch.killed_for(away, within_an_hour()).await;
        wait(1.0).await;
        let watch = watch.killed_for(0.0, within_an_hour()).await;
        assert_eq!(watch.at(0, is_well).await, WELL);
        assert_eq!(watch.at(0, is_over).await, expired);
    }
}

#[tokio::test(start_paused = true)]
async fn a_stall_does_not_renew_the_time_to_live_of_a_job() {
    let (watch, _clock) = Watch::of(within_an_hour()).await;
    until(1, 0.0).await;
    watch.rig.put(web()).await.unwrap();
    wait(9.0).await;
    tokio::time::advance(Duration::from_secs(5)).await;
    assert_eq!(watch.at(1, 5.1).await, WELL, "it gets time to repeat its report");
    assert!(watch.at(1, 5.4).await.contains(MAY_BE_LOST));
}

#[tokio::test(start_paused = true)]
async fn a_failure_before_maintenance_and_a_run_that_is_missed_in_it_are_critical_at_its_end() {
    for job in [hourly(), within_an_hour()] {
        let (watch, _clock) = Watch::of(job).await;
        watch.end(Outcome::Failure(Some(3))).await;
        assert_eq!(watch.maintained_for(5.0).await, Status::Critical);
        assert_eq!(watch.at(0, 11.0).await, "critical the job has failed with exit status 3");
        watch.report().await;
        assert_eq!(watch.maintained_for(30.0).await, Status::Passing);
        assert_eq!(watch.maintained_for(31.0).await, Status::Critical);
    }
}

#[tokio::test(start_paused = true)]
async fn a_clock_may_be_two_minutes_ahead_unless_the_report_is_rather_a_late_one() {
    for (cron, grace, reports, is_counted) in [
        ("0 * * * *", 10, 58.0, true),
        ("0 * * * *", 10, 57.9, false),
        ("*/5 * * * *", 1, 58.0, true),
        ("*/5 * * * *", 3, 58.5, false),
        ("*/5 * * * *", 3, 59.1, true),
    ] {
        let (watch, _clock) = Watch::of(job(cron, grace)).await;
        until(0, reports).await;
        watch.report().await;
        let said = watch.at(1, Duration::from_secs(grace).as_secs_f64() + 0.1).await;
        assert_eq!(said == WELL, is_counted, "{cron} {reports}: {said}");
    }
}

#[tokio::test(start_paused = true)]
async fn with_every_the_next_run_is_reckoned_from_the_last_report() {
    let (watch, _clock) = Watch::of(job("@every 90m", 10)).await;
    until(0, 30.0).await;
    watch.report().await;
    let watch = watch.killed_for(0.1, job("@every 90m", 10)).await;
    assert_eq!(watch.at(2, 9.9).await, WELL);
    assert_eq!(watch.at(2, 10.1).await, missed("02:00"));
}

#[tokio::test(start_paused = true)]
async fn another_dialect_brings_its_own_days_by_a_reload_and_by_a_restart() {
    // The first day is a Thursday.
    let job = |dialect| job_in(Some(dialect), "0 1 */2 * mon", 10);
    for (from, to, expected) in [
        (Dialect::Crontab, Dialect::Kubernetes, missed("01:00")),
        (Dialect::Kubernetes, Dialect::Crontab, WELL.to_owned()),
    ] {
        for restarts in [true, false] {
            let (mut watch, _clock) = Watch::of(job(from)).await;
            wait(2.0).await;
            if restarts {
                watch = watch.killed_for(0.1, job(to)).await;
            } else {
                watch.jobs.configure(&[job(to)]);
            }
            assert_eq!(watch.at(1, 10.1).await, expected);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_beginning_is_no_result_and_gives_the_next_one_its_duration() {
    let (watch, _clock) = Watch::new().await;
    until(1, 0.0).await;
    watch.start().await;
    let watch = watch.killed_for(0.1, hourly()).await;
    until(1, 2.5).await;
    watch.end(Outcome::Failure(Some(3))).await;
    let failed = "critical the job has failed with exit status 3 after 2m30s";
    assert_eq!(watch.at(2, 0.5).await, failed);
    watch.start().await;
    assert_eq!(watch.at(2, 9.9).await, failed);
    assert_eq!(watch.at(2, 10.1).await, missed("02:00") + "; it began at 1970-01-01 02:00:30 UTC");
    let timing = watch.jobs.timing("backup");
    assert_eq!((timing.took().unwrap().as_secs(), timing.started().is_some()), (150, true));
    until(3, 1.0).await;
    watch.report().await;
    assert_eq!(watch.at(3, 2.0).await, WELL, "that beginning was of another run");
    watch.jobs.configure(&[]);
    wait(2.0).await;
    assert_eq!(watch.rig.store.read().notes("job-timing/").count(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_client_can_neither_remove_nor_replace_a_job() {
    let (watch, _clock) = Watch::new().await;
    let rig = &watch.rig;
    for refused in [
        rig.agent.deregister("backup").await,
        rig.agent.deregister_check("backup:heartbeat").await,
        rig.put(json!({"ID": "backup", "Name": "other"})).await,
        rig.put(json!({"ID": "other", "Name": "backup"})).await,
        rig.put_check(json!({"Name": "backup:heartbeat", "TTL": "1000h"})).await,
    ] {
        assert!(refused.unwrap_err().to_string().contains("is a scheduled job"));
    }
    rig.put_check(json!({"Name": "disk", "TTL": "1h", "ServiceID": "backup"})).await.unwrap();
    rig.agent.deregister_check("disk").await.unwrap();
    assert_eq!(watch.at(1, 10.1).await, missed("01:00"));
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

#[tokio::test(start_paused = true)]
async fn a_run_is_excused_only_if_the_daemon_was_cut_off_for_all_its_time() {
    let (watch, _clock) = Watch::new().await;
    until(0, 55.0).await;
    watch.cut_off_for(20.0).await;
    assert_eq!(watch.at(2, 5.0).await, WELL);
    watch.cut_off_for(10.0).await;
    assert_eq!(watch.at(2, 15.9).await, WELL, "it may repeat its report");
    assert_eq!(watch.at(2, 16.1).await, perhaps_lost("02:00"));
}

#[tokio::test(start_paused = true)]
async fn a_time_to_live_lasts_five_minutes_beyond_a_cut() {
    let (watch, _clock) = Watch::of(within_an_hour()).await;
    until(1, 0.0).await;
    watch.cut_off_for(10.0).await;
    assert_eq!(watch.at(1, 14.9).await, WELL);
    let said = watch.at(1, 15.1).await;
    assert!(said.starts_with("critical") && said.contains(MAY_BE_LOST), "{said}");
}

#[tokio::test(start_paused = true)]
async fn lost_anchors_excuse_a_job_as_a_cut_does() {
    let (watch, _clock) = Watch::of(within_an_hour()).await;
    until(0, 58.0).await;
    watch.rig.check_table.uplink().set_anchors_lost(true);
    assert_eq!(watch.at(1, 10.0).await, WELL);
    watch.rig.check_table.uplink().set_anchors_lost(false);
    assert_eq!(watch.at(1, 14.9).await, WELL);
    let said = watch.at(1, 15.1).await;
    assert!(said.starts_with("critical") && said.contains(MAY_BE_LOST), "{said}");
}
