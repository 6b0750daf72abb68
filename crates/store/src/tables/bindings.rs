//! Finds the sessions that depend on a node or on a check.

use std::collections::BTreeSet;

use arcstr::ArcStr;

use super::folded;
use crate::row::Session;

/// A node in lower case; one of its checks, or nothing for the node itself; the id of a session.
type Binding = (ArcStr, ArcStr, ArcStr);

/// What each session is bound to.
#[derive(Debug, Default)]
pub(super) struct Bindings(BTreeSet<Binding>);

impl Bindings {
    /// Replaces a session by another.
    pub(super) fn replace(&mut self, before: Option<&Session>, now: Option<&Session>) {
        for binding in before.into_iter().flat_map(bindings) {
            self.0.remove(&binding);
        }
        self.0.extend(now.into_iter().flat_map(bindings));
    }

    /// The ids of the sessions that are bound to a check, or to the node if `check` is empty, in order.
    pub(super) fn sessions(
        &self,
        node: &str,
        check: &ArcStr,
    ) -> impl Iterator<Item = &ArcStr> + use<'_> {
        let (node, check) = (ArcStr::from(folded(node)), check.clone());
        let rest = self.0.range((node.clone(), check.clone(), ArcStr::new())..);
        rest.take_while(move |next| next.0 == node && next.1 == check).map(|next| &next.2)
    }
}

fn bindings(session: &Session) -> impl Iterator<Item = Binding> {
    let node = ArcStr::from(folded(&session.node));
    let checks = session.all_checks().cloned().chain([ArcStr::new()]);
    checks.map(move |check| (node.clone(), check, session.id.clone()))
}
