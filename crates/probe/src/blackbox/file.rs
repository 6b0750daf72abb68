//! The format of `blackbox.yml`. As in the exporter, an unknown key is an error, and the sections of
//! other probers than a module's own have no effect.

use std::{collections::BTreeMap, path::PathBuf};

use serde::{Deserialize, Serialize};

use super::{
    regexp::Regexp,
    value::{Any, Bytes, Secret, Size, Timeout, hide_headers},
    yaml::{self, entries, items, or_default},
};

/// Reads the first document of a text.
pub(super) fn parse(text: &str) -> Result<File, String> {
    yaml::parse(text)?.ok_or_else(|| "the file is empty; it needs `modules`".to_owned())
}

/// A part of the file as YAML.
pub(super) fn show<T: Serialize>(part: &T) -> String {
    let options = serde_saphyr::ser_options! { prefer_block_scalars: false };
    serde_saphyr::to_string_with_options(part, options)
        .unwrap_or_else(|error| format!("# {error}\n"))
}

/// The whole file.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct File {
    #[serde(default, deserialize_with = "entries")]
    pub(super) modules: BTreeMap<String, Module>,
}

/// A module.
#[derive(Clone, PartialEq, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Module {
    #[serde(deserialize_with = "or_default")]
    pub(super) prober: Type,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) timeout: Option<Timeout>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) http: Option<Http>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) tcp: Option<Tcp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) unix: Option<Unix>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) dns: Option<Dns>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) icmp: Option<Icmp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) grpc: Option<Grpc>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) websocket: Option<Websocket>,
}

/// The value of `prober`.
#[derive(Clone, Copy, PartialEq, Default, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Type {
    Http,
    Tcp,
    Unix,
    Dns,
    Icmp,
    Grpc,
    Websocket,
    #[default]
    #[serde(other)]
    Unknown,
}

/// A switch that is on by default.
#[derive(Clone, Copy, PartialEq, Deserialize, Serialize)]
#[serde(transparent)]
pub(super) struct Yes(pub(super) bool);

impl Default for Yes {
    fn default() -> Self {
        Self(true)
    }
}

/// The section `http`.
#[derive(Clone, PartialEq, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent settings")]
#[expect(clippy::struct_field_names, reason = "they are the keys of the file")]
pub(super) struct Http {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) preferred_ip_protocol: Option<String>,
    #[serde(deserialize_with = "or_default")]
    pub(super) ip_protocol_fallback: Yes,
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "items")]
    pub(super) valid_status_codes: Vec<i64>,
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "items")]
    pub(super) valid_http_versions: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) method: Option<String>,
    #[serde(
        skip_serializing_if = "BTreeMap::is_empty",
        serialize_with = "hide_headers",
        deserialize_with = "entries"
    )]
    pub(super) headers: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty", deserialize_with = "entries")]
    pub(super) http_headers: BTreeMap<String, HeaderSource>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) body: Option<Bytes>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) body_file: Option<PathBuf>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) body_size_limit: Option<Size>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) compression: Option<String>,
    #[serde(deserialize_with = "or_default")]
    pub(super) follow_redirects: Yes,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) no_follow_redirects: Option<bool>,
    #[serde(deserialize_with = "or_default")]
    pub(super) fail_if_ssl: bool,
    #[serde(deserialize_with = "or_default")]
    pub(super) fail_if_not_ssl: bool,
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "items")]
    pub(super) fail_if_body_matches_regexp: Vec<Regexp>,
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "items")]
    pub(super) fail_if_body_not_matches_regexp: Vec<Regexp>,
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "items")]
    pub(super) fail_if_header_matches: Vec<HeaderMatch>,
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "items")]
    pub(super) fail_if_header_not_matches: Vec<HeaderMatch>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) fail_if_body_json_matches_cel: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) fail_if_body_json_not_matches_cel: Option<String>,
    #[serde(deserialize_with = "or_default")]
    pub(super) enable_http2: Yes,
    #[serde(deserialize_with = "or_default")]
    pub(super) enable_http3: bool,
    #[serde(deserialize_with = "or_default")]
    pub(super) tls_config: Tls,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) basic_auth: Option<BasicAuth>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) authorization: Option<Authorization>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) bearer_token: Option<Secret>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) bearer_token_file: Option<PathBuf>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) oauth2: Option<Box<OAuth2>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) proxy_url: Option<Secret>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty", deserialize_with = "entries")]
    pub(super) proxy_connect_header: BTreeMap<String, Vec<Secret>>,
    #[serde(deserialize_with = "or_default")]
    pub(super) skip_resolve_phase_with_proxy: bool,
    #[serde(deserialize_with = "or_default")]
    pub(super) proxy_from_environment: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) no_proxy: Option<String>,
}

