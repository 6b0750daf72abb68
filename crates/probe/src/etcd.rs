//! The etcd probe: queries every member of a cluster; succeeds if all of them answer, agree on the
//! leader and the term, raise no alarm, have space left, and are as fast as required.
//!
//! Each member is asked for its own view (`/v3/maintenance/status`), which includes its alarms, and
//! if necessary for its metrics, as JSON over HTTP on its client port. This works since etcd 3.4
//! and needs no knowledge of etcd's messages. All members are asked at the same time and with a
//! part of the probe's time, so that there is time left to report one that is stuck. If they
//! disagree they are asked once more, because an election may be in progress.
//!
//! The cluster has failed if fewer than a majority of the members are healthy and agree. Other
//! problems of single members are reported with their names (`verdict`, which is pure).
//!
//! A learner does not list the members, so it is asked whether it can reach a majority instead.

// A third of the timeout is reserved for the member list. With authentication a learner issues no
// tokens, so only its `/health` counts.

mod latency;
mod login;
mod member;
mod roster;
mod verdict;

#[cfg(test)]
mod tests;

use std::{sync::Arc, time::Duration};

use ::url::Url;
use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use rollcall_model::{Answer, Outcome, Phase, Reason, duration::Period};

use self::{
    latency::Histories,
    login::{Cluster, Login, Refusal},
    member::{Member, Report, Role, within},
    roster::Rosters,
};
use super::{
    PrepareError,
    endpoint::Endpoint,
    fault::Fault,
    http, tls,
    trace::Trace,
    udp,
    url::{self, UrlError},
};

pub(super) const TRAITS: super::Traits = super::Traits {
    transport: super::Transport::Stream,
    phases: &[(Phase::Exchange, "exchange")],
    label: "etcd",
    success: |url| format!("etcd cluster {url}: all members are healthy"),
};

/// The default client port (IANA).
const PORT: u16 = 2379;

/// Maximum number of members to ask; etcd itself recommends at most seven.
const MAX_MEMBERS: usize = 16;

/// Maximum pause before members that disagree are asked again. With etcd's defaults an election
/// takes one to two seconds, and is mostly over when it is noticed.
const MAX_PAUSE: Duration = Duration::from_millis(500);

/// A check of a whole etcd cluster, version 3.4 or later, which queries every member over HTTP on
/// its client port. The result is a failure if fewer than a majority of the members answer and
/// agree on the leader and the Raft term, or if a database is nearly full. Other problems are
/// warnings that name the member.
#[derive(Debug, Clone, PartialEq, serde::Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Etcd")]
pub struct Spec {
    /// The members to query, as `host:port`, at most 16. Default: all members that the instance
    /// reports, each at the first client URL that it advertises. The last list is used while the
    /// instance is down.
    #[schemars(with = "Vec<String>")]
    pub members: Vec<Address>,
    /// Use TLS for all members, with these settings. Default: no TLS.
    pub tls: Option<tls::Spec>,
    /// The user to log in as if etcd demands authentication. The password is sent to any member that
    /// demands it, and read again when its file changes. Default: none.
    pub auth: Option<http::Basic>,
    /// The result if a member does not answer, knows no leader, disagrees with the others or raises
    /// an alarm while a majority is healthy: `warning` or `failure`. The alarms `NOSPACE` and
    /// `CORRUPT` are always a failure, because no member accepts writes then. Default: `warning`.
    pub sick_member: SickMember,
    /// The quota of the database in bytes, as in etcd's `--quota-backend-bytes`. Default: as
    /// reported by the members; etcd before 3.6 is asked for its metrics at every probe for this.
    pub db_quota: Option<u64>,
    /// The result is a warning if a member's database reaches this share of its quota; above 0, at
    /// most 1. Default: 0.8.
    pub db_warning: f64,
    /// The result is a failure if a member's database reaches this share of its quota. At 1 the
    /// cluster accepts no more writes. Default: 0.95.
    pub db_failure: f64,
    /// The result is a warning if more than one in a hundred commits to a member's database takes
    /// longer than this. Covers the last minute, or the last two probes if they are further apart,
    /// and needs at least ten commits. etcd recommends 25ms. Default: not checked.
    pub max_commit_latency: Option<Period>,
    /// Like `max_commit_latency`, for writes to a member's log (`fsync` of the WAL). etcd
    /// recommends 10ms. Default: not checked.
    pub max_fsync_latency: Option<Period>,
}

/// The result if a member is unhealthy while a majority is healthy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, serde::Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub enum SickMember {
    /// A warning.
    #[default]
    Warning,
    /// A failure.
    Failure,
}

