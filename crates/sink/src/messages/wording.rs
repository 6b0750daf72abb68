//! The words of a message about an incident: a title that says what is down and why, and lines that add to it.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use arcstr::ArcStr;

use rollcall_judge::{
    incident::{
        Fact, FactKind, Incident, Millis, SharedCause, Step, list,
        why::{self, Why},
    },
    service::Condition,
};
use rollcall_model::duration::Period;
use rollcall_runtime::printable;

use super::{
    message::{Event, MAX_SERVICES, Service},
    view::View,
};

/// Most services or instances that one phrase names.
pub(super) const MAX_NAMED: usize = 3;

/// Most characters of a name in a title.
const MAX_NAME: usize = 64;

/// The services of a message, divided as its title speaks of them.
struct Outage<'a> {
    /// The phrase about the leading services, such as `redis is down`.
    phrase: String,
    /// The services that the phrase is about.
    leading: &'a [Service],
    /// The services that the phrase leaves unmentioned.
    affected: &'a [Service],
}

/// Services that fail for the same reason.
struct Group {
    reason: String,
    services: Vec<ArcStr>,
}

/// What a title begins with. `is_resolved` is `None` while a service fails.
pub(super) fn prefix(event: Event, duration: &str, is_resolved: Option<bool>) -> String {
    match (event, is_resolved) {
        (Event::Opened | Event::Merged, _) => String::new(),
        (Event::Updated, _) => "Update: ".to_owned(),
        (Event::Reminder, _) => format!("Reminder after {duration}: "),
        (Event::Ended, Some(true)) => format!("Resolved after {duration}: "),
        (Event::Ended, Some(false)) => format!("Closed after {duration} without full recovery: "),
        (Event::Improved, _) | (Event::Ended, None) => format!("Improved after {duration}: "),
    }
}

/// A clause such as `; it needs db, which failed first`, if the receiver does not hear of `db` itself.
pub(super) fn origins(view: &View<'_>, services: &[Service]) -> String {
    let each = services
        .iter()
        .filter_map(|service| Some((service.name.clone(), *view.origins.get(&service.name)?)));
    let (following, origins): (Vec<_>, BTreeSet<_>) = each.unzip();
    let leading = services.iter().filter(|service| service.leads()).count();
    // A pronoun stands for all services that the title begins with.
    let who = match (following.len(), leading) {
        (0, _) => return String::new(),
        (1, 1) => "it needs".to_owned(),
        (1, _) => format!("{} needs", names(&following)),
        (count, _) if count == leading => "they need".to_owned(),
        _ => format!("{} need", names(&following)),
    };
    let origins: Vec<_> = origins.into_iter().cloned().collect();
    format!("; {who} {}, which failed first", names(&origins))
}

/// A title without a reason, such as `redis is down, and with it api and web`.
pub(super) fn headline(services: &[Service], is_past: bool, is_widespread: bool) -> String {
    let Outage { phrase, affected, .. } = outage(services, is_past, is_widespread);
    if affected.is_empty() {
        return phrase;
    }
    format!("{phrase}, and with it {}", names_of_affected(affected))
}

/// A title such as `redis is down: connection refused (affects api and web)`, with `place` after what is down.
pub(super) fn title(incident: &Incident, services: &[Service], place: &str) -> String {
    let Outage { phrase, leading, affected } = outage(services, false, incident.is_widespread);
    let mut title = match (leading, why(incident, leading)) {
        // A predicate, such as `failed with exit code 3`, stands for both the phrase and the reason.
        ([only @ Service { total: 1, why: Some(Why::Predicate(predicate)), .. }], _) => {
            format!("{} {predicate}{place}", name_of(only))
        }
        (_, Some(why)) if suspect(incident, leading).is_some() => {
            format!("{phrase}{place} with {why}")
        }
        (_, Some(why)) => format!("{phrase}{place}: {why}"),
        (_, None) => format!("{phrase}{place}"),
    };
    if !affected.is_empty() {
        title.extend([" (affects ", &names_of_affected(affected), ")"]);
    }
    title
}

/// The common cause that explains all services that lead an incident, if there is one.
fn shared_cause<'a>(incident: &'a Incident, leading: &[Service]) -> Option<SharedCause<'a>> {
    let mut roots = leading.iter().filter(|service| service.follows.is_none());
    let shared =
        incident.common_cause().filter(|shared| shared.services == roots.clone().count())?;
    roots.any(|root| incident.services[&root.name].common_cause.is_some()).then_some(shared)
}

/// The service that they probably fail with, although it does not page.
fn suspect<'a>(incident: &'a Incident, leading: &[Service]) -> Option<&'a str> {
    shared_cause(incident, leading)?.suspect()
}

