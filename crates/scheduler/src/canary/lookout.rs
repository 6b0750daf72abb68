//! Finds out whether the daemon is cut off, with anchors that nobody has to configure: its receivers, and
//! the remote targets that have answered last.
//!
//! They are only asked after a target has fallen silent (`monitor::uplink`), by a connection without a
//! request. Whatever leaves a doubt counts as a working uplink, since the other mistake hides an outage.

use std::{collections::HashSet, net::SocketAddr, sync::Arc, time::Duration};

use futures_util::{StreamExt as _, stream::FuturesUnordered};
use ipnet::IpNet;
use tokio::time::{Instant, sleep, sleep_until};
use tracing::{info, warn};

use rollcall_judge::{Verdict, self_health::SelfHealth};
use rollcall_monitor::{
    checks::CheckTable,
    uplink::{Sign, Witness, is_remote},
};
use rollcall_probe::{Prober, Target};

use super::Anchor;

/// How long the answer to a scheduled probe is waited for. With many targets, that is all it takes.
const LISTEN: Duration = Duration::from_millis(100);

/// How long an inquiry takes at most. A lost SYN is sent again after a second.
const INQUIRY: Duration = Duration::from_millis(1450);

/// How long the receivers have to answer before targets are asked too.
const HEAD_START: Duration = Duration::from_millis(250);

/// The pause after an inquiry. With it, a ruling takes less than a default timeout.
const PAUSE: Duration = Duration::from_millis(350);

/// The time between inquiries during a cut.
const WHILE_CUT: Duration = Duration::from_secs(2);

/// The fewest hosts whose silence is no coincidence. A site and a pager may well fail together.
const FEWEST_HOSTS: usize = 3;

/// Most addresses of a receiver that are tried, of each family.
const MAX_ADDRESSES: usize = 2;

/// How long a cut wakes nobody who can be reached without the uplink, by a near receiver or by Prometheus.
const MAX_HELD: Duration = Duration::from_secs(5 * 60);

/// Gives the rulings of `monitor::uplink`.
#[derive(Debug)]
pub struct Lookout<P, R> {
    /// Connects to receivers, to which `egress` does not apply.
    pub own: P,
    /// Probes targets and anchors.
    pub prober: P,
    /// Gives the known addresses of each receiver, or of its proxy.
    pub receivers: R,
    /// Gives the networks of this host.
    pub networks: fn() -> Vec<IpNet>,
    pub anchors: Vec<Anchor>,
    pub check_table: Arc<CheckTable>,
    pub self_health: SelfHealth,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Finding {
    Answer,
    CutOff,
    TooLittleEvidence,
}

fn are_remote(addresses: &[SocketAddr]) -> bool {
    !addresses.is_empty() && addresses.iter().all(|it| is_remote(it.ip()))
}

fn connection_to(address: SocketAddr) -> Option<Target> {
    Anchor::try_from(format!("tcp://{address}")).ok().map(|it| it.target())
}

/// How many hosts have these addresses: those that share one are the same.
fn count_hosts<'a>(all: impl Iterator<Item = &'a [SocketAddr]>) -> usize {
    let (mut seen, mut count) = (HashSet::new(), 0);
    for addresses in all {
        let ips = || addresses.iter().map(|it| it.ip().to_canonical());
        count += usize::from(ips().all(|ip| !seen.contains(&ip)));
        seen.extend(ips());
    }
    count
}

impl<P: Prober, R: Fn() -> Vec<Vec<SocketAddr>>> Lookout<P, R> {
    /// Never returns.
    pub async fn run(self) {
        let uplink = self.check_table.uplink();
        uplink.watch((self.networks)());
        loop {
            uplink.suspected().await;
            if self.remote_receivers().is_empty() {
                uplink.clear(Instant::now());
                continue;
            }
            sleep(LISTEN).await;
            if !uplink.is_suspected() {
                continue;
            }
            uplink.watch((self.networks)());
            let began = Instant::now();
            match self.inquire().await {
                Finding::CutOff => uplink.cut(began),
                Finding::Answer | Finding::TooLittleEvidence => uplink.clear(began),
            }
            if uplink.is_cut() {
                warn!("Cut off: no remote target or receiver answers, so their silence is ignored");
                self.await_return(began).await;
                info!(after = ?began.elapsed(), "The silence of remote targets counts again");
            } else {
                sleep(PAUSE).await;
            }
        }
    }

