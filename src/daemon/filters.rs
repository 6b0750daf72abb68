//! Warns of patterns in the configuration that match no service.
//!
//! Only the running daemon can tell, since services also come from sources and clients.

use std::{sync::Arc, time::Duration};

use tokio::{sync::watch, time::sleep};
use tracing::warn;

use super::config::Settings;
use crate::{
    api::Readiness,
    model::{ServiceName, pattern},
    monitor::checks::CheckTable,
    store::Store,
};

/// How long clients have to register after a start or a reload.
const WAIT: Duration = Duration::from_secs(3);

/// Patterns, each with the name of its setting.
pub(super) type Filters = Vec<(&'static str, String)>;

pub(super) fn of(config: &Settings) -> Filters {
    let webhooks = config.webhooks.iter().map(|it| ("webhooks[].services", &it.services));
    let shared = config.cluster.iter().map(|it| ("cluster.shared_services", &it.shared_services));
    let groups = config.status_page.groups.iter();
    let groups = groups.map(|it| ("status_page.groups[].services", &it.services));
    let others = [
        ("status_page.services", &config.status_page.services),
        ("recording.services", &config.recording.services),
        ("guard.exempt_services", &config.guard.exempt_services),
    ];
    let lists = webhooks.chain(shared).chain(groups).chain(others);
    let all = lists.flat_map(|(setting, list)| list.iter().map(move |it| (setting, it.clone())));
    // The daemon adds that one itself, and an agent may be alone.
    all.filter(|(_, pattern)| pattern != crate::source::kubernetes::PEERS).collect()
}

/// Looks at every new set of filters, once all sources have listed.
pub(super) async fn watch(
    mut filters: watch::Receiver<Filters>,
    mut readiness: watch::Receiver<Readiness>,
    (catalog, check_table): (Arc<Store>, Arc<CheckTable>),
) {
    readiness.wait_for(|state| *state == Readiness::Ready).await.ok();
    loop {
        sleep(WAIT).await;
        let mut names: Vec<_> = check_table.services().iter().map(ServiceName::shared).collect();
        if catalog.is_mirror() {
            names.extend(catalog.read().service_names().cloned());
        }
        for (setting, pattern) in filters.borrow_and_update().iter() {
            if !names.iter().any(|name| pattern::matches(pattern, name)) {
                warn!(setting, pattern, "A filter matches no service so far");
            }
        }
        if filters.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}
