//! Stubs for features of Consul that do not exist here.
//!
//! Raft and autopilot respond as in a cluster of one; Consul's API for ACLs is disabled.

use axum::{body::Bytes, response::Response};
use http::{Method, StatusCode};
use serde::{Deserialize, Serialize};
use serde_json::json;

use rollcall_agent::{CONSUL, CONSUL_VERSION};
use rollcall_store::{Tables, Tx, row::Note};

use super::{
    agent::own::{leader_address, own_node},
    codec::{decode, json as respond},
};
use crate::{
    auth::rule::{OPERATE, PUBLIC, READ_OPERATOR},
    error::{ApiError, ApiResult},
    request::ApiRequest,
    route::{Methods, Routes, get, on, put},
};

/// The name of the note that stores autopilot's configuration.
const AUTOPILOT: &str = "autopilot";

pub(super) fn routes() -> Routes {
    let autopilot = get(READ_OPERATOR, autopilot).on(Method::PUT, OPERATE, set_autopilot);
    Routes::new()
        .route("/v1/operator/raft/configuration", get(READ_OPERATOR, raft))
        .route("/v1/operator/raft/peer", on(Method::DELETE, OPERATE, alone))
        .route("/v1/operator/raft/transfer-leader", on(Method::POST, OPERATE, alone))
        .route("/v1/operator/keyring", keyring())
        .route("/v1/operator/autopilot/configuration", autopilot)
        .route("/v1/operator/autopilot/health", get(READ_OPERATOR, autopilot_health))
        .route("/v1/operator/usage", get(READ_OPERATOR, usage))
        .unsupported("/v1/acl/{*rest}", no_acl)
        .route("/v1/agent/token/{*kind}", put(PUBLIC, async || no_acl()))
}

fn no_acl() -> ApiError {
    ApiError::new(StatusCode::UNAUTHORIZED, "ACL support disabled")
}

async fn alone() -> ApiError {
    let text = "there is only one server, which cannot be removed or replaced as the leader";
    ApiError::internal(text)
}

fn keyring() -> Methods {
    let writes = [Method::POST, Method::PUT, Method::DELETE].into_iter();
    writes.fold(get(READ_OPERATOR, no_keyring), |all, method| all.on(method, OPERATE, no_keyring))
}

async fn no_keyring() -> ApiError {
    ApiError::internal("gossip and its keyring are not supported")
}

async fn raft(asked: ApiRequest) -> Response {
    let app = &*asked.app;
    let node = own_node(app);
    let server = json!({
        "ID": &*node.id,
        "Node": &*node.name,
        "Address": leader_address(app),
        "Leader": app.view.is_leader(),
        "ProtocolVersion": "3",
        "Voter": true,
        "LastIndex": app.view.catalog().read().index(),
    });
    respond(&asked.params, &json!({ "Servers": [server], "Index": 0 }))
}

/// Autopilot's configuration, which is stored but has no effect.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, rename_all = "PascalCase")]
struct Autopilot {
    cleanup_dead_servers: bool,
    last_contact_threshold: String,
    max_trailing_logs: u64,
    min_quorum: u64,
    server_stabilization_time: String,
    redundancy_zone_tag: String,
    disable_upgrade_migration: bool,
    upgrade_version_tag: String,
    create_index: u64,
    modify_index: u64,
}

impl Default for Autopilot {
    fn default() -> Self {
        Self {
            cleanup_dead_servers: true,
            last_contact_threshold: "200ms".into(),
            max_trailing_logs: 250,
            min_quorum: 0,
            server_stabilization_time: "10s".into(),
            redundancy_zone_tag: String::new(),
            disable_upgrade_migration: false,
            upgrade_version_tag: String::new(),
            create_index: 1,
            modify_index: 1,
        }
    }
}

fn stored_autopilot(tables: &Tables) -> Autopilot {
    let note = tables.note(AUTOPILOT);
    note.and_then(|note| serde_json::from_str(&note.text).ok()).unwrap_or_default()
}

async fn autopilot(asked: ApiRequest) -> Response {
    respond(&asked.params, &stored_autopilot(&asked.app.view.catalog().read()))
}

async fn set_autopilot(asked: ApiRequest, body: Bytes) -> ApiResult {
    let given: Autopilot = decode(&body)?;
    let cas = asked.params.get("cas").filter(|cas| !cas.is_empty());
    let cas = cas.map(|_| asked.params.number("cas")).transpose()?;
    let change = |tx: &mut Tx<'_>| {
        let existing = stored_autopilot(tx);
        if cas.is_some_and(|cas| cas != existing.modify_index) {
            return Ok::<_, ApiError>(false);
        }
        let Autopilot { create_index, modify_index, .. } = existing;
        let same = Autopilot { create_index, modify_index, ..given.clone() };
        if same != existing {
            let text = json!(Autopilot { modify_index: modify_index + 1, ..same }).to_string();
            tx.put(Note { name: AUTOPILOT.into(), text: text.into(), ..Note::default() });
        }
        Ok(true)
    };
    let is_done = asked.app.view.catalog().transact(change).await?;
    Ok(respond(&asked.params, &is_done))
}

async fn autopilot_health(asked: ApiRequest) -> Response {
    let app = &*asked.app;
    let node = own_node(app);
    let server = json!({
        "ID": &*node.id,
        "Name": &*node.name,
        "Address": leader_address(app),
        "SerfStatus": "alive",
        "Version": CONSUL_VERSION,
        "Leader": app.view.is_leader(),
        "LastContact": "0s",
        "LastTerm": 1,
        "LastIndex": app.view.catalog().read().index(),
        "Healthy": app.view.is_leader(),
        "Voter": true,
        "StableSince": app.view.started.to_string(),
    });
    let health =
        json!({ "Healthy": app.view.is_leader(), "FailureTolerance": 0, "Servers": [server] });
    respond(&asked.params, &health)
}

async fn usage(asked: ApiRequest) -> Response {
    let is_leader = asked.app.view.is_leader();
    let tables = asked.app.view.catalog().read();
    let instances = tables.services().count();
    let own = tables.service(CONSUL).count();
    let usage = json!({
        "Usage": {
            asked.app.datacenter(): {
                "Nodes": tables.nodes().count(),
                "Services": tables.service_names().count(),
                "ServiceInstances": instances,
                "ConnectServiceInstances": {},
                "BillableServiceInstances": instances - own,
            },
        },
        "Index": tables.index().max(1),
        "LastContact": 0,
        "KnownLeader": is_leader,
        "ConsistencyLevel": "leader",
        "NotModified": false,
        "Backend": 0,
        "ResultsFilteredByACLs": false,
    });
    drop(tables);
    respond(&asked.params, &usage)
}
