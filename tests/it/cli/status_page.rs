//! `rollcall status-page` with a daemon that has access control.

use std::{fs, path::Path};

use serde_json::json;

use super::{ask, run};
use crate::support::daemon::Daemon;

fn start(folder: &Path) -> Daemon {
    let token = |name: &str| {
        fs::write(folder.join(name), format!("the-token-of-{name}")).unwrap();
        json!({"name": name, "role": name, "token_file": folder.join(name)})
    };
    let settings = json!({
        "status_page": {"services": ["shop"]},
        "auth": {
            "roles": {"ops": {"operator": "write"}, "app": {"keys": "write", "services": "write"}},
            "tokens": [token("ops"), token("app")],
        },
    });
    let file = folder.join("rollcall.yml");
    fs::write(&file, settings.to_string()).unwrap();
    Daemon::start(folder, Some(&file))
}

#[test]
fn only_operators_write_messages_and_a_kill_loses_none() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let by = |daemon: &Daemon, who: &str, line: &str| {
        ask(daemon, folder, &format!("status-page {line} --token-file {who}"))
    };
    let daemon = start(folder);
    by(&daemon, "ops", "ls").says(0, "no messages");
    by(&daemon, "ops", "post Slow --kind incident --service shop --text First")
        .says(0, "message 1 is open");
    for line in ["post Forged", "update 1 --text Forged", "resolve 1", "rm 1", "ls"] {
        by(&daemon, "app", line).says(1, "403").says(1, "operator");
    }
    by(&daemon, "ops", "post Upgrade --kind maintenance").says(1, "needs an `end`");
    by(&daemon, "ops", "post Upgrade --kind maintenance --for 2h").says(0, "message 2 is open");
    by(&daemon, "ops", "update 1 --text Second").says(0, "message 1 is open");
    by(&daemon, "ops", "resolve 1 --text Third").says(0, "message 1 is ended");
    by(&daemon, "ops", "rm 2").says(0, "removed");
    drop(daemon);

    let daemon = start(folder);
    let listed = by(&daemon, "ops", "ls");
    assert_eq!(listed.says(0, "1   incident  ended").out.lines().count(), 2);
    by(&daemon, "ops", "ls --json").says(0, "First").says(0, "Second").says(0, "Third");
    by(&daemon, "ops", "rm 2").says(1, "no such message");
    by(&daemon, "ops", "post Again").says(0, "message 3 is open");
    run(folder, "status-page post Late --start tomorrow")
        .says(2, "expected a time with its offset");
}
