//! What Consul lists, and the instances that follow from it.

use std::{
    collections::{BTreeMap, HashMap, btree_map::Entry},
    num::NonZeroU32,
    sync::Arc,
    time::Duration,
};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tracing::warn;

use rollcall_definition::{
    CheckDefinition, CheckTls, Context, Kind, Naming, Programs,
    check::set,
    external::{self, EXTERNAL_PROBE, NODE_CHECK},
    prepared,
};
use rollcall_judge::{Thresholds, Verdict};
use rollcall_model::{CheckKey, InstanceId, Pace, Schedule, clock::Timestamp, redact, verbatim};
use rollcall_monitor::checks::{CheckSpec, Definition, Instance, Registration, discovered};
use rollcall_probe::{Endpoint, Host, egress::Origin, parse_short};

use super::SOURCE;
use crate::Discovered;

/// The service of the checks that belong to a node.
const NODES: &str = "external-nodes";

/// The name that consul-esm gives [`NODE_CHECK`].
const NODE_CHECK_NAME: &str = "External Node Status";

/// Pings as consul-esm's, but a lost one is repeated at once.
const PINGS: Schedule = Schedule {
    interval: Duration::from_secs(10),
    timeout: Duration::from_secs(5),
    jitter: 0.0,
    initial_delay: Duration::ZERO,
    pace: Pace { confirm_probes: 1, ..Pace::STEADY },
};

/// The selected nodes and their checks.
#[derive(Debug, Default, Deserialize, Serialize)]
pub struct Listing {
    pub(super) nodes: Vec<Node>,
    pub(super) checks: Vec<HealthCheck>,
}

#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct Node {
    #[serde(rename = "Node")]
    name: String,
    address: String,
    meta: Option<BTreeMap<String, String>>,
}

/// A check in Consul, with the fields that a transaction takes.
#[derive(Debug, Clone, Default, Deserialize, Serialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct HealthCheck {
    pub node: String,
    #[serde(rename = "CheckID")]
    pub id: String,
    pub name: String,
    pub status: String,
    pub notes: String,
    pub output: String,
    #[serde(rename = "ServiceID")]
    pub service_id: String,
    pub service_name: String,
    #[serde(rename = "Type", skip_serializing_if = "String::is_empty")]
    pub kind: String,
    #[serde(skip_serializing_if = "Value::is_null", deserialize_with = "verbatim::value")]
    pub definition: Value,
    pub create_index: u64,
    /// Zero for a check that is yet to be created.
    pub modify_index: u64,
}

/// A check of Consul that is probed here.
#[derive(Debug, Clone)]
pub struct Followed {
    pub theirs: HealthCheck,
    pub key: CheckKey,
    /// The id of its row in our store.
    pub row: ArcStr,
    /// Since when this daemon has had this definition. Earlier results say nothing about it.
    pub since: Timestamp,
    /// How long it may be critical before its instance is deregistered.
    pub deregister_after: Option<Duration>,
}

/// Turns listings into instances. It remembers what each definition means, since most listings only
/// differ in statuses.
#[derive(Debug)]
pub(super) struct Converter {
    tls: CheckTls,
    known: HashMap<ArcStr, Known>,
}

#[derive(Debug)]
struct Known {
    /// All that the meaning depends on.
    given: Value,
    since: Timestamp,
    /// `None` if the check is not probed.
    meaning: Option<Meaning>,
}

#[derive(Debug)]
struct Meaning {
    instance: Instance,
    spec: CheckSpec,
    deregister_after: Option<Duration>,
}

impl Converter {
    pub(super) fn new(tls: CheckTls) -> Self {
        Self { tls, known: HashMap::new() }
    }

    pub(super) fn convert(
        &mut self,
        listing: &Listing,
        now: Timestamp,
    ) -> (Vec<Discovered>, Vec<Followed>) {
        let mut before = std::mem::take(&mut self.known);
        let (mut found, mut followed) = (BTreeMap::<InstanceId, Discovered>::new(), Vec::new());
        for (check, pinged) in listing.all() {
            let row: ArcStr = format!("consul:{}/{}", check.node, check.id).into();
            let HealthCheck { name, notes, service_id, service_name, definition, .. } = &check;
            let given = match pinged {
                Some(address) => json!(address),
                None => {
                    json!([name, notes, service_id, service_name, definition, check.create_index])
                }
            };
            let known = before.remove(&row).filter(|known| known.given == given);
            let known = known.unwrap_or_else(|| {
                let meaning = self.meaning(&check, pinged, &row).unwrap_or_else(|reason| {
                    let reason = redact::quotations(&reason, &given.to_string());
                    warn!(node = check.node, check = check.id, reason, "Check of Consul left out");
                    None
                });
                Known { given, since: now, meaning }
            });
            if let Some(Meaning { instance, spec, deregister_after }) = &known.meaning {
                let one = match found.entry(instance.id.clone()) {
                    Entry::Occupied(one) => one.into_mut(),
                    Entry::Vacant(place) => place.insert(Discovered {
                        registration: Registration {
                            instance: instance.clone(),
                            checks: Vec::new(),
                        },
                        graces: Vec::new(),
                        revision: 0,
                    }),
                };
                one.registration.checks.push(spec.clone());
                one.revision = one.revision.max(known.since.millis().unsigned_abs());
                followed.push(Followed {
                    theirs: check,
                    key: CheckKey {
                        instance: instance.id.clone(),
                        check: spec.definition.id.clone(),
                    },
                    row: row.clone(),
                    since: known.since,
                    deregister_after: *deregister_after,
                });
            }
            self.known.insert(row, known);
        }
        (found.into_values().collect(), followed)
    }

