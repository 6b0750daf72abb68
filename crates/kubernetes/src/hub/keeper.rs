//! A list that the replicas share, such as the acknowledgements, in an annotation of the state's `ConfigMap`.

use std::fmt;

use futures_util::future::BoxFuture;

use rollcall_monitor::shared_list::Keeper;

use super::state::{Error, Store};

pub struct Annotation {
    store: Store,
    name: String,
}

impl Annotation {
    pub fn new(store: Store, list: &str) -> Self {
        Self { store, name: format!("rollcall.dev/{list}") }
    }
}

impl Keeper for Annotation {
    fn read(&self) -> BoxFuture<'_, Result<String, String>> {
        let Self { store, name } = self;
        Box::pin(
            async move { store.read_annotation(name).await.map_err(|error| error.to_string()) },
        )
    }

    fn replace<'a>(&'a self, old: &'a str, new: String) -> BoxFuture<'a, Result<bool, String>> {
        let Self { store, name } = self;
        Box::pin(async move {
            match store.write_annotation(name, |found| found == old, new).await {
                Ok(()) => Ok(true),
                Err(Error::Overtaken) => Ok(false),
                Err(error) => Err(error.to_string()),
            }
        })
    }
}

impl fmt::Debug for Annotation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Annotation").field("name", &self.name).finish_non_exhaustive()
    }
}
