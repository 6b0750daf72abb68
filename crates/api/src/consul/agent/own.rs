//! The agent itself: its identity, version and metrics, and its members.

use std::{net::SocketAddr, sync::Arc};

use axum::response::Response;
use http::{HeaderMap, header};
use serde_json::{Value, json};

use rollcall_agent::{CONSUL_VERSION, SERVER_PORT};
use rollcall_model::clock;
use rollcall_runtime::build;
use rollcall_store::row::Node;

use super::members::{SERF_PORT, member};
use crate::{
    auth::{
        Resource,
        rule::{ANY_ROLE, PUBLIC, READ_METRICS, READ_OPERATOR, READ_OWN_NODE},
    },
    consul::{
        codec::{filter_of, json},
        coordinate,
        filter::field,
    },
    error::ApiResult,
    exposition,
    request::ApiRequest,
    route::{Routes, get},
    state::App,
};

/// Consul's build date, which has no equivalent here. Clients only need it to be a valid time.
const BUILD_DATE: &str = "1970-01-01T00:00:00Z";

pub(super) fn routes() -> Routes {
    Routes::new()
        .route("/v1/agent/self", get(READ_OWN_NODE, own))
        .route("/v1/agent/members", get(READ_OWN_NODE, members))
        .route("/v1/agent/metrics", get(READ_METRICS, metrics))
        .route("/v1/agent/version", get(ANY_ROLE, version))
        .route("/v1/agent/host", get(READ_OPERATOR, host))
        .route("/v1/status/leader", get(PUBLIC, leader))
        .route("/v1/status/peers", get(PUBLIC, peers))
}

/// `ip:port` of the leader, which is this node.
pub(in crate::consul) fn leader_address(app: &App) -> String {
    SocketAddr::new(app.view.node_address, SERVER_PORT).to_string()
}

/// The same, or nothing while this daemon cannot act as the leader.
fn known_leader(app: &App) -> String {
    if app.view.is_leader() { leader_address(app) } else { String::new() }
}

/// Our node's row.
pub(in crate::consul) fn own_node(app: &App) -> Arc<Node> {
    let node = app.view.store.read().node(&app.view.node_name).cloned();
    node.unwrap_or_default()
}

async fn leader(asked: ApiRequest) -> ApiResult {
    asked.params.validate_read()?;
    Ok(json(&asked.params, &known_leader(&asked.app)))
}

async fn peers(asked: ApiRequest) -> ApiResult {
    asked.params.validate_read()?;
    Ok(json(&asked.params, &[leader_address(&asked.app)]))
}

async fn members(asked: ApiRequest) -> ApiResult {
    let app = &*asked.app;
    let filter = filter_of(&asked.params, field::MEMBER)?;
    let mut members = match &app.view.cluster {
        Some(cluster) => super::members::all(cluster, app.datacenter()),
        None => vec![member(&own_node(app), app.datacenter())],
    };
    let name = |member: &Value| member["Name"].as_str().unwrap_or_default().to_owned();
    members.retain(|member| asked.caller.reads(Resource::Nodes, &name(member)));
    if asked.params.get("wan").is_some_and(|wan| !wan.is_empty()) {
        for member in &mut members {
            member["Name"] = json!(format!("{}.{}", name(member), app.datacenter()));
            member["Port"] = json!(8302);
        }
    }
    members.retain(|member| filter.matches(member));
    Ok(json(&asked.params, &members))
}

async fn own(asked: ApiRequest) -> Response {
    let app = &*asked.app;
    let node = own_node(app);
    let own = json!({
        "Config": {
            "Datacenter": app.datacenter(),
            "PrimaryDatacenter": app.datacenter(),
            "NodeName": &*node.name,
            "NodeID": &*node.id,
            "Revision": build::REVISION,
            "Server": true,
            "Version": CONSUL_VERSION,
            "BuildDate": BUILD_DATE,
        },
        "DebugConfig": debug_config(app, &node),
        "Coord": coordinate::own(app),
        "Member": match &app.view.cluster {
            Some(cluster) => super::members::own(cluster, app.datacenter()),
            None => member(&node, app.datacenter()),
        },
        "Stats": stats(app),
        "Meta": node.meta.clone().unwrap_or_default(),
        "xDS": {},
    });
    json(&asked.params, &own)
}