    fn meaning(
        &self,
        check: &HealthCheck,
        pinged: Option<&str>,
        row: &ArcStr,
    ) -> Result<Option<Meaning>, String> {
        let (spec, deregister_after) = if let Some(address) = pinged {
            (ping(address)?, None)
        } else {
            let Some(definition) = probed(check)? else { return Ok(None) };
            let context =
                Context { origin: Origin::Api, programs: Programs::Refused, tls: &self.tls };
            let naming = Naming { id: check.id.clone(), name: check.id.clone() };
            let spec = definition.assigned_in(context, &naming).map_err(|error| error.message)?;
            let after = set(definition.deregister_critical_service_after);
            (spec, after.filter(|_| !check.service_id.is_empty()))
        };
        let instance = instance(check, spec.endpoint.clone())?;
        let spec = CheckSpec { consul_id: Some(row.clone()), ..spec };
        Ok(Some(Meaning { instance, spec, deregister_after }))
    }
}

impl Listing {
    /// Every check, with the address to ping if it is a node's liveness check. That one is there
    /// whether or not Consul has it yet.
    fn all(&self) -> Vec<(HealthCheck, Option<&str>)> {
        let (alive, others): (Vec<_>, Vec<_>) =
            self.checks.iter().partition(|check| check.id == NODE_CHECK);
        let alive: HashMap<_, _> = alive.into_iter().map(|check| (&check.node, check)).collect();
        let is_pinged = |node: &&Node| {
            let asked = node.meta.as_ref().and_then(|meta| meta.get(EXTERNAL_PROBE));
            asked.is_some_and(|asked| asked == "true")
        };
        let pings = self.nodes.iter().filter(is_pinged).map(|node| {
            let new = || HealthCheck {
                node: node.name.clone(),
                id: NODE_CHECK.to_owned(),
                name: NODE_CHECK_NAME.to_owned(),
                ..HealthCheck::default()
            };
            let check = alive.get(&node.name).map_or_else(new, |&check| check.clone());
            (check, Some(node.address.as_str()))
        });
        others.into_iter().map(|check| (check.clone(), None)).chain(pings).collect()
    }
}

/// The definition of a check, unless it has none.
fn probed(check: &HealthCheck) -> Result<Option<CheckDefinition>, String> {
    const NOT_KEPT: &str = "Consul drops that from the definition when a status is written";
    let definition = external::definition(check.definition.to_string().as_bytes());
    let Some(definition) = definition.map_err(|error| error.message)? else {
        let is_command = check.definition.get("ScriptArgs").is_some_and(|args| !args.is_null());
        return if is_command { Err("commands are never run".into()) } else { Ok(None) };
    };
    if !matches!(definition.kind(), Some(Kind::Http | Kind::Tcp)) {
        return Err(format!("it is neither HTTP nor TCP, and {NOT_KEPT}"));
    }
    if definition.disable_redirects || definition.tcp_use_tls {
        return Err(format!("it has DisableRedirects or TCPUseTLS, and {NOT_KEPT}"));
    }
    let text = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
    Ok(Some(CheckDefinition {
        id: Some(check.id.parse().map_err(|error| format!("invalid id: {error}"))?),
        name: text(&check.name),
        notes: text(&check.notes),
        ..definition
    }))
}

fn ping(address: &str) -> Result<CheckSpec, String> {
    let invalid = |error: &dyn std::error::Error| format!("cannot ping {address:?}: {error}");
    let host = address.parse::<Host>().map_err(|error| invalid(&error))?;
    // Only the probe is taken from the URL, in which an IPv6 address would need brackets.
    let (spec, _) = parse_short("icmp://localhost").map_err(|error| invalid(&error))?;
    let two = NonZeroU32::MIN.saturating_add(1);
    let definition = Definition {
        id: NODE_CHECK.parse().expect("a word is an id"),
        name: Some(NODE_CHECK_NAME.into()),
        notes: None,
        probe: prepared::probe(spec, Origin::Api).map_err(|error| invalid(&error))?,
        schedule: PINGS,
        thresholds: Thresholds::new(NonZeroU32::MIN, two, two).expect("the two are equal"),
        initial: Verdict::Unknown,
        slo_objective: Definition::DEFAULT_OBJECTIVE,
    };
    let endpoint = Some(Endpoint::new(host, 0));
    Ok(CheckSpec { definition: Arc::new(definition), endpoint, consul_id: None })
}

/// The instance that a check belongs to, at the address that it probes.
fn instance(check: &HealthCheck, endpoint: Option<Endpoint>) -> Result<Instance, String> {
    let (id, service) = match check.service_id.as_str() {
        "" => (format!("consul:{}", check.node), NODES),
        id => (format!("consul:{}/{id}", check.node), check.service_name.as_str()),
    };
    let meta = [(discovered::SOURCE, SOURCE.0), ("consul_node", check.node.as_str())];
    Ok(Instance {
        id: id.parse().map_err(|error| format!("invalid id: {error}"))?,
        service: service.parse().map_err(|error| format!("invalid service name: {error}"))?,
        endpoint: endpoint.unwrap_or_else(|| Endpoint::new(Host::as_written(&check.node), 0)),
        tags: Arc::default(),
        meta: Arc::new(meta.into_iter().map(|(key, value)| (key.into(), value.into())).collect()),
    })
}
