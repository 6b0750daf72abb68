//! What a watch makes of lists that break off, and of a server that is busy or away.

use std::{io::ErrorKind, time::Duration};

use futures_util::stream;
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt as _, runtime::watcher::Event};
use tokio::time::timeout;

use rollcall_runtime::metrics::{Daemon, kubernetes::Kubernetes};
use rollcall_source::SourceId;

use super::{
    api::{Answer, QUIET},
    *,
};
use crate::watch::Watch;

#[tokio::test]
async fn only_a_complete_list_replaces_the_last() {
    let pod = |name: &str| object::<Pod>(json!({ "metadata": { "name": name } }), &json!({}));
    let metrics = Kubernetes::register(&Daemon::new());
    let summarise = |pod: &Pod| Some(pod.name_any());
    let (mut reader, watch) = Watch::new(SourceId("test"), summarise, &metrics);
    let mut after = async |events: Vec<Event<Pod>>| {
        let events = events.into_iter().map(Ok).chain([Err("lost")]);
        assert_eq!(watch.follow(stream::iter(events)).await, Some("lost"));
        let list = reader.borrow_and_update().list();
        list.map(|names| names.iter().map(|name| name.as_str()).collect::<String>())
    };
    let listed = |name| Event::InitApply(pod(name));
    assert_eq!(after(vec![Event::Init, listed("a")]).await, None);
    let events =
        vec![Event::Init, listed("a"), listed("b"), Event::InitDone, Event::Apply(pod("c"))];
    assert_eq!(after(events).await.unwrap(), "abc");
    assert_eq!(after(vec![Event::Init, listed("d")]).await.unwrap(), "abc");
    let events =
        vec![Event::Init, listed("b"), listed("d"), Event::InitDone, Event::Delete(pod("d"))];
    assert_eq!(after(events).await.unwrap(), "b");
}

/// What a watch has come to.
#[derive(Debug)]
struct Seen {
    /// The requests without their times, and those times.
    requests: (Vec<String>, Vec<u64>),
    names: Option<String>,
    is_up: bool,
    failures: u64,
}

fn pod(name: &str) -> Value {
    json!({ "metadata": { "name": name, "resourceVersion": "8" } })
}

fn event(kind: &str, object: &Value) -> String {
    format!("{}\n", json!({ "type": kind, "object": object }))
}

/// Follows a server that gives these answers, the last for ever.
async fn against(answers: Vec<Answer>, seconds: u64) -> Seen {
    let mut answers =
        answers.clone().into_iter().chain(answers.last().cloned().into_iter().cycle());
    let (client, log) = api::serve(move |_| answers.next().unwrap());
    let metrics = Kubernetes::register(&Daemon::new());
    let summarise = |pod: &Pod| Some(pod.name_any());
    let (reader, watch) = Watch::new(SourceId("test"), summarise, &metrics);
    let run =
        Box::pin(watch.run(&client, Api::<Pod>::all, kube::runtime::watcher::Config::default()));
    timeout(Duration::from_secs(seconds), run).await.unwrap_err();
    let split = |line: &String| {
        let (second, request) = line.split_once(" pods ").unwrap();
        (request.to_owned(), second.parse::<u64>().unwrap())
    };
    let names = reader.borrow().list();
    Seen {
        requests: log.lock().unwrap().iter().map(split).unzip(),
        names: names.map(|names| names.iter().map(|name| name.as_str()).collect()),
        is_up: metrics.discovery_up.with_label_values(&["test"]).get() == 1,
        failures: metrics.daemon.discovery_refreshes.with_label_values(&["test", "failure"]).get(),
    }
}

#[tokio::test(start_paused = true)]
async fn a_list_goes_on_at_the_page_that_was_refused_or_broke_off() {
    for (trouble, wait) in [
        (Answer::Refusal(429, Some(4)), 4),
        (Answer::Refusal(429, None), 1),
        (Answer::Refusal(503, Some(2)), 2),
        (Answer::Error(ErrorKind::ConnectionReset), 1),
        (Answer::Cut("{".to_owned()), 1),
    ] {
        let pages = [Answer::Page(vec![pod("a")], "b"), Answer::Page(vec![pod("b")], "")];
        let [first, last] = pages;
        let seen = against(vec![first, trouble, last, QUIET], 20).await;
        assert_eq!(seen.requests.0, ["list -", "list b", "list b", "watch 7"]);
        assert_eq!(seen.requests.1, [0, 0, wait, wait]);
        assert_eq!((seen.names.as_deref(), seen.is_up, seen.failures), (Some("ab"), true, 0));
    }
}

#[tokio::test(start_paused = true)]
async fn a_watch_is_resumed_from_its_last_version() {
    for (trouble, failures) in [
        (Answer::Cut(String::new()), 0),
        (Answer::Refusal(429, Some(1)), 0),
        (Answer::Error(ErrorKind::ConnectionRefused), 1),
    ] {
        let added = Answer::Cut(event("ADDED", &pod("b")));
        let seen = against(vec![Answer::Page(vec![pod("a")], ""), added, trouble, QUIET], 20).await;
        assert_eq!(seen.requests.0, ["list -", "watch 7", "watch 8", "watch 8"]);
        assert_eq!(
            (seen.names.as_deref(), seen.is_up, seen.failures),
            (Some("ab"), true, failures)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_version_that_the_server_does_not_have_takes_a_new_list() {
    let error = |code: u16| Answer::Open(event("ERROR", &json!({ "code": code })));
    for (trouble, failures) in [(error(410), 0), (Answer::Refusal(410, None), 0), (error(504), 1)] {
        let page = |name| Answer::Page(vec![pod(name)], "");
        let seen = against(vec![page("a"), trouble, page("b"), QUIET], 20).await;
        assert_eq!(seen.requests.0, ["list -", "watch 7", "list -", "watch 7"]);
        assert_eq!((seen.names.as_deref(), seen.is_up, seen.failures), (Some("b"), true, failures));
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_that_stays_busy_or_away_is_reported_and_its_list_kept() {
    for (trouble, seconds) in
        [(Answer::Refusal(429, Some(1)), 45), (Answer::Error(ErrorKind::ConnectionRefused), 1)]
    {
        let seen = against(vec![Answer::Page(vec![pod("a")], ""), trouble], seconds).await;
        assert_eq!((seen.names.as_deref(), seen.is_up), (Some("a"), false));
    }
}

#[tokio::test(start_paused = true)]
async fn a_hub_asks_a_server_that_is_away_every_five_seconds() {
    let (client, log) = api::serve(|_| Answer::Error(ErrorKind::ConnectionRefused));
    let metrics = Kubernetes::register(&Daemon::new());
    let (_reader, watch) = Watch::of_hub(SourceId("test"), |_: &Pod| Some(()), &metrics);
    let run = watch.run(&client, Api::<Pod>::all, kube::runtime::watcher::Config::default());
    timeout(Duration::from_secs(302), Box::pin(run)).await.unwrap_err();
    assert_eq!(log.lock().unwrap().len(), 61);
}
