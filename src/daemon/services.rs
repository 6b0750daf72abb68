//! Starts the task that judges services, and derives incidents and availability from that.

use std::sync::Arc;

use futures_util::future::join3;
use tokio_util::sync::CancellationToken;

use rollcall_api::Readiness;
use rollcall_cluster::{keeper::Key, shared::Catalog};
use rollcall_monitor::{
    availability,
    hub::Workloads,
    incidents::rechecks,
    services::{Local, population::Population},
};
use rollcall_runtime::tasks::Tasks;

use super::{config::Settings, core::Core};

/// Call it before the API is served and the sinks start, so that neither misses what was saved.
pub(super) async fn start(
    core: &Core,
    config: &Settings,
    stop: &CancellationToken,
    tasks: &mut Tasks,
) {
    let data_dir = config.data_dir.as_path();
    let (services, incidents) = (Arc::clone(&core.services), core.incidents.clone());
    tokio::join!(incidents.load(data_dir), services.load(data_dir));
    if let Some((connection, _)) = &core.connection {
        incidents.share_through(|list| Key::new(connection, list));
    } else if config.kubernetes.is_hub() {
        incidents.expect_keeper();
    }
    tasks.spawn_until(stop, "acknowledgements", incidents.clone().keep_lists());
    let population: Arc<dyn Population> = if let Some(shared) = &core.shared {
        Arc::new(Catalog::new(Arc::clone(shared)))
    } else {
        let local = Local::new(Arc::clone(&core.check_table)).awaiting(core.unread_sources.clone());
        match core.hub.clone() {
            Some(hub) => Arc::new(Workloads { local, hub }),
            None => Arc::new(local),
        }
    };
    let (check_table, metrics) = (Arc::clone(&core.check_table), core.metrics.incidents.clone());
    let (mut readiness, mut events) = (core.readiness.subscribe(), core.events.follow(u64::MAX).1);
    let (directory, stop) = (data_dir.to_owned(), stop.clone());
    let is_early = |now: &Readiness| matches!(now, Readiness::Recalling | Readiness::Resuming);
    tasks.spawn("services", async move {
        let waking = async {
            while events.next().await.is_some() {
                services.wake();
            }
        };
        let following = async {
            // Availability counts time only from the first sample on.
            let is_ready = async { readiness.wait_for(|now| !is_early(now)).await.is_ok() };
            if stop.run_until_cancelled(is_ready).await == Some(true) {
                let sampling = services.follow(population, &incidents, &metrics);
                let all = join3(sampling, waking, rechecks::run(&incidents, &check_table));
                let infos = {
                    let (check_table, incidents) = (Arc::clone(&check_table), incidents.clone());
                    move || availability::infos(&check_table, &incidents.present())
                };
                let keeping = services.keep(&directory, infos, &stop);
                tokio::join!(biased; keeping, stop.run_until_cancelled(all));
            }
        };
        // The savers are first, so that they know the state that was loaded.
        tokio::join!(biased; incidents.save(&directory, &stop), following);
    });
}
