//! The latest of Consul's user events, kept in memory.

use std::{collections::VecDeque, sync::Arc};

use serde::{Serialize, Serializer};
use tokio::sync::watch;
use uuid::Uuid;

use rollcall_model::sync::Mutex;

/// Number of events kept, as in Consul.
const KEPT: usize = 256;

/// An event as Consul shows it.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Event {
    #[serde(rename = "ID", serialize_with = "as_text")]
    pub(super) id: Uuid,
    pub(super) name: String,
    pub(super) payload: Option<String>,
    pub(super) node_filter: String,
    pub(super) service_filter: String,
    pub(super) tag_filter: String,
    pub(super) version: u32,
    #[serde(rename = "LTime")]
    pub(super) ltime: u64,
}

fn as_text<S: Serializer>(id: &Uuid, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(id)
}

impl Event {
    pub(super) fn index(&self) -> u64 {
        let (high, low) = self.id.as_u64_pair();
        high ^ low
    }
}

/// The latest events.
#[derive(Debug, Default)]
pub(super) struct Fired {
    ring: Mutex<Ring>,
    pub(super) changed: watch::Sender<()>,
}

#[derive(Debug, Default)]
struct Ring {
    events: VecDeque<Arc<Event>>,
    clock: u64,
}

impl Fired {
    pub(super) fn push(&self, event: Event) {
        {
            let mut ring = self.ring.lock();
            ring.clock += 1;
            let event = Event { ltime: ring.clock, ..event };
            ring.events.push_back(event.into());
            if ring.events.len() > KEPT {
                ring.events.pop_front();
            }
        }
        self.changed.send_replace(());
    }

    /// The events with this name, or all events, oldest first.
    pub(super) fn list(&self, name: Option<&str>) -> Vec<Arc<Event>> {
        let ring = self.ring.lock();
        let wanted = |event: &&Arc<Event>| name.is_none_or(|name| event.name == name);
        ring.events.iter().filter(wanted).cloned().collect()
    }
}
