//! An incident as a row of a list, which unfolds into its services and their instances.

use std::cmp::Reverse;

use arcstr::ArcStr;
use url::form_urlencoded;

use rollcall_judge::incident::{Incident, Member, list};
use rollcall_model::{Status, clock::Timestamp};
use rollcall_monitor::incidents::IncidentState;
use rollcall_sink::messages::Summary;

use crate::{
    native::{Workload, acknowledgement},
    web::{
        directory::Directory,
        format::{self, Moment},
        row::InstanceRow,
    },
};

/// Most services in a row, and most instances of each. The incident's page has all that are known.
const MAX_SERVICES: usize = 5;
const MAX_INSTANCES: usize = 3;

/// A service with its part in an incident.
pub(super) type Named<'a> = (&'a ArcStr, &'a Member);

#[derive(Debug)]
pub(in crate::web) struct IncidentRow {
    pub(in crate::web) id: String,
    /// As in the messages about it: `redis is down, and with it api and web`.
    pub(in crate::web) title: String,
    /// `critical`, `warning` or `ended`.
    pub(in crate::web) status: &'static str,
    pub(in crate::web) began: Moment,
    pub(in crate::web) ended: Option<Moment>,
    pub(in crate::web) lasted: String,
    /// The oldest first.
    pub(in crate::web) acknowledged: Vec<Acknowledged>,
    pub(in crate::web) reasons: Vec<String>,
    /// `7 instances of 3 services`.
    pub(in crate::web) extent: String,
    pub(in crate::web) services: Vec<ServicePart>,
    pub(in crate::web) more_services: Option<String>,
}

#[derive(Debug)]
pub(in crate::web) struct Acknowledged {
    pub(in crate::web) by: String,
    pub(in crate::web) note: String,
    pub(in crate::web) at: Moment,
    /// `None` if it is for the whole incident.
    pub(in crate::web) services: Option<String>,
}

#[derive(Debug)]
pub(in crate::web) struct ServicePart {
    pub(in crate::web) name: String,
    /// `None` if there is no page for it any more.
    pub(in crate::web) href: Option<String>,
    /// `failing` or `ended`.
    pub(in crate::web) status: &'static str,
    /// `2 of 3 instances fail · depends on redis`.
    pub(in crate::web) summary: String,
    /// What a probe found, unless the rows of instances say that.
    pub(in crate::web) detail: Option<String>,
    /// While it fails, the critical instances that this daemon checks.
    pub(in crate::web) instances: Vec<InstanceRow>,
    /// The other instances that are named, each with its page if it has one.
    pub(in crate::web) others: Vec<(String, Option<String>)>,
    pub(in crate::web) more_instances: usize,
}

/// The services of an incident: those that fail first, and of these the ones that follow no other.
pub(super) fn members(incident: &Incident) -> Vec<Named<'_>> {
    let mut members: Vec<_> = incident.services.iter().collect();
    members.sort_by_key(|(_, it)| (it.ended.is_some(), it.follows_another(), Reverse(it.peak)));
    members
}

pub(super) fn more_services(count: usize) -> Option<String> {
    (count > 0).then(|| format!("and {}", format::many(count, "more service")))
}

/// Those of these services that the caller may see, as a list in words.
pub(super) fn names<'a>(directory: &Directory, all: impl Iterator<Item = &'a ArcStr>) -> String {
    list(&all.filter(|it| directory.is_visible(it)).cloned().collect::<Vec<_>>(), MAX_SERVICES)
}

fn link(page: &str, name: &str, value: &str) -> String {
    let query = form_urlencoded::Serializer::new(String::new()).append_pair(name, value).finish();
    format!("{page}?{query}")
}

impl IncidentRow {
    /// The rows of incidents, as far as the caller may see them.
    pub(in crate::web) fn all(
        directory: &Directory,
        present: &IncidentState,
        incidents: &[&Incident],
        now: Timestamp,
    ) -> Vec<Self> {
        let mut rows = Vec::new();
        for whole in incidents {
            let Some(incident) = directory.part_of(whole) else { continue };
            let mut row = Self::new(&incident, present, now);
            row.acknowledged = Acknowledged::of(directory, present, whole, now);
            let first = members(&incident).into_iter().take(MAX_SERVICES);
            row.services =
                first.map(|it| ServicePart::new(directory, it, MAX_INSTANCES, now)).collect();
            let count = incident.services.len() + incident.omitted;
            row.more_services = more_services(count - row.services.len());
            rows.push(row);
        }
        rows
    }

