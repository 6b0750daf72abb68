//! Finds the service whose notification stands for that of a dependent.

use std::collections::HashMap;

use arcstr::ArcStr;

use super::{record::Incident, sample::Sample};

/// Follows the chains of declared dependencies within one incident.
#[derive(Debug)]
pub(super) struct Roots<'a> {
    incident: &'a Incident,
    sample: &'a Sample,
    /// The roots that have been found, which keep long chains cheap.
    known: HashMap<&'a ArcStr, &'a ArcStr>,
}

impl<'a> Roots<'a> {
    pub(super) fn new(incident: &'a Incident, sample: &'a Sample) -> Self {
        Self { incident, sample, known: HashMap::new() }
    }

    /// The end of the chain that a service follows; `None` if it follows no dependency.
    pub(super) fn of(&mut self, service: &'a ArcStr) -> Option<&'a ArcStr> {
        let mut root = service;
        let mut path = Vec::new();
        // Members that have ended can form a cycle, if the dependencies have been changed since.
        while path.len() <= self.incident.services.len()
            && let Some(next) = self.known.get(root).copied().or_else(|| self.followed_by(root))
        {
            path.push(root);
            root = next;
        }
        if root == service || self.followed_by(root).is_some() {
            return None;
        }
        self.known.extend(path.into_iter().map(|name| (name, root)));
        Some(root)
    }

    /// The dependency that a service follows. One that is muted tells nobody, and so stands for no other.
    fn followed_by(&self, service: &ArcStr) -> Option<&'a ArcStr> {
        let dependency = self.incident.services.get(service)?.dependency.as_ref();
        dependency.filter(|name| !self.sample.is_muted(name))
    }
}
