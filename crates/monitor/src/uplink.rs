//! Whether the daemon is cut off from the internet, as far as is known.
//!
//! When a remote target falls silent, its first failure waits here for a ruling. An answer from any remote
//! target settles that. Otherwise `scheduler::canary::lookout` asks the receivers and some witnesses. If all
//! are silent, the daemon is cut off, and silence does not count until one of them answers.
//!
//! Only public addresses are remote. Others answer without an uplink, and its loss does not explain their
//! failure.

use std::{
    collections::{BTreeSet, VecDeque},
    net::{IpAddr, SocketAddr},
    ops::Range,
    time::Duration,
};

use arcstr::ArcStr;
use ipnet::IpNet;
use nix::{ifaddrs::getifaddrs, sys::socket::SockaddrStorage};
use tokio::{sync::Notify, time::Instant};

use rollcall_model::{CheckKey, Observation, Outcome, Reason, sync::Mutex};
use rollcall_probe::{Host, Target};

use super::checks::Check;

/// Most targets that are remembered as witnesses.
const MAX_WITNESSES: usize = 8;

/// A shorter cut is neither told to people, nor an absence for jobs.
const BRIEF: Duration = Duration::from_secs(5);

/// How long before it was noticed a cut is taken to have begun, at most.
const MAX_UNNOTICED: Duration = Duration::from_secs(60);

/// For how long after a cut a resolver may repeat failures from its cache.
const DNS_RECOVERY: Duration = Duration::from_secs(10);

/// For how long a notice outlasts its cut: until it has been told, and checks have results again.
const NOTICE_LASTS: Duration = Duration::from_secs(40);

/// What a result says about the uplink.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sign {
    /// This remote address has answered, if only with a refusal or an error.
    Answer(SocketAddr),
    /// A lost uplink would explain it.
    Silence,
    Nothing,
}

/// Whose fault the silence of a target is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ruling {
    Target,
    Uplink,
    Pending,
}

/// A remote target that has answered.
#[derive(Debug, Clone)]
pub struct Witness {
    pub key: CheckKey,
    pub peer: SocketAddr,
    host: Host,
}

/// What prober threads, the lookout, jobs and notices share.
#[derive(Debug, Default)]
pub struct Uplink {
    state: Mutex<State>,
    suspicion: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// Whether there is a lookout to give rulings.
    is_watched: bool,
    /// The networks of this host. An answer from there needs no uplink.
    on_link: Vec<IpNet>,
    /// The latest first, each with a host and an address of its own.
    witnesses: VecDeque<Witness>,
    /// When a target last fell silent.
    suspected: Option<Instant>,
    /// Until when silence is known to count.
    cleared: Option<Instant>,
    /// When the present cut was noticed.
    cut: Option<Instant>,
    /// When the last cut ended.
    returned: Option<Instant>,
    /// The last cut that was not brief.
    absence: Option<Range<Instant>>,
    /// Since when no anchor has answered. Reports of jobs may then not arrive either, whatever the uplink does.
    anchors_lost: Option<Instant>,
    /// The last such time that was not brief.
    without_anchors: Option<Range<Instant>>,
    /// The services that could not be checked.
    unchecked: BTreeSet<ArcStr>,
}

/// Whether an address is outside this host and private networks.
pub fn is_remote(ip: IpAddr) -> bool {
    let ip = ip.to_canonical();
    let is_private = match ip {
        // Overlay networks use the shared addresses of RFC 6598.
        IpAddr::V4(ip) => {
            ip.is_private() || ip.is_link_local() || matches!(ip.octets(), [100, 64..128, ..])
        }
        IpAddr::V6(ip) => ip.is_unique_local() || ip.is_unicast_link_local(),
    };
    !(is_private || ip.is_loopback() || ip.is_unspecified())
}

