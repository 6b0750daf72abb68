//! Keeps one copy of what many rows have in common: names of services, tags, intervals, and whole
//! sets of such attributes.

use std::{hash::Hash, sync::Arc};

use rollcall_model::compact::{Interner, RecentTexts};

use super::packed::Fixed;
use crate::row::{Check, CheckShape, Map, Service, ServiceShape};

/// The values that rows share.
#[derive(Debug, Default)]
pub(super) struct Texts {
    pub(super) words: RecentTexts,
    pub(super) fixed: Interner<Fixed>,
    maps: Interner<Map>,
    services: Interner<ServiceShape>,
    checks: Interner<CheckShape>,
}

/// Exchanges a value for its shared copy. If there is none, `parts` shares the parts of a new one.
fn share<T: Hash + Eq + Clone>(
    all: &mut Interner<T>,
    value: &mut Arc<T>,
    parts: impl FnOnce(&mut T),
) {
    *value = all.get(value).unwrap_or_else(|| {
        let mut copy = T::clone(value);
        parts(&mut copy);
        all.share(copy)
    });
}

impl Texts {
    /// Lets an instance share as much as possible with others.
    pub(super) fn share_service(&mut self, row: &mut Service) {
        share(&mut self.services, &mut row.shape, |ServiceShape { node, name, tags, .. }| {
            Arc::make_mut(tags)
                .iter_mut()
                .chain([node, name])
                .for_each(|text| self.words.share(text));
        });
        share(&mut self.maps, &mut row.meta, |map| {
            map.texts_mut().for_each(|text| self.words.share(text));
        });
    }

    /// Lets a check share its shape with others.
    pub(super) fn share_check(&mut self, row: &mut Check) {
        share(&mut self.checks, &mut row.shape, |shape| {
            let CheckShape { node, name, run, notes, word, kind, interval, timeout, .. } = shape;
            for text in [node, name, run, notes, word, kind, interval, timeout] {
                self.words.share(text);
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(zone: &str) -> Service {
        let meta = [("zone".into(), zone.into()), ("version".into(), "1.2.3".into())];
        Service { meta: Arc::new(meta.into_iter().collect()), ..Service::default() }
    }

    fn share(texts: &mut Texts, row: &Service) -> Service {
        let mut row = row.clone();
        texts.share_service(&mut row);
        row
    }

    #[test]
    fn what_is_the_same_is_held_once_also_while_its_maker_looks_at_it() {
        let mut texts = Texts::default();
        let rows = [row("a"), row("a"), row("b")];
        let shared: Vec<_> = rows.iter().map(|row| share(&mut texts, row)).collect();
        assert_eq!(shared, rows);
        assert!(Arc::ptr_eq(&shared[0].meta, &shared[1].meta));
        let version = |row: &Service| row.meta.get("version").unwrap().clone();
        assert!(arcstr::ArcStr::ptr_eq(&version(&shared[0]), &version(&shared[2])));
    }
}
