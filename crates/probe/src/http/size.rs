//! How much of a response's body a check reads.

use std::{borrow::Cow, fmt};

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::Deserialize;

use super::body::MAX_BODY;
use crate::blackbox::Size;

/// The most that a check may ask for. Judging a body holds up other probes.
const MAX_RAISED: usize = 4 << 20;

/// In bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Size")]
pub struct BodyLimit(usize);

impl BodyLimit {
    pub(crate) const fn bytes(self) -> usize {
        self.0
    }

    pub(super) const fn is_raised(self) -> bool {
        self.0 > MAX_BODY
    }

    /// Says that a longer body is no JSON that can be judged.
    pub(crate) fn exceeded_by_json(self) -> String {
        format!("the body is longer than {self}, too long to be parsed as JSON")
    }
}

impl Default for BodyLimit {
    fn default() -> Self {
        Self(MAX_BODY)
    }
}

impl TryFrom<Size> for BodyLimit {
    type Error = String;

    fn try_from(Size(bytes): Size) -> Result<Self, String> {
        let bytes = usize::try_from(bytes).ok().filter(|it| (MAX_BODY..=MAX_RAISED).contains(it));
        bytes.map(Self).ok_or_else(|| {
            format!("expected a size from {} to {}", Self(MAX_BODY), Self(MAX_RAISED))
        })
    }
}

impl fmt::Display for BodyLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_multiple_of(1 << 20) {
            write!(f, "{} MiB", self.0 >> 20)
        } else {
            write!(f, "{} KiB", self.0 >> 10)
        }
    }
}

impl JsonSchema for BodyLimit {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "BodyLimit".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        String::json_schema(generator)
    }
}
