//! Tells the hub of an agent's critical checks, failing paths and silent peers, through the Lease of its node. Without
//! any, nothing is written.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use arcstr::ArcStr;
use k8s_openapi::api::coordination::v1::Lease;
use kube::{
    Api, Client, ResourceExt as _,
    api::{Patch, PatchParams},
};
use serde_json::json;
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until, timeout, timeout_at},
};
use tracing::{info, warn};

mod isolation;
mod notices;
pub mod paths;
mod presence;
#[cfg(test)]
mod tests;

use rollcall_judge::{incident::dependencies, workload::probe::is_unconnected};
use rollcall_model::{Answer, Outcome, Reason, Status, clock};
use rollcall_monitor::{
    checks::{Check, CheckTable, discovered},
    node_report::{
        ANNOTATION, Configured, Coverage, Entry, MAX_COMPONENTS, NodeReport, OWN_NODE, PEER, Path,
        RENEW_EVERY, is_component,
    },
    profiles::{LabelKeys, Profile},
    services::NOTIFY_AFTER,
};
use rollcall_probe::http::reported_components;
use rollcall_runtime::metrics::kubernetes::{Kubernetes as Metrics, LEASES};

use self::{
    isolation::{Outside, is_silence},
    paths::Paths,
    presence::Presence,
};
use crate::annotations::Kind;

/// So many new failures are written at once. After that, and for recoveries, there is this time between two writes,
/// which is that between kubelet's heartbeats.
const BURST: u32 = 3;
const SPACING: Duration = Duration::from_secs(10);

/// Failures within this time share a write.
const GATHER: Duration = Duration::from_millis(250);

const TIMEOUT: Duration = Duration::from_secs(5);

/// For how long a failure may be missing from the Lease, or overdue there, before the agent tells people itself.
const PATIENCE: Duration = Duration::from_secs(60);

/// By the object's UID and the id of the check.
type Entries = BTreeMap<(ArcStr, ArcStr), Entry>;

