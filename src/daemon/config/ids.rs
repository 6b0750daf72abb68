//! Gives the checks of an instance different ids, by numbering those that are alike.

use std::sync::Arc;

use rollcall_definition::numbered;
use rollcall_model::CheckId;
use rollcall_monitor::checks::Definition;

use super::HashMap;

/// The ids in use, each with the last number that was appended to it.
#[derive(Debug, Default)]
pub(super) struct Ids(HashMap<CheckId, usize>);

impl Ids {
    /// Marks an id as used.
    pub(super) fn insert(&mut self, id: &CheckId) {
        self.0.entry(id.clone()).or_insert(1);
    }

    /// Turns the id of a definition that is not shared yet into `id-2`, `id-3` and so on, until it
    /// is neither used nor `reserved`.
    pub(super) fn assign(
        &mut self,
        definition: &mut Arc<Definition>,
        reserved: impl Fn(&CheckId) -> bool,
    ) {
        let base = definition.id.clone();
        let (mut id, mut number) = (base.clone(), self.0.get(&base).copied().unwrap_or(1));
        while self.0.contains_key(&id) || reserved(&id) {
            number += 1;
            let Ok(next) = numbered(base.as_str(), number).parse() else { break };
            id = next;
        }
        self.0.insert(base, number);
        self.insert(&id);
        if let Some(definition) = Arc::get_mut(definition) {
            definition.id = id;
        }
    }
}