/// The values of a header in `http_headers`.
#[derive(Clone, PartialEq, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct HeaderSource {
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "items")]
    pub(super) values: Vec<Secret>,
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "items")]
    pub(super) secrets: Vec<Secret>,
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "items")]
    pub(super) files: Vec<PathBuf>,
}

/// An expression for the values of a response header.
#[derive(Clone, PartialEq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(super) struct HeaderMatch {
    pub(super) header: String,
    pub(super) regexp: Regexp,
    #[serde(default, deserialize_with = "or_default")]
    pub(super) allow_missing: bool,
}

/// The section `basic_auth`.
#[derive(Clone, PartialEq, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct BasicAuth {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) username: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) username_file: Option<PathBuf>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) username_ref: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) password: Option<Secret>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) password_file: Option<PathBuf>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) password_ref: Option<String>,
}

/// The section `authorization`.
#[derive(Clone, PartialEq, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Authorization {
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    pub(super) kind: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) credentials: Option<Secret>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) credentials_file: Option<PathBuf>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) credentials_ref: Option<String>,
}

/// The section `oauth2`.
#[derive(Clone, PartialEq, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct OAuth2 {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) client_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) client_secret: Option<Secret>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) client_secret_file: Option<PathBuf>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) client_secret_ref: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) grant_type: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) token_url: Option<Secret>,
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "items")]
    pub(super) scopes: Vec<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty", deserialize_with = "entries")]
    pub(super) endpoint_params: BTreeMap<String, Secret>,
    #[serde(deserialize_with = "or_default")]
    pub(super) tls_config: Tls,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) proxy_url: Option<Secret>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty", deserialize_with = "entries")]
    pub(super) proxy_connect_header: BTreeMap<String, Vec<Secret>>,
    #[serde(deserialize_with = "or_default")]
    pub(super) proxy_from_environment: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) no_proxy: Option<String>,
    // These belong to the grant with a JSON Web Token.
    #[serde(skip_serializing)]
    client_certificate_key: Option<Any>,
    #[serde(skip_serializing)]
    client_certificate_key_file: Option<Any>,
    #[serde(skip_serializing)]
    client_certificate_key_id: Option<Any>,
    #[serde(skip_serializing)]
    client_certificate_key_ref: Option<Any>,
    #[serde(skip_serializing)]
    signature_algorithm: Option<Any>,
    #[serde(skip_serializing)]
    iss: Option<Any>,
    #[serde(skip_serializing)]
    audience: Option<Any>,
    #[serde(skip_serializing)]
    claims: Option<Any>,
}

/// A section `tls_config`.
#[derive(Clone, PartialEq, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Tls {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) ca: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) ca_file: Option<PathBuf>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) ca_ref: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) cert: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) cert_file: Option<PathBuf>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) cert_ref: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) key: Option<Secret>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) key_file: Option<PathBuf>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) key_ref: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) server_name: Option<String>,
    #[serde(deserialize_with = "or_default")]
    pub(super) insecure_skip_verify: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) min_version: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) max_version: Option<String>,
}

/// The section `tcp`.
#[derive(Clone, PartialEq, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Tcp {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) preferred_ip_protocol: Option<String>,
    #[serde(deserialize_with = "or_default")]
    pub(super) ip_protocol_fallback: Yes,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) source_ip_address: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "items")]
    pub(super) query_response: Vec<Step>,
    #[serde(deserialize_with = "or_default")]
    pub(super) tls: bool,
    #[serde(deserialize_with = "or_default")]
    pub(super) tls_config: Tls,
}

/// The section `unix`.
#[derive(Clone, PartialEq, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Unix {
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "items")]
    pub(super) query_response: Vec<Step>,
    #[serde(deserialize_with = "or_default")]
    pub(super) tls: bool,
    #[serde(deserialize_with = "or_default")]
    pub(super) tls_config: Tls,
}