/// Where a member accepts clients.
#[derive(Debug, Clone, PartialEq, Eq, serde::Deserialize)]
#[serde(try_from = "String")]
pub struct Address(Endpoint);

impl TryFrom<String> for Address {
    type Error = UrlError;

    fn try_from(text: String) -> Result<Self, UrlError> {
        let url = url::parse(&format!("etcd://{text}"))?;
        url::require_no_path(&url)?;
        Ok(Self(url::endpoint_or(&url, PORT)?))
    }
}

impl Default for Spec {
    fn default() -> Self {
        Self {
            members: Vec::new(),
            tls: None,
            auth: None,
            sick_member: SickMember::default(),
            db_quota: None,
            db_warning: 0.8,
            db_failure: 0.95,
            max_commit_latency: None,
            max_fsync_latency: None,
        }
    }
}

/// A prepared etcd check.
#[derive(Debug)]
pub(super) struct Probe {
    spec: Spec,
    /// Without a token.
    requests: Arc<Requests>,
    login: Option<Arc<Login>>,
    /// Earlier latency readings of the members of all clusters.
    histories: Histories,
    rosters: Rosters,
}

/// The requests that members are sent.
#[derive(Debug, PartialEq)]
struct Requests {
    list: http::Probe,
    status: http::Probe,
    metrics: http::Probe,
    health: http::Probe,
}

/// Compares what is asked, not what was learned from the answers.
impl PartialEq for Probe {
    fn eq(&self, other: &Self) -> bool {
        self.spec == other.spec && self.requests == other.requests
    }
}

impl Spec {
    /// The check described by `etcd://host:port` or `etcds://host:port`.
    pub(super) fn of_url(url: &Url) -> Result<(Self, Endpoint), UrlError> {
        url::require_no_path(url)?;
        let tls = (url.scheme() == "etcds").then(tls::Spec::default);
        Ok((Self { tls, ..Self::default() }, url::endpoint_or(url, PORT)?))
    }

    fn validate(&self) -> Result<(), PrepareError> {
        let is_share = |share: f64| share > 0.0 && share <= 1.0;
        if !is_share(self.db_warning) || !is_share(self.db_failure) {
            let rule = "`db_warning` and `db_failure` must be above 0 and at most 1";
            return Err(PrepareError::Conflict(rule));
        }
        if self.db_warning > self.db_failure {
            let rule = "`db_warning` must not be higher than `db_failure`";
            return Err(PrepareError::Conflict(rule));
        }
        if self.members.len() > MAX_MEMBERS {
            return Err(PrepareError::Conflict("`members` has more than 16 members"));
        }
        Ok(())
    }

    /// A prepared request to a member.
    fn request(
        &self,
        method: &str,
        path: &str,
        body: &str,
        token: Option<&http::HeaderValue>,
    ) -> Result<http::Probe, PrepareError> {
        let (Ok(method), Ok(path), Ok(name)) =
            (method.parse(), path.parse(), "Authorization".parse())
        else {
            return Err(PrepareError::Conflict("the etcd request is invalid"));
        };
        let (body, tls) = (body.to_owned(), self.tls.clone());
        let mut spec = http::HttpSpec { method, path, body, tls, ..http::HttpSpec::default() };
        if let Some(token) = token {
            spec.headers.insert(name, token.clone().into());
        }
        http::Probe::prepare(&spec)
    }

    fn requests(&self, token: Option<&http::HeaderValue>) -> Result<Requests, PrepareError> {
        Ok(Requests {
            list: self.request("POST", "/v3/cluster/member/list", "{}", token)?,
            status: self.request("POST", "/v3/maintenance/status", "{}", token)?,
            metrics: self.request("GET", "/metrics", "", None)?,
            health: self.request("GET", "/health", "", None)?,
        })
    }
}

impl Probe {
    pub(super) fn prepare(spec: &Spec) -> Result<Self, PrepareError> {
        spec.validate()?;
        Ok(Self {
            spec: spec.clone(),
            requests: Arc::new(spec.requests(None)?),
            login: spec.auth.as_ref().map(Login::prepare).transpose()?.map(Arc::new),
            histories: Histories::default(),
            rosters: Rosters::default(),
        })
    }

    pub(super) fn spec(&self) -> &Spec {
        &self.spec
    }

    /// A copy for one-off probes, which must not affect the latency readings of the check.
    pub(super) fn detached(&self) -> Self {
        let requests = Arc::clone(&self.requests);
        let (histories, rosters) = (self.histories.copy(), self.rosters.copy());
        Self { spec: self.spec.clone(), requests, login: self.login.clone(), histories, rosters }
    }
}

