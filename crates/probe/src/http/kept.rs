//! The connection of one target between two probes, which is also its tripwire.
//!
//! The task that waits for the connection's end and the probe that uses it take turns: one looks at
//! it only while it is stored here, the other takes it out. Nothing is sent over it while it is
//! stored here, except what HTTP/2 requires (replies to the target's pings), within the limits of
//! one exchange.

use std::{
    future::poll_fn,
    task::{Context, Poll, Waker},
};

use tokio::time::Instant;

use rollcall_model::sync::Mutex;

use super::session::Connection;
use crate::{Held, permits::Permit, poller::pool::Pooled};

/// The kept connection of one target. It has one of the slots that all targets share.
#[derive(Debug, Default)]
pub(crate) struct IdleConnection(Mutex<Slot>);

#[derive(Debug, Default)]
struct Slot {
    state: State,
    /// Who is waiting for the connection's end.
    watcher: Option<Waker>,
}

/// A connection between two probes.
#[derive(Debug)]
pub(crate) enum Idle {
    /// Used by probes that are tasks.
    Session(Box<Connection>),
    /// Used by plain probes.
    Plain(Box<Pooled>),
}

#[derive(Debug, Default)]
enum State {
    /// There is none.
    #[default]
    None,
    /// A probe is using it.
    Taken,
    /// It has been idle since then.
    Idle(Idle, Permit, Instant),
}

impl IdleConnection {
    pub(crate) fn take(&self) -> Option<(Idle, Permit)> {
        let mut slot = self.0.lock();
        match std::mem::take(&mut slot.state) {
            State::Idle(idle, permit, _) => {
                slot.state = State::Taken;
                Some((idle, permit))
            }
            state @ (State::None | State::Taken) => {
                slot.state = state;
                None
            }
        }
    }

    pub(crate) fn put(&self, idle: Idle, permit: Permit) {
        self.0.lock().turn(State::Idle(idle, permit, Instant::now()));
    }

    /// Records that no connection is kept until the next one is put here.
    pub(crate) fn let_go(&self) {
        self.0.lock().turn(State::None);
    }

    /// Whether there is a connection, including one that a probe is using.
    pub(crate) fn is_there(&self) -> bool {
        !matches!(self.0.lock().state, State::None)
    }

    /// Waits until the target closes the idle connection, or until none is kept any more. Cancel
    /// safe.
    pub(crate) async fn until_its_end(&self) -> Held {
        poll_fn(|context| self.0.lock().poll_end(context)).await
    }
}

impl Slot {
    fn turn(&mut self, state: State) {
        self.state = state;
        let Some(waker) = self.watcher.take() else { return };
        // Do not wake a task that waits for the end just to look at the same connection again.
        if let State::Idle(Idle::Plain(line), ..) = &self.state
            && line.poll_end(&Context::from_waker(&waker)).is_pending()
        {
            self.watcher = Some(waker);
        } else {
            waker.wake();
        }
    }

    fn poll_end(&mut self, context: &mut Context<'_>) -> Poll<Held> {
        match &mut self.state {
            State::None => return Poll::Ready(Held::Expired),
            State::Taken => {}
            State::Idle(idle, _, since) => {
                if idle.poll_end(context).is_ready() {
                    let lived = since.elapsed();
                    self.state = State::None;
                    return Poll::Ready(Held::Cut(lived));
                }
            }
        }
        self.watcher = Some(context.waker().clone());
        Poll::Pending
    }
}

impl Idle {
    fn poll_end(&mut self, context: &mut Context<'_>) -> Poll<()> {
        match self {
            Self::Session(connection) => connection.poll_end(context),
            Self::Plain(line) => line.poll_end(context),
        }
    }
}
