//! The list of all services with their tags: which changes of instances change it.

use std::{collections::HashMap, hash::BuildHasher};

use crate::row::Service;

/// The number of instances that show each name, and each tag under a name. They are told apart by
/// their hashes, which takes little memory however long they are.
#[derive(Debug, Default)]
pub(super) struct ServiceList {
    counts: HashMap<u64, u32, foldhash::fast::RandomState>,
}

impl ServiceList {
    /// Replaces an instance by another. Returns whether the list has changed.
    pub(super) fn replace(&mut self, before: Option<&Service>, now: Option<&Service>) -> bool {
        let mut has_changed = false;
        // What both show is counted twice for a moment, and never missing.
        let hasher = self.counts.hasher().clone();
        for entry in now.into_iter().flat_map(|now| entries(&hasher, now)) {
            let count = self.counts.entry(entry).or_default();
            *count += 1;
            has_changed |= *count == 1;
        }
        for entry in before.into_iter().flat_map(|before| entries(&hasher, before)) {
            let Some(count) = self.counts.get_mut(&entry) else { continue };
            *count -= 1;
            if *count == 0 {
                self.counts.remove(&entry);
                has_changed = true;
            }
        }
        has_changed
    }
}

/// What an instance adds to the list: its name, and its tags.
fn entries(hasher: &impl BuildHasher, service: &Service) -> impl Iterator<Item = u64> {
    let tags = service.tags.iter().map(Some);
    std::iter::once(None).chain(tags).map(|tag| hasher.hash_one((&service.name, tag)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::row::ServiceShape;

    fn service(name: &str, tags: &[&str]) -> Service {
        let tags = tags.iter().map(|tag| (*tag).into()).collect();
        let shape = ServiceShape { name: name.into(), tags, ..ServiceShape::default() };
        Service { shape: shape.into(), ..Service::default() }
    }

    #[test]
    fn only_what_no_other_instance_shows_changes_the_list() {
        let mut list = ServiceList::default();
        let (blue, both) = (service("web", &["blue"]), service("web", &["blue", "new"]));
        let (plain, turned) = (service("web", &[]), service("web", &["new", "blue"]));
        assert!(list.replace(None, Some(&blue)));
        assert!(!list.replace(None, Some(&blue)), "another of the same");
        assert!(!list.replace(None, Some(&plain)), "one with less");
        assert!(list.replace(Some(&plain), Some(&both)), "another tag");
        assert!(!list.replace(Some(&both), Some(&turned)), "the same in another order");
        assert!(!list.replace(Some(&blue), None));
        assert!(list.replace(Some(&turned), Some(&blue)), "the last one with a tag");
        assert!(list.replace(None, Some(&service("Web", &["blue"]))), "another name");
        assert!(!list.replace(Some(&blue), None));
        assert!(list.replace(Some(&blue), None), "the last one of all");
    }
}
