//! Transactions: several operations that are applied together or not at all.

use axum::response::IntoResponse as _;
use bytes::Bytes;
use http::{HeaderName, HeaderValue, StatusCode};
use serde::{Deserialize, Serialize, Serializer};
use serde_json::Value;

use rollcall_store::{
    Index, Store, Tables, Tx, WriteError,
    etcd::{Fence, Fenced},
};

use super::{
    codec::{consistency, decode, json},
    consistency::Staleness,
    kv::KvPair,
};
use crate::{
    auth::{Caller, Denied},
    error::{ApiError, ApiResult},
    offload::Shown,
    request::ApiRequest,
    view::DaemonView,
};

mod catalog;
mod kv;

/// Maximum number of operations in a transaction: Consul's limit.
const MAX_OPS: usize = 128;

/// An operation, which sets one of these fields.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Op {
    #[serde(rename = "KV")]
    kv: Option<kv::Op>,
    #[serde(rename = "Node")]
    node: Option<catalog::NodeOp>,
    #[serde(rename = "Service")]
    service: Option<catalog::ServiceOp>,
    #[serde(rename = "Check")]
    check: Option<catalog::CheckOp>,
}

/// What an operation returns.
#[derive(Debug, Serialize)]
enum Given {
    #[serde(rename = "KV", serialize_with = "shown")]
    Kv(kv::Found),
    Node(Value),
    Service(Value),
    Check(Value),
}

impl Given {
    fn restamp(&mut self, actual: impl Fn(Index) -> Index) {
        match self {
            Self::Kv(found) => found.restamp(actual),
            Self::Node(row) | Self::Service(row) | Self::Check(row) => {
                for field in ["CreateIndex", "ModifyIndex"] {
                    row[field] = actual(row[field].as_u64().unwrap_or(0)).into();
                }
            }
        }
    }
}

impl Shown for Given {
    fn size(&self) -> usize {
        match self {
            Self::Kv(found) => found.size(),
            Self::Node(row) | Self::Service(row) | Self::Check(row) => row.size(),
        }
    }
}

/// Encodes a pair only when the response is written: nobody can read or write while a transaction is
/// applied.
fn shown<S: Serializer>(found: &kv::Found, serializer: S) -> Result<S::Ok, S::Error> {
    KvPair::from(found).serialize(serializer)
}

impl Op {
    fn is_read(&self) -> bool {
        let Self { kv, node, service, check } = self;
        kv.as_ref().is_none_or(kv::Op::is_read)
            && node.as_ref().is_none_or(|op| op.verb == "get")
            && service.as_ref().is_none_or(|op| op.verb == "get")
            && check.as_ref().is_none_or(|op| op.verb == "get")
    }

    /// Requires the permission on what the operation names, even if it would fail or change nothing.
    fn require(&self, caller: &Caller, tables: &Tables) -> Result<(), Denied> {
        self.kv.as_ref().map_or(Ok(()), |op| op.require(caller))?;
        self.node.as_ref().map_or(Ok(()), |op| op.require(caller, tables))?;
        self.service.as_ref().map_or(Ok(()), |op| op.require(caller, tables))?;
        self.check.as_ref().map_or(Ok(()), |op| op.require(caller, tables))
    }

    /// Applies the operation. `room` is how many bytes of keys and values may still be returned.
    fn apply(
        &self,
        tx: &mut Tx<'_>,
        own: &str,
        caller: &Caller,
        room: &mut usize,
    ) -> Result<Vec<Given>, String> {
        if let Some(op) = &self.kv {
            let pairs = op.apply(tx, caller, room)?;
            return Ok(pairs.into_iter().map(Given::Kv).collect());
        }
        let given = if let Some(op) = &self.node {
            op.apply(tx, own)?.map(Given::Node)
        } else if let Some(op) = &self.service {
            op.apply(tx, own)?.map(Given::Service)
        } else if let Some(op) = &self.check {
            op.apply(tx, own)?.map(Given::Check)
        } else {
            return Err("no operation specified".to_owned());
        };
        Ok(given.into_iter().collect())
    }
}

/// An operation that failed.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct OpError {
    op_index: usize,
    what: String,
}

/// Why a transaction was not applied.
#[derive(Debug)]
enum Failure {
    Ops(Vec<OpError>),
    Refused(ApiError),
}

