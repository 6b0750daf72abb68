//! What the public status page shows: its services, their history, and the messages of operators.

use std::{path::Path, sync::Arc};

use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

mod config;
pub mod history;
mod logo;
pub mod messages;

use rollcall_judge::{incident::ServiceStates, service::Condition};
use rollcall_model::{ServiceName, clock::Timestamp};
use rollcall_runtime::files::StateFile;

pub use self::config::{Detail, MAX_GROUPS, StatusPage};
use self::{history::OutageHistory, messages::Messages};
use super::services::Services;

#[derive(Debug, Default)]
pub struct State {
    page: watch::Sender<Arc<Page>>,
    pub messages: Messages,
}

/// The page after a sample or a reload. It is only replaced by one that differs.
#[derive(Debug, Default)]
pub struct Page {
    pub config: Arc<StatusPage>,
    /// In the order of the page.
    pub services: Vec<Service>,
    pub history: Arc<OutageHistory>,
}

#[derive(Debug, PartialEq, Eq)]
pub struct Service {
    pub name: ServiceName,
    /// The index of its group.
    pub group: Option<usize>,
    pub condition: Condition,
}

/// The fields of both files of the page.
#[derive(Serialize, Deserialize)]
struct Saved<T> {
    content: T,
}

fn history_file(directory: &Path) -> StateFile {
    StateFile::new(directory.join("status-history.json"), 1)
}

impl State {
    pub fn page(&self) -> Arc<Page> {
        Arc::clone(&self.page.borrow())
    }

    /// Takes in the present verdicts, and new settings if there are any.
    pub(super) fn update(
        &self,
        config: Option<Arc<StatusPage>>,
        all: &Services,
        states: &ServiceStates,
        now: Timestamp,
    ) {
        let availability = &all.availability;
        self.page.send_if_modified(|page| {
            let config = config.unwrap_or_else(|| Arc::clone(&page.config));
            let service = |(group, name): (_, ServiceName)| {
                let condition =
                    all.public_verdict(name.as_str()).condition_from(config.degraded_percent);
                Service { name, group, condition }
            };
            let services: Vec<_> = config.list(availability).into_iter().map(service).collect();
            let mut history = OutageHistory::clone(&page.history);
            let conditions = services.iter().map(|it| (it.name.shared(), it.condition));
            history.observe(now.millis(), conditions, |name| availability.observed(name));
            history.note_incidents(states);
            // Only a history that has been replaced is saved.
            let history =
                if history == *page.history { Arc::clone(&page.history) } else { history.into() };
            let is_same = Arc::ptr_eq(&config, &page.config)
                && Arc::ptr_eq(&history, &page.history)
                && services == page.services;
            if !is_same {
                *page = Arc::new(Page { config, services, history });
            }
            !is_same
        });
    }

    /// Continues from the files in a data directory. Blocks.
    pub(super) fn load(&self, directory: &Path) {
        self.messages.load(directory);
        let history = history_file(directory).load(|Saved { content }| Ok(content));
        let (config, history) = (Arc::clone(&self.page().config), history.unwrap_or_default());
        self.page.send_replace(Arc::new(Page { config, history, services: Vec::new() }));
    }

    /// Writes every change of the history to a data directory, until `stop`.
    pub(super) async fn save(&self, directory: &Path, stop: &CancellationToken) {
        let save = |file: &StateFile, content: &OutageHistory| file.save(Saved { content });
        let file = history_file(directory);
        file.save_changes(self.page.subscribe(), stop, |it| &it.history, save).await;
    }
}
