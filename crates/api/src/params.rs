//! Query parameters, parsed as Consul does.

use std::{convert::Infallible, time::Duration};

use arcstr::ArcStr;
use axum::extract::FromRequestParts;

use http::request::Parts;

use rollcall_model::duration::Period;

use super::error::{ApiError, ApiResult};

/// Most characters of a reason for maintenance. Longer ones are cut, since it appears in every view.
const MAX_REASON: usize = 512;

/// The decoded query parameters of a request, in order.
#[derive(Debug, Clone, Default)]
pub(super) struct Params(Vec<(String, String)>);

impl<S: Sync> FromRequestParts<S> for Params {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(Self::parse(parts.uri.query()))
    }
}

impl Params {
    /// Decodes a query. Invalid UTF-8 is replaced, never rejected.
    pub(super) fn parse(query: Option<&str>) -> Self {
        Self(
            url::form_urlencoded::parse(query.unwrap_or_default().as_bytes())
                .into_owned()
                .collect(),
        )
    }

    /// All parameters in order.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// Whether a parameter is present, whatever its value.
    pub(super) fn has(&self, name: &str) -> bool {
        self.get(name).is_some()
    }

    /// Whether a stale response is allowed.
    pub(super) fn is_stale(&self) -> bool {
        let longest = self.get("max_stale").and_then(|text| text.parse::<Period>().ok());
        self.has("stale") || longest.is_some_and(|longest| !longest.get().is_zero())
    }

    /// The first value of a parameter.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.all(name).next()
    }

    /// All values of a parameter.
    pub(super) fn all(&self, name: &str) -> impl Iterator<Item = &str> {
        self.0.iter().filter(move |(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// An integer; zero if it is missing or empty.
    pub(super) fn number(&self, name: &str) -> ApiResult<u64> {
        match self.get(name) {
            None | Some("") => Ok(0),
            Some(text) => text.parse().map_err(|_| ApiError::bad(format!("Invalid {name}"))),
        }
    }

    /// A flag, which is also on if it is present without a value.
    pub(super) fn flag(&self, name: &str) -> ApiResult<bool> {
        match self.get(name) {
            None => Ok(false),
            Some("") => Ok(true),
            Some(text) => {
                truth(text).ok_or_else(|| ApiError::bad(format!("Invalid value for ?{name}")))
            }
        }
    }

    /// The reason for maintenance; `None` if maintenance is to end.
    pub(super) fn maintenance_reason(&self, default: &str) -> ApiResult<Option<ArcStr>> {
        let reason = self.reason();
        Ok(self.enable()?.then(|| if reason.is_empty() { default.into() } else { reason.into() }))
    }

    /// The value of `?reason=`, as one line of limited length.
    pub(super) fn reason(&self) -> String {
        let given = self.get("reason").unwrap_or_default();
        given.chars().filter(|c| !c.is_control()).take(MAX_REASON).collect()
    }

    /// The value of `?enable=`, which is required.
    pub(super) fn enable(&self) -> ApiResult<bool> {
        match self.get("enable") {
            None | Some("") => Err(ApiError::bad("Missing value for enable")),
            Some(text) => truth(text)
                .ok_or_else(|| ApiError::bad(format!("Invalid value for enable: {text:?}"))),
        }
    }

    /// How long a blocking query may wait, with Consul's limits. Up to a sixteenth is added to
    /// spread the waits; `now` determines how much.
    pub(super) fn wait(&self, now: u64) -> ApiResult<Duration> {
        const DEFAULT: Duration = Duration::from_secs(300);
        const LONGEST: Duration = Duration::from_secs(600);
        let invalid = || ApiError::bad("Invalid wait time");
        let wait = match self.get("wait") {
            None | Some("") => DEFAULT,
            Some(text) => {
                // A negative duration is valid, and counts as none.
                let positive = text.strip_prefix('-').unwrap_or(text);
                let wait = positive.parse::<Period>().map_err(|_| invalid())?;
                if positive == text { wait.get() } else { Duration::ZERO }
            }
        };
        let wait = if wait.is_zero() { DEFAULT } else { wait.min(LONGEST) };
        Ok(wait + wait * u32::try_from(now % 16).unwrap_or(0) / 256)
    }

    /// Rejects contradictory or invalid parameters.
    pub(super) fn validate_read(&self) -> ApiResult<()> {
        if self.is_stale() && self.has("consistent") {
            return Err(ApiError::bad(
                "Cannot specify ?stale with ?consistent, conflicting semantics.",
            ));
        }
        if self.has("cached") && self.has("consistent") {
            return Err(ApiError::bad(
                "Cannot specify ?cached with ?consistent, conflicting semantics.",
            ));
        }
        if let Some(longest) = self.get("max_stale").filter(|text| !text.is_empty())
            && longest.parse::<Period>().is_err()
        {
            return Err(ApiError::bad(format!("Invalid max_stale value {longest:?}")));
        }
        Ok(())
    }
}

/// Parses a boolean as Go's `strconv.ParseBool` does.
pub(super) fn truth(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "TRUE" | "true" | "True" => Some(true),
        "0" | "f" | "F" | "FALSE" | "false" | "False" => Some(false),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flag_is_on_without_a_value_and_refused_with_a_strange_one() {
        let flag = |query| Params::parse(Some(query)).flag("passing").ok();
        assert_eq!(flag("passing"), Some(true));
        assert_eq!(flag("passing=1"), Some(true));
        assert_eq!(flag("passing=False"), Some(false));
        assert_eq!(flag("x=1"), Some(false));
        assert_eq!(flag("passing=yes"), None);
    }

    #[test]
    fn a_wait_is_bounded_and_spread_by_at_most_a_sixteenth() {
        let wait = |query, now| Params::parse(Some(query)).wait(now).ok();
        assert_eq!(wait("wait=10s", 0), Some(Duration::from_secs(10)));
        assert_eq!(wait("wait=120000ms", 0), Some(Duration::from_secs(120)));
        assert_eq!(wait("", 0), Some(Duration::from_secs(300)));
        assert_eq!(wait("wait=1h", 0), Some(Duration::from_secs(600)));
        assert!(wait("wait=16s", 15).unwrap() < Duration::from_secs(17));
        assert_eq!(wait("wait=-10s", 0), Some(Duration::from_secs(300)));
        for invalid in ["wait=10", "wait=-10", "wait=-", "wait=--1s"] {
            assert_eq!(wait(invalid, 0), None, "{invalid}");
        }
    }
}
