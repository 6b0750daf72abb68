//! The daemon of these tests: on a data directory, and without limits that the writers would meet.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use crate::support::{
    daemon::{Daemon, Launcher, QUIET, UNTHROTTLED},
    http::Client,
    wait::TIMEOUT,
};

/// Starts the daemon and waits until it is ready.
pub(crate) fn start(launcher: Launcher, data: &Path) -> Daemon {
    let launcher = launcher.config(&config()).data_dir(data).inspect_log(keep_if_alarming);
    let mut daemon = launcher.listening().unwrap();
    // Often, so that the writers begin the moment it is ready.
    daemon.wait_for_ok("/-/ready", Duration::from_millis(2)).unwrap();
    daemon
}

pub(crate) fn connect(daemon: &Daemon) -> Client {
    Client::connect(daemon.http, TIMEOUT).unwrap()
}

fn keep_if_alarming(log: &str) {
    if log.contains("panicked") || log.contains("damaged") {
        fs::write(std::env::temp_dir().join("rollcall-crash.log"), log).unwrap();
    }
}

fn config() -> PathBuf {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join("crash.yml");
    let text = [QUIET, UNTHROTTLED].concat();
    if fs::read_to_string(&path).ok().as_ref() != Some(&text) {
        fs::write(&path, text).unwrap();
    }
    path
}
