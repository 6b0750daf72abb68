//! The aliases that run here, and which of them a change affects.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    mem,
};

use arcstr::ArcStr;
use foldhash::fast::RandomState;

use rollcall_model::{CheckKey, InstanceId};
use rollcall_probe::Alias;
use rollcall_store::{Change, Key, Row, folded};

use crate::rows::NODE_INSTANCE;

/// A node in lower case, and the id of one of its instances, or nothing for the node itself.
type Target = (ArcStr, ArcStr);

/// The aliases among the checks that run here.
#[derive(Debug)]
pub(crate) struct Aliases {
    /// The name of the daemon's own node in lower case.
    own: ArcStr,
    all: HashMap<CheckKey, Alias, RandomState>,
    followers: BTreeMap<Target, HashSet<CheckKey, RandomState>>,
    /// The targets that have changed since the aliases were updated.
    changed: HashSet<Target, RandomState>,
    /// The aliases that are to be updated whatever has changed.
    outdated: HashSet<CheckKey, RandomState>,
}

impl Aliases {
    /// No aliases, on the node with this name.
    pub(crate) fn new(own: &str) -> Self {
        Self {
            own: folded(own).into(),
            all: HashMap::default(),
            followers: BTreeMap::new(),
            changed: HashSet::default(),
            outdated: HashSet::default(),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub(crate) fn get(&self, key: &CheckKey) -> Option<&Alias> {
        self.all.get(key)
    }

    /// Adds an alias with a key that no other has.
    pub(crate) fn insert(&mut self, key: CheckKey, alias: Alias) {
        self.followers.entry(self.target(&alias)).or_default().insert(key.clone());
        self.changed.insert(self.owner(&key));
        self.outdated.insert(key.clone());
        self.all.insert(key, alias);
    }

    pub(crate) fn remove(&mut self, key: &CheckKey) {
        let Some(alias) = self.all.remove(key) else { return };
        let target = self.target(&alias);
        if let Some(followers) = self.followers.get_mut(&target) {
            followers.remove(key);
            if followers.is_empty() {
                self.followers.remove(&target);
            }
        }
        self.changed.insert(self.owner(key));
    }

    /// Marks the aliases as outdated on which a change may have an effect.
    pub(crate) fn invalidate(&mut self, change: &Change) {
        let mut changed = |node: &str, id: &ArcStr| {
            self.changed.insert((folded(node).into(), id.clone()));
        };
        match &change.key {
            Key::Node(node) => changed(node, &ArcStr::new()),
            Key::Service(node, id) => changed(node, id),
            Key::Check(node, _) => {
                for row in [&change.before, &change.after] {
                    if let Some(Row::Check(check)) = row {
                        changed(node, &check.service);
                    }
                }
            }
            Key::Pair(_)
            | Key::Session(_)
            | Key::Tombstone(_)
            | Key::Note(_)
            | Key::Coordinate(..) => {}
        }
    }

    /// Marks one alias as outdated.
    pub(crate) fn outdate(&mut self, key: &CheckKey) {
        self.outdated.insert(key.clone());
    }

    /// Marks all aliases as outdated.
    pub(crate) fn invalidate_all(&mut self) {
        self.outdated.extend(self.all.keys().cloned());
    }

    /// Whether any alias may be outdated.
    pub(crate) fn has_outdated(&self) -> bool {
        !(self.changed.is_empty() && self.outdated.is_empty())
    }

    /// Takes the outdated aliases, with those that follow a changed target through other aliases.
    pub(crate) fn take_outdated(&mut self) -> HashSet<CheckKey, RandomState> {
        let (mut seen, mut outdated) =
            (mem::take(&mut self.changed), mem::take(&mut self.outdated));
        let mut queue: Vec<_> = seen.iter().cloned().collect();
        while let Some(changed) = queue.pop() {
            // The checks of a node count for all its instances.
            let (node, id) = &changed;
            let targets = self.followers.range(&changed..);
            let targets =
                targets.take_while(|(to, _)| to.0 == *node && (id.is_empty() || to.1 == *id));
            for follower in targets.flat_map(|(_, followers)| followers) {
                outdated.insert(follower.clone());
                let owner = self.owner(follower);
                if seen.insert(owner.clone()) {
                    queue.push(owner);
                }
            }
        }
        outdated
    }

    /// What an alias follows.
    fn target(&self, alias: &Alias) -> Target {
        let node = alias.node.as_ref().map_or_else(|| self.own.clone(), |node| folded(node).into());
        (node, alias.service.as_ref().map(InstanceId::shared).unwrap_or_default())
    }

    /// The instance or node that has this check.
    fn owner(&self, key: &CheckKey) -> Target {
        let is_of_node = key.instance.as_str() == NODE_INSTANCE;
        (self.own.clone(), if is_of_node { ArcStr::new() } else { key.instance.shared() })
    }
}