/// What the services that lead an incident have in common, or else what is known of some of them.
fn why(incident: &Incident, leading: &[Service]) -> Option<String> {
    let roots = leading.iter().filter(|service| service.follows.is_none());
    let mut own_reasons = roots.clone().map(Service::reason);
    let first_reason = own_reasons.next()?;
    let count = roots.clone().count();
    if let Some(suspect) = suspect(incident, leading) {
        return Some(match first_reason {
            Some(reason) if reason.starts_with(&format!("{suspect}: ")) => reason,
            Some(reason) => format!("{suspect}: {reason}"),
            None => suspect.to_owned(),
        });
    }
    if let Some(shared) = shared_cause(incident, leading) {
        return Some(shared.summary.to_string());
    }
    // The phrase about several nodes says already that they are lost.
    if leading.iter().filter(|service| service.is_node).count() > 1 {
        return None;
    }
    let earliest =
        incident.first_failure().and_then(|name| roots.clone().find(|root| root.name == *name));
    if count > 1
        && let Some(earliest) = earliest
        && let Some(known) = incident.known_cause()
    {
        return Some(format!("{known}; {} failed first", name_of(earliest)));
    }
    if own_reasons.all(|reason| reason == first_reason) {
        return first_reason;
    }
    let earliest = earliest?;
    let name = name_of(earliest);
    Some(match earliest.reason() {
        Some(reason) => format!("{name} failed first ({reason})"),
        None => format!("{name} failed first"),
    })
}

/// Why the services fail that follow no other: a line for each of the first reasons, and what else is known.
pub(super) fn reasons(incident: &Incident, services: &[Service]) -> Vec<String> {
    let groups = group_by_reason(services);
    let mut cause = incident.cause();
    // Release 0.2.0 has stored no reasons.
    if groups.is_empty() {
        return cause.iter().take(MAX_NAMED).map(|fact| why::in_words(&fact.text)).collect();
    }
    // What the affected have in common is in the title.
    let is_titled = services.iter().any(|service| service.is_affected);
    let places = cause.iter().filter(|fact| fact.kind == FactKind::Place && !is_titled);
    let mut lines: Vec<_> = places.map(|fact| fact.text.clone()).collect();
    lines.extend(groups.into_iter().map(|group| match services {
        [_] => group.reason,
        _ => format!("{}: {}", names(&group.services), group.reason),
    }));
    // Of a hub's statement, only the count of pods would be left.
    cause.retain(|fact| fact.kind != FactKind::Kubernetes);
    let further = statements(&cause, services, &lines.join("\n"));
    lines.extend(further.into_iter().take(1));
    lines
}

/// The first few reasons of the services that follow no other.
fn group_by_reason(services: &[Service]) -> Vec<Group> {
    let mut groups = Vec::<Group>::new();
    for service in services.iter().filter(|service| service.leads()) {
        let Some(reason) = service.reason() else { continue };
        let name = service.name.clone();
        match groups.iter().position(|group| group.reason == reason) {
            Some(at) => groups[at].services.push(name),
            None if groups.len() < MAX_NAMED => groups.push(Group { reason, services: vec![name] }),
            None => {}
        }
    }
    groups
}

/// Says what fails first. The `services` that explain most must come first.
fn outage(services: &[Service], is_past: bool, is_widespread: bool) -> Outage<'_> {
    let of_all = |phrase: String| Outage { phrase, leading: services, affected: &[] };
    let count = match services.partition_point(|service| service.is_node) {
        // A lost node leads the workloads that it takes down.
        1 if !is_widespread => 1,
        nodes @ 2.. => return of_all(lost_nodes(nodes, &services[nodes..], is_past)),
        _ => services.partition_point(Service::leads),
    };
    let (leading, affected) = services.split_at(count);
    let name = names_of(leading);
    let is_slow = leading.iter().all(|service| service.is_slow);
    let fail = |count: usize| match (is_slow, is_past, count) {
        (false, true, _) => "failed",
        (false, false, 1) => "fails",
        (false, false, _) => "fail",
        (true, true, 1) => "was slow",
        (true, true, _) => "were slow",
        (true, false, 1) => "is slow",
        (true, false, _) => "are slow",
    };
    let phrase = match leading {
        // A job is not down, nor is a server whose certificate is still valid.
        [Service { total: 1, why: Some(Why::Predicate(_)), .. }] => format!("{name} {}", fail(1)),
        [Service { error_percent: Some(percent), .. }] => {
            format!("about {percent} % of the requests to {name} {}", fail(2))
        }
        [only] if only.verdict.condition == Condition::Down && is_slow => {
            format!("{name} {}", fail(1))
        }
        [only] if only.verdict.condition == Condition::Down => {
            format!("{name} {} down", if is_past { "was" } else { "is" })
        }
        [Service { total: 1, .. }] => format!("{name} {}", fail(1)),
        [Service { failing, total, .. }] => {
            format!("{failing} of {total} instances of {name} {}", fail(*failing))
        }
        _ => return of_all(format!("{} {}", several(services), fail(services.len()))),
    };
    Outage { phrase, leading, affected }
}

