//! A list that the daemons of a cluster share, such as the acknowledgements, in one key beside the catalog.
//!
//! A release without that list never reads its key.

use futures_util::future::BoxFuture;

use rollcall_monitor::shared_list::Keeper;
use rollcall_outbound::etcd::{self, compare, op, pb};

use super::Connection;

#[derive(Debug)]
pub struct Key {
    client: etcd::Client,
    name: String,
}

impl Key {
    pub fn new(connection: &Connection, list: &str) -> Self {
        let name = format!("{}{list}", connection.config.prefix());
        Self { client: connection.client.clone(), name }
    }

    /// The text, and the revision at which it was put.
    async fn get(&self) -> Result<(String, i64), String> {
        let (found, _) = self.client.get(self.name.as_str()).await.map_err(|it| it.to_string())?;
        let found = found.unwrap_or_default();
        Ok((String::from_utf8_lossy(&found.value).into_owned(), found.mod_revision))
    }
}

impl Keeper for Key {
    fn read(&self) -> BoxFuture<'_, Result<String, String>> {
        Box::pin(async { Ok(self.get().await?.0) })
    }

    fn replace<'a>(&'a self, old: &'a str, new: String) -> BoxFuture<'a, Result<bool, String>> {
        Box::pin(async move {
            let (found, revision) = self.get().await?;
            if found != old {
                return Ok(false);
            }
            let compare = vec![compare::mod_revision(self.name.as_str(), revision)];
            let success = vec![op::put(self.name.as_str(), new)];
            let written = self.client.txn(pb::TxnRequest { compare, success, failure: Vec::new() });
            Ok(written.await.map_err(|it| it.to_string())?.succeeded)
        })
    }
}
