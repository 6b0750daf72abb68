//! The configuration that most tests start from.

use std::{
    fmt::Write as _,
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
};

use crate::support::{daemon::Daemon, wait::wait_for};

/// Writes a configuration of one service `web` with one check, `http`, every 200 ms. Only a
/// target that hangs meets its timeout.
pub(crate) fn write_config(folder: &Path, targets: &[(&str, SocketAddr)], more: &str) -> PathBuf {
    let path = folder.join("rollcall.yml");
    let mut text = String::from(
        "services:\n  - name: web\n    checks:\n      - { id: http, http: {}, interval: 200ms, \
         timeout: 1m, failures_before_critical: 3, allow_fast_interval: true }\n    instances:\n",
    );
    for (id, address) in targets {
        let (host, port) = (address.ip(), address.port());
        writeln!(text, "      - {{ id: {id}, address: {host}, port: {port} }}").unwrap();
    }
    fs::write(&path, text + more).unwrap();
    path
}

/// Writes a configuration of so many instances, all at one address, of which every single failure
/// is critical.
pub(crate) fn write_strict(
    folder: &Path,
    address: SocketAddr,
    instances: usize,
    more: &str,
) -> PathBuf {
    let mut text = String::from(
        "services:\n- name: web\n  checks:\n  - { id: http, http: {}, interval: 1s, timeout: 1m, \
         failures_before_warning: 1, failures_before_critical: 1 }\n  instances:\n",
    );
    let (host, port) = (address.ip(), address.port());
    for id in 0..instances {
        writeln!(text, "  - {{ id: web-{id}, address: {host}, port: {port} }}").unwrap();
    }
    let path = folder.join("rollcall.yml");
    fs::write(&path, text + more).unwrap();
    path
}

/// The transitions from passing to critical.
pub(crate) fn critical(daemon: &Daemon) -> Vec<String> {
    let mut lost = daemon.transitions();
    lost.retain(|line| line.contains("passing critical"));
    lost
}

pub(crate) fn all_pass(daemon: &Daemon, instances: usize) {
    wait_for("all are passing", || daemon.transitions().len() == instances);
    assert_eq!(critical(daemon), [""; 0]);
}

/// Gives the check of such a configuration a timeout that a test can wait for.
#[allow(dead_code, reason = "only `tests/timed` may rely on a short timeout")]
pub(crate) fn shorten_timeout(config: &Path, timeout: &str) {
    let text = fs::read_to_string(config).unwrap();
    fs::write(config, text.replace("timeout: 1m", &format!("timeout: {timeout}"))).unwrap();
}
