//! The election among the replicas of a hub, on a Lease.
//!
//! A Lease counts as expired when it has been seen unchanged for its duration, so no two clocks are compared. A leader
//! counts from before its renewal, and stops sending well before that time is over.

use std::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use futures_util::future::join_all;
use k8s_openapi::{
    api::{
        coordination::v1::{Lease, LeaseSpec},
        core::v1::Pod,
    },
    apimachinery::pkg::apis::meta::v1::MicroTime,
};
use kube::{
    Api, Client, ResourceExt as _,
    api::{ObjectMeta, PostParams},
    runtime::watcher,
};
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};
use tracing::{info, warn};

use rollcall_model::clock::{self, Timestamp};
use rollcall_monitor::hub::{Hub, Role};
use rollcall_outbound::http::Fence;
use rollcall_runtime::metrics::kubernetes::Kubernetes as Metrics;
use rollcall_source::SourceId;

use super::node_leases::LABEL;
use crate::{
    watch::{Cache, Watch},
    workload::Workload,
};

const DURATION_SECONDS: u16 = 15;
const RENEW_EVERY: Duration = Duration::from_secs(2);

/// After so long without an answer, a replica does not know who leads. A round of the election takes less.
const MAX_SILENCE: Duration = Duration::from_secs(10);

/// The longest wait for an answer.
pub(super) const TIMEOUT: Duration = Duration::from_secs(4);

const REPLICAS: SourceId = SourceId("kubernetes-hubs");

/// What a replica has last heard from the API server.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Contact {
    pub role: Role,
    /// When the last round began that the API server has answered.
    at: Option<Instant>,
    /// Rises whenever it is a standby, so that it tells one time of leading from the next.
    pub term: u64,
    /// Until when no other replica can lead.
    valid_until: Option<Moment>,
    /// Why it may not use the Lease.
    pub(crate) refusal: Option<String>,
}

/// A moment by both clocks, since the monotonic one stops while a machine is suspended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Moment {
    instant: Instant,
    time: Timestamp,
}

impl Moment {
    fn now() -> Self {
        Self { instant: Instant::now(), time: clock::now() }
    }

    fn after(self, period: Duration) -> Self {
        Self { instant: self.instant + period, time: self.time.after(period) }
    }

    /// Whether neither clock has reached it.
    fn is_ahead(self) -> bool {
        Instant::now() < self.instant && clock::now() < self.time
    }
}

impl Contact {
    pub(super) fn is_recent(&self) -> bool {
        self.at.is_some_and(|at| at.elapsed() < MAX_SILENCE)
    }

    /// A contact whose role does not expire during a test.
    #[cfg(test)]
    pub(super) fn lasting(role: Role) -> Self {
        let day = Duration::from_secs(86_400);
        Self { role, valid_until: Some(Moment::now().after(day)), ..Self::default() }
    }

    /// Whether it holds the Lease at this very moment.
    pub(crate) fn holds_lease(&self) -> bool {
        self.role == Role::Leader && self.may_send()
    }

    fn may_send(&self) -> bool {
        self.role != Role::Standby && self.valid_until.is_some_and(Moment::is_ahead)
    }

    /// The fence of what is sent in one term.
    pub fn fence(contact: watch::Receiver<Self>, term: u64) -> Fence {
        Fence::new(move || {
            let now = contact.borrow();
            now.term == term && now.may_send()
        })
    }
}

/// One replica's part in the election.
pub struct Election {
    pub client: Client,
    /// The name of the Lease, and of the replicas' Deployment.
    pub name: String,
    /// The name of this replica's pod.
    pub identity: String,
    /// The port at which replicas answer each other.
    pub port: Option<u16>,
    pub metrics: Metrics,
    pub contact: watch::Sender<Contact>,
}

/// What a replica has seen of the Lease.
#[derive(Default)]
struct Seen {
    /// `None` until the Lease has been read, and after a request that has failed.
    version: Option<Version>,
    last: Lease,
}

/// A resource version of the Lease, and since when it has been seen.
struct Version {
    id: Option<String>,
    since: Instant,
}

impl Seen {
    /// Takes in the Lease as it has just been read. Returns for how long it has been unchanged.
    fn observe(&mut self, lease: Lease) -> Duration {
        let id = lease.resource_version();
        self.last = lease;
        if self.version.as_ref().is_some_and(|known| known.id != id) {
            self.version = None;
        }
        self.version.get_or_insert(Version { id, since: Instant::now() }).since.elapsed()
    }
}

