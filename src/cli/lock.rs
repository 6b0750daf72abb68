//! `rollcall lock`: runs a command while holding a lock.
//!
//! ```text
//!  session ──▶ wait for the key ──▶ command ──▶ release ──▶ destroy the session
//!     │                               ▲
//!     └── renewed after every third of the TTL, from start to end;
//!         the key is watched, and the command is stopped as soon as the lock is lost
//! ```
//!
//! The lock is compatible with that of Consul's Go client: both set the same flags on the same key,
//! so they contend for the same lock. Two timings make it safe. The session counts as lost one TTL
//! after the *start* of its last renewal, which is before the daemon may expire it. And the command
//! is killed before the lock-delay ends, however long the shutdown grace is, so nobody else gets the
//! lock before that.
//!
//! - The fencing token is the key's `ModifyIndex` at acquisition, so it grows even if the key is
//!   deleted in between. A key that is not a lock is rejected and left unchanged.
//! - `INT`, `TERM`, `HUP` and `QUIT` end the wait, or are forwarded to the command's group while
//!   the lock stays held. Standard input is passed on unless it is a terminal.
//! - What the command leaves in its group is stopped before the lock is released.
//! - If renewals fail, `TERM` comes early enough for the whole grace period, less a second. So a
//!   grace period beyond the lock-delay plus a third of the TTL is rejected.
//! - The exit code is 126 or 127 if the command cannot be run or does not exist, as in a shell.

use std::{
    ffi::OsString,
    io::{self, IsTerminal as _},
    pin::{Pin, pin},
    process::{ExitStatus, Stdio},
    time::Duration,
};

use anyhow::{Context as _, bail};
use tokio::{
    process::Command,
    time::{Instant, sleep, timeout},
};

use rollcall_model::duration::Period;
use rollcall_store::session::MAX_DELAY;

use super::{Exit, client::Client, usage};

use acquire::Acquired;
use group::{Group, Signals};
use keep::{Lost, Terms};
use store::{Claim, NewSession, Store};

mod acquire;
pub(super) mod exec;
mod group;
mod keep;
mod store;

/// Time limit for releasing the lock. If that fails, the lock becomes free when the TTL ends.
const GOODBYE: Duration = Duration::from_secs(5);

/// How long before the end of the lock-delay the command is killed. This leaves time for the news of
/// the loss to arrive, and for killed processes to disappear.
const LEAD: Duration = Duration::from_secs(1);

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    client: Client,
    /// The key to lock. The lock of `consul lock PREFIX` is `PREFIX/.lock`.
    #[arg(value_name = "KEY")]
    key: String,
    /// The time to live of the session that holds the lock, from 10s to 1d. If this process dies,
    /// the lock is released after at most twice that time.
    #[arg(long, value_name = "DURATION", default_value = "15s")]
    ttl: Period,
    /// How long nobody can acquire the lock after it was lost, at most 1m.
    #[arg(long, value_name = "DURATION", default_value = "15s")]
    lock_delay: Period,
    /// The name to show as the lock's holder [default: the host name and process id].
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// How long to wait for the lock. The default is enough if its holder has just died.
    #[arg(long, value_name = "DURATION", default_value = "1m")]
    timeout: Period,
    /// Fail immediately if the lock is not free.
    #[arg(long, conflicts_with = "timeout")]
    no_wait: bool,
    /// How long the command may take to exit when it is told to, before it is killed.
    #[arg(long, value_name = "DURATION", default_value = "5s")]
    shutdown_grace: Period,
    /// The command and its arguments, run without a shell.
    #[arg(value_name = "CMD", required = true, last = true)]
    command: Vec<OsString>,
}

/// Why the command ended.
enum Ended {
    ByItself(ExitStatus),
    Lost(Lost),
}

/// Runs the command under the lock.
pub(super) async fn run(args: Args) -> anyhow::Result<Exit> {
    let terms = match args.terms() {
        Ok(terms) => terms,
        Err(error) => return Ok(usage(&error)),
    };
    let mut signals = Signals::listen().context("cannot install signal handlers")?;
    let holder = args.name.clone().unwrap_or_else(holder);
    let created = Instant::now();
    let wanted = NewSession::new(&holder, args.ttl, args.lock_delay);
    let session = args.client.create(&wanted).await.context("cannot create a session")?;
    let claim = Claim { key: args.key.clone(), session, holder };
    let renewing = pin!(keep::renew(&args.client, &claim.session, terms, created));
    let exit = args.work(&claim, renewing, &mut signals).await;
    // Even if the lock was never acquired: a pending request for it may have been granted.
    let destroyed = timeout(GOODBYE, args.client.destroy(&claim.session)).await;
    if !matches!(destroyed, Ok(Ok(()))) {
        eprintln!(
            "rollcall: could not destroy session {}; it will expire after its TTL",
            claim.session
        );
    }
    exit
}

