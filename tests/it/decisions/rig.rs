//! The commands that ask a daemon for a decision, and the response of a broken server.

use std::process::Output;

use serde_json::Value;

use crate::support::daemon::{Daemon, program};

pub(crate) const BROKEN: &[u8] =
    b"HTTP/1.1 500 So\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";

/// Runs a command line, whose words have no spaces, against a daemon.
pub(crate) fn run(daemon: &Daemon, line: &str) -> Output {
    let address = daemon.http.to_string();
    program().args(line.split(' ')).args(["--http-addr", &address]).output().unwrap()
}

pub(crate) fn code_and_text(output: &Output) -> (Option<i32>, String) {
    (output.status.code(), String::from_utf8([&*output.stdout, &*output.stderr].concat()).unwrap())
}

pub(crate) fn json_of(daemon: &Daemon, line: &str) -> Value {
    let output = run(daemon, &format!("{line} --json"));
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"))
}

pub(crate) fn gate(version: &str, more: &str) -> String {
    format!("gate --service web --baseline version=old --canary version={version} {more}")
}
