//! Maintenance that begins and ends by the clock.

use rollcall_model::clock::played;

use super::*;
use crate::upkeep::maintenance::{End, Planner, Request, Window};

/// Friday, 2026-11-20T14:00:00Z.
const START: Timestamp = Timestamp::from_seconds(1_795_183_200);

const HOUR: f64 = 3600.0;

const BACKUP: &str = "until 2026-11-20T17:00:00Z (window): backup";

/// Open from 15:00 to 17:00 UTC on the day of [`START`], and on the next.
fn window(more: &Value) -> Window {
    let mut window = json!({
        "name": "backup", "days": ["fri", "sat"], "start": "16:00", "duration": "2h",
        "time_zone": "Europe/Berlin", "services": ["w*"],
    });
    window.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    serde_json::from_value(window).unwrap()
}

fn request(reason: &str, hours: Option<u32>) -> Request {
    let end = |hours| End::at(clock::now().after(Duration::from_secs(3600) * hours));
    Request { reason: reason.into(), until: hours.map(end) }
}

/// A rig with `web-1`, and its planner.
struct Planned {
    rig: Rig,
    planner: Arc<Planner>,
}

impl Planned {
    async fn new(windows: Vec<Window>) -> Self {
        let rig = Rig::new().await;
        rig.put(web()).await.unwrap();
        Self::of(rig, windows)
    }

    fn of(rig: Rig, windows: Vec<Window>) -> Self {
        Self { planner: Planner::new(&rig.agent, windows, true).into(), rig }
    }

    /// The next process begins an hour later.
    async fn killed(self) -> Self {
        Self::of(self.rig.killed().await, self.planner.windows().to_vec())
    }

    async fn set(&self, id: &str, request: Option<Request>) {
        assert_eq!(self.planner.set(&[id.into()], request).await.unwrap().len(), 1);
    }

    /// The reason of an instance or the node, on which rows and check table agree; empty if it has none.
    fn reason(&self, id: &str) -> String {
        let stored = maintain::reason(&self.rig.store.read(), "node-1", id);
        let observed = self.rig.check_table.in_maintenance().into_iter().find(|it| it.0 == id);
        assert_eq!(stored, observed.map(|(_, reason)| reason));
        stored.unwrap_or_default().to_string()
    }

    /// That of `web-1` after a round in so many seconds.
    async fn after(&self, seconds: f64) -> String {
        wait(seconds).await;
        self.planner.round().await;
        self.rig.settle().await;
        self.reason("web-1")
    }

    fn status(&self) -> Status {
        self.rig.check_table.instance("web-1").unwrap().checks[0].slot.status()
    }
}

#[tokio::test(start_paused = true)]
async fn it_ends_by_itself_within_a_second_for_an_instance_and_the_node() {
    let mut it = Planned::new(Vec::new()).await;
    let _clock = played::begin(START);
    it.rig.tasks.spawn("maintenance", Arc::clone(&it.planner).run());
    it.set("web-1", Some(request("disk", Some(1)))).await;
    it.set("", Some(request("kernel", Some(2)))).await;
    wait(HOUR - 0.5).await;
    assert_eq!(it.reason("web-1"), "until 2026-11-20T15:00:00Z: disk");
    wait(1.6).await;
    assert_eq!((&*it.reason("web-1"), it.status()), ("", Status::Maintenance));
    wait(HOUR).await;
    assert_eq!(it.reason(""), "");
    assert_ne!(it.status(), Status::Maintenance);
}

#[tokio::test(start_paused = true)]
async fn its_end_outlives_a_kill_and_a_new_name_and_may_pass_meanwhile() {
    let it = Planned::new(Vec::new()).await;
    let _clock = played::begin(START);
    it.set("web-1", Some(request("disk", Some(2)))).await;
    let it = Planned::of(it.rig.restarted_as("other").await, Vec::new()).killed().await;
    assert_eq!(it.after(0.0).await, "until 2026-11-20T16:00:00Z: disk");
    let it = it.killed().await;
    assert_eq!(it.after(0.0).await, "");
    assert_ne!(it.status(), Status::Maintenance);
}

#[tokio::test(start_paused = true)]
async fn the_last_request_decides_about_the_end() {
    let it = Planned::new(Vec::new()).await;
    let _clock = played::begin(START);
    it.set("web-1", Some(request("first", None))).await;
    it.set("web-1", Some(request("second", Some(1)))).await;
    assert_eq!(it.reason("web-1"), "until 2026-11-20T15:00:00Z: first");
    it.set("web-1", Some(request("third", None))).await;
    assert_eq!(it.after(2.0 * HOUR).await, "first");
}

