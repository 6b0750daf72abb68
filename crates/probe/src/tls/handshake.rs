//! Describes a completed handshake, in the spelling of Go's `crypto/tls` and `crypto/x509`.

use std::fmt::Write as _;

use rustls::{ClientConnection, ProtocolVersion, pki_types::CertificateDer};
use x509_parser::{
    extensions::GeneralName,
    prelude::{FromDer as _, X509Certificate},
    x509::X509Name,
};

use rollcall_model::clock::Timestamp;

use super::{Client, Stream, facts, roots::Roots};

/// Maximum number of presented certificates that a path to an authority is looked for in.
const MAX_CHAIN: usize = 10;

/// The attributes of a name that Go knows, by the last number of their identifier (2.5.4.N), in the
/// order in which it writes them.
const ATTRIBUTES: [(u8, &str); 9] = [
    (5, "SERIALNUMBER"),
    (3, "CN"),
    (11, "OU"),
    (10, "O"),
    (17, "POSTALCODE"),
    (9, "STREET"),
    (7, "L"),
    (8, "ST"),
    (6, "C"),
];

/// A completed handshake.
#[derive(Debug, Clone)]
pub(crate) struct Handshake {
    /// As in `TLS 1.3`.
    pub(crate) version: &'static str,
    /// IANA's name.
    pub(crate) cipher: String,
    /// Of the target's own certificate, as labels.
    pub(crate) leaf: Option<[(&'static str, String); 5]>,
    /// When the last path from that to a trusted authority expires; `None` if none was verified.
    pub(crate) path_expiry: Option<Timestamp>,
}

/// What a library says about a handshake.
pub(super) struct Agreed {
    version: &'static str,
    cipher: String,
    chain: Vec<CertificateDer<'static>>,
}

impl Agreed {
    pub(super) fn modern(connection: &ClientConnection) -> Self {
        let is_latest = connection.protocol_version() == Some(ProtocolVersion::TLSv1_3);
        let cipher = connection.negotiated_cipher_suite().and_then(|it| it.suite().as_str());
        Self {
            version: if is_latest { "TLS 1.3" } else { "TLS 1.2" },
            cipher: cipher.unwrap_or_default().replace("TLS13_", "TLS_"),
            chain: connection.peer_certificates().unwrap_or_default().to_vec(),
        }
    }

    /// This library has OpenSSL's names, such as `ECDHE-RSA-AES128-SHA`.
    pub(super) fn legacy(connection: &s2n_tls::connection::Connection) -> Self {
        let name = connection.cipher_suite().unwrap_or_default().replace('-', "_");
        let name = name.replace("AES128", "WITH_AES_128_CBC").replace("AES256", "WITH_AES_256_CBC");
        let mut chain = Vec::new();
        if let Ok(presented) = connection.peer_cert_chain() {
            chain.extend(
                presented.iter().filter_map(|it| Some(it.ok()?.der().ok()?.to_vec().into())),
            );
        }
        Self { version: "TLS 1.2", cipher: format!("TLS_{name}"), chain }
    }
}

impl Client {
    /// Describes the handshake of a connection that this client has made.
    pub(crate) fn describe(&self, stream: &Stream) -> Handshake {
        let Agreed { version, cipher, chain } = stream.agreed();
        let parsed =
            chain.iter().take(MAX_CHAIN).map_while(|it| X509Certificate::from_der(it).ok());
        let parsed: Vec<_> = parsed.map(|(_, certificate)| certificate).collect();
        let leaf = chain.first().zip(parsed.first()).map(|(der, parsed)| labels(der, parsed));
        let roots = self.verifies.then(|| self.roots.current());
        let path_expiry = roots.and_then(|roots| path_expiry(&parsed, &roots));
        Handshake { version, cipher, leaf, path_expiry }
    }
}

/// The latest time at which all certificates on some path from the first one to an authority are
/// valid. Follows names only: the handshake has verified that there is such a path.
fn path_expiry(chain: &[X509Certificate<'_>], roots: &Roots) -> Option<Timestamp> {
    let anchored = |certificate: &X509Certificate<'_>| {
        let own = facts::expiry(certificate);
        let names = [certificate.issuer(), certificate.subject()];
        let expiries = names.into_iter().flat_map(|name| roots.expiries(name.as_raw()));
        expiries.map(|root| root.map_or(own, |root| root.min(own))).max()
    };
    let mut best: Vec<_> = chain.iter().map(anchored).collect();
    // Each round finds the paths that are one certificate longer.
    for _ in 1..chain.len() {
        for (index, certificate) in chain.iter().enumerate() {
            let issuers = chain
                .iter()
                .zip(&best)
                .filter(|(other, _)| other.subject().as_raw() == certificate.issuer().as_raw());
            let through = issuers.filter_map(|(_, expiry)| *expiry).max();
            best[index] = best[index].max(through.map(|it| it.min(facts::expiry(certificate))));
        }
    }
    best.first().copied().flatten()
}

fn labels(der: &[u8], certificate: &X509Certificate<'_>) -> [(&'static str, String); 5] {
    let mut names = Vec::new();
    if let Ok(Some(listed)) = certificate.subject_alternative_name() {
        for name in &listed.value.general_names {
            if let GeneralName::DNSName(name) = name {
                names.push(*name);
            }
        }
    }
    let serial = certificate.raw_serial();
    let serial = &serial[serial.iter().take_while(|byte| **byte == 0).count()..];
    [
        ("fingerprint_sha256", hex(ring::digest::digest(&ring::digest::SHA256, der).as_ref())),
        ("issuer", text(certificate.issuer())),
        ("serialnumber", hex(serial)),
        ("subject", text(certificate.subject())),
        ("subjectalternative", names.join(",")),
    ]
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        write!(text, "{byte:02x}").expect("a String takes every write");
        text
    })
}