/// The settings that clients read: Nomad the ports and addresses, others the address to join.
fn debug_config(app: &App, node: &Node) -> Value {
    let listeners = app.view.listeners.as_ref();
    let http = |tls| listeners.filter(|all| all.http_has_tls == tls).map(|all| all.http);
    let grpc = |tls| listeners.filter(|all| all.grpc_has_tls == tls).map(|all| all.grpc);
    let dns = listeners.and_then(|all| all.dns);
    // Consul's number for a listener that is off.
    let port = |address: Option<SocketAddr>| address.map_or(-1, |at| i32::from(at.port()));
    let urls = dns.iter().flat_map(|dns| [format!("tcp://{dns}"), format!("udp://{dns}")]);
    json!({
        "ConnectEnabled": false,
        "DNSAddrs": urls.collect::<Vec<_>>(),
        "DNSPort": port(dns),
        "EnableDebug": false,
        "GRPCPort": port(grpc(false)),
        "GRPCTLSPort": port(grpc(true)),
        "HTTPPort": port(http(false)),
        "HTTPSPort": port(http(true)),
        "SerfAdvertiseAddrLAN": format!("tcp://{}:{SERF_PORT}", node.address),
    })
}

fn stats(app: &App) -> Value {
    let (mut services, mut monitors, mut ttls, mut checks) = (0_usize, 0_usize, 0_usize, 0_usize);
    {
        let tables = app.view.store.read();
        let local = tables.each_instance_on(&app.view.node_name);
        services += local.filter(|row| row.origin.is_local()).count();
        let local = tables.each_check_on(&app.view.node_name).filter(|row| row.origin.is_local());
        for check in local {
            checks += 1;
            ttls += usize::from(*check.kind == *"ttl");
            monitors += usize::from(*check.kind != *"ttl" && !check.run.is_empty());
        }
    }
    json!({
        "agent": {
            "check_monitors": monitors.to_string(),
            "check_ttls": ttls.to_string(),
            "checks": checks.to_string(),
            "services": services.to_string(),
        },
        "build": {
            "version": CONSUL_VERSION,
            "revision": build::REVISION,
            "prerelease": "",
            "version_metadata": "",
        },
        "consul": {
            "bootstrap": "true",
            "known_datacenters": app.view.datacenters.names().len().to_string(),
            "leader": app.view.is_leader().to_string(),
            "leader_addr": known_leader(app),
            "server": "true",
        },
        "raft": { "state": if app.view.is_leader() { "Leader" } else { "Candidate" } },
        "runtime": { "os": std::env::consts::OS, "arch": std::env::consts::ARCH },
        "serf_lan": { "members": "1" },
        "serf_wan": { "members": "1" },
    })
}

async fn version(asked: ApiRequest) -> Response {
    let version = json!({
        "SHA": build::REVISION,
        "BuildDate": BUILD_DATE,
        "HumanVersion": CONSUL_VERSION,
        "FIPS": "",
    });
    json(&asked.params, &version)
}

async fn host(asked: ApiRequest) -> Response {
    let host = json!({
        "Memory": {},
        "CPU": [],
        "Host": {
            "hostname": &*asked.app.view.node_name,
            "os": std::env::consts::OS,
            "kernelArch": std::env::consts::ARCH,
        },
        "Disk": {},
        "CollectionTime": clock::now().millis().saturating_mul(1_000_000),
        "Errors": null,
    });
    json(&asked.params, &host)
}

/// The daemon's metrics: all of them in Prometheus's format, only a few counts in Consul's.
async fn metrics(asked: ApiRequest, headers: HeaderMap) -> Response {
    let accept = headers.get(header::ACCEPT).and_then(|accept| accept.to_str().ok());
    let wants_text = |accept: &str| {
        accept.contains("application/openmetrics-text") || accept.contains("text/plain; version=")
    };
    if asked.params.get("format") == Some("prometheus") || accept.is_some_and(wants_text) {
        return exposition::answer(&asked.app.view, asked.peer, &headers);
    }
    let gauge = |name: &str, value: usize, labels: Value| json!({ "Name": name, "Value": value, "Labels": labels });
    let tables = asked.app.view.store.read();
    let of_status = |status: &str| tables.each_check().filter(|row| row.status() == status).count();
    let mut gauges = vec![
        gauge("consul.state.nodes", tables.nodes().count(), json!({})),
        gauge("consul.state.services", tables.service_names().count(), json!({})),
        gauge("consul.state.service_instances", tables.services().count(), json!({})),
    ];
    gauges
        .extend(["passing", "warning", "critical"].map(|status| {
            gauge("rollcall.checks", of_status(status), json!({ "status": status }))
        }));
    drop(tables);
    let moment = jiff::Timestamp::from_millisecond(clock::now().millis()).unwrap_or_default();
    let body = json!({
        "Timestamp": moment.strftime("%Y-%m-%d %H:%M:%S +0000 UTC").to_string(),
        "Gauges": gauges,
        "Points": [],
        "Counters": [],
        "Samples": [],
    });
    json(&asked.params, &body)
}
