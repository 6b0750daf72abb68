//! The certificate probe: succeeds if the target's certificate is trusted, issued for the right
//! name, and valid for long enough.
//!
//! | certificate | outcome |
//! |---|---|
//! | expired, not valid yet, or expires within `critical_before` | `tls_expired` |
//! | issued for another name | `tls_name` |
//! | not signed by a trusted authority, unless `trust` is false | `tls_untrusted` |
//! | expires within `warning_before` | a warning, `tls_expired` |
//!
//! The certificate that expires first in the presented chain is the one that counts: a server with
//! an expired intermediate certificate is as unreachable as one whose own has expired. Nothing is
//! requested from the target beyond the handshake, and it may refuse to finish that without a client
//! certificate.

#[cfg(test)]
mod tests;

use std::time::Duration;

use ::url::Url;

use super::{
    PrepareError,
    endpoint::Endpoint,
    fault::Fault,
    resolve::{self, Acknowledge, Close},
    tls::{self, Starttls},
    trace::Trace,
    url::{self, UrlError},
};
use crate::model::{
    Certificate, Reason,
    clock::{self, Timestamp},
    duration::Period,
};

/// A check of the certificate that the target presents: whether it is trusted, issued for the right
/// name, and not about to expire. Probing once an hour is enough: `interval: 1h`.
#[derive(Debug, Clone, PartialEq, serde::Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Certificate")]
pub struct Spec {
    /// The result is a warning if the certificate expires within this time. Default: 30d.
    pub warning_before: Period,
    /// The result is a failure if the certificate expires within this time; at most
    /// `warning_before`. Default: 7d.
    pub critical_before: Period,
    /// Whether the certificate must be signed by a trusted authority. Its name and dates are
    /// checked in any case. Default: true.
    pub trust: bool,
    /// How the certificate is checked. With `insecure_skip_verify`, only its dates count. Default:
    /// the certificate must be signed by one of the system's authorities, for the host that is
    /// probed.
    pub tls: Option<tls::Spec>,
    /// Start in plain text and switch to TLS with the STARTTLS command of this protocol. Default:
    /// none, TLS from the first byte.
    pub starttls: Option<Starttls>,
}

impl Default for Spec {
    fn default() -> Self {
        const DAY: u64 = 86_400;
        Self {
            warning_before: Period::from_secs(30 * DAY),
            critical_before: Period::from_secs(7 * DAY),
            trust: true,
            tls: None,
            starttls: None,
        }
    }
}

/// A prepared certificate check.
#[derive(Debug, PartialEq)]
pub(super) struct Probe {
    spec: Spec,
    tls: tls::Client,
}

impl Spec {
    /// The check described by `certificate://host:port`.
    pub(super) fn of_url(url: &Url) -> Result<(Self, Endpoint), UrlError> {
        if !matches!(url.path(), "" | "/") {
            return Err(UrlError::Path);
        }
        Ok((Self::default(), url::endpoint(url)?))
    }

    /// The TLS settings, for modification.
    pub(super) fn tls_mut(&mut self) -> &mut tls::Spec {
        self.tls.get_or_insert_default()
    }

    /// Whether the certificate must be issued for the right name.
    fn is_named(&self) -> bool {
        !self.tls.as_ref().is_some_and(|tls| tls.insecure_skip_verify)
    }
}

impl Probe {
    pub(super) fn prepare(spec: &Spec) -> Result<Self, PrepareError> {
        if spec.critical_before.get() > spec.warning_before.get() {
            let rule = "`critical_before` must not be longer than `warning_before`";
            return Err(PrepareError::Conflict(rule));
        }
        let mut tls = spec.tls.clone().unwrap_or_default();
        tls.insecure_skip_verify |= !spec.trust;
        Ok(Self { spec: spec.clone(), tls: tls::Client::prepare(&tls, None)? })
    }

    pub(super) fn spec(&self) -> &Spec {
        &self.spec
    }
}

/// Connects, performs the handshake, and judges the certificate.
pub(super) async fn probe(
    probe: &Probe,
    endpoint: &Endpoint,
    trace: &mut Trace,
) -> Result<(), Fault> {
    let is_greeted = probe.spec.starttls.is_some_and(Starttls::is_greeted);
    let acknowledge = if is_greeted { Acknowledge::AtOnce } else { Acknowledge::Late };
    // A reset could overtake the end of the handshake, and servers log that.
    let options = resolve::Options { close: Close::Fin, acknowledge };
    let mut stream = resolve::connect(endpoint, options, trace).await?;
    if let Some(starttls) = probe.spec.starttls {
        starttls.prepare(&mut stream, trace).await?;
    }
    probe.tls.examine(&endpoint.host, stream, trace).await?;
    match trace.certificate() {
        Some(certificate) => judge(&probe.spec, &certificate, clock::now()),
        None => Err(Fault::new(Reason::TlsOther, "the presented certificate cannot be parsed")),
    }
}

/// Judges a certificate that the handshake accepted.
fn judge(spec: &Spec, certificate: &Certificate, now: Timestamp) -> Result<(), Fault> {
    if spec.is_named() && !certificate.is_for_name {
        let detail =
            format!("the certificate of {} is not valid for this name", certificate.subject);
        return Err(Fault::new(Reason::TlsName, detail));
    }
    if certificate.start > now {
        let detail = format!("the certificate is not valid before {}", certificate.start);
        return Err(Fault::new(Reason::TlsExpired, detail));
    }
    let which = if certificate.chain_expiry < certificate.expiry {
        "a certificate in the chain"
    } else {
        "the certificate"
    };
    let expiry = certificate.chain_expiry;
    if expiry <= now {
        let detail = format!("{which} expired at {expiry}");
        return Err(Fault::new(Reason::TlsExpired, detail));
    }
    let left = expiry.since(now);
    let below = |bound: Period| {
        let days = days(left);
        (left < bound.get()).then(|| {
            format!("{which} expires at {expiry}, in {days} days, which is less than {bound}")
        })
    };
    if let Some(detail) = below(spec.critical_before) {
        return Err(Fault::new(Reason::TlsExpired, detail));
    }
    below(spec.warning_before)
        .map_or(Ok(()), |detail| Err(Fault::warning(Reason::TlsExpired, detail)))
}

fn days(time: Duration) -> u64 {
    time.as_secs() / 86_400
}
