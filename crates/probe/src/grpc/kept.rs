//! Connections between two probes: which are kept, how many, and for how long.
//!
//! A kept connection holds a file descriptor for as long as its target exists, so their number has
//! its own limit. If there is no free slot, each probe opens and closes a connection of its own,
//! which costs more but gives the same result.
//!
//! Like any gRPC channel, a kept connection stays responsive while it is idle: a small task replies
//! to the target's pings, and closes the connection when the target sends `GOAWAY`. Otherwise a
//! graceful stop of the target would wait for the next probe.

use std::{
    future::poll_fn,
    sync::Arc,
    task::{Context, Poll, Waker},
    time::Duration,
};

use tokio::{task::AbortHandle, time::Instant};

use rollcall_model::sync::Mutex;

use super::{call::Connection, channel::Channel, watch::Watch};
use crate::permits::Permit;

/// A connection with its slot.
#[derive(Debug)]
pub(super) enum Transport {
    Connection(Box<(Connection, Permit)>),
    /// For a target that is watched.
    Channel(Box<(Channel, Permit)>),
}

/// The kept connection of one target.
#[derive(Debug)]
pub(crate) struct IdleConnection {
    slot: Arc<Mutex<Slot>>,
    /// What the target reports by itself, if it is watched.
    watch: Option<Arc<Watch>>,
}

#[derive(Debug, Default)]
struct Slot {
    /// The idle connection, and since when it is idle.
    held: Option<(Transport, Instant)>,
    /// After how much idle time the target ended the last connection, until that is reported or
    /// there is a new one.
    cut: Option<Duration>,
    /// Who is waiting for that.
    watcher: Option<Waker>,
    /// The task that drives idle connections, and its waker once it has run.
    driver: Option<(AbortHandle, Option<Waker>)>,
}

impl IdleConnection {
    /// No connection yet, for a target that may be watched between probes.
    pub(crate) fn of(watches: bool) -> Self {
        Self { slot: Arc::default(), watch: watches.then(Arc::default) }
    }

    pub(super) fn watch(&self) -> Option<&Arc<Watch>> {
        self.watch.as_ref()
    }

    /// Whether the check asks the target to report changes.
    pub(crate) const fn is_watched(&self) -> bool {
        self.watch.is_some()
    }

    /// Whether the target is watched and, as far as is known, reports changes.
    pub(crate) fn tells(&self) -> bool {
        self.watch.as_ref().is_some_and(|watch| watch.tells())
    }

    /// Waits until the target does (`tells`) or does not report changes; forever if it is not
    /// watched.
    pub(crate) async fn until_it_tells(&self, tells: bool) {
        match &self.watch {
            Some(watch) => watch.until(tells).await,
            None => std::future::pending().await,
        }
    }

    /// Waits until the target reports a change by itself; forever if it is not watched.
    pub(crate) async fn woken(&self) {
        match &self.watch {
            Some(watch) => watch.news().await,
            None => std::future::pending().await,
        }
    }

    /// Whether there is an idle connection.
    pub(crate) fn is_there(&self) -> bool {
        self.slot.lock().held.is_some()
    }

    /// Whether there is a connection that can still carry a `Watch` stream.
    pub(super) fn has_fit_channel(&self) -> bool {
        matches!(&self.slot.lock().held, Some((Transport::Channel(held), _)) if held.0.is_fit())
    }

    /// Waits until the target ends an idle connection; returns for how long that was idle. Not for
    /// targets that are watched. Cancel safe.
    pub(crate) async fn until_its_end(&self) -> Duration {
        poll_fn(|context| {
            let mut slot = self.slot.lock();
            slot.watcher = Some(context.waker().clone());
            slot.cut.take().map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }

    pub(super) fn take(&self) -> Option<Transport> {
        self.slot.lock().held.take().map(|(held, _)| held)
    }

    pub(super) fn put(&self, held: Transport) {
        let mut slot = self.slot.lock();
        // A channel is driven by a task of its own.
        let needs_driver = matches!(held, Transport::Connection(_));
        slot.held = Some((held, Instant::now()));
        slot.cut = None;
        match &slot.driver {
            // The probe has displaced the task's waker. Registering it here saves waking the task.
            Some((_, Some(waker))) => {
                let waker = waker.clone();
                slot.drive(&mut Context::from_waker(&waker));
            }
            None if needs_driver => slot.driver = Some((drive(Arc::clone(&self.slot)), None)),
            Some((_, None)) | None => {}
        }
    }
}

impl Drop for IdleConnection {
    fn drop(&mut self) {
        // The task shares the slot. Emptying it closes the connection before the task has ended.
        let Slot { driver, .. } = std::mem::take(&mut *self.slot.lock());
        if let Some((task, _)) = driver {
            task.abort();
        }
    }
}

impl Slot {
    /// Lets the idle connection process what has arrived, and closes it if it has ended.
    fn drive(&mut self, context: &mut Context<'_>) {
        if let Some((Transport::Connection(held), since)) = &mut self.held
            && held.0.poll_end(context).is_ready()
        {
            self.cut = Some(since.elapsed());
            self.held = None;
            if let Some(watcher) = self.watcher.take() {
                watcher.wake();
            }
        }
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "the task belongs to its target, which aborts it; it has no result"
)]
fn drive(slot: Arc<Mutex<Slot>>) -> AbortHandle {
    let task = tokio::spawn(poll_fn(move |context| {
        let mut slot = slot.lock();
        if let Some((_, waker)) = &mut slot.driver {
            *waker = Some(context.waker().clone());
        }
        slot.drive(context);
        Poll::<()>::Pending
    }));
    task.abort_handle()
}
