//! The words of a message about an acknowledgement.

use arcstr::ArcStr;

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
    given: &Acknowledgement,
    earlier: &[&Acknowledgement],
) -> Message {
    let part = &*view.incident;
    let mut covered: Vec<_> = part
        .services
        .iter()
        .filter(|(name, member)| member.ended.is_none() && given.covers(part, name))
        .map(|(name, _)| name.clone())
        .collect();
    // Only the first few are named, so those that explain the others go before them.
    covered.sort_by_key(|name| part.services[name].follows_another());
    let other_authors: Vec<ArcStr> = earlier
        .iter()
        .filter(|other| !other.has_author_of(given))
        .filter(|other| covered.iter().any(|name| other.covers(part, name)))
        .map(|other| other.by.as_str().into())
        .collect();
    let gaps: Vec<_> = view.coverage.gaps(part).cloned().collect();

    let mut lines = Vec::new();
    if !given.note.is_empty() {
        lines.push(inert(&given.note));
    }
    if !other_authors.is_empty() {
        lines.push(inert(&format!("Already acknowledged by {}", names(&other_authors))));
    }
    if !gaps.is_empty() {
        lines.push(inert(&format!("Not acknowledged: {}", names(&gaps))));
    }
    let what =
        if covered.is_empty() { update.bookkeeping.lead.to_string() } else { names(&covered) };
    Message {
        title: inert(&format!("Acknowledged by {}: {what}", given.by)),
        lines: Some(lines),
        acknowledged_by: Some(inert(&given.by)),
        ..update
    }
}
