//! The task and the file of incidents, with paused time.

use std::{
    fs,
    sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst},
};

use tokio::time::advance;

use rollcall_judge::{
    incident::{History, Millis, dependencies::Problem, sample::Failure},
    service::{Condition, State},
};
use rollcall_model::compact::Pairs;
use rollcall_runtime::metrics::Daemon;

use super::{population::Subject, *};
use crate::{
    incidents::IncidentState,
    mutes::{Mutes, Selector},
};

const MOMENT: Duration = Duration::from_millis(1);

/// One instance.
#[derive(Default)]
struct Single {
    meta: Pairs,
    /// Whether it is another instance, which has never passed.
    is_new: bool,
    fails: AtomicBool,
    is_changed: AtomicBool,
    is_stale: AtomicBool,
    is_absent: AtomicBool,
    is_incomplete: AtomicBool,
    looks: AtomicUsize,
    /// While it is set, a look does not end.
    is_stalled: AtomicBool,
}

impl Single {
    fn set(&self, fails: bool) {
        self.fails.store(fails, SeqCst);
        self.is_changed.store(true, SeqCst);
    }
}

impl Population for Single {
    fn each(&self, look: &mut dyn FnMut(&dyn Subject)) {
        self.is_changed.store(false, SeqCst);
        self.looks.fetch_add(1, SeqCst);
        while self.is_stalled.load(SeqCst) {
            std::thread::sleep(MOMENT);
        }
        if !self.is_absent.load(SeqCst) {
            look(self);
        }
    }

    fn has_changed(&self) -> bool {
        self.is_changed.load(SeqCst)
    }

    fn is_stale(&self) -> bool {
        self.is_stale.load(SeqCst)
    }

    fn is_incomplete(&self) -> bool {
        self.is_incomplete.load(SeqCst)
    }
}

impl Subject for Single {
    fn service(&self) -> ArcStr {
        "web".into()
    }

    fn key(&self) -> u64 {
        1 + u64::from(self.is_new)
    }

    fn has_passed(&self) -> Option<bool> {
        self.is_new.then_some(false)
    }

    fn meta(&self) -> &Pairs {
        &self.meta
    }

    fn tags(&self) -> Vec<ArcStr> {
        Vec::new()
    }

    fn state(&self, _: bool) -> State {
        if self.fails.load(SeqCst) { State::Critical } else { State::Passing }
    }

    fn is_out_of_sight(&self) -> bool {
        self.is_stale.load(SeqCst)
    }

    fn location(&self) -> (Option<ArcStr>, Option<ArcStr>) {
        (None, None)
    }

    fn failure(&self) -> Option<Failure> {
        Some(Failure { instance: "web-1".into(), ..Failure::default() })
    }

    fn each_check(&self, _: &mut dyn FnMut(ArcStr, State, Millis)) {}

    fn last_passed(&self) -> Option<Millis> {
        None
    }
}

async fn loaded(directory: &Path) -> Arc<History> {
    let restarted = Incidents::default();
    restarted.load(directory).await;
    Arc::clone(&restarted.present().history)
}

#[tokio::test(start_paused = true)]
async fn changes_are_told_and_saved_and_a_stale_population_is_still_followed() {
    let (folder, stop) = (tempfile::tempdir().unwrap(), CancellationToken::new());
    let (incidents, single) = (Incidents::default(), Arc::new(Single::default()));
    let (metrics, mut changes) = (Daemon::new().incidents, incidents.changes());
    let population: Arc<dyn Population> = Arc::<Single>::clone(&single);
    let services = Arc::new(Services::default());
    let reads = || services.public_verdict("web").condition;
    let script = async {
        // Between two ticks, because a sample is taken by another thread.
        sleep(Duration::from_secs(100) + TICK / 2).await;
        assert_eq!(single.looks.load(SeqCst), 4, "at rest");
        assert_eq!(
            **changes.borrow_and_update(),
            IncidentState { is_sampled: true, ..IncidentState::default() }
        );
        assert!(!folder.path().join("incidents.json").exists());
        single.set(true);
        sleep(TICK * 2).await;
        assert!(changes.has_changed().unwrap() && changes.borrow_and_update().history.is_active());
        sleep(Duration::from_secs(100)).await;
        assert!(!changes.has_changed().unwrap(), "an outage that goes on is no change");
        assert_eq!(*loaded(folder.path()).await, *incidents.present().history);
        single.is_stale.store(true, SeqCst);
        single.set(false);
        sleep(TICK * 5).await;
        assert_eq!((incidents.present().is_stale, metrics.open.get()), (true, 0));
        assert_eq!(reads(), Condition::Unknown, "it is out of sight");
        single.is_stale.store(false, SeqCst);
        sleep(TICK * 2).await;
        assert_eq!((incidents.present().is_stale, metrics.open.get()), (false, 0));
        assert_eq!(reads(), Condition::Up);
        single.set(true);
        sleep(TICK * 2).await;
        stop.cancel();
    };
    let following = stop.run_until_cancelled(services.follow(population, &incidents, &metrics));
    tokio::join!(incidents.save(folder.path(), &stop), following, script);
    assert_eq!(loaded(folder.path()).await, incidents.present().history);
    assert_eq!((metrics.opened.get(), metrics.open.get()), (1, 1));
}

