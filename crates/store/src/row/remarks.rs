//! What the daemon remarks of a check: that its result is stale, or that its status is held back.
//!
//! Clients read both at the end of the output. Targets write the rest of that, and may write anything,
//! so the row records which remarks it has. Files have a field for each. In memory they are in
//! [`CheckShape::word`], which only clients' own statuses need otherwise: the released row types cannot
//! get further fields.

use std::sync::Arc;

use arcstr::ArcStr;

use super::{Check, CheckShape, Health};
use crate::CheckRef;

/// Which remarks an output ends with, in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Remarks {
    /// The last result is too old to rely on.
    pub stale: bool,
    /// The published status differs from the observed one.
    pub held: bool,
    /// The check only says that a valid certificate will expire; if it is published as passing, it is
    /// observed as a warning. This adds no text to the output, which says so.
    pub forecast: bool,
}

impl Remarks {
    /// The beginning of the remark that a result is stale.
    pub const STALE: &str = "\n(stale: ";
    /// The beginning of the remark that a status is held back.
    pub const HELD: &str = "\n(held: ";

    pub(super) fn of(status: Health, shape: &CheckShape) -> Self {
        let word = if status == Health::Other { "" } else { &*shape.word };
        let (held, forecast) = (word.ends_with("held"), word.ends_with("forecast"));
        Self { stale: word.starts_with("stale"), held, forecast }
    }

    pub(super) const fn word(self) -> &'static str {
        match (self.stale, self.held) {
            (false, false) if self.forecast => "forecast",
            (true, false) if self.forecast => "stale forecast",
            (false, false) => "",
            (true, false) => "stale",
            (false, true) => "held",
            (true, true) => "stale held",
        }
    }

    /// Finds them in the output of a row that was written without the fields, by the wording of the
    /// releases that did so.
    pub(super) fn search(output: &str) -> Self {
        const HOLDS: [&str; 2] = [
            "it is critical, but too many checks turned critical at once)",
            "it has recovered, but it is flapping)",
        ];
        let held = output.rsplit_once(Self::HELD).filter(|(_, why)| HOLDS.contains(why));
        let rest = held.map_or(output, |(rest, _)| rest);
        let stale = rest.rsplit_once(Self::STALE).is_some_and(|(_, why)| {
            let is_dated = why.starts_with("the last result is from ") && why.ends_with(')');
            (is_dated && !why.contains('\n')) || why == "no result since the daemon started)"
        });
        Self { stale, held: held.is_some(), forecast: false }
    }

    /// What an output with these remarks says without them.
    pub fn strip(self, output: &str) -> &str {
        let present = [(self.held, Self::HELD), (self.stale, Self::STALE)];
        let present = present.into_iter().filter(|(is_there, _)| *is_there);
        present.fold(output, |rest, (_, start)| rest.rsplit_once(start).map_or(rest, |cut| cut.0))
    }
}

impl Check {
    /// The remarks at the end of its output.
    #[doc(hidden)]
    pub fn remarks(&self) -> Remarks {
        Remarks::of(self.status, self)
    }

    /// Its output without remarks.
    #[doc(hidden)]
    pub fn text(&self) -> &str {
        self.remarks().strip(&self.output)
    }

    /// The same check with an output that ends with these remarks. The status must be a standard one.
    #[must_use]
    #[doc(hidden)]
    pub fn with_output(mut self, output: ArcStr, remarks: Remarks) -> Self {
        if self.word != remarks.word() {
            Arc::make_mut(&mut self.shape).word = remarks.word().into();
        }
        Self { output, ..self }
    }

    /// The word of a client that used its own status; otherwise empty.
    #[doc(hidden)]
    pub fn own_word(&self) -> &str {
        if self.status == Health::Other { &self.word } else { "" }
    }

    /// Whether both have the same shape, remarks aside.
    #[doc(hidden)]
    pub fn is_shaped_like(&self, other: &Self) -> bool {
        self.own_word() == other.own_word()
            && CheckShape { word: other.word.clone(), ..CheckShape::clone(self) } == *other.shape
    }
}

impl CheckRef<'_> {
    /// See [`Check::remarks`].
    #[doc(hidden)]
    pub fn remarks(self) -> Remarks {
        Remarks::of(self.status, &self)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const HOLD: &str = "\n(held: it has recovered, but it is flapping)";
    const AGE: &str = "\n(stale: the last result is from 2026-01-01T00:00:00Z)";

    fn read(row: &serde_json::Value) -> Check {
        serde_json::from_str(&row.to_string()).unwrap()
    }

    #[test]
    fn a_file_keeps_the_remarks_apart_from_a_text_that_looks_like_them() {
        let text = format!("ok{AGE}{HOLD}");
        for (stale, held) in [(false, false), (true, false), (false, true), (true, true)] {
            let output =
                [&*text, if stale { AGE } else { "" }, if held { HOLD } else { "" }].concat();
            let row = Check::default()
                .with_output(output.into(), Remarks { stale, held, forecast: false });
            let again = read(&serde_json::to_value(&row).unwrap());
            assert_eq!(
                (again.remarks(), again.text()),
                (Remarks { stale, held, forecast: false }, &*text)
            );
            assert_eq!((&again, again.status()), (&row, "critical"));
        }
    }

    #[test]
    fn rows_without_the_fields_are_searched_for_what_older_releases_wrote() {
        for (text, end, stale, held) in [
            ("ok", String::new(), false, false),
            ("ok\n(held: 3 jobs)\n(stale: 2 keys)", String::new(), false, false),
            ("ok\n(held: 3 jobs)", HOLD.to_owned(), false, true),
            ("ok", "\n(stale: no result since the daemon started)".to_owned(), true, false),
            ("ok", [AGE, HOLD].concat(), true, true),
        ] {
            let row = read(&json!({"status": "passing", "output": format!("{text}{end}")}));
            assert_eq!(
                (row.remarks(), row.text()),
                (Remarks { stale, held, forecast: false }, text)
            );
        }
    }

    #[test]
    fn a_file_keeps_that_a_warning_is_a_forecast() {
        for (stale, output) in [(false, "soon".to_owned()), (true, format!("soon{AGE}"))] {
            let remarks = Remarks { stale, held: false, forecast: true };
            let row = Check::default().with_output(output.into(), remarks);
            let again = read(&serde_json::to_value(&row).unwrap());
            assert_eq!((again.remarks(), again.text()), (remarks, "soon"));
        }
    }

    #[test]
    fn the_status_of_a_client_is_no_remark() {
        let row = read(&json!({"status": {"other": "held"}, "output": format!("ok{HOLD}")}));
        assert_eq!((row.status(), row.remarks()), ("held", Remarks::default()));
    }
}