    async fn await_return(&self, since: Instant) {
        let uplink = self.check_table.uplink();
        while uplink.is_cut() {
            let (began, receivers) = (Instant::now(), (self.receivers)());
            let remote = receivers.iter().filter(|it| are_remote(it)).count();
            let is_long = since.elapsed() >= MAX_HELD;
            self.self_health.set_cut_off(is_long.then_some(since));
            if remote == 0 || (remote < receivers.len() && is_long) {
                uplink.give_up();
            } else if self.inquire().await == Finding::Answer {
                uplink.clear(began);
            } else if uplink.is_cut() {
                sleep_until(began + WHILE_CUT).await;
            }
        }
        self.self_health.set_cut_off(None);
    }

    fn remote_receivers(&self) -> Vec<Vec<SocketAddr>> {
        let mut all = (self.receivers)();
        all.retain(|it| are_remote(it));
        all.sort_unstable();
        all.dedup();
        all
    }

    /// Asks all at once, until one answers.
    async fn inquire(&self) -> Finding {
        let (receivers, witnesses) =
            (self.remote_receivers(), self.check_table.uplink().witnesses());
        let mut asked = FuturesUnordered::new();
        for (index, addresses) in receivers.iter().enumerate() {
            let some = |is_v4| {
                addresses.iter().filter(move |it| it.is_ipv4() == is_v4).take(MAX_ADDRESSES)
            };
            let targets = some(true).chain(some(false)).filter_map(|it| connection_to(*it));
            asked.extend(targets.map(|it| self.ask(Party::Receiver(index), it)));
        }
        asked.extend(
            witnesses.iter().filter_map(|it| self.summon(it)).map(|(who, it)| self.ask(who, it)),
        );
        asked.extend(self.anchors.iter().map(|it| self.ask(Party::Other, it.target())));
        let (mut silent_receivers, mut silent_targets) = (HashSet::new(), Vec::new());
        while let Some(result) = asked.next().await {
            match result {
                (Party::Witness(_) | Party::Other, Sign::Answer(peer))
                    if self.check_table.uplink().is_on_link(peer) => {}
                (_, Sign::Answer(_)) => return Finding::Answer,
                (Party::Receiver(index), Sign::Silence) => _ = silent_receivers.insert(index),
                (Party::Witness(peer), Sign::Silence) => silent_targets.push(peer),
                (Party::Other, _) | (_, Sign::Nothing) => {}
            }
        }
        let hosts =
            count_hosts(receivers.iter().map(Vec::as_slice).chain(silent_targets.chunks(1)));
        let are_all_silent = !receivers.is_empty() && silent_receivers.len() == receivers.len();
        if are_all_silent && !silent_targets.is_empty() && hosts >= FEWEST_HOSTS {
            Finding::CutOff
        } else {
            Finding::TooLittleEvidence
        }
    }

    /// How to ask a witness, if it is still checked. Its own probe may be costly, or need DNS.
    fn summon(&self, witness: &Witness) -> Option<(Party, Target)> {
        let check = self.check_table.check(&witness.key)?;
        let target = if check.target.probe_type().uses_datagrams() {
            Target::new(Arc::clone(check.target.probe()), check.target.endpoint().clone())
        } else {
            connection_to(witness.peer)?
        };
        let was_down = check.slot.read_numbers().verdict == Verdict::Critical;
        Some((if was_down { Party::Other } else { Party::Witness(witness.peer) }, target))
    }

    async fn ask(&self, who: Party, target: Target) -> (Party, Sign) {
        let (prober, wait) = match who {
            Party::Receiver(_) => (&self.own, Duration::ZERO),
            Party::Witness(_) | Party::Other => (&self.prober, HEAD_START),
        };
        sleep(wait).await;
        let found = prober.probe(&target, INQUIRY.saturating_sub(wait)).await;
        (who, Sign::of(&target, &found))
    }
}

/// Who is asked.
#[derive(Debug, Clone, Copy)]
enum Party {
    Receiver(usize),
    Witness(SocketAddr),
    /// Only its answer is evidence, since it may have been silent before.
    Other,
}
