//! The stream in which a server reports changes by itself (`grpc.health.v1.Health/Watch`).
//!
//! The stream never decides the result: it only says when to probe. What it reports may be late, it
//! may be silent because it is broken, and it is only the server's word, whereas an answered call
//! is proof. So a reported change, as well as the end of the stream, wakes whoever waits in
//! [`Target::woken`](crate::Target::woken), and `Check` decides. Without a stream,
//! everything works as without `watch`, which is the fallback for servers that do not support
//! `Watch`.
//!
//! ```text
//!           after a probe, on its kept connection
//! closed ───────────────────────────────────────────▶ open ── changed: wake
//!    ▲  ▲                                              │ │
//!    │  └────── ended: wake, and not before 10 s ◀─────┘ │
//!    └───────── UNIMPLEMENTED: not before 10 min ◀───────┘
//! ```

use std::{panic::AssertUnwindSafe, sync::Arc, time::Duration};

use futures_util::FutureExt;
use tokio::{
    sync::{Notify, watch},
    task::JoinHandle,
    time::{Instant, sleep},
};
use tonic::Code;
use tonic_health::pb::{
    HealthCheckRequest, HealthCheckResponse, health_check_response::ServingStatus,
};

use rollcall_model::sync::Mutex;

use super::{
    answer::{Contents, Reply},
    channel::Client,
};
use crate::http::Allowance;

/// Minimum time between opening two streams. Servers end streams gracefully after minutes, to
/// spread their clients; one that ends them at once must not make us reopen them without pause.
const REOPEN: Duration = Duration::from_secs(10);

/// How long a server without `Watch` is left alone. It may be replaced by one that supports it.
const ABSENT: Duration = Duration::from_secs(600);

/// Pause after each message, so that a flood of them costs nothing: unread messages fill the
/// stream's window, and the server must wait. What it may send in the meantime is limited
/// ([`Allowance`]); beyond that, the connection breaks.
const PACE: Duration = Duration::from_secs(1);

/// What the successive streams of one target have in common.
#[derive(Debug, Default)]
pub(super) struct Watch {
    news: Notify,
    /// Whether the target reports changes, as far as is known.
    tells: watch::Sender<bool>,
    /// The earliest time to open a stream; `None` if there is no restriction.
    not_before: Mutex<Option<Instant>>,
}

/// An open stream; closed when dropped.
#[derive(Debug)]
pub(super) struct Stream(JoinHandle<()>);

impl Drop for Stream {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Stream {
    pub(super) fn is_open(&self) -> bool {
        !self.0.is_finished()
    }
}

impl Watch {
    /// Waits until a stream has reported a change or has ended. What happens while nobody waits is
    /// reported once, to the next caller.
    pub(super) async fn news(&self) {
        self.news.notified().await;
    }

    /// Whether the target reports changes, as far as is known: a stream was opened, and the server
    /// has not said that it does not support it.
    pub(super) fn tells(&self) -> bool {
        *self.tells.borrow()
    }

    /// Waits until the target does (`tells`) or does not report changes.
    pub(super) async fn until(&self, tells: bool) {
        // This fails only if the sender is gone, which belongs to `self`.
        drop(self.tells.subscribe().wait_for(|now| *now == tells).await);
    }

    /// Opens a stream if it is time. `seen` is the status that the target has just reported: the
    /// first message of the stream counts as a change if it differs.
    pub(super) fn open(
        self: &Arc<Self>,
        (client, allowance): (Client, Allowance),
        request: tonic::Request<HealthCheckRequest>,
        seen: Option<i32>,
    ) -> Option<Stream> {
        let now = Instant::now();
        {
            let mut not_before = self.not_before.lock();
            if not_before.is_some_and(|moment| now < moment) {
                return None;
            }
            *not_before = Some(now + REOPEN);
        }
        self.tells.send_replace(true);
        let watch = Arc::clone(self);
        Some(Stream(spawn(async move {
            watch.follow(watch.listen((client, allowance), request, seen)).await;
        })))
    }

    /// Listens until the stream ends, and reacts to its end.
    async fn follow(&self, listening: impl Future<Output = Result<(), tonic::Status>>) {
        // A panic would come from the library, caused by something that the target sent.
        match AssertUnwindSafe(listening).catch_unwind().await {
            Ok(Err(status)) if status.code() == Code::Unimplemented => {
                let mut not_before = self.not_before.lock();
                *not_before = Some(Instant::now() + ABSENT);
                self.tells.send_replace(false);
            }
            // If a target dies, this is how it is noticed first.
            Ok(Ok(()) | Err(_)) => self.news.notify_one(),
            Err(_panic) => {
                self.tells.send_replace(false);
                self.news.notify_one();
            }
        }
    }

    async fn listen(
        &self,
        (mut client, allowance): (Client, Allowance),
        request: tonic::Request<HealthCheckRequest>,
        mut seen: Option<i32>,
    ) -> Result<(), tonic::Status> {
        let mut stream = client.watch(request).await?.into_inner();
        while let Some(HealthCheckResponse { status }) = stream.message().await? {
            if seen.replace(status).is_some_and(|before| before != status) {
                self.news.notify_one();
            }
            sleep(PACE).await;
            allowance.renew();
        }
        Ok(())
    }
}

/// The status that a stream would report, given the response to a call.
pub(super) fn seen(reply: &Reply) -> Option<i32> {
    match reply.contents {
        Contents::Status(status) => Some(status),
        // For an unknown service, a call is refused, but a stream reports a status.
        Contents::Refused(Code::NotFound, _) => Some(ServingStatus::ServiceUnknown.into()),
        Contents::Refused(..) | Contents::Broken(_) => None,
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "the task belongs to its channel, which aborts it; its end is news to be asked about"
)]
fn spawn(task: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
    tokio::spawn(task)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_panic_is_an_end_like_any_other_and_nothing_is_told_any_more() {
        let watch = Watch::default();
        watch.tells.send_replace(true);
        watch.follow(async { panic!("over something that the target said") }).await;
        assert!(!watch.tells());
        assert_eq!(watch.news().now_or_never(), Some(()));
    }
}
