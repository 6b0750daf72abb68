//! A network namespace for a single test. The tests in `tests/` include this file too.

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
pub(crate) fn in_own_network() -> bool {
    let namespace = fs::read_link("/proc/self/ns/net").unwrap_or_default();
    if let Some(left) = env::var_os(LEFT) {
        assert_ne!(namespace, left, "the test is still in the namespace that it should have left");
        return true;
    }
    let thread = thread::current();
    let test = thread.name().expect("the thread of a test has its name");
    let trial = Command::new(NETNS).arg("true").output().expect(NETNS);
    if !trial.status.success() {
        let why = String::from_utf8_lossy(&trial.stderr);
        // Unlike `eprintln!`, this is not captured by the test harness.
        writeln!(io::stderr(), "NOT TESTED: {test} needs a network namespace: {}", why.trim())
            .expect("standard error can be written");
        return false;
    }
    // A test that prints its progress is run with `--nocapture`, and can take minutes.
    let is_shown = env::args().any(|word| word == "--nocapture" || word == "--no-capture");
    let mut command = Command::new(NETNS);
    command.arg(env::current_exe().expect("the test program has a path"));
    command.args(["--exact", test]).env(LEFT, namespace).stdin(Stdio::null());
    if is_shown {
        command.arg("--nocapture").stdout(Stdio::inherit()).stderr(Stdio::inherit());
    }
    let output = command.output().expect(NETNS);
    let said = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && (is_shown || said.contains(" 1 passed;")), "{said}");
    false
}
