//! Answers for names in other data centres, such as `web.service.dc2.consul`.
//!
//! Their instances and nodes are looked up through the HTTP API there. The answer is made here, by
//! this daemon's settings and within its role for DNS, so no query is passed on and none can loop.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::Arc,
    time::Duration,
};

use arcstr::ArcStr;
use hickory_proto::op::{Message, OpCode, ResponseCode};
use http::header;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, de::DeserializeOwned};
use tokio::{sync::Semaphore, time::timeout};
use tracing::debug;

use rollcall_definition::decode_json;
use rollcall_model::sync::Mutex;
use rollcall_outbound::{
    datacenters::{Datacenters, Remote},
    http::exchange::{Call, read_body},
};

use super::{
    Answered, Directory, Health, Incoming, Instance, Node, Zone,
    answer::answer,
    name::{self, Scope, Subject},
    registry::weight,
};
use crate::auth::{Access, Permitted};

/// How long one API of a data centre may take, and a whole query. Resolvers wait five seconds.
const ATTEMPT: Duration = Duration::from_secs(2);
const QUERY: Duration = Duration::from_millis(4500);

/// Most queries that wait for other data centres; further ones fail.
const MAX_WAITING: usize = 256;

/// Most lookups for one query, whose host names may lead to further names.
const MAX_LOOKUPS: usize = 8;

/// The zones of the other data centres.
#[derive(Debug)]
pub(super) struct Remotes {
    datacenters: Arc<Datacenters>,
    zones: Vec<Zone>,
    access: Access,
    room: Semaphore,
}

impl Remotes {
    pub(super) fn new(own: &Zone, datacenters: Arc<Datacenters>, access: Access) -> Self {
        let zone = |name: &ArcStr| Zone::new(own.config().clone(), name, own.node.clone());
        let zones = datacenters.others.keys().map(zone).collect();
        Self { datacenters, zones, access, room: Semaphore::new(MAX_WAITING) }
    }

    /// The zone of the other data centre that a query is about.
    pub(super) fn zone_of(&self, own: &Zone, query: &[u8]) -> Option<&Zone> {
        let message = Message::from_vec(query).ok()?;
        let name = message.queries.first()?.name();
        let is_unknown =
            |zone: &Zone| matches!(name::place(zone, name), Scope::Zone(_, Subject::Nothing));
        self.zones.iter().find(|zone| !is_unknown(zone)).filter(|_| is_unknown(own))
    }

    /// Answers a query about one of the zones; with SERVFAIL if its data centre does not.
    pub(super) async fn answer(&self, zone: &Zone, asking: Incoming<'_>) -> Option<Answered> {
        let resolved = match self.room.try_acquire() {
            Ok(_place) => timeout(QUERY, self.resolve(zone, asking)).await.ok().flatten(),
            Err(_) => None,
        };
        if resolved.is_some() {
            return resolved;
        }
        let Answered { query_type, .. } = answer(zone, &Lookups::default(), asking)?;
        let query = Message::from_vec(asking.query).ok()?;
        let mut failure =
            Message::error_msg(query.metadata.id, OpCode::Query, ResponseCode::ServFail);
        failure.metadata.recursion_desired = query.metadata.recursion_desired;
        failure.queries = query.queries;
        Some(Answered { message: failure.to_vec().ok()?, query_type, code: "SERVFAIL" })
    }

    /// Makes the answer again and again, each time with a name more that it has asked for in vain.
    async fn resolve(&self, zone: &Zone, asking: Incoming<'_>) -> Option<Answered> {
        let name = &zone.datacenter;
        let remote = self.datacenters.others.get(name)?;
        let permitted = Permitted { directory: Lookups::default(), access: self.access.clone() };
        for _ in 0..MAX_LOOKUPS {
            let answered = answer(zone, &permitted, asking);
            let Some(missed) = permitted.directory.0.lock().missed.pop_first() else {
                return answered;
            };
            match missed {
                Missed::Service(service) => {
                    let path = path("health/service", &service, name);
                    let entries: Vec<Entry> = get(remote, path).await?;
                    let instances = entries.into_iter().filter_map(Entry::instance).collect();
                    permitted.directory.0.lock().services.insert(service, instances);
                }
                Missed::Node(node) => {
                    let path = path("catalog/node", &node, name);
                    let entry: Option<Entry> = get(remote, path).await?;
                    permitted.directory.0.lock().nodes.insert(node, entry.map(|it| it.node.node()));
                }
            }
        }
        answer(zone, &permitted, asking)
    }
}

