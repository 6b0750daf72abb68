//! The gRPC registry service and the crate `rollcall-client`, with real daemons.
//!
//! The tests block their own thread, while the runtime's workers run the clients.

mod access;
mod balancing;
mod examples;
mod fallback;
mod proxy;
mod stage;
mod streams;

use std::{net::SocketAddr, path::Path, time::Duration};

use rollcall_client::{
    Channel, Client, Discovery, Error, Listing, Service, Source,
    proto::{self, registry_client::RegistryClient},
};
use serde_json::{Value, json};
use tempfile::tempdir;
use tonic::{Code, Streaming, transport};

use self::proxy::Proxy;
use crate::support::{
    daemon::{Addresses, Daemon, Launcher},
    wait::{TIMEOUT, wait_for},
};

fn url(address: SocketAddr) -> String {
    format!("http://{address}")
}

/// An address whose port no connection of another test can take while nothing listens on it.
fn own_address(last: u8) -> SocketAddr {
    std::net::TcpListener::bind(SocketAddr::from(([127, 0, 40, last], 0)))
        .and_then(|listener| listener.local_addr())
        .unwrap()
}

/// A daemon whose gRPC port is the same each time.
fn daemon_at(folder: &Path, grpc: SocketAddr) -> Daemon {
    let launcher = Launcher::new().current_dir(folder).args(["--log-format", "json"]);
    launcher.listen(Addresses { grpc, ..Addresses::ANY }).ready()
}

fn put(daemon: &Daemon, path: &str, body: &Value) {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let response = daemon.send("PUT", path, &body);
    assert_eq!(response.status, 200, "{path}: {}", response.text());
}

/// The statuses of a service's checks.
fn statuses(daemon: &Daemon, service: &str) -> Vec<String> {
    let checks = daemon.json(&format!("/v1/health/checks/{service}"));
    let status = |check: &Value| check["Status"].as_str().unwrap().to_owned();
    checks.as_array().unwrap().iter().map(status).collect()
}

/// Registers an instance of `web` without checks.
fn web(daemon: &Daemon, port: u16) {
    daemon.register(
        &json!({"Name": "web", "ID": format!("web-{port}"), "Address": "127.0.0.1", "Port": port}),
    );
}

fn ports(discovery: &Discovery) -> Vec<u16> {
    let mut ports: Vec<_> = discovery.instances().iter().map(|one| one.port).collect();
    ports.sort_unstable();
    ports
}

async fn raw(address: SocketAddr) -> RegistryClient<transport::Channel> {
    let endpoint = transport::Channel::from_shared(url(address)).unwrap();
    RegistryClient::new(endpoint.connect().await.unwrap())
}

async fn next<T>(messages: &mut Streaming<T>) -> Result<T, Code> {
    let message = tokio::time::timeout(TIMEOUT, messages.message()).await.expect("a message");
    message.map_err(|status| status.code())?.ok_or(Code::Ok)
}
