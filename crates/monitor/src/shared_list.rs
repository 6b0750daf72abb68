//! A short list that operators change, such as the acknowledgements, and that all daemons must have alike.
//!
//! A single daemon has it in a file. Several daemons have it at a [`Keeper`], which each reads again and again and
//! changes by compare-and-swap; their files are only copies, for a start without it.

use std::{
    fmt, io,
    path::Path,
    sync::{
        OnceLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use futures_util::future::BoxFuture;
use serde::{Serialize, de::DeserializeOwned};
use tokio::time::{sleep, timeout};
use tracing::warn;

use rollcall_runtime::{files::StateFile, housekeeping, tasks::blocking};

/// How often the keeper is read.
const READ_EVERY: Duration = Duration::from_secs(2);

/// The longest wait for other changes at this daemon.
const TURN_WAIT: Duration = Duration::from_secs(3);

/// How often a change is tried while other daemons overtake it.
const ATTEMPTS: usize = 8;

/// Holds one text for several daemons. An error is a message for the user.
pub trait Keeper: fmt::Debug + Send + Sync {
    /// The latest text. It is empty at first.
    fn read(&self) -> BoxFuture<'_, Result<String, String>>;

    /// Replaces `old`, and nothing newer. Returns whether it has.
    fn replace<'a>(&'a self, old: &'a str, new: String) -> BoxFuture<'a, Result<bool, String>>;
}

/// Why a change of the list with this name is not stored.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot store the {0}: {1}")]
    Unavailable(&'static str, String),
    #[error("cannot write the {0} to disk: {1}")]
    Write(&'static str, io::Error),
}

/// Where a list is stored.
#[derive(Debug, Default)]
pub(crate) struct Storage {
    /// Unset if another program serves the API without a data directory.
    file: OnceLock<StateFile>,
    is_shared: AtomicBool,
    keeper: OnceLock<Box<dyn Keeper>>,
    /// The number of changes made at the keeper, so that an earlier read does not undo one. It is locked for the whole
    /// of a change.
    turn: tokio::sync::Mutex<u64>,
}

impl Storage {
    /// Refuses changes until [`Self::share_through`], since the keeper's list would replace them.
    pub(crate) fn expect_keeper(&self) {
        self.is_shared.store(true, Relaxed);
    }

    /// The first keeper stays.
    pub(crate) fn share_through(&self, keeper: impl Keeper + 'static) {
        self.keeper.get_or_init(|| Box::new(keeper));
        self.expect_keeper();
    }
}

/// Whoever holds a list in memory. The provided methods keep that in step with the [`Storage`].
pub(crate) trait SharedList: Sync {
    type Entry: Clone + Serialize + DeserializeOwned + Send + Sync + 'static;

    /// The contents of the file.
    type Saved: Serialize
        + DeserializeOwned
        + From<Vec<Self::Entry>>
        + Into<Vec<Self::Entry>>
        + Send
        + 'static;

    /// The entries' name in the plural, which is also that of the file.
    const NAME: &str;

    fn storage(&self) -> &Storage;

    fn entries(&self) -> Vec<Self::Entry>;

    /// Puts the list into effect. Returns whether it differs from the one before.
    fn show(&self, list: &[Self::Entry]) -> bool;

    async fn load_list(&self, directory: &Path) {
        let file = StateFile::new(directory.join(format!("{}.json", Self::NAME)), 1);
        let file = self.storage().file.get_or_init(|| file).clone();
        let saved = blocking(move || file.load(|saved: Self::Saved| Ok(saved.into())));
        self.show(&saved.await.unwrap_or_default());
    }

    /// Returns at once if the list is not shared, and otherwise never.
    async fn follow_keeper(&self) {
        let mut has_failed = false;
        while self.storage().is_shared.load(Relaxed) {
            let result = self.refresh().await;
            if !has_failed && let Err(error) = &result {
                warn!(%error, "Cannot read the {}; will retry", Self::NAME);
            }
            has_failed = result.is_err();
            sleep(if has_failed { housekeeping::IDLE } else { READ_EVERY }).await;
        }
    }

    async fn refresh(&self) -> Result<(), String> {
        let storage = self.storage();
        let Some(keeper) = storage.keeper.get() else { return Ok(()) };
        let before = *storage.turn.lock().await;
        let text = keeper.read().await?;
        let turn = storage.turn.lock().await;
        // The text may be older than a change that was made while it was read.
        if *turn == before {
            self.copy(decode(&text)).await;
        }
        Ok(())
    }

    /// Edits the list and stores it. `edit` runs again whenever another daemon has changed the list first.
    async fn change<E: From<Error>>(
        &self,
        edit: impl Fn(&mut Vec<Self::Entry>) -> Result<(), E>,
    ) -> Result<(), E> {
        let storage = self.storage();
        let unavailable = |why: String| Error::Unavailable(Self::NAME, why);
        let turn = timeout(TURN_WAIT, storage.turn.lock()).await;
        let mut turn = turn.map_err(|_| unavailable("earlier changes are still waiting".into()))?;
        if !storage.is_shared.load(Relaxed) {
            let mut list = self.entries();
            edit(&mut list)?;
            if let Some(file) = storage.file.get().cloned() {
                let saved = Self::Saved::from(list.clone());
                let written = blocking(move || file.save(saved)).await;
                written.map_err(|error| Error::Write(Self::NAME, error))?;
            }
            self.show(&list);
            return Ok(());
        }
        let keeper = storage.keeper.get().ok_or_else(|| unavailable("still starting".into()))?;
        for _ in 0..ATTEMPTS {
            let old = keeper.read().await.map_err(unavailable)?;
            let mut list = decode(&old);
            edit(&mut list)?;
            let new = encode(&list);
            if new == old || keeper.replace(&old, new).await.map_err(unavailable)? {
                *turn += 1;
                self.copy(list).await;
                return Ok(());
            }
        }
        Err(unavailable("other daemons keep changing them".into()).into())
    }

    /// Takes over the keeper's list.
    async fn copy(&self, list: Vec<Self::Entry>) {
        if self.show(&list)
            && let Some(file) = self.storage().file.get()
        {
            let saved = Self::Saved::from(list);
            file.store(move |file| file.save(saved)).await;
        }
    }
}

/// The text that a keeper holds.
pub(crate) fn encode<T: Serialize>(list: &[T]) -> String {
    serde_json::to_string(list).expect("it is JSON")
}

/// A text that cannot be read is empty, so that it keeps nobody from being told.
fn decode<T: DeserializeOwned>(text: &str) -> Vec<T> {
    serde_json::from_str(text).unwrap_or_default()
}

#[cfg(test)]
pub(crate) mod testing {
    use std::sync::Arc;

    use futures_util::FutureExt as _;

    use rollcall_model::sync::Mutex;

    use super::*;

    /// A keeper that is away while it has `None`. The answer to a read takes a moment.
    #[derive(Debug, Clone)]
    pub(crate) struct Memory(pub(crate) Arc<Mutex<Option<String>>>);

    impl Memory {
        pub(crate) fn new() -> Self {
            Self(Arc::new(Mutex::new(Some(String::new()))))
        }
    }

    impl Keeper for Memory {
        fn read(&self) -> BoxFuture<'_, Result<String, String>> {
            let text = self.0.lock().clone().ok_or_else(|| "it is away".to_owned());
            sleep(Duration::from_millis(10)).map(|()| text).boxed()
        }

        fn replace<'a>(&'a self, old: &'a str, new: String) -> BoxFuture<'a, Result<bool, String>> {
            let is_replaced = self.0.lock().as_mut().filter(|it| *it == old).map(|it| *it = new);
            std::future::ready(Ok(is_replaced.is_some())).boxed()
        }
    }
}
