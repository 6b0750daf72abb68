//! The configuration of the daemon.

use std::net::SocketAddr;

use crate::{Failure, support::daemon::Daemon};

/// Starts a daemon with `config` appended to the settings that all trials share.
pub(crate) fn start(config: &str) -> Result<Daemon, Failure> {
    Daemon::temporary(&format!("metrics: {{ per_target: state }}\n{config}"))
}

/// Configures one service for each list of instances.
pub(crate) fn services(
    check: &str,
    services: impl IntoIterator<Item = (String, Vec<(String, SocketAddr)>)>,
) -> String {
    let one = |(name, instances): (String, Vec<(String, SocketAddr)>)| {
        let instances = instances.into_iter().map(|(id, at)| {
            format!("  - {{ id: {id}, address: {}, port: {} }}\n", at.ip(), at.port())
        });
        let instances: Vec<_> = instances.collect();
        let check = format!("{{ http: {{ path: /health }}, {check} }}");
        format!("- name: {name}\n  checks: [{check}]\n  instances:\n{}", instances.concat())
    };
    let services: Vec<_> = services.into_iter().map(one).collect();
    format!("services:\n{}", services.concat())
}
