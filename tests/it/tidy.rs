//! Rules of the code base that the compiler does not check.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use regex::Regex;
use rollcall::runtime::metrics::catalogue;

mod circles;

/// The layers, lowest first. A module uses only modules of lower layers; those of one layer do
/// not know each other.
const LAYERS: &[&[&str]] = &[
    &["model"],
    &["net"],
    &["judge", "probe"],
    &["runtime"],
    &["outbound"],
    &["monitor", "store"],
    &["definition", "scheduler"],
    &["source"],
    &["agent", "sink"],
    &["cluster"],
    &["api"],
    &["daemon"],
    &["cli"],
];

/// What tests of a module may use beyond its layer: nothing goes through them.
const TEST_FILES: &[&str] = &["tests.rs", "testing.rs"];

/// Words that the pure modules must not contain.
const IMPURE: &[(&str, &[&str])] = &[
    ("judge", &["async", "tokio", "tracing", "std::io", "std::fs", "clock::"]),
    ("model", &["async", "tokio", "tracing", "Serialize", "std::fs"]),
];

/// The parts of the pure modules that read the clock, share state or are read from files.
const NOT_PURE: &[&str] = &[
    "src/judge/self_health",
    "src/model/clock",
    "src/model/compact",
    "src/model/duration",
    "src/model/share",
];

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn files(directory: &str, extension: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut folders = vec![root().join(directory)];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|e| e == extension) {
                found.push(path);
            }
        }
    }
    assert!(!found.is_empty(), "no {extension} files in {directory}");
    found.sort();
    found
}

fn is_test_file(path: &Path) -> bool {
    let below_tests = path.components().any(|part| part.as_os_str() == "tests");
    let name = path.file_name().unwrap().to_str().unwrap();
    below_tests || TEST_FILES.contains(&name)
}

/// The text without what is compiled for tests only.
fn without_tests(text: &str) -> &str {
    text.split("\n#[cfg(test)]\nmod tests {").next().unwrap()
}

/// The code of a file, without comments, tests, and what it re-exports from `compat`.
fn code_of(path: &Path) -> String {
    let text = fs::read_to_string(path).unwrap();
    let is_code = |line: &&str| {
        !line.trim().starts_with("//") && !line.starts_with("pub use crate::compat::")
    };
    without_tests(&text).lines().filter(is_code).flat_map(|line| [line, "\n"]).collect()
}

/// The files of a module that are part of the product.
fn product_files(module: &str) -> Vec<PathBuf> {
    let all = files("src", "rs").into_iter().filter(|path| !is_test_file(path));
    let found: Vec<_> =
        all.filter(|path| path.with_extension("").starts_with(root().join(module))).collect();
    assert!(!found.is_empty(), "there is no {module}");
    found
}

#[track_caller]
fn assert_never_named(paths: &[PathBuf], pattern: &str) {
    let pattern = Regex::new(pattern).unwrap();
    for path in paths {
        let found = pattern.find(&code_of(path)).map(|found| found.as_str().to_owned());
        assert_eq!(found, None, "in {}", path.display());
    }
}

/// The top-level module a file of `src/` belongs to; nothing for the crate's own files.
fn module_of(path: &Path) -> Option<String> {
    let below = path.strip_prefix(root().join("src")).unwrap();
    let first = below.components().next().unwrap().as_os_str().to_str().unwrap();
    let name = first.strip_suffix(".rs").unwrap_or(first);
    (!["compat", "lib", "main"].contains(&name)).then(|| name.to_owned())
}

fn layer_of(module: &str) -> usize {
    LAYERS
        .iter()
        .position(|layer| layer.contains(&module))
        .unwrap_or_else(|| panic!("the module {module} has no layer: add it to LAYERS"))
}

/// The top-level modules named after `crate::`, in paths and in grouped imports.
fn used_modules(text: &str) -> BTreeSet<String> {
    let path = Regex::new(r"crate::([a-z_]+)").unwrap();
    let group = Regex::new(r"(?s)use crate::\{(.*?)\n?\};").unwrap();
    let mut used: BTreeSet<String> =
        path.captures_iter(text).map(|found| found[1].to_owned()).collect();
    for found in group.captures_iter(text) {
        let mut depth = 0;
        for item in found[1].split_inclusive(['{', '}', ',']) {
            let name = item.trim().trim_end_matches(['{', '}', ',']).trim();
            if depth == 0 && !name.is_empty() {
                used.insert(name.split([':', ' ']).next().unwrap().to_owned());
            }
            depth += item.matches('{').count();
            depth -= item.matches('}').count();
        }
    }
    used
}

