//! Tags and metadata that expire.

use rollcall_model::clock::played;

use super::*;
use crate::upkeep::tag_expiry::Config;

fn config(more: &Value) -> Config {
    let mut config = json!({
        "core": ["tmp-keep", "debug=always"],
        "operational": {"patterns": ["op-*", "tmp-op"], "ttl": "1000s"},
        "temporary": {"patterns": ["tmp-*", "debug", "rollcall*"], "ttl": "100s"},
    });
    config.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    serde_json::from_str(&config.to_string()).unwrap()
}

fn tagged(id: &str) -> Value {
    let check = json!({"TCP": "127.0.0.1:1", "Interval": "1s"});
    let tags = ["v1", "tmp-keep", "tmp-op", "tmp-a"];
    let meta = json!({"debug": "on", "op-by": "ada", "rollcall_own": "1"});
    json!({"ID": id, "Name": "web", "Tags": tags, "Meta": meta, "Check": check})
}

const ALL: &str = "v1 tmp-keep tmp-op tmp-a debug op-by rollcall_own";
const OPERATIONAL: &str = "v1 tmp-keep tmp-op op-by rollcall_own";
const CORE: &str = "v1 tmp-keep rollcall_own";

impl Rig {
    /// The tags and metadata keys of `web-1` after a round in so many seconds.
    async fn labels_after(&self, seconds: f64, config: &Config) -> String {
        wait(seconds).await;
        self.tags.expire_once(config).await.unwrap();
        let row = self.store.read().instance("node-1", "web-1").unwrap().clone();
        let names = row.tags.iter().chain(row.meta.iter().map(|(key, _)| key));
        names.map(ArcStr::as_str).collect::<Vec<_>>().join(" ")
    }
}

#[tokio::test(start_paused = true)]
async fn each_tier_goes_at_its_time_across_restarts() {
    let _clock = played::begin(clock::now());
    let (rig, config) = (Rig::new().await, &config(&json!({})));
    rig.put(tagged("web-1")).await.unwrap();
    assert_eq!(rig.labels_after(0.0, config).await, ALL);
    let rig = rig.restarted_after(50.0).await;
    assert_eq!(rig.labels_after(49.0, config).await, ALL);
    assert_eq!(rig.labels_after(2.0, config).await, OPERATIONAL);
    assert_eq!(rig.check_table.instance("web-1").unwrap().instance.tags.len(), 3);
    let rig = rig.restarted().await;
    assert_eq!(rig.labels_after(898.0, config).await, OPERATIONAL);
    assert_eq!(rig.labels_after(2.0, config).await, CORE);
    assert_eq!(rig.labels_after(9999.0, config).await, CORE);
    assert_eq!(rig.store.read().notes("tags/").count(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_client_that_keeps_registering_keeps_its_tags() {
    let _clock = played::begin(clock::now());
    let (rig, config) = (Rig::new().await, &config(&json!({})));
    for _ in 0..5 {
        rig.put(tagged("web-1")).await.unwrap();
        assert_eq!(rig.labels_after(60.0, config).await, ALL);
    }
    assert_eq!(rig.labels_after(101.0, config).await, OPERATIONAL);
}

#[tokio::test(start_paused = true)]
async fn a_clock_that_is_set_forward_removes_nothing() {
    let _clock = played::begin(clock::now());
    let (rig, config) = (Rig::new().await, &config(&json!({})));
    rig.put(tagged("web-1")).await.unwrap();
    assert_eq!(rig.labels_after(0.0, config).await, ALL);
    played::jump(86_400_000);
    assert_eq!(rig.labels_after(1.0, config).await, ALL);
    assert_eq!(rig.labels_after(101.0, config).await, OPERATIONAL);
}

#[tokio::test(start_paused = true)]
async fn the_failure_rate_since_the_registration_scales_the_ttl_across_a_restart() {
    let _clock = played::begin(clock::now());
    for (failing_ttl, expected) in [("20s", 80.0), ("500s", 200.0)] {
        let tier =
            json!({"patterns": ["tmp-a", "debug"], "ttl": "100s", "failing_ttl": failing_ttl});
        let (rig, config) = (Rig::new().await, &config(&json!({"temporary": tier})));
        rig.put(tagged("web-1")).await.unwrap();
        let check = rig.key("service:web-1").check;
        rig.observe("web-1", check.as_str(), &[FAILED; 50]).await;
        rig.labels_after(0.0, config).await;
        rig.observe("web-1", check.as_str(), &[FAILED; 5]).await;
        rig.labels_after(0.0, config).await;
        let rig = rig.restarted().await;
        rig.observe("web-1", check.as_str(), &[Outcome::Success; 15]).await;
        assert_eq!(rig.labels_after(expected - 1.0, config).await, ALL);
        assert_eq!(rig.labels_after(2.0, config).await, OPERATIONAL);
    }
}

#[tokio::test(start_paused = true)]
async fn a_dry_run_changes_nothing_and_a_batch_is_one_change() {
    let _clock = played::begin(clock::now());
    let (rig, dry) = (Rig::new().await, &config(&json!({"dry_run": true})));
    for n in 1..=5 {
        rig.put(tagged(&format!("web-{n}"))).await.unwrap();
    }
    let index = rig.store.read().index();
    rig.labels_after(0.0, dry).await;
    assert_eq!(rig.labels_after(101.0, dry).await, ALL);
    assert_eq!(rig.store.read().index(), index);
    assert_eq!(rig.labels_after(0.0, &config(&json!({"batch_size": 2}))).await, OPERATIONAL);
    assert_eq!(rig.store.read().index(), index + 3);
}
