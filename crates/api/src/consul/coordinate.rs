//! Network coordinates of nodes, as reported by clients.
//!
//! `consul-esm`, for example, reports them for the nodes it monitors. They are stored and shown,
//! but not used for anything else. Our own node is at the origin until a coordinate is reported for
//! it.

use std::sync::Arc;

use arcstr::ArcStr;
use axum::{
    body::Bytes,
    extract::{Path, State},
    response::Response,
};
use http::StatusCode;
use serde::Deserialize;
use serde_json::{Value, json};

use rollcall_store::{
    Tables, Topic, folded,
    row::{Coordinate, Stamp},
};

use super::{
    codec::{decode, json as respond},
    read::read,
};
use crate::{
    auth::{
        Caller, Level, Resource,
        rule::{READ_NODES, READ_OWN_NODE, WRITE_NODES},
    },
    blocking::Answer,
    error::{ApiError, ApiResult},
    request::ApiRequest,
    route::{Routes, get, put},
    state::App,
};

/// Dimensions of the Euclidean part, as in Serf.
const DIMENSIONS: usize = 8;

/// Maximum number of segments per node, and maximum length of their names in bytes: Consul's
/// limits.
const SEGMENTS: usize = 64;
const SEGMENT_LENGTH: usize = 64;

pub(super) fn routes() -> Routes {
    Routes::new()
        .route("/v1/coordinate/node/{*name}", get(READ_NODES, of_node))
        .or_missing("Missing node name")
        .route("/v1/coordinate/datacenters", get(READ_OWN_NODE, of_datacenters))
        .route("/v1/coordinate/nodes", get(READ_NODES, of_nodes))
        .route("/v1/coordinate/update", put(WRITE_NODES, update))
}

/// The coordinate of a node for which none has been reported.
fn origin(node: &ArcStr) -> Arc<Coordinate> {
    let (vec, error, height) = (vec![0.0; DIMENSIONS], 1.5, 1e-5);
    Coordinate { node: node.clone(), vec, error, height, ..Coordinate::default() }.into()
}

/// Our own node's reported coordinate outside all segments.
fn reported<'a>(tables: &'a Tables, own: &str) -> Option<&'a Arc<Coordinate>> {
    tables.coordinates_of(own).find(|existing| existing.segment.is_empty())
}

/// Our own node's default coordinate, unless one has been reported.
fn unreported(tables: &Tables, own: &ArcStr) -> Option<Arc<Coordinate>> {
    let is_unreported = tables.node(own).is_some() && reported(tables, own).is_none();
    is_unreported.then(|| origin(own))
}

/// All coordinates in the order of nodes, including our own node's.
fn all(tables: &Tables, own: &ArcStr) -> Vec<Arc<Coordinate>> {
    let mut all: Vec<_> = tables.coordinates().cloned().collect();
    if let Some(unreported) = unreported(tables, own) {
        let place = all.partition_point(|existing| folded(&existing.node) < folded(own));
        all.insert(place, unreported);
    }
    all
}

/// All coordinates of one node.
fn of(tables: &Tables, node: &str, own: &ArcStr) -> Vec<Arc<Coordinate>> {
    let unreported = unreported(tables, own).filter(|_| folded(node) == folded(own));
    unreported.into_iter().chain(tables.coordinates_of(node).cloned()).collect()
}

/// Drops the coordinates that the caller may not read, and those of other segments if the request
/// names one.
fn of_segment(mut all: Vec<Arc<Coordinate>>, asked: &ApiRequest) -> Vec<Arc<Coordinate>> {
    all.retain(|existing| asked.caller.reads(Resource::Nodes, &existing.node));
    if let Some(segment) = asked.params.get("segment") {
        all.retain(|existing| *existing.segment == *segment);
    }
    all
}

/// A number as Go writes it: integers have no fraction.
fn number(value: f64) -> Value {
    #[expect(clippy::cast_possible_truncation, reason = "it is compared with what it was")]
    let whole = value as i32;
    if f64::from(whole).to_bits() == value.to_bits() { json!(whole) } else { json!(value) }
}

