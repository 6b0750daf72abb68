//! Removes what others have registered on the daemon's own node through the catalog.
//!
//! The agent is responsible for its node. Anything there that it does not know is removed at the
//! next sweep, as Consul's agent does when it synchronises with the catalog.

use std::{sync::Arc, time::Duration};

use arcstr::ArcStr;
use tracing::{info, warn};

use rollcall_runtime::housekeeping;
use rollcall_store::{Key, Row, Store, Tables, Tx, WriteError, row::Origin};

use crate::{ALIVE, CONSUL};

/// The time between sweeps.
pub const SWEEP_EVERY: Duration = Duration::from_secs(60);

/// Most rows that are removed with one write, which has to fit into a transaction of etcd.
const BATCH: usize = 60;

/// Sweeps one node of a catalog.
#[derive(Debug)]
pub struct Sweeper {
    pub node: ArcStr,
    pub catalog: Arc<Store>,
}

impl Sweeper {
    pub async fn run(self) {
        let mut ticks = housekeeping::ticks(SWEEP_EVERY);
        loop {
            ticks.tick().await;
            match self.sweep().await {
                Ok(0) => {}
                Ok(removed) => {
                    info!(removed, "Removed foreign instances and checks from this node");
                }
                Err(error) => {
                    warn!(
                        error = &error as &dyn std::error::Error,
                        "Cannot remove foreign instances and checks from this node"
                    );
                }
            }
        }
    }

    /// Removes instances and checks that others have put on this node. Returns their number.
    pub async fn sweep(&self) -> Result<usize, WriteError> {
        let catalog = &self.catalog;
        // A stale one cannot be written, and waits for the next sweep.
        let foreign = if catalog.is_stale() { Vec::new() } else { self.foreign(&catalog.read()) };
        let is_foreign = |row: Row| {
            matches!(&row, Row::Service(row) if row.origin == Origin::Catalog)
                || matches!(&row, Row::Check(row) if row.origin == Origin::Catalog)
        };
        let mut removed = 0;
        for keys in foreign.chunks(BATCH) {
            // Looks again, since some may have been registered here in the meantime.
            let remove = |tx: &mut Tx<'_>| {
                let goes =
                    |key: &&Key| tx.row(key).is_some_and(is_foreign) && tx.delete(Key::clone(key));
                Ok::<_, WriteError>(keys.iter().filter(goes).count())
            };
            removed += catalog.transact(remove).await?;
        }
        Ok(removed)
    }

    fn foreign(&self, tables: &Tables) -> Vec<Key> {
        let service = tables.instance(&self.node, CONSUL).map(|row| row.origin);
        let check = tables.check_ref(&self.node, ALIVE).map(|row| row.origin);
        let own = [service, check].into_iter().filter(|origin| *origin == Some(Origin::Catalog));
        if tables.tally(&self.node).catalog == own.count() {
            return Vec::new();
        }
        let services = tables.each_instance_on(&self.node);
        let services = services.filter(|row| row.origin == Origin::Catalog && *row.id != *CONSUL);
        let checks = tables.each_check_on(&self.node);
        let checks = checks.filter(|row| row.origin == Origin::Catalog && row.id() != ALIVE);
        let services = services.map(|row| Key::Service(self.node.clone(), row.id.clone()));
        services.chain(checks.map(|row| Key::Check(self.node.clone(), row.id().into()))).collect()
    }
}