impl From<WriteError> for Failure {
    fn from(write_error: WriteError) -> Self {
        Self::Refused(write_error.into())
    }
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Outcome {
    results: Option<Vec<Given>>,
    errors: Option<Vec<OpError>>,
}

/// The response to a read-only transaction, which has additional fields.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct ReadOutcome {
    #[serde(flatten)]
    outcome: Outcome,
    index: Index,
    last_contact: u64,
    known_leader: bool,
    consistency_level: &'static str,
    not_modified: bool,
    backend: u64,
    #[serde(rename = "ResultsFilteredByACLs")]
    results_filtered: bool,
}

/// Applies all operations and reports all errors, not only the first.
fn apply(
    tx: &mut Tx<'_>,
    view: &DaemonView,
    caller: &Caller,
    ops: &[Op],
) -> Result<(Vec<Given>, Index), Failure> {
    let (mut results, mut errors) = (Vec::new(), Vec::new());
    let mut room = kv::MAX_RETURNED;
    for (op_index, op) in ops.iter().enumerate() {
        op.require(caller, tx).map_err(|denied| Failure::Refused(denied.into()))?;
        let applied = op.apply(tx, &view.node_name, caller, &mut room);
        let admit = |given| op.check.iter().try_for_each(|op| op.admit(view, tx)).map(|()| given);
        match applied.and_then(admit) {
            Ok(given) => results.extend(given),
            Err(what) => errors.push(OpError { op_index, what }),
        }
    }
    if errors.is_empty() { Ok((results, tx.index())) } else { Err(Failure::Ops(errors)) }
}

/// Commits a transaction. Its results get its index, which in a cluster only etcd can tell.
async fn write(
    catalog: &Store,
    run: impl FnMut(&mut Tx<'_>) -> Result<(Vec<Given>, Index), Failure>,
) -> Result<(Vec<Given>, Index), Failure> {
    let written = catalog.transact_fenced(&Fence::default(), run).await?;
    let committed = if let Fenced::Held { index, .. } = &written { *index } else { 0 };
    let (mut results, before) = written.unfenced();
    if catalog.is_mirror() {
        let actual = |index: Index| if index > before { committed } else { index };
        for given in &mut results {
            given.restamp(actual);
        }
    }
    Ok((results, before))
}

pub(super) async fn commit(asked: ApiRequest, body: Bytes) -> ApiResult {
    let ApiRequest { app, params, .. } = &asked;
    params.validate_read()?;
    let ops: Option<Vec<Op>> = decode(&body).map_err(|api_error| {
        ApiError::bad(format!("Failed to parse body: {}", api_error.text()))
    })?;
    let ops = ops.unwrap_or_default();
    if ops.len() > MAX_OPS {
        let text = format!("Transaction contains too many operations ({} > {MAX_OPS})", ops.len());
        return Err(ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, text));
    }
    let is_read = ops.iter().all(Op::is_read);
    let catalog = app.view.catalog();
    let run = |tx: &mut Tx<'_>| apply(tx, &app.view, &asked.caller, &ops);
    let mut staleness = Staleness::default();
    let applied = if is_read && catalog.is_mirror() {
        staleness = Staleness::prepare(catalog, params, 0).await?;
        catalog.inspect(run)
    } else {
        write(catalog, run).await
    };
    let (mut results, index) = match applied {
        Ok(done) => done,
        Err(Failure::Refused(api_error)) => return Err(api_error),
        Err(Failure::Ops(errors)) => {
            let outcome = Outcome { results: None, errors: Some(errors) };
            let mut response = (StatusCode::CONFLICT, json(params, &outcome)).into_response();
            staleness.mark(response.headers_mut());
            return Ok(response);
        }
    };
    for given in &mut results {
        if let Given::Node(node) = given {
            node["Datacenter"] = app.datacenter().into();
        }
    }
    let size = results.size();
    let results = Some(results).filter(|results| !results.is_empty());
    let outcome = Outcome { results, errors: None };
    Ok(if is_read {
        let is_stale = staleness.is_stale();
        let outcome = ReadOutcome {
            outcome,
            index,
            last_contact: u64::try_from(staleness.age().as_nanos()).unwrap_or(u64::MAX),
            known_leader: !is_stale,
            consistency_level: if is_stale { "stale" } else { consistency(params) },
            not_modified: false,
            backend: 0,
            results_filtered: false,
        };
        let fixed = [("x-consul-knownleader", "true"), ("x-consul-lastcontact", "0")];
        let fixed = fixed
            .map(|(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value)));
        let body = app.offload.run(size, || json(params, &outcome)).await;
        let mut response = (fixed, body).into_response();
        staleness.mark(response.headers_mut());
        response
    } else {
        app.offload.run(size, || json(params, &outcome)).await
    })
}
