//! The configuration that most tests start from.

use std::{
    fmt::Write as _,
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
};

/// Writes a configuration of one service `web` with one check, `http`, every 200 ms.
pub(crate) fn write_config(folder: &Path, targets: &[(&str, SocketAddr)], more: &str) -> PathBuf {
    let path = folder.join("rollcall.yml");
    let mut text = String::from(
        "services:\n  - name: web\n    checks:\n      - { id: http, http: {}, interval: 200ms, \
         timeout: 150ms, failures_before_critical: 3, allow_fast_interval: true }\n    instances:\n",
    );
    for (id, address) in targets {
        let (host, port) = (address.ip(), address.port());
        writeln!(text, "      - {{ id: {id}, address: {host}, port: {port} }}").unwrap();
    }
    fs::write(&path, text + more).unwrap();
    path
}