/// A name as Go writes it: known attributes in a fixed order, then the others from last to first,
/// encoded.
fn text(name: &X509Name<'_>) -> String {
    let mut parts = Vec::new();
    for (number, key) in ATTRIBUTES {
        let found =
            name.iter_attributes().filter(|it| it.attr_type().as_bytes() == [0x55, 4, number]);
        let mut values: Vec<_> =
            found.map(|it| format!("{key}={}", escaped(it.as_slice()))).collect();
        if matches!(key, "CN" | "SERIALNUMBER") {
            parts.extend(values.pop());
        } else if !values.is_empty() {
            parts.push(values.join("+"));
        }
    }
    let is_known = |id: &[u8]| ATTRIBUTES.iter().any(|(number, _)| id == [0x55, 4, *number]);
    let others = name.iter_attributes().filter(|it| !is_known(it.attr_type().as_bytes()));
    let others: Vec<_> = others
        .map(|it| format!("{}=#{}", it.attr_type().to_id_string(), encoded(it.as_slice())))
        .collect();
    parts.extend(others.into_iter().rev());
    parts.join(",")
}

/// A value with the escapes of RFC 2253.
fn escaped(value: &[u8]) -> String {
    let value = String::from_utf8_lossy(value);
    let mut text = String::new();
    for (at, character) in value.char_indices() {
        let is_special = match character {
            ',' | '+' | '"' | '\\' | '<' | '>' | ';' => true,
            ' ' => at == 0 || at + 1 == value.len(),
            '#' => at == 0,
            _ => false,
        };
        text.extend(is_special.then_some('\\').into_iter().chain([character]));
    }
    text
}

/// A value in hexadecimal DER: as a `PrintableString` if it can be one, else as a `UTF8String`.
fn encoded(value: &[u8]) -> String {
    let is_printable = |byte: &u8| byte.is_ascii_alphanumeric() || b" '()+,-./:=?".contains(byte);
    let tag = if value.iter().all(is_printable) { "13" } else { "0c" };
    let long = if value.len() < 0x80 { "" } else { "81" };
    format!("{tag}{long}{:02x}{}", value.len(), hex(value))
}