/// A subject such as `api and web`, or `7 instances of 5 services` if not all of them are down.
fn several(services: &[Service]) -> String {
    let count = services.len();
    let all = if count <= MAX_NAMED { names_of(services) } else { format!("{count} services") };
    if services.iter().any(|service| service.error_percent.is_some()) {
        format!("requests to {all}")
    } else if services.iter().all(|service| service.verdict.condition == Condition::Down) {
        all
    } else {
        let failing: usize = services.iter().map(|service| service.failing).sum();
        format!("{failing} instances of {all}")
    }
}

/// A phrase such as `100 nodes are lost, and 12 services are down`.
fn lost_nodes(nodes: usize, others: &[Service], is_past: bool) -> String {
    let is = if is_past { "was" } else { "is" };
    let are = if is_past { "were" } else { "are" };
    let down = match others.iter().filter(|service| service.verdict.pages).count() {
        0 => String::new(),
        1 => format!(", and 1 service {is} down"),
        count => format!(", and {count} services {are} down"),
    };
    format!("{nodes} nodes {are} lost{down}")
}

fn name_of(service: &Service) -> String {
    names_of(std::slice::from_ref(service))
}

fn names_of(services: &[Service]) -> String {
    names(&services.iter().map(|service| service.name.clone()).collect::<Vec<_>>())
}

/// The worst are named, in alphabetical order, so that a title stays the same while their instances fail one by one.
fn names_of_affected(services: &[Service]) -> String {
    let mut all: Vec<_> = services.iter().map(|service| service.name.clone()).collect();
    all[..MAX_NAMED.min(services.len())].sort_unstable();
    names(&all)
}

/// A list such as `a, b, c and 7 more`.
pub(super) fn names(all: &[ArcStr]) -> String {
    let short = |name: &ArcStr| match name.char_indices().nth(MAX_NAME) {
        Some((end, _)) => format!("{}…", &name[..end]).into(),
        None => name.clone(),
    };
    list(&all.iter().map(short).collect::<Vec<_>>(), MAX_NAMED)
}

/// The statements of a cause, as far as neither the `title` nor the lines about the services make them.
pub(super) fn statements(cause: &[Fact], services: &[Service], title: &str) -> Vec<String> {
    let further = |Fact { kind, text }: &Fact| match kind {
        FactKind::Failure | FactKind::Component | FactKind::Place => None,
        FactKind::Onset | FactKind::Change => Some(text.clone()),
        // The title says who follows whom, but not that a service still fails although its dependency has recovered.
        FactKind::Dependency => text.contains(" although ").then(|| text.clone()),
        // The title counts the lost nodes, but does not name them.
        FactKind::Widespread => {
            let (_, nodes) = text.split_once(" are lost: ")?;
            Some(format!("Nodes: {nodes}"))
        }
        FactKind::Attribute => {
            let has_place = cause.iter().any(|fact| fact.kind == FactKind::Place);
            (!has_place).then(|| text.clone())
        }
        // A hub's statement may end with the reason that the title gives.
        FactKind::Kubernetes => {
            let text = why::in_words(&with_present_count(text, services));
            let own_reasons = services.iter().filter_map(Service::reason);
            let mut told = own_reasons.filter(|reason| title.contains(reason));
            match told.find_map(|reason| text.strip_suffix(&reason)) {
                Some(rest) => rest.strip_suffix("; ").map(str::to_owned),
                None => Some(text),
            }
        }
    };
    cause.iter().filter_map(further).collect()
}

/// A hub's statement, without its count of pods if the message has another. The statement is from the worst moment, and
/// counts the pods that are wanted, while a rollout has more.
fn with_present_count(statement: &str, services: &[Service]) -> String {
    let (name, cause) = statement.split_once(": ").unwrap_or_default();
    match services.iter().find(|service| service.name == name) {
        Some(service) if !why::count_agrees(cause, service.failing, service.total) => {
            format!("{name}: {}", why::without_count(cause))
        }
        Some(_) | None => statement.to_owned(),
    }
}

