//! Modules with `prober: icmp`.

use std::num::NonZeroU8;

use rollcall_model::Phase;

use super::{
    Findings, ModuleTarget, Unusable,
    address::{Choice, malformed},
    file,
    series::{Series, gauge},
};
use crate::{Endpoint, fault::Fault, icmp, trace::Trace};

/// The size of the exporter's default payload, in bytes.
const PAYLOAD: u16 = 28;

pub(super) struct Module {
    choice: Choice,
    probe: icmp::Probe,
}

pub(super) fn endpoint(target: &str) -> Result<Endpoint, Fault> {
    Ok(Endpoint::new(target.parse().map_err(malformed)?, 0))
}

impl Module {
    pub(super) fn prepare(written: &file::Icmp) -> Result<Self, Unusable> {
        let size = written.payload_size.filter(|size| *size > 0);
        let spec = icmp::Spec {
            payload_size: size.map_or(PAYLOAD, |size| size.try_into().unwrap_or(u16::MAX)),
            ttl: NonZeroU8::new(written.ttl.unwrap_or(64)),
            dont_fragment: written.dont_fragment,
            ..icmp::Spec::default()
        };
        let choice = Choice::new(
            written.preferred_ip_protocol.as_ref(),
            written.ip_protocol_fallback,
            written.source_ip_address.as_ref(),
        )?;
        Ok(Self { choice, probe: icmp::Probe::prepare(&spec)? })
    }

    pub(super) async fn probe(
        &self,
        params: ModuleTarget<'_>,
        found: &mut Findings,
        trace: &mut Trace,
    ) -> Result<(), Fault> {
        let ip = self.choice.pin(&endpoint(params.target)?, found, trace).await?;
        found.hop_limit = icmp::echo(&self.probe, ip, trace).await?;
        Ok(())
    }
}

pub(super) fn write(found: &Findings, series: &mut Series) {
    let phases = series.phases;
    // Without a reply there is no round trip, however long it was waited for.
    let rtt = found.hop_limit.map(|_| phases.get(Phase::Exchange)).unwrap_or_default();
    series.each(
        gauge!("probe_icmp_duration_seconds", "Duration of icmp request by phase"),
        "phase",
        [
            ("resolve", phases.get(Phase::Resolve)),
            ("rtt", rtt),
            ("setup", phases.get(Phase::Connect)),
        ],
    );
    if let Some(hops) = found.hop_limit {
        series.one(
            gauge!("probe_icmp_reply_hop_limit", "Replied packet hop limit (TTL for ipv4)"),
            hops,
        );
    }
}
