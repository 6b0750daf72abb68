//! Checks the cluster's DNS and the path through a Service, as the pods of this node would use them.
//!
//! A path that has never passed is no failure, since a network policy may keep only the agent from it.

use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use tokio::time::Instant;

pub mod probes;

use rollcall_model::{Millis, clock};
use rollcall_monitor::node_report::{Entry, OWN_NODE, Path};

/// The pause after a round. It is shorter in the first moments of a failure, while the hub waits for that to last.
const INTERVAL: Duration = Duration::from_secs(10);
const WHILE_IN_DOUBT: Duration = Duration::from_secs(2);
const IN_DOUBT_FOR: Millis = 30_000;

/// The longest pause for a path that has never passed.
const WHILE_UNPROVEN: Duration = Duration::from_secs(60);

/// How many further probes must fail with the first. One dead server of several takes its share of them.
const CONFIRMATIONS: usize = 3;

/// For how long a result answers for the failure of a pod.
const FRESH: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Finding {
    Passes,
    Fails,
    /// The agent could not find out.
    Unknown,
    /// There is nothing to probe.
    Absent,
}

type Probe = Box<dyn Fn(Path) -> BoxFuture<'static, Finding> + Send + Sync>;

pub struct Paths {
    probe: Probe,
    started: Instant,
    states: Vec<State>,
}

#[derive(Debug)]
struct State {
    path: Path,
    has_passed: bool,
    failing_since: Option<Millis>,
    probed: Instant,
    pause: Duration,
}

impl Paths {
    pub(crate) fn new(probe: Probe) -> Self {
        let (started, pause) = (Instant::now(), Duration::ZERO);
        let state =
            |&path| State { path, has_passed: false, failing_since: None, probed: started, pause };
        Self { probe, started, states: Path::ALL.iter().map(state).collect() }
    }

    /// When the next probe is due.
    pub(super) fn due(&self) -> Instant {
        self.states.iter().map(|it| it.probed + it.pause).min().unwrap_or(self.started)
    }

    /// Has the paths that pass probed at once, since one of them may explain what else has just failed.
    pub(super) fn hasten(&mut self) {
        for state in self.states.iter_mut().filter(|it| it.has_passed && it.failing_since.is_none())
        {
            state.pause = state.pause.min(FRESH);
        }
    }

    /// Makes the probes that are due. Returns whether a path has begun or ceased to fail.
    pub(super) async fn check(&mut self) -> bool {
        let (probe, age, now) = (&self.probe, self.started.elapsed(), Instant::now());
        let due = self.states.iter_mut().filter(|it| it.probed + it.pause <= now);
        join_all(due.map(|it| it.check(probe, age))).await.contains(&true)
    }

    /// Goes on from what an earlier agent of this node has reported.
    pub(super) fn adopt<'a>(&mut self, entries: impl Iterator<Item = &'a Entry>) {
        for entry in entries.filter(|it| it.uid == OWN_NODE) {
            let state = self.states.iter_mut().find(|it| entry.check == it.path.as_str());
            if let Some(state) = state.filter(|it| !it.has_passed) {
                (state.has_passed, state.failing_since) = (true, Some(entry.since));
            }
        }
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = (Path, Entry)> {
        self.states.iter().filter_map(|State { path, failing_since, .. }| {
            let (uid, check, since) = (OWN_NODE.into(), path.as_str().into(), (*failing_since)?);
            Some((*path, Entry { uid, check, since, has_passed: true, ..Entry::default() }))
        })
    }
}

impl State {
    async fn check(&mut self, probe: &Probe, age: Duration) -> bool {
        let (began, was_failing) = (clock::now().millis(), self.failing_since.is_some());
        let mut findings = vec![probe(self.path).await];
        if findings == [Finding::Fails] && self.has_passed {
            findings.extend(join_all((0..CONFIRMATIONS).map(|_| probe(self.path))).await);
        }
        if findings.contains(&Finding::Passes) {
            (self.has_passed, self.failing_since) = (true, None);
        } else if findings.contains(&Finding::Absent) {
            (self.has_passed, self.failing_since) = (false, None);
        } else if self.has_passed && !findings.contains(&Finding::Unknown) {
            self.failing_since.get_or_insert(began);
        }
        self.probed = Instant::now();
        self.pause = match self.failing_since {
            _ if !self.has_passed => age.clamp(INTERVAL, WHILE_UNPROVEN),
            Some(since) if (began - since).abs() < IN_DOUBT_FOR => WHILE_IN_DOUBT,
            Some(_) | None => INTERVAL,
        };
        was_failing != self.failing_since.is_some()
    }
}