/// What the probes of each service have found, where that adds to the `title`.
pub(super) fn evidence(services: &[Service], more: usize, title: &str) -> Vec<String> {
    let described = services.iter().take(MAX_SERVICES);
    let mut lines: Vec<_> = described.filter_map(|service| service.evidence(title)).collect();
    if more > 0 {
        lines.push(format!("and {more} more"));
    }
    lines
}

/// Where to look next, for the service that explains most.
pub(super) fn hint(incident: &Incident, services: &[Service]) -> Option<String> {
    let hint = &incident.services[&services.first()?.name].description.hint;
    (!hint.is_empty()).then(|| hint.clone())
}

/// What stands below the title of an incident that has ended.
pub(super) fn epilogue(view: &View<'_>, services: &[Service]) -> Vec<String> {
    let Outage { leading, .. } = outage(services, true, view.incident.is_widespread);
    let cause = why(&view.incident, leading).map(|reason| format!("Cause: {reason}"));
    let capitalised =
        unrecovered(view).into_iter().map(|line| line[..1].to_uppercase() + &line[1..]);
    cause.into_iter().chain(capitalised).collect()
}

/// Says which services of an incident that has ended are not well.
pub(super) fn unrecovered(view: &View<'_>) -> Vec<String> {
    let mut found = BTreeMap::<&str, Vec<ArcStr>>::new();
    for name in view.incident.services.keys() {
        let how = match view.last_step(name) {
            _ if view.states.failure(name).is_some() => "still failing, in another incident",
            Some(Step::Moved) => "went on failing, in another incident",
            Some(Step::Removed) => "not recovered, but removed or in maintenance",
            Some(Step::Failed | Step::Recovered) | None => continue,
        };
        found.entry(how).or_default().push(name.clone());
    }
    found.iter().map(|(how, names)| format!("{how}: {}", list(names, MAX_NAMED))).collect()
}

/// A duration such as `4m12s`. From an hour on, without seconds.
pub(crate) fn lasted(time: Millis) -> String {
    let seconds = u64::try_from(time).unwrap_or(0).div_ceil(1000);
    let shown = if seconds < 3600 { seconds } else { seconds - seconds % 60 };
    Period::from(Duration::from_secs(shown)).to_string()
}

/// A text of somebody else's on one line. A zero-width space keeps `@here` and `<!channel>` from
/// mentioning anybody, in whichever chat a template is for.
pub(crate) fn inert(text: &str) -> String {
    let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
    // It may have been made inert before.
    let bare = printable::line(&words).replace("@\u{200b}", "@").replace("<\u{200b}", "<");
    bare.replace('@', "@\u{200b}").replace('<', "<\u{200b}")
}

impl Service {
    /// The line about the service, unless it would only repeat the `title`.
    fn evidence(&self, title: &str) -> Option<String> {
        let name = self.name.as_str();
        let mut who = self.name_with_instances();
        // The name of an instance says nothing new if the service has no other.
        let adds_to_title = !title.contains(name) || (self.total > 1 && who != name);
        if let Some(dependency) = &self.follows {
            who.extend([", which needs ", dependency.as_str()]);
        }
        let findings = self.findings(title);
        if findings.is_empty() {
            return adds_to_title.then_some(who);
        }
        Some(format!("{who}: {findings}"))
    }

    /// The name with the first failing instances, such as `web (web-1 and web-2)`.
    fn name_with_instances(&self) -> String {
        let Self { name, failing, instances, .. } = self;
        // The catalog of a cluster has them in no particular order.
        let mut named: Vec<_> = instances.iter().take(MAX_NAMED.min(*failing)).cloned().collect();
        named.sort_unstable();
        if named.is_empty() || named == [name.clone()] {
            return name.to_string();
        }
        match failing - named.len() {
            0 => format!("{name} ({})", list(&named, MAX_NAMED)),
            more => format!("{name} ({} and {more} more)", named.join(", ")),
        }
    }

    /// What a probe has found, as far as the `title` does not say it. It may be empty.
    fn findings(&self, title: &str) -> String {
        let detail = self.detail.as_str();
        let mut said = match &self.why {
            // The predicate stands for the part of the detail that it puts into other words.
            Some(Why::Predicate(predicate)) if why::further_detail(detail) != detail => {
                vec![predicate.as_str(), why::further_detail(detail)]
            }
            Some(_) | None => vec![detail],
        };
        said.retain(|text| !title.contains(*text));
        said.join(": ")
    }

    /// The service's [`Why`] as it follows a colon.
    fn reason(&self) -> Option<String> {
        Some(match self.why.as_ref()? {
            Why::Finding(finding) => finding.clone(),
            Why::Predicate(predicate) => {
                let instance = self.instances.first().filter(|_| self.total > 1);
                format!("{} {predicate}", instance.map_or("it", ArcStr::as_str))
            }
        })
    }
}
