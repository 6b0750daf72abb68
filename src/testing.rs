//! A network namespace for a single test, and notices of what a test has to skip. The tests in
//! `tests/` include this file too.

#![allow(dead_code, reason = "each test program uses a part of this")]

use std::{
    env, fs,
    io::{self, Write as _},
    process::{Command, Stdio},
    thread,
};

const NETNS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/netns.sh");

/// Set for the process that runs a test in its namespace. It names the namespace that was left.
const LEFT: &str = "ROLLCALL_TEST_LEFT_NETNS";

/// Gives a test a network namespace of its own, with only loopback. Begin the test with:
///
/// ```text
/// if !in_own_network() {
///     return;
/// }
/// ```
///
/// It runs the calling test again in a process of its own, where it returns `true`. In the first
/// process it panics if that run fails, and returns `false` otherwise. On a machine that allows no
/// namespace the test is skipped, with a notice.
#[must_use]
#[allow(clippy::print_stdout, reason = "it passes the output of a test on")]
pub(crate) fn in_own_network() -> bool {
    let namespace = fs::read_link("/proc/self/ns/net").unwrap_or_default();
    if let Some(left) = env::var_os(LEFT) {
        assert_ne!(namespace, left, "the test is still in the namespace that it should have left");
        return true;
    }
    let trial = Command::new(NETNS).arg("true").output().expect(NETNS);
    if !trial.status.success() {
        let why = String::from_utf8_lossy(&trial.stderr);
        not_tested(&format!("needs a network namespace: {}", why.trim()));
        return false;
    }
    let mut command = Command::new(NETNS);
    command.arg(env::current_exe().expect("the test program has a path"));
    command.args(["--exact", &test_name()]).env(LEFT, namespace);
    // Notices of skips go to standard error.
    command.stdin(Stdio::null()).stderr(Stdio::inherit());
    // A test that prints its progress is run with `--nocapture`, and can take minutes.
    let is_shown = env::args().any(|word| word == "--nocapture" || word == "--no-capture");
    if is_shown {
        command.arg("--nocapture").stdout(Stdio::inherit());
    } else {
        command.arg("--show-output");
    }
    let output = command.output().expect(NETNS);
    let said = String::from_utf8_lossy(&output.stdout);
    // Indented, so that its summary is not taken for that of this process.
    said.lines().filter(|line| !line.is_empty()).for_each(|line| println!("  {line}"));
    assert!(output.status.success() && (is_shown || said.contains(" 1 passed;")), "see above");
    false
}

/// Tells that the test skips something that this machine does not allow.
pub(crate) fn not_tested(reason: &str) {
    notice("NOT TESTED", reason);
}

/// Tells that the test skips something for want of a program that `tests/run.sh` installs.
pub(crate) fn not_installed(reason: &str) {
    notice("NOT INSTALLED", reason);
}

/// Writes a line for the summary of `tests/run.sh`. The harness would swallow that of `eprintln!`.
fn notice(kind: &str, reason: &str) {
    let line = format!("{kind}: {}: {reason}\n", test_name());
    io::stderr().write_all(line.as_bytes()).expect("standard error can be written");
}

fn test_name() -> String {
    thread::current().name().expect("the thread of a test has its name").to_owned()
}
