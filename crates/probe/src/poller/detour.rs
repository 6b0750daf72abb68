//! Probes that began as plain ones and were redirected, or whose TLS ciphers were refused.
//!
//! Checks in Consul's form follow redirects, but few targets answer with one. So only these few need
//! a task, and the first request is not repeated.

use std::panic::AssertUnwindSafe;

use futures_util::FutureExt as _;
use tokio::time::timeout_at;

use rollcall_model::{Observation, clock::Timestamp};

use super::{Ticket, observed};
use crate::{http, trace::Trace};

/// A probe that has a redirect to follow.
#[derive(Debug)]
pub struct Detour<T> {
    pub(super) ticket: T,
    pub(super) started: Timestamp,
    pub(super) trace: Trace,
    pub(super) redirect: Option<Box<http::Received>>,
}

impl<T: Ticket> Detour<T> {
    /// Finishes the probe within its deadline. The observation is `None` if the probe panicked.
    pub async fn follow(self) -> (T, Option<Observation>) {
        let Self { ticket, started, mut trace, redirect } = self;
        let (target, deadline) = (ticket.target(), trace.deadline());
        let following = async {
            let (probe, instance) = (target.over_http()?, target.endpoint());
            let rest = async {
                if let Some(redirect) = redirect {
                    let result = http::follow(probe, instance, *redirect, &mut trace).await;
                    if result.is_ok() || !trace.falls_back() {
                        return result;
                    }
                }
                Box::pin(http::probe(probe, instance, None, &mut trace)).await
            };
            let result = timeout_at(deadline, rest).await;
            Some(result.unwrap_or_else(|_| Err(target.expired(&trace))))
        };
        let result = AssertUnwindSafe(following).catch_unwind().await.ok().flatten();
        let found = observed(&ticket, &mut trace, started, result);
        (ticket, found)
    }
}
