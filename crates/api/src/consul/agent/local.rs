//! Reads what is registered with this agent.

use std::sync::Arc;

use rollcall_store::{CheckRef, Tables, row::Service};

use crate::{
    auth::{Caller, Resource},
    consul::shape::{Entry, OwnedCheck, Placed},
    state::App,
};

/// Reads from the tables and waits until what was read is on disk.
pub(super) async fn settled<T>(app: &App, take: impl Fn(&Tables) -> T) -> T {
    loop {
        let (seen, taken) = {
            let tables = app.view.store.read();
            (tables.seen(), take(&tables))
        };
        if app.view.store.settled(seen).await {
            return taken;
        }
    }
}

/// The instances registered here that the caller may read.
pub(super) async fn local_services(app: &App, caller: &Caller) -> Vec<Service> {
    settled(app, |tables| {
        let rows = tables.instances_on(&app.view.node_name);
        let rows = rows.filter(|row| caller.reads(Resource::Services, &row.name));
        rows.filter(|row| row.origin.is_local()).cloned().collect()
    })
    .await
}

/// Those instances that `select` returns and that are registered here, each with its checks and those
/// of the node, their published statuses and their latest outputs.
pub(super) async fn local_health(
    app: &App,
    select: impl Fn(&Tables) -> Vec<&Service>,
) -> Vec<Entry> {
    let entries = settled(app, |tables| {
        let Some(node) = tables.node(&app.view.node_name) else { return Vec::new() };
        let rows = select(tables).into_iter();
        let rows = rows.filter(|row| row.origin.is_local() && row.node == node.name);
        let rows = rows.map(|row| Placed { node: Arc::clone(node), service: row.clone() });
        Entry::all(tables, rows.collect(), |check| {
            check.origin.is_local().then(|| with_latest_output(app, check))
        })
    })
    .await;
    app.view.agent.flushed().await;
    entries
}

/// A check with its latest output, unless that is about another status than the published one.
fn with_latest_output(app: &App, row: CheckRef<'_>) -> OwnedCheck {
    let mut shown = OwnedCheck::from(row);
    if let Some((status, output)) = app.view.agent.publisher.freshest(row)
        && status == row.status
    {
        shown.check.set_result(status, &output);
    }
    shown
}

/// The checks registered here that the caller may read, with their latest results, published or not.
pub(super) async fn local_checks(app: &App, caller: &Caller) -> Vec<OwnedCheck> {
    let mut checks: Vec<_> = settled(app, |tables| {
        let rows = tables.each_check_on(&app.view.node_name).filter(|row| row.origin.is_local());
        rows.filter(|row| caller.reads_check(*row)).map(OwnedCheck::from).collect()
    })
    .await;
    for row in &mut checks {
        if let Some((status, output)) = app.view.agent.publisher.freshest(row.view()) {
            row.check.set_result(status, &output);
        }
    }
    app.view.agent.flushed().await;
    checks
}
