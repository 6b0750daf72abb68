//! The maintenance that operators have asked of any replica, as a JSON object in an annotation of the state's
//! `ConfigMap`. So it can be followed without fetching the state.

use std::collections::BTreeMap;

use arcstr::ArcStr;

use super::state::{Error, Store};

const ANNOTATION: &str = "rollcall.dev/maintenance";

pub type Requests = BTreeMap<ArcStr, ArcStr>;

/// An annotation that cannot be read is empty, so that outages page.
fn requests(text: &str) -> Requests {
    serde_json::from_str(text).unwrap_or_default()
}

impl Store {
    pub async fn read_maintenance(&self) -> Result<Requests, Error> {
        Ok(requests(&self.read_annotation(ANNOTATION).await?))
    }

    /// Replaces `old`, and nothing newer.
    pub async fn write_maintenance(&self, old: &Requests, new: &Requests) -> Result<(), Error> {
        let text = serde_json::to_string(new).expect("it is JSON");
        self.write_annotation(ANNOTATION, |found| requests(found) == *old, text).await
    }
}
