//! The daemon's own calls to other systems. Probes do not go through here.

use std::ops::Deref;

pub(crate) mod consul;
pub(crate) mod datacenters;
pub(crate) mod etcd;
pub(crate) mod http;
pub(crate) mod proxy;
pub(crate) mod traces;

use self::{
    http::Names,
    proxy::{Config, Proxies},
};
use crate::runtime::metrics::{Daemon, outbound::Outbound as Metrics};

/// What all clients of a process share. It stands for its metrics where only these are needed.
#[derive(Debug, Clone)]
pub(crate) struct Outbound {
    pub(crate) metrics: Metrics,
    pub(crate) proxies: Proxies,
    pub(crate) names: Names,
}

impl Outbound {
    /// Adds its metrics to those of a daemon, which must not have them yet.
    pub(crate) fn new(config: &Config, daemon: &Daemon) -> Result<Self, String> {
        Ok(Self {
            metrics: Metrics::register(daemon),
            proxies: config.proxies()?,
            names: Names::default(),
        })
    }

    /// The same with metrics that nobody scrapes, for clients that must not show beside the daemon's own.
    pub(crate) fn unmetered(&self) -> Self {
        Self { metrics: Metrics::register(&Daemon::new()), ..self.clone() }
    }

    /// One without a proxy.
    #[cfg(test)]
    pub(crate) fn direct(metrics: &Metrics) -> Self {
        Self { metrics: metrics.clone(), proxies: Proxies::default(), names: Names::default() }
    }
}

impl Deref for Outbound {
    type Target = Metrics;

    fn deref(&self) -> &Metrics {
        &self.metrics
    }
}
