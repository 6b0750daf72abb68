//! Rules of the code base that neither the compiler nor Cargo checks.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use regex::Regex;
use rollcall_runtime::metrics::catalogue;

mod circles;

/// The names of files that only tests use.
const TEST_FILES: &[&str] = &["tests.rs", "testing.rs"];

/// Words that the pure modules must not contain.
const IMPURE: &[(&str, &[&str])] = &[
    ("crates/judge/src", &["async", "tokio", "tracing", "std::io", "std::fs", "clock::"]),
    ("crates/model/src", &["async", "tokio", "tracing", "Serialize", "std::fs"]),
];

/// The parts of the pure modules that read the clock, share state, are read from files, or write such
/// code for other crates.
const NOT_PURE: &[&str] = &[
    "crates/judge/src/self_health",
    "crates/model/src/clock",
    "crates/model/src/compact",
    "crates/model/src/duration",
    "crates/model/src/front",
    "crates/model/src/share",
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
    let mut folders = path.strip_prefix(root()).unwrap().iter();
    let below_tests = folders.any(|folder| folder == "tests" || folder == "testing");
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

/// The Rust files of the root and the inner crates.
fn sources() -> Vec<PathBuf> {
    [files("src", "rs"), files("crates", "rs")].concat()
}

/// The files of a module or a folder that are part of the product.
fn product_files(module: &str) -> Vec<PathBuf> {
    let all = sources().into_iter().filter(|path| !is_test_file(path));
    let found: Vec<_> =
        all.filter(|path| path.with_extension("").starts_with(root().join(module))).collect();
    assert!(!found.is_empty(), "there is no {module}");
    found
}

/// The files that the daemon runs, without those that only keep released items.
fn daemon_files() -> Vec<PathBuf> {
    let mut paths = ["src/cli", "src/daemon", "crates"].map(product_files).concat();
    paths.retain(|path| !path.with_extension("").iter().any(|part| part == "compat"));
    paths
}

#[track_caller]
fn assert_never_named(paths: &[PathBuf], pattern: &str) {
    let pattern = Regex::new(pattern).unwrap();
    for path in paths {
        let found = pattern.find(&code_of(path)).map(|found| found.as_str().to_owned());
        assert_eq!(found, None, "in {}", path.display());
    }
}

/// Cargo keeps the crates in layers, but not the two modules of the root.
#[test]
fn the_daemon_does_not_use_the_command_line() {
    assert_never_named(&product_files("src/daemon"), r"\bcli::");
}

/// Opening an item to a sibling crate must not release it.
#[test]
fn the_root_re_exports_nothing_of_an_inner_crate_wholesale() {
    assert_never_named(
        &product_files("src"),
        r"pub use rollcall_\w+( as \w+)?;|pub use rollcall_[^;]*\*",
    );
}

/// To understand one file of a circle, a reader has to know them all.
#[test]
fn no_circle_of_imports_in_the_api_or_the_judge_has_more_than_ten_files() {
    for folder in ["crates/api/src", "crates/judge/src"] {
        let read = |path: &PathBuf| {
            let file = path.strip_prefix(root().join(folder)).unwrap().with_extension("");
            let module = if file == Path::new("lib") { PathBuf::new() } else { file };
            (module, without_tests(&fs::read_to_string(path).unwrap()).to_owned())
        };
        let largest = circles::largest(&product_files(folder).iter().map(read).collect());
        assert!((2..=10).contains(&largest.len()), "{largest:#?}");
    }
}

#[test]
fn pure_modules_stay_pure() {
    for (module, words) in IMPURE {
        for path in &product_files(module) {
            let stem = path.with_extension("");
            if NOT_PURE.iter().any(|part| stem.starts_with(root().join(part))) {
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
    let mut paths = product_files("crates/api/src");
    assert_never_named(&paths, "probe::Network|Prober");
    paths.retain(|path| !path.ends_with("on_demand.rs"));
    assert_never_named(&paths, r"\bExporter\b");
}

#[test]
fn the_agent_knows_nothing_of_the_cluster() {
    assert_never_named(&product_files("crates/agent"), "(?i)cluster");
}

#[test]
fn the_agent_has_at_most_fifty_methods() {
    let block = Regex::new(r"(?ms)^impl Agent \{.*?^\}").unwrap();
    let method = Regex::new(r"(?m)^    [a-z() ]*fn ").unwrap();
    let mut paths = product_files("crates/agent");
    paths.retain(|path| !path.ends_with("compat.rs"));
    let code: String = paths.iter().map(|path| code_of(path)).collect();
    let count: usize = block.find_iter(&code).map(|it| method.find_iter(it.as_str()).count()).sum();
    assert!((1..=50).contains(&count), "{count}: a new job is a new type");
}

#[test]
fn the_owner_of_shared_checks_does_no_io() {
    let words = r"async|await|Instant::now|elapsed\(|Client|\bStore\b|SharedChecks|watch::";
    assert_never_named(&product_files("crates/cluster/src/shared/owner"), words);
}

/// A value that passed through a front would lose every setting that was added since.
#[test]
fn the_daemon_does_not_use_the_released_fronts() {
    let paths = daemon_files();
    let fronts = [
        r"\b(rollcall_probe|probe|http|grpc)::(Spec|Auth|Protocol)\b",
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
    for path in &daemon_files() {
        let below = path.strip_prefix(root()).unwrap().to_str().unwrap();
        if below.starts_with("crates/probe/") || below == "src/daemon/config/check.rs" {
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
    for path in ["src", "crates", "tests"].iter().flat_map(|directory| files(directory, "rs")) {
        let text = fs::read_to_string(&path).unwrap();
        assert!(text.starts_with("//! "), "{} has no module doc", path.display());
        assert_ne!(path.file_name().unwrap(), "mod.rs", "{}", path.display());
    }
}

#[test]
fn nothing_is_left_for_later() {
    // Put together so that this file does not find itself.
    let marks = [["TO", "DO"].concat(), ["FIX", "ME"].concat(), ["#[ig", "nore"].concat()];
    for path in ["src", "crates", "tests"].iter().flat_map(|directory| files(directory, "rs")) {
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
        .chain(catalogue::SERVICES)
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
