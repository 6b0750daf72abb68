//! Further headers of a destination, whose values may be secrets.

use std::{collections::BTreeMap, path::PathBuf};

use http::HeaderMap;
use schemars::JsonSchema;
use serde::Deserialize;

use rollcall_model::error::with_causes;
use rollcall_probe::http::{HeaderName, HeaderValue, read_secret};

pub type Headers = BTreeMap<HeaderName, Value>;

#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected a text on one line, or `{ file: PATH }`")]
#[schemars(inline)]
pub enum Value {
    Text(HeaderValue),
    File(FileValue),
}

/// The value of a header that is kept in a file.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "HeaderFile")]
pub struct FileValue {
    /// The file, which is read for every request. Line breaks at its end are ignored. Required.
    #[schemars(with = "String")]
    file: PathBuf,
}

/// Reads the files. An error never quotes a value.
pub(super) fn read(headers: &Headers) -> Result<HeaderMap, String> {
    let one = |(name, value): (&HeaderName, &Value)| {
        let text = match value {
            Value::Text(text) => text.as_str().to_owned(),
            Value::File(FileValue { file }) => read_secret(file).map_err(|it| with_causes(&it))?,
        };
        let invalid = || format!("the header `{}` must be a single line", name.as_str());
        let mut value = http::HeaderValue::try_from(text).map_err(|_| invalid())?;
        value.set_sensitive(true);
        Ok((name.as_str().parse().map_err(|_| invalid())?, value))
    };
    headers
        .iter()
        .map(one)
        .collect::<Result<Vec<(http::HeaderName, _)>, _>>()
        .map(HeaderMap::from_iter)
}
