//! The instances about whose failures nobody is to be notified at present.

use std::sync::Arc;

use arc_swap::ArcSwap;
use arcstr::ArcStr;

use rollcall_model::pattern;

/// The instances of a window, by their service and tags. An empty list stands for any.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Selector {
    pub window: String,
    /// Names, and patterns such as `shop-*`.
    pub services: Vec<String>,
    pub tags: Vec<String>,
}

/// A handle to the selectors in force. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Mutes(Arc<ArcSwap<Vec<Selector>>>);

/// The muting windows that are open at one moment.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Windows {
    pub(crate) all: Arc<Vec<Selector>>,
    /// Those that the status page names.
    pub(crate) announced: Vec<Selector>,
}

impl Mutes {
    pub fn set(&self, selectors: Vec<Selector>) {
        self.0.store(selectors.into());
    }

    /// Whether all instances of a service are muted, whatever their tags.
    pub fn cover(&self, service: &str) -> bool {
        self.0.load().iter().any(|selector| selector.covers(service, Vec::new))
    }

    /// `announced` has names and patterns.
    pub(crate) fn open(&self, announced: &[String]) -> Windows {
        let all = self.0.load_full();
        let named = all.iter().filter(|it| pattern::any_matches(announced, &it.window));
        Windows { announced: named.cloned().collect(), all }
    }
}

impl Selector {
    pub(crate) fn covers(&self, service: &str, tags: impl Fn() -> Vec<ArcStr>) -> bool {
        let is_wanted = |tag: &ArcStr| self.tags.iter().any(|it| it == tag.as_str());
        self.has_service(service) && (self.tags.is_empty() || tags().iter().any(is_wanted))
    }

    fn has_service(&self, service: &str) -> bool {
        self.services.is_empty() || pattern::any_matches(&self.services, service)
    }
}
