//! Counts the rows of a node that are looked for periodically, so that nobody has to go through a
//! million others to learn that there are none.

use crate::row::{CheckShape, Health, Origin, Service};

/// Numbers of rows on a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Tally {
    /// Instances and checks whose origin is the catalog.
    pub catalog: usize,
    /// Critical checks whose instance is to be deregistered if they stay so.
    pub expiring: usize,
}

impl Tally {
    pub(super) fn of_instance(row: &Service) -> Self {
        Self { catalog: (row.origin == Origin::Catalog).into(), expiring: 0 }
    }

    pub(super) fn of_check(shape: &CheckShape, status: Health) -> Self {
        Self {
            catalog: (shape.origin == Origin::Catalog).into(),
            expiring: (status == Health::Critical && shape.deregister_after > 0).into(),
        }
    }

    /// Counts a row as it is now, and no longer as it was before.
    pub(super) fn replace(&mut self, before: Option<Self>, now: Option<Self>) {
        let (before, now) = (before.unwrap_or_default(), now.unwrap_or_default());
        self.catalog = self.catalog + now.catalog - before.catalog;
        self.expiring = self.expiring + now.expiring - before.expiring;
    }
}
