//! The members of a cluster, as the member that a check names lists them.

use std::collections::HashMap;

use serde::Deserialize;

use rollcall_model::{Outcome, Reason, sync::Mutex};

use super::{
    PORT,
    login::Cluster,
    member::{Member, Number, Role, read},
};
use crate::{
    endpoint::{Endpoint, Host},
    fault::Fault,
    trace::Trace,
    url,
};

/// Maximum number of clusters to remember for one check; beyond it, all are forgotten.
pub(super) const MAX_CLUSTERS: usize = 1024;

/// The last list received from each member that was asked for one, so that the others can still be
/// queried when it is down.
#[derive(Debug, Default)]
pub(super) struct Rosters(Mutex<HashMap<Endpoint, Vec<Member>>>);

/// The response of `/v3/cluster/member/list`.
#[derive(Deserialize)]
struct ListBody {
    #[serde(default)]
    header: Header,
    members: Vec<Listed>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Header {
    member_id: Number,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Listed {
    #[serde(rename = "ID")]
    id: Number,
    name: String,
    #[serde(rename = "clientURLs")]
    client_urls: Vec<String>,
    #[serde(rename = "peerURLs")]
    peer_urls: Vec<String>,
    #[serde(rename = "isLearner")]
    is_learner: bool,
}

impl Rosters {
    /// An independent copy.
    pub(super) fn copy(&self) -> Self {
        Self(Mutex::new(self.0.lock().clone()))
    }

    fn remember(&self, asked: &Endpoint, members: &[Member]) {
        let mut known = self.0.lock();
        if known.get(asked).is_some_and(|held| held == members) {
            return;
        }
        if known.len() >= MAX_CLUSTERS && !known.contains_key(asked) {
            known.clear();
        }
        known.insert(asked.clone(), members.to_owned());
    }
}

/// All members as listed by the instance; if it does not answer, those it listed last.
pub(super) async fn members(cluster: Cluster<'_>, trace: &mut Trace) -> Result<Vec<Member>, Fault> {
    let Cluster { probe, instance: asked } = cluster;
    match list(cluster, trace).await {
        Ok(members) => {
            probe.rosters.remember(asked, &members);
            Ok(members)
        }
        // It does answer, if not as a member should.
        Err(fault) if is_answer(fault.outcome) => Err(fault),
        Err(fault) => probe.rosters.0.lock().get(asked).cloned().ok_or(fault),
    }
}

/// Whether a fault is an answer that is not a member list.
const fn is_answer(outcome: Outcome) -> bool {
    matches!(outcome, Outcome::Failure(Reason::Status | Reason::Protocol))
}

async fn list(cluster: Cluster<'_>, trace: &mut Trace) -> Result<Vec<Member>, Fault> {
    let asked = cluster.instance;
    let body: ListBody =
        cluster.ask(|requests| &requests.list, asked, trace).await.and_then(|()| read(trace))?;
    if body.members.is_empty() {
        return Err(Fault::new(Reason::Protocol, "the member reports an empty member list"));
    }
    let answering = body.header.member_id;
    Ok(body.members.iter().map(|listed| listed.member(asked, listed.id == answering)).collect())
}

impl Listed {
    fn member(&self, asked: &Endpoint, is_asked: bool) -> Member {
        let role = if self.is_learner { Role::Learner } else { Role::Voter };
        let advertised = self.client_urls.iter().find_map(|text| endpoint(text, PORT));
        let endpoint =
            advertised.map(|advertised| match is_its_own(&advertised.host, &asked.host) {
                // Where it has just answered.
                true if is_asked => asked.clone(),
                true => Endpoint::new(self.host(&asked.host), advertised.port),
                false => advertised,
            });
        Member::listed(&self.name, self.id, endpoint, role)
    }

    /// The host of a member that advertises an address on its own machine, such as etcd's default
    /// `localhost`: the one that the other members use, or else that of the member that was asked.
    fn host(&self, asked: &Host) -> Host {
        let mut peers = self.peer_urls.iter().filter_map(|text| endpoint(text, PORT));
        peers
            .find(|peer| !is_its_own(&peer.host, asked))
            .map_or_else(|| asked.clone(), |peer| peer.host)
    }
}

fn endpoint(text: &str, port: u16) -> Option<Endpoint> {
    url::endpoint_or(&url::parse(text).ok()?, port).ok()
}

/// Whether an address only means something on the member's own machine, and the member is not on
/// ours.
fn is_its_own(advertised: &Host, asked: &Host) -> bool {
    let is_loopback = |host: &Host| match host {
        Host::Ip(ip) => ip.is_loopback(),
        Host::Name(name) => name.eq_ignore_ascii_case("localhost"),
    };
    let is_unspecified = matches!(advertised, Host::Ip(ip) if ip.is_unspecified());
    is_unspecified || (is_loopback(advertised) && !is_loopback(asked))
}
