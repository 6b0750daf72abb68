//! A trace for each probe, so that it can be found in the target's logs
//! (<https://www.w3.org/TR/trace-context/>, version 00).

use std::fmt;

use serde::de;
use uuid::Uuid;

use rollcall_model::inline_schema;

/// Whether a probe sends a `traceparent` header: `false`, `true` or `sampled`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Traceparent {
    /// No header is sent.
    #[default]
    Off,
    /// The header is sent, without asking for the trace to be recorded.
    Unsampled,
    /// The header is sent, and asks for the trace to be recorded.
    Sampled,
}

/// The trace IDs of one probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ids {
    trace: u128,
    parent: u64,
    sampled: bool,
}

tokio::task_local! {
    /// The IDs of the daemon's own span around the probe that this task makes.
    static CURRENT: Ids;
}

impl Traceparent {
    /// The IDs for one probe, if it sends any.
    pub(super) fn begin(self) -> Option<Ids> {
        match self {
            Self::Off => None,
            Self::Unsampled => Some(Ids::new(false)),
            Self::Sampled => Some(Ids::new(true)),
        }
    }
}

impl Ids {
    /// Random, except for six bits of each ID, which are those of a UUID and never all zero: an ID
    /// of zeros would be invalid.
    fn new(sampled: bool) -> Self {
        let (_, parent) = Uuid::new_v4().as_u64_pair();
        Self { trace: Uuid::new_v4().as_u128(), parent, sampled }
    }

    /// The IDs of a new span that is recorded, in this trace or in a new one.
    pub fn sampled(trace: Option<u128>) -> Self {
        let ids = Self::new(true);
        Self { trace: trace.unwrap_or(ids.trace), ..ids }
    }

    /// Has a probe send these IDs, whatever its own setting.
    pub fn scope<F: Future>(self, probe: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self, probe)
    }

    /// The IDs of the enclosing [`Ids::scope`].
    pub(crate) fn current() -> Option<Self> {
        CURRENT.try_get().ok()
    }

    pub const fn trace_id(&self) -> u128 {
        self.trace
    }

    pub const fn span_id(&self) -> u64 {
        self.parent
    }

    /// The trace ID, as shown in logs.
    pub fn trace(&self) -> String {
        format!("{:032x}", self.trace)
    }

    /// The header's value.
    pub(crate) fn header(&self) -> String {
        let flags = if self.sampled { "01" } else { "00" };
        format!("00-{:032x}-{:016x}-{flags}", self.trace, self.parent)
    }
}

impl<'de> de::Deserialize<'de> for Traceparent {
    fn deserialize<D: de::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(SwitchOrWord)
    }
}

struct SwitchOrWord;

impl de::Visitor<'_> for SwitchOrWord {
    type Value = Traceparent;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("true, false or sampled")
    }

    fn visit_bool<E: de::Error>(self, on: bool) -> Result<Traceparent, E> {
        Ok(if on { Traceparent::Unsampled } else { Traceparent::Off })
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Traceparent, E> {
        match text {
            "sampled" => Ok(Traceparent::Sampled),
            _ => Err(E::invalid_value(de::Unexpected::Str(text), &self)),
        }
    }
}

inline_schema!(Traceparent, "Traceparent", |_| {
    schemars::json_schema!({ "enum": [false, true, "sampled"] })
});

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_header_is_as_the_standard_has_it() {
        let trace = "4b".repeat(16);
        let number = u128::from_be_bytes([0x4b; 16]);
        let ids = |sampled| Ids { trace: number, parent: 0x00f0_67aa_0ba9_02b7, sampled };
        assert_eq!(ids(false).header(), format!("00-{trace}-00f067aa0ba902b7-00"));
        assert_eq!(ids(true).header(), format!("00-{trace}-00f067aa0ba902b7-01"));
        assert_eq!(ids(true).trace(), trace);
    }

    #[test]
    fn each_probe_has_ids_of_its_own() {
        assert_eq!(Traceparent::Off.begin(), None);
        let (one, other) = (Ids::new(true), Ids::new(true));
        assert!(one.trace != other.trace && one.parent != other.parent);
        assert!(one.trace != 0 && one.parent != 0);
    }

    #[test]
    fn it_is_a_switch_or_a_word() {
        let read = |written| from_value::<Traceparent>(written);
        assert_eq!(read(json!(false)).unwrap(), Traceparent::Off);
        assert_eq!(read(json!(true)).unwrap(), Traceparent::Unsampled);
        assert_eq!(read(json!("sampled")).unwrap(), Traceparent::Sampled);
        let error = read(json!("yes")).unwrap_err().to_string();
        assert!(error.ends_with("expected true, false or sampled"), "{error}");
    }
}
