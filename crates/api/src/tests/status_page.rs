//! The status page, its feed and its messages, without a browser; `tests/browser` has one.

use regex::Regex;
use serde_json::json;

use rollcall_model::{clock, section::Section as _};
use rollcall_monitor::{mutes::Selector, status_page::messages::Edit};

use super::*;
use crate::native::status_messages::PATH;

/// Friday, 2026-11-20 14:00:00 UTC.
pub(super) const START: Timestamp = Timestamp::from_seconds(1_795_183_200);

/// `shop` has three instances and `db` one. All pass.
pub(super) async fn shop(settings: Value) -> Rig {
    let rig = Rig::new(&[
        "db db-1 http http://10.0.0.1/",
        "shop shop-1 http http://10.0.1.1/",
        "shop shop-2 http http://10.0.1.2/",
        "shop shop-3 http http://10.0.1.3/",
    ])
    .await;
    for instance in ["db-1", "shop-1", "shop-2", "shop-3"] {
        rig.pass(instance);
    }
    rig.set_page(settings);
    rig.sample();
    rig
}

impl Rig {
    pub(super) fn set_page(&self, settings: Value) {
        self.view.services.configure(serde_json::from_value(settings).unwrap());
    }

    /// The words of the page after a sample.
    pub(super) async fn words(&self) -> String {
        self.sample();
        let page = self.get("/ui/status/").await.body;
        let text = Regex::new("(?s)<title>.*?</title>|<[^>]*>").unwrap().replace_all(&page, " ");
        text.split_whitespace().collect::<Vec<_>>().join(" ")
    }

    /// The id and the title of each entry of the feed.
    pub(super) async fn entries(&self) -> Vec<(String, String)> {
        let feed = self.get("/ui/status/feed.atom").await.body;
        let entry = Regex::new("<entry>\n<id>(.*)</id>\n<title>(.*)</title>").unwrap();
        entry.captures_iter(&feed).map(|it| (it[1].to_owned(), it[2].to_owned())).collect()
    }

    pub(super) async fn write_message(&self, id: &str, draft: Value) -> Answered {
        self.put(&format!("{PATH}{id}"), draft.to_string()).await
    }
}

#[track_caller]
pub(super) fn has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "no {part:?} in {text}");
    }
}

