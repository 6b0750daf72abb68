//! Warns of patterns in the configuration that match no service, and of services that no receiver covers.
//!
//! Only the running daemon can be sure of either, since services also come from sources and clients.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use arcstr::ArcStr;
use tokio::{sync::watch, time::sleep};
use tracing::warn;

use rollcall_api::Readiness;
use rollcall_judge::incident::list;
use rollcall_model::{ServiceName, pattern};
use rollcall_monitor::{
    checks::CheckTable,
    incidents::Incidents,
    profiles::{Profile, Profiles},
    services::Services,
};
use rollcall_runtime::tasks::blocking;
use rollcall_sink::recipients::Recipients;
use rollcall_source::kubernetes::PEERS;
use rollcall_store::Store;

use super::{config::Settings, core::Core};

/// How long clients have to register after a start or a reload.
const WAIT: Duration = Duration::from_secs(3);

/// How often the services that have come since are looked at.
const REVIEW_EVERY: Duration = Duration::from_secs(60);

/// Most services that a warning names.
const MAX_NAMED: usize = 20;

/// What a configuration chooses services by.
#[derive(Debug, Clone, Default)]
pub(super) struct Filters {
    patterns: Vec<Pattern>,
    /// None at an agent whose hub tells people. It has only a part of the services and of the webhooks.
    recipients: Recipients,
}

#[derive(Debug, Clone)]
struct Pattern {
    setting: &'static str,
    text: String,
}

pub(super) fn of(config: &Settings) -> Filters {
    let webhooks = config.webhooks.iter().map(|it| ("webhooks[].services", &it.services));
    let shared = config.cluster.iter().map(|it| ("cluster.shared_services", &it.shared_services));
    let groups = config.status_page.groups.iter();
    let groups = groups.map(|it| ("status_page.groups[].services", &it.services));
    let windows = config.maintenance_windows.iter().filter(|_| !config.kubernetes.has_hub);
    let windows = windows.map(|window| ("maintenance_windows[].services", &window.services));
    let others = [
        ("status_page.services", &config.status_page.services),
        ("recording.services", &config.recording.services),
        ("guard.exempt_services", &config.guard.exempt_services),
    ];
    let lists = webhooks.chain(shared).chain(groups).chain(windows).chain(others);
    let patterns = lists.flat_map(|(setting, list)| {
        list.iter().map(move |text| Pattern { setting, text: text.clone() })
    });
    Filters {
        // The daemon adds that one itself, and an agent may be alone.
        patterns: patterns.filter(|pattern| pattern.text != PEERS).collect(),
        recipients: if config.kubernetes.has_hub {
            Recipients::default()
        } else {
            config.recipients()
        },
    }
}

/// Where the present services are found.
#[derive(Debug, Clone)]
pub(super) struct Watcher {
    catalog: Arc<Store>,
    check_table: Arc<CheckTable>,
    services: Arc<Services>,
    incidents: Incidents,
}

impl Watcher {
    pub(super) fn new(core: &Core) -> Self {
        Self {
            catalog: Arc::clone(&core.catalog),
            check_table: Arc::clone(&core.check_table),
            services: Arc::clone(&core.services),
            incidents: core.incidents.clone(),
        }
    }

    /// Looks at every new set of filters, once all sources have listed. Never returns.
    pub(super) async fn run(
        self,
        mut filters: watch::Receiver<Filters>,
        mut readiness: watch::Receiver<Readiness>,
    ) {
        readiness.wait_for(|state| *state == Readiness::Ready).await.ok();
        loop {
            sleep(WAIT).await;
            let present = filters.borrow_and_update().clone();
            self.warn_of_patterns(&present.patterns);
            tokio::select! {
                Ok(()) = filters.changed() => {}
                () = self.follow_coverage(present.recipients) => {}
            }
        }
    }

    fn warn_of_patterns(&self, patterns: &[Pattern]) {
        let mut names: Vec<_> =
            self.check_table.services().iter().map(ServiceName::shared).collect();
        if self.catalog.is_mirror() {
            names.extend(self.catalog.read().service_names().cloned());
        }
        for Pattern { setting, text } in patterns {
            if !names.iter().any(|name| pattern::matches(text, name)) {
                warn!(setting, pattern = text, "A filter matches no service so far");
            }
        }
    }

    /// Never returns.
    async fn follow_coverage(&self, recipients: Recipients) {
        if recipients.webhooks.is_empty() {
            return std::future::pending().await;
        }
        let mut coverage = Coverage { recipients, logged: None };
        loop {
            let (sampled, present) = (self.services.sampled(), self.incidents.present());
            coverage = blocking(move || {
                coverage.review(sampled.keys(), &present.profiles);
                coverage
            })
            .await;
            sleep(REVIEW_EVERY).await;
        }
    }
}

/// The receivers of one configuration, and what the log has said about them.
#[derive(Debug)]
struct Coverage {
    recipients: Recipients,
    /// The services that were uncovered at the last review, if there has been one.
    logged: Option<BTreeSet<ArcStr>>,
}

impl Coverage {
    /// Logs each service once while it stays uncovered, and the idle webhooks once for a configuration.
    fn review<'a>(&mut self, names: impl Iterator<Item = &'a ArcStr>, profiles: &Profiles) {
        let none = Profile::default();
        let services: BTreeMap<_, _> = names
            .filter(|name| *name != PEERS)
            .map(|name| (name, profiles.get(name).map_or(&none, Arc::as_ref)))
            .collect();
        let services = services.iter().map(|(name, profile)| (*name, *profile));
        if self.logged.is_none() {
            for webhook in self.recipients.idle(services.clone()) {
                warn!(%webhook, "A webhook matches no service so far");
            }
        }
        let uncovered = self.recipients.uncovered(services);
        let logged = self.logged.take().unwrap_or_default();
        let new: Vec<_> =
            uncovered.iter().filter(|name| !logged.contains(*name)).cloned().collect();
        if !new.is_empty() {
            warn!(
                services = list(&new, MAX_NAMED),
                help = "add a webhook with `fallback: true`, or correct the `services` and `labels` of one",
                "Nobody would be told of an outage of these services"
            );
        }
        self.logged = Some(uncovered.into_iter().collect());
    }
}
