//! Passive checks, which are not probed: whoever runs them pushes the results.

use std::{fmt, time::Duration};

use arcstr::ArcStr;

use rollcall_model::InstanceId;

/// Where the results of a check that is not probed come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Passive<'a> {
    /// From the instance, at least this often; if it is silent for longer, the check turns
    /// critical.
    Ttl(Duration),
    /// From other checks.
    Alias(&'a Alias),
}

/// The checks that an alias follows: those of an instance and its node, or those of a node alone.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Alias {
    /// The node; `None` is this node.
    pub node: Option<ArcStr>,
    /// The instance; if `None`, the alias follows the node's own checks.
    pub service: Option<InstanceId>,
}

/// For display: the instance and its node, as far as they are given.
impl fmt::Display for Alias {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.service, &self.node) {
            (Some(service), Some(node)) => write!(f, "{service} on {node}"),
            (Some(service), None) => service.fmt(f),
            (None, Some(node)) => f.write_str(node),
            (None, None) => f.write_str("this node"),
        }
    }
}

pub(super) const TTL: super::Traits = super::Traits {
    transport: super::Transport::Pushed,
    phases: &[],
    label: "TTL",
    success: |_| String::new(),
};

pub(super) const ALIAS: super::Traits = super::Traits {
    transport: super::Transport::Pushed,
    phases: &[],
    label: "alias of",
    success: |_| "All checks passing.".to_owned(),
};
