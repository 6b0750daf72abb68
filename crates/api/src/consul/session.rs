//! Sessions: the leases behind locks.

use std::{sync::Arc, time::Duration};

use arcstr::ArcStr;
use axum::extract::Path;
use bytes::Bytes;
use serde::{
    Deserialize, Deserializer, Serialize,
    de::{Error, Visitor},
};
use serde_json::json;
use uuid::Uuid;

use rollcall_agent::ALIVE;
use rollcall_model::duration::Period;
use rollcall_store::{
    Tables, Topic,
    etcd::{Fence, Removal},
    expiry::Stopping,
    row::{self, Behavior},
    session::Untenable,
};

use super::{
    codec::{decode, json},
    read::read,
};
use crate::{
    auth::{Caller, Denied, Level, Resource},
    blocking::Answer,
    error::{ApiError, ApiResult},
    request::ApiRequest,
};

/// The session a client asks for. Omitted fields have Consul's defaults.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Wanted {
    name: ArcStr,
    node: ArcStr,
    lock_delay: LockDelay,
    checks: Option<Vec<ArcStr>>,
    node_checks: Option<Vec<ArcStr>>,
    service_checks: Vec<ServiceCheck>,
    behavior: String,
    #[serde(rename = "TTL")]
    ttl: ArcStr,
}

/// A check of an instance, as referenced by a session.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct ServiceCheck {
    #[serde(rename = "ID")]
    id: ArcStr,
    namespace: String,
}

#[derive(Debug)]
struct LockDelay(Duration);

impl Default for LockDelay {
    fn default() -> Self {
        Self(Duration::from_secs(15))
    }
}

/// Accepts a string in Go's duration format or a number of nanoseconds; numbers below 1000 are
/// seconds.
impl<'de> Deserialize<'de> for LockDelay {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Go;

        impl Visitor<'_> for Go {
            type Value = LockDelay;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("a duration such as \"15s\"")
            }

            fn visit_u64<E: Error>(self, number: u64) -> Result<LockDelay, E> {
                Ok(LockDelay(match number {
                    0..1000 => Duration::from_secs(number),
                    nanos => Duration::from_nanos(nanos),
                }))
            }

            fn visit_i64<E: Error>(self, number: i64) -> Result<LockDelay, E> {
                let number = u64::try_from(number);
                self.visit_u64(number.map_err(|_| E::custom("a duration must not be negative"))?)
            }

            fn visit_f64<E: Error>(self, number: f64) -> Result<LockDelay, E> {
                let scale = if number < 1000.0 { 1.0 } else { 1e9 };
                Duration::try_from_secs_f64(number / scale).map(LockDelay).map_err(E::custom)
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<LockDelay, E> {
                let period: Period = text.parse().map_err(E::custom)?;
                self.visit_u64(u64::try_from(period.get().as_nanos()).map_err(E::custom)?)
            }
        }

        deserializer.deserialize_any(Go)
    }
}

/// A session as Consul shows it.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Shown<'a> {
    #[serde(rename = "ID")]
    id: &'a str,
    name: &'a str,
    node: &'a str,
    lock_delay: u64,
    behavior: &'static str,
    #[serde(rename = "TTL")]
    ttl: &'a str,
    node_checks: &'a [ArcStr],
    service_checks: Option<Vec<ServiceCheck>>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    checks: &'a [ArcStr],
    create_index: u64,
    modify_index: u64,
}

impl<'a> From<&'a row::Session> for Shown<'a> {
    fn from(session: &'a row::Session) -> Self {
        let check = |id: &ArcStr| ServiceCheck { id: id.clone(), ..ServiceCheck::default() };
        let checks: Vec<_> = session.service_checks.iter().map(check).collect();
        Self {
            id: &session.id,
            name: &session.name,
            node: &session.node,
            lock_delay: session.lock_delay,
            behavior: session.behavior.as_str(),
            ttl: &session.ttl,
            node_checks: &session.node_checks,
            service_checks: Some(checks).filter(|checks| !checks.is_empty()),
            checks: &session.checks,
            create_index: session.stamp.create,
            modify_index: session.stamp.modify,
        }
    }
}

impl From<Untenable> for ApiError {
    fn from(untenable: Untenable) -> Self {
        Self::failed(&untenable)
    }
}

/// The node's checks, and those in the deprecated field `Checks`, which adds to the former. An empty
/// list in either means none in both, as in Consul.
fn checks(
    of_node: Option<Vec<ArcStr>>,
    deprecated: Option<Vec<ArcStr>>,
) -> (Vec<ArcStr>, Vec<ArcStr>) {
    const DEFAULT: &str = "serfHealth";
    let of_node = of_node.unwrap_or_else(|| vec![DEFAULT.into()]);
    match deprecated {
        Some(checks) if checks.is_empty() || of_node.is_empty() => (Vec::new(), Vec::new()),
        Some(checks) if *checks != [DEFAULT] => (of_node, checks),
        Some(_) | None => (of_node, Vec::new()),
    }
}

