//! The rules of routes: what a caller must have before the handler runs.
//!
//! Most rules only ask for a permission on some name. Which names a request concerns, and which
//! entries of a list the caller may see, is for the handler to ask.
//!
//! A caller who may read nothing of a kind gets 403 instead of an empty list. Filtered lists lack
//! Consul's header `X-Consul-Results-Filtered-By-ACLs`.

use std::collections::HashMap;

use http::Method;

use super::{
    Caller, Denied,
    Level::{self, Read, Write},
    Resource::{self, Events, Keys, Metrics, Nodes, Operator, Probes, Services, Sessions},
};

/// Anybody, from anywhere, whatever token they send.
pub(crate) const PUBLIC: Rule = Rule::new(Read, Scope::Public, &[]);
/// Anybody whose role allows anything.
pub(crate) const ANY_ROLE: Rule = Rule::new(Read, Scope::Any, Resource::ALL);

pub(crate) const READ_SERVICES: Rule = Rule::new(Read, Scope::Any, &[Services]);
pub(crate) const WRITE_SERVICES: Rule = Rule::new(Write, Scope::Any, &[Services]);
pub(crate) const READ_NODES: Rule = Rule::new(Read, Scope::Any, &[Nodes]);
pub(crate) const WRITE_NODES: Rule = Rule::new(Write, Scope::Any, &[Nodes]);
/// Instances with their nodes. Without any node, every service would seem to have no instances.
pub(crate) const READ_CATALOG: Rule = Rule::new(Read, Scope::Each, &[Services, Nodes]);
/// What may belong to a service or to a node, such as a check.
pub(crate) const READ_CHECKS: Rule = Rule::new(Read, Scope::Any, &[Services, Nodes]);
pub(crate) const WRITE_CHECKS: Rule = Rule::new(Write, Scope::Any, &[Services, Nodes]);
pub(crate) const READ_OWN_NODE: Rule = Rule::new(Read, Scope::OwnNode, &[Nodes, Operator]);
pub(crate) const WRITE_OWN_NODE: Rule = Rule::new(Write, Scope::OwnNode, &[Nodes]);
pub(crate) const READ_KEYS: Rule = Rule::new(Read, Scope::Any, &[Keys]);
pub(crate) const WRITE_KEYS: Rule = Rule::new(Write, Scope::Any, &[Keys]);
pub(crate) const TRANSACTION: Rule = Rule::new(Read, Scope::Any, &[Keys, Services, Nodes]);
pub(crate) const READ_SESSIONS: Rule = Rule::new(Read, Scope::Any, &[Sessions]);
pub(crate) const WRITE_SESSIONS: Rule = Rule::new(Write, Scope::Any, &[Sessions]);
pub(crate) const READ_EVENTS: Rule = Rule::new(Read, Scope::Any, &[Events]);
pub(crate) const WRITE_EVENTS: Rule = Rule::new(Write, Scope::Any, &[Events]);
pub(crate) const PROBE: Rule = Rule::new(Write, Scope::Any, &[Probes]);
pub(crate) const READ_METRICS: Rule = Rule::new(Read, Scope::Any, &[Metrics]);
pub(crate) const READ_OPERATOR: Rule = Rule::new(Read, Scope::Any, &[Operator]);
pub(crate) const OPERATE: Rule = Rule::new(Write, Scope::Any, &[Operator]).logged();
/// What bypasses all other rules, such as a backup.
pub(crate) const ADMIN: Rule = Rule::new(Write, Scope::All, Resource::ALL).logged();

/// What a route requires of its callers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Rule {
    pub(super) level: Level,
    scope: Scope,
    resources: &'static [Resource],
    pub(super) is_logged: bool,
    pub(super) changes_nothing: bool,
}

/// On what the permission is needed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Scope {
    /// On nothing.
    Public,
    /// On some name of one of the resources.
    Any,
    /// On some name of each of the resources.
    Each,
    /// On the name of our own node, in one of the resources.
    OwnNode,
    /// On all names of each of the resources.
    All,
}

impl Rule {
    const fn new(level: Level, scope: Scope, resources: &'static [Resource]) -> Self {
        Self { level, scope, resources, is_logged: false, changes_nothing: false }
    }

    /// The same rule, with a line in the log for every request that meets it.
    pub(crate) const fn logged(self) -> Self {
        Self { is_logged: true, ..self }
    }

    /// The same rule for a request that changes nothing, whatever its method. Such a request may wait for
    /// long, and ends with its client or its token, whereas a write is always finished.
    pub(crate) const fn changing_nothing(self) -> Self {
        Self { changes_nothing: true, ..self }
    }

    /// Whether a caller meets the rule. `node` is the name of our own node.
    pub(super) fn admit(&self, caller: &Caller, node: &str) -> Result<(), Denied> {
        let (level, mut resources) = (self.level, self.resources.iter());
        let (is_met, joint) = match self.scope {
            Scope::Public => (true, ""),
            Scope::Any => (resources.any(|of| caller.may_any(level, *of)), " or "),
            Scope::Each => (resources.all(|of| caller.may_any(level, *of)), " and "),
            Scope::All => (resources.all(|of| caller.may_all(level, *of, "")), " and "),
            Scope::OwnNode => (resources.any(|of| caller.may(level, *of, node)), " or "),
        };
        if is_met {
            return Ok(());
        }
        let keys: Vec<_> = self.resources.iter().map(|resource| resource.as_str()).collect();
        let all = if self.scope == Scope::All { "all " } else { "" };
        Err(caller.lacks(level, &format!("{all}{}", keys.join(joint))))
    }
}

/// The rules of a router, by the path of the route and the method.
#[derive(Debug, Default)]
pub(crate) struct Rules(
    pub(crate) HashMap<String, Vec<(Method, Rule)>, foldhash::fast::RandomState>,
);

impl Rules {
    /// The rule for a method of a route; `None` if no handler takes it. A route that has got into
    /// the router some other way is for administrators only.
    pub(crate) fn of(&self, route: &str, method: &Method) -> Option<Rule> {
        // The handler of `GET` also answers `HEAD`.
        let method = if method == Method::HEAD { &Method::GET } else { method };
        let Some(methods) = self.0.get(route) else { return Some(ADMIN) };
        methods.iter().find(|(own, _)| own == method).map(|(_, rule)| *rule)
    }

    /// Every route and method with its rule.
    #[cfg(test)]
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, &Method, Rule)> {
        self.0.iter().flat_map(|(path, rules)| {
            rules.iter().map(move |(method, rule)| (path.as_str(), method, *rule))
        })
    }
}
