//! `rollcall lock` with a TTL of seconds, which it has to keep.

#[allow(dead_code, reason = "the integration tests use the rest")]
#[path = "../it/lock/rig.rs"]
mod rig;

use self::rig::{Running, Store};

#[test]
fn a_session_that_is_gone_stops_the_command() {
    let store = Store::start();
    let mut running = Running::start(store.lock("--ttl 3s", &["sh", "-c", "echo up; sleep 600"]));
    assert_eq!(running.line(), "up");
    store.wait_for("it was renewed", |key| key.renewed >= 1);
    store.key.0.lock().unwrap().sessions.clear();
    assert_eq!((running.rest().as_str(), running.code()), ("", Some(75)));
}
