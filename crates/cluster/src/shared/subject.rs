//! Which instances of the catalog and of the configuration are shared, and what their checks mean.

use std::{collections::HashMap, sync::Arc, time::Duration};

use arcstr::ArcStr;

use rollcall_agent::{
    ALIVE, Admission, FileDefinitions, SERVICE_MAINTENANCE, publish::holds::status, rows,
};
use rollcall_definition::{UniqueIds, external};
use rollcall_judge::Verdict;
use rollcall_model::{InstanceId, Status, clock, hash};
use rollcall_monitor::checks::{CheckSpec, Instance, Registration};
use rollcall_probe::{Endpoint, Host, Target};
use rollcall_store::{
    CheckRef, Tables, folded,
    row::{Health, Node, Origin},
};

use super::slots::Slot;

/// The node of the catalog that has the configured shared services.
pub(super) const NODE: &str = "rollcall-shared";

/// A shared instance, or an external node with the checks of its own.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Subject {
    pub(super) slot: Slot,
    /// Its id in the check table: `node/instance`.
    pub(super) id: InstanceId,
    node_len: usize,
}

impl Subject {
    /// `instance` is empty for the node itself. `None` if they make no valid id together.
    pub(super) fn new(node: &str, instance: &str) -> Option<Self> {
        let node = folded(node);
        let id: InstanceId = format!("{node}/{instance}").parse().ok()?;
        Some(Self { slot: Slot::of(id.as_str()), id, node_len: node.len() })
    }

    /// The shared instance with this id. The name of a node may contain slashes, too.
    pub(super) fn find(tables: &Tables, id: &str) -> Option<Self> {
        let all = id.match_indices('/').filter_map(|(at, _)| Self::new(&id[..at], &id[at + 1..]));
        all.into_iter().find(|subject| subject.is_in(tables))
    }

    pub(super) fn node(&self) -> &str {
        &self.id.as_str()[..self.node_len]
    }

    pub(super) fn instance(&self) -> &str {
        &self.id.as_str()[self.node_len + 1..]
    }

    pub(super) fn is_configured(&self) -> bool {
        self.node() == NODE
    }

    /// Whether the catalog has it as something to be shared.
    pub(super) fn is_in(&self, tables: &Tables) -> bool {
        if self.is_configured() {
            return tables.instance(NODE, self.instance()).is_some();
        }
        tables.node(self.node()).is_some_and(|node| is_external(node))
            && tables.checks_of(self.node(), self.instance()).any(has_probe)
    }

    /// The row of one of its checks.
    pub(super) fn row<'a>(&self, tables: &'a Tables, check: &str) -> Option<CheckRef<'a>> {
        tables.check_ref(self.node(), check).filter(|row| *row.service() == self.instance())
    }

    /// The same, if an owner may continue from its status.
    pub(super) fn status_row<'a>(&self, tables: &'a Tables, check: &str) -> Option<CheckRef<'a>> {
        self.row(tables, check).filter(|_| !tables.is_saved_copy())
    }
}

/// For how long the daemon on a node has been failed, and so has said nothing about its instances.
pub(super) fn failed_for(tables: &Tables, node: &str) -> Option<Duration> {
    let alive = tables.check_ref(node, ALIVE).filter(|it| it.status == Health::Critical)?;
    Some(clock::now().since(alive.since()))
}

pub(super) fn is_external(node: &Node) -> bool {
    let value = node.meta.as_ref().and_then(|meta| meta.get(external::EXTERNAL_NODE));
    value.is_some_and(|value| value == "true")
}

/// Whether the checks on a node can be shared.
pub(super) fn is_shared_node(node: &Node) -> bool {
    node.name == NODE || is_external(node)
}

/// Whether a row of such a node is that of a shared check.
pub(super) fn has_probe(row: CheckRef<'_>) -> bool {
    // Every daemon asks this of every row, so the definition is not parsed. The catalog writes it.
    const KEYS: [&str; 5] = ["\"HTTP\":", "\"TCP\":", "\"UDP\":", "\"GRPC\":", "\"H2PING\":"];
    let definition = row.definition();
    let is_probed = row.node == NODE
        || (row.origin == Origin::Catalog && KEYS.iter().any(|key| definition.contains(key)));
    is_probed && !is_maintenance(row)
}

/// Whether a row puts its instance into maintenance.
pub(super) fn is_maintenance(row: CheckRef<'_>) -> bool {
    row.id().strip_prefix(SERVICE_MAINTENANCE).is_some_and(|id| *row.service() == id)
}

/// The status that counts for alerts and incidents. A failure from within maintenance is not `judged`.
pub(super) fn observed(tables: &Tables, row: CheckRef<'_>) -> Status {
    if row.judged && !tables.is_saved_copy() { status(agreed(row)) } else { Status::Unknown }
}