/// The networks to which the interfaces of this host are attached.
pub fn attached_networks() -> Vec<IpNet> {
    let ip = |of: SockaddrStorage| -> Option<IpAddr> {
        let v4 = of.as_sockaddr_in().map(|it| it.ip().into());
        v4.or_else(|| of.as_sockaddr_in6().map(|it| it.ip().into()))
    };
    let all = getifaddrs().into_iter().flatten();
    all.filter_map(|it| IpNet::with_netmask(ip(it.address?)?, ip(it.netmask?)?).ok()).collect()
}

impl Sign {
    #[inline]
    pub fn of(target: &Target, found: &Observation) -> Self {
        use Reason::{
            ConnectionReset, Denied, Dns, Internal, TimeoutConnect, TimeoutResponse, TimeoutTls,
            Unreachable,
        };
        if found.peer.is_some_and(|peer| !is_remote(peer.ip())) {
            return Self::Nothing;
        }
        let is_silent = match found.outcome {
            Outcome::Failure(reason) | Outcome::Inconclusive(reason) => {
                matches!(reason, Dns | Unreachable | TimeoutConnect | TimeoutTls | TimeoutResponse)
            }
            Outcome::Success | Outcome::Warning(_) => false,
        };
        let may_be_remote = || {
            target.destination().is_some_and(|to| match &to.host {
                Host::Ip(ip) => is_remote(*ip),
                Host::Name(name) => !name.eq_ignore_ascii_case("localhost"),
            })
        };
        // A router that restarts resets the connections through it.
        let proves_nothing = target.probe_type().may_pass_unanswered()
            || matches!(
                found.outcome,
                Outcome::Inconclusive(_) | Outcome::Failure(ConnectionReset | Denied | Internal)
            );
        match found.peer {
            peer if is_silent && (peer.is_some() || may_be_remote()) => Self::Silence,
            Some(peer) if !proves_nothing => Self::Answer(peer),
            Some(_) | None => Self::Nothing,
        }
    }
}

impl State {
    fn clear(&mut self, until: Instant) {
        if let Some(noticed) = self.cut.take_if(|noticed| *noticed <= until) {
            let now = Instant::now();
            self.returned = Some(now);
            if now - noticed >= BRIEF {
                let began = self.cleared.max(noticed.checked_sub(MAX_UNNOTICED));
                self.absence = Some(began.unwrap_or(noticed)..now);
            }
        }
        self.cleared = self.cleared.max(Some(until));
    }

    fn is_on_link(&self, peer: SocketAddr) -> bool {
        self.on_link.iter().any(|it| it.contains(&peer.ip().to_canonical()))
    }

    fn has_notice(&self) -> bool {
        self.cut.is_some_and(|noticed| noticed.elapsed() >= BRIEF)
            || self.absence.as_ref().is_some_and(|it| it.end.elapsed() < NOTICE_LASTS)
    }
}

impl Uplink {
    /// Says that there is a lookout from now on, and which networks the host is in.
    pub fn watch(&self, mut networks: Vec<IpNet>) {
        networks.retain(|it| is_remote(it.addr()));
        let mut state = self.state.lock();
        (state.is_watched, state.on_link) = (true, networks);
    }

    pub fn is_on_link(&self, peer: SocketAddr) -> bool {
        self.state.lock().is_on_link(peer)
    }

    /// Records the answer to a probe that has `started` then.
    pub fn answered(&self, check: &Check, peer: SocketAddr, started: Instant) {
        let Some(to) = check.target.destination() else { return };
        let mut state = self.state.lock();
        if !state.is_on_link(peer) {
            state.clear(started);
        }
        state.witnesses.retain(|it| it.peer.ip() != peer.ip() && it.host != to.host);
        state.witnesses.truncate(MAX_WITNESSES - 1);
        state.witnesses.push_front(Witness { key: check.key(), peer, host: to.host.clone() });
    }

