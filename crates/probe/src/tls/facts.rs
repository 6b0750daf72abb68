//! Reads what the presented certificates say. Nothing here judges or trusts them: a certificate can
//! claim anything until its signature is verified.

use std::{net::IpAddr, time::Duration};

use rustls::{
    CertificateError, Error,
    client::verify_server_name,
    pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer},
    server::ParsedCertificate,
};
use x509_parser::{
    extensions::GeneralName,
    prelude::{FromDer, X509Certificate},
    public_key::PublicKey,
    x509::X509Name,
};

use rollcall_model::{Certificate, Validity, clock::Timestamp};

use super::chain::{Chain, OpenEnd};
use crate::fault::printable;

/// Maximum number of bytes of a name to keep.
const NAME_LEN: usize = 128;

/// Reads a chain; `None` if its first certificate cannot be parsed. Other certificates that cannot
/// be parsed are skipped. `verified` is what expires first on the verified path, if there is one.
pub(super) fn of(
    own: &CertificateDer<'_>,
    others: &[CertificateDer<'_>],
    name: &ServerName<'_>,
    verified: Option<Validity>,
) -> Option<Chain> {
    let (_, parsed) = X509Certificate::from_der(own).ok()?;
    let others = others.iter().filter_map(|other| X509Certificate::from_der(other).ok());
    let others: Vec<_> = others.map(|(_, other)| other).collect();
    let issuers = if verified.is_some() { Vec::new() } else { issuers(&parsed, &others) };
    let path = verified.into_iter().chain(issuers.iter().map(|it| validity(it)));
    let Validity { start, expiry } = validity(&parsed);
    let first = path.fold(validity(&parsed), sooner);
    let certificate = Certificate {
        start,
        expiry,
        chain_expiry: first.expiry,
        is_for_name: is_for_name(own, &parsed, name),
        subject: text(parsed.subject()),
        issuer: text(parsed.issuer()),
    };
    let mut chain = Chain::new(certificate, first.start);
    chain.presented = others.iter().map(validity).fold(validity(&parsed), sooner);
    let last = issuers.last().copied().unwrap_or(&parsed);
    chain.open_end = (verified.is_none() && !is_self_issued(last))
        .then(|| OpenEnd { issuer: text(last.issuer()), is_of_leaf: issuers.is_empty() });
    Some(chain)
}

/// The presented issuer of a certificate, that one's issuer, and so on, going by their names. Of
/// several with the same name, the one that lasts longest is taken.
fn issuers<'a, 'der>(
    own: &'a X509Certificate<'der>,
    others: &'a [X509Certificate<'der>],
) -> Vec<&'a X509Certificate<'der>> {
    let issuer = |of: &&'a X509Certificate<'der>| {
        let named = others.iter().filter(|it| it.subject().as_raw() == of.issuer().as_raw());
        named.max_by_key(|it| expiry(it)).filter(|_| !is_self_issued(of))
    };
    // Cross-signed certificates may form a circle.
    std::iter::successors(Some(own), issuer).skip(1).take(others.len()).collect()
}

fn is_self_issued(certificate: &X509Certificate<'_>) -> bool {
    certificate.subject().as_raw() == certificate.issuer().as_raw()
}

/// The one that expires first; `one` if both do.
pub(super) fn sooner(one: Validity, other: Validity) -> Validity {
    if other.expiry < one.expiry { other } else { one }
}

/// When a certificate is valid; `None` if it cannot be parsed.
pub(super) fn validity_of(certificate: &CertificateDer<'_>) -> Option<Validity> {
    X509Certificate::from_der(certificate).ok().map(|(_, parsed)| validity(&parsed))
}

fn validity(certificate: &X509Certificate<'_>) -> Validity {
    let start = Timestamp::from_seconds(certificate.validity().not_before.timestamp());
    Validity { start, expiry: expiry(certificate) }
}

pub(super) fn expiry(certificate: &X509Certificate<'_>) -> Timestamp {
    Timestamp::from_seconds(certificate.validity().not_after.timestamp())
}

fn is_for_name(
    der: &CertificateDer<'_>,
    parsed: &X509Certificate<'_>,
    name: &ServerName<'_>,
) -> bool {
    if let Ok(certificate) = ParsedCertificate::try_from(der) {
        return verify_server_name(&certificate, name).is_ok();
    }
    // One that can never be trusted, as for an unknown critical extension, still has names.
    let Ok(Some(names)) = parsed.subject_alternative_name() else { return false };
    names.value.general_names.iter().any(|listed| match (listed, name) {
        (GeneralName::DNSName(listed), ServerName::DnsName(name)) => {
            let name = name.as_ref();
            match (listed.strip_prefix("*."), name.split_once('.')) {
                (Some(domain), Some((_, rest))) => domain.eq_ignore_ascii_case(rest),
                _ => listed.eq_ignore_ascii_case(name),
            }
        }
        (GeneralName::IPAddress(listed), ServerName::IpAddress(ip)) => match IpAddr::from(*ip) {
            IpAddr::V4(ip) => **listed == ip.octets(),
            IpAddr::V6(ip) => **listed == ip.octets(),
        },
        _ => false,
    })
}

/// The public key of a certificate.
pub(super) struct Key<'a> {
    pub(super) info: SubjectPublicKeyInfoDer<'a>,
    /// Whether it is an RSA key of a size that signatures cannot be verified with.
    pub(super) is_unusable: bool,
}

/// The key of a certificate of any version and with any extensions.
pub(super) fn key<'a>(certificate: &'a CertificateDer<'_>) -> Result<Key<'a>, Error> {
    let (_, parsed) =
        X509Certificate::from_der(certificate).map_err(|_| CertificateError::BadEncoding)?;
    let info = &parsed.tbs_certificate.subject_pki;
    let is_unusable = matches!(info.parsed(), Ok(PublicKey::RSA(key)) if {
        let bytes = key.modulus.iter().skip_while(|byte| **byte == 0).count();
        !(256..=1024).contains(&bytes)
    });
    Ok(Key { info: info.raw.into(), is_unusable })
}

/// A time since 1970 at which a certificate is valid, and if possible the others too.
pub(super) fn time_when_valid(own: &CertificateDer<'_>, others: &[CertificateDer<'_>]) -> Duration {
    let dates = |der: &CertificateDer<'_>| {
        let (_, parsed) = X509Certificate::from_der(der).ok()?;
        Some((parsed.validity().not_before.timestamp(), parsed.validity().not_after.timestamp()))
    };
    let (start, expiry) = dates(own).unwrap_or_default();
    let starts = others.iter().filter_map(dates).map(|(start, _)| start);
    let latest = starts.filter(|start| *start < expiry).fold(start, i64::max);
    Duration::from_secs(latest.max(1).unsigned_abs())
}

fn text(name: &X509Name<'_>) -> Box<str> {
    printable(name.to_string().as_bytes(), NAME_LEN).into()
}