impl Election {
    /// Campaigns for ever, but takes the Lease only while `is_able`.
    pub async fn run(&self, is_able: impl Fn() -> bool) {
        let address = |pod: &Pod| {
            let is_twin = Workload::of(pod).name == self.name && pod.name_any() != self.identity;
            if !is_twin {
                return None;
            }
            pod.status.as_ref()?.pod_ip.as_ref()?.parse::<IpAddr>().ok()
        };
        let (twins, of_twins) = Watch::new(REPLICAS, address, &self.metrics);
        let watching =
            of_twins.run(&self.client, Api::default_namespaced, watcher::Config::default());
        tokio::join!(Box::pin(watching), Box::pin(self.campaign(is_able, twins)));
    }

    async fn campaign(&self, is_able: impl Fn() -> bool, twins: watch::Receiver<Cache<IpAddr>>) {
        let mut seen = Seen::default();
        let mut began = Instant::now();
        loop {
            let last = self.contact.borrow().clone();
            let was_frozen = began.elapsed() > MAX_SILENCE;
            began = Instant::now();
            // Even if it still has the Lease, what it was about to send is out of date.
            let mut next = if was_frozen {
                Contact { role: Role::Standby, ..last.clone() }
            } else {
                self.round(&mut seen, last.clone(), is_able(), &twins).await
            };
            if next.role == Role::Standby {
                next.term += 1;
            }
            if next.role != last.role {
                info!(role = ?next.role, "The role of this hub has changed");
            }
            if last.refusal.is_none()
                && let Some(error) = &next.refusal
            {
                warn!(error, "Cannot use the hub's Lease");
            }
            self.contact.send_replace(next);
            sleep(RENEW_EVERY).await;
        }
    }

    /// Tries once to renew or take the Lease, and returns what follows for this replica.
    async fn round(
        &self,
        seen: &mut Seen,
        last: Contact,
        is_able: bool,
        twins: &watch::Receiver<Cache<IpAddr>>,
    ) -> Contact {
        let began = Moment::now();
        let valid_for = |period| Some(began.after(period));
        match timeout(TIMEOUT, Box::pin(self.attempt(seen, last.role, is_able))).await {
            Ok(Ok(role)) => {
                let valid_until = valid_for(MAX_SILENCE);
                Contact {
                    role,
                    at: Some(began.instant),
                    valid_until,
                    refusal: None,
                    term: last.term,
                }
            }
            // The Lease has been written since it was read. The next round shows by whom.
            Ok(Err(kube::Error::Api(status))) if status.code == 409 => last,
            failure => {
                // Its holder has not been able to renew it either.
                seen.version = None;
                let refusal = failure.ok().and_then(|answer| refusal(&answer.err()?));
                if last.role == Role::Standby || last.is_recent() {
                    Contact { refusal, ..last }
                } else if self.is_cut_off(twins).await {
                    Contact { role: Role::Standby, refusal, ..last }
                } else {
                    // The others lack the API server too, and wait this long once they have it again.
                    let valid_until = valid_for(Duration::from_secs(DURATION_SECONDS.into()));
                    Contact { role: Role::LastLeader, valid_until, refusal, ..last }
                }
            }
        }
    }

    /// Reads the Lease. One that is missing is created as it was `last`, so that its holder stays.
    async fn read(&self, api: &Api<Lease>, last: &Lease) -> kube::Result<Lease> {
        match api.get(&self.name).await {
            Err(kube::Error::Api(status)) if status.code == 404 => {
                let metadata = new_metadata(&self.name, &self.name, &last.metadata);
                let lease = Lease { metadata, spec: last.spec.clone() };
                let created = api.create(&PostParams::default(), &lease).await;
                created.inspect(|_| info!(name = self.name, "Created the hub's Lease"))
            }
            answer => answer,
        }
    }