    /// Without its services and its acknowledgements.
    pub(super) fn new(incident: &Incident, present: &IncidentState, now: Timestamp) -> Self {
        let (began, ended) =
            (Timestamp::from_millis(incident.began), incident.ended.map(Timestamp::from_millis));
        let Summary { title, reasons } = Summary::of(incident, &present.services);
        let instances: usize = incident.services.values().map(|member| member.peak).sum();
        let count = incident.services.len() + incident.omitted;
        let least = if incident.omitted > 0 { "over " } else { "" };
        let [instances, services] =
            [format::many(instances, "instance"), format::many(count, "service")];
        Self {
            id: incident.id.clone(),
            title,
            status: if ended.is_some() {
                "ended"
            } else {
                incident.impact(&present.services).severity()
            },
            began: Moment::new(began, now),
            ended: ended.map(|at| Moment::new(at, now)),
            lasted: format::span(ended.unwrap_or(now).since(began).as_secs()),
            acknowledged: Vec::new(),
            reasons,
            extent: format!("{least}{instances} of {services}"),
            services: Vec::new(),
            more_services: None,
        }
    }
}

impl Acknowledged {
    /// Those of a whole incident that the caller may see.
    pub(super) fn of(
        directory: &Directory,
        present: &IncidentState,
        whole: &Incident,
        now: Timestamp,
    ) -> Vec<Self> {
        let all = acknowledgement::visible(directory.view(), &directory.caller, present, whole);
        let each = all.into_iter().map(|given| Self {
            by: given.by.clone(),
            note: given.note.clone(),
            at: Moment::new(Timestamp::from_millis(given.at), now),
            services: (!given.is_for_whole()).then(|| names(directory, given.only.iter())),
        });
        each.collect()
    }
}

impl ServicePart {
    /// Names at most `most` instances.
    pub(super) fn new(
        directory: &Directory,
        (name, member): Named<'_>,
        most: usize,
        now: Timestamp,
    ) -> Self {
        let (view, worst, is_over) =
            (directory.view(), &member.description, member.ended.is_some());
        let in_catalog = |text: &str| view.cluster.as_ref().map(|_| link("catalog", "q", text));
        let own_page = directory.service(name).ok().map(|_| link("service", "name", name));
        let hub = view.hub().filter(|_| !is_over);
        if let Some(workload) = hub.and_then(|it| it.of(name).first().map(Workload::of)) {
            let count = workload.count().unwrap_or_else(|| workload.kind.clone());
            return Self {
                name: name.to_string(),
                href: own_page,
                status: "failing",
                summary: count + &follows(member),
                others: workload.failing_pods().into_iter().map(|it| (it, None)).collect(),
                detail: workload.command,
                instances: Vec::new(),
                more_instances: 0,
            };
        }
        let (mut instances, mut others) = (Vec::new(), Vec::new());
        for id in worst.instances.iter().take(most) {
            match directory.instance_in_incident(name, id) {
                Some(own) if !is_over => instances.push(own),
                Some(own) => {
                    let href = link("instance", "id", own.instance.id.as_str());
                    others.push((id.to_string(), Some(href)));
                }
                None => others.push((id.to_string(), in_catalog(id))),
            }
        }
        // An incident names the instances of its worst moment, and others may fail by now.
        if instances.iter().any(|own| own.current_status() != Status::Critical) {
            instances = directory.critical_instances(name, instances.len());
        }
        let count = if is_over { worst.failing } else { member.failing };
        let has_detail = instances.is_empty() && !worst.detail.is_empty();
        Self {
            name: name.to_string(),
            href: own_page.or_else(|| in_catalog(name)),
            status: if is_over { "ended" } else { "failing" },
            summary: summary(member),
            detail: has_detail.then(|| worst.detail.clone()),
            more_instances: count.saturating_sub(instances.len() + others.len()),
            instances: instances
                .into_iter()
                .map(|it| InstanceRow::new(directory, it, now))
                .collect(),
            others,
        }
    }
}

fn summary(member: &Member) -> String {
    let total = format::many(member.description.total, "instance");
    let (count, verb) = match member.failing {
        _ if member.ended.is_some() => (member.description.failing, "failed"),
        1 => (1, "fails"),
        failing => (failing, "fail"),
    };
    let own = match member.description.errors {
        Some(percent) if count == 0 => format!("about {percent} % errors at {total}"),
        _ => format!("{} of {total} {verb}", format::number(count)),
    };
    own + &follows(member)
}

fn follows(member: &Member) -> String {
    member.dependency.as_ref().map(|name| format!(" · depends on {name}")).unwrap_or_default()
}
