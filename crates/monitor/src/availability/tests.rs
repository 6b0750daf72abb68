//! Availability under a clock that the tests set.

use std::fs;

use proptest::prelude::*;

mod year;

use rollcall_judge::service::Condition::{self, Degraded, Down, Maintenance, Unknown, Up};

use super::{history::MAX_POINTS, *};

/// 2026-11-20T00:00:00Z.
const MIDNIGHT: i64 = 1_795_132_800;

/// A daemon that samples the service `web`.
struct Rig {
    availability: Availability,
    now: i64,
}

fn web() -> ServiceName {
    "web".parse().unwrap()
}

impl Rig {
    fn new() -> Self {
        Self { availability: Availability::default(), now: MIDNIGHT }
    }

    fn now(&self) -> Timestamp {
        Timestamp::from_seconds(self.now)
    }

    /// Runs with the service in a condition, or absent.
    fn run(&mut self, condition: impl Into<Option<Condition>>, seconds: i64) {
        let since = self.now().millis();
        let loss = |is_up| Loss { percent: if is_up { 0 } else { 100 }, since };
        self.lose(condition.into().map(|condition| condition.is_available().map(loss)), seconds);
    }

    /// Runs with a percentage lost that has begun so many seconds ago.
    fn lose_since(&mut self, percent: u8, ago: i64, seconds: i64) {
        self.lose([Some(Loss { percent, since: (self.now - ago) * 1000 })], seconds);
    }

    fn lose(&mut self, loss: impl IntoIterator<Item = Option<Loss>>, seconds: i64) {
        self.availability.advance(self.now());
        let losses = loss.into_iter().map(|loss| (web(), loss));
        self.availability.record(self.now(), losses.collect(), &IncidentState::default());
        let end = self.now + seconds;
        while self.now < end {
            self.now = end.min(self.now + 10);
            self.availability.advance(self.now());
        }
    }

    fn restart_after(&mut self, seconds: i64) {
        let folder = tempfile::tempdir().unwrap();
        file::save(&self.availability, &file::at(folder.path())).unwrap();
        self.availability =
            Availability(Arc::new(Mutex::new(file::load(&file::at(folder.path())))));
        self.now += seconds;
    }

    /// Seconds up and down.
    fn totals(&self, window: Window) -> (u32, u32) {
        let buckets = self.availability.buckets(&web(), window, self.now());
        buckets.iter().fold((0, 0), |(up, down), bucket| (up + bucket.up, down + bucket.down))
    }

    fn points(&self) -> usize {
        self.availability.0.lock().services[&web()].points().count()
    }
}

#[test]
fn time_without_a_daemon_is_unknown() {
    let mut rig = Rig::new();
    rig.run(Up, 3000);
    rig.run(Down, 900);
    rig.run(Degraded, 300);
    rig.restart_after(2 * HOUR);
    rig.run(Up, 60);
    let buckets = rig.availability.buckets(&web(), Window::Day, rig.now());
    let times: Vec<_> = buckets[19..].iter().map(|b| (b.up, b.down, b.unknown)).collect();
    assert_eq!(times, [(0, 0, 3600), (3000, 600, 0), (300, 300, 3000), (0, 0, 3600), (60, 0, 600)]);
    assert_eq!(buckets[20].start, Timestamp::from_seconds(MIDNIGHT));
}

#[test]
fn a_loss_counts_by_its_share_and_from_its_beginning() {
    let mut rig = Rig::new();
    rig.run(Up, 1000);
    rig.lose_since(30, 100, 100);
    assert_eq!(rig.totals(Window::Day), (1040, 60));
    // A new estimate of the same errors does not rewrite the time before it.
    rig.lose_since(50, 200, 100);
    assert_eq!(rig.totals(Window::Day).1, 110);
    rig.lose_since(100, 10, 10);
    assert_eq!(rig.totals(Window::Day).1, 125);
    rig.lose_since(50, 5, 10);
    rig.restart_after(100);
    rig.lose_since(50, 500, 10);
    assert_eq!(rig.totals(Window::Day).1, 135);
}

#[test]
fn a_share_that_rises_after_a_long_time_is_not_dated_back() {
    let mut rig = Rig::new();
    rig.lose_since(30, 0, 1000);
    rig.lose_since(90, 1000, 10);
    assert_eq!(rig.totals(Window::Day).1, 309);
}

#[test]
fn the_counters_begin_anew_with_each_start() {
    let mut rig = Rig::new();
    rig.run(Down, 100);
    rig.run(Up, 100);
    rig.restart_after(5);
    rig.run(Up, 30);
    rig.lose_since(100, 300, 20);
    assert_eq!(rig.availability.counters(), [(web(), Times { observed: 50, down: 50 })]);
}

#[test]
fn restarts_take_no_memory() {
    let mut rig = Rig::new();
    for _ in 0..5 {
        rig.run(Up, 100);
        rig.restart_after(5);
    }
    assert_eq!((rig.totals(Window::Day), rig.points()), ((500, 0), 1));
    assert!(size_of::<History>() <= 32);
}

#[test]
fn an_outage_leaves_each_window_in_turn_and_then_the_memory() {
    let mut rig = Rig::new();
    rig.run(Down, 60);
    let mut downtimes = Vec::new();
    for hours in [23, 1, 6 * 24, 23 * 24] {
        rig.run(Up, hours * HOUR);
        downtimes.push(Window::ALL.map(|window| rig.totals(window).1));
    }
    assert_eq!(downtimes, [[60, 60, 60], [0, 60, 60], [0, 0, 60], [0, 0, 0]]);
    rig.run(Up, 48 * HOUR);
    assert_eq!(rig.points(), 1);
}

