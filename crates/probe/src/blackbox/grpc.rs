//! Modules with `prober: grpc`.

use tonic::Code;

use rollcall_model::{Answer, Phase, Serving};

use super::{
    Findings, ModuleTarget, Unusable,
    address::{self, Choice},
    client, file, invalid,
    series::{Series, gauge},
};
use crate::{Endpoint, fault::Fault, grpc, http::HeaderValue, tls, trace::Trace};

pub(super) struct Module {
    choice: Choice,
    probe: grpc::Probe,
    pub(super) has_tls12: bool,
}

pub(super) fn endpoint(target: &str, has_tls: bool) -> Result<Endpoint, Fault> {
    let bare = target.trim_start_matches("http://").trim_start_matches("https://");
    let bare = bare.split('/').next().unwrap_or(bare);
    address::endpoint(bare, Some(if has_tls { 443 } else { 80 }))
}

impl Module {
    pub(super) fn prepare(written: file::Grpc) -> Result<Self, Unusable> {
        let mut spec = grpc::GrpcSpec {
            service: written.service.unwrap_or_default(),
            tls: written.tls.then(tls::Spec::default),
            ..grpc::GrpcSpec::default()
        };
        for (name, values) in written.metadata {
            let name = name.to_ascii_lowercase().parse::<grpc::MetadataName>();
            let values: Vec<_> = values.into_iter().map(|value| value.0).collect();
            let value = values.join(",").parse::<HeaderValue>();
            spec.metadata.insert(
                name.map_err(|error| invalid("metadata", error))?,
                value.map_err(|error| invalid("metadata", error))?,
            );
        }
        let choice = Choice::new(
            written.preferred_ip_protocol.as_ref(),
            written.ip_protocol_fallback,
            None,
        )?;
        let mut probe = grpc::Probe::prepare(&spec)?;
        if written.tls {
            probe = probe.with_tls(client::prepare(&written.tls_config)?);
        }
        Ok(Self { choice, probe, has_tls12: client::has_tls12(&written.tls_config) })
    }

    pub(super) async fn probe(
        &self,
        params: ModuleTarget<'_>,
        found: &mut Findings,
        trace: &mut Trace,
    ) -> Result<(), Fault> {
        let endpoint = endpoint(params.target, self.probe.tls().is_some())?;
        self.choice.pin(&endpoint, found, trace).await?;
        // The exporter connects to the name, so any of its addresses will do.
        trace.pinned = None;
        let result = grpc::examine(&self.probe, &endpoint, &mut found.grpc, trace).await;
        result.map_err(|fault| Fault { detail: self.probe.secrets().hide(&fault.detail), ..fault })
    }
}

pub(super) fn write(found: &Findings, series: &mut Series) {
    let phases = series.phases;
    let is_resolved = found.lookup.is_some_and(|lookup| lookup.ip.is_some());
    let check = [Phase::Connect, Phase::Tls, Phase::Exchange, Phase::Transfer];
    let check = is_resolved
        .then(|| ("check", check.map(|it| phases.get(it)).iter().sum::<std::time::Duration>()));
    series.each(
        gauge!("probe_grpc_duration_seconds", "Duration of gRPC request by phase"),
        "phase",
        check.into_iter().chain([("resolve", phases.get(Phase::Resolve))]),
    );
    let code = found.grpc.code.unwrap_or(if is_resolved { Code::Unavailable } else { Code::Ok });
    if is_resolved {
        let statuses =
            [Serving::NotServing, Serving::ServiceUnknown, Serving::Serving, Serving::Unknown];
        let answer = series.answer;
        series.each(
            gauge!("probe_grpc_healthcheck_response", "Response HealthCheck response"),
            "serving_status",
            statuses.map(|it| (it.as_str(), code == Code::Ok && answer == Answer::Grpc(it))),
        );
    }
    let handshake = found.grpc.handshake.as_ref().filter(|_| code == Code::Ok);
    series.one(
        gauge!("probe_grpc_ssl", "Indicates if SSL was used for the connection"),
        handshake.is_some(),
    );
    series.one(gauge!("probe_grpc_status_code", "Response gRPC status code"), i32::from(code));
    if let Some(handshake) = handshake {
        series.handshake(handshake);
    }
}