/// Queries all members and judges their answers.
pub(super) async fn probe(
    probe: &Probe,
    endpoint: &Endpoint,
    trace: &mut Trace,
) -> Result<(), Fault> {
    trace.enter(Phase::Exchange);
    let end = udp::silent_after(Instant::now(), trace.deadline());
    let cluster = Cluster { probe, instance: endpoint };
    let Some(members) = members(cluster, end, trace).await? else {
        return Box::pin(through_learner(cluster, end, trace)).await;
    };
    let before = cluster.requests();
    // Leaves the same time for a second round, if one is needed.
    let reports = survey(cluster, &members, part(end, 2), trace).await;
    let judged = verdict::judge(&probe.spec, &reports);
    // A learner cannot log in, but accepts a token that another member has just issued.
    let has_new_token = judged.result.is_err() && !Arc::ptr_eq(&before, &cluster.requests());
    if judged.is_settled() && !has_new_token {
        return judged.result;
    }
    sleep(part(end, 4).min(MAX_PAUSE)).await;
    let reports = survey(cluster, &members, part(end, 1), trace).await;
    verdict::judge(&probe.spec, &reports).result
}

/// Judges a cluster of which only a learner is known. Its status is not enough: a learner never
/// stands for election, so it goes on naming a leader that is gone.
async fn through_learner(
    cluster: Cluster<'_>,
    end: Instant,
    trace: &mut Trace,
) -> Result<(), Fault> {
    let Cluster { probe, instance } = cluster;
    let mut own = trace.apart(part(end, 2));
    let mut report = Member::at(instance.clone()).ask(cluster, &mut own).await;
    // Its view is the only one there is.
    report.role = Role::Voter;
    let own_result = match Refusal::of(&own) {
        // Only a voter could issue a token.
        Some(Refusal::Learner | Refusal::NoValidToken) => Ok(()),
        Some(Refusal::NoPermission | Refusal::WrongPassword | Refusal::CommonName) | None => {
            verdict::judge(&probe.spec, &[report]).result
        }
    };
    if own_result.as_ref().is_err_and(|fault| matches!(fault.outcome, Outcome::Failure(_))) {
        return own_result;
    }
    let mut own = trace.apart(part(end, 1));
    within(&probe.requests.health, instance, &mut own).await.map_err(|fault| {
        let cause = match own.answer {
            Answer::Http(503) => "it reaches no majority, or there is an alarm",
            Answer::Http(_) | Answer::None | Answer::Grpc(_) => &fault.detail,
        };
        let detail = format!("the instance is a learner, and not healthy: {cause}");
        Fault { detail, ..fault }
    })?;
    own_result
}

/// An equal part of the time left, in whole milliseconds because it appears in messages.
fn part(end: Instant, of: u32) -> Duration {
    let left = end.saturating_duration_since(Instant::now()) / of;
    Duration::from_millis(u64::try_from(left.as_millis()).unwrap_or(u64::MAX))
}

/// The members to query; `None` if the instance is a learner, which does not tell.
async fn members(
    cluster: Cluster<'_>,
    end: Instant,
    trace: &mut Trace,
) -> Result<Option<Vec<Member>>, Fault> {
    let probe = cluster.probe;
    if !probe.spec.members.is_empty() {
        let listed = probe.spec.members.iter();
        return Ok(Some(listed.map(|Address(endpoint)| Member::at(endpoint.clone())).collect()));
    }
    let mut own = trace.apart(part(end, 3));
    let members = roster::members(cluster, &mut own).await;
    take_over(&own, trace);
    if Refusal::of(&own) == Some(Refusal::Learner) {
        return Ok(None);
    }
    let members = members?;
    if members.len() > MAX_MEMBERS {
        let detail = format!("{} members; at most {MAX_MEMBERS} are supported", members.len());
        return Err(Fault::new(Reason::Protocol, detail));
    }
    Ok(Some(members))
}

/// Queries all members at the same time.
async fn survey(
    cluster: Cluster<'_>,
    members: &[Member],
    timeout: Duration,
    trace: &mut Trace,
) -> Vec<Report> {
    let asked = members.iter().map(|member| {
        let mut own = trace.apart(timeout);
        async move {
            let report = member.ask(cluster, &mut own).await;
            (report, own)
        }
    });
    let mut reports = Vec::with_capacity(members.len());
    for (report, own) in join_all(asked).await {
        take_over(&own, trace);
        reports.push(report);
    }
    reports
}

/// Takes over what concerns the probe as a whole: the first address contacted, and the most urgent
/// certificate.
fn take_over(own: &Trace, trace: &mut Trace) {
    trace.peer = trace.peer.or(own.peer);
    let certificates = trace.certificate().into_iter().chain(own.certificate());
    trace.set_certificate(tls::Chain::most_urgent(certificates));
}
