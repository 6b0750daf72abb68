//! What settings that are parsed by hand need for serde and for their JSON schemas.

/// Implements `JsonSchema` for a type whose schema is written out wherever it is used.
#[macro_export]
macro_rules! inline_schema {
    ($type:ty, $name:literal, |$generator:pat_param| $schema:expr) => {
        impl schemars::JsonSchema for $type {
            fn inline_schema() -> bool {
                true
            }

            fn schema_name() -> std::borrow::Cow<'static, str> {
                $name.into()
            }

            fn json_schema($generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
                $schema
            }
        }
    };
}

/// Implements `TryFrom<String>` through `FromStr`, for `#[serde(try_from = "String")]`.
#[macro_export]
macro_rules! try_from_string {
    ($($type:ty),+) => { $(
        impl TryFrom<String> for $type {
            type Error = <Self as std::str::FromStr>::Err;

            fn try_from(text: String) -> Result<Self, Self::Error> {
                text.parse()
            }
        }
    )+ };
}
