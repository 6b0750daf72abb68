//! Warns of the filters in the settings that choose no pod, such as a misspelt namespace.

use tracing::warn;

use rollcall_model::pattern;
use rollcall_source::kubernetes::Config;

use super::objects::Objects;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Filter<'a> {
    pub(super) setting: &'static str,
    pub(super) pattern: &'a str,
}

/// A filter without a match is no error, since its pods may still be to come.
pub(super) fn warn_of_unmatched(config: &Config, objects: &Objects) {
    for Filter { setting, pattern } in unmatched(config, objects) {
        warn!(setting, pattern, "A filter matches no pod so far");
    }
}

/// The hub sees only the pods that all filters let through, so it cannot tell which of several has left none.
pub(super) fn unmatched<'a>(config: &'a Config, objects: &Objects) -> Vec<Filter<'a>> {
    let pods = &objects.pods;
    let namespaces = config
        .namespaces
        .iter()
        .filter(|text| !pods.iter().any(|pod| pattern::matches(text, &pod.owner.namespace)))
        .map(|pattern| Filter { setting: "kubernetes.namespaces", pattern });
    let selectors = [
        Filter { setting: "kubernetes.namespace_selector", pattern: &config.namespace_selector },
        Filter { setting: "kubernetes.label_selector", pattern: &config.label_selector },
    ];
    let selectors =
        selectors.into_iter().filter(|selector| pods.is_empty() && !selector.pattern.is_empty());
    namespaces.chain(selectors).collect()
}
