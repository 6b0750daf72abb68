//! Converts `connectivity`, the address by which Gatus tests its own network, to an anchor.
//!
//! Its `interval` is left out: failures count until the anchor is probed, so a minute would be too long.

use serde::Deserialize;
use serde_json::json;

use rollcall_scheduler::canary::Anchor;

use super::{Import, variables};

const CHANGE: &str = "`connectivity` is an anchor, which is probed every 2s; all failures are ignored \
                      while it does not answer, so add two more to `self_health.anchors`";

#[derive(Debug, Default, Deserialize)]
#[serde(default, expecting = "the settings of `connectivity`")]
pub(super) struct Connectivity {
    checker: Option<Checker>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, expecting = "the settings of a checker")]
struct Checker {
    target: Option<String>,
}

/// Of several files, the last with a target counts.
pub(super) fn convert<'a>(all: impl Iterator<Item = &'a Connectivity>, import: &mut Import) {
    let targets = all.filter_map(|it| it.checker.as_ref()?.target.as_deref());
    let Some(target) = targets.last() else { return };
    let url = format!("tcp://{}", variables(target));
    if url.contains("${") || Anchor::try_from(url.clone()).is_ok() {
        import.sections.insert("self_health".to_owned(), json!({ "anchors": [url] }));
        import.changes.push(CHANGE.to_owned());
    } else {
        import.notes.push(format!("`connectivity`: `{target}` is not a host with a port"));
    }
}
