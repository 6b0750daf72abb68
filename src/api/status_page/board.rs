//! What the status page shows, and the task that keeps its history while nobody looks.
//!
//! Instances in maintenance do not count towards `degraded_percent`. An outage of mere warnings
//! reveals nothing.

use std::{mem, panic::resume_unwind, path::PathBuf, sync::Arc, time::Duration};

use tokio::{task::spawn_blocking, time::sleep};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::{StatusPage, file, history::History, messages::Messages};
use crate::{
    api::view::DaemonView,
    judge::incident::Millis,
    model::{ServiceName, clock, sync::Mutex},
    monitor::availability::{Condition, Impaired},
};

const HISTORY: &str = "status-history.json";
const MESSAGES: &str = "status-messages.json";

/// How often the task looks for a new sample, and for changes to save.
const TICK: Duration = Duration::from_secs(1);
const SAVE_EVERY: Duration = Duration::from_secs(5);

/// The state of the status page.
#[derive(Debug, Default)]
pub(crate) struct Board {
    state: Mutex<State>,
    pub(in crate::api) messages: Messages,
}

#[derive(Debug, Default)]
struct State {
    present: Arc<Present>,
    is_unsaved: bool,
}

/// The services of the page at one sample of their availability.
#[derive(Debug, Default)]
pub(in crate::api) struct Present {
    pub(in crate::api) config: Arc<StatusPage>,
    /// Every sample has its own, which tells whether there is a newer one.
    impaired: Arc<Impaired>,
    /// In the order of the page.
    pub(in crate::api) services: Vec<Service>,
    pub(in crate::api) history: History,
}

#[derive(Debug)]
pub(in crate::api) struct Service {
    pub(in crate::api) name: ServiceName,
    /// The index of its group.
    pub(in crate::api) group: Option<usize>,
    pub(in crate::api) condition: Condition,
    pub(in crate::api) since: Option<Millis>,
}

impl Board {
    /// Is worked out anew only after a sample or a reload, however many ask.
    pub(in crate::api) fn present(&self, view: &DaemonView) -> Arc<Present> {
        let mut state = self.state.lock();
        let availability = view.check_table.availability();
        let (config, impaired) = (view.reload.status_page.load_full(), availability.impaired());
        let last = &state.present;
        if !Arc::ptr_eq(&last.config, &config) || !Arc::ptr_eq(&last.impaired, &impaired) {
            let mut history = last.history.clone();
            let service = |(group, name)| {
                let condition = config.condition(availability, &impaired, &name);
                Service { name, group, condition, since: None }
            };
            let mut services: Vec<_> = config.list(availability).into_iter().map(service).collect();
            let conditions = services.iter().map(|it| (it.name.shared(), it.condition));
            state.is_unsaved |= history.observe(clock::now().millis(), conditions);
            for service in &mut services {
                service.since = history.since(service.name.as_str());
            }
            state.present = Arc::new(Present { config, impaired, services, history });
        }
        Arc::clone(&state.present)
    }

    /// What is there to save, if anything is new.
    fn take_unsaved(&self) -> Option<Arc<Present>> {
        let mut state = self.state.lock();
        mem::take(&mut state.is_unsaved).then(|| Arc::clone(&state.present))
    }
}

/// Continues from the files in a data directory. Call it before the API is served. Returns the task that
/// follows the services and saves their history until `stop`.
pub(crate) async fn open(
    view: DaemonView,
    directory: PathBuf,
    stop: CancellationToken,
) -> impl Future<Output = ()> {
    let (board, path) = (Arc::clone(&view.status_board), directory.join(HISTORY));
    blocking(move || {
        board.messages.load(directory.join(MESSAGES));
        let history = file::load(&directory.join(HISTORY));
        board.state.lock().present = Arc::new(Present { history, ..Present::default() });
    })
    .await;
    async move {
        let following = async {
            loop {
                sleep(TICK).await;
                view.status_board.present(&view);
            }
        };
        tokio::join!(stop.run_until_cancelled(following), save(&view.status_board, path, &stop));
    }
}

async fn save(board: &Board, path: PathBuf, stop: &CancellationToken) {
    let mut has_failed = false;
    loop {
        let is_last = stop.run_until_cancelled(sleep(SAVE_EVERY)).await.is_none();
        if let Some(present) = board.take_unsaved() {
            let path = path.clone();
            let saved = blocking(move || file::save(&path, &present.history)).await;
            if let (Err(error), false) = (&saved, has_failed) {
                warn!(%error, file = HISTORY, "Cannot save the history of the status page");
            }
            has_failed = saved.is_err();
            board.state.lock().is_unsaved |= has_failed;
        }
        if is_last {
            return;
        }
    }
}

pub(in crate::api) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    spawn_blocking(work).await.unwrap_or_else(|panicked| resume_unwind(panicked.into_panic()))
}
