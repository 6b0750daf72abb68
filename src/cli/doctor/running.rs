//! Asks the daemon that runs with this configuration what it cannot see.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use serde::Deserialize;

use rollcall_api::native::{SELF, self_health::BlindSpot};

use super::{Finding, host};
use crate::{cli::client::Client, daemon::config::Settings};

const SUBJECT: &str = "blind spots";

#[derive(Deserialize)]
struct Assessment {
    /// Earlier releases have none.
    #[serde(default)]
    blind_spots: Vec<BlindSpot>,
}

/// Nothing if no daemon is using the data directory.
pub(super) async fn blind_spots(config: &Settings) -> Vec<Finding> {
    if !host::is_in_use(&config.data_dir) {
        return Vec::new();
    }
    let client = Client::of_listener(reachable(config.listen.http), config.tls.is_some());
    let found = match client.json::<Assessment>(SELF).await {
        Ok(assessment) => assessment.blind_spots,
        Err(error) => {
            let help = "give a token or certificates in the variables that `rollcall status` reads";
            let text = format!("cannot ask the running daemon: {error:#}");
            return vec![Finding::warning(SUBJECT, text, help)];
        }
    };
    if found.is_empty() {
        return vec![Finding::ok(SUBJECT, "the running daemon has none".to_owned())];
    }
    let finding = |BlindSpot { text, detail, .. }| Finding {
        help: Some(rollcall_runtime::printable::line(&detail).to_string())
            .filter(|it| !it.is_empty()),
        ..Finding::warning(SUBJECT, text, "")
    };
    found.into_iter().map(finding).collect()
}

/// Where this host reaches a listener.
fn reachable(mut address: SocketAddr) -> SocketAddr {
    match address.ip() {
        ip if !ip.is_unspecified() => {}
        ip if ip.is_ipv4() => address.set_ip(Ipv4Addr::LOCALHOST.into()),
        _ => address.set_ip(Ipv6Addr::LOCALHOST.into()),
    }
    address
}
