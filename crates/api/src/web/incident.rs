//! The list of incidents, and the page of one with its cause, its services and its timeline.

use askama::Template;
use axum::response::Response;

use rollcall_judge::incident::{Incident, why::in_words};
use rollcall_model::clock;
use rollcall_monitor::incidents::{
    IncidentState,
    acknowledgements::{MAX_BY, MAX_NOTE},
};
use rollcall_sink::selection::Selection;

use super::{
    action,
    directory::Directory,
    filter::{Filter, Pager},
    format,
    page::{self, Frame, Problem},
};
use crate::native::acknowledgement::Scope;

pub(super) mod row;
mod timeline;

use row::{Acknowledged, IncidentRow, ServicePart};
use timeline::TimelineRow;

#[derive(Template)]
#[template(path = "incidents.html", config = "src/web/askama.toml")]
struct ListPage<'a> {
    frame: Frame,
    /// The only service whose incidents are listed.
    service: Option<&'a str>,
    summary: String,
    is_stale: bool,
    incidents: Vec<IncidentRow>,
    pager: Option<Pager>,
}

#[derive(Template)]
#[template(path = "incident.html", config = "src/web/askama.toml")]
struct IncidentPage {
    frame: Frame,
    row: IncidentRow,
    /// All statements, with what explains most first.
    cause: Vec<String>,
    /// `None` if the caller may not write to it.
    form: Option<Form>,
    is_stale: bool,
    relapses: Option<String>,
    services: Vec<ServicePart>,
    /// Counts the services that were left out when it was closed.
    omitted: Option<String>,
    pager: Option<Pager>,
    timeline: Vec<TimelineRow>,
}

/// The forms for an acknowledgement and for a note.
struct Form {
    /// That of the incident, or of a receiver's part of it.
    id: String,
    /// For whom it is, if the incident concerns others too: the services of that part, or all teams.
    services: Option<String>,
    is_acknowledged: bool,
    /// Whether it is too late for an acknowledgement.
    has_ended: bool,
    /// The lengths of its fields. `None` if access control tells the name.
    by: Option<usize>,
    note: usize,
}

pub(crate) async fn list(directory: Directory, filter: Filter) -> Result<Response, Problem> {
    let service = Some(filter.get("service")).filter(|name| !name.is_empty());
    if let Some(name) = service.filter(|name| !directory.is_visible(name)) {
        return Err(Problem::not_found(format!("There is no service “{name}”.")));
    }
    Ok(directory.offload(|| render_list(&directory, &filter, service)).await)
}

fn render_list(directory: &Directory, filter: &Filter, service: Option<&str>) -> Response {
    let frame = Frame::new(directory.view(), "Incidents");
    let (present, now) = (directory.view().incidents.present(), clock::now());
    let all = directory.incidents(&present, service);
    let open = all.iter().filter(|incident| incident.ended.is_none()).count();
    let [open, ended] = [open, all.len() - open].map(format::number);
    let (shown, pager) = filter.page(&all);
    page::html(&ListPage {
        frame,
        service,
        summary: format!("{open} open, {ended} ended"),
        is_stale: present.is_stale,
        incidents: IncidentRow::all(directory, &present, shown, now),
        pager,
    })
}

pub(crate) async fn show(directory: Directory, filter: Filter) -> Result<Response, Problem> {
    directory.offload(|| render(&directory, &filter)).await
}

fn render(directory: &Directory, filter: &Filter) -> Result<Response, Problem> {
    let (view, asked) = (directory.view(), filter.get("id"));
    let frame = Frame::new(view, "Incident");
    let (present, now) = (view.incidents.present(), clock::now());
    let service = Some(filter.get("service")).filter(|it| directory.is_visible(it));
    let id = &own_id(&present, asked, service);
    let found = Scope::of_id(view, &present, id);
    let found = found.and_then(|scope| Some((directory.part_of(scope.incident)?, scope)));
    let (incident, scope) = found.ok_or_else(|| {
        Problem::not_found(format!("There is no incident “{asked}”. Outages are kept for 13 months and tickets for 30 days, up to 1,000 in all."))
    })?;
    let acknowledged = Acknowledged::of(directory, &present, scope.incident, now);
    let mut row = IncidentRow { acknowledged, ..IncidentRow::new(&incident, &present, now) };
    let is_hub = view.hub().is_some();
    // The statements of a hub, which the page lists, have them word for word.
    row.reasons.retain(|_| !is_hub);
    let members = row::members(&incident);
    let (shown, pager) = filter.page(&members);
    let part = |member: &row::Named<'_>| ServicePart::new(directory, *member, usize::MAX, now);
    Ok(page::html(&IncidentPage {
        frame: Frame {
            title: format!("{} · rollcall", row.title),
            notice: action::notice(filter),
            ..frame
        },
        row,
        cause: incident.cause().iter().map(|fact| in_words(&fact.text)).collect(),
        form: Form::of(directory, &present, (id, &scope)),
        is_stale: present.is_stale,
        relapses: (incident.relapses > 0).then(|| format::many(incident.relapses, "relapse")),
        services: shown.iter().map(part).collect(),
        omitted: row::more_services(incident.omitted),
        pager,
        timeline: TimelineRow::all(view, &incident, now),
    }))
}

/// The id that this daemon has for the incident in a link. The message may have come from another daemon, which has named
/// the incident differently, so an unknown id stands for the latest incident of the `service` in the link.
fn own_id(present: &IncidentState, id: &str, service: Option<&str>) -> String {
    let plain = Selection::read_id(id, &[]).map_or(id, |it| it.0);
    let is_known = present.history.incidents().any(|it| it.is_known_as(plain));
    let since = |it: &Incident| Some(it.services.get(service.filter(|_| !is_known)?)?.since);
    let latest = present.history.incidents().filter_map(|it| Some((since(it)?, &it.id))).max();
    latest.map_or_else(|| id.to_owned(), |(_, own)| Selection::id_like(id, own))
}

impl Form {
    /// `None` if the caller may not write to what the id stands for.
    fn of(
        directory: &Directory,
        present: &IncidentState,
        (id, scope): (&str, &Scope<'_>),
    ) -> Option<Self> {
        let part = scope.incident.restricted(|name| scope.has(name))?;
        let is_whole = part.services.len() == scope.incident.services.len();
        let recipients = directory.view().reload.recipients.load();
        let mut heard = recipients.selections().map(|it| it.services_in(scope.incident).len());
        let is_divided = heard.any(|it| (1..part.services.len()).contains(&it));
        let for_all = is_divided.then(|| "for all teams".to_owned());
        scope.is_writable(directory.view(), &directory.caller).then(|| Self {
            id: if scope.only.is_some() { id.to_owned() } else { part.id.clone() },
            services: if is_whole {
                for_all
            } else {
                Some(row::names(directory, scope.services()))
            },
            is_acknowledged: present.coverage(scope.incident).is_complete(&part),
            has_ended: scope.has_ended(),
            by: (!directory.caller.is_checked()).then_some(MAX_BY),
            note: MAX_NOTE,
        })
    }
}
