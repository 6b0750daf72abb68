//! The rows of one instance, as the unit that is compared and written. So no reader ever sees an
//! instance without its checks.

use std::sync::Arc;

use arcstr::ArcStr;

use rollcall_agent::{ALIVE, CONSUL};
use rollcall_store::{
    CheckRef, Key, Tables, Tx,
    row::{Check, Service, Stamp},
};

/// Maximum size of all outputs of an instance in the catalog, in bytes. With more, its statuses might
/// not fit into a request to etcd.
const MAX_OUTPUTS: usize = 128 * 1024;

/// How far the catalog is from the local store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Difference {
    None,
    /// Only in what checks say, not in their statuses.
    Output,
    Substance,
}

/// What the agent is responsible for of an instance, or of the node itself if the id is empty.
/// Stamps are zero.
#[derive(Debug, Clone, Default)]
pub(super) struct Entry {
    pub(super) id: ArcStr,
    pub(super) service: Option<Service>,
    pub(super) checks: Vec<Check>,
    /// Whether the tags in the catalog stay as they are.
    pub(super) keeps_tags: bool,
}

pub(crate) fn is_agents_service(row: &Service) -> bool {
    row.origin.is_local() || row.id == CONSUL
}

pub(crate) fn is_agents_check(row: CheckRef<'_>) -> bool {
    row.origin.is_local() || row.id() == ALIVE
}

impl Entry {
    pub(super) fn read(tables: &Tables, node: &str, id: &ArcStr) -> Self {
        let stamp = Stamp::default();
        let service = tables.instance(node, id).filter(|row| is_agents_service(row));
        let checks = tables.checks_of(node, id).filter(|row| is_agents_check(*row));
        Self {
            id: id.clone(),
            service: service.map(|row| Service { stamp, ..row.clone() }),
            checks: checks.map(|row| Check { stamp, ..row.unpack() }).collect(),
            keeps_tags: false,
        }
    }

    /// What the catalog gets of it. Definitions stay here: they may have secrets.
    pub(super) fn public(mut self) -> Self {
        let share = MAX_OUTPUTS / self.checks.len().max(1);
        for check in &mut self.checks {
            check.definition = ArcStr::new();
            if check.output.len() > share {
                check.output = check.output[..check.output.floor_char_boundary(share)].into();
            }
        }
        self
    }

    /// Takes over the tags of the catalog's row if the instance allows that. Returns them if they are
    /// different.
    pub(super) fn adopt_tags(&mut self, existing: Option<&Service>) -> Option<Arc<[ArcStr]>> {
        let allows =
            |row: &&mut Service| row.extras.as_ref().is_some_and(|it| it.enable_tag_override);
        let (own, existing) = (self.service.as_mut().filter(allows)?, existing?);
        self.keeps_tags = true;
        (own.tags != existing.tags).then(|| {
            Arc::make_mut(&mut own.shape).tags = Arc::clone(&existing.tags);
            Arc::clone(&existing.tags)
        })
    }

    pub(super) fn difference(&self, existing: &Self) -> Difference {
        if self.service != existing.service || self.checks.len() != existing.checks.len() {
            return Difference::Substance;
        }
        let of_check = |(own, other): (&Check, &Check)| {
            let Check { judged, since, .. } = *other;
            if own == other {
                Difference::None
            } else if *other
                == (Check { judged, since, output: other.output.clone(), ..own.clone() })
            {
                Difference::Output
            } else {
                Difference::Substance
            }
        };
        self.checks.iter().zip(&existing.checks).map(of_check).max().unwrap_or(Difference::None)
    }

    /// Makes the catalog have it. What others have registered on the node stays.
    pub(super) fn write(&self, tx: &mut Tx<'_>, node: &ArcStr) {
        let existing = Self::read(tx, node, &self.id);
        for check in existing.checks {
            if self.checks.iter().all(|own| own.id != check.id) {
                tx.delete(Key::Check(node.clone(), check.id));
            }
        }
        match (self.service.clone(), existing.service) {
            (Some(mut own), existing) => {
                if let Some(existing) = existing.filter(|_| self.keeps_tags) {
                    Arc::make_mut(&mut own.shape).tags = Arc::clone(&existing.tags);
                }
                tx.put(own);
            }
            (None, Some(_)) => {
                tx.delete(Key::Service(node.clone(), self.id.clone()));
            }
            (None, None) => {}
        }
        for check in &self.checks {
            tx.put(check.clone());
        }
    }
}
