//! `rollcall lock`: the program and the processes it starts, against a daemon made by the test that
//! keeps one key.

mod rig;

use rustix::process::Signal;
use tokio::time::Instant;

use self::rig::{PATIENCE, Running, Store};

#[test]
fn a_command_runs_under_the_lock_and_its_exit_code_is_ours() {
    let store = Store::start();
    let script = "echo $ROLLCALL_LOCK_KEY $ROLLCALL_LOCK_SESSION $ROLLCALL_LOCK_INDEX; exit 7";
    let output = store.lock("", &["sh", "-c", script]).output().unwrap();
    assert_eq!(output.status.code(), Some(7), "{output:?}");
    assert_eq!(String::from_utf8(output.stdout).unwrap(), "web s-1 11\n");
    assert_eq!(String::from_utf8(output.stderr).unwrap(), "");
    let key = store.key.0.lock().unwrap();
    assert_eq!((&key.holder, key.sessions.len()), (&None, 0));
}

#[test]
fn a_command_that_cannot_be_run_is_named() {
    let store = Store::start();
    for (command, code) in [("/does/not/exist", 127), ("/etc/passwd", 126)] {
        let output = store.lock("", &[command]).output().unwrap();
        assert_eq!(output.status.code(), Some(code));
        let said = String::from_utf8(output.stderr).unwrap();
        assert!(said.starts_with(&format!("rollcall: cannot run {command}: ")), "{said}");
    }
    assert_eq!(store.holder(), None);
}

#[test]
fn a_lock_that_is_not_free_is_not_waited_for_longer_than_asked() {
    let store = Store::start();
    store.hold(Some("somebody"));
    for options in ["--no-wait", "--timeout 200ms"] {
        let output = store.lock(options, &["echo", "ran"]).output().unwrap();
        assert_eq!(output.status.code(), Some(69));
        assert!(output.stdout.is_empty());
        let said = String::from_utf8(output.stderr).unwrap();
        assert_eq!(said, "rollcall: cannot acquire \"web\": it is held by session somebody\n");
    }
    assert!(store.key.0.lock().unwrap().sessions.is_empty());
}

#[test]
fn who_waits_gets_the_lock_when_it_is_free() {
    let store = Store::start();
    store.hold(Some("somebody"));
    let mut waiting = Running::start(store.lock("", &["echo", "ran"]));
    store.wait_for("it has a session", |key| key.created == 1);
    store.hold(None);
    assert_eq!((waiting.rest().as_str(), waiting.code()), ("ran\n", Some(0)));
}

#[test]
fn signals_are_passed_on_and_end_the_waiting() {
    let store = Store::start();
    let script = "trap 'echo hup' HUP; trap 'echo term; exit 3' TERM; echo up; \
                  while :; do sleep 0.02; done";
    let mut running = Running::start(store.lock("", &["sh", "-c", script]));
    assert_eq!(running.line(), "up");
    running.signal(Signal::HUP);
    assert_eq!(running.line(), "hup");
    running.signal(Signal::TSTP);
    running.signal(Signal::TERM);
    assert_eq!(running.line(), "term");
    assert_eq!((running.code(), store.holder()), (Some(3), None));

    store.hold(Some("somebody"));
    let mut waiting = Running::start(store.lock("", &["echo", "ran"]));
    store.wait_for("it has a session", |key| key.sessions.len() == 1);
    waiting.signal(Signal::INT);
    assert_eq!((waiting.rest().as_str(), waiting.code()), ("", Some(130)));
}

#[test]
fn a_command_that_has_lost_its_lock_is_stopped_with_all_it_has_started() {
    let store = Store::start();
    let script = "trap '' TERM; sleep 600 & echo up; while :; do sleep 0.02; done";
    let options = "--shutdown-grace 300ms";
    let mut running = Running::start(store.lock(options, &["sh", "-c", script]));
    assert_eq!(running.line(), "up");
    store.hold(Some("somebody"));
    // The pipe is closed when the last of them is gone.
    assert_eq!((running.rest().as_str(), running.code()), ("", Some(75)));
    assert_eq!(store.holder().as_deref(), Some("somebody"));
}

#[cfg(target_os = "linux")]
#[test]
fn a_command_does_not_outlive_the_holder_of_its_lock() {
    let store = Store::start();
    let mut running = Running::start(store.lock("", &["sh", "-c", "echo $$; exec sleep 90"]));
    let command: u32 = running.line().parse().unwrap();
    let start = Instant::now();
    running.signal(Signal::KILL);
    assert_eq!(running.rest(), "");
    assert!(start.elapsed() < PATIENCE, "{command} is still there");
}