/// The verdict of the daemons according to a row: not the status that a client has registered, and
/// not the one that a hold keeps published.
pub(super) fn agreed(row: CheckRef<'_>) -> Verdict {
    match rows::published(row.status) {
        _ if row.run.is_empty() => Verdict::Unknown,
        Verdict::Passing if row.remarks().forecast => Verdict::Warning,
        published if !row.remarks().held => published,
        Verdict::Critical => Verdict::Passing,
        Verdict::Unknown | Verdict::Passing | Verdict::Warning => Verdict::Critical,
    }
}

/// The shared instances of the configuration, by their ids.
#[derive(Debug, Default)]
pub(super) struct Configured {
    pub(super) instances: HashMap<ArcStr, Registration>,
    /// Equal for daemons that have the same instances, and checks of the same targets.
    pub(super) digest: u64,
    pub(super) files: Arc<FileDefinitions>,
}

impl Configured {
    pub(super) fn new(registrations: Vec<Registration>, files: Arc<FileDefinitions>) -> Self {
        let hashes = registrations.iter().flat_map(|Registration { instance, checks }| {
            let targets = checks.iter().map(|check| {
                let endpoint = check.endpoint.as_ref().unwrap_or(&instance.endpoint).clone();
                let target = Target::new(Arc::clone(&check.definition.probe), endpoint);
                format!("{} {}", check.definition.id, target.url())
            });
            let all = targets.chain([instance.endpoint.to_string()]);
            all.map(|text| hash::check(instance.id.as_str(), &text))
        });
        // Without its lowest bits, every reader of JSON can hold it.
        let digest = hashes.fold(0, u64::wrapping_add) >> 11;
        let instances = registrations.into_iter().map(|one| (one.instance.id.shared(), one));
        Self { instances: instances.collect(), digest, files }
    }
}

/// Where the definitions of shared checks come from.
#[derive(Debug, Clone, Copy)]
pub(super) struct Definitions<'a> {
    pub(super) admission: &'a Admission,
    pub(super) tables: &'a Tables,
    pub(super) configured: &'a Configured,
}

impl Definitions<'_> {
    /// What is probed for a subject, and why any of its checks is not.
    pub(super) fn registration(&self, subject: &Subject) -> (Option<Registration>, Vec<String>) {
        let Some(instance) = self.instance(subject) else {
            let problem = if subject.is_configured() {
                "this daemon's configuration does not have it"
            } else {
                "the name of its service is not valid"
            };
            return (None, vec![problem.to_owned()]);
        };
        let (mut checks, mut problems) = (self.configured_checks(subject), Vec::new());
        if !subject.is_configured() {
            let mut ids = UniqueIds::default();
            let all = self.tables.checks_of(subject.node(), subject.instance());
            for row in all.filter(|row| has_probe(*row)) {
                match self.admission.external_check(row) {
                    Ok(check) => checks.extend(check.map(|check| ids.assign(check))),
                    Err(refused) => problems.push(format!("{}: {refused}", row.id())),
                }
            }
        }
        (Some(Registration { instance, checks }), problems)
    }

    /// One check by its id in the catalog, with the endpoint that it probes.
    pub(super) fn check(&self, subject: &Subject, id: &str) -> Option<(CheckSpec, Endpoint)> {
        let check = if subject.is_configured() {
            let mut all = self.configured_checks(subject).into_iter();
            all.find(|check| check.consul_id.as_deref() == Some(id))?
        } else {
            let row = subject.row(self.tables, id).filter(|_| subject.is_in(self.tables))?;
            self.admission.external_check(row).ok()??
        };
        let endpoint = check.endpoint.clone().or_else(|| Some(self.instance(subject)?.endpoint))?;
        Some((check, endpoint))
    }

    fn configured_checks(&self, subject: &Subject) -> Vec<CheckSpec> {
        let own = self.configured.instances.get(subject.instance());
        let Some(own) = own.filter(|_| subject.is_configured()) else { return Vec::new() };
        let named = |check: &CheckSpec| CheckSpec {
            consul_id: Some(rows::public_id(&own.instance, check)),
            ..check.clone()
        };
        own.checks.iter().map(named).collect()
    }

    fn instance(&self, subject: &Subject) -> Option<Instance> {
        let instance = if subject.is_configured() {
            self.configured.instances.get(subject.instance())?.instance.clone()
        } else {
            let node = self.tables.node(subject.node())?;
            match subject.instance() {
                "" => Instance {
                    id: subject.id.clone(),
                    service: rows::NODE_INSTANCE.parse().ok()?,
                    endpoint: Endpoint::new(Host::as_written(&node.address), 0),
                    tags: Arc::default(),
                    meta: Arc::default(),
                },
                id => rows::instance(self.tables.instance(&node.name, id)?, node)?,
            }
        };
        Some(Instance { id: subject.id.clone(), ..instance })
    }
}
