//! The README's first screen: its commands work as typed, and print what it shows.

use std::{os::unix::fs::symlink, path::Path};

use regex::Regex;

use rollcall_testing::in_own_network;

use crate::support::{daemon::program, process::Process, wait::wait_for};

const README: &str = include_str!("../../README.md");

/// The contents of the README's code blocks in a language.
fn blocks(language: &str) -> impl Iterator<Item = &'static str> {
    README.split("```").skip(1).step_by(2).filter_map(move |block| block.strip_prefix(language))
}

/// The arguments that a `cargo run` of the README passes to rollcall.
fn arguments(line: &str) -> Vec<&str> {
    let command = line.split(" #").next().unwrap();
    let (cargo, arguments) = command.split_once(" -- ").unwrap();
    assert!(cargo.starts_with("cargo run"), "{line}");
    arguments.split_whitespace().collect()
}

/// The lines of a table, without its times and the widths of its columns.
fn steady(table: &str) -> Vec<String> {
    let time = Regex::new(r"\b[0-9][0-9.hm]*m?s\b").unwrap();
    let line = |line| time.replace_all(line, "T").split_whitespace().collect::<Vec<_>>().join(" ");
    table.trim().lines().map(line).collect()
}

#[test]
fn the_example_does_what_the_readme_shows() {
    // The example listens on the default ports.
    if !in_own_network() {
        return;
    }
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let commands: Vec<_> = blocks("sh").next().unwrap().trim().lines().collect();
    let [run, ls, test] = commands[..] else { panic!("{commands:?}") };
    assert!(root.join(test.split(' ').next().unwrap()).is_file(), "{test}");

    let folder = tempfile::tempdir().unwrap();
    symlink(root.join("examples"), folder.path().join("examples")).unwrap();
    let log = folder.path().join("log");
    let mut command = program();
    command.current_dir(folder.path()).args(arguments(run));
    let daemon = Process::spawn_logged("rollcall", &mut command, &log).unwrap();
    let mut table = String::new();
    wait_for("every check has a status", || {
        let output = program().env_remove("ROLLCALL_HTTP_ADDR").args(arguments(ls)).output();
        table = String::from_utf8(output.unwrap().stdout).unwrap();
        table.contains("passing") && !table.contains("unknown")
    });
    let log = daemon.log();
    assert_eq!(steady(&table), steady(blocks("text").next().unwrap()), "{log}");

    let mut validate = program();
    let output = validate.current_dir(root).args(["validate", "--strict", "examples/rollcall.yml"]);
    let output = output.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
