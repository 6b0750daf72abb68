//! One statement of a cause. Every statement is a fact that was observed, and none is a guess.

use serde::{Deserialize, Serialize};

use rollcall_model::closed_set;

use crate::quote::without_quotes;

closed_set! {
    /// What a statement is about.
    #[derive(Serialize, Deserialize)]
    #[serde(rename_all = "snake_case")]
    pub Kind {
        /// What several failing services share, such as a host or a certificate.
        Place = "place",
        /// Many services that have failed together.
        Widespread = "widespread",
        Dependency = "dependency",
        /// A component that targets report as failing.
        Component = "component",
        /// What the failing instances of a service have and the passing ones lack.
        Attribute = "attribute",
        /// How many instances fail, and for what reason.
        Failure = "failure",
        /// What Kubernetes says of a workload or a node.
        Kubernetes = "kubernetes",
        /// How a service failed at first, while it fails in another way. It is never stored, and so neither is the next.
        Onset = "onset",
        /// What has changed shortly before a service failed.
        Change = "change",
    }
}

/// One statement of a cause.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fact {
    pub kind: Kind,
    pub text: String,
}

impl Fact {
    /// The text without what a hub quotes of logs and Events.
    pub fn public(&self) -> String {
        if self.kind == Kind::Kubernetes { without_quotes(&self.text) } else { self.text.clone() }
    }

    /// The text up to what a target has written about a component, which may differ at every probe.
    pub(super) fn brief(&self) -> &str {
        if self.kind == Kind::Kubernetes {
            return &self.text;
        }
        self.text.split(" (").next().unwrap_or_default()
    }
}
