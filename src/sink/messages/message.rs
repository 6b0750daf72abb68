//! A message about an incident, in words and as data. Its fields are those of templates and of the
//! outbox's file: a new one needs a default.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, HashSet},
    fmt,
    sync::Arc,
    time::Duration,
};

use arcstr::ArcStr;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::view::{FailureKey, View};
use crate::{
    judge::incident::{FailingServices, Incident, Member, Millis, Step, list},
    judge::service::{Condition, Verdict},
    model::{
        clock::{self, Timestamp},
        duration::Period,
    },
    runtime::printable,
    sink::delivery::Notification,
};

/// Most services that a message describes, and most services or instances that one phrase names.
const MAX_SERVICES: usize = 10;
const MAX_NAMED: usize = 3;

/// Most troubles by which another daemon recognises an incident.
const MAX_TROUBLES: usize = 16;

/// Most characters of a name in a title.
const MAX_NAME: usize = 64;

#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub(crate) enum Severity {
    #[default]
    Warning,
    Critical,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Event {
    Opened,
    /// It is more severe, concerns further services, or has another cause.
    Updated,
    Improved,
    Ended,
    /// It goes on as a part of another incident that was told.
    Merged,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Message {
    /// The same in all messages about one incident, whose own id may change by a merger.
    pub(super) key: String,
    pub(super) incident: String,
    pub(super) event: Event,
    pub(super) severity: Severity,
    pub(super) title: String,
    pub(super) cause: Vec<String>,
    pub(super) services: Vec<Service>,
    pub(super) more_services: usize,
    pub(super) began: String,
    pub(super) duration: String,
    pub(super) link: Option<String>,
    /// The daemon that sends it.
    pub(super) node: String,
    /// Whether it is a sample, and about no real incident.
    pub(super) is_test: bool,
    /// Whether it is the last message, although a service is not known to have recovered.
    #[serde(default)]
    pub(super) is_unresolved: bool,
    pub(super) memory: Memory,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Service {
    name: ArcStr,
    failing: usize,
    total: usize,
    /// The percentage of intermittent errors, if it pages for them.
    #[serde(default)]
    error_percent: Option<u8>,
    follows: Option<ArcStr>,
    instances: Vec<ArcStr>,
    detail: String,
    /// Only needed for the order and the title, while the message is written.
    #[serde(skip)]
    verdict: Verdict,
    #[serde(skip)]
    is_node: bool,
}

/// What decides whether a further message is news.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about a message")]
pub(super) struct Memory {
    pub(super) at: Millis,
    /// The service that it names first.
    pub(super) lead: ArcStr,
    pub(super) troubles: Vec<FailureKey>,
    pub(super) is_widespread: bool,
    /// Whether an end of the same incident has been told.
    pub(super) is_relapse: bool,
    /// Whether its incident was first told without etcd, and so under a key of this daemon alone.
    pub(super) is_alone: bool,
    /// Whether it is about a further outage, long after the last message.
    pub(super) rings_again: bool,
    /// The key under which another daemon has told of its incident.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) alias: Option<String>,
}

impl Event {
    pub(super) const fn is_last(self) -> bool {
        matches!(self, Self::Ended | Self::Merged)
    }
}

impl Message {
    pub(super) fn new(view: &View<'_>, key: &str, event: Event, severity: Severity) -> Self {
        let View { incident, audience, now, .. } = *view;
        let (services, ended) = (services(incident, view.standings), incident.last_end());
        let lasted = u64::try_from(ended.unwrap_or(now) - incident.began).unwrap_or(0);
        let duration = Period::from(Duration::from_secs(lasted.div_ceil(1000))).to_string();
        let unrecovered = if ended.is_some() { unrecovered(view) } else { Vec::new() };
        let is_resolved = ended.is_some() && unrecovered.is_empty();
        let prefix = match event {
            Event::Opened | Event::Merged => String::new(),
            Event::Updated => "Update: ".to_owned(),
            Event::Ended if is_resolved => format!("Resolved after {duration}: "),
            Event::Ended if ended.is_some() => {
                format!("Closed after {duration} without full recovery: ")
            }
            Event::Improved | Event::Ended => format!("Improved after {duration}: "),
        };
        let place =
            if audience.is_partial { format!(" on {}", audience.node) } else { String::new() };
        let facts = incident.cause().into_iter().map(|fact| fact.text);
        let cause: Vec<_> = match event {
            Event::Opened | Event::Updated => facts.collect(),
            Event::Ended if ended.is_some() => facts.take(1).chain(unrecovered).collect(),
            // The evidence is that of the worst moment.
            Event::Improved | Event::Ended | Event::Merged => Vec::new(),
        };
        let lead = services.first().map(|it| it.name.clone()).unwrap_or_default();
        let independent = services.partition_point(|it| it.follows.is_none());
        let troubles = view.troubles().map(|(trouble, ..)| trouble).collect();
        Self {
            key: key.to_owned(),
            incident: incident.id.clone(),
            event,
            severity,
            title: inert(&format!(
                "{prefix}{}{place}",
                headline(&services, ended.is_some(), incident.is_widespread)
            )),
            cause: cause.iter().map(|text| inert(text)).collect(),
            more_services: services.len().saturating_sub(MAX_SERVICES) + incident.omitted,
            services: services.into_iter().take(MAX_SERVICES).map(Service::into_inert).collect(),
            began: whole_seconds(incident.began),
            duration,
            link: if independent == 1 {
                audience.links.service(&lead)
            } else {
                audience.links.overview()
            },
            node: audience.node.clone(),
            is_test: false,
            is_unresolved: event.is_last() && !is_resolved,
            memory: Memory {
                at: now,
                lead,
                troubles,
                is_widespread: incident.is_widespread,
                ..Memory::default()
            },
        }
    }

    /// The key under which the receiver knows its incident.
    pub(super) fn receivers_key(&self) -> &str {
        self.memory.alias.as_deref().unwrap_or(&self.key)
    }

    /// The last message about an incident that has merged into another, or is no longer known.
    pub(super) fn closed(&self, event: Event) -> Self {
        let how =
            if event == Event::Merged { "Part of another incident" } else { "No longer followed" };
        let title =
            inert(&format!("{how}: {}", headline(&self.services, true, self.memory.is_widespread)));
        Self { event, title, cause: Vec::new(), is_unresolved: true, ..self.clone() }
    }

    /// A short end under `key`, for a daemon that takes over and does not know the incident.
    pub(super) fn fallback_end(&self, key: &str) -> Self {
        let mut end = Self { key: key.to_owned(), ..self.closed(Event::Ended) };
        end.more_services += end.services.len().saturating_sub(1);
        end.services.truncate(1);
        for service in &mut end.services {
            (service.instances, service.detail) = Default::default();
        }
        end.memory.troubles.truncate(MAX_TROUBLES);
        (end.memory.alias, end.memory.rings_again) = (None, false);
        end
    }

    /// The first and the last message about an outage that did not happen.
    pub(crate) fn samples(node: &str, link: Option<String>) -> [Self; 2] {
        let (name, now) = (ArcStr::from("example"), clock::now().millis());
        let opened = Self {
            key: format!("test-{now}"),
            incident: "test".to_owned(),
            event: Event::Opened,
            severity: Severity::Warning,
            title: "Test: this is how rollcall says that example is down".to_owned(),
            cause: vec![
                "the only instance of example reports \"db\": DOWN (only a test)".to_owned(),
            ],
            services: vec![Service {
                name,
                failing: 1,
                total: 1,
                error_percent: None,
                follows: None,
                instances: vec!["example-1".into()],
                detail: "status 503".to_owned(),
                verdict: Verdict::default(),
                is_node: false,
            }],
            more_services: 0,
            began: whole_seconds(now),
            duration: "0s".to_owned(),
            link,
            node: node.to_owned(),
            is_test: true,
            is_unresolved: false,
            memory: Memory::default(),
        };
        let title = "Test: resolved after 0s".to_owned();
        let ended = Self { event: Event::Ended, title, ..opened.clone() };
        [opened, ended]
    }

    /// What stands below the title: the cause, then what the probes of each service found.
    pub(super) fn lines(&self) -> Vec<String> {
        let mut lines = self.cause.clone();
        if self.event.is_last() {
            return lines;
        }
        lines.extend(self.services.iter().map(|service| {
            let Service { name, failing, instances, detail, .. } = service;
            let named = &instances[..instances.len().min(MAX_NAMED).min(*failing)];
            let who = match failing - named.len() {
                _ if named.is_empty() => name.to_string(),
                0 => list(named, MAX_NAMED),
                more => format!("{} and {more} more", named.join(", ")),
            };
            let who = if who == *name { who } else { format!("{name} ({who})") };
            if detail.is_empty() { inert(&who) } else { format!("{}: {detail}", inert(&who)) }
        }));
        lines.extend((self.more_services > 0).then(|| format!("and {} more", self.more_services)));
        lines
    }

    pub(super) fn footer(&self) -> String {
        inert(&format!("Began {} · incident {} · seen by {}", self.began, self.incident, self.node))
    }
}

impl Service {
    fn into_inert(self) -> Self {
        Self { detail: inert(&self.detail), ..self }
    }
}

/// What messages call an incident, for those who show it elsewhere.
pub(crate) fn title(incident: &Incident, standings: &FailingServices) -> String {
    headline(&services(incident, standings), incident.last_end().is_some(), incident.is_widespread)
}

/// The services that fail, or all once none does. Those that explain most come first.
fn services(incident: &Incident, standings: &FailingServices) -> Vec<Service> {
    let is_over = incident.last_end().is_some();
    // A dependency that has recovered still says what its dependents suffer from.
    let members = incident.services.iter();
    let ongoing = members.clone().filter(|(_, member)| member.ended.is_none());
    let followed: HashSet<_> =
        ongoing.filter_map(|(_, member)| member.dependency.as_ref()).collect();
    let describe = |(name, member): (&ArcStr, &Member)| {
        let worst = &member.description;
        let standing = standings.get(name).filter(|_| member.ended.is_none());
        let counts = standing.map_or_else(|| worst.counts(), |it| it.counts);
        let (failing, total) = (counts.failing(), counts.in_service());
        // The instances are those of the worst moment, too.
        let instances = if failing == worst.failing { worst.instances.clone() } else { Vec::new() };
        let follows = member.dependency.clone();
        Service {
            name: name.clone(),
            failing,
            total,
            error_percent: counts.errors(),
            follows,
            instances,
            detail: worst.detail.clone(),
            verdict: counts.verdict(),
            is_node: worst.is_node,
        }
    };
    let shown =
        members.filter(|(name, it)| is_over || it.ended.is_none() || followed.contains(name));
    let mut all: Vec<_> = shown.map(describe).collect();
    all.sort_by_key(|it| {
        (it.follows.is_some(), !it.is_node, !it.verdict.pages, Reverse(it.failing))
    });
    all
}

/// Such as `redis is down, and with it api and web`.
fn headline(services: &[Service], is_past: bool, is_widespread: bool) -> String {
    let leading = match services.partition_point(|it| it.is_node) {
        1 if !is_widespread => 1,
        nodes @ 2.. => return lost_nodes(nodes, &services[nodes..], is_past),
        _ => services.partition_point(|it| it.follows.is_none()),
    };
    let (independent, dependent) = services.split_at(leading);
    let short = |name: &str| match name.char_indices().nth(MAX_NAME) {
        Some((end, _)) => format!("{}…", &name[..end]).into(),
        None => ArcStr::from(name),
    };
    let names = |some: &[Service]| {
        list(&some.iter().map(|it| short(&it.name)).collect::<Vec<_>>(), MAX_NAMED)
    };
    let failing: usize = services.iter().map(|it| it.failing).sum();
    let is_partial = services.iter().any(|it| it.verdict.condition != Condition::Down);
    let fail = |count: usize| match count {
        _ if is_past => "failed",
        1 => "fails",
        _ => "fail",
    };
    let own = match independent {
        [only] if only.verdict.condition == Condition::Down => {
            format!("{} {} down", names(independent), if is_past { "was" } else { "is" })
        }
        [Service { error_percent: Some(percent), .. }] => {
            format!("about {percent} % of the requests to {} {}", names(independent), fail(2))
        }
        [Service { total: 1, .. }] => format!("{} {}", names(independent), fail(1)),
        [Service { failing, total, .. }] => {
            format!("{failing} of {total} instances of {} {}", names(independent), fail(*failing))
        }
        _ => {
            let count = services.len();
            let all =
                if count <= MAX_NAMED { names(services) } else { format!("{count} services") };
            let part = match is_partial {
                true if services.iter().any(|it| it.error_percent.is_some()) => {
                    "requests to ".to_owned()
                }
                true => format!("{failing} instances of "),
                false => String::new(),
            };
            return format!("{part}{all} {}", fail(count));
        }
    };
    if dependent.is_empty() { own } else { format!("{own}, and with it {}", names(dependent)) }
}

/// Such as `100 nodes are lost, and 12 services are down`.
fn lost_nodes(nodes: usize, others: &[Service], is_past: bool) -> String {
    let (is, are) = if is_past { ("was", "were") } else { ("is", "are") };
    let down = match others.iter().filter(|it| it.verdict.pages).count() {
        0 => String::new(),
        1 => format!(", and 1 service {is} down"),
        count => format!(", and {count} services {are} down"),
    };
    format!("{nodes} nodes {are} lost{down}")
}

/// Says which services of an incident that has ended are not well.
fn unrecovered(view: &View<'_>) -> Vec<String> {
    let mut found = BTreeMap::<&str, Vec<ArcStr>>::new();
    for name in view.incident.services.keys() {
        let how = match view.last_step(name) {
            _ if view.standings.contains_key(name) => "still failing, in another incident",
            Some(Step::Moved) => "went on failing, in another incident",
            Some(Step::Removed) => "not recovered, but removed or in maintenance",
            Some(Step::Failed | Step::Recovered) | None => continue,
        };
        found.entry(how).or_default().push(name.clone());
    }
    found.iter().map(|(how, names)| format!("{how}: {}", list(names, MAX_NAMED))).collect()
}

/// A text of somebody else's on one line. A zero-width space keeps `@here` and `<!channel>` from
/// mentioning anybody, in whichever chat a template is for.
fn inert(text: &str) -> String {
    let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
    printable::line(&words).replace('@', "@\u{200b}").replace('<', "<\u{200b}")
}

/// Such as `2026-11-20T14:00:03Z`.
pub(crate) fn whole_seconds(at: Millis) -> String {
    Timestamp::from_seconds(at.div_euclid(1000)).to_string().replace(".000", "")
}

impl Notification for Message {
    type Subject = String;

    const IS_SUPERSEDED: bool = false;
    const CAPACITY: usize = 1000;
    const BATCH: usize = 1;

    fn subject(&self) -> String {
        self.key.clone()
    }

    fn is_end(&self) -> bool {
        self.event.is_last()
    }

    fn rank(&self) -> u8 {
        0
    }

    /// Each travels alone.
    fn size(&self) -> usize {
        0
    }

    fn is_saved(&self) -> bool {
        true
    }

    fn summary(self: &Arc<Self>) -> Arc<Self> {
        Arc::clone(self)
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.title)
    }
}
