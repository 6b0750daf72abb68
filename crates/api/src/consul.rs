//! Consul's HTTP API on top of the store.
//!
//! Consul's agent endpoints show what is registered with that agent; its catalog and health
//! endpoints cover all nodes. Here both read the same rows. Our own node's `serfHealth` check and
//! the `consul` service appear only in the catalog and health views, not in the agent's.
//! Maintenance is shown as a critical check beside the others.

use http::Method;

use super::{
    auth::rule::{
        ANY_ROLE, READ_CATALOG, READ_EVENTS, READ_KEYS, READ_NODES, READ_SESSIONS, TRANSACTION,
        WRITE_CHECKS, WRITE_EVENTS, WRITE_KEYS, WRITE_SERVICES, WRITE_SESSIONS,
    },
    error::ApiError,
    route::{Routes, get, put, put_or_post},
};

mod agent;
mod catalog;
mod choice;
mod codec;
mod consistency;
mod coordinate;
mod event;
mod filter;
pub(super) mod forward;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod health;
mod kv;
mod read;
pub(super) mod register;
mod sd;
mod session;
mod shape;
mod stub;
mod txn;
mod wire;

/// The routes of this API.
pub(super) fn routes() -> Routes {
    Routes::new()
        .route("/v1/agent/service/deregister/{*id}", put(WRITE_SERVICES, register::deregister))
        .or_missing("Missing service ID")
        .route("/v1/agent/check/deregister/{*id}", put(WRITE_CHECKS, register::deregister_check))
        .route("/v1/agent/check/pass/{*id}", put(WRITE_CHECKS, register::pass))
        .route("/v1/agent/check/warn/{*id}", put(WRITE_CHECKS, register::warn))
        .route("/v1/agent/check/fail/{*id}", put(WRITE_CHECKS, register::fail))
        .route("/v1/agent/check/update/{*id}", put(WRITE_CHECKS, register::update))
        .or_missing("Missing check ID")
        .route("/v1/health/state/{*state}", get(READ_NODES, health::state))
        .or_missing("Missing check state")
        .route("/v1/health/service/{*name}", get(READ_CATALOG, health::service))
        .route("/v1/health/connect/{*name}", get(READ_CATALOG, health::connect))
        .route("/v1/health/ingress/{*name}", get(READ_CATALOG, catalog::gateways))
        .route("/v1/health/checks/{*name}", get(READ_CATALOG, health::checks))
        .route("/v1/catalog/service/{*name}", get(READ_CATALOG, catalog::service))
        .route("/v1/catalog/connect/{*name}", get(READ_CATALOG, catalog::connect))
        .or_missing("Missing service name")
        .route("/v1/health/node/{*name}", get(READ_NODES, health::node))
        .route("/v1/catalog/node/{*name}", get(READ_NODES, catalog::node))
        .route("/v1/catalog/node-services/{*name}", get(READ_NODES, catalog::node_services))
        .or_missing("Missing node name")
        .route("/v1/catalog/gateway-services/{*name}", get(READ_CATALOG, catalog::gateways))
        .or_missing("Missing gateway name")
        .route("/v1/agent/service/register", put(WRITE_SERVICES, register::service))
        .route("/v1/agent/check/register", put(WRITE_CHECKS, register::check))
        .route("/v1/rollcall/sd", get(READ_CATALOG, sd::targets))
        .route("/v1/catalog/register", put(WRITE_CHECKS, catalog::register))
        .route("/v1/catalog/deregister", put(WRITE_CHECKS, catalog::deregister))
        .route("/v1/catalog/datacenters", get(ANY_ROLE, catalog::datacenters))
        .route("/v1/catalog/services", get(READ_CATALOG, catalog::services))
        .route("/v1/catalog/nodes", get(READ_NODES, catalog::nodes))
        .merge(agent::routes())
        .merge(coordinate::routes())
        .merge(stub::routes())
        .merge(kv_routes())
        .merge(session_routes())
        .merge(event_routes())
}

fn kv_routes() -> Routes {
    let route = || {
        let methods = get(READ_KEYS, kv::get).on(Method::PUT, WRITE_KEYS, kv::put);
        methods.on(Method::DELETE, WRITE_KEYS, kv::delete)
    };
    Routes::new()
        .route("/v1/kv", route())
        .route("/v1/kv/", route())
        .route("/v1/kv/{*key}", route())
        .route("/v1/txn", put(TRANSACTION, txn::commit))
}

fn session_routes() -> Routes {
    Routes::new()
        .route("/v1/session/destroy/{*id}", put(WRITE_SESSIONS, session::destroy))
        .route("/v1/session/renew/{*id}", put(WRITE_SESSIONS, session::renew))
        .route("/v1/session/info/{*id}", get(READ_SESSIONS, session::info))
        .or_missing("Missing session")
        .route("/v1/session/node/{*node}", get(READ_SESSIONS, session::of_node))
        .or_missing("Missing node name")
        .route("/v1/session/create", put(WRITE_SESSIONS, session::create))
        .route("/v1/session/list", get(READ_SESSIONS, session::list))
}

fn event_routes() -> Routes {
    // Consul only accepts PUT, but Spring Cloud Consul sends POST.
    let fire = put_or_post(WRITE_EVENTS, event::fire);
    Routes::new()
        .route("/v1/event/fire/", put(WRITE_EVENTS, async || ApiError::bad("Missing name")))
        .route("/v1/event/fire/{*name}", fire)
        .route("/v1/event/list", get(READ_EVENTS, event::list))
}