impl Rig {
    /// Lets minutes pass in which the daemon runs.
    pub(super) async fn run_for(&self, minutes: u64) {
        for _ in 0..minutes * 6 {
            tokio::time::sleep(Duration::from_secs(10)).await;
            self.view.services.availability.advance(clock::now());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_muting_window_that_is_announced_is_maintenance_for_the_public() {
    let _clock = clock::played::begin(START);
    let rig = shop(json!({"services": ["db", "shop"], "maintenance_windows": ["night*"]})).await;
    let window = |name: &str, service: &str| Selector {
        window: name.into(),
        services: vec![service.into()],
        tags: Vec::new(),
    };
    rig.view.incidents.mutes.set(vec![window("nightly", "db"), window("internal", "shop")]);
    for id in ["db-1", "shop-1", "shop-2", "shop-3"] {
        rig.fail(id);
    }
    has(&rig.words().await, &["db maintenance", "shop down"]);
    rig.run_for(2).await;
    for id in ["db-1", "shop-1", "shop-2", "shop-3"] {
        rig.pass(id);
    }
    rig.view.incidents.mutes.set(Vec::new());
    let words = rig.words().await;
    assert!(words.contains("shop was down for 2m") && !words.contains("db was"), "{words}");
    let down = |name: &str| {
        let (name, window) = (name.parse().unwrap(), rollcall_monitor::availability::Window::Day);
        rig.view.services.availability.buckets(&name, window, clock::now())[23].down
    };
    assert_eq!((down("db"), down("shop")), (0, 120));
}

#[tokio::test(start_paused = true)]
async fn the_threshold_decides_what_reads_degraded_and_what_is_an_incident() {
    let _clock = clock::played::begin(START);
    let rig = shop(json!({"services": ["shop"], "degraded_percent": 50})).await;
    rig.fail("shop-1");
    has(&rig.words().await, &["1 service is up", "shop up 30 days"]);
    has(&rig.get("/ui/status/badge.svg?service=shop").await.body, &["shop: up"]);
    has(&rig.get("/ui/badge.svg?service=shop").await.body, &["shop: degraded"]);
    assert_eq!(rig.entries().await, []);
    rig.run_for(1).await;
    rig.fail("shop-2");
    has(&rig.words().await, &["shop degraded for 0s, since 2026-11-20 14:01:00 UTC"]);
    let open = rig.entries().await;
    assert_eq!(open[0].1, "Ongoing: shop is degraded");
    rig.run_for(2).await;
    rig.fail("shop-3");
    has(&rig.words().await, &["shop down for 0s, since 2026-11-20 14:03:00 UTC"]);
    rig.run_for(7).await;
    rig.pass("shop-1");
    rig.pass("shop-2");
    let title = "shop was down for 7m and degraded for 2m";
    let times = "Resolved 2026-11-20 14:01:00 UTC – 2026-11-20 14:10:00 UTC";
    has(&rig.words().await, &["shop up for 0s", title, times]);
    assert_eq!(rig.entries().await, [(open[0].0.clone(), format!("Resolved: {title}"))]);
    rig.set_page(json!({"services": ["db"]}));
    assert!(!rig.words().await.contains("shop") && rig.entries().await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_history_that_is_shorter_than_the_window_says_when_it_begins() {
    // 14:20, so that the daemon misses a part of its first hour.
    let _clock = clock::played::begin(Timestamp::from_millis(START.millis() + 1_200_000));
    let rig = shop(json!({"services": ["*"]})).await;
    rig.run_for(50).await;
    rig.register(&["db db-1 http http://10.0.0.1/", "new new-1 http http://10.0.2.1/"]).await;
    rig.pass("new-1");
    rig.sample();
    rig.run_for(5).await;
    let (first, later) = ("since 2026-11-20 14:20:00 UTC", "since 2026-11-20 15:10:00 UTC");
    let row = |name, since| format!("{name} up 30 days ago 100% available {since} now");
    let words = rig.words().await;
    has(&words, &[&row("db", first), &row("new", later), &format!("None recorded {first}")]);

    let of_a_day = async || rig.get("/ui/status/?window=24h").await.body;
    assert_eq!(of_a_day().await.matches("available since").count(), 2);
    rig.run_for(23 * 60).await;
    rig.sample();
    assert_eq!(of_a_day().await.matches("available since").count(), 1);
    has(&rig.words().await, &[&row("db", first)]);

    clock::played::jump(30 * 86_400_000);
    rig.run_for(1).await;
    has(&rig.words().await, &["db up 30 days ago 100% available now", "in the last 30 days"]);
}

#[tokio::test]
async fn nothing_internal_is_shown_unless_it_is_revealed() {
    let settings = |reveal: &[&str]| {
        json!({"groups": [{"name": "Data", "services": ["db"]}], "services": ["*"],
               "display_names": {"db": "Orders"}, "reveal": reveal})
    };
    let rig = shop(settings(&[])).await;
    rig.fail("db-1");
    rig.sample();
    has(&rig.words().await, &["Data down Orders down", "Other services up shop up"]);
    has(&rig.get("/ui/status.svg?service=db").await.body, &["Orders: down"]);
    rig.set_page(json!({"groups": [{"name": "All", "services": ["*"]}]}));
    has(&rig.words().await, &["All degraded db down"]);
    let private = Regex::new(r"\bdb\b|10\.0\.|refused|node-1").unwrap();
    let marks = [("cause", "Cause: "), ("instances", "Instances: db-1"), ("output", "Output: ")];
    for path in ["/ui/status", "/ui/status/", "/ui/status/feed.atom"] {
        rig.set_page(settings(&[]));
        let text = rig.get(path).await.body;
        assert!(text.contains("Orders") && !private.is_match(&text), "{text}");
        for (revealed, _) in marks {
            rig.set_page(settings(&[revealed]));
            let text = rig.get(path).await.body;
            for (detail, mark) in marks {
                assert_eq!(text.contains(mark), detail == revealed, "{detail} in {text}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn maintenance_is_planned_then_under_way_then_past() {
    let _clock = clock::played::begin(START);
    let rig = shop(json!({"services": ["*"], "maintenance_windows": ["Backup"]})).await;
    let window = |name| json!({"name": name, "start": "23:00", "duration": "1h", "time_zone": "UTC", "services": ["d*"]});
    let windows = json!([window("Backup"), window("Private")]);
    rig.view.maintenance.configure(serde_json::from_value(windows).unwrap());
    for title in ["Upgrade", "Move"] {
        let draft = json!({"kind": "maintenance", "title": title, "services": ["shop"],
                           "start": "2026-11-20T16:00+01:00", "end": "2026-11-20T16:00Z"});
        assert_eq!(rig.write_message("", draft).await.json()["status"], "planned");
    }
    let cancelled = rig.write_message("/2", json!({"resolved": true})).await.json();
    assert_eq!(cancelled["status"], "cancelled");
    let words = rig.words().await;
    has(
        &words,
        &[
            "Planned maintenance Upgrade Planned 2026-11-20 15:00:00 UTC – 2026-11-20 16:00:00 UTC · Affects shop",
            "Backup Planned 2026-11-20 23:00:00 UTC – 2026-11-21 00:00:00 UTC · Affects db Services",
            "Past incidents Move Cancelled",
        ],
    );
    assert!(!words.contains("Private"), "{words}");
    rig.run_for(60).await;
    has(&rig.words().await, &["are up Upgrade In progress", "Planned maintenance Backup"]);
    rig.run_for(60).await;
    has(&rig.words().await, &["Past incidents Upgrade Completed"]);
    let feed = rig.get("/ui/status/feed.atom").await.body;
    has(&feed, &["Completed: Upgrade</title>\n<updated>2026-11-20T16:00:00.000Z"]);
    clock::played::jump(31 * 86_400_000);
    has(&rig.words().await, &["Past incidents None recorded"]);
}

#[tokio::test(start_paused = true)]
async fn a_bad_message_is_refused_and_changes_nothing() {
    let _clock = clock::played::begin(START);
    let rig = shop(json!({})).await;
    has(&rig.write_message("", json!({"title": "a"})).await.body, &["there is no status page"]);
    rig.set_page(json!({"services": ["shop"]}));
    for (mut draft, problem) in [
        (json!({"title": " "}), "needs a `title`"),
        (json!({"title": "a\nb"}), "one line"),
        (json!({"title": "ä".repeat(201)}), "201; the limit is 200"),
        (json!({"text": "ä".repeat(2001)}), "2001; the limit is 2000"),
        (json!({"text": "a\u{1b}"}), "control characters"),
        (json!({"titel": "a"}), "unknown field `titel`"),
        (json!({"kind": "news"}), "expected one of `info`"),
        (json!({"services": ["db"]}), "no service \"db\""),
        (json!({"services": vec!["shop"; 51]}), "51; the limit is 50"),
        (json!({"kind": "maintenance"}), "needs an `end`"),
        (json!({"start": "2026-11-21T00:00"}), "`start` must be a time such as"),
        (json!({"start": "2026-11-21T00:00Z"}), "only maintenance"),
        (json!({"end": "2026-11-20T13:00Z"}), "after `start`"),
        (json!({"end": "9999-01-01T00:00Z"}), "within 365 days"),
    ] {
        draft.as_object_mut().unwrap().entry("title").or_insert("a".into());
        let answer = rig.write_message("", draft).await;
        assert!(
            answer.status == 400 && answer.body.contains(problem),
            "{problem}: {}",
            answer.body
        );
    }
    for id in ["/1", "/one"] {
        assert_eq!(rig.write_message(id, json!({})).await.status, 404);
    }
    assert_eq!(rig.get(PATH).await.json(), json!([]));
}

#[tokio::test]
async fn the_number_of_messages_and_of_their_texts_is_limited() {
    let rig = shop(json!({"services": ["shop"]})).await;
    let (messages, now) = (&rig.view.services.status_page.messages, clock::now().millis());
    let edit = |resolves| Edit {
        title: Some("a".into()),
        text: Some("b".into()),
        resolves,
        ..Edit::default()
    };
    for n in 0..220 {
        messages.change(|list| list.post(now, edit(n >= 20))).unwrap();
    }
    let ids: Vec<_> = messages.list().messages.iter().map(|message| message.id).collect();
    assert_eq!(ids, (1..=20).chain(41..=220).collect::<Vec<_>>(), "only ended ones are dropped");
    has(&rig.write_message("", json!({"title": "a"})).await.body, &["21; the limit is 20"]);
    for _ in 1..50 {
        messages.change(|list| list.edit(now, 1, edit(false))).unwrap();
    }
    has(&rig.write_message("/1", json!({"text": "a"})).await.body, &["51; the limit is 50"]);
    assert_eq!(rig.write_message("/1", json!({"resolved": true})).await.status, 200);
    assert_eq!(rig.entries().await.len(), 50);
    for (query, shown) in [("", 10), ("?history=all", 100)] {
        let page = rig.get(&format!("/ui/status/{query}")).await.body;
        assert_eq!(page.matches(">Ended<").count(), shown);
    }
}

#[tokio::test(start_paused = true)]
async fn history_and_messages_survive_a_restart_and_a_failed_write_is_not_shown() {
    let _clock = clock::played::begin(START);
    let folder = tempfile::tempdir().unwrap();
    let open = async |rig: &Rig| rig.view.services.load(folder.path()).await;
    let rig = shop(json!({"services": ["db"]})).await;
    open(&rig).await;
    tokio::join!(biased; rig.view.services.keep(folder.path(), Default::default, &rig.stop), async {
        rig.fail("db-1");
        rig.sample();
        assert_eq!(rig.write_message("", json!({"title": "Kept"})).await.status, 200);
        rig.run_for(1).await;
        rig.stop.cancel();
    });
    tokio::time::sleep(Duration::from_secs(600)).await;
    let rig = shop(json!({"services": ["db"]})).await;
    rig.fail("db-1");
    open(&rig).await;
    has(&rig.words().await, &["Kept Notice", "db down for 11m, since 2026-11-20 14:00:00 UTC"]);
    rig.pass("db-1");
    has(&rig.words().await, &["db was down for 1m "]);
    std::fs::create_dir(folder.path().join("status-messages.json.new")).unwrap();
    assert_eq!(rig.write_message("/1", json!({"title": "Lost"})).await.status, 500);
    has(&rig.words().await, &["Kept Notice"]);

    std::fs::write(folder.path().join("status-messages.json"), "{").unwrap();
    open(&rig).await;
    let names = std::fs::read_dir(folder.path()).unwrap().map(|it| it.unwrap().file_name());
    has(&format!("{:?}", names.collect::<Vec<_>>()), &["status-messages.json.damaged-"]);
}

#[tokio::test]
async fn badges_and_the_feed_have_only_characters_that_xml_allows() {
    let name = "a\u{ffff}\u{fffe}<&";
    let rig = Rig::new(&[&format!("{name} a-1 http http://10.0.0.1/")]).await;
    rig.set_page(json!({"title": "b\u{1}\u{0}", "services": ["*"]}));
    rig.fail("a-1");
    rig.sample();
    let draft = json!({"title": name, "text": name, "services": [name]});
    assert_eq!(rig.write_message("", draft).await.status, 200);
    for path in ["badge.svg", "status.svg", "status/badge.svg", "status/feed.atom"] {
        let text = rig.get(&format!("/ui/{path}?service=a%EF%BF%BF%EF%BF%BE%3C%26")).await.body;
        has(&text, &["a\u{fffd}\u{fffd}&#60;&#38;"]);
        assert!(!text.contains(['\0', '\u{1}', '\u{fffe}', '\u{ffff}']), "{text}");
    }
}

#[test]
fn bad_settings_are_named() {
    let folder = tempfile::tempdir().unwrap();
    let large = folder.path().join("large.png");
    std::fs::write(&large, vec![0; (1 << 20) + 1]).unwrap();
    for (settings, problem) in [
        (json!({"logo_file": large}), "larger than 1 MiB"),
        (json!({"logo_file": folder.path().join("none.png")}), "cannot read"),
        (json!({"logo_file": "rollcall.yml"}), "expected a `.png`"),
        (json!({"frame_ancestors": ["example.com"]}), "expected a site"),
        (json!({"frame_ancestors": ["https://a.example/b"]}), "expected a site"),
        (json!({"frame_ancestors": ["https://a.example; script-src *"]}), "expected a site"),
        (json!({"frame_ancestors": vec!["https://*.a.example:8443/"; 17]}), "the limit is 16"),
        (json!({"degraded_percent": 101}), "at most 100"),
        (json!({"url": "status.example.com"}), "must be a URL"),
        (json!({"groups": [{"name": "a", "services": []}]}), "every group needs"),
        (json!({"display_names": {"a": "A"}}), "not on the status page"),
        (json!({"reveal": ["all"]}), "expected one of `cause`"),
    ] {
        let found = match serde_json::from_value::<StatusPage>(settings) {
            Ok(page) => page.problems().remove(0).message,
            Err(error) => error.to_string(),
        };
        has(&found, &[problem]);
    }
}

#[tokio::test]
async fn the_public_learns_nothing_of_an_acknowledgement() {
    let rig = shop(json!({"services": ["db", "shop"]})).await;
    rig.fail("db-1");
    rig.sample();
    let present = rig.view.incidents.present();
    let incident = present.history.incidents().next().unwrap();
    rig.view.incidents.acknowledge((incident, None), "lovelace", "hush").await.unwrap();
    rig.sample();
    for uri in ["/ui/status/", "/ui/status/feed.atom"] {
        let Answered { status, body, .. } = rig.get(uri).await;
        assert!(status == 200 && !body.contains("lovelace") && !body.contains("hush"), "{body}");
    }
}

#[tokio::test]
async fn the_banner_does_not_say_that_all_is_well_above_an_operators_incident() {
    let rig = shop(json!({ "services": ["*"] })).await;
    rig.write_message("", json!({ "kind": "info", "title": "New prices" })).await;
    has(&rig.words().await, &["All services are up"]);
    rig.write_message("", json!({ "kind": "incident", "title": "Card payments fail" })).await;
    let words = rig.words().await;
    assert!(!words.contains("All services are up"), "{words}");
    assert_eq!(words.matches("Card payments fail").count(), 2, "{words}");
    rig.fail("db-1");
    has(&rig.words().await, &["db is down", "Card payments fail"]);
}

#[tokio::test]
async fn other_sites_may_read_the_summary_and_nothing_else() {
    let rig = shop(json!({ "services": ["*"] })).await;
    let summary = "/ui/status/api/v2/summary.json";
    for (uri, expected) in [(summary, true), ("/ui/status/", false), ("/v1/agent/checks", false)] {
        let request = Request::get(uri).header("origin", "https://shop.example");
        let request = request.header("sec-fetch-site", "cross-site").body("".into()).unwrap();
        let answer = answered(rig.router(), request).await;
        let is_allowed =
            answer.headers.get("access-control-allow-origin").is_some_and(|it| it == "*");
        assert_eq!(answer.status == 200 && is_allowed, expected, "{uri}");
    }
}