impl Wanted {
    fn into_row(self, own_node: &ArcStr) -> ApiResult<row::Session> {
        let behavior = match &*self.behavior {
            "" | "release" => Behavior::Release,
            "delete" => Behavior::Delete,
            other => {
                let text = format!("Invalid Behavior setting '{other}'");
                return Err(ApiError::internal(text));
            }
        };
        let (node_checks, checks) = checks(self.node_checks, self.checks);
        Ok(row::Session {
            id: Uuid::new_v4().to_string().into(),
            name: self.name,
            node: if self.node.is_empty() { own_node.clone() } else { self.node },
            node_checks,
            checks,
            service_checks: self.service_checks.into_iter().map(|check| check.id).collect(),
            lock_delay: u64::try_from(self.lock_delay.0.as_nanos()).unwrap_or(u64::MAX),
            behavior,
            ttl: self.ttl,
            stamp: row::Stamp::default(),
        })
    }
}

pub(super) async fn create(asked: ApiRequest, body: Bytes) -> ApiResult {
    let app = &*asked.app;
    asked.params.validate_read()?;
    let is_blank = body.trim_ascii().is_empty();
    let wanted: Option<Wanted> = if is_blank { None } else { decode(&body)? };
    let session = wanted.unwrap_or_default().into_row(&app.view.node_name)?;
    app.view.catalog().read().admit(&session.clone().into())?;
    let id = session.id.clone();
    let written = app.view.catalog().transact(|tx| {
        asked.caller.require(Level::Write, Resource::Sessions, &session.node)?;
        // A session shows whether its checks are critical. Every session may have the default one.
        for check in session.all_checks().filter(|check| **check != ALIVE) {
            asked.caller.require_check(Level::Read, tx, &session.node, check)?;
        }
        tx.create_session(session.clone()).map_err(ApiError::from)
    });
    written.await?;
    Ok(json(&asked.params, &json!({ "ID": id })))
}

/// Requires write on the session with this id, if there is one.
fn require_session(caller: &Caller, tables: &Tables, id: &str) -> Result<(), Denied> {
    let session = tables.session(id);
    session
        .map_or(Ok(()), |session| caller.require(Level::Write, Resource::Sessions, &session.node))
}

pub(super) async fn destroy(Path(id): Path<String>, asked: ApiRequest) -> ApiResult {
    asked.params.validate_read()?;
    let destroy = |tx: &mut rollcall_store::Tx<'_>| {
        require_session(&asked.caller, tx, &id)?;
        for lock in tx.held_by(&id) {
            asked.caller.require(Level::Write, Resource::Keys, &lock.key)?;
        }
        tx.destroy_session(&id);
        Ok::<_, ApiError>(true)
    };
    let (removal, fence) = (Removal::Session(id.as_str().into()), Fence::default());
    let done = asked.app.view.catalog().transact_removal(&removal, &fence, destroy).await?;
    Ok(json(&asked.params, &done.unfenced()))
}

pub(super) async fn renew(Path(id): Path<String>, asked: ApiRequest) -> ApiResult {
    asked.params.validate_read()?;
    let catalog = asked.app.view.catalog();
    // The session may have been created or destroyed at another daemon just now.
    catalog.catch_up().await?;
    if asked.caller.is_checked() {
        require_session(&asked.caller, &catalog.read(), &id)?;
    }
    // Not 404, which would tell the client that its locks are lost.
    let stopping = |why: Stopping| ApiError::unavailable(why.to_string());
    let renewed = if catalog.is_mirror() {
        catalog.renew_lease(&id).await?
    } else {
        asked.app.view.leases.renew(&id).await.map_err(stopping)?
    };
    match renewed {
        Some(session) => Ok(json(&asked.params, &[Shown::from(&*session)])),
        None => Err(ApiError::not_found(format!("Session id '{id}' not found"))),
    }
}

pub(super) async fn info(Path(id): Path<String>, asked: ApiRequest) -> ApiResult {
    shown(&asked, |tables| tables.session(&id).into_iter().cloned().collect()).await
}

pub(super) async fn of_node(Path(node): Path<String>, asked: ApiRequest) -> ApiResult {
    shown(&asked, |tables| tables.sessions_bound_to(&node, &ArcStr::new()).cloned().collect()).await
}

pub(super) async fn list(asked: ApiRequest) -> ApiResult {
    shown(&asked, |tables| tables.sessions().cloned().collect()).await
}

async fn shown(
    asked: &ApiRequest,
    select: impl Fn(&Tables) -> Vec<Arc<row::Session>>,
) -> ApiResult {
    let gather = |tables: &Tables| {
        let mut sessions = select(tables);
        sessions.retain(|session| asked.caller.reads(Resource::Sessions, &session.node));
        sessions
    };
    read(asked, &[Topic::Sessions], gather, |sessions: Vec<Arc<row::Session>>| {
        let shown: Vec<_> = sessions.iter().map(|session| Shown::from(&**session)).collect();
        Answer::json(&asked.params, &shown).absent_if(shown.is_empty())
    })
    .await
}
