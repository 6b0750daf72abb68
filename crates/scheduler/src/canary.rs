//! The daemon's self-monitoring: can it reach itself, and targets that should always be reachable?
//!
//! It connects to a listener of its own, the canary, in the same way as probes do: with a new socket,
//! a descriptor and a port. This fails when those resources run out, regardless of the targets.
//! Anchors are targets that the operator expects to be healthy whenever the network is: a gateway, a
//! resolver, a neighbour's health page. The results of both go to [`SelfHealth`], together with the
//! numbers of descriptors and ports in use, and it updates its score every second.
//!
//! Doubt only matters for failures. The canary is therefore probed every second while probes fail, wait
//! for their answers or the daemon has symptoms, and otherwise every five. Waiting counts, because
//! abstention has to begin before timeouts are confirmed. Without checks and anchors, the reviews in
//! between are left out too.
//!
//! It runs on a thread of its own, so that a busy API is not mistaken for a problem.

mod anchor;
mod headroom;
mod lookout;
#[cfg(test)]
mod tests;

use std::{convert::Infallible, io, net::Ipv4Addr, time::Duration};

use arcstr::ArcStr;
use futures_util::future::join_all;
use schemars::JsonSchema;
use serde::Deserialize;
use tokio::{
    net::TcpListener,
    time::{Instant, MissedTickBehavior, interval, interval_at, sleep},
};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use rollcall_judge::self_health::{
    Change, DEFAULT_ABSTAIN_AT, MAX_SCORE, Reachability, Report, Seen, SelfHealth, Symptom,
};
use rollcall_model::{
    Outcome,
    duration::Period,
    section::{Flaw, Section, flaws},
    sync::Mutex,
};
use rollcall_probe::{Prober, Target};
use rollcall_runtime::metrics;

pub use self::{
    anchor::{Anchor, AnchorError},
    lookout::Lookout,
};

/// The interval between reviews.
const REVIEW: Duration = Duration::from_secs(1);

/// The interval between probes of the canary while all is well.
const AT_REST: Duration = Duration::from_secs(5);

/// After this long without a check or a symptom, the daemon is idle.
const IDLE_AFTER: Duration = Duration::from_secs(15);

/// The timeout for probes of the canary.
const CANARY_TIMEOUT: Duration = Duration::from_millis(500);

/// The delay after a connection could not be accepted.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// How the daemon monitors its own health, and when it stops trusting its observations.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// Targets that should always answer while the network works, such as a gateway, a resolver or
    /// a neighbour's health page. Given as URLs in the format of `rollcall probe`; at most 16,
    /// preferably three or more. While none of them answers, failures of other targets are ignored.
    /// The `egress` settings apply to anchors too.
    pub anchors: Vec<Anchor>,
    /// How often the anchors are probed, from 500ms to 1m. A network failure is detected at the
    /// latest after this interval plus `timeout` plus one second; failures of targets before that
    /// still count.
    pub interval: Period,
    /// The time limit for an anchor to answer. At most `interval`.
    pub timeout: Period,
    /// The score of its own ill health at which the daemon starts to ignore failures of targets.
    /// From 1 to 8; a lower value makes it distrust itself sooner.
    #[schemars(range(min = 1, max = 8))]
    pub abstain_at: u8,
}

impl Config {
    /// The maximum number of anchors, which are all probed at the same time.
    pub const MOST_ANCHORS: usize = 16;
}

impl Default for Config {
    fn default() -> Self {
        Self {
            anchors: Vec::new(),
            interval: Period::from_secs(2),
            timeout: Period::from_secs(1),
            abstain_at: DEFAULT_ABSTAIN_AT,
        }
    }
}

/// The daemon's self-monitoring.
#[derive(Debug)]
pub struct Canary<P> {
    /// Probes the canary; must be allowed to connect to loopback addresses.
    pub own: P,
    /// Probes the anchors, in the same way as targets.
    pub prober: P,
    /// Receives the results.
    pub doubt: SelfHealth,
    /// Exports the results.
    pub metrics: metrics::Daemon,
}

/// The latest results of the anchors, and whether they are new since the last review.
#[derive(Debug, Default)]
struct Round {
    seen: Vec<Seen>,
    fresh: bool,
}

impl<P: Prober> Canary<P> {
    /// Monitors the daemon until `stop`.
    pub async fn run(self, config: Config, stop: CancellationToken) {
        let targets: Vec<_> = config.anchors.iter().map(Anchor::target).collect();
        let unseen =
            targets.iter().map(|target| Seen { what: target.url().into(), ..Seen::default() });
        let round = Mutex::new(Round { seen: unseen.collect(), fresh: false });
        let canary = OwnListener::open().await;
        tokio::select! {
            () = stop.cancelled() => {}
            () = self.ask(&targets, &config, &round) => {}
            () = self.look(canary, &round) => {}
        }
    }