    /// Renews the Lease, or takes it if it is free.
    async fn attempt(&self, seen: &mut Seen, role: Role, is_able: bool) -> kube::Result<Role> {
        let api = Api::<Lease>::default_namespaced(self.client.clone());
        let mut lease = self.read(&api, &seen.last).await?;
        let unchanged = seen.observe(lease.clone());
        let spec = lease.spec.get_or_insert_default();
        let holder = spec.holder_identity.as_deref().unwrap_or_default();
        let is_own = holder == self.identity;
        let is_free = holder.is_empty() || unchanged.as_secs() >= DURATION_SECONDS.into();
        // A leader that cannot judge stops renewing, but goes on until another replica has the Lease.
        if is_own && !is_able && role != Role::Standby {
            return Ok(Role::LastLeader);
        }
        // One that has been replaced unawares stands by first, and so reads what has been told meanwhile.
        if !(is_able && (is_own || (is_free && role == Role::Standby))) {
            return Ok(Role::Standby);
        }
        let now = jiff::Timestamp::from_millisecond(clock::now().millis()).ok().map(MicroTime);
        *spec = LeaseSpec {
            holder_identity: Some(self.identity.clone()),
            lease_duration_seconds: Some(DURATION_SECONDS.into()),
            acquire_time: if is_own { spec.acquire_time.take() } else { now.clone() },
            renew_time: now,
            ..LeaseSpec::default()
        };
        seen.last = api.replace(&self.name, &PostParams::default(), &lease).await?;
        Ok(Role::Leader)
    }

    /// Lets another replica take over at once.
    pub async fn resign(&self) {
        let api = Api::<Lease>::default_namespaced(self.client.clone());
        let releasing = async {
            let mut lease = api.get(&self.name).await?;
            if let Some(spec) = &mut lease.spec
                && spec.holder_identity.as_ref() == Some(&self.identity)
            {
                spec.holder_identity = None;
                api.replace(&self.name, &PostParams::default(), &lease).await?;
            }
            Ok::<_, kube::Error>(())
        };
        if !matches!(timeout(TIMEOUT, releasing).await, Ok(Ok(()))) {
            warn!("Cannot release the hub's Lease; it will expire");
        }
    }

    /// Whether only this replica has lost the API server: another says that it leads, or none can be reached. What
    /// this one went on to queue would be out of date by the time that it arrived.
    async fn is_cut_off(&self, twins: &watch::Receiver<Cache<IpAddr>>) -> bool {
        let Some(port) = self.port else { return false };
        let answer = |address: IpAddr| async move {
            timeout(RENEW_EVERY, leads(SocketAddr::new(address, port))).await.ok().flatten()
        };
        let addresses = twins.borrow().list().unwrap_or_default();
        let answers = join_all(addresses.iter().map(|address| answer(**address))).await;
        let another_leads = answers.contains(&Some(true));
        let reaches_none = !answers.is_empty() && answers.iter().all(Option::is_none);
        another_leads || reaches_none
    }
}

/// Whether the replica at this address says that it leads. `None` if it cannot be reached.
pub(super) async fn leads(replica: SocketAddr) -> Option<bool> {
    let mut config = kube::Config::new(format!("http://{replica}").parse().ok()?);
    // A 503 is an answer. Replicas give it while an API server that has just started refuses all requests.
    config.default_retry = false;
    let request = http::Request::get("/-/ready").body(Vec::new()).ok()?;
    match Client::try_from(config).ok()?.request_text(request).await {
        Ok(text) => Some(text.trim_end().ends_with(Hub::LEADS)),
        Err(error) => matches!(error, kube::Error::Api(_)).then_some(false),
    }
}

/// The metadata of an object that a hub has to create. With the labels and annotations that it had `last`, Helm still
/// takes it for its own.
pub(super) fn new_metadata(name: &str, hub: &str, last: &ObjectMeta) -> ObjectMeta {
    // `kubectl apply --server-side` removes the other fields of whoever has written this one.
    let mut annotations = last.annotations.clone().unwrap_or_default();
    annotations.remove("kubectl.kubernetes.io/last-applied-configuration");
    ObjectMeta {
        name: Some(name.to_owned()),
        labels: last.labels.clone().or_else(|| Some([(LABEL.to_owned(), hub.to_owned())].into())),
        annotations: Some(annotations),
        ..ObjectMeta::default()
    }
}

/// The API server's message, if it does not have the object or does not allow its use.
pub(super) fn refusal(error: &kube::Error) -> Option<String> {
    let kube::Error::Api(status) = error else { return None };
    matches!(status.code, 403 | 404).then(|| status.message.clone())
}