pub struct Reporter {
    pub client: Client,
    /// The name of the Lease, in the agent's namespace.
    pub lease: String,
    /// That of the one which the hub renews.
    pub hub_lease: Option<String>,
    pub check_table: Arc<CheckTable>,
    pub label_keys: LabelKeys,
    pub metrics: Metrics,
    /// Is less than all while failures do not reach the Lease, or no hub reads it.
    pub coverage: watch::Sender<Coverage>,
}

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Api(#[from] kube::Error),
    #[error("the API server does not answer")]
    Timeout(#[from] tokio::time::error::Elapsed),
}

/// What is known of the Lease, and when it may be used again.
struct Progress {
    /// `None` until it has been read.
    stored: Option<Entries>,
    /// Whether it may have something else, so that it has to be written.
    is_uncertain: bool,
    has_failed: bool,
    written: Option<Instant>,
    /// When a whole burst is allowed again.
    rested: Instant,
    /// Since when it lacks a failure, or cannot be renewed, although the node is not cut off.
    behind: Option<Instant>,
    hub: Presence,
}

impl Progress {
    /// When the next request is due, if the Lease is to have these entries.
    fn due(&self, wanted: &Entries) -> Option<Instant> {
        let now = Instant::now();
        let after = |pause| self.written.map_or(now, |at| at + pause);
        let allowed = self.rested.checked_sub(SPACING * (BURST - 1)).unwrap_or(now);
        let due = match &self.stored {
            _ if self.has_failed => after(SPACING),
            None => now,
            Some(_) if self.behind.is_some() => now,
            Some(stored) if self.is_uncertain || stored.len() > wanted.len() => after(SPACING),
            Some(stored) if stored.is_empty() => return None,
            Some(_) => after(RENEW_EVERY),
        };
        Some(due.max(allowed))
    }
}

impl Reporter {
    /// Never returns. `has_listed` says whether a check that the agent lacks is gone.
    pub async fn run(self, mut paths: Paths, has_listed: impl Fn() -> bool) {
        let mut changes = self.check_table.changes();
        let mut progress = Progress {
            stored: None,
            is_uncertain: false,
            has_failed: false,
            written: None,
            rested: Instant::now(),
            behind: None,
            hub: Presence::new(),
        };
        let mut wanted = Entries::new();
        loop {
            changes.look();
            wanted = self.with_paths(wanted, &mut paths, has_listed()).await;
            let is_stored = |key| progress.stored.as_ref().is_some_and(|it| it.contains_key(key));
            let is_behind = wanted.keys().any(|it| progress.has_failed || !is_stored(it));
            // Its failures then say nothing of the targets, and would reach people only after the hub's story has ended.
            progress.behind.take_if(|_| Outside::of(&self.check_table).is_cut_off());
            progress.behind = is_behind.then(|| progress.behind.unwrap_or_else(Instant::now));
            if wanted.is_empty() {
                progress.hub.forget();
            } else if let Some(name) =
                self.hub_lease.as_ref().filter(|_| !is_behind || progress.has_failed)
            {
                progress.hub.look(&self.client, name).await;
            }
            self.set_coverage(match progress.behind {
                _ if progress.hub.is_away() => Coverage::None,
                Some(since) if since.elapsed() >= PATIENCE => Coverage::KubeletsProbes,
                Some(_) | None => Coverage::All,
            });
            let Some(due) = progress.due(&wanted) else {
                while timeout_at(paths.due(), changes.wait()).await.is_err() && !paths.check().await
                {
                }
                sleep(GATHER).await;
                continue;
            };
            if due <= Instant::now() {
                self.exchange(&mut progress, &mut wanted, &mut paths).await;
            } else {
                // The end of the first lists is no change.
                tokio::select! {
                    () = changes.wait() => sleep(GATHER).await,
                    () = sleep_until(due.min(paths.due()).min(Instant::now() + SPACING)) => {}
                }
            }
        }
    }

    fn set_coverage(&self, coverage: Coverage) {
        if *self.coverage.borrow() == coverage {
            return;
        }
        self.coverage.send_replace(coverage);
        match coverage {
            Coverage::All => info!("This agent leaves its failures to the hub again"),
            Coverage::KubeletsProbes => {
                warn!("Reports do not reach the hub; this agent tells of its failures itself");
            }
            Coverage::None => warn!("No hub runs; this agent tells of its failures itself"),
        }
    }

    /// The critical checks, and the paths that fail. These are reported together with what they may explain.
    async fn with_paths(
        &self,
        mut before: Entries,
        paths: &mut Paths,
        has_listed: bool,
    ) -> Entries {
        before.retain(|key, _| key.0 != OWN_NODE);
        let known: BTreeSet<_> = before.keys().cloned().collect();
        let mut entries = self.survey(before, has_listed);
        if entries.keys().any(|it| !known.contains(it)) {
            paths.hasten();
        }
        paths.check().await;
        // Agents do not answer without a Service either, as when a new network policy denies all ingress.
        let is_moot =
            |path| path == Path::Services && Outside::of(&self.check_table).has_lost_all_peers();
        let failing = paths.entries().filter(|it| !is_moot(it.0));
        entries.extend(failing.map(|(_, it)| ((it.uid.clone(), it.check.clone()), it)));
        entries
    }

    /// The critical checks. Those that were so `before` stay until they have a verdict from this process.
    fn survey(&self, mut before: Entries, has_listed: bool) -> Entries {
        let (mut entries, mut visit) = (Entries::new(), self.check_table.visit());
        while visit.advance(|instance| {
            let (meta, id) = (instance.meta(), instance.id().shared());
            if let Some(node) = meta.get(discovered::PEER_NODE) {
                let key = (ArcStr::from(PEER), node.clone());
                let known = before.remove(&key);
                let silence =
                    instance.checks().first().and_then(|check| silence(node, check, known));
                entries.extend(silence.map(|entry| (key, entry)));
                return;
            }
            let has_entrance = [Kind::Ingress, Kind::HttpRoute, Kind::GrpcRoute]
                .iter()
                .any(|kind| meta.get(discovered::KIND).is_some_and(|own| own == kind.as_str()));
            let size = meta.get(discovered::SHARED_INSTANCES).and_then(|it| it.parse().ok());
            let Some(uid) = discovered::object_uid(meta).or(size.map(|_| &id)) else { return };
            let configured = |check: &Check| {
                Some(Configured {
                    instances: size?,
                    service: instance.service().shared(),
                    interval: check
                        .definition
                        .schedule
                        .interval
                        .as_millis()
                        .try_into()
                        .unwrap_or(u32::MAX),
                    tags: instance.tags().to_vec(),
                    depends_on: meta.get(dependencies::KEY).map(ToString::to_string),
                    notify_after: meta.get(NOTIFY_AFTER).map(ToString::to_string),
                    profile: Profile::of(meta, &self.label_keys),
                })
            };
            // What keeps the agent from one port of a pod that works may refuse it at another.
            let graces = self.check_table.graces();
            let is_stopped = || instance.checks().iter().any(|it| graces.is_unreachable(it));
            let is_explained = |it: &Entry| {
                it.reason.as_deref().and_then(Reason::named).is_some_and(is_unconnected)
                    && !it.has_passed
                    && is_stopped()
            };
            for check in instance.checks() {
                let key = (uid.clone(), check.definition.id.shared());
                let entry = entry(uid, check, before.remove(&key)).filter(|it| !is_explained(it));
                let Some(mut entry) = entry else { continue };
                entry.configured = configured(check);
                if has_entrance {
                    let attempts = check.slot.attempts();
                    let met = attempts.iter().rev().find_map(|attempt| attempt.peer);
                    entry.address = met.or(entry.address);
                }
                entries.insert(key, entry);
            }
        }) {}
        entries.extend(before.into_iter().filter(|_| !has_listed));
        entries
    }

    /// Reads the Lease if that has not been done, and otherwise writes it.
    async fn exchange(&self, progress: &mut Progress, wanted: &mut Entries, paths: &mut Paths) {
        let (api, began) = (Api::<Lease>::default_namespaced(self.client.clone()), Instant::now());
        let is_write = progress.stored.is_some();
        let result = if is_write {
            let result = self.write(&api, wanted).await;
            let label = if result.is_ok() { "success" } else { "failure" };
            self.metrics.report_writes.with_label_values(&[label]).inc();
            progress.rested = progress.rested.max(began) + SPACING;
            result.map(|()| (wanted.clone(), false))
        } else {
            self.read(&api).await.inspect(|(found, _)| {
                paths.adopt(found.values());
                wanted.extend(found.clone());
            })
        };
        let is_refused = matches!(&result, Err(Error::Api(kube::Error::Api(it))) if it.code == 403);
        if is_refused || result.is_ok() {
            self.metrics.set_forbidden(LEASES, is_refused);
        }
        if is_write || result.is_err() {
            progress.written = Some(began);
        }
        let has_failed = std::mem::replace(&mut progress.has_failed, result.is_err());
        match result {
            Ok((stored, is_uncertain)) => {
                (progress.stored, progress.is_uncertain) = (Some(stored), is_uncertain);
            }
            // The hub has yet to create it.
            Err(Error::Api(kube::Error::Api(status))) if status.code == 404 && !is_write => {
                (progress.stored, progress.has_failed) = (Some(Entries::new()), false);
            }
            Err(_) if has_failed => {}
            Err(error) => warn!(lease = self.lease, %error, "Cannot report to the hub; will retry"),
        }
    }

    /// What an earlier agent of this node has left, and whether there is anything else.
    async fn read(&self, api: &Api<Lease>) -> Result<(Entries, bool), Error> {
        let lease = timeout(TIMEOUT, Box::pin(api.get(&self.lease))).await??;
        let Some(text) = lease.annotations().get(ANNOTATION) else { return Ok(Default::default()) };
        let report = NodeReport::parse(text).ok().filter(|it| !it.is_old(clock::now().millis()));
        let entries = report.into_iter().flat_map(|it| it.critical);
        Ok((entries.map(|it| ((it.uid.clone(), it.check.clone()), it)).collect(), true))
    }

    async fn write(&self, api: &Api<Lease>, entries: &Entries) -> Result<(), Error> {
        let (at, critical) = (clock::now().millis(), entries.values().cloned().collect());
        let text = (!entries.is_empty()).then(|| NodeReport { at, critical }.into_text());
        let patch = Patch::Merge(json!({ "metadata": { "annotations": { ANNOTATION: text } } }));
        let params = PatchParams::default();
        timeout(TIMEOUT, Box::pin(api.patch(&self.lease, &params, &patch))).await??;
        Ok(())
    }
}

fn entry(uid: &ArcStr, check: &Check, before: Option<Entry>) -> Option<Entry> {
    let stats = check.slot.read_numbers();
    match (stats.status, stats.last_outcome) {
        (Status::Critical, Some(Outcome::Failure(reason))) if stats.probes > 0 => Some(Entry {
            uid: uid.clone(),
            check: check.definition.id.shared(),
            since: before
                .as_ref()
                .map_or(stats.changed.unwrap_or_else(clock::now).millis(), |it| it.since),
            reason: Some(reason.as_str().into()),
            code: if let Answer::Http(code) = stats.answer { Some(code) } else { None },
            has_passed: stats.last_success.is_some() || before.is_some_and(|it| it.has_passed),
            components: components(check),
            address: None,
            configured: None,
        }),
        (Status::Critical | Status::Unknown, _) => before,
        (Status::Passing | Status::Warning, _) if stats.probes == stats.inconclusive => before,
        (Status::Passing | Status::Warning | Status::Maintenance, _) => None,
    }
}

/// The entry for a peer that used to answer, and has fallen silent. That shows a dead node long before Kubernetes does. A
/// peer that refuses connections is only being restarted.
fn silence(node: &ArcStr, check: &Check, before: Option<Entry>) -> Option<Entry> {
    let found = entry(&PEER.into(), check, before)?;
    let is_silent = found.reason.as_deref().and_then(Reason::named).is_some_and(is_silence);
    (is_silent && found.has_passed).then(|| Entry { check: node.clone(), ..found })
}

/// The names of those that the last response has called failing.
fn components(check: &Check) -> Vec<ArcStr> {
    let (protocol, stats) = (check.definition.probe.probe_type(), check.slot.read());
    let all = reported_components(protocol.as_str(), stats.detail.as_deref().unwrap_or_default());
    let names = all.into_iter().map(|it| it.0).filter(|it| is_component(it));
    names.take(MAX_COMPONENTS).map(ArcStr::from).collect()
}
