//! Published health, by service, node and status.

use std::sync::Arc;

use axum::{
    extract::{Path, State},
    response::Response,
};

use serde_json::json;

use super::{
    choice::{Choice, in_mesh},
    filter::field,
    read::{ReadRequest, read},
    shape::{self, Entry, Told},
};
use crate::{
    api::{blocking::Answer, error::ApiError, state::App},
    store::{Checked, Tables, Topic, folded},
};

pub(super) async fn service(
    State(app): State<Arc<App>>,
    Path(name): Path<String>,
    asked: ReadRequest,
) -> Result<Response, ApiError> {
    let choice = Choice::of(&app, &asked, field::SERVICE_ENTRY)?;
    let only_passing = asked.params.flag("passing")?;
    let topics = [Topic::Service(folded(&name).into())];
    let gather = |tables: &Tables| Ok(choice.entries(tables, tables.service(&name)));
    let shape = |rows| Ok(entries(&asked, &choice, only_passing, rows));
    read(&app, &asked, &topics, gather, shape).await
}

/// The instances through which a service mesh reaches a service; none for services outside a mesh.
pub(super) async fn connect(
    State(app): State<Arc<App>>,
    Path(name): Path<String>,
    asked: ReadRequest,
) -> Result<Response, ApiError> {
    let choice = Choice::of(&app, &asked, field::SERVICE_ENTRY)?;
    let only_passing = asked.params.flag("passing")?;
    let gather = |tables: &Tables| Ok(choice.entries(tables, in_mesh(tables, &name)));
    let shape = |rows| Ok(entries(&asked, &choice, only_passing, rows));
    read(&app, &asked, &[Topic::Catalog, Topic::Checks], gather, shape).await
}

/// Ingress gateways of a mesh, of which there are none.
pub(super) async fn ingress(
    State(app): State<Arc<App>>,
    asked: ReadRequest,
) -> Result<Response, ApiError> {
    let shape = |()| Ok(Answer::json(&asked.params, &json!([])).absent());
    read(&app, &asked, &[Topic::Catalog], |_| Ok(()), shape).await
}

fn entries(
    asked: &ReadRequest,
    choice: &Choice,
    only_passing: bool,
    mut rows: Vec<Entry>,
) -> Answer {
    let is_absent = rows.is_empty();
    rows.retain(|row| choice.has_tags(&row.placed.service));
    if only_passing {
        rows.retain(Entry::is_passing);
    }
    if let Err(exceeded) = shape::limit_repetition(&rows) {
        return Answer::refused(&exceeded);
    }
    choice.order(&mut rows, |row| &row.placed.node.name);
    let entries = rows.iter().map(|row| shape::entry(row, &choice.datacenter));
    let entries: Vec<_> = entries.filter(|entry| choice.filter.matches(entry)).collect();
    let answer = Answer::json(&asked.params, &entries);
    if is_absent { answer.absent() } else { answer }
}

pub(super) async fn checks(
    State(app): State<Arc<App>>,
    Path(name): Path<String>,
    asked: ReadRequest,
) -> Result<Response, ApiError> {
    let choice = Choice::of(&app, &asked, field::CHECK)?;
    let topics = choice.with_nodes(Topic::ServiceChecks(folded(&name).into()));
    let gather = |tables: &Tables| {
        let checks = tables.checked_service(&name).flat_map(Checked::checks);
        Ok((tables.service(&name).next().is_some(), choice.checks(tables, checks)))
    };
    read(&app, &asked, &topics, gather, |(exists, mut rows)| {
        rows.sort_by_cached_key(id);
        let answer = list(&asked, &choice, rows);
        Ok(if exists { answer } else { answer.absent() })
    })
    .await
}

pub(super) async fn node(
    State(app): State<Arc<App>>,
    Path(name): Path<String>,
    asked: ReadRequest,
) -> Result<Response, ApiError> {
    let choice = Choice::of(&app, &asked, field::CHECK)?;
    let topics = choice.with_nodes(Topic::NodeChecks(folded(&name).into()));
    let gather = |tables: &Tables| {
        Ok((tables.node(&name).is_some(), choice.checks(tables, tables.each_check_on(&name))))
    };
    read(&app, &asked, &topics, gather, |(exists, mut rows)| {
        rows.sort_by_cached_key(id);
        let answer = list(&asked, &choice, rows);
        Ok(if exists { answer } else { answer.absent() })
    })
    .await
}

pub(super) async fn state(
    State(app): State<Arc<App>>,
    Path(state): Path<String>,
    asked: ReadRequest,
) -> Result<Response, ApiError> {
    let choice = Choice::of(&app, &asked, field::CHECK)?;
    let topics = choice.with_nodes(Topic::Checks);
    let gather = |tables: &Tables| {
        let checks = tables.each_check();
        let checks = checks.filter(|check| state == "any" || check.status() == state);
        Ok(choice.checks(tables, checks))
    };
    read(&app, &asked, &topics, gather, |mut rows| {
        rows.sort_by_cached_key(|row| (folded(&row.check.node).into_owned(), id(row)));
        Ok(list(&asked, &choice, rows))
    })
    .await
}

fn id(row: &Told) -> String {
    row.view().id().into_owned()
}

fn list(asked: &ReadRequest, choice: &Choice, mut rows: Vec<Told>) -> Answer {
    if let Err(exceeded) = shape::limit_repetition(&rows) {
        return Answer::refused(&exceeded);
    }
    choice.order(&mut rows, |row| &row.check.node);
    let checks = rows.iter().map(shape::check);
    let checks: Vec<_> = checks.filter(|check| choice.filter.matches(check)).collect();
    Answer::json(&asked.params, &checks)
}
