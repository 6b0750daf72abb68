//! What Namespaces do to the instances of an agent, in paused time.

use std::{collections::BTreeSet, io::ErrorKind, time::Duration};

use prometheus::core::Collector as _;
use tokio::{
    sync::watch,
    time::{Instant, timeout},
};

use rollcall_monitor::{
    checks::discovered::MAINTENANCE_UNTIL, node_report::Coverage, profiles::Profile,
};
use rollcall_runtime::metrics::{Daemon, kubernetes::Kubernetes};
use rollcall_source::{
    feed::Source as _,
    kubernetes::{PODS, Pods, SERVICES},
};

use super::{
    api::{Answer, QUIET},
    *,
};
use crate::discovery::Discovery;

struct Found {
    /// The instances of the pods and of the Services, if they have been listed.
    lists: [Option<Vec<Discovered>>; 2],
    metrics: Kubernetes,
    requests: Vec<String>,
}

impl Found {
    fn counts(&self) -> [Option<usize>; 2] {
        self.lists.each_ref().map(|it| it.as_ref().map(Vec::len))
    }

    fn first(&self) -> [Option<&Discovered>; 2] {
        self.lists.each_ref().map(|it| it.as_ref().unwrap().first())
    }
}

fn shop(labels: &Value, annotations: &[(&str, &str)]) -> Value {
    let metadata = json!({ "name": "shop", "resourceVersion": "8", "labels": labels });
    object(json!({ "metadata": metadata }), &annotated(annotations))
}

fn page(item: Value) -> Answer {
    Answer::Page(vec![item], "")
}

