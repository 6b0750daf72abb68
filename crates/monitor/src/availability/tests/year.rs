//! Reports on a daemon that runs for a year, under a clock that the tests set.

use std::{fs, ops::Range};

use jiff::{ToSpan as _, civil::date, tz::TimeZone};
use tempfile::TempDir;

use rollcall_judge::incident::{ServiceFailure, ServiceState, testing::World};

use super::*;

const DAY: i64 = 24 * HOUR;

/// 2027-01-01T00:00:00Z.
const NEW_YEAR: i64 = 1_798_761_600;

/// A daemon with a data directory.
struct Daemon {
    availability: Availability,
    folder: TempDir,
    now: i64,
    incidents: IncidentState,
}

/// A time in which the service `web` had a verdict.
struct Stretch {
    seconds: Range<i64>,
    percent: u8,
}

impl Daemon {
    fn new(now: i64) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let availability = Availability::default();
        availability.load(folder.path());
        Self { availability, folder, now, incidents: IncidentState::default() }
    }

    fn now(&self) -> Timestamp {
        Timestamp::from_seconds(self.now)
    }

    /// Runs with these services, each of which loses a percentage.
    fn run<'a>(&mut self, services: impl IntoIterator<Item = (&'a str, u8)>, seconds: i64) {
        let since = self.now().millis();
        let loss =
            |(name, percent): (&str, _)| (name.parse().unwrap(), Some(Loss { percent, since }));
        self.availability.advance(self.now());
        self.availability.record(
            self.now(),
            services.into_iter().map(loss).collect(),
            &self.incidents,
        );
        let end = self.now + seconds;
        while self.now < end {
            self.now = end.min(self.now + 10);
            self.availability.advance(self.now());
            if self.now % (HOUR / 2) < 10 {
                self.availability.archive(self.now(), infos).unwrap();
            }
        }
    }

    fn restart_after(&mut self, seconds: i64) {
        file::save(&self.availability, &file::at(self.folder.path())).unwrap();
        self.availability = Availability::default();
        self.availability.load(self.folder.path());
        self.now += seconds;
    }

    fn report(&self, seconds: &Range<i64>) -> Report {
        self.availability.report(&(seconds.start * 1000..seconds.end * 1000), &infos())
    }

    fn files(&self) -> Vec<fs::DirEntry> {
        fs::read_dir(self.folder.path().join("history")).unwrap().map(Result::unwrap).collect()
    }
}

fn infos() -> ServiceInfos {
    let labels = [("team".into(), "shop".into())].into();
    [("web".into(), ServiceInfo { labels, objective: Some(0.999) })].into()
}

/// A month of 2027, in seconds.
fn month(number: i8, zone: &TimeZone) -> Range<i64> {
    let start =
        |first: jiff::civil::Date| first.to_zoned(zone.clone()).unwrap().timestamp().as_second();
    let first = date(2027, number, 1);
    start(first)..start(first + 1.month())
}

/// Numbers below a bound that look random.
fn dice() -> impl FnMut(i64) -> i64 {
    let mut rolls = 0_u64;
    move |bound| {
        rolls += 1;
        (rollcall_model::hash::check("dice", &rolls.to_string()) >> 1).cast_signed() % bound
    }
}

#[test]
fn a_year_with_restarts_and_wrong_clocks_gives_the_right_twelve_reports_in_any_time_zone() {
    let mut daemon = Daemon::new(NEW_YEAR - DAY);
    let mut below = dice();
    let mut truth = Vec::new();
    let mut play = |daemon: &mut Daemon, percent, seconds| {
        truth.push(Stretch { seconds: daemon.now..daemon.now + seconds, percent });
        daemon.run([("web", percent)], seconds);
    };
    while daemon.now < NEW_YEAR + 366 * DAY {
        play(&mut daemon, 0, 600 + 10 * below(3000));
        play(&mut daemon, if below(2) == 0 { 100 } else { 50 }, 20 * (1 + below(400)));
        play(&mut daemon, 0, 600);
        match below(40) {
            0..4 => daemon.restart_after(10 * below(20)),
            4 => daemon.restart_after(10 * below(20_000)),
            // The machine boots with a wrong clock, which is put right before a service has a verdict.
            wrong @ (5 | 6) => {
                let offset = if wrong == 5 { 3650 * DAY } else { -50 * 365 * DAY };
                daemon.restart_after(offset);
                daemon.run([], 1800);
                daemon.now -= offset;
                daemon.run([], 2 * HOUR);
            }
            _ => {}
        }
    }

    let zones = ["UTC0", "CET-1CEST,M3.5.0,M10.5.0/3", "PST8PDT,M3.2.0,M11.1.0", "LINT-14"];
    for (zone, number) in
        zones.into_iter().flat_map(|zone| (1..=12).map(move |number| (zone, number)))
    {
        let month = month(number, &TimeZone::posix(zone).unwrap());
        let within = |stretch: &Stretch| {
            (stretch.seconds.end.min(month.end) - stretch.seconds.start.max(month.start)).max(0)
        };
        let observed: i64 = truth.iter().map(within).sum();
        let down: i64 =
            truth.iter().map(|stretch| within(stretch) * i64::from(stretch.percent) / 100).sum();
        let outages = truth.iter().filter(|stretch| stretch.percent > 0 && within(stretch) > 0);
        let outages: Vec<_> = outages
            .map(|Stretch { seconds, percent }| {
                (
                    seconds.start * 1000,
                    Some(seconds.end * 1000),
                    (seconds.end - seconds.start) * i64::from(*percent) / 100,
                )
            })
            .collect();

        let report = daemon.report(&month);
        let web = &report.services["web"];
        assert_eq!(
            [web.observed, web.down],
            [observed, down].map(i64::unsigned_abs),
            "{zone} {number}"
        );
        let found =
            web.outages.values().map(|outage| (outage.began, outage.ended, outage.down.into()));
        assert_eq!(found.collect::<Vec<_>>(), outages, "{zone} {number}");
        assert_eq!((&web.info, report.counted_since), (&infos()["web"], None));
    }
}

