//! One member of a cluster: where it is, and what it reports.

use serde::{Deserialize, de::DeserializeOwned};
use tokio::time::{Instant, timeout_at};

use rollcall_model::{Answer, Reason};

use super::{Probe, latency, login::Cluster};
use crate::{
    endpoint::Endpoint,
    fault::{Fault, printable},
    http,
    trace::Trace,
};

/// Maximum number of bytes to show of a member's name, an alarm or an error.
const SHOWN: usize = 64;

/// A member to query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Member {
    /// Its name; safe to display.
    name: String,
    /// Its name and address.
    place: String,
    /// Where it accepts clients, if it says so.
    endpoint: Option<Endpoint>,
    role: Role,
}

/// Whether a member counts towards the majority.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Voter,
    Learner,
}

/// The result of querying a member.
#[derive(Debug)]
pub(super) struct Report {
    /// The member's name; safe to display.
    pub(super) name: String,
    /// The member's name and, if known, its address.
    pub(super) place: String,
    pub(super) role: Role,
    pub(super) status: Result<Status, Fault>,
    /// Why its metrics are missing although they were needed.
    pub(super) no_metrics: Option<Fault>,
    /// The quota of its database in bytes, if there is one and it is known.
    pub(super) quota: Option<u64>,
    pub(super) latency: latency::Latency,
}

/// A member's view of its cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Status {
    pub(super) cluster: u64,
    pub(super) id: u64,
    /// The ID of the leader; 0 if it knows none.
    pub(super) leader: u64,
    pub(super) term: u64,
    pub(super) db_size: u64,
    /// Its alarms, and an error if there is no leader; safe to display.
    pub(super) errors: Vec<String>,
}

/// A number in the gateway's JSON: Protobuf writes 64-bit integers as text.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Written")]
pub(super) struct Number(u64);

#[derive(Deserialize)]
#[serde(untagged)]
enum Written {
    Text(String),
    Plain(u64),
}

impl TryFrom<Written> for Number {
    type Error = std::num::ParseIntError;

    fn try_from(written: Written) -> Result<Self, Self::Error> {
        match written {
            Written::Text(text) => text.parse().map(Self),
            Written::Plain(number) => Ok(Self(number)),
        }
    }
}

/// The response of `/v3/maintenance/status`; the gateway omits fields that are zero.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct StatusBody {
    header: Header,
    #[serde(default)]
    leader: Number,
    #[serde(default)]
    raft_term: Number,
    #[serde(default)]
    db_size: Number,
    /// Since etcd 3.6.
    db_size_quota: Option<Number>,
    #[serde(default)]
    errors: Vec<String>,
    #[serde(default)]
    is_learner: bool,
}

#[derive(Deserialize)]
struct Header {
    cluster_id: Number,
    member_id: Number,
}

/// Sends a request, within the trace's deadline.
pub(super) async fn within(
    request: &http::Probe,
    endpoint: &Endpoint,
    trace: &mut Trace,
) -> Result<(), Fault> {
    loop {
        trace.answer = Answer::None;
        let answer = timeout_at(trace.deadline(), http::fetch(request, endpoint, trace)).await;
        let result = answer.unwrap_or_else(|_elapsed| Err(trace.expired()));
        if result.is_ok() || !trace.falls_back() {
            return result;
        }
    }
}

pub(super) fn read<T: DeserializeOwned>(trace: &Trace) -> Result<T, Fault> {
    let wrong = |error: serde_json::Error| format!("the response is not from etcd: {error}");
    serde_json::from_slice(&trace.buffer)
        .map_err(|error| Fault::new(Reason::Protocol, wrong(error)))
}

impl Member {
    /// A member of which only the address is known.
    pub(super) fn at(endpoint: Endpoint) -> Self {
        let name = endpoint.to_string();
        Self { place: name.clone(), name, endpoint: Some(endpoint), role: Role::Voter }
    }

    /// A member as another one lists it.
    pub(super) fn listed(name: &str, id: Number, endpoint: Option<Endpoint>, role: Role) -> Self {
        let name = match name {
            // A member has no name before its first start.
            "" => format!("member {:x}", id.0),
            name => printable(name.as_bytes(), SHOWN),
        };
        let place = match &endpoint {
            Some(endpoint) => format!("{name} ({endpoint})"),
            None => name.clone(),
        };
        Self { name, place, endpoint, role }
    }

    /// Asks the member for its view and, if necessary, for its metrics.
    pub(super) async fn ask(&self, cluster: Cluster<'_>, trace: &mut Trace) -> Report {
        let probe = cluster.probe;
        let mut report = Report {
            name: self.name.clone(),
            place: self.place.clone(),
            role: self.role,
            status: Err(Fault::new(Reason::Unreachable, "it advertises no client URL")),
            no_metrics: None,
            quota: probe.spec.db_quota,
            latency: latency::Latency::default(),
        };
        let Some(endpoint) = &self.endpoint else { return report };
        let body = cluster.ask(|requests| &requests.status, endpoint, trace).await;
        let status = match body.and_then(|()| read::<StatusBody>(trace)) {
            Ok(body) => report.take(&body),
            Err(fault) => {
                report.status = Err(fault);
                return report;
            }
        };
        let limits = (&probe.spec.max_commit_latency, &probe.spec.max_fsync_latency);
        if report.quota.is_none() || limits != (&None, &None) {
            match within(&probe.requests.metrics, endpoint, trace).await {
                Ok(()) => report.measure(probe, &status, &trace.buffer),
                Err(fault) => report.no_metrics = Some(fault),
            }
        }
        report.quota = report.quota.filter(|quota| *quota > 0);
        report.status = Ok(status);
        report
    }
}

impl Report {
    /// Takes over what a member reports, and returns its view.
    fn take(&mut self, body: &StatusBody) -> Status {
        if body.is_learner {
            self.role = Role::Learner;
        }
        self.quota = self.quota.or(body.db_size_quota.map(|Number(quota)| quota));
        Status {
            cluster: body.header.cluster_id.0,
            id: body.header.member_id.0,
            leader: body.leader.0,
            term: body.raft_term.0,
            db_size: body.db_size.0,
            errors: body.errors.iter().map(|e| printable(e.trim().as_bytes(), SHOWN)).collect(),
        }
    }

    /// Takes over the relevant metrics.
    fn measure(&mut self, probe: &Probe, status: &Status, text: &[u8]) {
        let metrics = latency::parse(text);
        self.quota = self.quota.or(metrics.quota);
        if self.quota.is_none() {
            let detail = "the part that was read does not contain the quota; set `db_quota`";
            self.no_metrics = Some(Fault::new(Reason::Protocol, detail));
        }
        let whose = (status.cluster, status.id);
        self.latency = probe.histories.observe(whose, Instant::now(), metrics.disk);
    }
}
