//! The lock in Consul that makes one of several daemons the writer.

use std::time::Duration;

use arcstr::ArcStr;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use http::StatusCode;
use serde_json::{Value, json};
use tokio::time::Instant;
use tracing::info;

use rollcall_model::verbatim;
use rollcall_outbound::{consul::Api, http::Error};

use super::transact;

/// The shortest that Consul allows. It ends a session after up to twice as long.
const TTL: &str = "10s";

/// How often the session is renewed, and the lock is asked for.
const RENEW: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct Lock {
    key: String,
    /// The name of this daemon, which is the value of the key while it has the lock.
    holder: ArcStr,
    session: Option<String>,
    /// `None` if that has to be found out.
    is_held: Option<bool>,
    renewed: Option<Instant>,
}

impl Lock {
    pub(super) const fn new(key: String, holder: ArcStr) -> Self {
        Self { key, holder, session: None, is_held: None, renewed: None }
    }

    /// The operation that fails unless this daemon has the lock; `None` if another has it.
    pub(super) async fn fence(&mut self, api: &Api) -> Result<Option<Value>, String> {
        if self.renewed.is_none_or(|renewed| renewed.elapsed() >= RENEW) {
            let session =
                self.session(api).await.map_err(|error| format!("no session: {error}"))?;
            if self.is_held != Some(true) {
                self.acquire(api, &session).await?;
            }
            self.renewed = Some(Instant::now());
        }
        let session = self.session.as_ref().filter(|_| self.is_held == Some(true));
        Ok(session
            .map(|id| json!({ "KV": { "Verb": "check-session", "Key": self.key, "Session": id } })))
    }

    /// Notes that the fence has failed.
    pub(super) const fn invalidate(&mut self) {
        self.is_held = None;
    }

    pub(super) async fn release(self, api: &Api) {
        if let Some(id) = self.session {
            // Otherwise it expires.
            drop(api.put(&format!("/v1/session/destroy/{id}"), &Value::Null).await);
        }
    }

    /// Renews the session, or creates one.
    async fn session(&mut self, api: &Api) -> Result<String, String> {
        if let Some(id) = self.session.clone() {
            match api.put(&format!("/v1/session/renew/{id}"), &Value::Null).await {
                Ok(_) => return Ok(id),
                Err(Error::Status { status: StatusCode::NOT_FOUND, .. }) => {
                    (self.session, self.is_held) = (None, None);
                }
                Err(error) => return Err(error.to_string()),
            }
        }
        // No delay is needed, since every write of the last holder is fenced.
        let name = format!("rollcall on {}", self.holder);
        let wanted = json!({ "Name": name, "TTL": TTL, "Behavior": "delete", "LockDelay": "0s" });
        let created = api.put("/v1/session/create", &wanted).await.map_err(|e| e.to_string())?;
        let created = verbatim::parse(created.body()).unwrap_or_default();
        let id = created["ID"].as_str().ok_or("the answer has no ID")?;
        Ok(self.session.insert(id.to_owned()).clone())
    }

    async fn acquire(&mut self, api: &Api, session: &str) -> Result<(), String> {
        let (key, value) = (&self.key, BASE64_STANDARD.encode(self.holder.as_bytes()));
        let lock =
            json!({ "KV": { "Verb": "lock", "Key": key, "Session": session, "Value": value } });
        let refusals = transact(api, vec![lock]).await?;
        if let Some(refusal) = refusals.iter().find(|it| !it.what.contains("already held")) {
            return Err(format!("cannot lock {key}: {}", refusal.what));
        }
        let is_held = refusals.is_empty();
        if self.is_held.replace(is_held) != Some(is_held) {
            let who = if is_held { "This" } else { "Another" };
            info!(key, "{who} daemon writes the statuses to Consul");
        }
        Ok(())
    }
}
