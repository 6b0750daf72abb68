//! Keeps what has been rendered for the public until its contents change.
//!
//! A cache renders one document at a time, aside from the threads that answer requests. Those who ask for the same one
//! meanwhile all get that.

use std::{collections::HashMap, sync::Arc, time::Duration};

use tokio::time::Instant;

use rollcall_agent::upkeep::maintenance::Window;
use rollcall_model::sync::Mutex;
use rollcall_monitor::status_page::{Page, messages};
use rollcall_runtime::tasks::blocking;

use super::document::{self, Document};
use crate::{error::ApiResult, view::DaemonView};

/// Ages, availability and planned times change without any change of the contents.
const KEPT_FOR: Duration = Duration::from_secs(document::MAX_AGE);

/// Most bytes of the documents in a cache. Beyond that, all are dropped.
const MAX_BYTES: usize = 8 << 20;

/// What the status page is made of. Each part is replaced when it changes.
#[derive(Debug)]
pub(crate) struct Contents {
    pub(crate) page: Arc<Page>,
    pub(crate) messages: Arc<messages::List>,
    pub(crate) windows: Arc<Vec<Window>>,
}

impl Contents {
    fn of(view: &DaemonView) -> Self {
        let state = &view.services.status_page;
        Self {
            page: state.page(),
            messages: state.messages.list(),
            windows: view.maintenance.windows(),
        }
    }

    fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.page, &other.page)
            && Arc::ptr_eq(&self.messages, &other.messages)
            && Arc::ptr_eq(&self.windows, &other.windows)
    }
}

/// Two, so that a crawler of the thousands of `others` neither displaces what most visitors ask for, nor has them wait.
#[derive(Debug, Default)]
pub(crate) struct Caches {
    /// The page without a query, the feed, the summary and the logo.
    pub(crate) main: Arc<Cache>,
    pub(crate) others: Arc<Cache>,
}

#[derive(Debug, Default)]
pub(crate) struct Cache {
    kept: Mutex<Option<Kept>>,
    rendering: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Debug)]
struct Kept {
    contents: Contents,
    since: Instant,
    documents: HashMap<String, Arc<Document>>,
    bytes: usize,
}

impl Kept {
    fn is_current(&self, contents: &Contents) -> bool {
        self.contents.is_same(contents) && self.since.elapsed() < KEPT_FOR
    }
}

impl Cache {
    /// The document with this key. `render` must depend on nothing of the request but the key.
    pub(crate) async fn document(
        self: &Arc<Self>,
        view: &DaemonView,
        key: String,
        render: impl FnOnce(&DaemonView, &Contents) -> ApiResult<Document> + Send + 'static,
    ) -> ApiResult<Arc<Document>> {
        if let Some(document) = self.get(&key, &Contents::of(view)) {
            return Ok(document);
        }
        let turn = Arc::clone(&self.rendering).lock_owned().await;
        let contents = Contents::of(view);
        if let Some(document) = self.get(&key, &contents) {
            return Ok(document);
        }
        let (own, view) = (Arc::clone(self), Box::new(view.clone()));
        blocking(move || {
            // Held here, so that a client that hangs up cannot have another rendering begin beside this one.
            let _turn = turn;
            let document = Arc::new(render(&view, &contents)?);
            own.put(key, contents, &document);
            Ok(document)
        })
        .await
    }

    fn get(&self, key: &str, contents: &Contents) -> Option<Arc<Document>> {
        self.kept.lock().as_ref().filter(|it| it.is_current(contents))?.documents.get(key).cloned()
    }

    fn put(&self, key: String, contents: Contents, document: &Arc<Document>) {
        let mut kept = self.kept.lock();
        kept.take_if(|it| !it.is_current(&contents) || it.bytes > MAX_BYTES);
        let (since, documents) = (Instant::now(), HashMap::new());
        let kept = kept.get_or_insert(Kept { contents, since, documents, bytes: 0 });
        kept.bytes += key.len() + document.size();
        kept.documents.insert(key, Arc::clone(document));
    }
}
