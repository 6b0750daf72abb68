//! The page of a service: its incidents, availability and latency, its instances and its last transitions.

use askama::Template;
use axum::response::Response;

use rollcall_model::{
    ServiceName, Status,
    clock::{self, Timestamp},
};
use rollcall_monitor::{availability::Window, events::LOOK_BACK};

use super::{
    action, badge,
    directory::Directory,
    evidence::Transition,
    filter::{Choice, Filter, Pager},
    format,
    history::{self, History},
    incident::row::IncidentRow,
    page::{self, Frame, Problem},
    row::InstanceRow,
    tally::Tally,
};
use crate::{
    native::{Event, PageExplanation},
    view::DaemonView,
};

/// How many transitions are shown.
const MAX_TRANSITIONS: usize = 15;

#[derive(Template)]
#[template(path = "service.html", config = "src/web/askama.toml")]
struct ServicePage<'a> {
    frame: Frame,
    filter: &'a Filter,
    name: &'a ServiceName,
    condition: &'static str,
    summary: String,
    /// Why it pages, or why not.
    page: Option<PageExplanation>,
    /// The open ones.
    incidents: Vec<IncidentRow>,
    ended_incidents: usize,
    /// Whether an instance is critical or warning. The instances then stand above the chart.
    has_failing: bool,
    history: History,
    statuses: Vec<(Choice, usize)>,
    instances: Vec<InstanceRow>,
    pager: Option<Pager>,
    transitions: Vec<Transition>,
    /// The address of its badge.
    badge: String,
}

pub(crate) async fn show(directory: Directory, filter: Filter) -> Result<Response, Problem> {
    let name = directory.service(filter.get("name"))?;
    let window = history::window(&filter)?;
    let response = directory.offload(|| render(&directory, &name, &filter, window)).await;
    directory.view().agent.flushed().await;
    Ok(response)
}

fn render(
    directory: &Directory,
    name: &ServiceName,
    filter: &Filter,
    window: Option<Window>,
) -> Response {
    let view = directory.view();
    let frame = Frame { notice: action::notice(filter), ..Frame::new(view, name.as_str()) };
    let (mut counts, mut admitted) = (Tally::default(), Vec::new());
    let now = clock::now();
    directory.each_instance_of(name, |found| {
        // Otherwise a new service would have no latency for a minute.
        view.check_table.latencies().collect(found, now);
        let status = counts.add_observed(found);
        if !filter.is_active() || filter.admits(&found.to_instance(), status) {
            admitted.push((format::urgency(status), found.id().clone()));
        }
    });
    admitted.sort_by_key(|(urgency, _)| *urgency);
    let (shown, pager) = filter.page(&admitted);
    let present = view.incidents.present();
    let incidents = directory.incidents(&present, Some(name.as_str()));
    let (open, ended) = incidents.split_at(incidents.partition_point(|it| it.ended.is_none()));
    let passing = format::number(counts.of(Status::Passing));
    let (instances, mut rows) =
        (InstanceRow::all(directory, shown, now), IncidentRow::all(directory, &present, open, now));
    let total = format::many(counts.total(), "instance");
    let mut summary = match Tally::errors(view, name) {
        Some(percent) => format!("{percent} % of the probes of {total} fail"),
        None => format!("{passing} of {total} passing"),
    };
    // The row of a workload has its pods and its cause.
    if let [InstanceRow { workload: Some(own), .. }] = &instances[..] {
        summary.clear();
        for row in &mut rows {
            row.reasons.retain(|it| !own.cause.ends_with(it.as_str()));
        }
    }
    page::html(&ServicePage {
        frame,
        filter,
        name,
        condition: counts.condition(view, name).as_str(),
        summary,
        page: PageExplanation::of(view, name.as_str(), |it| directory.is_visible(it)),
        incidents: rows,
        ended_incidents: ended.len(),
        has_failing: counts.of(Status::Critical) + counts.of(Status::Warning) > 0,
        history: History::new(view, name, filter, window, now),
        statuses: filter.statuses(&counts),
        instances,
        pager,
        transitions: transitions(view, name, now),
        badge: badge::address(view, name),
    })
}

/// The last transitions of a service, newest first.
fn transitions(view: &DaemonView, service: &ServiceName, now: Timestamp) -> Vec<Transition> {
    let recent = view.events.after(view.events.last().saturating_sub(LOOK_BACK as u64));
    let own = recent.iter().rev().filter(|event| event.transition.service == *service);
    own.take(MAX_TRANSITIONS).map(|event| Transition::new(Event::of(event), None, now)).collect()
}
