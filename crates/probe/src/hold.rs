//! An idle connection, held open to notice at once when the target closes it.
//!
//! By default it is a connection that has completed a request and that the server keeps open, like
//! that of any client with a connection pool: the one that the probes keep, or else one on which the
//! check's request was sent once. A protocol without requests only offers a silent connection, which
//! blocks some servers and counts as an error in others; see [`Holding`].

use std::{future::poll_fn, io, time::Duration};

use tokio::{
    net::TcpStream,
    time::{Instant, sleep, timeout, timeout_at},
};

use rollcall_model::Outcome;

use super::{
    Kind, Network, ProbeType, Target, each,
    fault::Fault,
    grpc, http,
    resolve::{self, Acknowledge, Close, Options},
};

/// A target that sends more unsolicited bytes than this is not idle.
const MAX_TEXT: usize = 16 * 1024;

/// A second client has this long to be served beside a held connection, plus twice the time that the
/// request on the held one took. Covers a retransmission.
const TRIAL: Duration = Duration::from_millis(500);

/// When a process dies, the ends of its connections arrive within this time of each other.
const TOGETHER: Duration = Duration::from_millis(50);

/// Why a held connection ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Held {
    /// The target closed or reset it after this time; zero if it was never established.
    Cut(Duration),
    /// The target reported a change by itself (`watch` of gRPC checks).
    Told,
    /// Its time is over or, if it is not, the target has not kept a connection open.
    Expired,
    /// No connection should be held to this target: it harms the target, or reveals nothing.
    Useless,
}

/// Which connection to a target can be held.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Holding {
    /// The one that the probes keep anyway.
    Shared,
    /// A separate one, on which the check's request is sent once.
    Separate,
    /// A separate one, on which nothing is ever sent.
    Silent,
}

/// Whether to verify that the target serves a second client beside a separate connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Trial {
    Due,
    Passed,
}

/// A separate connection that has completed a request.
enum Answered {
    Http(Box<http::Connection>),
    Grpc(Box<grpc::Connection>),
}

impl ProbeType {
    /// Whether an idle connection can be held, but only one on which nothing is sent.
    pub const fn is_held_silently(self) -> bool {
        self.waits_for_tcp() && !matches!(self, Self::Http | Self::Grpc)
    }
}

impl Target {
    /// Whether an idle connection to the target can be held.
    pub fn can_be_held(&self) -> bool {
        self.probe.probe_type().waits_for_tcp()
            && self.destination().is_some()
            && self.probe.proxy().is_none()
    }

    /// Whether the target reports changes by itself, over a stream that its probes keep open. False
    /// as long as it offers no such stream.
    pub fn is_listened_to(&self) -> bool {
        self.grpc().is_some_and(grpc::IdleConnection::tells)
    }

    /// Which connection can be held now, if any.
    #[doc(hidden)]
    pub fn holding(&self) -> Option<Holding> {
        if !self.can_be_held() {
            return None;
        }
        if self.probe_type().is_held_silently() {
            return Some(Holding::Silent);
        }
        if self.is_listened_to() {
            return Some(Holding::Shared);
        }
        let is_there = match (self.kept(), self.grpc()) {
            // Probes of all addresses keep nothing.
            _ if each::name_of(self).is_some() => return Some(Holding::Separate),
            (Some(kept), _) => kept.is_there(),
            (_, Some(kept)) if !kept.is_watched() => kept.is_there(),
            (None, _) => return Some(Holding::Separate),
        };
        is_there.then_some(Holding::Shared)
    }

    /// Whether an idle connection may keep the target from serving others, as it does an HTTP server
    /// with one worker. Every client of a gRPC server holds one.
    #[doc(hidden)]
    pub fn may_be_blocked_by_idle_client(&self) -> bool {
        self.probe_type() != ProbeType::Grpc
    }

    /// Whether the check's request may change something on the target (RFC 9110, 9.2.1).
    #[doc(hidden)]
    pub fn has_side_effects(&self) -> bool {
        self.probe.http().is_some_and(|spec| !spec.method.is_safe())
    }
}

impl Network {
    /// Waits until the target closes the connection that is watched, or `life` is over. If no
    /// connection is kept anyway, opens one, which may take up to `within`.
    pub(super) async fn keep_watch(
        &self,
        target: &Target,
        (within, life): (Duration, Duration),
        trial: Trial,
    ) -> Held {
        let end = async {
            match target.holding() {
                Some(Holding::Shared) => watch_shared(target).await,
                Some(Holding::Separate) => self.keep_separate(target, within, trial).await,
                Some(Holding::Silent) => self.keep_silent(target, within).await,
                // The target may have closed the kept connection just now.
                None if target.can_be_held() => watch_shared(target).await,
                None => Held::Useless,
            }
        };
        tokio::select! {
            biased;
            () = target.woken() => Held::Told,
            end = end => end,
            () = sleep(life) => Held::Expired,
        }
    }

