//! Commands: how the check table tells the scheduler and the receiver of pushed results what to run.

use std::{mem, sync::Arc, time::Duration};

use arcstr::ArcStr;
use tokio::{
    sync::mpsc,
    time::{Instant, sleep_until},
};

use rollcall_judge::{Machine, Maintenance};
use rollcall_model::{CheckKey, sync::Mutex};

use super::Check;

/// An instruction to whoever runs the checks.
#[derive(Debug, Clone)]
pub enum Command {
    /// Run this check, replacing the one with the same key if there is one.
    Run(Arc<Check>, Start),
    /// Stop this check.
    Stop(CheckKey),
    /// An operator has started or ended maintenance of the check's instance.
    Maintain {
        /// The check.
        key: CheckKey,
        /// Whether it is on or off now.
        maintenance: Maintenance,
        /// The reason the operator gave.
        reason: ArcStr,
    },
    /// An operator wants this check probed now.
    Recheck(CheckKey),
}

/// The state a check starts from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Start {
    /// This state, whatever is known under the same key.
    Afresh(Machine),
    /// The current state of the check with the same key, whose results still count.
    InPlace,
}

/// Where commands are sent, depending on how a check gets its results.
#[derive(Debug, Clone)]
pub struct CommandSenders {
    /// For checks that are probed.
    pub probed: mpsc::Sender<Vec<Command>>,
    /// For checks whose results are pushed: heartbeats and aliases.
    pub pushed: mpsc::Sender<Vec<Command>>,
}

/// How long further commands may gather once some have been taken.
const GATHER: Duration = Duration::from_millis(1);

/// Receives commands, many at once. Clients may register thousands of instances a second, one by one,
/// and to wake a thread for each would cost more than the commands themselves.
#[derive(Debug)]
pub struct Intake {
    from: mpsc::Receiver<Vec<Command>>,
    /// When to look for commands again.
    next: Instant,
}

impl Intake {
    /// Takes over the receiving end of a channel.
    pub fn new(from: mpsc::Receiver<Vec<Command>>) -> Self {
        Self { from, next: Instant::now() }
    }

    /// Waits for commands and takes all that have arrived; `None` if there will be no more. If the
    /// future is dropped, no commands are lost.
    pub async fn next(&mut self) -> Option<Vec<Command>> {
        if self.next > Instant::now() {
            sleep_until(self.next).await;
        }
        let mut commands = self.from.recv().await?;
        commands.extend(self.arrived());
        self.next = Instant::now() + GATHER;
        Some(commands)
    }

    /// Takes the commands that have arrived, without waiting.
    pub fn arrived(&mut self) -> impl Iterator<Item = Command> {
        std::iter::from_fn(|| self.from.try_recv().ok()).flatten()
    }
}

/// Commands waiting to be sent, in the order of the changes that caused them. They are queued while
/// the check table is locked and sent once it is safe to wait for the receivers.
#[derive(Debug)]
pub(super) struct Outbox {
    to: CommandSenders,
    left: Mutex<Left>,
}

#[derive(Debug, Default)]
struct Left {
    probed: Vec<Command>,
    pushed: Vec<Command>,
}

impl Outbox {
    pub(super) fn new(to: CommandSenders) -> Self {
        Self { to, left: Mutex::default() }
    }

    /// Queues commands. Call it while holding the lock under which the change was made, to keep the
    /// order.
    pub(super) fn leave(&self, commands: Vec<Command>) {
        if commands.is_empty() {
            return;
        }
        let mut left = self.left.lock();
        for command in commands {
            match &command {
                Command::Run(check, _) if check.definition.probe.pushed().is_some() => {
                    left.pushed.push(command);
                }
                Command::Run(..) | Command::Recheck(_) => left.probed.push(command),
                Command::Stop(_) | Command::Maintain { .. } => {
                    left.pushed.push(command.clone());
                    left.probed.push(command);
                }
            }
        }
    }

    /// Sends the queued commands unless another caller has done so. If the future is dropped, they
    /// stay queued for the next call.
    pub(super) async fn send(&self) {
        let is_empty = {
            let left = self.left.lock();
            left.probed.is_empty() && left.pushed.is_empty()
        };
        if is_empty {
            return;
        }
        self.send_some(&self.to.probed, |left| &mut left.probed).await;
        self.send_some(&self.to.pushed, |left| &mut left.pushed).await;
    }

    async fn send_some(
        &self,
        to: &mpsc::Sender<Vec<Command>>,
        some: impl Fn(&mut Left) -> &mut Vec<Command>,
    ) {
        if some(&mut self.left.lock()).is_empty() {
            return;
        }
        let permit = to.reserve().await;
        let mut left = self.left.lock();
        let commands = mem::take(some(&mut left));
        // The channel closes only when the daemon stops, and then nobody needs the commands. The
        // queue is empty if another caller has sent it meanwhile.
        if let Ok(permit) = permit
            && !commands.is_empty()
        {
            // Sent under the lock, so that commands queued later cannot overtake these.
            permit.send(commands);
        }
        drop(left);
    }
}

#[cfg(any(test, feature = "testing"))]
impl CommandSenders {
    /// Delivers only the commands for probed checks; the others are discarded.
    #[doc(hidden)]
    pub fn probed(probed: mpsc::Sender<Vec<Command>>) -> Self {
        Self { probed, pushed: mpsc::channel(1).0 }
    }
}
