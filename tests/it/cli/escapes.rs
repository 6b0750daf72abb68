//! No control character that a client has written reaches a terminal.

use std::{fs, path::Path, process::Command};

use serde_json::json;

use super::{ask, finish};
use crate::support::{
    daemon::{BINARY, Daemon, program},
    process::Process,
    wait::wait_for,
};

/// A title, a bell, hidden text, a forged line, and the one-byte form of "clear the screen".
const TEXT: &str = "\u{1b}]0;title\u{7}\u{1b}[8m\r\nforged\u{9b}2J\u{7f}";

/// The output of a command line on a terminal, without colours of our own.
fn on_terminal(daemon: &Daemon, line: &str) -> String {
    let line = format!("'{BINARY}' {line} --http-addr {}", daemon.http);
    let mut script = Command::new("script");
    script.env("NO_COLOR", "1").env("SHELL", "/bin/sh").args(["-qc", &line, "/dev/null"]);
    finish(&mut script).out.replace("\r\n", "\n")
}

#[track_caller]
fn assert_harmless(what: &str, output: &str) {
    assert!(output.contains(r"]0;title"), "{what} does not show the text: {output:?}");
    assert!(!output.contains(|c: char| c.is_control() && c != '\n'), "{what}: {output:?}");
}

#[test]
fn what_clients_have_written_is_shown_as_text() {
    if !rollcall_testing::is_installed(&["script"]) {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let daemon = Daemon::start(folder.path(), None);
    let encoded: String = url::form_urlencoded::byte_serialize(TEXT.as_bytes()).collect();
    daemon.register(&json!({ "Name": "job", "Check": { "TTL": "1h", "Status": "passing" } }));
    daemon.request("PUT", &format!("/v1/agent/check/fail/service:job?note={encoded}"));
    // This is no address, so nothing is sent.
    daemon.register(&json!({ "Name": "odd", "Check": { "TCP": TEXT, "Interval": "1s" } }));
    daemon.send("PUT", &format!("/v1/kv/{encoded}"), "");
    daemon.send("PUT", "/v1/kv/a", TEXT);
    wait_for("both are critical", || {
        daemon.transitions().iter().filter(|line| line.contains("critical")).count() == 2
    });

    let lines = ["ls", "explain job", "explain odd", "probe --check odd", "kv ls"];
    for line in lines.into_iter().chain(["kv get a --detailed"]) {
        let shown = on_terminal(&daemon, line);
        assert_harmless(line, &shown);
        assert!(!shown.contains("\nforged"), "{line}: {shown}");
    }
    for line in lines {
        assert_harmless(line, &ask(&daemon, folder.path(), &format!("{line} --json")).out);
    }
    for line in ["kv get a", "kv get a --raw"] {
        assert_harmless(line, &on_terminal(&daemon, line));
    }
    for flags in [&["--past"][..], &["--past", "--json"]] {
        let log = folder.path().join(flags.concat());
        let mut watch = program();
        watch.args(["watch", "job", "--http-addr", &daemon.http.to_string()]).args(flags);
        let _watch = Process::spawn_logged("watch", &mut watch, &log).unwrap();
        wait_for("it is shown", || fs::read_to_string(&log).unwrap().contains("forged"));
        assert_harmless("watch", &fs::read_to_string(&log).unwrap());
    }
    assert_harmless("the log", &daemon.process.log());
    assert_harmless("an error", &ask(&daemon, folder.path(), &format!("kv put a @{TEXT}")).err);

    // Programs get the data as it is.
    assert_eq!(ask(&daemon, Path::new("."), "kv get a --raw").out, TEXT);
    let keys = ask(&daemon, Path::new("."), "kv ls --json").out;
    assert_eq!(serde_json::from_str::<[String; 2]>(&keys).unwrap(), [TEXT, "a"]);
}