#[test]
fn modules_use_only_lower_layers() {
    let mut wrong = Vec::new();
    for path in files("src", "rs").iter().filter(|path| !is_test_file(path)) {
        let Some(module) = module_of(path) else { continue };
        for used in used_modules(&code_of(path)) {
            if used != module && layer_of(&used) >= layer_of(&module) {
                wrong.push(format!("{}: {module} may not use {used}", path.display()));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn the_scan_of_imports_sees_paths_and_groups() {
    let text = "use crate::{\n    api::{self, View},\n    judge,\n    monitor::{Monitor, checks::{A}},\n};\n\
                fn f() { crate::model::x() }";
    let used: Vec<_> = used_modules(text).into_iter().collect();
    assert_eq!(used, ["api", "judge", "model", "monitor"]);
}

/// To understand one file of a circle, a reader has to know them all.
#[test]
fn no_circle_of_imports_in_the_api_or_the_judge_has_more_than_ten_files() {
    let read = |path: &PathBuf| {
        let module = path.strip_prefix(root().join("src")).unwrap().with_extension("");
        (module, without_tests(&fs::read_to_string(path).unwrap()).to_owned())
    };
    for module in ["src/api", "src/judge"] {
        let largest = circles::largest(&product_files(module).iter().map(read).collect());
        assert!((2..=10).contains(&largest.len()), "{largest:#?}");
    }
}

#[test]
fn pure_modules_stay_pure() {
    for (module, words) in IMPURE {
        for path in files("src", "rs").iter().filter(|path| !is_test_file(path)) {
            let stem = path.with_extension("");
            let is_exempt = NOT_PURE.iter().any(|part| stem.starts_with(root().join(part)));
            if is_exempt || module_of(path).as_deref() != Some(module) {
                continue;
            }
            let text = fs::read_to_string(path).unwrap();
            let code: String =
                without_tests(&text).lines().filter(|l| !l.trim().starts_with("//")).collect();
            for word in *words {
                assert!(!code.contains(word), "{} contains {word}", path.display());
            }
        }
    }
}

/// Whatever a client asks to have probed, `/probe` included, goes through `OnDemand`.
#[test]
fn the_api_never_probes() {
    let mut paths = product_files("src/api");
    assert_never_named(&paths, "probe::Network|Prober|scheduler::");
    paths.retain(|path| !path.ends_with("on_demand.rs"));
    assert_never_named(&paths, r"\bExporter\b");
}

#[test]
fn the_agent_knows_nothing_of_the_cluster() {
    assert_never_named(&product_files("src/agent"), "(?i)cluster");
}

#[test]
fn the_agent_has_at_most_fifty_methods() {
    let block = Regex::new(r"(?ms)^impl Agent \{.*?^\}").unwrap();
    let method = Regex::new(r"(?m)^    [a-z() ]*fn ").unwrap();
    let mut paths = product_files("src");
    paths.retain(|path| module_of(path).is_some_and(|module| module != "source"));
    let code: String = paths.iter().map(|path| code_of(path)).collect();
    let count: usize = block.find_iter(&code).map(|it| method.find_iter(it.as_str()).count()).sum();
    assert!((1..=50).contains(&count), "{count}: a new job is a new type");
}

#[test]
fn the_owner_of_shared_checks_does_no_io() {
    let words = r"async|await|Instant::now|elapsed\(|Client|\bStore\b|SharedChecks|watch::";
    assert_never_named(&product_files("src/cluster/shared/owner"), words);
}

/// A value that passed through a front would lose every setting that was added since.
#[test]
fn the_daemon_does_not_use_the_released_fronts() {
    let mut paths = product_files("src");
    paths.retain(|path| module_of(path).is_some());
    let fronts = [
        r"\b(probe|http|grpc)::(Spec|Auth|Protocol)\b",
        r"\bsink::(Webhook|Alerting)\b",
        r"\bmetrics::Config\b|\bScrape::new\b",
        r"\bconfig::(File|Loaded|load)\b",
        r"\.protocol\(\)|\bparse_url\b|Daemon::bind\(|Malformed::new",
    ];
    assert_never_named(&paths, &fronts.join("|"));
}

/// Only `probe` and the keys of a check know a probe type by name.
#[test]
fn probe_types_are_known_in_two_places() {
    for path in files("src", "rs").iter().filter(|path| !is_test_file(path)) {
        let below = path.strip_prefix(root()).unwrap().to_str().unwrap();
        if below.starts_with("src/probe/")
            || module_of(path).is_none()
            || ["src/probe.rs", "src/daemon/config/check.rs"].contains(&below)
        {
            continue;
        }
        let text = fs::read_to_string(path).unwrap();
        for name in [
            "Grpc",
            "Tcp",
            "Udp",
            "H2ping",
            "Certificate",
            "Dns",
            "Etcd",
            "Icmp",
            "Exec",
            "Websocket",
            "Steps",
        ] {
            for name in [format!("Spec::{name}"), format!("ProbeType::{name}")] {
                assert!(!without_tests(&text).contains(&name), "{below} names {name}");
            }
        }
    }
}

#[test]
fn every_file_says_what_it_is_for() {
    for path in ["src", "tests"].iter().flat_map(|directory| files(directory, "rs")) {
        let text = fs::read_to_string(&path).unwrap();
        assert!(text.starts_with("//! "), "{} has no module doc", path.display());
        assert_ne!(path.file_name().unwrap(), "mod.rs", "{}", path.display());
    }
}

#[test]
fn nothing_is_left_for_later() {
    // Put together so that this file does not find itself.
    let marks = [["TO", "DO"].concat(), ["FIX", "ME"].concat(), ["#[ig", "nore"].concat()];
    for path in ["src", "tests"].iter().flat_map(|directory| files(directory, "rs")) {
        let text = fs::read_to_string(&path).unwrap();
        for mark in &marks {
            assert!(!text.contains(mark.as_str()), "{} contains {mark}", path.display());
        }
    }
}

/// All names that look like ours in a text: metrics of the catalogue and recorded series.
fn names_in(text: &str) -> BTreeSet<String> {
    let name = Regex::new(r"[a-z_:]*rollcall_[a-z_]+(:[a-z0-9_]+)?").unwrap();
    name.find_iter(text).map(|found| found.as_str().to_owned()).collect()
}

fn family_of(name: &str) -> &str {
    ["_bucket", "_sum", "_count"]
        .iter()
        .find_map(|suffix| {
            let stem = name.strip_suffix(suffix)?;
            let histogram = |f: &&&catalogue::Family| f.name == stem;
            let family = catalogue::ALL.iter().chain(catalogue::OUTBOUND).find(histogram)?;
            (family.kind == catalogue::Kind::Histogram).then_some(stem)
        })
        .unwrap_or(name)
}

/// Every metric that dashboards and rules ask for is one we export or record, and every one we
/// promise is documented.
#[test]
fn metric_names_are_in_step() {
    let families = catalogue::ALL
        .iter()
        .chain(catalogue::OBJECTIVES)
        .chain(catalogue::FAILURES)
        .chain(catalogue::JOBS)
        .chain(catalogue::KUBERNETES)
        .chain(catalogue::OUTBOUND)
        .chain(catalogue::CLUSTER)
        .chain(catalogue::TLS);
    let exported: BTreeSet<&str> = families.map(|family| family.name).collect();
    let read = |name| fs::read_to_string(root().join("alerts").join(name)).unwrap();
    let rules = ["rollcall.rules.yml", "rollcall.alerts.yml", "rollcall-kubernetes.alerts.yml"]
        .map(read)
        .concat();
    let record = Regex::new(r"record: *(\S+)").unwrap();
    let recorded: BTreeSet<String> =
        record.captures_iter(&rules).map(|found| found[1].to_owned()).collect();
    let expression = Regex::new(r#"(?m)^\s*"?expr"?: *(.*(?:\n {8,}.*)*)"#).unwrap();
    let mut asked = Vec::new();
    for path in files("dashboards", "json").into_iter().chain(files("alerts", "yml")) {
        let text = fs::read_to_string(&path).unwrap();
        for found in expression.captures_iter(&text) {
            for name in names_in(&found[1]) {
                let known = if name.contains(':') {
                    recorded.contains(&name)
                } else {
                    exported.contains(family_of(&name))
                };
                if !known {
                    asked.push(format!("{} asks for {name}", path.display()));
                }
            }
        }
    }
    assert!(asked.is_empty(), "{}", asked.join("\n"));
}

#[test]
fn the_documented_metrics_are_the_catalogue() {
    let path = root().join("docs/reference/metrics.md");
    if std::env::var_os("UPDATE_EXPECT").is_some() {
        fs::write(&path, catalogue::markdown()).unwrap();
    }
    let written = fs::read_to_string(&path).unwrap_or_default();
    assert_eq!(written, catalogue::markdown(), "run UPDATE_EXPECT=1 cargo test --test it");
}