fn path(route: &str, name: &str, datacenter: &str) -> String {
    format!("/v1/{route}/{}?dc={datacenter}&stale", utf8_percent_encode(name, NON_ALPHANUMERIC))
}

async fn get<T: DeserializeOwned>(remote: &Remote, path: String) -> Option<T> {
    let mut call = Call::get(path, ATTEMPT);
    let token = remote.config.dns_authorization();
    let token = token.inspect_err(|error| debug!(error, "Cannot read the token for DNS")).ok()?;
    call.headers.extend(token.map(|token| (header::AUTHORIZATION, token)));
    let response = read_body(remote.ask(call).await?).await.ok()?;
    if !response.status().is_success() {
        debug!(status = %response.status(), "Another data centre refuses a lookup for DNS");
        return None;
    }
    decode_json(response.body()).ok()
}

/// A directory of what has been looked up for one query, which notes what else it is asked for.
#[derive(Debug, Default)]
struct Lookups(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    services: BTreeMap<String, Vec<Instance>>,
    nodes: BTreeMap<String, Option<Arc<Node>>>,
    missed: BTreeSet<Missed>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Missed {
    Service(String),
    Node(String),
}

impl Directory for Lookups {
    fn service(&self, name: &str) -> Vec<Instance> {
        let mut known = self.0.lock();
        let found = known.services.get(name).cloned();
        known.missed.extend(found.is_none().then(|| Missed::Service(name.to_owned())));
        found.unwrap_or_default()
    }

    fn node(&self, name: &str) -> Option<Arc<Node>> {
        let mut known = self.0.lock();
        let found = known.nodes.get(name).cloned();
        known.missed.extend(found.is_none().then(|| Missed::Node(name.to_owned())));
        found.flatten()
    }

    // Reverse names have no data centre.
    fn nodes_at(&self, _: IpAddr) -> Vec<ArcStr> {
        Vec::new()
    }

    fn services_at(&self, _: IpAddr) -> Vec<ArcStr> {
        Vec::new()
    }
}

/// What DNS needs of an entry of `health/service`, or of the answer of `catalog/node`.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Entry {
    node: NodeBody,
    service: ServiceBody,
    checks: Vec<CheckBody>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct NodeBody {
    node: ArcStr,
    address: String,
    meta: BTreeMap<ArcStr, ArcStr>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct ServiceBody {
    address: String,
    port: u16,
    tags: Vec<ArcStr>,
    weights: Option<Weights>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Weights {
    passing: u32,
    warning: u32,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct CheckBody {
    status: String,
}

impl NodeBody {
    fn node(self) -> Arc<Node> {
        let (address, meta) = (self.address.parse().ok(), self.meta.into_iter().collect());
        Arc::new(Node { name: self.node, address, meta })
    }
}

impl Entry {
    /// `None` if DNS cannot express its address.
    fn instance(self) -> Option<Instance> {
        let Self { node, service, checks } = self;
        let address = match service.address.as_str() {
            "" => None,
            text => Some(text.parse().ok()?),
        };
        let health = checks.iter().map(|check| match check.status.as_str() {
            "passing" => Health::Passing,
            "warning" => Health::Warning,
            _ => Health::Critical,
        });
        let weights = service.weights.unwrap_or(Weights { passing: 1, warning: 1 });

        Some(Instance {
            node: node.node(),
            address,
            port: service.port,
            tags: service.tags.into(),
            health: health.max_by_key(|health| *health as u8).unwrap_or(Health::Passing),
            weight_passing: weight(weights.passing),
            weight_warning: weight(weights.warning),
        })
    }
}
