//! Decides without I/O what maintenance an instance should be in at one moment.
//!
//! An operator's request comes first. Otherwise it is in maintenance while an open window covers it or
//! its annotation asks for it, unless an operator has ended that early. A note then lists the ends of
//! what is dismissed, so that this holds across restarts, and not for the next occurrence.

use arcstr::ArcStr;

use rollcall_model::clock::Timestamp;
use rollcall_monitor::checks::discovered::MAINTENANCE_UNTIL;
use rollcall_store::{
    Key, Tables, Tx,
    row::{Note, Service},
};

use super::{End, Reason, Requester, Window};

/// The prefix of the notes; the id of an instance follows.
pub(super) const DISMISSED: &str = "maintenance-dismissed/";

/// What asks for maintenance at one moment.
#[derive(Debug)]
pub struct Plan<'a> {
    pub now: Timestamp,
    open: Vec<(&'a Window, End)>,
    reads_annotations: bool,
}

impl<'a> Plan<'a> {
    pub fn new(windows: &'a [Window], reads_annotations: bool, now: Timestamp) -> Self {
        let open = windows.iter().filter(|window| !window.mute_only).filter_map(|window| {
            let occurrence = window.occurrence(now).filter(|it| it.start <= now)?;
            Some((window, End::at(occurrence.end)))
        });
        Self { now, open: open.collect(), reads_annotations }
    }

    /// Whether only operators can have asked for maintenance, so that no instance need be looked at.
    pub const fn is_empty(&self) -> bool {
        self.open.is_empty() && !self.reads_annotations
    }

    /// The windows that are open.
    pub fn windows(&self) -> impl Iterator<Item = &'a Window> {
        self.open.iter().map(|(window, _)| *window)
    }

    /// What asks for the maintenance of an instance, dismissed or not.
    pub(crate) fn requests(&self, instance: &Service) -> impl Iterator<Item = Reason<'a>> {
        let windows = self.open.iter().filter(move |(window, _)| window.covers(instance));
        let windows = windows.map(|&(window, end)| Reason {
            by: Requester::Window,
            until: Some(end),
            text: &window.name,
        });
        let until = instance.meta.get(MAINTENANCE_UNTIL).filter(|_| self.reads_annotations);
        let until = until.and_then(|text| End::parse(text)).filter(|end| !end.has_passed(self.now));
        let text = "asked for by the pod";
        windows.chain(until.map(|_| Reason { by: Requester::Annotation, until, text }))
    }

    /// The reason that should follow the `current` one. There is no `instance` for the node.
    pub fn next(
        &self,
        tables: &Tables,
        instance: Option<&Service>,
        current: Option<&ArcStr>,
    ) -> Option<ArcStr> {
        if current.is_some_and(|text| Reason::parse(text).is_operators(self.now)) {
            return current.cloned();
        }
        let instance = instance?;
        let note = tables.note(&format!("{DISMISSED}{}", instance.id));
        let is_dismissed = |end| note.is_some_and(|note| ends(note).any(|it| Some(it) == end));
        let requests = self.requests(instance).filter(|reason| !is_dismissed(reason.until));
        requests.max_by_key(|reason| reason.until).map(|reason| reason.to_string().into())
    }

    /// Keeps what asks for the maintenance of an instance now from beginning it again.
    pub fn dismiss(&self, tx: &mut Tx<'_>, instance: &Service) {
        let ends = self.requests(instance).filter_map(|reason| reason.until);
        let text = ends.map(|end| end.to_string()).collect::<Vec<_>>().join(" ");
        if !text.is_empty() {
            let name = format!("{DISMISSED}{}", instance.id).into();
            tx.put(Note { name, text: text.into(), ..Note::default() });
        }
    }

    /// The notes that dismiss only what is over anyway.
    pub fn spent_notes(&self, tables: &Tables) -> Vec<Key> {
        let notes = tables.notes(DISMISSED);
        let spent = notes.filter(|note| ends(note).all(|end| end.has_passed(self.now)));
        spent.map(|note| Key::Note(note.name.clone())).collect()
    }
}

fn ends(note: &Note) -> impl Iterator<Item = End> {
    note.text.split(' ').filter_map(End::parse)
}
