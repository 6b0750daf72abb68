//! Delivers notifications to one receiver, and keeps them on disk until it has them.
//!
//! What follows a failure depends on whose it can be:
//!
//! | failure | then |
//! |---|---|
//! | no connection | all wait, in order |
//! | any other, of a batch | half of it is sent, until the one that fails is alone |
//! | the receiver refuses the content of one | it is dropped, and the reason logged |
//! | any other, of one | its subject pauses, and the other subjects go on |

use std::{
    fmt::{Debug, Display},
    path::PathBuf,
    sync::{
        Arc, MutexGuard,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::Duration,
};

use http::StatusCode;
use serde::{Serialize, de::DeserializeOwned};
use tokio::{
    sync::{Notify, watch},
    time::{Instant, sleep, sleep_until, timeout, timeout_at},
};
use tokio_util::sync::CancellationToken;
use tracing::{error, info, warn};

mod file;
mod outbox;
#[cfg(test)]
mod tests;

use rollcall_model::sync::Mutex;
use rollcall_outbound::http::Error;
use rollcall_runtime::{
    files::StateFile,
    metrics::{outbound::Notifications, set_count},
};

use self::{file::Saved, outbox::Entry};
pub(super) use self::{
    file::{Backlog, file_name, hand_over},
    outbox::Outbox,
};

/// The size of a batch: a quarter of what nginx accepts by default.
const MAX_BYTES: usize = 256 << 10;

/// The pause after a failure. The client has pauses of its own for a receiver that is down.
const PAUSE: Duration = Duration::from_millis(100);

/// How long a notification waits for being on disk. A slow disk must not delay a page for longer.
const SAVE_WAIT: Duration = Duration::from_millis(250);

/// How often it is saved what has been delivered; a kill makes the rest arrive twice.
const SAVE_EVERY: Duration = Duration::from_secs(1);

/// How long a daemon that stops goes on delivering.
const DRAIN: Duration = Duration::from_secs(1);

/// So many dropped notifications are logged in a minute. All are counted.
const LOGGED_DROPS: u32 = 20;

/// Something to tell a receiver. It is displayed in the log if it is dropped.
pub(super) trait Notification:
    Debug + Display + Serialize + DeserializeOwned + Send + Sync + 'static
{
    /// What it is about.
    type Subject: Debug + Ord + Clone + Send + Sync;

    /// Whether it is needless once there is a later one about its subject.
    const IS_SUPERSEDED: bool;

    /// Whether the receiver ends a subject by itself when it hears no more of it.
    const EXPIRES: bool = false;

    /// While so many wait, only the latest of each subject is added.
    const CAPACITY: usize;

    /// Most notifications in one request.
    const BATCH: usize;

    fn subject(&self) -> Self::Subject;

    /// Whether it says that nothing is wrong with its subject any more.
    fn is_end(&self) -> bool;

    /// Lower ranks are sent first.
    fn rank(&self) -> u8;

    /// About how many bytes it takes in a request.
    fn size(&self) -> usize;

    /// Whether it is to survive a restart.
    fn is_saved(&self) -> bool;

    /// As much of it as has to be remembered once it is sent.
    fn summary(self: &Arc<Self>) -> Arc<Self>;

    /// What is remembered of it when its receiver gets another address, at which nobody may have heard of it.
    fn for_new_address(&self) -> Option<Self> {
        None
    }
}

/// Takes notifications.
pub(super) trait Receiver<N>: Sync {
    /// Waits until a batch would be sent at once, so that it is chosen as late as possible.
    fn ready(&self) -> impl Future<Output = ()> + Send {
        std::future::ready(())
    }

    fn send(&self, batch: &[Arc<N>]) -> impl Future<Output = Result<(), Error>> + Send;
}

/// The outbox of one receiver, with the means to empty and to save it.
#[derive(Debug)]
pub(super) struct Delivery<N: Notification> {
    /// The receiver in the log.
    name: String,
    outbox: Mutex<Outbox<N>>,
    file: StateFile,
    /// Wakes the sender, and the saver.
    to_send: Notify,
    to_save: Notify,
    /// Has the sender look whether its batch has been withdrawn.
    revised: Notify,
    /// The serial number up to which notifications are on disk.
    saved: watch::Sender<u64>,
    is_unsaved: AtomicBool,
    pub(super) metrics: Notifications,
}

/// What the sender has learnt about its receiver.
#[derive(Debug)]
struct Sender {
    count: usize,
    bytes: usize,
    is_failing: bool,
    /// How many drops have been logged since when.
    logged: (u32, Instant),
}

impl<N: Notification> Delivery<N> {
    /// Continues with what the file has.
    pub(super) async fn open(name: &str, file: PathBuf, metrics: Notifications) -> Self {
        let file = StateFile::new(file, file::VERSION);
        let outbox = file::load::<N>(file.clone()).await;
        set_count(&metrics.queue_capacity, N::CAPACITY);
        set_count(&metrics.queue_length, outbox.len());
        Self {
            name: name.to_owned(),
            saved: watch::Sender::new(outbox.serial()),
            is_unsaved: AtomicBool::new(false),
            outbox: Mutex::new(outbox),
            file,
            to_send: Notify::new(),
            to_save: Notify::new(),
            revised: Notify::new(),
            metrics,
        }
    }

    /// Adds notifications all at once, so that they can travel together.
    pub(super) fn extend(&self, notifications: impl IntoIterator<Item = Arc<N>>) {
        let (mut outbox, now) = (self.outbox(), Instant::now());
        let (mut dropped, mut must_save) = (0, false);
        for notification in notifications {
            must_save |= notification.is_saved();
            dropped += outbox.push(notification, now);
        }
        set_count(&self.metrics.queue_length, outbox.len());
        if dropped > 0 && self.metrics.dropped.get() == 0 {
            warn!(receiver = self.name, "Too many notifications wait; dropping outdated ones");
        }
        self.metrics.dropped.inc_by(dropped as u64);
        if must_save {
            self.is_unsaved.store(true, SeqCst);
            self.to_save.notify_one();
        }
        self.to_send.notify_one();
    }

    /// See [`Outbox::withdraw_repetitions`].
    pub(super) fn withdraw_repetitions(&self, is_meant: impl Fn(&N) -> bool) {
        let mut outbox = self.outbox();
        outbox.withdraw_repetitions(is_meant);
        set_count(&self.metrics.queue_length, outbox.len());
    }

    /// See [`Outbox::revise`]. A request with a notification that is withdrawn is given up.
    pub(super) fn revise(&self, revise: impl FnMut(&[Arc<N>]) -> Vec<Option<Arc<N>>>) {
        let mut outbox = self.outbox();
        let before = outbox.len();
        outbox.revise(revise);
        if outbox.len() < before {
            set_count(&self.metrics.queue_length, outbox.len());
            self.is_unsaved.store(true, SeqCst);
            self.revised.notify_one();
        }
    }

    /// See [`Outbox::assume`].
    pub(super) fn assume(&self, notification: &Arc<N>) {
        self.outbox().assume(notification);
        self.is_unsaved.store(true, SeqCst);
    }

    pub(super) fn outbox(&self) -> MutexGuard<'_, Outbox<N>> {
        self.outbox.lock()
    }

    /// Delivers until `closed`, and a moment longer. What is left then is on disk.
    pub(super) async fn run(&self, receiver: &impl Receiver<N>, closed: &CancellationToken) {
        let done = CancellationToken::new();
        let sending = async {
            let mut sending = Box::pin(self.send_all(receiver, closed));
            if closed.run_until_cancelled(&mut sending).await.is_none() {
                drop(timeout(DRAIN, sending).await);
            }
            done.cancel();
        };
        tokio::join!(sending, self.save_all(&done));
    }

    /// Returns once nothing is due after `closed`.
    async fn send_all(&self, receiver: &impl Receiver<N>, closed: &CancellationToken) {
        let logged = (0, Instant::now());
        let mut sender = Sender { count: N::BATCH, bytes: MAX_BYTES, is_failing: false, logged };
        loop {
            if self.outbox().len() > 0 {
                receiver.ready().await;
            }
            let batch = self.outbox().batch(sender.count, sender.bytes, Instant::now());
            if batch.is_empty() {
                if closed.is_cancelled() {
                    return;
                }
                self.await_due(closed).await;
                continue;
            }
            // Otherwise a kill could leave the receiver with an outage that nobody would end.
            let to_be_saved = batch.iter().filter(|entry| entry.notification.is_saved());
            if let Some(newest) = to_be_saved.max_by_key(|entry| entry.serial) {
                let mut saved = self.saved.subscribe();
                let saving = saved.wait_for(|serial| *serial >= newest.serial);
                drop(timeout_at(newest.added + SAVE_WAIT, saving).await);
            }
            let started = Instant::now();
            let Some(result) = self.send(receiver, &batch).await else { continue };
            match &result {
                Ok(()) => self.accepted(&mut sender, &batch, started),
                Err(error) => self.failed(&mut sender, &batch, error),
            }
            set_count(&self.metrics.queue_length, self.outbox().len());
            if result.is_err_and(|error| !error.is_about_content()) {
                sleep(PAUSE).await;
            }
        }
    }

    /// Waits until something may be due, or until `closed`.
    async fn await_due(&self, closed: &CancellationToken) {
        let due = self.outbox().next_due();
        tokio::select! {
            () = self.to_send.notified() => {}
            () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {}
            () = closed.cancelled() => {}
        }
    }

    /// `None` if a part of the batch is withdrawn before the receiver has answered.
    async fn send(
        &self,
        receiver: &impl Receiver<N>,
        batch: &[Entry<N>],
    ) -> Option<Result<(), Error>> {
        let withdrawal = async {
            self.revised.notified().await;
            while batch.iter().all(|entry| self.outbox().contains(entry)) {
                self.revised.notified().await;
            }
        };
        let all: Vec<_> = batch.iter().map(|entry| Arc::clone(&entry.notification)).collect();
        tokio::select! {
            biased;
            () = withdrawal => None,
            result = receiver.send(&all) => Some(result),
        }
    }

    fn accepted(&self, sender: &mut Sender, batch: &[Entry<N>], started: Instant) {
        self.metrics.sent.inc_by(batch.len() as u64);
        self.metrics.latency.observe(started.elapsed().as_secs_f64());
        sender.count = N::BATCH.min(sender.count * 2);
        if std::mem::take(&mut sender.is_failing) {
            info!(receiver = self.name, "Notifications are delivered again");
        }
        let overtaken = self.outbox().accept(batch, Instant::now());
        for notification in overtaken {
            self.report_drop(
                sender,
                &notification,
                &"it kept failing, and a later one was accepted",
            );
        }
        if batch.iter().any(|entry| entry.notification.is_saved()) {
            self.is_unsaved.store(true, SeqCst);
        }
    }

    fn failed(&self, sender: &mut Sender, batch: &[Entry<N>], error: &Error) {
        self.metrics.errors.inc_by(batch.len() as u64);
        if !error.is_about_content() && !std::mem::replace(&mut sender.is_failing, true) {
            warn!(receiver = self.name, %error, "Cannot deliver notifications; they are kept");
        }
        match batch {
            _ if error.is_unsent() => {}
            [entry] if error.is_about_content() => {
                let earlier = self.outbox().settle(entry, None);
                self.is_unsaved.store(true, SeqCst);
                for notification in earlier.iter().chain([&entry.notification]) {
                    self.report_drop(sender, notification, error);
                }
            }
            [entry] => self.outbox().fail(entry, error.is_outage(), Instant::now()),
            _ if error.status() == Some(StatusCode::PAYLOAD_TOO_LARGE) => {
                sender.bytes = batch.iter().map(|it| it.notification.size()).sum::<usize>() / 2;
            }
            _ => sender.count = batch.len() / 2,
        }
    }

    fn report_drop(&self, sender: &mut Sender, notification: &N, error: &dyn Display) {
        self.metrics.dropped.inc();
        if sender.logged.1.elapsed() >= Duration::from_secs(60) {
            sender.logged = (0, Instant::now());
        }
        sender.logged.0 = sender.logged.0.saturating_add(1);
        if sender.logged.0 <= LOGGED_DROPS {
            error!(receiver = self.name, %notification, %error, "Notification dropped");
        } else if sender.logged.0 == LOGGED_DROPS + 1 {
            error!(receiver = self.name, "More notifications dropped; not logged for a minute");
        }
    }

    /// Saves the outbox whenever it has changed, and a last time after `done`.
    async fn save_all(&self, done: &CancellationToken) {
        loop {
            let is_last = done.is_cancelled();
            let started = Instant::now();
            if self.is_unsaved.swap(false, SeqCst) {
                let saved = Saved::of(&self.outbox());
                let serial = saved.serial;
                if !self.file.store(move |file| file.save(saved)).await {
                    self.is_unsaved.store(true, SeqCst);
                }
                // Also after a failure: waiting would not help.
                self.saved.send_replace(serial);
            }
            if is_last {
                return;
            }
            let waiting = async {
                // A large outbox takes at most a quarter of the time to save.
                sleep(started.elapsed() * 3).await;
                drop(timeout(SAVE_EVERY, self.to_save.notified()).await);
            };
            done.run_until_cancelled(waiting).await;
        }
    }
}
