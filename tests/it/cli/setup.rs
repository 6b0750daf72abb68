//! `rollcall init`, `reload`, `completions` and `man`.

use std::{fs, process::Command};

use super::{ask, finish, run};
use crate::support::daemon::Daemon;

#[test]
fn init_writes_a_valid_file_whose_examples_are_valid_too() {
    let folder = tempfile::tempdir().unwrap();
    let (folder, file) = (folder.path(), folder.path().join("rollcall.yml"));
    run(folder, "init").says(0, "rollcall run --config rollcall.yml");
    run(folder, "validate --strict rollcall.yml").says(0, "1 service");
    let written = fs::read_to_string(&file).unwrap();
    let examples = regex::Regex::new("(?m)^( *)# ").unwrap().replace_all(&written, "$1");
    fs::create_dir(folder.join("consul.d")).unwrap();
    fs::write(
        folder.join("consul.d/a.json"),
        r#"{"service": {"name": "a", "check": {"ttl": "1h"}}}"#,
    )
    .unwrap();
    fs::write(&file, examples.replace("/etc/consul.d", "consul.d")).unwrap();
    run(folder, "validate --strict rollcall.yml").says(0, "5 services");

    run(folder, "init").says(1, "rollcall.yml already exists; --force replaces it");
    assert_ne!(fs::read_to_string(&file).unwrap(), written);
    run(folder, "init --force").says(0, "wrote");
    assert_eq!(fs::read_to_string(&file).unwrap(), run(folder, "init -").out);
    run(folder, "init consul.d --force").says(1, "consul.d is not a regular file");
}

#[test]
fn reload_reports_what_has_changed_or_what_is_wrong() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("rollcall.yml");
    fs::write(&file, "").unwrap();
    let daemon = Daemon::start(folder.path(), Some(&file));
    fs::write(&file, "services: [{ name: a, instances: [{ address: 127.0.0.1, port: 1 }] }]")
        .unwrap();
    ask(&daemon, folder.path(), "reload").says(0, "instances registered: 1,");
    fs::write(&file, "servces: []").unwrap();
    ask(&daemon, folder.path(), "reload").says(1, "the reload failed").says(1, "servces");
    assert_eq!(daemon.json("/v1/rollcall/services")[0]["name"], "a");
}

#[test]
fn bash_completes_commands_and_options() {
    if !rollcall_testing::is_installed(&["bash"]) {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    for shell in ["bash", "zsh", "fish"] {
        let ran = run(folder.path(), &format!("completions {shell}"));
        fs::write(folder.path().join(shell), &ran.says(0, "snapshot").out).unwrap();
    }
    for (words, expected) in [("loc", "lock\n"), ("snapshot restore --d", "--data-dir\n")] {
        let script = format!(
            "source ./bash; COMP_WORDS=(rollcall {words}); COMP_CWORD=$((${{#COMP_WORDS[@]}} - 1))
             _rollcall rollcall \"${{COMP_WORDS[-1]}}\" \"${{COMP_WORDS[-2]}}\"; echo \"${{COMPREPLY[@]}}\""
        );
        let ran = finish(Command::new("bash").args(["-c", &script]).current_dir(&folder));
        assert_eq!(ran.out, expected, "{}", ran.err);
    }
}

#[test]
fn every_command_has_a_manual_page() {
    let folder = tempfile::tempdir().unwrap();
    run(folder.path(), "man --dir man1").says(0, "");
    let page = |name: &str| fs::read_to_string(folder.path().join("man1").join(name));
    assert_eq!(page("rollcall.1").unwrap(), run(folder.path(), "man").out);
    assert!(page("rollcall.1").unwrap().contains(r"rollcall\-doctor(1)"));
    assert!(page("rollcall-snapshot-restore.1").unwrap().contains(r"\-\-data\-dir"));
    assert!(page("rollcall-lock-exec.1").is_err());
}
