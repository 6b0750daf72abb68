//! What an alert says by itself, in the labels and annotations that other people's routes and templates use.

use super::*;

impl Rig {
    fn with_settings(mut self, settings: &AlertingConfig) -> Self {
        self.alerter.rules = Rules::new(settings, ALONE);
        self
    }

    /// The last alert of this name that is sent within so many seconds, as Alertmanager gets it.
    async fn last_posted(&self, name: &str, seconds: u64) -> Value {
        sleep(Duration::from_secs(seconds)).await;
        let sent = self.sent.borrow();
        let alert = sent.iter().rfind(|alert| label(&alert.labels, "alertname") == name).unwrap();
        serde_json::to_value(alert.postable(clock::now(), Duration::ZERO, 0)).unwrap()
    }
}

#[tokio::test(start_paused = true)]
async fn the_summary_follows_the_title_of_the_incident_and_the_description_has_the_cause() {
    let folder = Folder::new();
    let rig = Rig::new(folder.path(), &["a", "b", "c"]);
    rig.run(async {
        for (id, outcome) in [("a", FAILS), ("b", FAILS), ("c", Outcome::Success)] {
            rig.observe(id, outcome);
        }
        let page = &rig.last_posted(alert::CHECK_DOWN, 5).await["annotations"];
        assert_eq!(page["summary"], "2 of 3 instances of web.shop fail: connection refused");
        assert_eq!(
            page["description"],
            "2 of 3 instances of web.shop fail (connection refused). refused"
        );
        assert!(
            page["incident_text"].as_str().unwrap().starts_with("web.shop (a and b)"),
            "{page}"
        );

        rig.observe("c", FAILS);
        let page = rig.last_posted(alert::CHECK_DOWN, 2).await;
        assert_eq!(page["annotations"]["summary"], "web.shop is down: connection refused");
        let ticket = rig.last_posted(alert::TARGET_DOWN, 0).await;
        let summary = "c of web.shop fails its check tcp: connection refused";
        assert_eq!(ticket["annotations"]["summary"], summary);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn common_labels_are_the_service_and_the_instance_unless_the_settings_give_others() {
    for (configured, service) in [(None, "web.shop"), (Some("billing"), "billing")] {
        let labels = configured.map(|value| ("service".to_owned(), value.to_owned()));
        let settings = AlertingConfig {
            labels: labels.into_iter().collect(),
            common_labels: true,
            ..AlertingConfig::default()
        };
        let folder = Folder::new();
        let rig = Rig::new(folder.path(), &["a"]).with_settings(&settings);
        rig.observe("a", FAILS);
        rig.run(async {
            for (name, instance) in [(alert::CHECK_DOWN, "web.shop"), (alert::TARGET_DOWN, "a")] {
                let labels = &rig.last_posted(name, 5).await["labels"];
                assert_eq!([&labels["service"], &labels["instance"]], [service, instance]);
            }
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_page_that_began_without_the_common_labels_goes_on_without_them() {
    let folder = Folder::new();
    let before = Rig::new(folder.path(), &["a"]);
    before.observe("a", FAILS);
    before.run(sleep(Duration::from_secs(5))).await;

    let settings = AlertingConfig { common_labels: true, ..AlertingConfig::default() };
    let rig = Rig::new(folder.path(), &["a"]).with_settings(&settings).restarting(Some(&before));
    rig.observe("a", FAILS);
    rig.run(async {
        let labels = &rig.last_posted(alert::CHECK_DOWN, 70).await["labels"];
        assert!(labels["service_name"] == "web.shop" && labels["service"].is_null(), "{labels}");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn the_length_of_an_outage_includes_the_wait_for_its_page() {
    let folder = Folder::new();
    let rig = Rig::new(folder.path(), &["a"]);
    rig.services.set_notify_after(Duration::from_secs(30));
    rig.run(async {
        for _ in 0..10 {
            rig.observe("a", FAILS);
            sleep(Duration::from_secs(10)).await;
        }
        rig.observe("a", Outcome::Success);
        let end = rig.last_posted(alert::CHECK_DOWN, 100).await;
        // `since` is cut to whole seconds.
        let lasted = end["annotations"]["lasted"].as_str();
        assert!(matches!(lasted, Some("1m40s" | "1m41s" | "1m42s")), "{end}");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn the_length_of_an_outage_has_its_relapses_and_not_the_ticket_before_it() {
    let folder = Folder::new();
    let rig = Rig::new(folder.path(), &["a", "b", "c"]);
    rig.run(async {
        for (id, outcome) in [("a", FAILS), ("b", Outcome::Success), ("c", Outcome::Success)] {
            rig.observe(id, outcome);
        }
        sleep(Duration::from_secs(100)).await;
        for outcome in [FAILS, Outcome::Success, FAILS, Outcome::Success] {
            rig.observe("a", outcome);
            rig.observe("b", outcome);
            sleep(Duration::from_secs(20)).await;
        }
        let end = rig.last_posted(alert::CHECK_DOWN, 100).await;
        let lasted = end["annotations"]["lasted"].as_str();
        assert!(matches!(lasted, Some("1m" | "1m1s" | "1m2s")), "{end}");
    })
    .await;
}

#[test]
fn a_description_mentions_nobody() {
    let template = template::Template::new(&AlertingConfig::default(), "n1", false);
    let kind = template::Kind { name: "Any", severity: "warning" };
    let alert = template.of_daemon(kind, "@here", "<!channel>", clock::now());
    assert_eq!(alert.annotations["summary"], "@\u{200b}here");
    assert_eq!(alert.annotations["description"], "<\u{200b}!channel>.");
}

#[tokio::test(start_paused = true)]
async fn a_setting_leaves_out_the_tickets_of_a_service_that_pages_and_no_others() {
    let settings = AlertingConfig { target_down_with_page: false, ..AlertingConfig::default() };
    let folder = Folder::new();
    let rig = Rig::new(folder.path(), &["a", "b"]).with_settings(&settings);
    rig.run(async {
        rig.observe("a", FAILS);
        rig.observe("b", FAILS);
        assert_eq!(rig.sent_within(10_000).await, "+*");
        rig.observe("b", Outcome::Success);
        assert_eq!(rig.sent_within(80_000).await, "+*", "the page is closing");
        assert_eq!(rig.sent_within(20_000).await, "+a -*");
    })
    .await;
}
