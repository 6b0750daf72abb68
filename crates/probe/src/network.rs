//! The prober: limits shared by all probes, where they may go, and one probe from start to end.

use std::{io, sync::Arc, time::Duration};

use tokio::time::timeout_at;

use rollcall_model::{
    Observation, Outcome,
    clock::{self, Timestamp},
};

use super::{
    CommonSettings, Held, Poller, Probe, Prober, Target, Ticket,
    egress::{self, Origin},
    exec,
    fault::Fault,
    hold::Trial,
    permits::Permits,
    poller::{Heir, MOST_SPARES, ReuseSockets},
    resolve::Gate,
    trace::Trace,
};

/// Maximum number of TLS sessions kept for resumption. Each holds a ticket and the target's
/// certificates, 2 to 6 KiB; further targets get a full handshake each time.
const MAX_SESSIONS: usize = 20_000;

/// The prober that uses the network, within its egress policy, and runs programs. Clones share the
/// limits on kept connections, TLS sessions and programs.
#[derive(Debug, Clone)]
pub struct Network {
    pub(super) permits: Permits,
    /// Who gets the socket of a plain probe that has ended.
    pub(super) heir: Heir,
    /// Slots for such sockets to wait in.
    pub(super) spares: Permits,
    /// Slots for TLS sessions.
    sessions: Permits,
    pub(super) programs: exec::Permits,
    /// For checks from the configuration, those registered through the API, and those whose host a
    /// Kubernetes object has chosen.
    gates: [Arc<Gate>; 3],
}

impl Network {
    /// A prober that follows `egress`. Kept connections use at most a quarter of the open-files
    /// limit: half is for probes in flight, the last quarter for the API and the daemon's own
    /// files.
    pub fn new(egress: egress::Policy) -> Self {
        Self::keeping(quarter_of_files(), egress)
    }

    /// A prober that keeps at most `max_kept` connections open between probes, over all targets.
    /// Further targets get a new connection for each probe.
    pub(super) fn keeping(max_kept: usize, egress: egress::Policy) -> Self {
        Self::behind(Gate { egress, ..Gate::default() }, max_kept)
    }

    /// Like [`Self::new`], with the zone that tests a resolver.
    #[doc(hidden)]
    pub fn testing_resolvers(egress: egress::Policy, zone: super::TestZone) -> Self {
        let names = super::resolve::Names::new(zone);
        Self::behind(Gate { egress, names, ..Gate::default() }, quarter_of_files())
    }

    fn behind(gate: Gate, max_kept: usize) -> Self {
        let api = Arc::new(gate.for_api(gate.egress.clone()));
        Self {
            permits: Permits::new(max_kept),
            heir: Heir::Nobody,
            spares: Permits::new(0),
            sessions: Permits::new(MAX_SESSIONS),
            programs: exec::Permits::default(),
            gates: [Arc::new(gate), Arc::clone(&api), api],
        }
    }

    /// A prober that keeps at most `max_sessions` TLS sessions.
    #[cfg(test)]
    pub(super) fn keeping_sessions(max_sessions: usize, egress: egress::Policy) -> Self {
        Self { sessions: Permits::new(max_sessions), ..Self::new(egress) }
    }

    /// Sets whether plain probes use their sockets again. These borrow the file descriptors of probes
    /// in flight ([`Poller::limit_spares`]), and at most a quarter of all.
    #[must_use]
    pub fn reusing_sockets(self, reuse: ReuseSockets) -> Self {
        let spares = Permits::new(quarter_of_files().min(MOST_SPARES));
        Self { heir: Heir::of(reuse), spares, ..self }
    }

    /// Sets the egress policy for checks registered through the API.
    #[must_use]
    pub fn with_api_egress(mut self, egress: egress::Policy) -> Self {
        let [configured, api, _] = &mut self.gates;
        *api = Arc::new(configured.for_api(egress));
        self
    }

