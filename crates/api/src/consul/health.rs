//! Published health, by service, node and status.

use axum::extract::Path;

use rollcall_store::{Checked, Tables, Topic, folded};

use super::{
    choice::{Choice, in_mesh},
    filter::field,
    read::read,
    shape::{self, Entry, OwnedCheck},
};
use crate::{blocking::Answer, error::ApiResult, request::ApiRequest};

pub(super) async fn service(Path(name): Path<String>, asked: ApiRequest) -> ApiResult {
    let choice = Choice::of(&asked, field::SERVICE_ENTRY)?;
    let only_passing = asked.params.flag("passing")?;
    let topics = [Topic::Service(folded(&name).into())];
    let gather = |tables: &Tables| choice.entries(tables, tables.service(&name));
    let shape = |rows| entries(&asked, &choice, only_passing, rows);
    read(&asked, &topics, gather, shape).await
}

/// The instances through which a service mesh reaches a service; none for services outside a mesh.
pub(super) async fn connect(Path(name): Path<String>, asked: ApiRequest) -> ApiResult {
    let choice = Choice::of(&asked, field::SERVICE_ENTRY)?;
    let only_passing = asked.params.flag("passing")?;
    let gather = |tables: &Tables| choice.entries(tables, in_mesh(tables, &name));
    let shape = |rows| entries(&asked, &choice, only_passing, rows);
    read(&asked, &[Topic::Catalog, Topic::Checks], gather, shape).await
}

fn entries(
    asked: &ApiRequest,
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
    Answer::json(&asked.params, &entries).absent_if(is_absent)
}

pub(super) async fn checks(Path(name): Path<String>, asked: ApiRequest) -> ApiResult {
    let choice = Choice::of(&asked, field::CHECK)?;
    let topics = choice.with_nodes(Topic::ServiceChecks(folded(&name).into()));
    let gather = |tables: &Tables| {
        let checks = tables.checked_service(&name).flat_map(Checked::checks);
        (tables.service(&name).next().is_some(), choice.checks(tables, checks))
    };
    read(&asked, &topics, gather, |(exists, rows)| by_id(&asked, &choice, exists, rows)).await
}

pub(super) async fn node(Path(name): Path<String>, asked: ApiRequest) -> ApiResult {
    let choice = Choice::of(&asked, field::CHECK)?;
    let topics = choice.with_nodes(Topic::NodeChecks(folded(&name).into()));
    let gather = |tables: &Tables| {
        (tables.node(&name).is_some(), choice.checks(tables, tables.each_check_on(&name)))
    };
    read(&asked, &topics, gather, |(exists, rows)| by_id(&asked, &choice, exists, rows)).await
}

pub(super) async fn state(Path(state): Path<String>, asked: ApiRequest) -> ApiResult {
    let choice = Choice::of(&asked, field::CHECK)?;
    let topics = choice.with_nodes(Topic::Checks);
    let gather = |tables: &Tables| {
        let checks = tables.each_check();
        let checks = checks.filter(|check| state == "any" || check.status() == state);
        choice.checks(tables, checks)
    };
    read(&asked, &topics, gather, |mut rows| {
        rows.sort_by_cached_key(|row| (folded(&row.check.node).into_owned(), id(row)));
        list(&asked, &choice, rows)
    })
    .await
}

/// The checks of a service or node, which may not exist.
fn by_id(asked: &ApiRequest, choice: &Choice, exists: bool, mut rows: Vec<OwnedCheck>) -> Answer {
    rows.sort_by_cached_key(id);
    list(asked, choice, rows).absent_if(!exists)
}

fn id(row: &OwnedCheck) -> String {
    row.view().id().into_owned()
}

fn list(asked: &ApiRequest, choice: &Choice, mut rows: Vec<OwnedCheck>) -> Answer {
    if let Err(exceeded) = shape::limit_repetition(&rows) {
        return Answer::refused(&exceeded);
    }
    choice.order(&mut rows, |row| &row.check.node);
    let checks = rows.iter().map(shape::check);
    let checks: Vec<_> = checks.filter(|check| choice.filter.matches(check)).collect();
    Answer::json(&asked.params, &checks)
}
