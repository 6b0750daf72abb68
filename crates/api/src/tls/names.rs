//! The names in a client certificate.

use std::{net::IpAddr, sync::Arc};

use rustls::pki_types::CertificateDer;
use x509_parser::{extensions::GeneralName, parse_x509_certificate};

/// The names in a verified client certificate: its alternative names, then its common name. In the
/// extensions of each request that came with one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ClientNames(pub(crate) Arc<[String]>);

impl ClientNames {
    pub(super) fn of(certificate: &CertificateDer<'_>) -> Option<Self> {
        let (_, certificate) = parse_x509_certificate(certificate).ok()?;
        let alternative = certificate.subject_alternative_name().ok()?;
        let alternative = alternative.iter().flat_map(|names| &names.value.general_names);
        let common = certificate.subject().iter_common_name();
        let common = common.filter_map(|name| name.as_str().ok()).map(str::to_owned);
        Some(Self(alternative.filter_map(text).chain(common).collect()))
    }
}

/// Only the alternative names in a certificate.
pub(super) fn alternative(certificate: &CertificateDer<'_>) -> Option<Vec<String>> {
    let (_, certificate) = parse_x509_certificate(certificate).ok()?;
    let names = certificate.subject_alternative_name().ok()??;
    Some(names.value.general_names.iter().filter_map(text).collect())
}

fn text(name: &GeneralName<'_>) -> Option<String> {
    if let GeneralName::DNSName(text) | GeneralName::URI(text) | GeneralName::RFC822Name(text) =
        name
    {
        return Some((*text).to_owned());
    }
    let GeneralName::IPAddress(bytes) = name else { return None };
    let v4 = <[u8; 4]>::try_from(*bytes).map(IpAddr::from);
    let address = v4.or_else(|_| <[u8; 16]>::try_from(*bytes).map(IpAddr::from));
    address.ok().map(|address| address.to_string())
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DnType, KeyPair, SanType};

    use super::*;

    #[test]
    fn alternative_names_come_before_the_common_name() {
        let names = ["web.example", "10.0.0.1", "2001:db8::1"].map(String::from);
        let mut params = CertificateParams::new(names).unwrap();
        params.subject_alt_names.push(SanType::URI("spiffe://a/web".try_into().unwrap()));
        params.subject_alt_names.push(SanType::Rfc822Name("ops@example".try_into().unwrap()));
        params.distinguished_name.push(DnType::CommonName, "web");
        params.distinguished_name.push(DnType::OrganizationName, "shop");
        let certificate = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
        assert_eq!(
            *ClientNames::of(certificate.der()).unwrap().0,
            ["web.example", "10.0.0.1", "2001:db8::1", "spiffe://a/web", "ops@example", "web"]
        );
    }
}
