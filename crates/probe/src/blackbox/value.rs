//! The scalar types of `blackbox.yml`.

use std::{collections::BTreeMap, time::Duration};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{Error as _, IgnoredAny},
};

use rollcall_model::duration::Period;

use crate::secrets::is_public_header;

/// What is shown instead of a secret.
const HIDDEN: &str = "<secret>";

/// A text that is never shown.
#[derive(Clone, PartialEq, Default, Deserialize)]
#[serde(transparent)]
pub(super) struct Secret(pub(super) String);

impl Serialize for Secret {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(HIDDEN)
    }
}

/// Shows the values of only those headers that never hold a credential.
pub(super) fn hide_headers<S: Serializer>(
    headers: &BTreeMap<String, String>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.collect_map(headers.iter().map(|(name, value)| {
        let is_public = is_public_header(name) || name.eq_ignore_ascii_case("host");
        (name, if is_public { value.as_str() } else { HIDDEN })
    }))
}

/// The value of an option that is not supported.
#[derive(Clone, PartialEq)]
pub(super) struct Any;

impl<'de> Deserialize<'de> for Any {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        IgnoredAny::deserialize(deserializer).map(|_| Self)
    }
}

/// A text, or any bytes as `!!binary`. It is never shown, since a body or a dialogue may log in.
#[derive(Clone, PartialEq)]
pub(super) struct Bytes(pub(super) Vec<u8>);

impl<'de> Deserialize<'de> for Bytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let serde_saphyr::Tagged(text, tag) =
            serde_saphyr::Tagged::<String>::deserialize(deserializer)?;
        if !tag.is_some_and(|tag| tag.contains("binary")) {
            return Ok(Self(text.into_bytes()));
        }
        let encoded: String = text.split_ascii_whitespace().collect();
        BASE64_STANDARD.decode(encoded).map(Self).map_err(D::Error::custom)
    }
}

impl Serialize for Bytes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(HIDDEN)
    }
}

/// A duration such as `5s`, or `0`.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct Timeout(pub(super) Duration);

impl<'de> Deserialize<'de> for Timeout {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match String::deserialize(deserializer)?.as_str() {
            "0" => Ok(Self(Duration::ZERO)),
            text => text.parse().map(|it: Period| Self(it.get())).map_err(D::Error::custom),
        }
    }
}

impl Serialize for Timeout {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&Period::from(self.0))
    }
}

/// A number of bytes with a unit, which is always a power of two: `1MB` is `1MiB`.
#[derive(Clone, Copy, PartialEq)]
pub(crate) struct Size(pub(crate) u64);

impl Size {
    fn parse(text: &str) -> Option<u64> {
        if text == "0" {
            return Some(0);
        }
        let (number, unit) = text.split_at(text.find(|c: char| c.is_ascii_alphabetic())?);
        let units = ["B", "KB", "MB", "GB", "TB", "PB", "EB"];
        let power = units.iter().position(|known| *known == unit.replace("iB", "B"))?;
        let number = number.trim_end();
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        let digits = u128::from(format!("{whole}{fraction}").parse::<u64>().ok()?);
        let scale = 10_u128.checked_pow(fraction.len().try_into().ok()?)?;
        ((digits << (10 * power)) / scale).try_into().ok()
    }
}

impl<'de> Deserialize<'de> for Size {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let size = Self::parse(&String::deserialize(deserializer)?).map(Self);
        size.ok_or_else(|| {
            D::Error::custom("expected a size with a unit, such as `512KB` or `1MB`")
        })
    }
}

impl Serialize for Size {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&format_args!("{}B", self.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_has_a_unit_that_is_a_power_of_two() {
        let sizes = ["0", "10B", "1KB", "1.5KiB", "1MB", "1024", "1mb", "-1B", "99999999EB"];
        let read = sizes.map(Size::parse);
        assert_eq!(read[..5], [0, 10, 1024, 1536, 1 << 20].map(Some));
        assert_eq!(read[5..], [None; 4]);
        assert_eq!(Size::parse("64 KiB"), Some(64 << 10), "as errors write it");
    }
}
