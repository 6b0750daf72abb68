//! A mirror of a real etcd for unit tests.

#![allow(clippy::unwrap_used, reason = "only tests use this")]

use std::{
    future::poll_fn,
    sync::{Arc, Mutex, mpsc},
    time::Duration,
};

use tokio::runtime::{Builder, Runtime};
use tokio_util::sync::CancellationToken;

use rollcall_outbound::etcd::{
    Client,
    testing::{self, Etcd},
};

use crate::Store;

/// A mirror with a runtime of its own, so that it follows etcd while a test blocks or pauses time.
#[derive(Debug)]
pub struct Replica {
    pub store: Arc<Store>,
    pub client: Client,
    pub stop: CancellationToken,
    pub activity: Activity,
    runtime: Option<Runtime>,
}

/// Locked while the mirror's task is running.
#[derive(Debug, Default, Clone)]
pub struct Activity(Arc<Mutex<()>>);

impl Activity {
    /// Blocks until the listeners of all applied writes are woken. A write returns a moment before
    /// that, in which paused time would advance to their deadlines.
    pub fn wait_idle(&self) {
        drop(self.0.lock().unwrap());
    }
}

impl Replica {
    /// A mirror that has caught up.
    pub fn new(etcd: &Etcd, prefix: &str) -> Self {
        let replica = Self::start(etcd, prefix);
        replica.wait_fresh();
        replica
    }

    /// A mirror that may not have reached etcd yet.
    pub fn start(etcd: &Etcd, prefix: &str) -> Self {
        let runtime = Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
        let (client, stop) = (testing::client(etcd), CancellationToken::new());
        let (store, follower) = super::open(client.clone(), prefix);
        let activity = Activity::default();
        let (running, mut following) = (activity.clone(), Box::pin(follower.run(stop.clone())));
        runtime.spawn(poll_fn(move |context| {
            let _running = running.0.lock().unwrap();
            following.as_mut().poll(context)
        }));
        Self { store, client, stop, activity, runtime: Some(runtime) }
    }

    pub fn wait_fresh(&self) {
        let store = Arc::clone(&self.store);
        self.block_on(async move { store.fresh().await });
    }

    /// Runs a future on the mirror's runtime, and blocks the thread until it is done.
    #[track_caller]
    pub fn block_on<T: Send + 'static>(&self, work: impl Future<Output = T> + Send + 'static) -> T {
        let (done, result) = mpsc::sync_channel(1);
        self.runtime.as_ref().unwrap().spawn(async move { drop(done.send(work.await)) });
        result.recv_timeout(Duration::from_secs(60)).unwrap()
    }
}

impl Drop for Replica {
    fn drop(&mut self) {
        self.stop.cancel();
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
