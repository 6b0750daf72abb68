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

use crate::{
    model::{Certificate, clock::Timestamp},
    probe::fault::printable,
};

/// Maximum number of bytes of a name to keep.
const NAME_LEN: usize = 128;

/// Reads a chain; `None` if its first certificate cannot be parsed. Other certificates that cannot
/// be parsed are skipped.
pub(super) fn of(
    own: &CertificateDer<'_>,
    others: &[CertificateDer<'_>],
    name: &ServerName<'_>,
) -> Option<Certificate> {
    let (_, parsed) = X509Certificate::from_der(own).ok()?;
    let expiry = expiry(&parsed);
    let chain_expiry = others
        .iter()
        .filter_map(|other| X509Certificate::from_der(other).ok())
        .map(|(_, other)| self::expiry(&other))
        .fold(expiry, Timestamp::min);
    Some(Certificate {
        start: Timestamp::from_seconds(parsed.validity().not_before.timestamp()),
        expiry,
        chain_expiry,
        is_for_name: is_for_name(own, &parsed, name),
        subject: text(parsed.subject()),
        issuer: text(parsed.issuer()),
    })
}

/// When a certificate expires; `None` if it cannot be parsed.
pub(super) fn expiry_of(certificate: &CertificateDer<'_>) -> Option<Timestamp> {
    X509Certificate::from_der(certificate).ok().map(|(_, parsed)| expiry(&parsed))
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
