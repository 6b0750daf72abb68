//! Parses targets, and chooses the one address of a target that a module probes.

use std::{net::IpAddr, sync::Arc, time::Duration};

use tokio::time::Instant;

use rollcall_model::Reason;

use super::{
    Findings, Unusable,
    file::{Yes, given},
    invalid,
};
use crate::{
    Endpoint, Host,
    dial::{self, Family},
    fault::Fault,
    resolve,
    trace::Trace,
};

/// How a module chooses an address.
#[derive(Debug)]
pub(super) struct Choice(Arc<dial::Spec>);

/// The search for a target's address.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Lookup {
    /// `None` if it has not ended.
    pub(super) took: Option<Duration>,
    pub(super) ip: Option<IpAddr>,
}

impl Choice {
    /// From `preferred_ip_protocol`, `ip_protocol_fallback` and `source_ip_address`.
    pub(super) fn new(
        preferred: Option<&String>,
        Yes(falls_back): Yes,
        source: Option<&String>,
    ) -> Result<Self, Unusable> {
        let family = match (given(preferred).is_none_or(|it| it == "ip6"), falls_back) {
            (true, true) => Family::PreferIpv6,
            (true, false) => Family::Ipv6,
            (false, true) => Family::PreferIpv4,
            (false, false) => Family::Ipv4,
        };
        let source_address = given(source).map(str::parse::<IpAddr>).transpose();
        let source_address = source_address.map_err(|error| invalid("source_ip_address", error))?;
        Ok(Self(Arc::new(dial::Spec { family, source_address, ..dial::Spec::default() })))
    }

    /// Chooses an address that the egress policy allows. The probe then uses no other for this name.
    pub(super) async fn pin(
        &self,
        endpoint: &Endpoint,
        found: &mut Findings,
        trace: &mut Trace,
    ) -> Result<IpAddr, Fault> {
        let started = Instant::now();
        let lookup = found.lookup.insert(Lookup::default());
        trace.dial = Some(Arc::clone(&self.0));
        let result = match &endpoint.host {
            Host::Ip(ip) => self.literal(*ip, trace),
            Host::Name(name) => {
                // It has both addresses here, whatever `/etc/hosts` says, and most servers have this one.
                if name.eq_ignore_ascii_case("localhost") && self.0.family == Family::PreferIpv6 {
                    trace.dial =
                        Some(Arc::new(dial::Spec { family: Family::PreferIpv4, ..*self.0 }));
                }
                let ip = resolve::first(endpoint, trace).await.map(|address| address.ip());
                ip.inspect(|ip| trace.pinned = Some((name.clone(), *ip)))
            }
        };
        *lookup = Lookup { took: Some(started.elapsed()), ip: result.as_ref().ok().copied() };
        result
    }

    fn literal(&self, ip: IpAddr, trace: &Trace) -> Result<IpAddr, Fault> {
        if matches!(
            (self.0.family, ip),
            (Family::Ipv4, IpAddr::V6(_)) | (Family::Ipv6, IpAddr::V4(_))
        ) {
            let detail = "the address is not of `preferred_ip_protocol`, and there is no fallback";
            return Err(Fault::new(Reason::Dns, detail));
        }
        resolve::validate(ip, trace).map(|()| ip)
    }
}

/// Parses `host:port`, or a host alone if there is a default port.
pub(super) fn endpoint(target: &str, default: Option<u16>) -> Result<Endpoint, Fault> {
    let alone = target.parse::<Host>();
    if let (Ok(host), Some(port)) = (&alone, default) {
        return Ok(Endpoint::new(host.clone(), port));
    }
    let (host, port) = match (target.rsplit_once(':'), alone) {
        (Some(parts), Err(_)) => parts,
        (None, Err(error)) => return Err(malformed(error)),
        (_, Ok(_)) => return Err(malformed("it has no port")),
    };
    let port = port.parse::<u16>().ok().filter(|port| *port > 0);
    let port = port.ok_or_else(|| malformed("its port must be a number from 1 to 65535"))?;
    Ok(Endpoint::new(host.parse().map_err(malformed)?, port))
}

/// The fault for a target that cannot be parsed.
pub(super) fn malformed(problem: impl std::fmt::Display) -> Fault {
    Fault::new(Reason::Dns, format!("invalid target: {problem}"))
}
