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
//! The certificate that expires first on the verified path counts too: a server with an expired
//! intermediate certificate is as unreachable as one whose own has expired. Nothing is requested from
//! the target beyond the handshake, and it may refuse to finish that without a client certificate.
//!
//! That a valid certificate will expire is a forecast, not an outage. It is never downtime, and
//! consumers only learn of it through the bounds that the configuration sets itself.

#[cfg(test)]
mod tests;

use std::time::Duration;

use ::url::Url;

use rollcall_model::{
    Observation, Outcome, Phase, Reason, Validity,
    clock::{self, Timestamp},
    duration::Period,
};

use super::{
    Kind, PrepareError,
    endpoint::Endpoint,
    fault::Fault,
    resolve::{self, Acknowledge, Close},
    tls::{self, Chain, Starttls},
    trace::Trace,
    url::{self, UrlError},
};

pub(super) const TRAITS: super::Traits = super::Traits {
    transport: super::Transport::Stream,
    // The exchange before the handshake is STARTTLS.
    phases: &[
        (Phase::Resolve, "resolve"),
        (Phase::Connect, "connect"),
        (Phase::Exchange, "starttls"),
        (Phase::Tls, "tls"),
    ],
    label: "certificate",
    success: |url| format!("certificate {url}: success"),
};

/// A check of the certificate that the target presents: whether it is trusted, issued for the right
/// name, and not about to expire. Probing once an hour is enough: `interval: 1h`.
#[derive(Debug, Clone, PartialEq, serde::Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Certificate")]
pub struct Spec {
    /// The result is a warning if the certificate expires within this time. If this is set, the
    /// warning is also published, so `?passing` leaves the instance out. Default: a quarter of the
    /// certificate's lifetime and at most 14d, with a warning that the registry does not show.
    #[schemars(skip_serializing_if = "is_unset")]
    pub warning_before: Period,
    /// The result is a failure if the certificate expires within this time; at most
    /// `warning_before`. That takes the instance out of the registry, but is no downtime. Default:
    /// 0s, only once it has expired.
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

/// The value of a `warning_before` that follows the certificate's lifetime. The field is released, and
/// cannot become an `Option`.
const UNSET: Period = Period::from_secs(u64::MAX);

fn is_unset(bound: &Period) -> bool {
    *bound == UNSET
}

impl Default for Spec {
    fn default() -> Self {
        Self {
            warning_before: UNSET,
            critical_before: Period::from_secs(0),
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
        url::require_no_path(url)?;
        Ok((Self::default(), url::endpoint(url)?))
    }

    /// The TLS settings, for modification.
    pub(crate) fn tls_mut(&mut self) -> &mut tls::Spec {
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

impl super::Probe {
    fn certificate(&self) -> Option<&Spec> {
        if let Kind::Certificate(probe) = &self.0 { Some(&probe.spec) } else { None }
    }

    /// Whether a result says only that a certificate which is still valid will expire.
    #[doc(hidden)]
    pub fn is_forecast(&self, observation: &Observation) -> bool {
        match (observation.outcome, self.certificate(), &observation.certificate) {
            (Outcome::Warning(Reason::TlsExpired), Some(_), _) => true,
            (Outcome::Failure(Reason::TlsExpired), Some(spec), Some(certificate)) => {
                let now = observation.started.after(observation.duration);
                let left = certificate.chain_expiry.since(now);
                certificate.start <= now && !left.is_zero() && left < spec.critical_before.get()
            }
            _ => false,
        }
    }

    /// Whether it warns of an expiry by itself.
    #[doc(hidden)]
    pub fn judges_expiry(&self) -> bool {
        self.certificate().is_some()
    }

    /// Whether consumers are not told of its forecasts.
    #[doc(hidden)]
    pub fn withholds_forecasts(&self) -> bool {
        self.certificate().is_some_and(|spec| is_unset(&spec.warning_before))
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
        Some(chain) => judge(&probe.spec, &chain, clock::now()),
        None => Err(Fault::new(Reason::TlsOther, "the presented certificate cannot be parsed")),
    }
}

/// Judges a certificate that the handshake accepted.
fn judge(spec: &Spec, chain: &Chain, now: Timestamp) -> Result<(), Fault> {
    let certificate = &chain.certificate;
    if spec.is_named() && !certificate.is_for_name {
        let detail =
            format!("the certificate of {} is not valid for this name", certificate.subject);
        return Err(Fault::new(Reason::TlsName, detail));
    }
    if certificate.start > now {
        let detail = format!("the certificate is not valid before {}", certificate.start);
        return Err(Fault::new(Reason::TlsExpired, detail));
    }
    let [own, first] = chain.validities();
    let which = |it: Validity| {
        if it.expiry < own.expiry { "a certificate in the chain" } else { "the certificate" }
    };
    if first.expiry <= now {
        let detail = format!("{} expired at {}", which(first), first.expiry);
        return Err(Fault::new(Reason::TlsExpired, detail));
    }
    let below = |it: Validity, bound: Duration| {
        let (expiry, left) = (it.expiry, it.expiry.since(now));
        (left < bound).then(|| {
            let (which, left, bound) = (which(it), rounded(left), Period::from(bound));
            format!("{which} expires at {expiry}, in {left}, which is less than {bound}")
        })
    };
    if let Some(detail) = below(first, spec.critical_before.get()) {
        return Err(Fault::new(Reason::TlsExpired, detail));
    }
    let warning = if is_unset(&spec.warning_before) {
        // Each has bounds of its own, since their lifetimes differ.
        let bounds = [Validity::urgent_within, Validity::overdue_within];
        bounds.iter().find_map(|bound| [first, own].iter().find_map(|it| below(*it, bound(*it))))
    } else {
        below(first, spec.warning_before.get())
    };
    warning.map_or(Ok(()), |detail| Err(Fault::warning(Reason::TlsExpired, detail)))
}

/// In whole days, or in hours if there are few.
fn rounded(time: Duration) -> String {
    match time.as_secs() / 3600 {
        0 => "less than an hour".to_owned(),
        1 => "1 hour".to_owned(),
        hours @ 2..48 => format!("{hours} hours"),
        hours => format!("{} days", hours / 24),
    }
}
