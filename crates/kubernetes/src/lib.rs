//! Everything that talks to Kubernetes. As a source, it finds the pods of this node, annotated Services,
//! Ingresses and routes, and some of the other agents.
//!
//! `watch` keeps a small summary of each object, which `pod`, `service`, `ingress`, `route` and
//! `agents` make and turn into instances, without any I/O. `targets` follows what belongs to no node,
//! whoever probes it. `hub` follows the whole cluster and gives each agent its `work`. An agent's `assignment` is that
//! work, or without a hub a share of its own choice, and `discovery` adds its pods. `namespaces` has the defaults of all
//! these objects.
//!
//! An agent writes back in two ways: `report` tells the hub what it has found, and `readiness_gate` sets a
//! condition of its pods.
//!
//! This crate is internal to `rollcall`, and promises nothing to other programs.

// An agent keeps its last list until it has a complete new one. `rollcall_discovery_up` turns 0
// within about 45 seconds if the API server is silent. A 429 or a broken connection is first
// retried for 30 seconds.

mod agents;
mod annotations;
mod assignment;
mod check;
pub mod deletions;
pub mod discovery;
mod endpoints;
mod events;
pub(crate) mod gate;
mod gateway;
pub mod hub;
mod identity;
mod ingress;
mod namespaces;
mod pattern;
mod pod;
mod profile;
pub mod readiness_gate;
pub mod report;
mod retry;
mod route;
mod service;
mod targets;
#[cfg(test)]
mod tests;
mod watch;
mod work;
pub(crate) mod workload;
