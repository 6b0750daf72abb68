//! What an alias follows: the checks of an instance and of its node, or of a node alone.
//!
//! If one of these is an alias too, its target counts in its place. Were its status to count, aliases
//! that are on each other's list, as all aliases of a node are, would keep each other critical after
//! everything else has recovered.

mod followers;

use std::{borrow::Cow, collections::HashSet};

use arcstr::ArcStr;

use rollcall_model::{InstanceId, limits::MAX_ALIASES_RESOLVED};
use rollcall_probe::Alias;
use rollcall_store::{CheckRef, Tables, folded, row::Health};

pub(super) use self::followers::Aliases;
use super::{ALIVE, rows};
use crate::rows::key;

/// Finds out what aliases follow.
pub(super) struct AliasResolver<'a> {
    pub(super) tables: &'a Tables,
    /// The name of the daemon's own node.
    pub(super) own: &'a ArcStr,
    pub(super) aliases: &'a Aliases,
}

/// An alias whose target counts, and the position of the one that led to it.
struct Step<'a> {
    alias: &'a Alias,
    by: Option<(CheckRef<'a>, usize)>,
}

/// The worst check found so far.
struct Worst<'a> {
    status: Health,
    /// `None` if the instance that should have checks does not exist.
    check: Option<CheckRef<'a>>,
    step: usize,
}

impl<'a> AliasResolver<'a> {
    /// The worst status of what the alias follows, and an explanation as Consul words it.
    pub(super) fn look(&self, alias: &'a Alias) -> (Health, String) {
        let mut steps = vec![Step { alias, by: None }];
        let mut seen = HashSet::from([self.target(alias)]);
        let mut nodes = HashSet::new();
        let mut worst: Option<Worst<'_>> = None;
        let mut step = 0;
        while let Some(&Step { alias, .. }) = steps.get(step) {
            let mut count = |status, check| {
                if worst.as_ref().is_none_or(|worst| weight(status) > weight(worst.status)) {
                    worst = Some(Worst { status, check, step });
                }
            };
            // The node's own checks count once, however many aliases lead to it.
            let is_first = nodes.insert(self.target(alias).0);
            match self.checks(alias, is_first) {
                None => count(Health::Critical, None),
                Some(checks) => {
                    for check in checks {
                        match self.as_alias(check) {
                            Some(other) if seen.contains(&self.target(other)) => {}
                            Some(other) if steps.len() <= MAX_ALIASES_RESOLVED => {
                                seen.insert(self.target(other));
                                steps.push(Step { alias: other, by: Some((check, step)) });
                            }
                            Some(_) | None => count(check.status, Some(check)),
                        }
                    }
                }
            }
            step += 1;
        }
        match worst {
            None => (Health::Passing, "No checks found.".to_owned()),
            Some(Worst { status: Health::Passing, .. }) => {
                (Health::Passing, "All checks passing.".to_owned())
            }
            Some(worst) => (worst.status, self.explain(&worst, &steps)),
        }
    }

    /// What a check follows, if it is an alias that runs here.
    fn as_alias(&self, check: CheckRef<'_>) -> Option<&'a Alias> {
        self.aliases.get(&rows::is_passive(check).then(|| key(check))??)
    }

    /// The checks that an alias follows, with or without those of the node; `None` if there is no such
    /// instance. As in Consul, the check that reports our own node as alive does not count.
    fn checks(
        &self,
        alias: &'a Alias,
        of_node: bool,
    ) -> Option<impl Iterator<Item = CheckRef<'a>> + use<'a>> {
        let node: &'a str = alias.node.as_ref().unwrap_or(self.own);
        let service = alias.service.as_ref().map(InstanceId::as_str);
        if service.is_some_and(|id| self.tables.instance(node, id).is_none()) {
            return None;
        }
        let of_service = service.into_iter().flat_map(|id| self.tables.instance_checks(node, id));
        let is_own = node.eq_ignore_ascii_case(self.own);
        let of_node = of_node.then(|| self.tables.node_checks(node)).into_iter().flatten();
        let checks = of_node.chain(of_service);
        Some(checks.filter(move |check| !(is_own && *check.id() == *ALIVE)))
    }

    /// The node, in lower case, and the instance that an alias follows.
    fn target(&self, alias: &'a Alias) -> (Cow<'a, str>, Option<&'a InstanceId>) {
        (folded(alias.node.as_ref().unwrap_or(self.own)), alias.service.as_ref())
    }

    fn explain(&self, worst: &Worst<'_>, steps: &[Step<'_>]) -> String {
        let failing = |name: &str| format!("Aliased check \"{name}\" failing: ");
        let alias = steps[worst.step].alias;
        let mut parts = match (worst.check, &alias.service) {
            (Some(check), _) => vec![check.output().into_owned(), failing(&check.name)],
            (None, service) => {
                let id = service.as_ref().map_or("", InstanceId::as_str);
                let node = alias.node.as_ref().unwrap_or(self.own);
                vec![format!("Service {id} could not be found on node {node}")]
            }
        };
        let mut by = steps[worst.step].by;
        while let Some((check, step)) = by {
            parts.push(failing(&check.name));
            by = steps[step].by;
        }
        parts.reverse();
        parts.concat()
    }
}

const fn weight(status: Health) -> u8 {
    match status {
        Health::Passing => 0,
        Health::Warning => 1,
        Health::Critical | Health::Other => 2,
    }
}
