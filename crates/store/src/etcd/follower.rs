//! Keeps a mirror equal to etcd: lists the rows, then applies the changes of each revision.

use std::{
    mem,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use tokio::{sync::mpsc, task::spawn_blocking, time::Instant};
use tokio_util::sync::CancellationToken;
use tracing::{error, info};

use rollcall_model::clock::Anchor;
use rollcall_outbound::etcd::{Update, pb};

use super::{
    Mirror, copy,
    freshness::{self, Stage},
    index,
    keys::{self, Keys},
};
use crate::{
    Change, Delta, FIRST_INDEX, Index, Key, Row, Settled, Store, Tables, history::History,
    tables::Trace, tx::Done,
};

/// The task behind a mirror. Without it the mirror is stale.
#[derive(Debug)]
pub struct Follower {
    store: Arc<Store>,
    requests: mpsc::Receiver<freshness::Request>,
    /// Where a copy of the mirror is kept.
    file: Option<PathBuf>,
}

impl Follower {
    pub(super) const fn new(
        store: Arc<Store>,
        requests: mpsc::Receiver<freshness::Request>,
    ) -> Self {
        Self { store, requests, file: None }
    }

    /// Keeps a copy of the mirror in this file, and begins with that if etcd does not answer.
    pub fn saving_to(self, file: PathBuf) -> Self {
        Self { file: Some(file), ..self }
    }

    /// Follows etcd until told to stop.
    pub async fn run(self, stop: CancellationToken) {
        let Self { store, requests, file } = self;
        let Some(mirror) = &store.mirror else { return };
        let ended = CancellationToken::new();
        let following = async {
            tokio::select! {
                () = stop.cancelled() => {}
                () = Box::pin(follow(&store, mirror, file.as_deref())) => {}
                () = Box::pin(freshness::serve(&store, mirror, requests)) => {}
            }
            mirror.status.send_modify(|status| status.is_fresh = false);
            ended.cancel();
        };
        let saving = async {
            if let Some(file) = &file {
                Box::pin(copy::keep(&store, mirror, file, &ended)).await;
            }
        };
        tokio::join!(following, saving);
    }
}

/// The `saved` copy is used if the first attempt to list fails.
async fn follow(store: &Arc<Store>, mirror: &Mirror, mut saved: Option<&Path>) {
    let mut updates = mirror.client.follow(mirror.keys.catalog.clone());
    loop {
        match updates.next().await {
            Update::Listed(listing) => {
                saved = None;
                mirror.status.send_modify(|status| {
                    status.is_fresh = false;
                    if status.stage == Stage::Aligned {
                        status.stage = Stage::Listed;
                    }
                });
                let (target, keys) = (Arc::clone(store), mirror.keys.clone());
                let listed = spawn_blocking(move || target.replace(tables(&keys, listing.kvs)));
                if listed.await.is_err() {
                    return;
                }
                mirror.status.send_modify(|status| status.replaced(Stage::Listed, Duration::ZERO));
                store.topics.wake_all();
            }
            Update::Changed { revision, events } => {
                let revision = Revision::new(&mirror.keys, index(revision), &events);
                // Some clients treat very small indexes as if there were none.
                let aligns = revision.begins_epoch && revision.index >= FIRST_INDEX;
                if aligns {
                    mirror.status.send_modify(|status| status.stage = Stage::Aligned);
                }
                store.advance(revision);
            }
            Update::CutOff(error) => {
                mirror.note_error(error);
                if let Some(file) = saved.take()
                    && let Some((tables, age)) = copy::load(mirror, file).await
                {
                    store.replace(tables);
                    mirror.status.send_modify(|status| status.replaced(Stage::Saved, age));
                    store.topics.wake_all();
                }
            }
            Update::Resumed => {}
        }
    }
}

/// Rows are put in this order and deleted in the opposite one, as they depend on each other.
const fn rank(key: &Key) -> i8 {
    match key {
        Key::Node(_) => 1,
        Key::Service(..) => 2,
        Key::Check(..)
        | Key::Pair(_)
        | Key::Session(_)
        | Key::Tombstone(_)
        | Key::Note(_)
        | Key::Coordinate(..) => 3,
    }
}

/// The row in a value. One that cannot be read counts as absent, and cannot be written.
fn row(keys: &Keys, stored: &pb::KeyValue) -> Option<Row> {
    let report = |error: &String| {
        let key = String::from_utf8_lossy(&stored.key);
        error!(%key, error, "Ignoring an unreadable row in etcd; delete the key to write it again");
    };
    keys::decode(keys, stored).inspect_err(report).ok()
}

/// The tables that hold these rows. Every topic has changed with the latest of them.
fn tables(keys: &Keys, mut stored: Vec<pb::KeyValue>) -> Tables {
    let latest = stored.iter().map(|stored| index(stored.mod_revision)).max().unwrap_or(0);
    let (mut tables, mut trace) = (Tables::default(), Trace::default());
    tables.begin_at(latest);
    stored.sort_by_cached_key(|stored| keys.parse(&stored.key).as_ref().map(rank));
    for stored in stored.into_iter().filter(|stored| keys.parse(&stored.key).is_some()) {
        if let Some(row) = row(keys, &stored) {
            tables.apply(latest, &row.key(), Some(row), &mut trace);
            trace.clear();
        }
    }
    tables.resume_delays(Anchor::read());
    info!(index = latest, rows = ?tables.count(), "Read the catalog from etcd");
    tables
}

/// The changes of one transaction in etcd.
#[derive(Debug)]
struct Revision {
    index: Index,
    /// Whether it only deletes notes without putting the head, as the end of a lease does. A later
    /// list would not show that it has happened, so it has no index of its own.
    is_quiet: bool,
    begins_epoch: bool,
    rows: Vec<(Key, Option<Row>)>,
}

impl Revision {
    fn new(keys: &Keys, index: Index, events: &[pb::Event]) -> Self {
        let mut revision = Self { index, is_quiet: true, begins_epoch: false, rows: Vec::new() };
        for event in events {
            let Some(stored) = &event.kv else { continue };
            let key = keys.parse(&stored.key);
            revision.is_quiet &= event.is_delete() && matches!(key, Some(Key::Note(_)));
            revision.begins_epoch |= stored.key == keys.epoch.as_bytes();
            if let Some(key) = key {
                let after = if event.is_delete() { None } else { row(keys, stored) };
                revision.rows.push((key, after));
            }
        }
        revision.rows.sort_by_key(|(key, row)| if row.is_some() { rank(key) } else { -rank(key) });
        revision
    }
}

impl Store {
    /// Replaces all rows. Subscribers have to read everything again.
    fn replace(&self, mut new: Tables) {
        let mut tables = self.tables.write();
        // An etcd that was restored from a backup has rolled changes back.
        new.reverts = tables.reverts + u64::from(new.index < tables.index);
        let settled = Settled { index: new.index, reverts: new.reverts };
        let old = mem::replace(&mut *tables, new);
        drop(tables);
        {
            let mut history = self.history.lock();
            *history = History::beginning_after(settled.index);
            drop(self.deltas.send(Arc::new([])));
        }
        self.settled.send_replace(settled);
        // Freed last, so that neither readers nor subscribers wait for it.
        drop(old);
    }

    /// Applies and publishes a revision.
    fn advance(&self, revision: Revision) {
        let mut tables = self.tables.write();
        let index = if revision.is_quiet { tables.index } else { revision.index };
        let (mut changes, mut trace) = (Vec::new(), Trace::default());
        for (key, after) in revision.rows {
            let before = tables.row(&key);
            // The rows spell the node as it was registered.
            let Some(key) = after.as_ref().or(before.as_ref()).map(Row::key) else { continue };
            if let Some(Row::Note(note)) = &after {
                tables.start_delay(note, Instant::now());
            }
            let after = tables.apply(index, &key, after, &mut trace);
            changes.push(Change { key, before, after });
        }
        tables.index = index;
        tables.limit_deletions();
        if revision.begins_epoch {
            tables.begin_epoch(index);
        }
        drop(tables);
        self.publish(vec![Done { delta: Arc::new(Delta { index, changes }), trace }]);
    }
}
