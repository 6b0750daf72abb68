//! Starts the task that derives incidents.

use std::{path::Path, sync::Arc};

use tokio_util::sync::CancellationToken;

use super::core::Core;
use crate::{
    api::Readiness,
    cluster::shared::Catalog,
    monitor::incidents::{Local, population::Population, suspects},
    runtime::tasks::Tasks,
};

/// Call it before the API is served and the sinks start, so that neither misses the saved incidents.
pub(super) async fn start(
    core: &Core,
    data_dir: &Path,
    stop: &CancellationToken,
    tasks: &mut Tasks,
) {
    core.incidents.load(data_dir).await;
    let population: Arc<dyn Population> = if let Some(shared) = &core.shared {
        Arc::new(Catalog::new(Arc::clone(shared)))
    } else {
        Arc::new(Local::new(Arc::clone(&core.check_table)).awaiting(core.unread_sources.clone()))
    };
    let (incidents, metrics) = (core.incidents.clone(), core.metrics.incidents.clone());
    let (mut readiness, directory, stop) =
        (core.readiness.subscribe(), data_dir.to_owned(), stop.clone());
    let (check_table, mut events) = (Arc::clone(&core.check_table), core.events.follow(u64::MAX).1);
    tasks.spawn("incidents", async move {
let waking = async {
while events.next().await.is_some() {
incidents.wake();
}
};
        let following = async {
            let is_early = |now: &Readiness| matches!(now, Readiness::Recalling | Readiness::Resuming);
            if readiness.wait_for(|now| !is_early(now)).await.is_ok() {
                let probing = suspects::probe(&incidents, &check_table);
tokio::join!(incidents.follow(population, &metrics), waking, probing);
            }
        };
        // The saver is first, so that it knows the state that was loaded.
        tokio::join!(biased; incidents.save(&directory, &stop), stop.run_until_cancelled(following));
    });
}
