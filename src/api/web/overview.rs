//! The overview: what is wrong, then all services.

use std::collections::BTreeSet;

use askama::Template;
use axum::response::Response;
use tokio::time::Instant;

use super::{
    Directory,
    chart::Bar,
    filter::{self, Choice, Filter, Pager},
    format::{self, BY_URGENCY},
    page::{self, Frame, Problem},
    row::InstanceRow,
};
use crate::{
    api::view::DaemonView,
    judge::self_health::{Confidence, Symptom},
    model::{InstanceId, ServiceName, Status, clock},
    monitor::availability::{Condition, Counts},
};

/// How many instances are listed above the services.
const MAX_INSTANCES: usize = 10;

/// How many tags and namespaces the search form suggests.
const MAX_SUGGESTIONS: usize = 200;

#[derive(Template)]
#[template(path = "overview.html", config = "src/api/web/askama.toml")]
struct Overview<'a> {
    frame: Frame,
    filter: &'a Filter,
    /// `None` without any service.
    headline: Option<Headline>,
    totals: String,
    warnings: Vec<String>,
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
    bar: Bar,
}

/// The state of several services in one sentence.
#[derive(Debug)]
pub(super) struct Headline {
    pub(super) condition: &'static str,
    pub(super) text: String,
}

impl Headline {
    /// `None` if there are no services.
    pub(super) fn new(conditions: &[Condition]) -> Option<Self> {
        let worst = *conditions.iter().min()?;
        let count = |wanted| conditions.iter().filter(|condition| **condition == wanted).count();
        let state = match worst {
            Condition::Unknown => "of unknown status",
            Condition::Maintenance => "in maintenance",
            Condition::Down | Condition::Degraded | Condition::Up => worst.as_str(),
        };
        let mut text = match (count(worst), worst) {
            (1, _) => format!("1 service is {state}"),
            (_, Condition::Up) => "All services are up".to_owned(),
            _ => format!("{} services are {state}", format::number(count(worst))),
        };
        if let (Condition::Down, degraded @ 1..) = (worst, count(Condition::Degraded)) {
            text = format!("{text}, {} degraded", format::number(degraded));
        }
        Some(Self { condition: worst.as_str(), text })
    }
}

/// What one pass over all instances finds.
#[derive(Default)]
struct Survey {
    counts: Counts,
    services: Vec<Surveyed>,
    /// With a filter the instances that it admits, otherwise those that need attention.
    instances: Vec<(usize, InstanceId)>,
    tags: BTreeSet<String>,
    namespaces: BTreeSet<String>,
}

struct Surveyed {
    name: ServiceName,
    counts: Counts,
    /// Whether the filter admits one of its instances.
    is_admitted: bool,
}

impl Survey {
    fn take(directory: &Directory, filter: &Filter) -> Self {
        let mut survey = Self::default();
        directory.each_instance(|found| {
            let (instance, status) = (found.to_instance(), found.current_status());
            let is_admitted = filter.admits(&instance, status);
            survey.counts.add(status);
            if survey.services.last().is_none_or(|last| last.name != instance.service) {
                let name = instance.service.clone();
                survey.services.push(Surveyed { name, counts: Counts::default(), is_admitted });
            }
            if let Some(service) = survey.services.last_mut() {
                service.counts.add_observed(found);
                service.is_admitted |= is_admitted;
            }
            suggest(&mut survey.tags, instance.tags.iter().map(|tag| &**tag));
            suggest(&mut survey.namespaces, filter::namespace(&instance));
            let needs_attention = matches!(status, Status::Critical | Status::Warning)
                || (status == Status::Unknown && found.stays_unknown());
            if is_admitted && (needs_attention || filter.is_active()) {
                survey.instances.push((format::urgency(status), instance.id));
            }
        });
        survey.instances.sort_by_key(|(urgency, _)| *urgency);
        survey.services.sort_by_cached_key(|service| service.counts.condition());
        survey
    }
}

fn suggest<'a>(suggestions: &mut BTreeSet<String>, texts: impl IntoIterator<Item = &'a str>) {
    for text in texts {
        if suggestions.len() < MAX_SUGGESTIONS && !suggestions.contains(text) {
            suggestions.insert(text.to_owned());
        }
    }
}

pub(in crate::api) async fn show(
    directory: Directory,
    filter: Filter,
) -> Result<Response, Problem> {
    let response = directory.offload(|| render(&directory, &filter)).await;
    directory.view().agent.flushed().await;
    response
}

fn render(directory: &Directory, filter: &Filter) -> Result<Response, Problem> {
    let (view, window) = (directory.view(), filter.window()?.unwrap_or_default());
    let mut frame = Frame::new(view, "Overview");
    let Survey { counts, mut services, instances, tags, namespaces } =
        Survey::take(directory, filter);
    let conditions: Vec<_> = services.iter().map(|service| service.counts.condition()).collect();
    let headline = Headline::new(&conditions);
    if let Some(headline) = &headline {
        frame.title = format!("{} · rollcall", headline.text);
    }
    let totals =
        [format::many(services.len(), "service"), format::many(counts.total(), "instance")];
    services.retain(|service| service.is_admitted);
    let (shown, pager) = filter.page(&services);
    let now = clock::now();
    let row = |Surveyed { name, counts, .. }: &Surveyed| ServiceRow {
        name: name.clone(),
        href: format!("service{}", filter.with("name", name.as_str())),
        condition: counts.condition().as_str(),
        counts: BY_URGENCY.into_iter().map(|of| (of, counts[of])).filter(|(_, n)| *n > 0).collect(),
        bar: Bar::new(view, name, window, now),
    };
    let (first, more) = instances.split_at(instances.len().min(MAX_INSTANCES));
    Ok(page::html(&Overview {
        frame,
        filter,
        headline,
        totals: totals.join(", "),
        warnings: warnings(view),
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

/// What affects all statuses on the page.
fn warnings(view: &DaemonView) -> Vec<String> {
    let report = view.self_health.report(Instant::now());
    let symptoms: Vec<_> = report.symptoms.iter().map(Symptom::as_str).collect();
    let symptoms =
        if symptoms.is_empty() { String::new() } else { format!(" ({})", symptoms.join(", ")) };
    let effect = if report.abstaining.is_some() {
        Some("failed probes do not count")
    } else {
        (report.confidence == Confidence::Doubtful)
            .then_some("targets that do not respond are not published as critical")
    };
    let self_health = effect.map(|effect| format!("The daemon doubts itself{symptoms}: {effect}."));
    let reason = view.check_table.node_maintenance();
    let maintenance = reason.map(|reason| format!("The whole node is in maintenance: {reason}"));
    self_health.into_iter().chain(maintenance).collect()
}
