//! The key-value store, and locks on keys.

use std::sync::Arc;

use arcstr::ArcStr;
use axum::extract::Path;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use http::{HeaderValue, StatusCode, header};
use serde::Serialize;

use rollcall_store::{
    Tables, Topic, Tx,
    etcd::{Fence, Removal},
    kv::Entry,
    row,
};

use super::{codec::json, read::read};
use crate::{
    auth::{Level, Resource},
    blocking::Answer,
    error::{ApiError, ApiResult},
    params::Params,
    request::ApiRequest,
};

/// A key as Consul shows it.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct KvPair {
    lock_index: u64,
    key: ArcStr,
    flags: u64,
    value: Option<String>,
    #[serde(skip_serializing_if = "str::is_empty")]
    session: ArcStr,
    create_index: u64,
    modify_index: u64,
}

impl From<&row::Pair> for KvPair {
    fn from(pair: &row::Pair) -> Self {
        Self {
            lock_index: pair.lock_index,
            key: pair.key.clone(),
            flags: pair.flags,
            value: (!pair.value.is_empty()).then(|| STANDARD.encode(&pair.value)),
            session: pair.session.clone(),
            create_index: pair.stamp.create,
            modify_index: pair.stamp.modify,
        }
    }
}

impl KvPair {
    /// The pair without its value, which some operations of a transaction leave out.
    pub(super) fn without_value(pair: &row::Pair) -> Self {
        Self::from(&row::Pair { value: Arc::default(), ..pair.clone() })
    }
}

/// The key in a request's path: everything after the prefix.
type Named = Option<Path<String>>;

fn key(named: Named) -> ArcStr {
    named.map_or_else(|| "".into(), |Path(key)| key.into())
}

fn some_key(named: Named) -> ApiResult<ArcStr> {
    Some(key(named)).filter(|key| !key.is_empty()).ok_or_else(|| ApiError::bad("Missing key name"))
}

pub(super) async fn get(named: Named, asked: ApiRequest) -> ApiResult {
    let params = &asked.params;
    if params.has("keys") {
        keys(&asked, &key(named)).await
    } else if params.has("recurse") {
        recurse(&asked, &key(named)).await
    } else {
        one(&asked, &some_key(named)?).await
    }
}

async fn one(asked: &ApiRequest, key: &ArcStr) -> ApiResult {
    asked.caller.require(Level::Read, Resource::Keys, key)?;
    let raw = asked.params.has("raw");
    let topics = [Topic::Pair(key.clone())];
    let shape = |pair: Option<Arc<row::Pair>>| match pair {
        None => Answer::nothing(),
        Some(pair) if raw => Answer::raw(Bytes::copy_from_slice(&pair.value)),
        Some(pair) => Answer::json(&asked.params, &[KvPair::from(&*pair)]),
    };
    let mut response = read(asked, &topics, |tables| tables.pair(key).cloned(), shape).await?;
    if raw && response.status() == StatusCode::OK {
        // Browsers must not run content stored by clients as if it were ours.
        let headers = response.headers_mut();
        headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
        headers.insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static("sandbox"));
    }
    Ok(response)
}

/// The pairs with this prefix that the caller may read.
fn readable<'a>(
    tables: &'a Tables,
    asked: &'a ApiRequest,
    prefix: &'a str,
) -> impl Iterator<Item = &'a Arc<row::Pair>> {
    tables.pairs(prefix).filter(|pair| asked.caller.reads(Resource::Keys, &pair.key))
}

async fn recurse(asked: &ApiRequest, prefix: &ArcStr) -> ApiResult {
    let topics = [Topic::Prefix(prefix.clone())];
    let shape = |pairs: Vec<Arc<row::Pair>>| {
        if pairs.is_empty() {
            return Answer::nothing();
        }
        let pairs: Vec<_> = pairs.iter().map(|pair| KvPair::from(&**pair)).collect();
        Answer::json(&asked.params, &pairs)
    };
    read(asked, &topics, |tables| readable(tables, asked, prefix).cloned().collect(), shape).await
}

async fn keys(asked: &ApiRequest, prefix: &ArcStr) -> ApiResult {
    let params = &asked.params;
    // Consul's first clients misspelt the parameter.
    let separator = params.get("separator").or_else(|| params.get("seperator"));
    let separator = separator.unwrap_or_default();
    let topics = [Topic::Prefix(prefix.clone())];
    let gather = |tables: &Tables| {
        let mut keys: Vec<ArcStr> = Vec::new();
        for pair in readable(tables, asked, prefix) {
            let cut = up_to(&pair.key, prefix.len(), separator);
            // Keys are sorted, so equal beginnings are next to each other.
            if keys.last().is_none_or(|last| **last != *cut) {
                keys.push(cut.into());
            }
        }
        keys
    };
    let shape = |keys: Vec<ArcStr>| {
        // As in Consul, only the list of all keys exists while it is empty.
        if keys.is_empty() && !prefix.is_empty() {
            return Answer::nothing();
        }
        Answer::json(params, &keys).absent_if(keys.is_empty())
    };
    read(asked, &topics, gather, shape).await
}