impl Args {
    /// Validates the durations and derives the session's timing from them.
    fn terms(&self) -> anyhow::Result<Terms> {
        let (ttl, delay) = (self.ttl.get(), self.lock_delay.get());
        if self.key.is_empty() {
            bail!("the key is empty");
        }
        if ttl.is_zero() {
            bail!("--ttl must be greater than zero");
        }
        if delay > MAX_DELAY {
            // The daemon would reduce it, and the lock would be free before the command is gone.
            bail!(
                "--lock-delay {} is too long; the maximum is {}",
                self.lock_delay,
                Period::from(MAX_DELAY)
            );
        }
        // The part of the grace that exceeds the lock-delay is taken off the TTL.
        let margin = self.shutdown_grace.get().saturating_sub(delay);
        if margin > ttl / 3 {
            let third = u64::try_from((ttl / 3).as_millis()).unwrap_or(u64::MAX);
            bail!(
                "--shutdown-grace {} is too long; the maximum is --lock-delay plus a third of \
                 --ttl, {}",
                self.shutdown_grace,
                Period::from(delay + Duration::from_millis(third))
            );
        }
        Ok(Terms { ttl, margin })
    }

    /// How long the command may take to exit after the lock was lost in this way.
    fn grace_after(&self, lost: &Lost) -> Duration {
        let (grace, delay) = (self.shutdown_grace.get(), self.lock_delay.get());
        let free_after = match lost {
            // This is noticed early enough for a grace that exceeds the lock-delay.
            Lost::Silent { .. } => grace.max(delay),
            Lost::Session | Lost::Taken(_) | Lost::Released | Lost::Deleted => delay,
        };
        grace.min(free_after.saturating_sub(LEAD))
    }

    /// Waits for the lock, then runs the command. Returns only after all its processes have ended.
    async fn work(
        &self,
        claim: &Claim,
        mut renewing: Pin<&mut impl Future<Output = Lost>>,
        signals: &mut Signals,
    ) -> anyhow::Result<Exit> {
        let patience = if self.no_wait { Duration::ZERO } else { self.timeout.get() };
        let acquired = tokio::select! {
            lost = &mut renewing => bail!("gave up waiting for {:?}: {lost}", self.key),
            signal = signals.next() => return Ok(Exit::Code(group::code_of(signal))),
            acquired = acquire::acquire(&self.client, claim, patience) => acquired?,
        };
        let index = match acquired {
            Acquired::Index(index) => index,
            Acquired::Busy(why) => {
                eprintln!("rollcall: cannot acquire {:?}: {why}", self.key);
                return Ok(Exit::Unavailable);
            }
        };
        let watching = keep::watch(&self.client, claim, index);
        let lost = pin!(async {
            tokio::select! {
                lost = renewing => lost,
                lost = watching => lost,
            }
        });
        match self.run_under(claim, index, lost, signals).await? {
            Ended::ByItself(status) => {
                let released = timeout(GOODBYE, self.client.release(claim)).await;
                if !matches!(released, Ok(Ok(true))) {
                    eprintln!("rollcall: cannot release {:?}", self.key);
                }
                Ok(Exit::Code(group::code(status)))
            }
            Ended::Lost(why) => {
                eprintln!(
                    "rollcall: stopping the command because the lock {:?} was lost: {why}",
                    self.key
                );
                Ok(Exit::Lost)
            }
        }
    }

    /// Runs the command until it ends or the lock is lost, then ends all its remaining processes.
    async fn run_under(
        &self,
        claim: &Claim,
        index: u64,
        mut lost: Pin<&mut impl Future<Output = Lost>>,
        signals: &mut Signals,
    ) -> anyhow::Result<Ended> {
        let mut group = Group::start(self.command(claim, index))
            .with_context(|| format!("cannot run {}", self.command[0].display()))?;
        let ended = loop {
            tokio::select! {
                // A pending signal must not delay noticing that the lock is lost.
                biased;
                lost = &mut lost => break Ended::Lost(lost),
                status = group.wait() => break Ended::ByItself(status?),
                signal = signals.next() => group.signal(signal),
            }
        };
        match &ended {
            Ended::Lost(lost) => group.end(sleep(self.grace_after(lost))).await?,
            // Keeps the session until all processes have ended. If it is lost meanwhile, they have
            // no more time than the command would have.
            Ended::ByItself(_) => {
                let cut = async { sleep(self.grace_after(&lost.await)).await };
                group.end(timeout(self.shutdown_grace.get(), cut)).await?;
            }
        }
        Ok(ended)
    }

    fn command(&self, claim: &Claim, index: u64) -> Command {
        let mut command = Command::from(exec::command(&self.command));
        command
            .env("ROLLCALL_LOCK_KEY", &claim.key)
            .env("ROLLCALL_LOCK_SESSION", &claim.session)
            .env("ROLLCALL_LOCK_INDEX", index.to_string());
        // A background process group is stopped when it reads from the terminal.
        if io::stdin().is_terminal() {
            command.stdin(Stdio::null());
        }
        command
    }
}

fn holder() -> String {
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    format!("{host}:{}", std::process::id())
}

#[cfg(test)]
mod tests;