    /// The ruling on a probe that has met with silence during this time.
    pub fn ruling(&self, probe: &Range<Instant>, outcome: Outcome) -> Ruling {
        let state = self.state.lock();
        let recovery =
            if outcome == Outcome::Failure(Reason::Dns) { DNS_RECOVERY } else { Duration::ZERO };
        if state.cut.is_some() || state.returned.is_some_and(|at| probe.start < at + recovery) {
            Ruling::Uplink
        } else if state.is_watched && !state.witnesses.is_empty() && state.cleared < Some(probe.end)
        {
            Ruling::Pending
        } else {
            Ruling::Target
        }
    }

    /// Asks for a ruling on a probe that has `ended` then.
    pub fn suspect(&self, ended: Instant) {
        let mut state = self.state.lock();
        state.suspected = state.suspected.max(Some(ended));
        self.suspicion.notify_one();
    }

    pub fn is_suspected(&self) -> bool {
        let state = self.state.lock();
        state.suspected > state.cleared
    }

    /// Waits until a ruling is asked for.
    pub async fn suspected(&self) {
        while !self.is_suspected() {
            self.suspicion.notified().await;
        }
    }

    pub fn witnesses(&self) -> Vec<Witness> {
        self.state.lock().witnesses.iter().cloned().collect()
    }

    /// Rules that the daemon was not cut off at this time.
    pub fn clear(&self, at: Instant) {
        self.state.lock().clear(at);
    }

    /// Rules that the daemon has been cut off since this time, unless a target has answered meanwhile.
    pub fn cut(&self, since: Instant) {
        let mut state = self.state.lock();
        if state.cleared < Some(since) {
            if !state.has_notice() {
                state.unchecked.clear();
            }
            state.cut = Some(since);
        }
    }

    /// Lets silence count until remote targets have answered again.
    pub fn give_up(&self) {
        let mut state = self.state.lock();
        state.witnesses.clear();
        state.clear(Instant::now());
    }

    pub fn is_cut(&self) -> bool {
        self.state.lock().cut.is_some()
    }

    /// Since when the present cut has been more than brief. The lookout gives a cut up after five minutes if
    /// failures can be told, and so before this is as old.
    pub(super) fn cut_since(&self) -> Option<Instant> {
        self.state.lock().cut.map(|noticed| noticed + BRIEF)
    }

    /// Records whether there are anchors, of which none answers.
    pub fn set_anchors_lost(&self, are_lost: bool) {
        let (mut state, now) = (self.state.lock(), Instant::now());
        if are_lost {
            state.anchors_lost.get_or_insert(now);
        } else if let Some(noticed) = state.anchors_lost.take().filter(|it| now - *it >= BRIEF) {
            state.without_anchors =
                Some(noticed.checked_sub(MAX_UNNOTICED).unwrap_or(noticed)..now);
        }
    }

    /// Whether reports of jobs may be unable to arrive.
    pub fn is_unreachable(&self) -> bool {
        let state = self.state.lock();
        state.cut.is_some() || state.anchors_lost.is_some()
    }

    /// Whether checks may still be getting their first results after a cut.
    pub(super) fn has_just_returned(&self) -> bool {
        self.state.lock().returned.is_some_and(|at| at.elapsed() < NOTICE_LASTS)
    }

    /// The last time in which reports of jobs could not arrive, once it is over.
    pub fn absence(&self) -> Option<Range<Instant>> {
        let state = self.state.lock();
        state.absence.iter().chain(&state.without_anchors).max_by_key(|it| it.end).cloned()
    }

    /// Records that a check has no result because of a cut.
    pub(super) fn missed(&self, check: &Check) {
        self.state.lock().unchecked.insert(check.service.shared());
    }

    /// The services that could not be checked, while people are to hear of that.
    pub fn unchecked(&self) -> BTreeSet<ArcStr> {
        let state = self.state.lock();
        if state.has_notice() { state.unchecked.clone() } else { BTreeSet::new() }
    }
}
