//! Passes an agent's notices on to the hub, so that a certificate which many agents see is told once.
//!
//! They are written only when they change. The Lease goes with its node, so they need no renewal.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use k8s_openapi::api::coordination::v1::Lease;
use kube::{
    Api, Client, ResourceExt as _,
    api::{Patch, PatchParams},
};
use serde_json::json;
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};
use tracing::warn;

use rollcall_model::compact::Pairs;
use rollcall_monitor::{
    checks::{CheckTable, discovered},
    notices::{ANNOTATION, Latest, MAX_SIZE, Notice, Notices, Symptom, Topic},
    profiles::{LabelKeys, Profile},
};

use super::{Error, Reporter, SPACING, TIMEOUT};

/// How long a notice stays after its end. Its target may have moved to an agent that has yet to probe it.
const LINGER: Duration = Duration::from_secs(300);

/// The pause after a failure.
const RETRY: Duration = Duration::from_secs(60);

/// Most services that are named for one notice.
const MAX_SERVICES: usize = 10;

/// What the Lease is to have, each with since when it is over.
type Listed = BTreeMap<Topic, (Notice, Option<Instant>)>;

impl Reporter {
    /// Never returns.
    pub fn pass_on_notices(
        &self,
        latest: watch::Receiver<Latest>,
    ) -> impl Future<Output = ()> + use<> {
        let (check_table, keys) = (Arc::clone(&self.check_table), self.label_keys.clone());
        run(self.client.clone(), self.lease.clone(), latest, move |it| {
            labels_for_hub(&check_table, &keys, it)
        })
    }
}

/// The labels of a service, unless it is an object of the cluster, whose labels the hub has.
fn labels_for_hub(check_table: &CheckTable, keys: &LabelKeys, service: &str) -> Pairs {
    let instances = check_table.service(service);
    let own = instances
        .iter()
        .map(|it| &*it.instance.meta)
        .filter(|it| discovered::object_uid(it).is_none());
    Profile::of_all(own, keys).unwrap_or_default().labels
}

/// `labels` gives those that the hub needs for a service. Never returns.
pub(super) async fn run(
    client: Client,
    lease: String,
    mut latest: watch::Receiver<Latest>,
    labels: impl Fn(&str) -> Pairs,
) {
    let api = Api::<Lease>::default_namespaced(client);
    let (mut stored, mut listed, mut has_failed) = (None, Listed::new(), false);
    loop {
        let Some(notices) = latest.borrow_and_update().clone() else {
            changed(&mut latest).await;
            continue;
        };
        let mut notices = Notices::clone(&notices);
        for notice in notices.due.values_mut() {
            let each = notice.services.iter().take(MAX_SERVICES).map(|it| (it.clone(), labels(it)));
            notice.labels = each.filter(|(_, labels)| !labels.is_empty()).collect();
        }
        let result = exchange((&api, &lease), &notices, &mut listed, &mut stored).await;
        if let (Err(error), false) = (&result, has_failed) {
            warn!(lease, %error, "Cannot pass notices on to the hub; will retry");
        }
        has_failed = result.is_err();
        sleep(if has_failed { RETRY } else { SPACING }).await;
        if !has_failed && listed.values().all(|(_, ended)| ended.is_none()) {
            changed(&mut latest).await;
        }
    }
}

async fn changed(latest: &mut watch::Receiver<Latest>) {
    if latest.changed().await.is_err() {
        std::future::pending::<()>().await;
    }
}

/// `stored` is the text of the Lease, which is empty without notices, and `None` until it has been read.
async fn exchange(
    (api, name): (&Api<Lease>, &str),
    notices: &Notices,
    listed: &mut Listed,
    stored: &mut Option<String>,
) -> Result<(), Error> {
    if stored.is_none() {
        let lease = timeout(TIMEOUT, Box::pin(api.get_opt(name))).await??;
        let text = lease.and_then(|it| it.annotations().get(ANNOTATION).cloned());
        let text = stored.insert(text.unwrap_or_default());
        let earlier: Vec<Notice> = serde_json::from_str(text).unwrap_or_default();
        listed.extend(earlier.into_iter().map(|it| (it.topic.clone(), (it, None))));
    }
    listed.retain(|topic, (notice, ended)| {
        let is_over = !notices.may_last(topic, notice.services.iter());
        *ended = is_over.then(|| ended.unwrap_or_else(Instant::now));
        // A blind spot is this agent's own, and does not move.
        ended.is_none_or(|ended| ended.elapsed() < LINGER && !notice.is_blind_spot)
    });
    listed.extend(notices.due.iter().map(|(topic, it)| (topic.clone(), (it.clone(), None))));
    let text = text(listed);
    if stored.as_ref() != Some(&text) {
        let value = Some(&text).filter(|it| !it.is_empty());
        let patch = Patch::Merge(json!({ "metadata": { "annotations": { ANNOTATION: value } } }));
        timeout(TIMEOUT, Box::pin(api.patch(name, &PatchParams::default(), &patch))).await??;
        *stored = Some(text);
    }
    Ok(())
}

/// As many as fit, beginning with the certificates that expire first.
pub(super) fn text(listed: &Listed) -> String {
    let (mut shown, mut size) = (Vec::new(), "[]".len());
    for (notice, _) in listed.values() {
        // A hub of an earlier release would say that the service of a warning has no result. The topic names it too.
        let named = if notice.topic.warned().is_some() { 0 } else { MAX_SERVICES };
        let services = notice.services.iter().take(named).cloned().collect();
        // Many operators may read Leases, so they get an address, but no output of a probe.
        let is_address = matches!(notice.topic, Topic::Certificate(_));
        let example = if is_address { notice.example.clone() } else { String::new() };
        let symptom = notice.symptom.as_ref().map(Symptom::without_output);
        let short = json!(Notice { services, example, symptom, ..notice.clone() });
        size += short.to_string().len() + ",".len();
        if size > MAX_SIZE {
            break;
        }
        shown.push(short);
    }
    if shown.is_empty() { String::new() } else { json!(shown).to_string() }
}
