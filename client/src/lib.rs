//! Registers a program with rollcall, and balances its calls over the healthy instances of a service.
//!
//! A [`Client`] talks to the daemon's gRPC port. It needs a Tokio runtime, and logs with `tracing`.
//!
//! ```no_run
//! use rollcall_client::{Channel, Client, Service};
//! use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};
//!
//! # async fn run() -> Result<(), Box<dyn std::error::Error>> {
//! let client = Client::builder("http://127.0.0.1:8502").build()?;
//!
//! // Once this program is ready to serve:
//! let registration = client.register(Service::new("cart", "10.0.0.7", 50051)).await?;
//!
//! // Any generated gRPC client takes a channel.
//! let stock = client.follow("stock").await?;
//! HealthClient::new(Channel::new(&stock)).check(HealthCheckRequest::default()).await?;
//!
//! // Before it stops serving:
//! registration.deregister().await?;
//! # Ok(())
//! # }
//! ```

#![warn(
    missing_debug_implementations,
    missing_docs,
    rustdoc::private_intra_doc_links,
    clippy::cognitive_complexity
)]

mod backoff;
mod balancer;
mod channel;
mod client;
mod discovery;
mod error;
mod instance;
mod registration;
mod registry;
mod tls;

/// The generated code of `rollcall.v1`, for calling the daemon directly.
#[allow(clippy::all, clippy::pedantic, clippy::restriction, reason = "generated")]
#[allow(
    missing_docs,
    rustdoc::private_intra_doc_links,
    unused_qualifications,
    reason = "generated"
)]
pub mod proto {
    tonic::include_proto!("rollcall.v1");
}

pub use self::{
    balancer::Pick,
    channel::{Channel, ChannelBuilder},
    client::{Client, ClientBuilder},
    discovery::{Discovery, Source},
    error::Error,
    instance::Instance,
    registration::{Health, Listing, Registration, Service},
    tls::Tls,
};

/// Starts the background work of a handle.
#[expect(clippy::disallowed_methods, reason = "the handle ends the task")]
fn spawn<F: Future<Output: Send> + Send + 'static>(work: F) -> tokio::task::JoinHandle<F::Output> {
    tokio::spawn(work)
}
