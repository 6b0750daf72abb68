//! What the hub gives an agent to probe besides its pods: gzipped JSON in an annotation of its node's Lease.
//!
//! It has nothing that depends on the size of the cluster. Agents and hubs of different releases read each other's:
//! a new field needs a default.

use std::{
    collections::BTreeMap,
    io::{self, Read as _, Write as _},
    sync::Arc,
};

use arcstr::ArcStr;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use serde::{Deserialize, Serialize};

use rollcall_model::hash;
use rollcall_monitor::checks::discovered::SOURCE;
use rollcall_probe::kubernetes::Destination;
use rollcall_source::{Discovered, SourceId, sharding::Slot};

use super::{
    agents::Peer,
    check::{self, Tuned},
    events::Problems,
    service::Shared,
};

pub(super) const ANNOTATION: &str = "rollcall.dev/work";

/// Most bytes of it. All annotations of an object may have 256 KiB, of which a report may take half.
pub(super) const MAX_SIZE: usize = 120 << 10;

/// Most bytes that are unpacked.
const MAX_UNPACKED: u64 = 16 << 20;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Work {
    pub(super) peers: Vec<Peer>,
    /// Its share of the instances in the agents' configuration, which the hub does not know.
    pub(super) slots: Vec<Slot>,
    /// If there are any, these take their place for the configured `services`, whose failures it then reports.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) reported_slots: Vec<Slot>,
    pub(super) targets: Vec<Arc<Target>>,
    /// The invalid annotations of which it tells.
    pub(super) problems: Vec<Problems>,
}

/// A Service, an Ingress or a route.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Target {
    pub(super) source: ArcStr,
    pub(super) id: ArcStr,
    meta: BTreeMap<ArcStr, ArcStr>,
    checks: Vec<Tuned>,
}

impl Work {
    /// A hash of which instances it has, besides the peers; 0 for none.
    pub(super) fn share(&self) -> u64 {
        let slots = self.slots.iter().chain(&self.reported_slots).map(|it| hash::mix((*it).into()));
        slots
            .chain(self.targets.iter().map(|it| hash::check(&it.id, "")))
            .fold(0, u64::wrapping_add)
    }

    pub(super) fn pack(&self) -> String {
        let json = serde_json::to_vec(self).expect("it is JSON");
        let mut packed = GzEncoder::new(Vec::new(), Compression::default());
        STANDARD.encode(packed.write_all(&json).and(packed.finish()).expect("it is in memory"))
    }

    pub(super) fn unpack(text: &str) -> io::Result<Self> {
        let (packed, mut json) = (STANDARD.decode(text).map_err(io::Error::other)?, Vec::new());
        GzDecoder::new(&*packed).take(MAX_UNPACKED).read_to_end(&mut json)?;
        Ok(serde_json::from_slice(&json)?)
    }
}

impl Target {
    /// `None` if it is not probed.
    pub(super) fn of(shared: &Shared) -> Option<Self> {
        let instance = &shared.instance.as_ref()?.registration.instance;
        let mut meta: BTreeMap<_, _> =
            instance.meta.iter().map(|(key, value)| (key.clone(), value.clone())).collect();
        let (source, id) = (meta.remove(SOURCE)?, instance.id.shared());
        Some(Self { source, id, meta, checks: shared.checks.clone() })
    }

    /// The same instance as an agent would make of the object itself.
    pub(super) fn instance(&self, source: SourceId) -> Option<Discovered> {
        let checks = self.checks.iter().filter_map(|it| it.prepare(Destination::Chosen).ok());
        let meta: Vec<_> = self.meta.iter().map(|(key, value)| (&**key, &**value)).collect();
        let registration =
            check::registration(source, &self.id, &self.id, &meta, checks.collect())?;
        Some(Discovered { registration, graces: Vec::new(), revision: 0 })
    }
}
