//! Keeps the public from delaying anybody else.
//!
//! The status page is visited most in an outage, when the API and DNS are needed most. So its responses come from a
//! [`cache`], its requests wait in a [`Queue`], and they count towards limits of their own.

use tokio::{sync::Mutex, task::yield_now};

pub(super) mod cache;
pub(super) mod document;

/// Whether a path belongs to the status page. Not by its route: a proxy also passes on paths that have none.
pub(super) fn has_path(path: &str) -> bool {
    path.starts_with("/ui/status") || path.starts_with("/ui/assets/")
}

/// Lets the requests of the public through one by one.
///
/// Without it, a request for the API or DNS would wait for a thread behind one request of each visitor.
#[derive(Debug, Default)]
pub(super) struct Queue(Mutex<()>);

impl Queue {
    pub(super) async fn pass(&self) {
        let _turn = self.0.lock().await;
        // The runtime looks for new requests, and runs what else is ready, before it comes back here.
        yield_now().await;
    }
}
