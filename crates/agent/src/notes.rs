//! Notes about checks: rows without an index, which outlive a kill and wake no reader.
//!
//! A *mark* holds the streak of results that point to another status than the published one.
//!
//! *Pending output* is what a heartbeat reported, until consumers see it. A client that got its
//! answer relies on its output being kept, but while the status stays the same, output is published
//! only every few minutes ([`super::publish`]). If the daemon is killed meanwhile, the next one
//! publishes it.
//! The same goes for the last output of a probe in favour of a status, if later ones are not.

use arcstr::ArcStr;

use rollcall_judge::{Machine, Maintenance, Streak, Verdict};
use rollcall_model::clock::Timestamp;
use rollcall_monitor::state::Stats;
use rollcall_store::{
    Key, Tx,
    row::{Check, Note},
};

use super::output;

/// The prefix of notes with the output of a heartbeat.
pub(super) const PENDING_OUTPUT: &str = "said/";

fn name(check: &str) -> ArcStr {
    format!("{PENDING_OUTPUT}{check}").into()
}

/// Forgets the output of a heartbeat, because consumers see it or because the check is gone.
pub(super) fn forget_output(tx: &mut Tx<'_>, check: &str) {
    tx.delete(Key::Note(name(check)));
}

/// Keeps a check's output until consumers see it.
pub(super) fn keep_output(tx: &mut Tx<'_>, check: &str, text: &str) {
    tx.put(Note { name: name(check), text: text.into(), ..Note::default() });
}

/// The prefix of the names of marks.
pub(super) const MARK: &str = "mark/";

/// The name of a check's mark: the note that says how many results point to another status.
pub(super) fn mark_name(check: &str) -> String {
    format!("{MARK}{check}")
}

/// Encodes the results that point to another verdict: how many there are in a row, when the last of
/// them started, and where there is a gap. `None` if there are none.
pub(super) fn mark(stats: &Stats) -> Option<String> {
    let Stats { verdict, streak, .. } = *stats;
    let is_wavering = Machine::restore(verdict, streak, Maintenance::Off).is_wavering();
    let last = stats.last_conclusive.filter(|_| is_wavering)?;
    Some(format!("{verdict} {:+} {} {}", streak.signed(), last.millis(), streak.gap()))
}

/// Decodes a mark. `None` if it was made for another verdict than this one.
pub(super) fn streak(mark: &str, verdict: Verdict) -> Option<(Streak, Timestamp)> {
    let mut words = mark.split(' ');
    if words.next()? != verdict.as_str() {
        return None;
    }
    let streak = Streak::new(words.next()?.parse().ok()?);
    let last = Timestamp::from_millis(words.next()?.parse().ok()?);
    // The last word may be missing.
    let gap = words.next().map_or(Some(0), |n| n.parse().ok())?;
    Some((streak.with_gap(gap), last))
}

/// Publishes what was reported before a restart and not published any more.
pub(super) fn publish_pending_output(tx: &mut Tx<'_>, node: &str) {
    let text: Vec<_> = tx.notes(PENDING_OUTPUT).cloned().collect();
    for note in text {
        let id = note.name.strip_prefix(PENDING_OUTPUT).unwrap_or_default();
        if let Some(row) = tx.check(node, id) {
            let output = output::with_text(&row, &note.text).into();
            tx.put(Check { output, ..Check::clone(&row) });
        }
        tx.delete(Key::Note(note.name.clone()));
    }
}
