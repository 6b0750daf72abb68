//! Tells waiting tasks that the check table has changed.
//!
//! Changes can come far more often than anyone looks, and notifying all who may be waiting takes several
//! locks. So after a notification, nobody is notified again until somebody has looked.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::AcqRel},
};

use tokio::sync::watch;

/// The side that announces changes.
#[derive(Debug, Default)]
pub(super) struct Notifier {
    /// Whether there was a notification and nobody has looked since.
    is_notified: Arc<AtomicBool>,
    sender: watch::Sender<()>,
}

impl Notifier {
    /// Announces a change that has been made.
    pub(super) fn notify(&self) {
        if !self.is_notified.swap(true, AcqRel) {
            self.sender.send_replace(());
        }
    }

    pub(super) fn listen(&self) -> Changes {
        let mut changes = Changes {
            is_notified: Arc::clone(&self.is_notified),
            receiver: self.sender.subscribe(),
        };
        changes.look();
        changes
    }
}

/// Tells whether anything in the check table has changed since the last look.
#[derive(Debug)]
pub struct Changes {
    is_notified: Arc<AtomicBool>,
    receiver: watch::Receiver<()>,
}

impl Changes {
    /// Starts a look at the check table: call it before reading. Changes made from now on count as
    /// new.
    pub fn look(&mut self) {
        // In this order: a change between the two steps would otherwise be taken as seen, but still
        // silence the next one.
        self.receiver.mark_unchanged();
        self.is_notified.swap(false, AcqRel);
    }

    /// Whether there may have been a change since the last look.
    pub fn are_there(&self) -> bool {
        self.receiver.has_changed().unwrap_or(false)
    }

    /// Waits for a change since the last look. Never returns once the check table is gone.
    pub async fn wait(&mut self) {
        if self.receiver.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn everyone_learns_of_a_change_after_their_last_look() {
        let notifier = Notifier::default();
        let mut listeners = [notifier.listen(), notifier.listen()];
        assert!(listeners.iter().all(|listener| !listener.are_there()));
        for _ in 0..3 {
            notifier.notify();
            notifier.notify();
            assert!(listeners.iter().all(Changes::are_there));
            listeners[0].look();
            assert!(!listeners[0].are_there() && listeners[1].are_there());
            // The second has not looked yet, but the first must learn of this one.
            notifier.notify();
            assert!(listeners[0].wait().now_or_never().is_some());
            listeners.iter_mut().for_each(Changes::look);
            assert!(listeners[1].wait().now_or_never().is_none());
        }
    }

    #[test]
    fn who_comes_after_an_unseen_change_learns_of_the_next() {
        let notifier = Notifier::default();
        notifier.notify();
        let late = notifier.listen();
        notifier.notify();
        assert!(late.are_there());
    }
}
