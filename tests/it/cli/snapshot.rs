//! `rollcall snapshot`: what is saved comes back, and nothing is lost on the way.

use std::{
    fs,
    os::unix::fs::{MetadataExt as _, chown},
    path::Path,
};

use serde_json::json;

use super::{ask, finish, run};
use crate::support::daemon::{Daemon, program};

fn put(daemon: &Daemon, key: &str, value: &str) {
    assert_eq!(daemon.send("PUT", &format!("/v1/kv/{key}"), value).text(), "true");
}

fn value(daemon: &Daemon, key: &str) -> String {
    daemon.get(&format!("/v1/kv/{key}?raw")).text()
}

/// A running daemon with one key, and its snapshot in `a.snap`.
fn saved(folder: &Path) -> Daemon {
    let daemon = Daemon::start(folder, None);
    put(&daemon, "a", "first");
    ask(&daemon, folder, "snapshot save a.snap")
        .says(0, "saved a.snap: 1 instance, 1 check, 1 key");
    daemon
}

#[test]
fn a_running_daemon_is_saved_and_comes_back_elsewhere() {
    let (here, there) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let daemon = Daemon::start(here.path(), None);
    daemon.register(&json!({ "Name": "job", "Tags": ["blue"], "Check": { "TTL": "1h" } }));
    daemon.register(&json!({ "Name": "idle" }));
    daemon.request("PUT", "/v1/agent/check/pass/service:job?note=done");
    daemon.request("PUT", "/v1/agent/service/maintenance/idle?enable=true&reason=disk");
    let session = daemon.request("PUT", "/v1/session/create").json().unwrap();
    put(&daemon, &format!("lock?acquire={}", session["ID"].as_str().unwrap()), "mine\n");
    let paths =
        ["/v1/kv/?recurse", "/v1/session/list", "/v1/health/service/job", "/v1/health/checks/idle"];
    let before = paths.map(|path| daemon.json(path));
    assert_eq!(before[2][0]["Checks"][1]["Status"], "passing");

    let address = daemon.http.to_string();
    let piped =
        program().args(["snapshot", "save", "-", "--http-addr", &address]).output().unwrap();
    let file = there.path().join("piped");
    fs::write(&file, piped.stdout).unwrap();
    let mut restore = program();
    restore
        .args(["snapshot", "restore", "-", "--data-dir"])
        .arg(there.path().join("rollcall-data"));
    finish(restore.stdin(fs::File::open(file).unwrap()))
        .says(0, "3 instances, 3 checks, 1 key, 1 session");

    let restored = Daemon::start(there.path(), None);
    assert_eq!(paths.map(|path| restored.json(path)), before);
    assert_eq!(restored.request("PUT", "/v1/agent/check/fail/service:job").status, 200);
}

#[test]
fn nothing_is_replaced_without_being_asked() {
    let folder = tempfile::tempdir().unwrap();
    let (folder, restore) = (folder.path(), "snapshot restore a.snap --data-dir rollcall-data");
    let daemon = saved(folder);
    let file = fs::read(folder.join("a.snap")).unwrap();
    assert_eq!(fs::metadata(folder.join("a.snap")).unwrap().mode() & 0o777, 0o600);
    put(&daemon, "a", "second");
    put(&daemon, "b", "later");
    let index = daemon.index("/v1/kv/b");
    ask(&daemon, folder, "snapshot save a.snap").says(1, "a.snap already exists; --force");
    assert_eq!(fs::read(folder.join("a.snap")).unwrap(), file);
    fs::write(folder.join("b.snap"), "old").unwrap();
    ask(&daemon, folder, "snapshot save b.snap --force").says(0, "2 keys");
    run(folder, "snapshot inspect b.snap").says(0, "b.snap is intact: 1 instance, 1 check, 2 keys");

    run(folder, &format!("{restore} --force")).says(1, "a daemon is using rollcall-data");
    drop(daemon);
    run(folder, restore).says(1, "rollcall-data already has data; --force");
    let ran = run(folder, &format!("{restore} --force"));
    let (_, former) = ran.says(0, "restored").out.split_once("the former data is in ").unwrap();

    let daemon = Daemon::start(folder, None);
    assert_eq!((value(&daemon, "a"), daemon.get("/v1/kv/b").status), ("first".to_owned(), 404));
    assert!(daemon.index("/v1/kv/a") > index, "whoever waits for a change reads again");
    put(&daemon, "c", "latest");
    let index = daemon.index("/v1/kv/c");
    drop(daemon);
    // As if a restore had been killed before its last step.
    let data = folder.join("rollcall-data");
    fs::rename(data.join("registry"), data.join("registry.restoring")).unwrap();
    run(folder, &format!("{restore} --force")).says(0, "restored");
    assert!(Daemon::start(folder, None).index("/v1/kv/a") > index);
    let aside = tempfile::tempdir().unwrap();
    fs::rename(folder.join(former.trim()), aside.path().join("rollcall-data")).unwrap();
    assert_eq!(value(&Daemon::start(aside.path(), None), "b"), "later");
}

#[test]
fn a_damaged_snapshot_is_refused_and_a_damaged_registry_replaced() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    drop(saved(folder));
    let file = fs::read(folder.join("a.snap")).unwrap();
    let names = || fs::read_dir(folder.join("rollcall-data")).unwrap().count();
    let before = names();
    for (bad, said) in
        [(&file[..file.len() - 1], "damaged or incomplete"), (b"{}", "not a snapshot")]
    {
        fs::write(folder.join("bad.snap"), bad).unwrap();
        run(folder, "snapshot inspect bad.snap").says(2, said);
        run(folder, "snapshot restore bad.snap --data-dir rollcall-data --force").says(2, said);
    }
    assert_eq!(names(), before);

    for entry in fs::read_dir(folder.join("rollcall-data/registry")).unwrap() {
        fs::write(entry.unwrap().path(), "garbage").unwrap();
    }
    // Only root can give a directory away.
    let is_given = chown(folder.join("rollcall-data"), Some(65_532), Some(65_532)).is_ok();
    run(folder, "snapshot restore a.snap --data-dir rollcall-data --force")
        .says(0, "may have gone back");
    let owner = fs::metadata(folder.join("rollcall-data/registry/closed")).unwrap().uid();
    assert_eq!(owner == 65_532, is_given);
    assert_eq!(value(&Daemon::start(folder, None), "a"), "first");
}
