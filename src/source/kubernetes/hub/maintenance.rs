//! The maintenance that operators have asked of any replica, as a JSON object in an annotation of the state's
//! `ConfigMap`. So it can be followed without fetching the state.

use std::collections::BTreeMap;

use arcstr::ArcStr;
use kube::{ResourceExt as _, api::ObjectMeta};

use super::state::{Error, Store};

const ANNOTATION: &str = "rollcall.dev/maintenance";

pub(crate) type Requests = BTreeMap<ArcStr, ArcStr>;

/// One that cannot be read is empty, so that outages page.
fn requests(metadata: &ObjectMeta) -> Requests {
    let text = metadata.annotations.as_ref().and_then(|all| all.get(ANNOTATION));
    text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
}

impl Store {
    pub(crate) async fn read_maintenance(&self) -> Result<Requests, Error> {
        Ok(requests(&self.get_metadata().await?))
    }

    /// Replaces `old`, and nothing newer.
    pub(crate) async fn write_maintenance(
        &self,
        old: &Requests,
        new: &Requests,
    ) -> Result<(), Error> {
        let mut found = self.get().await?;
        if requests(&found.metadata) != *old {
            return Err(Error::Overtaken);
        }
        let text = serde_json::to_string(new).expect("it is JSON");
        found.annotations_mut().insert(ANNOTATION.to_owned(), text);
        self.replace(&found).await.map(drop)
    }
}
