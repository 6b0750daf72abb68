//! The overview: the open incidents, what else is wrong, then all services.

use std::{collections::BTreeSet, time::Duration};

use askama::Template;
use axum::response::Response;
use tokio::time::Instant;

use rollcall_judge::{
    incident::Incident,
    self_health::{Confidence, Symptom},
    service::{Condition, State},
};
use rollcall_model::{
    InstanceId, ServiceName, Status,
    clock::{self, Timestamp},
};
use rollcall_monitor::{
    availability::Window,
    blind_spots::{Cause, Statement},
    checks::discovered,
};

use super::{
    chart::Bar,
    directory::Directory,
    filter::{Choice, Filter, Pager},
    format::{self, BY_URGENCY},
    headline::{Headline, is_not_due},
    incident::row::IncidentRow,
    latency,
    page::{self, Frame, Problem},
    row::{Expiry, InstanceRow},
    tally::Tally,
};
use crate::{native::Workload, view::DaemonView};

/// How many incidents, and how many instances, are listed above the services.
const MAX_INCIDENTS: usize = 10;
const MAX_INSTANCES: usize = 10;

/// With less time left, a service's row shows its certificate.
const FEW_DAYS: Duration = Duration::from_secs(14 * 86_400);

/// How many tags and namespaces the search form suggests.
const MAX_SUGGESTIONS: usize = 200;

#[derive(Template)]
#[template(path = "overview.html", config = "src/web/askama.toml")]
struct Overview<'a> {
    frame: Frame,
    filter: &'a Filter,
    /// `None` without any service.
    headline: Option<Headline>,
    totals: String,
    warnings: Vec<String>,
    is_stale: bool,
    incidents: Vec<IncidentRow>,
    more_incidents: usize,
    statuses: Vec<(Choice, usize)>,
    tags: BTreeSet<String>,
    namespaces: BTreeSet<String>,
    instances: Vec<InstanceRow>,
    more_instances: usize,
    windows: Vec<Choice>,
    services: Vec<ServiceRow>,
    pager: Option<Pager>,
}

struct ServiceRow {
    name: ServiceName,
    href: String,
    condition: &'static str,
    /// The statuses that occur, with their numbers of instances.
    counts: Vec<(Status, usize)>,
    /// The percentage of intermittent errors, which stands in their place: the instances mostly read as passing.
    errors: Option<u8>,
    /// At a hub, this stands in their place.
    workload: Option<Workload>,
    /// Such as `depends on redis`, while it follows that.
    note: Option<String>,
    /// How slow it is, if it has a ticket for that. Its instances may all read as passing.
    slowness: Option<String>,
    /// The first of its certificates to expire, if that is soon.
    certificate: Option<Expiry>,
    /// The mean over the window. Beside a service that is down, it would read as if that answered.
    latency: Option<String>,
    bar: Bar,
}

impl ServiceRow {
    fn new(
        directory: &Directory,
        Surveyed { name, counts, .. }: &Surveyed,
        (filter, window): (&Filter, Window),
        now: Timestamp,
    ) -> Self {
        let (view, mut expiring) = (directory.view(), None::<(Timestamp, Expiry)>);
        directory.each_instance_of(name, |found| {
            // Otherwise a new service would have no latency for a minute.
            view.check_table.latencies().collect(found, now);
            for check in found.checks() {
                let Some(at) = check.slot.read_numbers().certificate_expiry else { continue };
                if expiring.as_ref().is_none_or(|(first, _)| at < *first)
                    && at < now.after(FEW_DAYS)
                {
                    expiring = Some((at, Expiry::new(at, check, now)));
                }
            }
        });
        let (condition, present) = (counts.condition(view, name), view.incidents.present());
        let follows = present.services.failure(name.as_str()).and_then(|it| it.follows.as_ref());
        let follows = follows.filter(|root| directory.is_visible(root));
        let not_due = is_not_due(view, name.as_str(), condition).then(|| "not due yet".to_owned());
        let hub = view.hub().filter(|_| counts.total() == 1 && counts.of(Status::Maintenance) == 0);
        let errors = Tally::errors(view, name);
        let symptom = view.symptom(name.as_str());
        let counts = BY_URGENCY.into_iter().map(|of| (of, counts.of(of)));
        Self {
            name: name.clone(),
            href: format!("service{}", filter.with("name", name.as_str())),
            condition: condition.as_str(),
            counts: counts.filter(|(_, n)| *n > 0).collect(),
            errors,
            workload: hub.and_then(|it| it.of(name.as_str()).first().map(Workload::of)),
            note: not_due.or_else(|| follows.map(|root| format!("depends on {root}"))),
            slowness: symptom.filter(|symptom| symptom.is_slow).map(|symptom| symptom.evidence),
            certificate: expiring.map(|(_, expiry)| expiry),
            latency: latency::mean(view, name, window, now)
                .filter(|_| condition != Condition::Down),
            bar: Bar::new(view, name, window, now),
        }
    }
}

/// What one pass over all instances finds.
#[derive(Default)]
struct Survey {
    counts: Tally,
    services: Vec<Surveyed>,
    /// With a filter the instances that it admits, otherwise those that need attention and are in none
    /// of the incidents above them.
    instances: Vec<(usize, InstanceId)>,
    tags: BTreeSet<String>,
    namespaces: BTreeSet<String>,
}

struct Surveyed {
    name: ServiceName,
    counts: Tally,
    /// Whether the filter admits one of its instances.
    is_admitted: bool,
}

