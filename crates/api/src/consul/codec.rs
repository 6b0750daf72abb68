//! Reads requests and writes responses by Consul's rules.

use axum::response::{IntoResponse as _, Response};
use http::{HeaderName, HeaderValue, StatusCode, header};
use serde::{Serialize, de::DeserializeOwned};

use super::filter::{Filter, field::Fields};
use crate::{
    blocking::Answer,
    error::{ApiError, ApiResult},
    params::Params,
};

pub(super) const DEFAULT_POLICY: (HeaderName, HeaderValue) =
    (HeaderName::from_static("x-consul-default-acl-policy"), HeaderValue::from_static("allow"));

/// Parses the `?filter=` parameter, which selects the objects to show.
pub(super) fn filter_of(params: &Params, fields: Fields) -> ApiResult<Filter> {
    let filter = Filter::parse(params.get("filter").unwrap_or_default(), fields);
    filter.map_err(|error| {
        ApiError::bad(format!("Failed to create boolean expression evaluator: {error}"))
    })
}

/// Encodes JSON as Consul does: compact, or indented by four spaces with `?pretty`.
pub(super) fn encode(params: &Params, value: &impl Serialize) -> Vec<u8> {
    let mut body = Vec::new();
    let written = if params.has("pretty") {
        let indented = serde_json::ser::PrettyFormatter::with_indent(b"    ");
        let mut serializer = serde_json::Serializer::with_formatter(&mut body, indented);
        value.serialize(&mut serializer).map(|()| body.push(b'\n'))
    } else {
        serde_json::to_writer(&mut body, value)
    };
    written.expect("texts and numbers under string keys are JSON");
    body
}

/// Decodes a request body by Consul's rules.
pub(super) fn decode<T: DeserializeOwned>(body: &[u8]) -> ApiResult<T> {
    rollcall_definition::decode_json(body).map_err(|error| ApiError::bad(error.to_string()))
}

/// A JSON response without an index.
pub(super) fn json(params: &Params, value: &impl Serialize) -> Response {
    let body = encode(params, value);
    let kind = (header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    ([kind, DEFAULT_POLICY], body).into_response()
}

pub(super) fn consistency(params: &Params) -> &'static str {
    match (params.has("consistent"), params.is_stale()) {
        (true, _) => "consistent",
        (false, true) => "stale",
        (false, false) => "leader",
    }
}

impl Answer {
    /// A JSON response.
    pub(super) fn json(params: &Params, value: &impl Serialize) -> Self {
        let content_type = HeaderValue::from_static("application/json");
        let body = encode(params, value).into();
        Self { status: StatusCode::OK, content_type, body, absent: false, packed: None }
    }
}
