//! The entry points of `fuzz/` for configuration files.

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

/// A file as HCL, which is respelt before it is parsed. Panics if a key of its tree is not at its
/// position in the file.
pub fn hcl(data: &[u8]) {
    let Ok(text) = str::from_utf8(data) else { return };
    // With a brace at its start it would be JSON.
    let source = Source::new("fuzz.hcl", format!("#\n{text}"));
    let (root, problems) = tree::parse_service_file(&source);
    drop(Report::new(problems).render(Paint::Plain));
    let mut nodes: Vec<_> = root.iter().collect();
    while let Some(node) = nodes.pop() {
        assert!(source.text().get(node.span.clone()).is_some(), "{node:?}");
        for entry in node.entries() {
            let written = &source.text()[entry.key_span.clone()];
            let name = written.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
            assert!(written.contains('\\') || name.unwrap_or(written) == &*entry.key, "{entry:?}");
            nodes.push(&entry.value);
        }
        nodes.extend(node.items());
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_seeds_of_the_fuzzer_find_no_fault() {
        rollcall_testing::run_seeds("yaml", super::yaml);
        rollcall_testing::run_seeds("hcl", super::hcl);
    }
}
