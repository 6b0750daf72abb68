//! What a watch makes of lists that break off.

use futures_util::stream;
use k8s_openapi::api::core::v1::Pod;
use kube::{ResourceExt as _, runtime::watcher::Event};
use tokio::sync::watch;

use super::*;
use crate::{
    runtime::metrics::{Daemon, kubernetes::Kubernetes},
    source::{
        SourceId,
        kubernetes::watch::{Cache, Watch},
    },
};

#[tokio::test]
async fn only_a_complete_list_replaces_the_last() {
    let pod = |name: &str| object::<Pod>(json!({ "metadata": { "name": name } }), &json!({}));
    let metrics = Kubernetes::register(&Daemon::new());
    let (cache, mut reader) = watch::channel(Cache::default());
    let summarise = |pod: &Pod| Some(pod.name_any());
    let watch = Watch { source: SourceId("test"), summarise, cache, metrics: &metrics };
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
