//! Connections kept by plain probes. Each stays registered with its thread's poller between probes,
//! so a probe over it is one write and one read, and its end is noticed even when no probe is
//! running.

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll},
};

use futures_util::task::AtomicWaker;
use mio::{Token, net::TcpStream};
use tokio::time::Instant;

use rollcall_model::sync::Mutex;

/// An open connection to one target. Closed when dropped, on any thread.
#[derive(Debug)]
pub(crate) struct Pooled {
    pub(crate) socket: TcpStream,
    pub(crate) peer: SocketAddr,
    /// Its name in the poller.
    pub(crate) token: Token,
    row: usize,
    fit_until: Instant,
    end: Arc<End>,
    home: Arc<Home>,
}

/// Signals that a connection can no longer be used.
#[derive(Debug, Default)]
struct End {
    has_come: AtomicBool,
    waiter: AtomicWaker,
}

/// Collects the rows of dropped connections.
#[derive(Debug, Default)]
struct Home(Mutex<Vec<usize>>);

/// The kept connections of one thread, whether in use or idle.
#[derive(Debug, Default)]
pub(crate) struct Pool {
    rows: Vec<Option<Row>>,
    free: Vec<usize>,
    home: Arc<Home>,
}

#[derive(Debug)]
struct Row {
    token: Token,
    end: Arc<End>,
    /// The probe that uses it; `None` while it is idle.
    user: Option<usize>,
}

impl Pooled {
    /// Whether another request may be sent on it: the target has not closed it or sent unsolicited
    /// data, and it is not too old.
    pub(crate) fn is_fit(&self) -> bool {
        // Relaxed, because no other memory depends on the flag.
        !self.end.has_come.load(Ordering::Relaxed) && Instant::now() < self.fit_until
    }

    /// Ready once the idle connection can no longer be used; registers the waker otherwise.
    pub(crate) fn poll_end(&self, context: &Context<'_>) -> Poll<()> {
        self.end.waiter.register(context.waker());
        if self.end.has_come.load(Ordering::Acquire) { Poll::Ready(()) } else { Poll::Pending }
    }
}

impl Drop for Pooled {
    fn drop(&mut self) {
        self.home.0.lock().push(self.row);
    }
}

impl Pool {
    /// The largest number of connections at any one time.
    pub(crate) fn len(&self) -> usize {
        self.rows.len()
    }

    /// A free row for another connection.
    pub(crate) fn room(&mut self) -> usize {
        if self.free.is_empty() {
            std::mem::swap(&mut self.free, &mut self.home.0.lock());
        }
        self.free.pop().unwrap_or_else(|| {
            self.rows.push(None);
            self.rows.len() - 1
        })
    }

    /// Adds a connection that is used by `user` and may serve until `fit_until`, in a row from
    /// [`Pool::room`].
    pub(crate) fn open(
        &mut self,
        (row, token): (usize, Token),
        (socket, peer): (TcpStream, SocketAddr),
        fit_until: Instant,
        user: usize,
    ) -> Pooled {
        let end = Arc::<End>::default();
        self.rows[row] = Some(Row { token, end: Arc::clone(&end), user: Some(user) });
        let home = Arc::clone(&self.home);
        Pooled { socket, peer, token, row, fit_until, end, home }
    }

    /// Marks a connection as used by `user`. Returns `false` if it belongs to another thread.
    pub(crate) fn lend(&mut self, line: &Pooled, user: usize) -> bool {
        let is_ours = Arc::ptr_eq(&line.home, &self.home);
        if is_ours && let Some(row) = &mut self.rows[line.row] {
            row.user = Some(user);
        }
        is_ours
    }

    /// Marks a connection as idle.
    pub(crate) fn rest(&mut self, line: &Pooled) {
        if let Some(row) = &mut self.rows[line.row] {
            row.user = None;
        }
    }

    /// The probe that uses the connection in this row, if it still has this token.
    pub(crate) fn user(&self, row: usize, token: Token) -> Option<usize> {
        self.row(row, token)?.user
    }

    /// Records that the target closed a connection or sent unsolicited data.
    pub(crate) fn ended(&self, row: usize, token: Token) {
        if let Some(row) = self.row(row, token) {
            row.end.has_come.store(true, Ordering::Release);
            row.end.waiter.wake();
        }
    }

    fn row(&self, row: usize, token: Token) -> Option<&Row> {
        self.rows.get(row)?.as_ref().filter(|row| row.token == token)
    }
}
