//! The page of the catalog: the instances of all nodes with their published statuses, and for shared
//! checks their owners and votes.

use std::sync::Arc;

use arcstr::ArcStr;
use askama::Template;
use axum::response::Response;

use rollcall_agent::{NODE_MAINTENANCE, SERVICE_MAINTENANCE};
use rollcall_cluster::shared::{Ownership, SharedChecks};
use rollcall_judge as judge;
use rollcall_model::{Status, clock};
use rollcall_monitor::checks::Instance;
use rollcall_probe::{Endpoint, Host, http::components_first};
use rollcall_store::{
    CheckRef, Tables,
    row::{Check, Health, Service},
};

use super::{
    directory::Directory,
    filter::{Choice, Filter, Pager},
    format::{self, Moment},
    page::{self, Frame},
    tally::Tally,
};

/// Most checks in a row, and most characters of the output of each.
const MAX_CHECKS: usize = 8;
const MAX_OUTPUT: usize = 200;

#[derive(Template)]
#[template(path = "catalog.html", config = "src/web/askama.toml")]
struct CatalogPage<'a> {
    frame: Frame,
    filter: &'a Filter,
    summary: String,
    is_stale: bool,
    statuses: Vec<(Choice, usize)>,
    instances: Vec<InstanceRow>,
    pager: Option<Pager>,
}

struct InstanceRow {
    service: Service,
    address: String,
    status: Status,
    /// Its id, if this daemon has a page for it.
    own_id: Option<ArcStr>,
    checks: Vec<CheckRow>,
}

struct CheckRow {
    row: Check,
    status: Status,
    since: Moment,
    output: Option<String>,
    ownership: Option<Ownership>,
}

pub(crate) async fn show(directory: Directory, filter: Filter) -> Response {
    directory.offload_catalog(|| render(&directory, &filter)).await
}

fn render(directory: &Directory, filter: &Filter) -> Response {
    let view = directory.view();
    let frame = Frame::new(view, "Catalog");
    let (mut counts, mut admitted) = (Tally::default(), Vec::new());
    let tables = view.catalog().read();
    for service in tables.services().filter(|row| directory.shows(row)) {
        let status = judge::worst(checks(&tables, service).map(status));
        counts.add(status);
        let is_admitted =
            || instance(&tables, service).is_some_and(|it| filter.admits(&it, status));
        if !filter.is_active() || is_admitted() {
            admitted.push((service, status));
        }
    }
    admitted.sort_by_key(|(_, status)| format::urgency(*status));
    let (shown, pager) = filter.page(&admitted);
    let rows = shown.iter().map(|(service, status)| InstanceRow::new(&tables, service, *status));
    let mut instances: Vec<_> = rows.collect();
    drop(tables);
    for instance in &mut instances {
        if instance.service.node.eq_ignore_ascii_case(&view.node_name) {
            instance.own_id = Some(instance.service.id.clone());
        }
        instance.own_id.take_if(|id| directory.instance(id).is_err());
        for check in &mut instance.checks {
            check.ownership =
                view.shared.as_deref().and_then(|shared| shared.ownership(&check.row));
        }
    }
    let passing = format::number(counts.of(Status::Passing));
    page::html(&CatalogPage {
        frame,
        filter,
        summary: format!("{passing} of {} passing", format::many(counts.total(), "instance")),
        is_stale: view.catalog().is_stale(),
        statuses: filter.statuses(&counts),
        instances,
        pager,
    })
}

/// The checks of an instance, and those of its node that do not pass.
fn checks<'a>(
    tables: &'a Tables,
    service: &Service,
) -> impl Iterator<Item = CheckRef<'a>> + use<'a> {
    let of_node = tables.checks_of(&service.node, "").filter(|row| row.status != Health::Passing);
    tables.checks_of(&service.node, &service.id).chain(of_node)
}

fn status(row: CheckRef<'_>) -> Status {
    match row.status {
        Health::Passing => Status::Passing,
        Health::Warning => Status::Warning,
        _ if row.id() == NODE_MAINTENANCE || row.id().starts_with(SERVICE_MAINTENANCE) => {
            Status::Maintenance
        }
        Health::Critical | Health::Other => Status::Critical,
    }
}

fn endpoint(tables: &Tables, service: &Service) -> Endpoint {
    let of_node = tables.node(&service.node).filter(|_| service.address.is_empty());
    let address = of_node.map_or(service.address.as_str(), |node| node.address.as_str());
    Endpoint::new(Host::as_written(address), service.port)
}

/// An instance as the filter takes it. With its node in its id, a search finds nodes, too.
fn instance(tables: &Tables, service: &Service) -> Option<Instance> {
    Some(Instance {
        id: format!("{}/{}", service.node, service.id).parse().ok()?,
        service: service.name.clone().try_into().ok()?,
        endpoint: endpoint(tables, service),
        tags: Arc::clone(&service.tags),
        meta: Arc::clone(&service.meta),
    })
}

impl InstanceRow {
    fn new(tables: &Tables, service: &Service, of_all: Status) -> Self {
        let mut rows: Vec<_> = checks(tables, service).collect();
        rows.sort_by_key(|row| format::urgency(status(*row)));
        let checks = rows.into_iter().take(MAX_CHECKS).map(|row| CheckRow {
            status: status(row),
            since: Moment::new(row.since(), clock::now()),
            output: (row.status != Health::Passing)
                .then(|| format::cut(&components_first(&row.kind, &row.output()), MAX_OUTPUT)),
            row: row.unpack(),
            ownership: None,
        });
        Self {
            service: service.clone(),
            address: format::address(&endpoint(tables, service)),
            status: of_all,
            own_id: SharedChecks::id(tables, &service.node, &service.id),
            checks: checks.collect(),
        }
    }
}
