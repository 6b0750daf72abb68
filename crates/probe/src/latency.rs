//! Bounds on how long a probe may take, for all probe types.

use std::time::Duration;

use rollcall_model::{Outcome, Phase, Phases, Reason, duration::Period};

use super::{Probe, Target, fault::Fault};

/// How long a probe may take before it is a warning, or a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LatencyBounds {
    pub warning: Option<Duration>,
    pub critical: Option<Duration>,
}

impl Probe {
    /// Sets the bounds. No effect on a probe that succeeds by waiting for its timeout.
    #[must_use]
    #[doc(hidden)]
    pub fn bounded(mut self, bounds: LatencyBounds) -> Self {
        let is_heeded = bounds != LatencyBounds::default() && !self.passes_in_silence();
        self.1.latency = is_heeded.then(|| Box::new(bounds));
        self
    }

    #[doc(hidden)]
    pub fn warning_latency(&self) -> Option<Duration> {
        self.1.latency.as_ref()?.warning
    }
}

impl LatencyBounds {
    /// The result of a probe that took this long. Only ever makes it worse.
    #[cold]
    pub(super) fn judge(
        &self,
        target: &Target,
        result: Result<(), Fault>,
        phases: &Phases,
        mut took: Duration,
    ) -> Result<(), Fault> {
        if target.probe_type().runs_program() {
            // The wait for a free slot is not the program's fault.
            took = took.saturating_sub(phases.get(Phase::Resolve));
        }
        let beyond = |key: &str, bound: Option<Duration>| {
            let bound = Period::from(bound.filter(|bound| took > *bound)?);
            let phase =
                main_phase(target, phases, took).map(|words| format!("; most of it {words}"));
            Some(format!(
                "took {took:.1?}, longer than `{key}` ({bound}){}",
                phase.unwrap_or_default()
            ))
        };
        let critical = beyond("critical_latency", self.critical);
        match (result, critical, beyond("warning_latency", self.warning)) {
            (Ok(()) | Err(Fault { outcome: Outcome::Warning(_), .. }), Some(detail), _) => {
                Err(Fault::new(Reason::TimeoutResponse, detail))
            }
            (Ok(()), None, Some(detail)) => Err(Fault::warning(Reason::TimeoutResponse, detail)),
            (result, _, _) => result,
        }
    }
}

/// The words for the phase that has taken most of the time, if one has. A program has only one.
fn main_phase(target: &Target, phases: &Phases, took: Duration) -> Option<&'static str> {
    let all = [
        (Phase::Resolve, "resolving the name"),
        (Phase::Connect, "connecting"),
        (Phase::Tls, "in the TLS handshake"),
        (Phase::Exchange, "waiting for the answer"),
        (Phase::Transfer, "receiving the answer"),
    ];
    let (_, words) = all.into_iter().find(|(phase, _)| phases.get(*phase) > took / 2)?;
    (!target.probe_type().runs_program()).then_some(words)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::json;

    use rollcall_model::clock;

    use super::*;
    use crate::{Network, ProbeSpec, network, testing};

    /// The verdict and detail of a probe that ends with this result after this many milliseconds.
    async fn after(spec: &ProbeSpec, millis: u64, result: Result<(), Fault>) -> String {
        let [warning, critical] = [100, 500].map(|millis| Some(Duration::from_millis(millis)));
        let probe = Probe::new(spec).unwrap().bounded(LatencyBounds { warning, critical });
        let target = Target::new(Arc::new(probe), testing::endpoint(([127, 0, 0, 1], 9).into()));
        let mut trace = Network::default().trace(&target, testing::PATIENCE);
        tokio::time::advance(Duration::from_millis(millis)).await;
        let seen = network::observe(&target, &mut trace, clock::now(), result);
        format!("{} {}", testing::verdict(&seen), seen.detail.unwrap_or_default())
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_success_is_a_warning_or_a_failure() {
        let tcp = ProbeSpec::Tcp(testing::spec(json!({})));
        assert_eq!(after(&tcp, 100, Ok(())).await, "success ");
        assert_eq!(
            after(&tcp, 101, Ok(())).await,
            "warning timeout_response TCP 127.0.0.1:9: took 101.0ms, longer than \
             `warning_latency` (100ms); most of it resolving the name"
        );
        assert!(after(&tcp, 500, Ok(())).await.starts_with("warning"));
        assert_eq!(
            after(&tcp, 501, Ok(())).await,
            "failure timeout_response TCP 127.0.0.1:9: took 501.0ms, longer than \
             `critical_latency` (500ms); most of it resolving the name"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_bound_never_hides_something_worse() {
        let tcp = ProbeSpec::Tcp(testing::spec(json!({})));
        let busy = || Err(Fault::warning(Reason::Status, "busy"));
        assert!(after(&tcp, 200, busy()).await.starts_with("warning status"));
        assert!(after(&tcp, 900, busy()).await.starts_with("failure timeout_response"));
        let wrong = Err(Fault::new(Reason::Body, "wrong"));
        assert!(after(&tcp, 900, wrong).await.starts_with("failure body"));
        assert!(after(&tcp, 900, Err(Fault::ours("x"))).await.starts_with("inconclusive"));
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_that_is_not_the_targets_fault_does_not_count() {
        let silent = ProbeSpec::Udp(testing::spec(json!({})));
        assert_eq!(after(&silent, 900, Ok(())).await, "success ");
        let queued = ProbeSpec::Exec(testing::spec(json!({ "args": ["/bin/true"] })));
        assert_eq!(after(&queued, 900, Ok(())).await, "success ");
    }
}