    async fn keep_separate(&self, target: &Target, within: Duration, trial: Trial) -> Held {
        let began = Instant::now();
        // Boxed, because thousands of connections may be held, and opening one takes memory that is
        // not needed while waiting for its end.
        let mut connection = match Box::pin(self.open_separate(target, within)).await {
            Ok(Some(connection)) => connection,
            Ok(None) => return Held::Expired,
            Err(_) => return Held::Cut(Duration::ZERO),
        };
        let opened = Instant::now();
        if trial == Trial::Due {
            // A server that handles one connection at a time may well offer keep-alive. Its users
            // must not have to wait until the next probe finds that out.
            let limit = within.min(TRIAL + (opened - began) * 2);
            let second = tokio::select! {
                biased;
                () = connection.end() => return Held::Cut(opened.elapsed()),
                second = Box::pin(self.open_separate(target, limit)) => second,
            };
            match second {
                Ok(Some(_)) => {}
                Err(Fault { outcome: Outcome::Inconclusive(_), .. }) => return Held::Expired,
                Ok(None) | Err(_) => {
                    let end = timeout(TOGETHER, connection.end()).await;
                    return end.map_or(Held::Useless, |()| Held::Cut(opened.elapsed()));
                }
            }
        }
        connection.end().await;
        Held::Cut(opened.elapsed())
    }

    /// Sends the check's request on a new connection. Returns the connection if the response is the
    /// expected one and the target keeps the connection open.
    async fn open_separate(
        &self,
        target: &Target,
        within: Duration,
    ) -> Result<Option<Answered>, Fault> {
        let mut trace = self.trace(target, within);
        let deadline = trace.deadline();
        // A failing token server says nothing about the target's connections.
        if let Some(tokens) = target.probe.tokens()
            && Box::pin(tokens.refresh(&trace)).await.is_err()
        {
            return Ok(None);
        }
        let opening = async {
            let endpoint = &target.endpoint;
            Ok(if let Kind::Grpc(probe) = &target.probe.0 {
                grpc::open_idle(probe, endpoint, &mut trace).await?.map(Answered::Grpc)
            } else if let Some(probe) = target.over_http() {
                http::open_idle(probe, endpoint, &mut trace).await?.map(Answered::Http)
            } else {
                None
            })
        };
        let opened = timeout_at(deadline, opening).await;
        opened.unwrap_or_else(|_| Err(trace.expired()))
    }

    async fn keep_silent(&self, target: &Target, within: Duration) -> Held {
        // Boxed for the same reason.
        let Some(stream) = Box::pin(self.open_silent(target, within)).await else {
            return Held::Cut(Duration::ZERO);
        };
        let opened = Instant::now();
        match until_its_end(&stream).await {
            Ok(()) => Held::Cut(opened.elapsed()),
            Err(Talkative) => Held::Useless,
        }
    }

    async fn open_silent(&self, target: &Target, within: Duration) -> Option<TcpStream> {
        let mut trace = self.trace(target, within);
        let deadline = trace.deadline();
        // Closed with a reset, so that nothing stays behind in the kernel.
        let options = Options { close: Close::Reset, acknowledge: Acknowledge::Late };
        let opening = resolve::connect(target.destination()?, options, &mut trace);
        timeout_at(deadline, opening).await.ok()?.ok()
    }
}

impl Answered {
    /// Waits until the target ends the connection, and replies to what its protocol requires until
    /// then. Cancel safe.
    async fn end(&mut self) {
        poll_fn(|context| match self {
            Self::Http(connection) => connection.poll_end(context),
            Self::Grpc(connection) => connection.poll_end(context),
        })
        .await;
    }
}

/// Waits for the end of the connection that the probes keep.
async fn watch_shared(target: &Target) -> Held {
    match (target.kept(), target.grpc()) {
        (Some(kept), _) => kept.until_its_end().await,
        (_, Some(kept)) if kept.is_watched() => {
            // The stream is gone, so something else has to be watched.
            kept.until_it_tells(false).await;
            Held::Expired
        }
        (_, Some(kept)) => Held::Cut(kept.until_its_end().await),
        (None, None) => Held::Expired,
    }
}

/// The target sends too much unsolicited data.
struct Talkative;

/// Waits until the other side closes or resets the connection. Unsolicited data, such as a banner,
/// is discarded.
async fn until_its_end(stream: &TcpStream) -> Result<(), Talkative> {
    let mut text = 0;
    while stream.readable().await.is_ok() {
        // Does not exist while waiting.
        let mut buffer = [0; 1024];
        match stream.try_read(&mut buffer) {
            Ok(0) => return Ok(()),
            Ok(read) => text += read,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(_) => return Ok(()),
        }
        if text > MAX_TEXT {
            return Err(Talkative);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
