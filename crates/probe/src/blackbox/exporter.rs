//! Runs a module once, on request, and reports as the exporter does.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use bytes::Bytes;
use tokio::time::timeout_at;

use rollcall_model::{
    Phase, Phases,
    clock::{self, Timestamp},
};

use super::{
    Findings, Module, ModuleTarget, Prepared, http,
    series::{Series, gauge},
};
use crate::{
    bodies,
    egress::Policy,
    fault::{DETAIL_LEN, Fault, printable},
    resolve::Gate,
    secrets::Secrets,
    trace::Trace,
};

/// Runs modules within an egress policy. Clones share their name lookups.
#[derive(Debug, Clone)]
pub struct Exporter(Arc<Gate>);

/// What to probe.
#[derive(Debug, Clone, Copy)]
pub struct Request<'a> {
    pub module: &'a Arc<Module>,
    pub target: &'a str,
    /// The name for `Host` and SNI, if not that of the target.
    pub hostname: Option<&'a str>,
    pub timeout: Duration,
}

/// The result of a probe.
#[derive(Debug, Clone)]
pub struct Report {
    pub module: Arc<Module>,
    /// Safe to display.
    pub target: String,
    /// In Prometheus's text format.
    pub metrics: Bytes,
    /// The reason and its details, unless the probe has succeeded.
    pub failure: Option<String>,
    /// Whether there was no room for the body, so that the result says nothing about the target.
    pub is_refused: bool,
    started: Timestamp,
    timeout: Duration,
    peer: Option<SocketAddr>,
    phases: Phases,
}

impl Exporter {
    pub fn new(egress: Policy) -> Self {
        let mut gate = Gate { egress, ..Gate::default() };
        // A name that cannot be resolved is what many targets are probed for.
        gate.names.is_forgetful = true;
        Self(Arc::new(gate))
    }

    /// Probes a target, within the timeout. An error means that the request contradicts its module.
    pub async fn probe(&self, request: Request<'_>) -> Result<Report, String> {
        let Request { module, target, hostname, timeout } = request;
        if let (Some(Prepared::Http(http)), Some(hostname)) = (module.prepared.get(), hostname) {
            http.admit(hostname)?;
        }
        let started = clock::now();
        let (mut found, mut trace) =
            (Findings::default(), Trace::new(timeout, Arc::clone(&self.0)));
        let result = if timeout.is_zero() {
            None
        } else {
            let (deadline, params) = (trace.deadline(), ModuleTarget { target, hostname });
            timeout_at(deadline, module.probe(params, &mut found, &mut trace)).await.ok()
        };
        let result = result.unwrap_or_else(|| Err(trace.expired()));
        let (phases, duration) = trace.finish();
        let mut series = Series { text: String::with_capacity(3072), phases, answer: trace.answer };
        if let Some(lookup) = found.lookup {
            series.lookup(lookup);
        }
        series.one(
            gauge!(
                "probe_duration_seconds",
                "Returns how long the probe took to complete in seconds"
            ),
            duration,
        );
        module.write(&found, &mut series);
        // Also after a failed handshake, so that an expired certificate shows as one.
        let has_left_tls = found.http.has_left_tls();
        if let Some(chain) = trace.certificate().filter(|_| !has_left_tls) {
            series.one(
                gauge!(
                    "probe_ssl_earliest_cert_expiry",
                    "Returns last SSL chain expiry in unixtime"
                ),
                chain.presented.expiry,
            );
            series.one(
                gauge!(
                    "probe_ssl_earliest_cert_lifetime_seconds",
                    "Returns the whole validity period of the certificate that expires first"
                ),
                chain.presented.lifetime(),
            );
        }
        series.one(
            gauge!("probe_success", "Displays whether or not the probe was a success"),
            result.is_ok(),
        );
        series.one(
            gauge!("probe_timeout_seconds", "Returns how long the probe timeout is in seconds"),
            timeout,
        );
        Ok(Report {
            module: Arc::clone(module),
            target: http::shown(target),
            metrics: series.text.into(),
            is_refused: result.as_ref().is_err_and(bodies::is_refusal),
            failure: result.err().map(|fault| describe(&fault, target)),
            started,
            timeout,
            peer: trace.peer,
            phases,
        })
    }
}

/// A fault with its reason, and without the credentials in the target.
fn describe(fault: &Fault, target: &str) -> String {
    let mut secrets = Secrets::default();
    secrets.add_target(target);
    let reason = fault.outcome.reason().map_or("", |reason| reason.as_str());
    format!("{reason}: {}", printable(secrets.hide(&fault.detail).as_bytes(), 2 * DETAIL_LEN))
}

impl Report {
    /// What happened, the metrics and the module, for people.
    pub fn debug(&self) -> String {
        let Self { module, target, started, timeout, .. } = self;
        let head = format!("time={started} module={} target={target:?}", module.name);
        let mut lines = vec![format!(
            "{head} level=info msg=\"Beginning probe\" probe={} timeout_seconds={}",
            module.probe_type(),
            timeout.as_secs_f64()
        )];
        if let Some(peer) = self.peer {
            lines.push(format!("{head} level=info msg=\"Last address tried\" ip={}", peer.ip()));
        }
        let phases = Phase::ALL.iter().map(|it| format!("{it}={:?}", self.phases.get(*it)));
        let phases = phases.collect::<Vec<_>>().join(" ");
        lines.push(format!("{head} level=info msg=\"Time by phase\" {phases}"));
        lines.push(match &self.failure {
            None => format!("{head} level=info msg=\"Probe succeeded\""),
            Some(failure) => format!("{head} level=error msg=\"Probe failed\" err={failure:?}"),
        });
        format!(
            "Logs for the probe:\n{}\n\n\n\nMetrics that would have been returned:\n{}\n\n\n\
             Module configuration:\n{}",
            lines.join("\n"),
            String::from_utf8_lossy(&self.metrics),
            module.shown()
        )
    }
}