    /// Sets the egress policy for hosts that Kubernetes objects choose: that of the API, without
    /// loopback, where the daemon's own API is.
    #[must_use]
    #[doc(hidden)]
    pub fn with_kubernetes_egress(mut self, config: &egress::Config) -> Self {
        let mut config = config.clone();
        let loopback = ["127.0.0.0/8", "::1/128"].map(|net| net.parse().expect("a valid network"));
        config.api.deny.extend::<[egress::Cidr; 2]>(loopback);
        let [configured, _, kubernetes] = &mut self.gates;
        *kubernetes = Arc::new(configured.for_api(egress::Policy::for_api(&config)));
        self
    }

    /// `None` while the name servers of its checks answer.
    #[doc(hidden)]
    pub fn resolver_outage(&self) -> Option<super::ResolverOutage> {
        // The gates share what is known of names.
        self.gates[0].names.outage()
    }

    /// The trace of a new probe, with the settings of the target's check.
    #[inline]
    pub(super) fn trace(&self, target: &Target, timeout: Duration) -> Trace {
        let Probe(_, manner) = &*target.probe;
        let mut trace = Trace::new(timeout, self.gate(manner));
        trace.dial.clone_from(&manner.dial);
        let session = target.memory.as_ref().and_then(|memory| memory.session());
        trace.session = session.filter(|session| session.has_place(&self.sessions)).cloned();
        trace
    }

    /// Where a check with these settings may go.
    fn gate(&self, manner: &CommonSettings) -> Arc<Gate> {
        let [configured, api, kubernetes] = &self.gates;
        Arc::clone(match manner.origin {
            Origin::Configuration => configured,
            Origin::Api if manner.like_kubelet => kubernetes,
            Origin::Api => api,
        })
    }
}

/// A quarter of the open-files limit.
fn quarter_of_files() -> usize {
    /// Used if there is no limit, and as an upper bound.
    const MOST: u64 = 100_000;
    let files = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
    usize::try_from(files.map_or(MOST, |files| (files / 4).min(MOST))).unwrap_or(usize::MAX)
}

/// Follows the default egress policy.
impl Default for Network {
    fn default() -> Self {
        Self::new(egress::Policy::default())
    }
}

/// The observation of a probe that began at `started` and has just ended.
#[inline]
pub(super) fn observe(
    target: &Target,
    trace: &mut Trace,
    started: Timestamp,
    mut result: Result<(), Fault>,
) -> Observation {
    if result.is_err() {
        trace.distrust();
        if let Some(probe) = target.over_http() {
            result = result.or_else(|fault| probe.despite_body(fault, trace));
        }
    }
    let (phases, duration) = trace.finish();
    if let Some(bounds) = &target.probe.1.latency {
        result = bounds.judge(target, result, &phases, duration);
    }
    let (outcome, detail) = match result {
        Ok(()) => (Outcome::Success, target.remark(trace)),
        Err(fault) => {
            let outcome = match (fault.outcome, target.probe.1.like_kubelet) {
                (Outcome::Warning(reason), true) => Outcome::Failure(reason),
                (outcome, _) => outcome,
            };
            (outcome, Some(target.detail(&fault, trace)))
        }
    };
    Observation {
        phases,
        answer: trace.answer,
        peer: trace.peer,
        certificate: trace.most_urgent().map(|chain| chain.report()),
        ask_again: trace.ask_again,
        detail,
        ..Observation::new(started, duration, outcome)
    }
}

impl Prober for Network {
    async fn probe(&self, target: &Target, timeout: Duration) -> Observation {
        let started = clock::now();
        let mut trace = self.trace(target, timeout);
        let result = match timeout_at(trace.deadline(), target.ask(self, &mut trace)).await {
            Ok(result) => result,
            Err(_elapsed) => Err(target.expired(&trace)),
        };

        observe(target, &mut trace, started, result)
    }

    fn plain<T: Ticket>(&self) -> Option<io::Result<Poller<T>>> {
        Some(Poller::new(self.clone()))
    }

    async fn hold(&self, target: &Target, within: Duration, life: Duration) -> Held {
        self.keep_watch(target, (within, life), Trial::Passed).await
    }

    async fn hold_on_trial(&self, target: &Target, within: Duration, life: Duration) -> Held {
        self.keep_watch(target, (within, life), Trial::Due).await
    }
}
