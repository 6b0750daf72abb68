//! What a first user runs into.

use std::fs;

use regex::Regex;

use super::{ask, run};
use crate::support::daemon::{Daemon, Launcher};

#[test]
fn a_file_that_is_not_read_is_named() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let doctor = "doctor --offline --http 127.0.0.1:0 --grpc 127.0.0.1:0 --dns off";
    assert!(!run(folder, doctor).says(0, "can start").out.contains("not read"));
    run(folder, "init").says(0, "wrote");
    run(folder, &format!("{doctor} --strict"))
        .says(0, "rollcall.yml in the working directory is not read")
        .says(0, "add `--config rollcall.yml`");
    let given = run(folder, &format!("{doctor} --config rollcall.yml"));
    assert!(!given.says(0, "can start").out.contains("not read"));
    let log = Daemon::start(folder, None).process.log();
    assert!(log.contains("start with `--config rollcall.yml`"), "{log}");
}

#[test]
fn the_help_has_every_command_once_in_the_order_of_tasks() {
    let folder = tempfile::tempdir().unwrap();
    let help = run(folder.path(), "--help");
    help.says(0, "\nCommands:\n               SET UP AND RUN\n  init ");
    help.says(0, " HANDLE OUTAGES\n  incidents ");
    let places = ["run", "ls", "notify", "register", "kv", "members", "schema"]
        .map(|name| help.out.find(&format!("\n  {name} ")).unwrap());
    assert!(places.is_sorted(), "{}", help.out);
    help.says(0, "\n\nOptions:\n  -h, --help");
    assert!(!help.out.contains('\u{1b}'), "a pipe gets no colours");
    let names = |pattern: &str, text: &str| {
        let pattern = Regex::new(pattern).unwrap();
        let mut all: Vec<_> =
            pattern.captures_iter(text).map(|it| it[1].replace('\\', "")).collect();
        all.retain(|name| name != "help");
        all.sort();
        all
    };
    let all = names(r"rollcall\\-(\S+)\(1\)", &run(folder.path(), "man").out);
    assert!(all.len() > 30, "{all:?}");
    assert_eq!(names(r"(?m)^  ([a-z]\S*)", &help.out), all);
    run(folder.path(), "help kv").says(0, "Commands:\n  get");
    let own = run(folder.path(), "incidents --help").out;
    let places = ["--note", "--json", "Reaching the daemon:", "--http-addr"];
    assert!(places.map(|text| own.find(text).unwrap()).is_sorted(), "{own}");
}

#[test]
fn a_probe_of_a_url_says_that_the_daemons_authorities_have_no_effect() {
    let folder = tempfile::tempdir().unwrap();
    let line = format!("probe --ca-file ca.pem https://{}/", rollcall_testing::closed_port());
    run(folder.path(), &line).says(2, "has no effect here; for the target, use --ca");
}

#[test]
fn a_key_at_the_wrong_level_is_told_its_place() {
    let folder = tempfile::tempdir().unwrap();
    let check = |keys: &str| format!("services: [{{ name: a, checks: [{{ {keys} }}] }}]");
    for (file, advice) in [
        (check("http: 'http://a/', expected_status: 200"), "put it under `http`\n"),
        (check("grpc: {}, tls: {}"), "put it under `grpc`\n"),
        (check("http: { url: 'http://a/', interval: 5s }"), "move it out of `http`, one level up"),
        (
            "services: [{ name: a, interval: 5s }]".into(),
            "put it under `check_defaults` or `checks`",
        ),
        ("services: [{ name: a, data_dir: b }]".into(), "move it out of `services`"),
        ("logo_file: a.png".into(), "put it under `status_page`\n"),
    ] {
        fs::write(folder.path().join("a.yml"), &file).unwrap();
        let ran = run(folder.path(), "validate a.yml");
        assert!(!ran.says(2, advice).err.contains("valid keys"), "{}", ran.err);
    }
    fs::write(folder.path().join("a.yml"), check("http: 'http://a/', colour: red")).unwrap();
    run(folder.path(), "validate a.yml").says(2, "valid keys");
}

#[test]
fn urls_of_one_host_are_listed_with_their_paths() {
    let folder = tempfile::tempdir().unwrap();
    let urls = [":1", ":1/health", ":1/api?v=2", ":2/alone"];
    let launcher = Launcher::new().args(urls.map(|rest| format!("http://127.0.0.1{rest}")));
    let daemon = Daemon::start_by(launcher, folder.path(), None);
    let listed = ask(&daemon, folder.path(), "ls");
    for cell in ["  http /  ", "  http-2 /health  ", "  http-3 /api?v=2  "] {
        listed.says(0, cell);
    }
    assert!(!listed.out.contains("http /alone"), "{}", listed.out);
}
