//! Turns a section `tls_config` into a TLS client.

use rustls::{
    SupportedProtocolVersion,
    version::{TLS12, TLS13},
};

use super::{
    Unusable, at_most_one,
    file::{Tls, given, path},
    invalid, lack, refused, unsupported,
};
use crate::{PrepareError, tls};

/// Whether TLS 1.2 is allowed.
pub(super) fn has_tls12(config: &Tls) -> bool {
    given(config.min_version.as_ref()) != Some("TLS13")
}

/// Reads the files. Every handshake of the client is a full one.
pub(super) fn prepare(config: &Tls) -> Result<tls::Client, Unusable> {
    let name = given(config.server_name.as_ref()).map(str::parse::<tls::Name>).transpose();
    let spec = tls::Spec {
        ca_file: path(config.ca_file.as_ref()),
        insecure_skip_verify: config.insecure_skip_verify,
        cert_file: path(config.cert_file.as_ref()),
        key_file: path(config.key_file.as_ref()),
        server_name: name.map_err(|error| invalid("server_name", error))?,
        resume: false,
    };
    let (ca, cert) = (given(config.ca.as_ref()), given(config.cert.as_ref()));
    let key = given(config.key.as_ref().map(|key| &key.0));
    at_most_one(&[("ca", ca.is_some()), ("ca_file", spec.ca_file.is_some())])?;
    at_most_one(&[("cert", cert.is_some()), ("cert_file", spec.cert_file.is_some())])?;
    at_most_one(&[("key", key.is_some()), ("key_file", spec.key_file.is_some())])?;
    let only = only_version(config)?;
    lack(&[
        ("ca_ref", given(config.ca_ref.as_ref()).is_some()),
        ("cert_ref", given(config.cert_ref.as_ref()).is_some()),
        ("key_ref", given(config.key_ref.as_ref()).is_some()),
    ])?;
    if cert.is_some() != key.is_some() || spec.cert_file.is_some() != spec.key_file.is_some() {
        let rule = "set `cert` together with `key`, or `cert_file` together with `key_file`";
        return Err(invalid("tls_config", rule));
    }
    let unfit = |error| invalid("tls_config", PrepareError::Tls(error).with_causes());
    let mut client = tls::Client::prepare(&spec, None).map_err(PrepareError::Tls)?;
    if let Some(ca) = ca {
        client = client.trusting(ca.to_owned()).map_err(unfit)?;
    }
    if let Some((cert, key)) = cert.zip(key) {
        client = client.presenting(cert.to_owned(), key.to_owned()).map_err(unfit)?;
    }
    match only {
        Some(version) => client.only(version).map_err(unfit),
        None => Ok(client),
    }
}

/// The version to offer, unless both 1.2 and 1.3 are allowed. No older one is offered, even if allowed.
fn only_version(config: &Tls) -> Result<Option<&'static SupportedProtocolVersion>, Unusable> {
    let least = version("min_version", config.min_version.as_ref())?.unwrap_or(12);
    match (least, version("max_version", config.max_version.as_ref())?.unwrap_or(13)) {
        (_, most @ ..12) => Err(unsupported(&format!("max_version: TLS{most}"))),
        (13, 12) => Err(invalid("max_version", "it is below `min_version`")),
        (13, _) => Ok(Some(&TLS13)),
        (_, 12) => Ok(Some(&TLS12)),
        _ => Ok(None),
    }
}

/// From 10 to 13.
fn version(option: &str, value: Option<&String>) -> Result<Option<u8>, Unusable> {
    match given(value) {
        None => Ok(None),
        Some("TLS10") => Ok(Some(10)),
        Some("TLS11") => Ok(Some(11)),
        Some("TLS12") => Ok(Some(12)),
        Some("TLS13") => Ok(Some(13)),
        Some(_) => Err(refused(option, "expected TLS10, TLS11, TLS12 or TLS13")),
    }
}
