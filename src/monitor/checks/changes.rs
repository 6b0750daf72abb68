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
pub(super) struct Bell {
    /// Whether it has rung and nobody has looked since.
    has_rung: Arc<AtomicBool>,
    rings: watch::Sender<()>,
}

impl Bell {
    /// Announces a change that has been made.
    pub(super) fn ring(&self) {
        if !self.has_rung.swap(true, AcqRel) {
            self.rings.send_replace(());
        }
    }

    pub(super) fn listen(&self) -> Changes {
        let mut changes =
            Changes { has_rung: Arc::clone(&self.has_rung), rings: self.rings.subscribe() };
        changes.look();
        changes
    }
}

/// Tells whether anything in the check table has changed since the last look.
#[derive(Debug)]
pub struct Changes {
    has_rung: Arc<AtomicBool>,
    rings: watch::Receiver<()>,
}

impl Changes {
    /// Starts a look at the check table: call it before reading. Changes made from now on count as
    /// new.
    pub fn look(&mut self) {
        // In this order: a ring between the two steps would otherwise be taken as seen, but still
        // silence the next one.
        self.rings.mark_unchanged();
        self.has_rung.swap(false, AcqRel);
    }

    /// Whether there may have been a change since the last look.
    pub fn are_there(&self) -> bool {
        self.rings.has_changed().unwrap_or(false)
    }

    /// Waits for a change since the last look. Never returns once the check table is gone.
    pub async fn wait(&mut self) {
        if self.rings.changed().await.is_err() {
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
        let bell = Bell::default();
        let mut listeners = [bell.listen(), bell.listen()];
        assert!(listeners.iter().all(|listener| !listener.are_there()));
        for _ in 0..3 {
            bell.ring();
            bell.ring();
            assert!(listeners.iter().all(Changes::are_there));
            listeners[0].look();
            assert!(!listeners[0].are_there() && listeners[1].are_there());
            // The second has not looked yet, but the first must learn of this one.
            bell.ring();
            assert!(listeners[0].wait().now_or_never().is_some());
            listeners.iter_mut().for_each(Changes::look);
            assert!(listeners[1].wait().now_or_never().is_none());
        }
    }

    #[test]
    fn who_comes_after_an_unheard_ring_learns_of_the_next() {
        let bell = Bell::default();
        bell.ring();
        let late = bell.listen();
        bell.ring();
        assert!(late.are_there());
    }
}