#[test]
fn a_service_that_comes_back_has_its_history_until_that_is_too_old() {
    let mut rig = Rig::new();
    rig.run(Up, 50);
    rig.run(None, 70);
    assert_eq!(rig.availability.services(""), []);
    rig.run(Down, 20);
    assert_eq!(rig.totals(Window::Day), (50, 20));
    assert_eq!(rig.availability.services("w"), [web()]);
    assert_eq!(rig.availability.services("a"), []);
    rig.run(None, 32 * 24 * HOUR);
    assert!(rig.availability.0.lock().services.is_empty());
}

#[test]
fn of_absent_services_only_the_latest_are_kept() {
    let mut rig = Rig::new();
    rig.run(Up, 10);
    let names =
        (0..MAX_ABSENT).map(|n| (format!("job-{n}").parse().unwrap(), Some(Loss::default())));
    rig.availability.record(rig.now(), names.collect(), &IncidentState::default());
    rig.now += 5;
    rig.run(None, 10);
    let ledger = rig.availability.0.lock();
    assert_eq!((ledger.services.len(), ledger.services.contains_key(&web())), (MAX_ABSENT, false));
}

#[test]
fn a_clock_that_is_wrong_for_a_while_neither_adds_nor_erases() {
    for wrong_by in [-MIDNIGHT, 3650 * 24 * HOUR] {
        let mut rig = Rig::new();
        rig.run(Down, 600);
        rig.now += wrong_by;
        rig.run(Unknown, 300);
        rig.now -= wrong_by;
        rig.run(Unknown, 2 * HOUR);
        rig.run(Up, 100);
        assert_eq!(rig.totals(Window::Day), (100, 600), "{wrong_by}");
    }
}

#[test]
fn an_outage_counts_although_the_clock_has_been_set_back() {
    let mut rig = Rig::new();
    rig.now += 5 * HOUR;
    rig.run(Up, 100);
    rig.now -= 5 * HOUR;
    rig.run(Down, 30);
    assert_eq!(rig.totals(Window::Day), (100, 30));
    rig.run(Up, 7200);
    assert_eq!(rig.totals(Window::Day), (7300, 30));
}

#[test]
fn the_first_format_is_read() {
    let folder = tempfile::tempdir().unwrap();
    let text = r#"{"version":1,"uptime":100,"hours":[[498648,0]],
        "services":{"web":{"up":true,"points":[[0,0,0],[30,0,30]]}}}"#;
    fs::write(file::at(folder.path()).path, text).unwrap();
    let availability = Availability(Arc::new(Mutex::new(file::load(&file::at(folder.path())))));
    assert_eq!(Rig { availability, now: MIDNIGHT + 100 }.totals(Window::Day), (70, 30));
}

#[test]
fn a_file_that_cannot_be_used_is_set_aside() {
    let with = |points: &str| {
        let web = format!(r#"{{"web":{{"up":true,"points":{points}}}}}"#);
        format!(r#"{{"version":1,"uptime":100,"hours":[],"services":{web}}}"#)
    };
    for text in [
        String::new(),
        with("[[0,0,0]]")[..50].to_owned(),
        with("[[0,0,0]]").replace(r#""version":1"#, r#""version":2"#),
        with("[[0,0,0]]").replace("[],", "[[2,0],[1,0]],"),
        with("[]"),
        with("[[5,5,0],[9,4,0]]"),
        with("[[5,0,0],[5,0,0]]"),
        with("[[5,6,0]]"),
        with("[[101,0,0]]"),
    ] {
        let folder = tempfile::tempdir().unwrap();
        fs::write(file::at(folder.path()).path, &text).unwrap();
        assert!(file::load(&file::at(folder.path())).services.is_empty(), "{text}");
        let aside = fs::read_dir(folder.path()).unwrap().next().unwrap().unwrap().path();
        assert!(aside.to_str().unwrap().contains("availability.json.damaged-"), "{text}");
        assert_eq!(fs::read_to_string(aside).unwrap(), text);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    /// `None` stands for a daemon that is suspended.
    #[test]
    fn every_bucket_is_exact_however_often_a_service_changes(
        spans in prop::collection::vec(
            (prop::sample::select(vec![Some(Up), Some(Down), Some(Maintenance), None]), 11..9000_i64),
            200..700,
        ),
    ) {
        let (mut rig, mut truth) = (Rig::new(), Vec::new());
        for (condition, seconds) in spans {
            truth.push((condition, rig.now, rig.now + seconds));
            match condition {
                Some(condition) => rig.run(condition, seconds),
                None => rig.now += seconds,
            }
        }
        prop_assert!(rig.points() <= MAX_POINTS);
        for window in Window::ALL {
            let buckets = rig.availability.buckets(&web(), window, rig.now());
            let ends = buckets[1..].iter().map(|next| next.start).chain([rig.now()]);
            for (bucket, end) in buckets.iter().zip(ends) {
                let (start, end) = (bucket.start.millis() / 1000, end.millis() / 1000);
                let spent = |wanted| {
                    let spans = truth.iter().filter(|(condition, ..)| *condition == Some(wanted));
                    spans.map(|(_, from, to)| (end.min(*to) - start.max(*from)).max(0)).sum::<i64>()
                };
                prop_assert_eq!((bucket.up.into(), bucket.down.into()), (spent(Up), spent(Down)));
            }
        }
    }
}
