//! The instances about whose failures nobody is to be notified at present.

use std::sync::Arc;

use arc_swap::ArcSwap;
use arcstr::ArcStr;

use crate::model::pattern;

/// Instances by their service and tags. An empty list stands for any.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Selector {
    /// Names, and patterns such as `shop-*`.
    pub(crate) services: Vec<String>,
    pub(crate) tags: Vec<String>,
}

/// A handle to the selectors in force. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Mutes(Arc<ArcSwap<Vec<Selector>>>);

impl Mutes {
    pub(crate) fn set(&self, selectors: Vec<Selector>) {
        self.0.store(selectors.into());
    }

    /// Whether any instance of a service may be muted.
    pub(crate) fn concern(&self, service: &str) -> bool {
        self.0.load().iter().any(|selector| selector.has_service(service))
    }

    pub(crate) fn cover(&self, service: &str, tags: impl Fn() -> Vec<ArcStr>) -> bool {
        let is_tagged = |wanted: &[String]| {
            wanted.is_empty() || tags().iter().any(|tag| wanted.iter().any(|it| it == tag.as_str()))
        };
        self.0.load().iter().any(|it| it.has_service(service) && is_tagged(&it.tags))
    }
}

impl Selector {
    fn has_service(&self, service: &str) -> bool {
        self.services.is_empty() || pattern::any_matches(&self.services, service)
    }
}