fn place(existing: &Coordinate) -> Value {
    json!({
        "Vec": existing.vec.iter().copied().map(number).collect::<Vec<_>>(),
        "Error": number(existing.error),
        "Adjustment": number(existing.adjustment),
        "Height": number(existing.height),
    })
}

fn shown<'a>(all: impl IntoIterator<Item = &'a Arc<Coordinate>>) -> Vec<Value> {
    let one = |existing: &Arc<Coordinate>| {
        let (node, segment) = (&*existing.node, &*existing.segment);
        json!({ "Node": node, "Segment": segment, "Coord": place(existing) })
    };
    all.into_iter().map(one).collect()
}

/// Our own node's coordinate.
pub(super) fn own(app: &App) -> Value {
    let own = &app.view.node_name;
    let existing = reported(&app.view.catalog().read(), own).cloned();
    place(&existing.unwrap_or_else(|| origin(own)))
}

/// The servers of all datacenters, which is only our own node.
async fn of_datacenters(asked: ApiRequest) -> Response {
    let app = &*asked.app;
    let own = &app.view.node_name;
    let coordinates = shown(&of(&app.view.catalog().read(), own, own));
    let area =
        json!({ "Datacenter": app.datacenter(), "AreaID": "wan", "Coordinates": coordinates });
    respond(&asked.params, &[area])
}

async fn of_nodes(asked: ApiRequest) -> ApiResult {
    let own = &asked.app.view.node_name;
    let topics = [Topic::Coordinates, Topic::Node(folded(own).into())];
    let gather = |tables: &Tables| of_segment(all(tables, own), &asked);
    let answer = |all: Vec<_>| Answer::json(&asked.params, &shown(&all));
    read(&asked, &topics, gather, answer).await
}

async fn of_node(Path(name): Path<String>, asked: ApiRequest) -> ApiResult {
    let topics = [Topic::Coordinates, Topic::Node(folded(&name).into())];
    let own = &asked.app.view.node_name;
    let gather = |tables: &Tables| of_segment(of(tables, &name, own), &asked);
    read(&asked, &topics, gather, |all| {
        let status = if all.is_empty() { StatusCode::NOT_FOUND } else { StatusCode::OK };
        Answer { status, ..Answer::json(&asked.params, &shown(&all)).absent_if(all.is_empty()) }
    })
    .await
}

/// A coordinate reported for a node.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Update {
    node: String,
    segment: String,
    coord: Coord,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Coord {
    vec: Vec<f64>,
    error: f64,
    adjustment: f64,
    height: f64,
}

impl Update {
    fn validate(&self) -> ApiResult<()> {
        if self.coord.vec.len() != DIMENSIONS {
            let text = format!("incompatible coordinate: Coord.Vec must have {DIMENSIONS} numbers");
            return Err(ApiError::bad(text));
        }
        if self.segment.len() > SEGMENT_LENGTH {
            let text = format!("the segment name is longer than {SEGMENT_LENGTH} bytes");
            return Err(ApiError::bad(text));
        }
        Ok(())
    }
}

/// Stores a coordinate until it is replaced or its node is removed.
async fn update(State(app): State<Arc<App>>, caller: Caller, body: Bytes) -> ApiResult<()> {
    let update: Update = decode(&body)?;
    caller.require(Level::Write, Resource::Nodes, &update.node)?;
    update.validate()?;
    let Update { node, segment, coord: Coord { vec, error, adjustment, height } } = update;
    let written = app.view.catalog().transact(|tx| {
        let Some(existing) = tx.node(&node) else {
            let text = format!("unknown node {node:?}");
            return Err(ApiError::internal(text));
        };
        let others =
            tx.coordinates_of(&node).filter(|existing| *existing.segment != *segment).count();
        if others >= SEGMENTS && !segment.is_empty() {
            let text = format!("node {node:?} is already in {SEGMENTS} segments, the maximum");
            return Err(ApiError::bad(text));
        }
        let (node, segment, stamp) =
            (existing.name.clone(), segment.as_str().into(), Stamp::default());
        let vec = vec.clone();
        tx.put(Coordinate { node, segment, vec, error, adjustment, height, stamp });
        Ok(())
    });
    written.await
}
