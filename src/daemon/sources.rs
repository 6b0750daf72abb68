//! Starts the sources of instances, and what works beside them.

use std::sync::Arc;

use futures_util::future::try_join_all;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use rollcall_api::Readiness;
use rollcall_outbound::consul::Api;
use rollcall_runtime::tasks::Tasks;
use rollcall_sink::consul::Writer;
use rollcall_source::{
    SourceId,
    consul::{self, Catalog},
    feed::{Feed, Registered, Source},
    sd,
    sharding::Share,
};

use super::{Fault, config::Settings, core::Core};

/// The ids of the configured sources, whose instances the configuration leaves alone.
pub(super) fn ids(config: &Settings) -> Vec<SourceId> {
    let lists = config.discovery.iter().map(sd::List::source);
    let consul = config.consul.iter().map(|_| consul::SOURCE);
    config.kubernetes.sources().into_iter().chain(lists).chain(consul).collect()
}

/// The running sources.
#[derive(Debug)]
pub(super) struct Sources<'a> {
    pub(super) core: &'a Core,
    pub(super) stop: CancellationToken,
    /// This daemon's share of the configured instances, if it shares them with others.
    pub(super) sharding: Option<watch::Receiver<Option<Share>>>,
    /// Each turns true once a source has listed.
    listed: Vec<watch::Receiver<bool>>,
}

impl<'a> Sources<'a> {
    /// Starts the configured sources. Other daemons answer at the same `metrics_port` as this one.
    #[cfg_attr(
        not(feature = "kubernetes"),
        expect(unused, clippy::unused_async, reason = "only Kubernetes needs them")
    )]
    pub(super) async fn start(
        core: &'a Core,
        config: &Settings,
        metrics_port: Option<u16>,
        stop: CancellationToken,
        tasks: &mut Tasks,
    ) -> Result<Self, Fault> {
        let mut sources = Self { core, stop, sharding: None, listed: Vec::new() };
        #[cfg(feature = "kubernetes")]
        if config.kubernetes.enabled {
            Box::pin(super::kubernetes::start(&mut sources, config, metrics_port, tasks)).await?;
        }
        let feed = |id: SourceId| Feed {
            copy: Some(config.data_dir.join(format!("{}.json", id.0))),
            metrics: Some(core.metrics.clone()),
            registered: Some(Registered {
                rows: core.agent.reconciler.rows_of(id),
                unknown: core.unread_sources.token(),
            }),
            ..Feed::new(id)
        };
        for list in &config.discovery {
            let (id, sharding) = (list.source(), sources.sharding.clone());
            sources.follow(
                Feed { sharding, ..feed(id) },
                sd::Targets::new(id, list, &core.outbound),
                tasks,
            );
        }
        if let Some(consul) = &config.consul {
            let catalog = sources.consul(consul, config, tasks)?;
            sources.follow(feed(consul::SOURCE), catalog, tasks);
        }
        Ok(sources)
    }

    /// Has the agent get the instances of a source, and the daemon's readiness wait for them.
    pub(super) fn follow(&mut self, feed: Feed, source: impl Source, tasks: &mut Tasks) {
        self.listed.push(feed.listed.subscribe());
        let (id, reconciler) = (feed.id, Arc::clone(&self.core.agent.reconciler));
        let apply = move |change| {
            let reconciler = Arc::clone(&reconciler);
            async move { reconciler.apply(id, change).await.is_ok() }
        };
        tasks.spawn_until(&self.stop, id.0, feed.run(source, apply));
    }

    /// The source of another Consul. Starts to write statuses back to it, if that is on.
    fn consul(
        &self,
        consul: &consul::Config,
        config: &Settings,
        tasks: &mut Tasks,
    ) -> Result<Catalog, Fault> {
        let (core, destination) = (self.core, consul.destination());
        let api = Arc::new(Api::new(destination.map_err(Fault::of("consul"))?, &core.outbound));
        let catalog = Catalog::new(&api, &consul.selection(), config.consul_check_tls.clone());
        if consul.write {
            let writer = Writer {
                metrics: core.outbound.notifications(api.name()),
                api,
                lock_key: consul.lock_key(),
                node: core.agent.node().clone(),
                store: Arc::clone(&core.store),
                check_table: Arc::clone(&core.check_table),
            };
            let writing = writer.run(catalog.followed.subscribe(), self.stop.clone());
            tasks.spawn("consul writer", Box::pin(writing));
        }
        Ok(catalog)
    }

    /// Reports the daemon as ready, now or when every source has listed.
    pub(super) fn await_lists(self, tasks: &mut Tasks) {
        let Self { core, stop, mut listed, .. } = self;
        let readiness = core.readiness.clone();
        if listed.is_empty() {
            readiness.send_replace(Readiness::Ready);
            return;
        }
        tasks.spawn("readiness", async move {
            let all =
                listed.iter_mut().map(async |one| one.wait_for(|is_so| *is_so).await.map(drop));
            if try_join_all(all).await.is_ok() {
                readiness.send_modify(|state| {
                    // The daemon may have begun to stop meanwhile.
                    if *state == Readiness::Starting {
                        *state = Readiness::Ready;
                    }
                });
            }
            stop.cancelled().await;
        });
    }
}
