//! Says from a script which reminders are due, and compares that with what the chat has heard. It uses nothing of
//! the daemon.

use super::{
    oracle::{NOTICED, is_out},
    play::{Heard, Said},
    script::{MINUTE, Ms, REMIND_EVERY, SECOND, Script, Span},
};

/// So much later a reminder may come: a daemon that restarts sends none for a minute.
pub(super) const SLACK: Ms = 70 * SECOND;

/// For so long a recovery may go unnoticed: with `max_backoff`, a check that has long been critical is probed less often.
pub(super) const UNNOTICED: Ms = MINUTE;

/// An outage after such a pause is worse than what was acknowledged.
const PAUSE: Ms = 130 * SECOND;

pub(super) fn seconds(span: Span) -> impl Iterator<Item = Ms> {
    span.step_by(1000)
}

/// Whether a service has lost an instance, or gone out of order, or fails too irregularly to say.
pub(super) fn may_worsen(script: &Script, service: &str, span: Span) -> bool {
    let instances = script.instances_of(service);
    let failing = |at| instances.iter().filter(|it| script.own_fault(**it, at).is_some()).count();
    seconds(span).any(|at| {
        let (before, now) = (is_out(script, service, at - SECOND), is_out(script, service, at));
        failing(at) > failing(at - SECOND) || now > before || now == Some(true)
    })
}

fn check_reminder(
    script: &Script,
    heard: &Heard,
    said: &Said,
    last: &Said,
) -> Result<(), &'static str> {
    let (at, lead) = (said.at, &said.services[0]);
    let is_true = |service: &String| {
        seconds(at - UNNOTICED..at + 1).any(|it| is_out(script, service, it).is_some())
            || seconds(at - 8 * MINUTE..at).any(|it| is_out(script, service, it) == Some(true))
    };
    let holds = |(given, service): &(Ms, &str)| {
        let span = || given - NOTICED..at;
        *given < at - SECOND
            && service == lead
            && !said.services.iter().any(|it| may_worsen(script, it, span()))
    };
    if at - last.at < REMIND_EVERY - SECOND {
        Err("an early reminder")
    } else if !said.services.iter().any(is_true) {
        Err("a false reminder")
    } else if heard.acknowledged.iter().any(holds) {
        Err("a reminder in spite of an acknowledgement")
    } else {
        Ok(())
    }
}

/// Whether an outage has gone on after a message, audibly and unacknowledged, until a reminder was overdue.
fn needs_reminder(script: &Script, heard: &Heard, said: &Said) -> bool {
    let (lead, until) = (said.services[0].as_str(), said.at + REMIND_EVERY + SLACK);
    let is_muted = |at| script.windows.iter().any(|it| it.0 == lead && it.1.contains(&at));
    let is_well_from = |at| seconds(at..at + PAUSE).all(|it| is_out(script, lead, it).is_none());
    let may_hold = |(given, service): &(Ms, &str)| {
        *given < until
            && said.services.iter().any(|it| it == service)
            && !seconds(*given..said.at).any(is_well_from)
    };
    said.is_critical
        && until < script.length
        && seconds(said.at..until)
            .all(|at| is_out(script, lead, at) == Some(false) && !is_muted(at))
        && !heard.acknowledged.iter().any(may_hold)
}

pub(super) fn check(script: &Script, heard: &Heard) -> Result<(), String> {
    let open =
        heard.chat.iter().enumerate().filter(|(_, it)| !matches!(&*it.event, "ended" | "merged"));
    for (index, said) in open {
        let next = heard.chat[index + 1..].iter().find(|it| it.key == said.key);
        if let Some(reminder) = next.filter(|it| it.event == "reminder") {
            check_reminder(script, heard, reminder, said)
                .map_err(|it| format!("{it}: {reminder:?}"))?;
        }
        let is_late = next.is_none_or(|it| it.at > said.at + REMIND_EVERY + SLACK);
        if is_late && needs_reminder(script, heard, said) {
            return Err(format!("a lost reminder after {said:?}"));
        }
    }
    Ok(())
}