#[tokio::test(start_paused = true)]
async fn with_a_full_disk_alerts_resume_on_time_and_the_registry_follows() {
    let it = Planned::new(Vec::new()).await;
    let _clock = played::begin(START);
    it.set("web-1", Some(request("disk", Some(1)))).await;
    wait(HOUR).await;
    it.rig.store.fail(true);
    for _ in 0..2 {
        it.planner.round().await;
        it.rig.settle().await;
        assert_ne!(it.status(), Status::Maintenance);
        assert!(maintain::is_out(&it.rig.store.read(), "node-1", "web-1"));
    }
    it.rig.store.fail(false);
    assert_eq!(it.after(1.0).await, "");
}

#[tokio::test(start_paused = true)]
async fn a_window_covers_what_it_selects_whenever_that_appears() {
    let it = Planned::new(vec![window(&json!({"tags": ["blue", "red"]}))]).await;
    let _clock = played::begin(START);
    it.rig.put(json!({"ID": "web-1", "Name": "web", "Tags": ["red"]})).await.unwrap();
    assert_eq!(it.after(HOUR - 1.0).await, "");
    assert_eq!(it.after(1.0).await, BACKUP);
    for (id, name, tag) in [("late", "www", "blue"), ("green", "web", "green"), ("db", "db", "red")]
    {
        it.rig.put(json!({"ID": id, "Name": name, "Tags": [tag]})).await.unwrap();
    }
    assert_eq!(it.after(1.0).await, BACKUP);
    assert_eq!(["late", "green", "db"].map(|id| it.reason(id)), [BACKUP, "", ""]);
    it.rig.put(json!({"ID": "late", "Name": "www"})).await.unwrap();
    let it = it.killed().await;
    assert_eq!((&*it.after(0.0).await, &*it.reason("late")), (BACKUP, ""));
    assert_eq!(it.after(HOUR).await, "");
}

#[tokio::test(start_paused = true)]
async fn a_reload_begins_changes_and_ends_a_window() {
    let it = Planned::new(Vec::new()).await;
    let _clock = played::begin(START);
    assert_eq!(it.after(1.5 * HOUR).await, "");
    it.planner.configure(vec![window(&json!({"services": ["*"]}))]);
    assert_eq!((&*it.after(1.0).await, &*it.reason(CONSUL)), (BACKUP, ""));
    it.planner.configure(vec![window(&json!({"duration": "1h"}))]);
    assert_eq!(it.after(1.0).await, "until 2026-11-20T16:00:00Z (window): backup");
    it.planner.configure(Vec::new());
    assert_eq!(it.after(1.0).await, "");
}

#[tokio::test(start_paused = true)]
async fn a_window_never_ends_what_an_operator_began_before_or_during_it() {
    for delay in [0.0, 1.5 * HOUR] {
        let it = Planned::new(vec![window(&json!({}))]).await;
        let _clock = played::begin(START);
        it.after(delay).await;
        it.set("web-1", Some(request("disk", None))).await;
        for _ in 0..4 {
            assert_eq!(it.after(HOUR).await, "disk");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_window_takes_over_from_an_operator_without_a_gap() {
    let it = Planned::new(vec![window(&json!({}))]).await;
    let _clock = played::begin(START);
    it.set("web-1", Some(request("disk", Some(2)))).await;
    assert_eq!(it.after(1.5 * HOUR).await, "until 2026-11-20T16:00:00Z: disk");
    let before = it.rig.transitions().len();
    assert_eq!(it.after(HOUR).await, BACKUP);
    assert_eq!(it.rig.transitions().len(), before);
}

#[tokio::test(start_paused = true)]
async fn an_operator_ends_one_occurrence_early() {
    let it = Planned::new(vec![window(&json!({}))]).await;
    let _clock = played::begin(START);
    assert_eq!(it.after(HOUR).await, BACKUP);
    it.set("web-1", None).await;
    assert_eq!(it.after(1.0).await, "");
    let it = it.killed().await;
    assert_eq!(it.after(0.0).await, "");
    assert_eq!(it.after(23.0 * HOUR).await, "until 2026-11-21T17:00:00Z (window): backup");
    assert_eq!(it.rig.store.read().notes("maintenance").count(), 0);
}

#[tokio::test(start_paused = true)]
async fn an_annotation_holds_until_its_time_or_its_removal() {
    let it = Planned::new(Vec::new()).await;
    let _clock = played::begin(START);
    let mut pod = web();
    pod["Meta"] = json!({"rollcall_maintenance_until": "2026-11-20T15:00:00Z"});
    let asked = "until 2026-11-20T15:00:00Z (annotation): asked for by the pod";
    for (definition, expected) in
        [(web(), ""), (pod.clone(), asked), (web(), ""), (web(), ""), (pod, asked)]
    {
        it.rig.put(definition).await.unwrap();
        assert_eq!(it.after(1.0).await, expected);
    }
    assert_eq!(it.after(HOUR).await, "");
}
