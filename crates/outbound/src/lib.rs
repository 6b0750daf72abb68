//! The daemon's own calls to other systems. Probes do not go through here.
//!
//! This crate is internal to `rollcall`, and promises nothing to other programs.

use std::ops::Deref;

pub mod consul;
pub mod datacenters;
pub mod etcd;
pub mod http;
pub mod proxy;
pub mod traces;

use rollcall_runtime::metrics::{Daemon, outbound::Outbound as Metrics};

use self::{
    http::Names,
    proxy::{Config, Proxies},
};

/// What all clients of a process share. It stands for its metrics where only these are needed.
#[derive(Debug, Clone)]
pub struct Outbound {
    pub metrics: Metrics,
    pub proxies: Proxies,
    pub names: Names,
}

impl Outbound {
    /// Adds its metrics to those of a daemon, which must not have them yet.
    pub fn new(config: &Config, daemon: &Daemon) -> Result<Self, String> {
        Ok(Self {
            metrics: Metrics::register(daemon),
            proxies: config.proxies()?,
            names: Names::default(),
        })
    }

    /// The same with metrics that nobody scrapes, for clients that must not show beside the daemon's own.
    pub fn unmetered(&self) -> Self {
        Self { metrics: Metrics::register(&Daemon::new()), ..self.clone() }
    }

    /// One without a proxy.
    #[cfg(any(test, feature = "testing"))]
    pub fn direct(metrics: &Metrics) -> Self {
        Self { metrics: metrics.clone(), proxies: Proxies::default(), names: Names::default() }
    }
}

impl Deref for Outbound {
    type Target = Metrics;

    fn deref(&self) -> &Metrics {
        &self.metrics
    }
}
