//! What the leader has told people, in a `ConfigMap`, so that its successor neither repeats nor forgets it.
//!
//! It is a gzipped JSON object with a `version`: a new field needs a default.

use std::{
    collections::BTreeMap,
    io::{self, Read as _},
    sync::Arc,
};

use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use k8s_openapi::{ByteString, api::core::v1::ConfigMap};
use kube::{
    Api, Client, Resource, ResourceExt as _,
    api::{ObjectMeta, PostParams},
};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::time::timeout;
use tracing::{error, info, warn};

use rollcall_judge::incident::History;
use rollcall_model::sync::Mutex;
use rollcall_runtime::tasks::blocking;

use super::{
    Verdicts,
    lease::{self, TIMEOUT},
};

const KEY: &str = "state.json.gz";
const VERSION: u32 = 1;

/// Most bytes of it. A `ConfigMap` holds 1 MiB.
const MAX_SIZE: usize = 1000 << 10;

/// Most bytes that are unpacked.
const MAX_UNPACKED: u64 = 256 << 20;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct State {
    version: u32,
    pub verdicts: Verdicts,
    pub incidents: Arc<History>,
    /// The files of the receivers in the data directory, by name.
    pub files: BTreeMap<String, Value>,
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Api(#[from] kube::Error),
    #[error("the API server does not answer")]
    Timeout,
    #[error("it has been written or deleted since")]
    Overtaken,
}

impl Error {
    /// The API server's message, if it lacks the `ConfigMap` or does not allow its use.
    pub fn refusal(&self) -> Option<String> {
        if let Self::Api(error) = self { lease::refusal(error) } else { None }
    }
}

/// The `ConfigMap`, as it was last read or written.
#[derive(Clone)]
pub struct Store {
    api: Api<ConfigMap>,
    hub: String,
    name: String,
    last: ConfigMap,
    /// The metadata as any clone has last seen it, since the clones that follow annotations look more often.
    metadata: Arc<Mutex<ObjectMeta>>,
}

impl State {
    pub const fn new(
        verdicts: Verdicts,
        incidents: Arc<History>,
        files: BTreeMap<String, Value>,
    ) -> Self {
        Self { version: VERSION, verdicts, incidents, files }
    }

    /// Leaves out what matters least until it fits.
    pub(super) fn pack(mut self, most: usize) -> Vec<u8> {
        let mut savings =
            [Self::drop_past, Self::drop_tickets, Self::drop_messages, Self::drop_all].into_iter();
        loop {
            let mut packed = io::BufWriter::new(GzEncoder::new(Vec::new(), Compression::default()));
            serde_json::to_writer(&mut packed, &self).expect("it is JSON");
            let packed = packed
                .into_inner()
                .ok()
                .and_then(|encoder| encoder.finish().ok())
                .unwrap_or_default();
            match savings.next() {
                Some(save) if packed.len() > most => save(&mut self),
                Some(_) | None => return packed,
            }
        }
    }

    fn drop_past(&mut self) {
        Arc::make_mut(&mut self.incidents).forget_closed();
    }

    fn drop_tickets(&mut self) {
        self.verdicts.drop_tickets();
        for alerts in self.files.values_mut().filter_map(Value::as_array_mut) {
            alerts.retain(|alert| alert["labels"]["severity"] == "critical");
        }
    }

    fn drop_messages(&mut self) {
        warn!("The hub's state is too large; a successor will repeat the open messages");
        self.incidents = Arc::default();
        self.files.retain(|_, file| file.is_array());
    }

    fn drop_all(&mut self) {
        *self = Self { version: VERSION, ..Self::default() };
    }

    pub(super) fn unpack(packed: &[u8]) -> io::Result<Self> {
        let json = io::BufReader::new(GzDecoder::new(packed).take(MAX_UNPACKED));
        let state: Self = serde_json::from_reader(json)?;
        if state.version != VERSION {
            let text = format!("it has version {}; this release reads {VERSION}", state.version);
            return Err(io::Error::other(text));
        }
        Ok(state)
    }
}

impl Store {
    pub fn new(client: Client, hub: &str) -> Self {
        Self {
            api: Api::default_namespaced(client),
            hub: hub.to_owned(),
            name: format!("{hub}-state"),
            last: ConfigMap::default(),
            metadata: Arc::default(),
        }
    }

    /// `None` if no hub has written it yet. One that cannot be used reads as empty, so that all outages page again.
    pub async fn read(&mut self) -> Result<Option<State>, Error> {
        let is_known = self.refresh().await?;
        let packed = self.last.binary_data.as_ref().and_then(|data| data.get(KEY)).cloned();
        let Some(ByteString(packed)) = packed else { return Ok(None) };
        let state = blocking(move || State::unpack(&packed)).await;
        // A standby reads the same state again and again, and logs this only once.
        if !is_known && let Err(error) = &state {
            error!(name = self.name, %error, "Cannot use the state of the last hub");
        }
        Ok(Some(state.unwrap_or_default()))
    }

    /// Fetches the `ConfigMap`, or creates it as it last was. Returns whether it has the state that was last read or
    /// written.
    pub async fn refresh(&mut self) -> Result<bool, Error> {
        let found = match self.get().await {
            Err(Error::Api(kube::Error::Api(status))) if status.code == 404 => {
                let metadata = lease::new_metadata(&self.name, &self.hub, &self.metadata.lock());
                let new = ConfigMap { metadata, ..self.last.clone() };
                let created = self.request(self.api.create(&PostParams::default(), &new)).await?;
                info!(name = self.name, "Created the ConfigMap of the hub's state");
                created
            }
            found => found?,
        };
        let is_known = found.binary_data == self.last.binary_data;
        self.last = found;
        Ok(is_known)
    }

    /// Replaces what was last read or written, and nothing newer.
    pub async fn write(&mut self, state: State) -> Result<(), Error> {
        let packed = ByteString(blocking(move || state.pack(MAX_SIZE)).await);
        let data = Some(BTreeMap::from([(KEY.to_owned(), packed)]));
        let mut is_retry = false;
        loop {
            let new = ConfigMap { binary_data: data.clone(), ..self.last.clone() };
            match self.replace(&new).await {
                Ok(stored) => {
                    self.last = stored;
                    return Ok(());
                }
                // Only the metadata may have changed. Or a write has succeeded unseen: the caller knows whether it
                // leads.
                Err(Error::Overtaken) => {
                    let is_known = self.refresh().await?;
                    if !is_known || is_retry {
                        return Err(Error::Overtaken);
                    }
                    is_retry = true;
                }
                Err(error) => return Err(error),
            }
        }
    }

    async fn replace(&self, new: &ConfigMap) -> Result<ConfigMap, Error> {
        match self.request(self.api.replace(&self.name, &PostParams::default(), new)).await {
            Err(Error::Api(kube::Error::Api(status))) if status.code == 404 => {
                Err(Error::Overtaken)
            }
            answer => answer,
        }
    }

    async fn request<T: Resource>(
        &self,
        request: impl Future<Output = kube::Result<T>>,
    ) -> Result<T, Error> {
        match timeout(TIMEOUT, Box::pin(request)).await {
            Ok(Err(kube::Error::Api(status))) if status.code == 409 => Err(Error::Overtaken),
            Ok(answer) => {
                Ok(answer.inspect(|object| self.metadata.lock().clone_from(object.meta()))?)
            }
            Err(_) => Err(Error::Timeout),
        }
    }

    /// Reads an annotation without fetching the state. One that is absent is empty.
    pub(super) async fn read_annotation(&self, name: &str) -> Result<String, Error> {
        let found = self.request(self.api.get_metadata(&self.name)).await?;
        Ok(found.annotations().get(name).cloned().unwrap_or_default())
    }

    /// Replaces an annotation that `is_expected`, and nothing newer.
    pub(super) async fn write_annotation(
        &self,
        name: &str,
        is_expected: impl FnOnce(&str) -> bool,
        text: String,
    ) -> Result<(), Error> {
        let mut found = self.get().await?;
        if !is_expected(found.annotations().get(name).map_or("", String::as_str)) {
            return Err(Error::Overtaken);
        }
        found.annotations_mut().insert(name.to_owned(), text);
        self.replace(&found).await.map(drop)
    }

    async fn get(&self) -> Result<ConfigMap, Error> {
        self.request(self.api.get(&self.name)).await
    }
}
