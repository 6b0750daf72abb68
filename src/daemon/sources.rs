//! What the daemon needs to know of its sources of instances.

use std::sync::Arc;

use futures_util::future::try_join_all;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::{Fault, core::Core};
use crate::{
    api::Readiness,
    daemon::config::Config,
    runtime::tasks::Tasks,
    source::{sd, sharding::Sharding},
};

/// The running sources; none by default.
#[derive(Debug, Default)]
pub(super) struct Sources {
    /// This daemon's share of the configured instances, if it shares them with others.
    pub(super) sharding: Option<watch::Receiver<Option<Sharding>>>,
    /// Each turns true once a source has listed.
    pub(super) listed: Vec<watch::Receiver<bool>>,
}

impl Sources {
    /// Starts the configured sources. Other daemons answer at the same `metrics_port` as this one.
    #[cfg_attr(
        not(feature = "kubernetes"),
        expect(unused, clippy::unused_async, reason = "only Kubernetes needs them")
    )]
    pub(super) async fn start(
        core: &Core,
        config: &Config,
        metrics_port: Option<u16>,
        stop: &CancellationToken,
        tasks: &mut Tasks,
    ) -> Result<Self, Fault> {
        let ids: Vec<_> = config.discovery.iter().map(sd::List::source).collect();
        let consul = config.consul.iter().map(|_| crate::source::consul::SOURCE).collect();
        core.agent.expect_sources([config.kubernetes.sources(), ids.clone(), consul].concat());
        let mut sources = Self::default();
        #[cfg(feature = "kubernetes")]
        if config.kubernetes.enabled {
            let starting = super::kubernetes::start(core, config, metrics_port, stop, tasks);
            sources = Box::pin(starting).await?;
        }
        for (list, source) in config.discovery.iter().zip(ids) {
            let follower = sd::Follower {
                list: list.clone(),
                source,
                cache: config.data_dir.join(format!("{}.json", source.0)),
                sharding: sources.sharding.clone(),
                listed: watch::Sender::default(),
                metrics: core.metrics.clone(),
                outbound: core.outbound.clone(),
            };
            sources.listed.push(follower.listed.subscribe());
            let agent = Arc::clone(&core.agent);
            let following = Box::pin(follower.run(move |change| {
                let agent = Arc::clone(&agent);
                async move { agent.apply(source, change).await.is_ok() }
            }));
            let following = stop.clone().run_until_cancelled_owned(following);
            tasks.spawn("discovery", async { _ = following.await });
        }
        sources.listed.extend(super::consul::start(core, config, stop, tasks)?);
        Ok(sources)
    }

    /// Reports the daemon as ready, now or when every source has listed.
    pub(super) fn await_lists(mut self, core: &Core, stop: CancellationToken, tasks: &mut Tasks) {
        let readiness = core.readiness.clone();
        if self.listed.is_empty() {
            readiness.send_replace(Readiness::Ready);
            return;
        }
        tasks.spawn("readiness", async move {
            let listed = self
                .listed
                .iter_mut()
                .map(async |listed| listed.wait_for(|is_listed| *is_listed).await.map(drop));
            if try_join_all(listed).await.is_ok() {
                readiness.send_modify(|state| {
                    if *state == Readiness::Starting {
                        *state = Readiness::Ready;
                    }
                });
            }
            stop.cancelled().await;
        });
    }
}
