//! Signals that the daemon handles: SIGTERM and SIGINT stop it, SIGHUP reloads its configuration.

use std::io;

use tokio::signal::unix::{Signal, SignalKind, signal};

use super::Daemon;

/// The signals that stop the daemon.
#[derive(Debug)]
pub(super) struct Stop {
    terminate: Signal,
    interrupt: Signal,
}

impl Stop {
    /// Replaces the default action of these signals, which is to kill the process.
    pub(super) fn listen() -> io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
        })
    }

    /// Waits for the next signal.
    pub(super) async fn next(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
        }
    }
}

/// Listens for the signal to reload, whose default action is to kill the process.
pub(crate) fn hang_up() -> io::Result<Signal> {
    signal(SignalKind::hangup())
}

impl Daemon {
    /// Uses a listener from before the configuration was read. If it has received a signal since,
    /// the configuration may have changed, and is reloaded once the daemon has started.
    pub(crate) fn reloading_on(self, hang_up: Signal) -> Self {
        Self { hang_up, ..self }
    }
}
