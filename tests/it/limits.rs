//! The table of limits in the manual agrees with the constants in the code.

use std::{fs, path::Path};

use regex::Regex;

fn read(path: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn number(text: &str) -> u64 {
    let digits = text.trim().replace(['_', ','], "");
    digits.parse().unwrap_or_else(|_| panic!("{text:?} is not a number"))
}

/// The value of a constant, such as `api::serve::MAX_HEAD`, that is a number, a product or a shift.
fn constant(path: &str) -> u64 {
    let (module, name) = path.rsplit_once("::").unwrap();
    let source = read(&match module.split_once("::").unwrap_or((module, "lib")) {
        ("cli" | "daemon", _) => format!("src/{}.rs", module.replace("::", "/")),
        (inner, below) => format!("crates/{inner}/src/{}.rs", below.replace("::", "/")),
    });
    let definition = Regex::new(&format!(r"const {name}: \w+ = ([^;]+);")).unwrap();
    let found = definition.captures(&source).unwrap_or_else(|| panic!("there is no {path}"));
    let (product, shift) = found[1].split_once("<<").unwrap_or((&found[1], "0"));
    product.split('*').map(number).product::<u64>() << number(shift)
}

#[test]
fn every_documented_limit_is_the_value_of_its_constant() {
    let manual = read("docs/reference/limits.md");
    let limit = Regex::new(r"(\d[\d,]*)( KiB| MiB)?(?:<!--([\w:]+)-->)?").unwrap();
    let rows = manual.lines().filter(|line| line.starts_with("| ") && !line.starts_with("| **"));
    for row in rows.skip(1) {
        let cell = row.split(" | ").nth(1).unwrap();
        assert!(limit.is_match(cell), "no limit in {row}");
        for found in limit.captures_iter(cell) {
            let path = found.get(3).unwrap_or_else(|| panic!("no constant in {row}")).as_str();
            let shift = match found.get(2).map(|unit| unit.as_str()) {
                Some(" KiB") => 10,
                Some(_) => 20,
                None => 0,
            };
            assert_eq!(number(&found[1]) << shift, constant(path), "{row}");
        }
    }
}

#[test]
fn every_limit_on_input_is_documented() {
    let (manual, source) = (read("docs/reference/limits.md"), read("crates/model/src/limits.rs"));
    let constant = Regex::new(r"const ([A-Z_]+):").unwrap();
    let names: Vec<_> = constant.captures_iter(&source).map(|found| found[1].to_owned()).collect();
    assert!(!names.is_empty());
    for name in names {
        assert!(manual.contains(&format!("<!--model::limits::{name}-->")), "{name}");
    }
}