impl Survey {
    fn take(directory: &Directory, filter: &Filter, incidents: &[&Incident]) -> Self {
        let mut survey = Self::default();
        let is_filtered = filter.is_active();
        directory.each_instance(|found| {
            let name = found.service();
            if survey.services.last().is_none_or(|last| last.name != *name) {
                let (name, counts) = (name.clone(), Tally::default());
                survey.services.push(Surveyed { name, counts, is_admitted: false });
            }
            let Some(service) = survey.services.last_mut() else { return };
            let status = service.counts.add_observed(found);
            survey.counts.add(status);
            let is_admitted = !is_filtered || filter.admits(&found.to_instance(), status);
            service.is_admitted |= is_admitted;
            for tag in found.tags() {
                suggest(&mut survey.tags, tag);
            }
            if let Some(namespace) = found.meta().get(discovered::NAMESPACE) {
                suggest(&mut survey.namespaces, namespace);
            }
            let is_listed = match status {
                _ if is_filtered => is_admitted,
                Status::Critical => !incidents.iter().any(|incident| fails_in(incident, name)),
                Status::Warning => true,
                Status::Unknown => {
                    matches!(found.contribution(true), State::Stale | State::Inconclusive)
                }
                Status::Passing | Status::Maintenance => false,
            };
            if is_listed {
                survey.instances.push((format::urgency(status), found.id().clone()));
            }
        });
        survey.instances.sort_by_key(|(urgency, _)| *urgency);
        survey.services.sort_by_cached_key(|it| it.counts.condition(directory.view(), &it.name));
        survey
    }
}

fn fails_in(incident: &Incident, service: &ServiceName) -> bool {
    incident.services.get(service.as_str()).is_some_and(|member| member.ended.is_none())
}

fn suggest(suggestions: &mut BTreeSet<String>, text: &str) {
    if suggestions.len() < MAX_SUGGESTIONS && !suggestions.contains(text) {
        suggestions.insert(text.to_owned());
    }
}

pub(crate) async fn show(directory: Directory, filter: Filter) -> Result<Response, Problem> {
    let response = directory.offload(|| render(&directory, &filter)).await;
    directory.view().agent.flushed().await;
    response
}

fn render(directory: &Directory, filter: &Filter) -> Result<Response, Problem> {
    let (view, window) = (directory.view(), filter.window()?.unwrap_or_default());
    let mut frame = Frame::new(view, "Overview");
    let present = view.incidents.present();
    let mut open = directory.incidents(&present, None);
    open.retain(|incident| incident.ended.is_none());
    // A filter asks for instances.
    let listed = if filter.is_active() { &[][..] } else { open.as_slice() };
    let (incidents, more_incidents) = listed.split_at(listed.len().min(MAX_INCIDENTS));
    let Survey { counts, mut services, instances, tags, namespaces } =
        Survey::take(directory, filter, incidents);
    let all = services.iter().map(|it| (&it.name, it.counts.condition(view, &it.name)));
    let due = all.filter(|(name, condition)| !is_not_due(view, name.as_str(), *condition));
    let conditions: Vec<_> = due.map(|(_, condition)| condition).collect();
    let headline = headline(view, &conditions, services.len() - conditions.len(), open.len());
    if let Some(headline) = &headline {
        frame.title = format!("{} · rollcall", headline.text);
    }
    let totals =
        [format::many(services.len(), "service"), format::many(counts.total(), "instance")];
    services.retain(|service| service.is_admitted);
    let (shown, pager) = filter.page(&services);
    let now = clock::now();
    let row = |service| ServiceRow::new(directory, service, (filter, window), now);
    let (first, more) = instances.split_at(instances.len().min(MAX_INSTANCES));
    Ok(page::html(&Overview {
        frame,
        filter,
        headline,
        totals: totals.join(", "),
        warnings: warnings(view),
        is_stale: present.is_stale,
        incidents: IncidentRow::all(directory, &present, incidents, now),
        more_incidents: more_incidents.len(),
        statuses: filter.statuses(&counts),
        tags,
        namespaces,
        instances: InstanceRow::all(directory, first, now),
        more_instances: more.len(),
        windows: filter.windows(window),
        services: shown.iter().map(row).collect(),
        pager,
    }))
}

/// The state of the daemon's own services, unless only other daemons of its cluster see an outage.
fn headline(
    view: &DaemonView,
    conditions: &[Condition],
    not_due: usize,
    open: usize,
) -> Option<Headline> {
    let is_calm = conditions.iter().all(|condition| *condition > Condition::Degraded);
    if view.cluster.is_some() && is_calm && open > 0 {
        let text = format!("{} in the cluster", format::many(open, "open incident"));
        let failing = view.incidents.present();
        let worst = failing
            .services
            .failures()
            .map(|(_, failure)| failure.health.verdict().condition)
            .min();
        return Some(Headline { condition: worst.unwrap_or_default(), text });
    }
    Headline::counting(conditions, not_due)
}

/// What affects all statuses on the page.
fn warnings(view: &DaemonView) -> Vec<String> {
    let report = view.self_health.report(Instant::now());
    let symptoms: Vec<_> = report.symptoms.iter().map(Symptom::in_words).collect();
    let symptoms =
        if symptoms.is_empty() { String::new() } else { format!(" ({})", symptoms.join(", ")) };
    let effect = if report.abstaining.is_some() {
        Some("failed probes do not count")
    } else {
        (report.confidence == Confidence::Doubtful)
            .then_some("targets that do not respond are not published as critical")
    };
    let blind_spots = view.blind_spots();
    let is_said =
        blind_spots.iter().any(|it| matches!(it.cause, Cause::Abstaining | Cause::CutOff));
    let effect = effect.filter(|_| !is_said);
    let self_health = effect.map(|effect| format!("The daemon doubts itself{symptoms}: {effect}."));
    let reason = view.check_table.node_maintenance();
    let maintenance = reason.map(|reason| format!("The whole node is in maintenance: {reason}"));
    blind_spots.iter().map(Statement::summary).chain(self_health).chain(maintenance).collect()
}
