//! The words of a message about an acknowledgement.

use rollcall_judge::incident::Acknowledgement;

use super::{
    message::Message,
    view::View,
    wording::{inert, names},
};

/// Rewords an `update` so that it tells of an acknowledgement that was `given` after these `earlier` ones.
pub(super) fn message(
    update: Message,
    view: &View<'_>,
    (given, earlier): (&Acknowledgement, &[&Acknowledgement]),
) -> Message {
    let part = &*view.incident;
    let failing = part.services.iter().filter(|(_, it)| it.ended.is_none()).map(|it| it.0);
    let mut covered: Vec<_> = failing.filter(|it| given.covers(part, it)).cloned().collect();
    covered.sort_by_key(|it| part.services[it].follows_another());
    let is_further = |it: &&&Acknowledgement| {
        !it.has_author_of(given) && covered.iter().any(|name| it.covers(part, name))
    };
    let others: Vec<_> =
        earlier.iter().filter(is_further).map(|it| it.by.as_str().into()).collect();
    let gaps: Vec<_> = view.coverage.gaps(part).cloned().collect();
    let lines = [
        (!given.note.is_empty()).then(|| given.note.clone()),
        (!others.is_empty()).then(|| format!("Already acknowledged by {}", names(&others))),
        (!gaps.is_empty()).then(|| format!("Not acknowledged: {}", names(&gaps))),
    ];
    let what = if covered.is_empty() { update.memory.lead.to_string() } else { names(&covered) };
    Message {
        title: inert(&format!("Acknowledged by {}: {what}", given.by)),
        lines: Some(lines.iter().flatten().map(|it| inert(it)).collect()),
        acknowledged_by: Some(inert(&given.by)),
        ..update
    }
}