/// Cuts a key after the first separator that follows its first `start` bytes.
fn up_to<'a>(key: &'a str, start: usize, separator: &str) -> &'a str {
    if separator.is_empty() {
        return key;
    }
    match key[start..].find(separator) {
        Some(at) => &key[..start + at + separator.len()],
        None => key,
    }
}

/// Parses an optional number. Consul answers an invalid one with 500.
fn number(params: &Params, name: &str) -> ApiResult<Option<u64>> {
    let invalid = |_| ApiError::internal(format!("Invalid value for ?{name}"));
    params.get(name).map(|text| text.parse().map_err(invalid)).transpose()
}

/// Rejects requests with more than one of these parameters.
fn validate_exclusive(params: &Params, names: &[&str]) -> ApiResult<()> {
    let given: Vec<_> = names.iter().copied().filter(|name| params.has(name)).collect();
    match given.len() {
        0 | 1 => Ok(()),
        _ => Err(ApiError::bad(format!("Conflicting flags: {}", given.join("&")))),
    }
}

/// How a key is written.
enum Put<'a> {
    Set,
    Cas(u64),
    Acquire(&'a str),
    Release(&'a str),
}

impl<'a> Put<'a> {
    fn parse(params: &'a Params) -> ApiResult<Self> {
        validate_exclusive(params, &["cas", "acquire", "release"])?;
        let session = |name| match params.get(name) {
            Some("") => Err(ApiError::bad("Missing session")),
            session => Ok(session),
        };
        Ok(match (number(params, "cas")?, session("acquire")?, session("release")?) {
            (Some(index), _, _) => Self::Cas(index),
            (_, Some(session), _) => Self::Acquire(session),
            (_, _, Some(session)) => Self::Release(session),
            (None, None, None) => Self::Set,
        })
    }

    fn apply(&self, tx: &mut Tx<'_>, entry: Entry) -> ApiResult<bool> {
        tx.admit_key(&entry.key)?;
        Ok(match *self {
            Self::Set => {
                tx.set(entry);
                true
            }
            Self::Cas(index) => tx.cas(entry, index),
            Self::Acquire(session) => {
                tx.acquire(entry, session).map_err(|error| ApiError::failed(&error))?
            }
            Self::Release(session) => tx.release(entry, session),
        })
    }
}

pub(super) async fn put(named: Named, asked: ApiRequest, value: Bytes) -> ApiResult {
    let ApiRequest { app, params, .. } = &asked;
    params.validate_read()?;
    let key = some_key(named)?;
    asked.caller.require(Level::Write, Resource::Keys, &key)?;
    let flags = number(params, "flags")?.unwrap_or(0);
    let put = Put::parse(params)?;
    let entry = Entry { key, value: (*value).into(), flags };
    let done = app.view.catalog().transact(|tx| put.apply(tx, entry.clone())).await?;
    Ok(json(params, &done))
}

pub(super) async fn delete(named: Named, asked: ApiRequest) -> ApiResult {
    let ApiRequest { app, params, .. } = &asked;
    params.validate_read()?;
    validate_exclusive(params, &["recurse", "cas"])?;
    let tree = params.has("recurse");
    let key = if tree { key(named) } else { some_key(named)? };
    if tree {
        asked.caller.require_all(Level::Write, Resource::Keys, &key)?;
    } else {
        asked.caller.require(Level::Write, Resource::Keys, &key)?;
    }
    let cas = number(params, "cas")?;
    let delete = |tx: &mut Tx<'_>| {
        Ok::<_, ApiError>(match cas {
            Some(index) => tx.delete_cas(&key, index),
            None if tree => {
                tx.delete_tree(&key);
                true
            }
            None => {
                tx.delete(row::Key::Pair(key.clone()));
                true
            }
        })
    };
    let catalog = app.view.catalog();
    let done = if tree {
        let removal = Removal::Tree(key.clone());
        catalog.transact_removal(&removal, &Fence::default(), delete).await?.unfenced()
    } else {
        catalog.transact(delete).await?
    };
    Ok(json(params, &done))
}
