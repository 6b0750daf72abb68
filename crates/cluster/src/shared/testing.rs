//! A cluster without etcd.

#![allow(clippy::unwrap_used, clippy::wildcard_imports, reason = "only tests use this")]

use std::{collections::BTreeMap, time::Duration};

use futures_util::FutureExt as _;

use rollcall_monitor::events::Log;
use rollcall_outbound::etcd::{Listing, Update, pb};
use rollcall_runtime::metrics::Daemon;
use rollcall_store::WriteError;

use super::*;

/// What the daemons of a cluster have in common. Their agents write straight to the catalog, and none has shared checks.
#[derive(Debug)]
pub struct Common {
    catalog: Arc<Store>,
    /// The board's values by their keys.
    keys: Mutex<BTreeMap<Vec<u8>, Vec<u8>>>,
}

pub struct Member {
    pub agent: Agent,
    pub shared: Arc<SharedChecks>,
    common: Arc<Common>,
}

impl Common {
    pub fn new() -> Arc<Self> {
        Arc::new(Self { catalog: Store::in_memory().into(), keys: Mutex::default() })
    }

    pub fn join(
        self: &Arc<Self>,
        name: &str,
        check_table: Arc<CheckTable>,
        (events, metrics): (Log, Daemon),
    ) -> Member {
        let (store, node) =
            (Arc::clone(&self.catalog), row::Node { name: name.into(), ..row::Node::default() });
        store.write(|tx| Ok::<_, WriteError>(tx.put(node))).now_or_never().unwrap().unwrap();
        let local = LocalNode { node: name.into(), store, check_table, metrics, events };
        let context = Context::new(&Config::default().into(), &local, &Setup::default());
        // Its keys have gone with its last lease.
        for key in [context.keys.errors(name), context.keys.report(name)] {
            self.keys.lock().remove(key.as_bytes());
        }
        let shared = SharedChecks::without_etcd(context.into(), Arc::clone(&self.catalog));
        Member { agent: Agent::of(local, Setup::default()).0, shared, common: Arc::clone(self) }
    }
}

impl Member {
    /// Publishes its statuses, and writes and reads the board, until `stop`.
    pub async fn run(&self, stop: &CancellationToken) {
        let publishing = Arc::clone(&self.agent.publisher).run(stop.clone());
        tokio::join!(biased; publishing, stop.run_until_cancelled(self.keep_board()));
    }

    async fn keep_board(&self) {
        let mut seen = BTreeMap::new();
        loop {
            sleep(Duration::from_millis(250)).await;
            let keys = &mut *self.common.keys.lock();
            for request in self.shared.announcer.take(1).1.into_iter().filter_map(|it| it.request) {
                if let pb::request_op::Request::RequestPut(put) = request {
                    keys.insert(put.key, put.value);
                } else if let pb::request_op::Request::RequestDeleteRange(deletion) = request {
                    keys.remove(&deletion.key);
                }
            }
            if seen != *keys {
                seen.clone_from(keys);
                let kvs = keys.clone().into_iter().map(|(key, value)| pb::KeyValue {
                    key,
                    value,
                    ..Default::default()
                });
                let listed = Update::Listed(Listing { revision: 1, kvs: kvs.collect() });
                self.shared
                    .board
                    .send_if_modified(|it| it.apply(&self.shared.context.keys, &listed));
            }
        }
    }
}

impl SharedChecks {
    pub(super) fn without_etcd(context: Arc<Context>, catalog: Arc<Store>) -> Arc<Self> {
        // It is never called.
        let etcd = serde_json::from_value(serde_json::json!({ "endpoints": ["127.0.0.1:1"] }));
        Arc::new(Self {
            context,
            client: etcd::Client::new(&etcd.unwrap()).unwrap(),
            catalog,
            board: watch::Sender::default(),
            announcer: Announcer::default(),
            campaigns: election::Campaigns::default(),
            configured: watch::Sender::default(),
            dirty: DirtySet::default(),
            changed: Mutex::default(),
            posts: Arc::default(),
        })
    }

    /// A catalog in memory is always fresh, so this uses the other cause of staleness.
    #[cfg(test)]
    pub(super) fn set_stale(&self, is_stale: bool) {
        self.client.set_full(is_stale);
    }
}
