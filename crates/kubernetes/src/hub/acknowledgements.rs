//! The acknowledgements that either replica has been given, in an annotation of the state's `ConfigMap`.

use std::fmt;

use futures_util::future::BoxFuture;

use rollcall_monitor::incidents::acknowledgements::Keeper;

use super::state::{Error, Store};

const ANNOTATION: &str = "rollcall.dev/acknowledgements";

pub struct Annotation(pub Store);

impl Keeper for Annotation {
    fn read(&self) -> BoxFuture<'_, Result<String, String>> {
        let Self(store) = self;
        Box::pin(async move {
            store.read_annotation(ANNOTATION).await.map_err(|error| error.to_string())
        })
    }

    fn replace<'a>(&'a self, old: &'a str, new: String) -> BoxFuture<'a, Result<bool, String>> {
        let Self(store) = self;
        Box::pin(async move {
            match store.write_annotation(ANNOTATION, |found| found == old, new).await {
                Ok(()) => Ok(true),
                Err(Error::Overtaken) => Ok(false),
                Err(error) => Err(error.to_string()),
            }
        })
    }
}

impl fmt::Debug for Annotation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Annotation").finish_non_exhaustive()
    }
}
