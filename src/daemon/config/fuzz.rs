//! The entry point of `fuzz/` for configuration files.

#![allow(clippy::missing_panics_doc, reason = "that is how a fault is reported")]

use super::{
    diagnostic::{Paint, Report, Source},
    tree,
};

/// A file as YAML, JSON and HCL, up to its tree and the report of its problems; settings are not
/// read, as they name other files. Panics if it finds a fault.
pub fn yaml(data: &[u8]) {
    let Ok(text) = str::from_utf8(data) else { return };
    for name in ["fuzz.yml", "fuzz.json", "fuzz.hcl"] {
        let (root, problems) = tree::parse_service_file(&Source::new(name, text));
        drop(root.map(|root| root.to_json()));
        let report = Report::new(problems).render(Paint::Plain);
        assert!(!report.contains('\x1b'), "{report:?}");
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_seeds_of_the_fuzzer_find_no_fault() {
        crate::probe::fuzz::run_seeds("yaml", super::yaml);
    }
}
