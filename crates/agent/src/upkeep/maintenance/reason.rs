//! The reason of maintenance, which also says when it ends: `until 2026-11-20T16:00:00Z: new disk`.
//!
//! The reason is all that the registry, the state file, snapshots and tombstones keep of maintenance.
//! As a part of it, the end cannot be lost while the maintenance survives, and every view shows it.

use std::fmt;

use rollcall_model::{clock::Timestamp, closed_set};

/// A reason, taken apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reason<'a> {
    pub by: Requester,
    /// Only an operator may leave it out.
    pub until: Option<End>,
    /// What the operator wrote, or the name of the window.
    pub text: &'a str,
}

closed_set! {
    /// Who has asked for maintenance.
    pub Requester {
        Operator = "operator",
        Window = "window",
        Annotation = "annotation",
    }
}

/// When maintenance ends: a whole second, displayed in RFC 3339.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct End(jiff::Timestamp);

impl End {
    /// The first whole second that is not before this moment.
    pub fn at(moment: Timestamp) -> Self {
        let second = moment.millis().saturating_add(999).div_euclid(1000);
        Self(jiff::Timestamp::from_second(second).unwrap_or(jiff::Timestamp::MAX))
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        text.parse().ok().map(Self)
    }

    pub(super) fn has_passed(self, now: Timestamp) -> bool {
        self.0.as_millisecond() <= now.millis()
    }
}

impl fmt::Display for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl<'a> Reason<'a> {
    /// Any text that names no end is an operator's.
    pub fn parse(text: &'a str) -> Self {
        Self::with_end(text).unwrap_or(Self { by: Requester::Operator, until: None, text })
    }

    fn with_end(text: &'a str) -> Option<Self> {
        let (head, text) = text.strip_prefix("until ")?.split_once(": ")?;
        let (until, by) = match head.split_once(' ') {
            None => (head, Requester::Operator),
            Some((until, "(window)")) => (until, Requester::Window),
            Some((until, "(annotation)")) => (until, Requester::Annotation),
            Some(_) => return None,
        };
        Some(Self { by, until: Some(End::parse(until)?), text })
    }

    /// Whether an operator's request is in force, which nothing but another one may change.
    pub(super) fn is_operators(&self, now: Timestamp) -> bool {
        self.by == Requester::Operator && !self.has_ended(now)
    }

    pub fn has_ended(&self, now: Timestamp) -> bool {
        self.until.is_some_and(|end| end.has_passed(now))
    }
}

impl fmt::Display for Reason<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = self.text;
        match (self.until, self.by) {
            // Otherwise a reason that was copied from other maintenance would bring its end along.
            (None, _) if Reason::with_end(text).is_some() => write!(f, "\"{text}\""),
            (None, _) => f.write_str(text),
            (Some(end), Requester::Operator) => write!(f, "until {end}: {text}"),
            (Some(end), by) => write!(f, "until {end} ({}): {text}", by.as_str()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_forms_are_read_and_written() {
        let end = Some(End::at(Timestamp::from_millis(1_795_183_199_001)));
        for (stored, by, until, text) in [
            ("disk", Requester::Operator, None, "disk"),
            ("until Monday: disk", Requester::Operator, None, "until Monday: disk"),
            ("until 2026-11-20T14:00:00Z: a: b", Requester::Operator, end, "a: b"),
            ("until 2026-11-20T14:00:00Z (window): backup", Requester::Window, end, "backup"),
            ("until 2026-11-20T14:00:00Z (annotation): a", Requester::Annotation, end, "a"),
        ] {
            assert_eq!(Reason::parse(stored), Reason { by, until, text });
            assert_eq!(Reason { by, until, text }.to_string(), stored);
        }
    }

    #[test]
    fn a_copied_reason_brings_no_end_along() {
        let text = "until 2026-11-20T14:00:00Z (window): backup";
        let stored = Reason { by: Requester::Operator, until: None, text }.to_string();
        assert_eq!(Reason::parse(&stored).until, None);
    }
}