/// A step of `query_response`; its parts happen in this order.
#[derive(Clone, PartialEq, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Step {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) expect: Option<Regexp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) expect_bytes: Option<Bytes>,
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "items")]
    pub(super) labels: Vec<Label>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) send: Option<Bytes>,
    #[serde(deserialize_with = "or_default")]
    pub(super) starttls: bool,
}

/// A label of `probe_expect_info`.
#[derive(Clone, PartialEq, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Label {
    #[serde(deserialize_with = "or_default")]
    pub(super) name: String,
    #[serde(deserialize_with = "or_default")]
    pub(super) value: String,
}

/// The section `dns`.
#[derive(Clone, PartialEq, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
#[expect(clippy::struct_field_names, reason = "they are the keys of the file")]
pub(super) struct Dns {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) preferred_ip_protocol: Option<String>,
    #[serde(deserialize_with = "or_default")]
    pub(super) ip_protocol_fallback: Yes,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) source_ip_address: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) query_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) query_type: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) query_class: Option<String>,
    #[serde(deserialize_with = "or_default")]
    pub(super) recursion_desired: Yes,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) transport_protocol: Option<String>,
    #[serde(deserialize_with = "or_default")]
    pub(super) dns_over_tls: bool,
    #[serde(deserialize_with = "or_default")]
    pub(super) tls_config: Tls,
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "items")]
    pub(super) valid_rcodes: Vec<String>,
    #[serde(deserialize_with = "or_default")]
    pub(super) validate_answer_rrs: Records,
    #[serde(deserialize_with = "or_default")]
    pub(super) validate_authority_rrs: Records,
    #[serde(deserialize_with = "or_default")]
    pub(super) validate_additional_rrs: Records,
}

/// What the records in one section of a DNS response must be like.
#[derive(Clone, PartialEq, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
#[expect(clippy::struct_field_names, reason = "they are the keys of the file")]
pub(super) struct Records {
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "items")]
    pub(super) fail_if_matches_regexp: Vec<Regexp>,
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "items")]
    pub(super) fail_if_all_match_regexp: Vec<Regexp>,
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "items")]
    pub(super) fail_if_not_matches_regexp: Vec<Regexp>,
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "items")]
    pub(super) fail_if_none_matches_regexp: Vec<Regexp>,
}

/// The section `icmp`.
#[derive(Clone, PartialEq, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Icmp {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) preferred_ip_protocol: Option<String>,
    #[serde(deserialize_with = "or_default")]
    pub(super) ip_protocol_fallback: Yes,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) source_ip_address: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) payload_size: Option<u32>,
    #[serde(deserialize_with = "or_default")]
    pub(super) dont_fragment: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) ttl: Option<u8>,
}

/// The section `grpc`.
#[derive(Clone, PartialEq, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Grpc {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) preferred_ip_protocol: Option<String>,
    #[serde(deserialize_with = "or_default")]
    pub(super) ip_protocol_fallback: Yes,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) service: Option<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty", deserialize_with = "entries")]
    pub(super) metadata: BTreeMap<String, Vec<Secret>>,
    #[serde(deserialize_with = "or_default")]
    pub(super) tls: bool,
    #[serde(deserialize_with = "or_default")]
    pub(super) tls_config: Tls,
}

/// The section `websocket`.
#[derive(Clone, PartialEq, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Websocket {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) preferred_ip_protocol: Option<String>,
    #[serde(deserialize_with = "or_default")]
    pub(super) ip_protocol_fallback: Yes,
    /// Only its credentials, headers and TLS have an effect.
    #[serde(deserialize_with = "or_default")]
    pub(super) http_config: Http,
    #[serde(skip_serializing_if = "BTreeMap::is_empty", deserialize_with = "entries")]
    pub(super) headers: BTreeMap<String, HeaderSource>,
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "items")]
    pub(super) query_response: Vec<Step>,
}

/// The value of an option, unless it is empty: Go does not tell that from a missing one.
pub(super) fn given(value: Option<&String>) -> Option<&str> {
    value.map(String::as_str).filter(|text| !text.is_empty())
}

/// Like [`given`], for a path.
pub(super) fn path(value: Option<&PathBuf>) -> Option<PathBuf> {
    value.filter(|path| !path.as_os_str().is_empty()).cloned()
}
