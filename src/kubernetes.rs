//! Kubernetes as a source: the pods of this node, annotated Services, Ingresses and routes, and some
//! of the other agents.
//!
//! `watch` keeps a small summary of each object, which `pod`, `service`, `ingress`, `route` and
//! `agents` make and turn into instances, without any I/O. `targets` follows what belongs to no node,
//! whoever probes it. `hub` follows the whole cluster and gives each agent its `work`. An agent's `assignment` is that
//! work, or without a hub a share of its own choice, and `discovery` adds its pods. `namespaces` has the defaults of all
//! these objects.

// An agent keeps its last list until it has a complete new one. `rollcall_discovery_up` turns 0
// within about 45 seconds if the API server is silent. A 429 or a broken connection is first
// retried for 30 seconds.

mod config;

#[cfg(feature = "kubernetes")]
pub(crate) use config::HubConfig;
pub(crate) use config::PEERS;
pub use config::{Config, Pods};

#[cfg(feature = "kubernetes")]
mod agents;
#[cfg(feature = "kubernetes")]
mod annotations;
#[cfg(feature = "kubernetes")]
mod assignment;
#[cfg(feature = "kubernetes")]
mod check;
#[cfg(feature = "kubernetes")]
pub(crate) mod deletions;
#[cfg(feature = "kubernetes")]
pub(crate) mod discovery;
#[cfg(feature = "kubernetes")]
mod endpoints;
#[cfg(feature = "kubernetes")]
mod events;
#[cfg(feature = "kubernetes")]
pub(crate) mod gate;
#[cfg(feature = "kubernetes")]
mod gateway;
#[cfg(feature = "kubernetes")]
pub(crate) mod hub;
#[cfg(feature = "kubernetes")]
mod identity;
#[cfg(feature = "kubernetes")]
mod ingress;
#[cfg(feature = "kubernetes")]
mod namespaces;
#[cfg(feature = "kubernetes")]
mod pattern;
#[cfg(feature = "kubernetes")]
mod pod;
#[cfg(feature = "kubernetes")]
mod profile;
#[cfg(feature = "kubernetes")]
mod retry;
#[cfg(feature = "kubernetes")]
mod route;
#[cfg(feature = "kubernetes")]
mod service;
#[cfg(feature = "kubernetes")]
mod targets;
#[cfg(test)]
#[cfg(feature = "kubernetes")]
mod tests;
#[cfg(feature = "kubernetes")]
mod watch;
#[cfg(feature = "kubernetes")]
mod work;
#[cfg(feature = "kubernetes")]
pub(crate) mod workload;