#[test]
fn a_relapse_is_the_same_outage_unless_its_incident_finds_another_root() {
    let mut daemon = Daemon::new(NEW_YEAR);
    let fail = |daemon: &mut Daemon, cause: &str, incident_began: i64| {
        let failure = ServiceFailure {
            short_cause: cause.to_owned(),
            incident_began: (NEW_YEAR + incident_began) * 1000,
            ..ServiceFailure::default()
        };
        let state = ServiceState { failure: Some(failure), ..ServiceState::default() };
        daemon.incidents.services = Arc::new(std::iter::once(("web".into(), state)).collect());
        daemon.run([("web", 100)], 10);
    };
    for _ in 0..2 {
        fail(&mut daemon, "a bug", 0);
        daemon.run([("web", 0)], 20);
    }
    fail(&mut daemon, "a bug", 0);
    fail(&mut daemon, "no database", 60);
    daemon.run([("web", 0)], 20);
    let web = &daemon.report(&month(1, &TimeZone::UTC)).services["web"];
    let outages = web
        .outages
        .values()
        .map(|outage| (outage.began / 1000 - NEW_YEAR, outage.down, outage.cause.as_str()));
    assert_eq!(outages.collect::<Vec<_>>(), [(0, 20, "a bug"), (60, 20, "no database")]);
}

#[test]
fn thirteen_months_are_kept_and_a_damaged_day_is_named() {
    let mut daemon = Daemon::new(NEW_YEAR);
    for _ in 0..440 {
        daemon.run([("web", 0)], HOUR);
        daemon.now += DAY - HOUR;
    }
    assert_eq!(daemon.files().len(), 430);
    let january = daemon.report(&month(1, &TimeZone::UTC));
    assert_eq!(january.counted_since, Some((NEW_YEAR + 9 * DAY) * 1000));
    assert_eq!(january.services["web"].observed, 22 * 3600);

    fs::write(daemon.folder.path().join("history/2027-02-03.json.gz"), "damaged").unwrap();
    let february = daemon.report(&month(2, &TimeZone::UTC));
    assert_eq!(february.unreadable_days, ["2027-02-03"]);
    assert_eq!(february.services["web"].observed, 27 * 3600);

    // Without its ledger, the daemon still has the days that are over.
    daemon.availability.load(daemon.folder.path());
    daemon.run([("web", 0)], HOUR);
    let march = daemon.report(&month(3, &TimeZone::UTC));
    assert_eq!((march.services["web"].observed, march.counted_since), (31 * 3600, None));
}

#[test]
fn what_an_earlier_release_has_stored_goes_into_the_archive() {
    let mut daemon = Daemon::new(NEW_YEAR + 40 * DAY);
    let mut world = World::of(&["web-1"]);
    world.now = NEW_YEAR * 1000;
    world.crash("web").wait(29).heal("web").wait(1);
    daemon.incidents.history = world.history.into();
    let hour = NEW_YEAR / HOUR;
    let saved = format!(
        r#"{{"version":1,"uptime":100,"hours":[[{hour},0]],"services":{{"web":{{"up":true,"points":[[0,0,0],[30,0,30]]}}}}}}"#
    );
    fs::write(file::at(daemon.folder.path()).path, saved).unwrap();
    daemon.availability.load(daemon.folder.path());
    daemon.run([("web", 0)], 33 * DAY);

    let web = &daemon.report(&month(1, &TimeZone::UTC)).services["web"];
    let outages: Vec<_> =
        web.outages.values().map(|outage| (outage.down, outage.cause.as_str())).collect();
    assert_eq!((web.observed, web.down, outages), (100, 30, vec![(30, "connection refused")]));
    assert_eq!(
        daemon.availability.0.lock().outages.all().count(),
        0,
        "they are no longer in memory"
    );
}

#[test]
fn thirteen_months_of_ten_thousand_services_fit_without_losing_a_day() {
    let mut below = dice();
    let names: Vec<_> = (0..10_000)
        .map(|nth| format!("service-{:x}-{nth}.namespace-{}", below(1 << 32), nth % 200))
        .collect();
    // The last day of a month is kept by the hour, and the day before it as one sum.
    let mut daemon = Daemon::new(NEW_YEAR + 29 * DAY);
    for _ in 0..2 {
        // Each day, a tenth of the services has an outage.
        for _ in 0..4 {
            let losses: Vec<_> = names
                .iter()
                .map(|name| (name.as_str(), if below(40) == 0 { 100 } else { 0 }))
                .collect();
            daemon.run(losses, 10 + 10 * below(100));
            daemon.run(names.iter().map(|name| (name.as_str(), 0)), 600);
        }
        daemon.now += DAY - daemon.now % DAY;
    }
    daemon.run([], HOUR);
    let mut sizes: Vec<_> =
        daemon.files().iter().map(|file| file.metadata().unwrap().len()).collect();
    sizes.sort_unstable();
    let [by_day, by_hour] = sizes[..] else { panic!("{sizes:?}") };
    assert!(402 * by_day + 28 * by_hour < archive::MAX_SIZE, "{sizes:?}");
}
