//! The instances of the whole cluster, as incidents see them.
//!
//! Every daemon reads the same rows of the catalog, and so derives the same incidents.

use std::{
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use arcstr::ArcStr;

use super::subject;
use crate::{
    agent::{NODE_MAINTENANCE, SERVICE_MAINTENANCE, publish::holds::status},
    judge::{
        self,
        incident::{Millis, sample::Failure},
    },
    model::{Status, clock, compact::Pairs},
    monitor::incidents::population::{Population, Subject},
    probe::http::reported_components,
    store::{CheckRef, Checked, Store, Tables},
};

/// The catalog does not say when a check last passed. This long ago is assumed.
const PASSED_AGO: Millis = 30_000;

/// The instances in a mirror of etcd.
#[derive(Debug)]
pub(crate) struct Catalog {
    store: Arc<Store>,
    /// The index at the last look.
    seen: AtomicU64,
}

impl Catalog {
    pub(crate) const fn new(store: Arc<Store>) -> Self {
        Self { store, seen: AtomicU64::new(0) }
    }
}

impl Population for Catalog {
    fn each(&self, look: &mut dyn FnMut(&dyn Subject)) {
        self.seen.store(self.store.read().index(), Relaxed);
        let names: Vec<_> = self.store.read().service_names().cloned().collect();
        let now = clock::now().millis();
        for name in names {
            // The mirror waits for one service at most.
            let tables = self.store.read();
            for instance in tables.checked_service(&name) {
                look(&Listed { tables: &tables, instance, now });
            }
        }
    }

    fn has_changed(&self) -> bool {
        self.store.read().index() != self.seen.load(Relaxed)
    }

    fn is_stale(&self) -> bool {
        self.store.is_stale() || self.store.is_blank()
    }
}

struct Listed<'a> {
    tables: &'a Tables,
    instance: &'a Checked,
    now: Millis,
}

impl Listed<'_> {
    /// The checks that daemons run, with what these have observed.
    fn checks(&self) -> impl Iterator<Item = (CheckRef<'_>, Status)> {
        let node = self.tables.node(&self.instance.row.node);
        let is_shared = node.is_some_and(|node| subject::is_shared_node(node));
        self.instance.checks().filter_map(move |row| {
            let is_judged = if is_shared && subject::has_probe(row) {
                true
            } else if row.origin.is_local() && !row.run.is_empty() {
                row.judged
            } else {
                return None;
            };
            Some((row, if is_judged { status(subject::agreed(row)) } else { Status::Unknown }))
        })
    }
}

impl Subject for Listed<'_> {
    fn service(&self) -> ArcStr {
        self.instance.row.name.clone()
    }

    fn meta(&self) -> &Pairs {
        &self.instance.row.meta
    }

    fn tags(&self) -> Vec<ArcStr> {
        self.instance.row.tags.iter().map(|tag| tag.as_str().into()).collect()
    }

    fn status(&self) -> Status {
        if self.tables.check_ref(&self.instance.row.node, NODE_MAINTENANCE).is_some()
            || self.instance.checks().any(|row| row.id().starts_with(SERVICE_MAINTENANCE))
        {
            return Status::Maintenance;
        }
        judge::worst(self.checks().map(|(_, status)| status))
    }

    fn location(&self) -> (Option<ArcStr>, Option<ArcStr>) {
        let row = &self.instance.row;
        if row.node == subject::NODE {
            return (Some(row.address.as_str().into()), None);
        }
        // Every node has a loopback address of its own.
        let is_loopback = row.address == "localhost"
            || row.address.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback());
        let is_own = !row.address.is_empty() && !is_loopback;
        (is_own.then(|| row.address.as_str().into()), Some(row.node.clone()))
    }

    fn failure(&self) -> Option<Failure> {
        let critical = self.checks().filter(|(_, status)| *status == Status::Critical);
        let failure = |(row, _): (CheckRef<'_>, Status)| {
            let (remarks, stamp) = (row.remarks(), row.since().millis());
            let detail = remarks.strip(&row.output()).to_owned();
            Failure {
                instance: format!("{}/{}", row.node, row.service()).into(),
                // A row that is held back has the time of the status before.
                since: if remarks.held { self.now } else { stamp },
                stamp,
                components: reported_components(&row.kind, &detail),
                detail,
                ..Failure::default()
            }
        };
        critical.map(failure).reduce(Failure::with)
    }

    fn last_passed(&self) -> Option<Millis> {
        self.checks().next().map(|_| self.now - PASSED_AGO)
    }
}
