//! Which namespaces the hub judges, and what their annotations do.

use std::io::ErrorKind;

use tokio::time::timeout;

use rollcall_monitor::checks::{CommandSenders, checkpoint::Checkpoint};
use rollcall_runtime::metrics::Daemon;

use super::{cluster::Cluster, *};
use crate::tests::api::{self, Answer, QUIET};

const WEB: &[&str] = &["web.shop"];

#[test]
fn a_namespace_that_ceases_to_be_selected_leaves_without_a_page() {
    for kind in ["ReplicaSet", "PodSet"] {
        let mut cluster = Cluster::of(1);
        cluster.config.namespace_selector = "env=prod".into();
        cluster.pod("web-0")["metadata"]["ownerReferences"][0]["kind"] = kind.into();
        cluster.deployments.retain(|_, _| kind == "ReplicaSet");
        cluster.set_namespace(&json!({}), &[]).expose("web", "web").stays(&[], 5);
        cluster
            .fail("web-0", "deep", &json!({}))
            .until(&[if kind == "PodSet" { "web-5d.shop" } else { "web.shop" }], 5)
            .unwrap();
        assert_eq!(cluster.work().len(), 4);
        cluster.namespace = None;
        assert_eq!(cluster.stays(&[], 99).work(), []);
        assert_eq!(["web.shop", "web.shop.svc"].map(|it| cluster.reports_of(it)), [0, 0]);
    }
}

#[test]
fn namespaces_are_chosen_by_patterns() {
    for (chosen, excluded, count) in [("sh*", "x", 1), ("sh?", "x", 0), ("*", "*op", 0)] {
        let mut cluster = Cluster::of(1);
        cluster.config.namespaces = vec![chosen.into()];
        cluster.config.exclude_namespaces = vec![excluded.into()];
        assert_eq!(cluster.wait(1).reports_of("web.shop"), count, "{chosen} {excluded}");
    }
}

#[test]
fn what_opts_in_is_watched_although_its_namespace_opts_out() {
    let mut cluster = Cluster::of(1);
    cluster.expose("web", "web").wait(1).ingresses.clear();
    cluster.services.get_mut("web").unwrap()["metadata"]["annotations"] = json!({});
    cluster.pod("web-0")["metadata"]["annotations"] = json!({});
    cluster.set_namespace(&json!({}), &[("probe", "false")]);
    assert_eq!(cluster.wait(1).reports_of("web.shop"), 0);
    cluster.deployments.get_mut("web").unwrap()["metadata"]["annotations"] =
        json!({ "rollcall.dev/probe": "true" });
    cluster.wait(1).services.get_mut("web").unwrap()["spec"]["selector"]["app"] = "typo".into();
    assert!(cluster.stays(&[], 60).set_ready("web-0", false).until(WEB, 60).is_some());
}

#[test]
fn a_namespace_that_opts_in_makes_no_target_and_lets_no_bare_pod_page() {
    let mut cluster = Cluster::of(1);
    cluster.config.pods = Pods::Annotated;
    cluster.expose("web", "web").deploy("bare", 1).deployments.remove("bare");
    for object in [&mut cluster.pods, &mut cluster.services, &mut cluster.ingresses]
        .into_iter()
        .flat_map(|it| it.values_mut())
    {
        object["metadata"]["annotations"] = json!({});
    }
    cluster.pod("bare-0")["metadata"]["ownerReferences"] = json!([]);
    assert_eq!(cluster.wait(1).reports_of("web.shop"), 0);
    cluster.set_namespace(&json!({}), &[("probe", "true")]).wait(1);
    cluster.set_ready("bare-0", false).set_ready("web-0", false).until(WEB, 60).unwrap();
    assert_eq!(cluster.stays(WEB, 99).work(), []);
}

#[test]
fn the_maintenance_of_a_namespace_covers_its_pods_unless_they_have_their_own() {
    let mut cluster = Cluster::of(1);
    cluster.set_namespace(&json!({}), &[("maintenance-until", &ago(-999))]);
    cluster.fail("web-0", "deep", &json!({})).stays(&[], 99);
    cluster.pod("web-0")["metadata"]["annotations"]["rollcall.dev/maintenance-until"] =
        ago(1).into();
    assert!(cluster.until(WEB, 9).is_some());
}

#[test]
fn the_hub_waits_for_a_further_probe_at_the_interval_of_the_namespace() {
    let mut cluster = Cluster::of(1);
    cluster.set_namespace(&json!({}), &[("interval", "30s")]);
    cluster.fail("web-0", "deep", &json!({ "reason": "timeout_response" }));
    assert_eq!(cluster.until(WEB, 99), Some(40));
}

#[tokio::test(start_paused = true)]
async fn it_judges_once_namespaces_are_read_or_are_refused_and_not_needed() {
    let (listed, silent) = (Answer::Page(Vec::new(), ""), Answer::Error(ErrorKind::TimedOut));
    for (selector, answer, expected) in [
        ("", listed.clone(), (true, false)),
        ("", Answer::Refusal(403, None), (true, false)),
        ("", silent, (false, false)),
        ("env=prod", listed.clone(), (true, false)),
        ("env=prod", Answer::Refusal(403, None), (false, true)),
        ("env=(", Answer::Refusal(400, None), (false, false)),
    ] {
        let listed = listed.clone();
        let (client, _) = api::serve(move |url| match url {
            _ if url.contains("watch=true") => QUIET,
            _ if url.starts_with("/api/v1/namespaces?") => answer.clone(),
            _ => listed.clone(),
        });
        let senders = CommandSenders::probed(tokio::sync::mpsc::channel(1).0);
        let check_table = Arc::new(CheckTable::new(Checkpoint::default(), senders));
        let hub = Hub {
            config: Config { namespace_selector: selector.into(), ..Config::default() },
            own: HubConfig::default(),
            client,
            metrics: Metrics::register_for_hub(&Daemon::new()),
            published: Handle::new(Arc::clone(&check_table)),
            check_table,
            verdicts: Arc::default(),
            contact: watch::channel(Contact::default()).1,
            subjects: watch::Sender::default(),
            listed: watch::channel(true).1,
        };
        let (caches, watches) = Caches::watch(&hub, watch::channel(Plan::new()).1);
        timeout(Duration::from_secs(5), watches).await.unwrap_err();
        let CacheState { is_current, refusal } = caches.state();
        assert_eq!((is_current, refusal.is_some()), expected, "{selector}");
    }
}
