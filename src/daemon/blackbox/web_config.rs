//! The file of `--web.config.file`, in the format that all of Prometheus's exporters share. Whatever
//! it says beyond certificates is refused, so that no protection is silently missing.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, bail};
use serde::Deserialize;

use crate::api::tls;

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct File {
    tls_server_config: Option<Tls>,
    basic_auth_users: Option<BTreeMap<String, String>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Tls {
    cert_file: PathBuf,
    key_file: PathBuf,
    client_auth_type: Option<String>,
    client_ca_file: Option<PathBuf>,
    min_version: Option<String>,
}

/// The TLS settings in a file, if it has any. Blocks.
pub(crate) fn read(path: &Path) -> anyhow::Result<Option<tls::Config>> {
    let text = std::fs::read_to_string(path).map_err(anyhow::Error::from);
    let config = text.and_then(|text| parse(&text, path.parent().unwrap_or(path)));
    config.with_context(|| format!("cannot use {}", path.display()))
}

/// Paths are relative to `folder`.
fn parse(text: &str, folder: &Path) -> anyhow::Result<Option<tls::Config>> {
    let options = serde_saphyr::options! { with_snippet: false };
    let file: File = serde_saphyr::from_str_with_options(text, options)?;
    if file.basic_auth_users.is_some_and(|users| !users.is_empty()) {
        bail!("`basic_auth_users` is not supported; use client certificates");
    }
    let Some(tls) = file.tls_server_config else { return Ok(None) };
    if let Some(version) = tls.min_version.filter(|version| version != "TLS12") {
        bail!("`min_version: {version}` is not supported");
    }
    let require_client_cert = match tls.client_auth_type.as_deref() {
        None | Some("" | "NoClientCert") => None,
        Some("VerifyClientCertIfGiven") => Some(false),
        Some("RequireAndVerifyClientCert") => Some(true),
        Some(other) => bail!("`client_auth_type: {other}` is not supported"),
    };
    if require_client_cert.is_some() != tls.client_ca_file.is_some() {
        bail!("`client_auth_type` and `client_ca_file` must be set together");
    }
    Ok(Some(tls::Config {
        cert_file: folder.join(tls.cert_file),
        key_file: folder.join(tls.key_file),
        client_ca_file: tls.client_ca_file.map(|file| folder.join(file)),
        require_client_cert,
        listeners: None,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificates_are_used_and_other_protection_is_refused_by_name() {
        let read = |text: &str| parse(text, Path::new("/etc/web"));
        let tls =
            |more: &str| format!("tls_server_config: {{ cert_file: c, key_file: /k, {more} }}");
        let mutual = tls("client_ca_file: ca, client_auth_type: RequireAndVerifyClientCert");
        let config = read(&mutual).unwrap().unwrap();
        assert_eq!([config.cert_file, config.key_file], ["/etc/web/c", "/k"].map(PathBuf::from));
        assert_eq!(config.require_client_cert, Some(true));
        assert_eq!(read("{}").unwrap(), None);
        for (text, named) in [
            ("basic_auth_users: { alice: hash }".to_owned(), "basic_auth_users"),
            ("rate_limit: { burst: 1 }".to_owned(), "rate_limit"),
            (tls("client_allowed_sans: [a]"), "client_allowed_sans"),
            (tls("client_auth_type: RequireAndVerifyClientCert"), "client_ca_file"),
        ] {
            let error = read(&text).unwrap_err().to_string();
            assert!(error.contains(named), "{error}");
        }
    }
}