/// A page waits only five seconds for the sample that gives it its cause.
#[tokio::test(start_paused = true)]
async fn samples_that_wait_for_a_cpu_do_not_delay_the_next() {
    let (services, incidents) = (Arc::new(Services::default()), Incidents::default());
    let single = Arc::new(Single::default());
    let script = async {
        for _ in 0..2 {
            let looks = single.looks.load(SeqCst);
            single.is_stalled.store(true, SeqCst);
            single.set(false);
            while single.looks.load(SeqCst) == looks {
                advance(MOMENT).await;
            }
            advance(TICK).await;
            single.is_stalled.store(false, SeqCst);
            sleep(MOMENT).await;
        }
        single.set(true);
        sleep(TICK * 4).await;
        assert!(incidents.present().history.is_active());
    };
    let metrics = Daemon::new().incidents;
    tokio::select! {
        biased;
        () = script => {}
        () = services.follow(Arc::<Single>::clone(&single), &incidents, &metrics) => {}
    }
}

#[tokio::test(start_paused = true)]
async fn a_window_that_opens_is_sampled_without_a_change_of_status() {
    let (services, incidents) = (Arc::new(Services::default()), Incidents::default());
    let maintenance_windows = vec!["nightly".to_owned()];
    services.configure(StatusPage { maintenance_windows, ..StatusPage::default() });
    let script = async {
        sleep(TICK * 5).await;
        incidents.mutes.set(vec![Selector { window: "nightly".into(), ..Selector::default() }]);
        sleep(TICK * 2).await;
        assert_eq!(services.public_verdict("web").condition, Condition::Maintenance);
    };
    let metrics = Daemon::new().incidents;
    tokio::select! {
        () = services.follow(Arc::new(Single::default()), &incidents, &metrics) => {}
        () = script => {}
    }
}

#[test]
fn an_incident_goes_on_while_the_source_of_its_service_cannot_be_read() {
    let (incidents, single, metrics) =
        (Incidents::default(), Single::default(), Daemon::new().incidents);
    let open = || {
        Services::default().sample(&single, &incidents, false, &metrics);
        metrics.open.get()
    };
    single.set(true);
    assert_eq!(open(), 1);
    single.is_absent.store(true, SeqCst);
    single.is_incomplete.store(true, SeqCst);
    assert_eq!(open(), 1);
    single.is_incomplete.store(false, SeqCst);
    assert_eq!(open(), 0);
}

#[test]
fn a_service_can_have_a_delay_of_its_own() {
    for (own, is_delayed) in [("0s", false), ("1h", true), ("soon", true), ("2d", true)] {
        let meta = [(NOTIFY_AFTER.into(), own.into())].into_iter().collect();
        let (single, incidents) = (Single { meta, ..Single::default() }, Incidents::default());
        let services = Services::default();
        services.set_notify_after(Duration::from_secs(if own == "1h" { 0 } else { 30 }));
        single.set(true);
        services.sample(&single, &incidents, false, &Daemon::new().incidents);
        assert_eq!(
            incidents.present().services.failure("web").unwrap().excuses.is_delayed,
            is_delayed,
            "{own}"
        );
    }
}

#[tokio::test]
async fn a_file_that_cannot_be_used_is_set_aside() {
    for text in ["{\"version\": 1, \"history\": {\"act", "{\"version\": 2}", ""] {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("incidents.json"), text).unwrap();
        assert_eq!(*loaded(folder.path()).await, History::default());
        let aside = fs::read_dir(folder.path()).unwrap().next().unwrap().unwrap().path();
        assert!(aside.to_string_lossy().contains("incidents.json.damaged-"), "{aside:?}");
        assert_eq!(fs::read_to_string(aside).unwrap(), text);
    }
}

#[test]
fn an_unknown_dependency_is_no_problem_for_who_sees_only_some_services() {
    let meta = [("depends_on".into(), "web,elsewhere".into())].into_iter().collect();
    let single = Single { meta, ..Single::default() };
    for (is_partial, kinds, unknown) in
        [(false, &["cycle", "unknown"][..], 1), (true, &["cycle"], 0)]
    {
        let (incidents, metrics) =
            (Incidents::new(Mutes::default(), is_partial), Daemon::new().incidents);
        Services::default().sample(&single, &incidents, false, &metrics);
        let found: Vec<_> = incidents.present().problems.iter().map(Problem::kind).collect();
        assert_eq!((&found[..], metrics.unknown.get()), (kinds, unknown));
    }
}

/// A daemon's first run. Once its source is read, `web` has an instance that has never passed, and one that serves.
#[derive(Default)]
struct FirstRun {
    is_read: AtomicBool,
}

impl Population for FirstRun {
    fn each(&self, look: &mut dyn FnMut(&dyn Subject)) {
        if self.is_read.load(SeqCst) {
            look(&Single::default());
            look(&Single { is_new: true, fails: true.into(), ..Single::default() });
        }
    }

    fn has_changed(&self) -> bool {
        true
    }

    fn is_incomplete(&self) -> bool {
        !self.is_read.load(SeqCst)
    }

    fn is_first_run(&self) -> bool {
        true
    }
}

#[tokio::test(start_paused = true)]
async fn what_the_first_run_is_configured_with_counts_at_once_although_a_sample_came_before() {
    let _clock = clock::played::begin(Timestamp::from_seconds(1_795_183_200));
    for (read_after, open) in [(Duration::from_secs(1), 1), (STARTUP, 0)] {
        let (services, incidents) = (Services::default(), Incidents::default());
        let (population, metrics) = (FirstRun::default(), Daemon::new().incidents);
        services.sample(&population, &incidents, false, &metrics);
        advance(read_after).await;
        population.is_read.store(true, SeqCst);
        services.sample(&population, &incidents, false, &metrics);
        assert_eq!(metrics.open.get(), open, "{read_after:?}");
    }
}
