//! The entry point of `fuzz/` for lists of targets.

#![allow(clippy::missing_panics_doc, reason = "that is how a fault is reported")]

use super::{Template, format};
use crate::SourceId;

/// A list as JSON and as YAML, up to its instances. Its copy must be read back equal.
pub fn targets(data: &[u8]) {
    let name = "list".parse().expect("a valid name");
    let template = Template { name, service_label: "job".into(), port: None, checks: Vec::new() };
    let yaml = str::from_utf8(data).ok().and_then(|text| format::yaml(text).ok());
    for groups in format::json(data).into_iter().chain(yaml) {
        let (found, _) = template.apply(SourceId("sd-list"), groups.iter());
        assert!(found.len() <= groups.iter().map(|group| group.targets.len()).sum());
        let copy = serde_json::to_vec(&groups).expect("groups are JSON");
        assert_eq!(format::json(&copy), Ok(groups));
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_seeds_of_the_fuzzer_find_no_fault() {
        rollcall_testing::run_seeds("targets", super::targets);
    }
}