    /// Probes the anchors at regular intervals.
    async fn ask(&self, targets: &[Target], config: &Config, round: &Mutex<Round>) {
        if targets.is_empty() {
            return std::future::pending().await;
        }
        let mut ticks = interval(config.interval.get());
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let timeout = config.timeout.get();
            let all = targets.iter().map(|target| see(&self.prober, target, timeout));
            let seen = join_all(all).await;
            *round.lock() = Round { seen, fresh: true };
        }
    }

    /// Probes the canary and updates the score, again and again.
    async fn look(&self, mut canary: OwnListener, round: &Mutex<Round>) {
        let start = Instant::now();
        let mut ticks = interval_at(start, REVIEW);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (mut seen, mut probe_at, mut active_at) = (Seen::default(), start, start);
        loop {
            let due = ticks.tick().await;
            self.doubt.woke(due.elapsed());
            if self.doubt.take_unanswered() || probe_at <= due {
                seen = self.probe_itself(&mut canary).await;
                probe_at = due + AT_REST;
            }
            let report = self.review(seen.clone(), round);
            let is_well = report.score == 0 && report.symptoms.iter().next().is_none();
            if !is_well {
                probe_at = due;
            }
            let has_checks = self.metrics.queue_length.get() > 0;
            if !is_well || has_checks || !report.anchors.is_empty() {
                active_at = due;
            } else if active_at + IDLE_AFTER <= due {
                ticks.reset_at(probe_at);
            }
        }
    }

    /// Probes the canary, and measures what is left of the resources.
    async fn probe_itself(&self, canary: &mut OwnListener) -> Seen {
        if let OwnListener::Shut(_) = canary {
            // The lack of descriptors may have been temporary.
            *canary = OwnListener::open().await;
        }
        let seen = tokio::select! {
            seen = canary.see(&self.own) => seen,
            never = canary.answer() => match never {},
        };
        self.metrics.doubt.canary(seen.sight, seen.took);
        self.doubt.has(headroom::look());
        seen
    }

    fn review(&self, canary: Seen, round: &Mutex<Round>) -> Report {
        let anchors = {
            let mut round = round.lock();
            (round.seen.clone(), std::mem::take(&mut round.fresh))
        };
        let now = Instant::now();
        let change = self.doubt.review(now, canary, anchors);
        let report = self.doubt.report(now);
        self.metrics.doubt.show(&report);
        log_change(change, &report);
        report
    }
}

fn log_change(change: Option<Change>, report: &Report) {
    let symptoms: Vec<_> = report.symptoms.iter().map(Symptom::as_str).collect();
    match change {
        Some(Change::Abstains) => {
            let score = report.score;
            warn!(score, ?symptoms, "Abstaining: failed probes are ignored");
        }
        Some(Change::Resumes(after)) => {
            info!(?after, "No longer abstaining: failed probes count again");
        }
        None => {}
    }
}

/// Runs one probe.
async fn see<P: Prober>(prober: &P, target: &Target, timeout: Duration) -> Seen {
    let found = prober.probe(target, timeout).await;
    Seen {
        what: target.url().into(),
        sight: match found.outcome {
            Outcome::Success | Outcome::Warning(_) => Reachability::Answers,
            Outcome::Failure(_) => Reachability::Fails,
            Outcome::Inconclusive(_) => Reachability::Unknown,
        },
        took: found.duration,
        detail: found.detail.as_deref().map(Into::into),
    }
}

/// A listener of the daemon's own, which is probed like a target.
#[derive(Debug)]
enum OwnListener {
    Open {
        listener: TcpListener,
        target: Target,
    },
    /// The listener could not be opened, which counts as a failed probe.
    Shut(ArcStr),
}

impl OwnListener {
    async fn open() -> Self {
        let opened = async {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
            let address = listener.local_addr()?;
            io::Result::Ok((listener, address))
        };
        let (listener, address) = match opened.await {
            Ok(opened) => opened,
            Err(error) => return Self::shut(&error),
        };
        match Anchor::try_from(format!("tcp://{address}")) {
            Ok(itself) => Self::Open { listener, target: itself.target() },
            Err(error) => Self::shut(&error),
        }
    }

    fn shut(error: &(dyn std::error::Error + 'static)) -> Self {
        warn!(
            error,
            "Cannot open a listener for self-probes; the daemon doubts itself until it can"
        );
        Self::Shut(format!("cannot open a listener: {error}").into())
    }

    /// Accepts and closes connections. The few that arrive at other times wait in the backlog.
    async fn answer(&self) -> Infallible {
        let Self::Open { listener, .. } = self else { return std::future::pending().await };
        loop {
            match listener.accept().await {
                Ok(accepted) => drop(accepted),
                Err(_) => sleep(ACCEPT_PAUSE).await,
            }
        }
    }

    async fn see<P: Prober>(&self, prober: &P) -> Seen {
        match self {
            Self::Open { target, .. } => match see(prober, target, CANARY_TIMEOUT).await {
                // A local fault is exactly what the canary should detect.
                Seen { sight: Reachability::Unknown, what, took, detail } => {
                    Seen { sight: Reachability::Fails, what, took, detail }
                }
                seen => seen,
            },
            Self::Shut(reason) => {
                Seen { sight: Reachability::Fails, detail: Some(reason.clone()), ..Seen::default() }
            }
        }
    }
}

impl Section for Config {
    fn problems(&self) -> Vec<Flaw> {
        let Self { interval, timeout, abstain_at, ref anchors, .. } = *self;
        let is_often =
            (Duration::from_millis(500)..=Duration::from_secs(60)).contains(&interval.get());
        let fits = !timeout.get().is_zero() && timeout <= interval;
        let too_many = Flaw::error("anchors", "at most 16 `anchors` are allowed");
        flaws([
            Flaw::unless(is_often, "interval", interval, "be between 500ms and 1m"),
            Flaw::unless(fits, "timeout", timeout, "be above zero and not longer than `interval`"),
            Flaw::unless(
                (1..=MAX_SCORE).contains(&abstain_at),
                "abstain_at",
                abstain_at,
                "be between 1 and 8",
            ),
            (anchors.len() > Self::MOST_ANCHORS)
                .then(|| too_many.label(format!("{} are listed", anchors.len()))),
        ])
    }
}