/// What the only agent has after ten seconds. Its pod and a probed Service have the `own` patch. The list of Namespaces
/// is `first`, and their watch has the `event` after five seconds.
async fn after(
    config: Config,
    own: &Value,
    first: Answer,
    mut event: Option<(&'static str, Value)>,
) -> Found {
    let spec = json!({ "clusterIP": "10.96.0.7", "ports": [{ "port": 80 }] });
    let metadata = json!({ "name": "web", "namespace": "shop", "uid": "2" });
    let service =
        object(json!({ "metadata": metadata, "spec": spec }), &annotated(&[("probe", "true")]));
    let (service, pod): (Value, _) = (object(service, own), json!(pods::whole(own)));
    let agent = json!(pods::whole(
        &json!({ "spec": { "nodeName": "a" }, "status": { "conditions": [{ "type": "Ready", "status": "True" }] } })
    ));
    let (began, selector) =
        (Instant::now(), format!("labelSelector={}&", config.namespace_selector));
    let (client, log) = api::serve(move |url| {
        let is_watch = url.contains("watch=true");
        match url.split('?').next().unwrap() {
            "/api/v1/namespaces" if !is_watch => {
                assert!(format!("{url}&").contains(&selector), "{url}");
                first.clone()
            }
            "/api/v1/namespaces" if began.elapsed().as_secs() < 5 => Answer::Cut(String::new()),
            "/api/v1/namespaces" => event.take().map_or(QUIET, |(kind, it)| {
                Answer::Open(format!("{}\n", json!({ "type": kind, "object": it })))
            }),
            _ if is_watch => QUIET,
            "/api/v1/pods" => page(pod.clone()),
            "/api/v1/services" => page(service.clone()),
            "/api/v1/namespaces/rollcall/pods" => page(agent.clone()),
            _ => Answer::Page(Vec::new(), ""),
        }
    });
    let metrics = Kubernetes::register(&Daemon::new());
    let mut discovery = Discovery {
        config,
        client,
        node: "a".into(),
        peer_port: None,
        metrics: metrics.clone(),
        sharding: watch::Sender::default(),
        gated: watch::Sender::default(),
        coverage: watch::channel(Coverage::None).1,
        deleted: watch::channel(BTreeSet::new()).1,
        lists: Vec::new(),
    };
    let mut sources = [PODS, SERVICES].map(|it| discovery.source(it));
    let mut run = Box::pin(discovery.run());
    timeout(Duration::from_secs(10), &mut run).await.unwrap_err();
    let mut lists = [None, None];
    for (source, list) in sources.iter_mut().zip(&mut lists) {
        let listed = timeout(Duration::ZERO, source.changed()).await;
        *list = listed.ok().map(|()| source.instances(&()));
    }
    Found { lists, metrics, requests: log.lock().unwrap().clone() }
}

fn selective() -> Config {
    Config { namespace_selector: "env in (prod)".into(), ..config() }
}

#[tokio::test(start_paused = true)]
async fn objects_take_from_their_namespace_what_they_do_not_say_themselves() {
    let mut own = annotated(&[("timeout", "3s"), ("description", "Sells")]);
    own["metadata"]["labels"] = json!({ "example.org/team": "web" });
    let defaults = [
        ("interval", "1m"),
        ("timeout", "9s"),
        ("failures-before-critical", "5"),
        ("success-before-passing", "2"),
        ("description", "All of it"),
        ("runbook-url", "https://wiki.test/shop"),
        ("severity", "warning"),
        ("maintenance-until", "2030-01-01T00:00:00Z"),
    ];
    let changed = shop(&json!({ "example.org/team": "all", "env": "dev" }), &defaults);
    let found =
        after(labelling(), &own, page(shop(&json!({}), &[])), Some(("MODIFIED", changed))).await;
    let expected = [["app http 10.244.1.5:8080 1m/3s 5/2"], ["80 tcp 10.96.0.7:80 1m/3s 5/2"]];
    assert_eq!(found.first().map(checks), expected);
    let metas = found.first().map(|it| &it.unwrap().registration.instance.meta);
    let profile = Profile {
        labels: [("env".into(), "dev".into()), ("team".into(), "web".into())].into(),
        description: Some("Sells".into()),
        runbook_url: Some("https://wiki.test/shop".into()),
        never_pages: true,
    };
    assert_eq!(
        metas.map(|it| Profile::of(it, &labelling().label_keys)),
        [profile.clone(), profile]
    );
    assert_eq!(metas.map(|it| it.contains_key(MAINTENANCE_UNTIL)), [true, false]);
    assert_eq!(found.requests.iter().filter(|it| it.contains("services list")).count(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_new_profile_changes_only_the_metadata() {
    let plain = || page(shop(&json!({}), &[]));
    let changed = shop(&json!({ "env": "dev" }), &[("description", "Sells")]);
    let before = after(labelling(), &json!({}), plain(), None).await;
    let later = after(labelling(), &json!({}), plain(), Some(("MODIFIED", changed))).await;
    for (before, later) in before.first().into_iter().zip(later.first()) {
        let (before, mut later) = (before.unwrap(), later.unwrap().clone());
        let [old, new] =
            [before, &later].map(|it| std::sync::Arc::clone(&it.registration.instance.meta));
        assert_eq!(new.len(), old.len() + 2);
        later.registration.instance.meta = old;
        assert_eq!(*before, later);
    }
}

#[tokio::test(start_paused = true)]
async fn a_namespace_opts_its_pods_in_or_out() {
    for (pods, default, own, count) in [
        (Pods::All, "false", None, 0),
        (Pods::All, "false", Some("true"), 1),
        (Pods::Annotated, "true", None, 1),
        (Pods::Annotated, "true", Some("false"), 0),
    ] {
        let own = annotated(own.map(|it| ("probe", it)).as_slice());
        let list = page(shop(&json!({}), &[("probe", default)]));
        let found = after(Config { pods, ..config() }, &own, list, None).await;
        assert_eq!(found.counts()[0], Some(count), "{default} {own}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_selection_follows_the_namespaces() {
    let (prod, none) = (shop(&json!({ "env": "prod" }), &[]), Answer::Page(Vec::new(), ""));
    for (first, event, count) in [
        (none.clone(), None, 0),
        (none, Some(("ADDED", prod.clone())), 1),
        (page(prod.clone()), Some(("DELETED", prod)), 0),
    ] {
        assert_eq!(after(selective(), &json!({}), first, event).await.counts(), [Some(count); 2]);
    }
}

#[tokio::test(start_paused = true)]
async fn nothing_is_listed_until_namespaces_are_read_or_are_refused_and_not_needed() {
    for (config, answer, count, forbidden) in [
        (config(), Answer::Refusal(403, None), Some(1), 0),
        (config(), Answer::Error(ErrorKind::TimedOut), None, 0),
        (selective(), Answer::Refusal(403, None), None, 1),
        (selective(), Answer::Refusal(400, None), None, 0),
    ] {
        let found = after(config, &json!({}), answer, None).await;
        assert_eq!(found.counts(), [count; 2]);
        assert_eq!(found.metrics.forbidden.collect()[0].get_metric().len(), forbidden);
    }
}

#[tokio::test(start_paused = true)]
async fn an_invalid_annotation_of_a_namespace_is_reported_once() {
    let invalid =
        [("probe.http", ":80/"), ("severity", "low"), ("runbook-url", "wiki"), ("interval", "1m")];
    let found = after(config(), &json!({}), page(shop(&json!({}), &invalid)), None).await;
    assert_eq!(checks(found.first()[0]), ["app http 10.244.1.5:8080 1m/1s 3/1"]);
    let gauge = &found.metrics.invalid_annotations;
    assert_eq!(gauge.collect()[0].get_metric().len(), 1);
    assert_eq!(gauge.with_label_values(&["shop", "Namespace", "shop"]).get(), 3);
    assert_eq!(found.requests.iter().filter(|it| it.contains(" events ")).count(), 1);
}
