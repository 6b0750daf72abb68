//! What the latest results of all checks say about the daemon's own network.

use std::time::Duration;

/// The number of different addresses that must fail before that points to a fault of the daemon.
pub const MIN_ADDRESSES: usize = 3;

/// How the results of a check reach the daemon.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Path {
    /// Probes that leave this host.
    Network,
    /// Probes of loopback addresses, and programs.
    Local,
    /// Heartbeats of clients, which may or may not be on this host.
    Heartbeat,
}

/// A summary of the latest result of every check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Survey {
    /// By path, when the newest probe started that got a response, even an unhealthy one.
    responses: [Option<Duration>; 3],
    /// Whether any target refuses or resets connections. A firewall can do that in its place.
    pub has_refusals: bool,
    /// The number of different addresses that are silent or refuse, up to [`MIN_ADDRESSES`].
    pub failing_addresses: usize,
}

impl Survey {
    /// Records that the latest probe of a check, which started `at`, got a response.
    pub fn add_response(&mut self, path: Path, at: Duration) {
        let newest = &mut self.responses[path as usize];
        *newest = (*newest).max(Some(at));
    }

    /// The newest response that shows that `path` works. One from another host does so for all
    /// paths; one over loopback says nothing about the network.
    pub fn response(&self, path: Path) -> Option<Duration> {
        self.responses[path as usize].max(self.responses[Path::Network as usize])
    }

    /// Whether enough addresses fail that a common cause near the daemon is plausible.
    pub const fn spans_addresses(&self) -> bool {
        self.failing_addresses >= MIN_ADDRESSES
    }

    /// Whether nothing at all answers, on enough addresses.
    pub(super) fn is_cut_off(&self) -> bool {
        self.spans_addresses() && !self.has_refusals && self.responses.iter().all(Option::is_none)
    }
}

/// What is known about a failure beyond its [`Sight`](super::Input).
#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// How the check's results arrive.
    pub path: Path,
    /// When its last probe started, if that failed.
    pub failed_at: Option<Duration>,
    /// The survey of all checks. Only called when it matters, since it may be slow.
    pub survey: &'a dyn Fn() -> Survey,
}
