//! Decides what is written for one check.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::Instant;

use rollcall_source::consul::{Followed, HealthCheck};

/// How soon the same write is made again. It bounds the writes if somebody keeps overwriting ours.
const REPEAT: Duration = Duration::from_secs(5);

/// How often an output is written while the status stays: Consul's `check_update_interval`.
const OUTPUT_EVERY: Duration = Duration::from_secs(300);

/// What is published here about a check.
#[derive(Debug)]
pub(super) struct Finding {
    pub(super) status: &'static str,
    pub(super) output: String,
    /// How long it has had this status.
    pub(super) lasted: Duration,
    /// Whether the results agree with it; they do not while a change is held back.
    pub(super) is_confirmed: bool,
}

/// The last transaction about a check.
#[derive(Debug)]
pub(super) struct Attempt {
    at: Instant,
    /// The index that it compared.
    index: u64,
    /// `None` if it was refused.
    written: Option<&'static str>,
}

impl Attempt {
    /// Whether it can still delay a write.
    pub(super) fn is_relevant(&self) -> bool {
        self.at.elapsed() < OUTPUT_EVERY
    }
}

/// The operations for one check.
#[derive(Debug)]
pub(super) struct Write<'a> {
    pub(super) followed: &'a Followed,
    pub(super) status: &'static str,
    /// The check-and-set, and perhaps the deregistration of the instance.
    pub(super) operations: Vec<Value>,
}

impl<'a> Write<'a> {
    /// What is due, if anything.
    pub(super) fn of(
        followed: &'a Followed,
        found: &Finding,
        last: Option<&Attempt>,
    ) -> Option<Self> {
        let (theirs, status) = (&followed.theirs, found.status);
        let is_too_soon = last.is_some_and(|last| {
            last.at.elapsed() < REPEAT
                && (last.index == theirs.modify_index || last.written == Some(status))
        });
        let is_output_due = theirs.output != found.output
            && (theirs.output.is_empty() || !last.is_some_and(Attempt::is_relevant));
        let is_over = (status, theirs.status.as_str()) == ("critical", "critical")
            && found.is_confirmed
            && followed.deregister_after.is_some_and(|after| found.lasted >= after);
        if is_too_soon || !(theirs.status != status || is_output_due || is_over) {
            return None;
        }
        let check = HealthCheck {
            status: status.to_owned(),
            output: found.output.clone(),
            ..theirs.clone()
        };
        let mut operations = vec![json!({ "Check": { "Verb": "cas", "Check": check } })];
        if is_over {
            let service = json!({ "ID": theirs.service_id, "Service": theirs.service_name });
            operations.push(
                json!({ "Service": { "Verb": "delete", "Node": theirs.node, "Service": service } }),
            );
        }
        Some(Self { followed, status, operations })
    }

    pub(super) const fn deregisters(&self) -> bool {
        self.operations.len() > 1
    }

    pub(super) fn attempt(&self, is_written: bool) -> Attempt {
        let index = self.followed.theirs.modify_index;
        Attempt { at: Instant::now(), index, written: is_written.then_some(self.status) }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use rollcall_model::{CheckKey, clock::Timestamp};

    use super::*;

    fn theirs(status: &str, output: &str, modify_index: u64) -> Followed {
        let (status, output) = (status.to_owned(), output.to_owned());
        Followed {
            theirs: HealthCheck { status, output, modify_index, ..HealthCheck::default() },
            key: CheckKey { instance: "i".parse().unwrap(), check: "c".parse().unwrap() },
            row: "row".into(),
            since: Timestamp::default(),
            deregister_after: Some(Duration::from_secs(60)),
        }
    }

    fn found(status: &'static str, output: &str) -> Finding {
        Finding { status, output: output.to_owned(), lasted: Duration::ZERO, is_confirmed: true }
    }

    #[tokio::test(start_paused = true)]
    async fn a_status_is_written_at_once_a_repair_soon_and_an_output_rarely() {
        let before = theirs("critical", "", 1);
        let last = Write::of(&before, &found("passing", "ok"), None).unwrap().attempt(true);
        let is_due = |theirs: &Followed, status, output| {
            Write::of(theirs, &found(status, output), Some(&last)).is_some()
        };
        let (after, overwritten) = (theirs("passing", "ok", 2), theirs("warning", "no", 3));
        assert!(!is_due(&before, "passing", "ok"), "the list does not show the write yet");
        assert!(is_due(&after, "critical", "down"));
        assert!(!is_due(&overwritten, "passing", "ok"));
        advance(REPEAT).await;
        assert!(is_due(&overwritten, "passing", "ok"));
        assert!(!is_due(&after, "passing", "fine"));
        advance(OUTPUT_EVERY).await;
        assert!(is_due(&after, "passing", "fine"));
        assert!(!is_due(&after, "passing", "ok"));
    }

    #[tokio::test]
    async fn an_instance_goes_only_if_it_has_been_critical_long_enough_and_still_fails() {
        let goes = |status, seconds, is_confirmed| {
            let lasted = Duration::from_secs(seconds);
            let found = Finding { lasted, is_confirmed, ..found("critical", "down") };
            Write::of(&theirs(status, "down", 1), &found, None).is_some_and(|it| it.deregisters())
        };
        assert!(goes("critical", 60, true));
        assert!(!goes("critical", 59, true));
        assert!(!goes("critical", 60, false));
        assert!(!goes("passing", 60, true));
    }
}
