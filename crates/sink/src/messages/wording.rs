//! The words of a message about an incident: a title that says what is down and why, and lines that add to it.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use arcstr::ArcStr;

use rollcall_judge::{
    incident::{
        Fact, FactKind, Incident, Millis, Step, list,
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

/// Such as `; it needs db, which failed first`, if the receiver does not hear of `db` itself.
pub(super) fn origins(view: &View<'_>, services: &[Service]) -> String {
    let each =
        services.iter().filter_map(|it| Some((it.name.clone(), *view.origins.get(&it.name)?)));
    let (following, origins): (Vec<_>, BTreeSet<_>) = each.unzip();
    let who = match (following.len(), services.iter().filter(|it| it.leads()).count()) {
        (0, _) => return String::new(),
        (1, 1) => "it needs".to_owned(),
        (1, _) => format!("{} needs", names(&following)),
        (count, leading) if count == leading => "they need".to_owned(),
        _ => format!("{} need", names(&following)),
    };
    format!(
        "; {who} {}, which failed first",
        names(&origins.into_iter().cloned().collect::<Vec<_>>())
    )
}

/// Such as `redis is down, and with it api and web`.
pub(super) fn headline(services: &[Service], is_past: bool, is_widespread: bool) -> String {
    match what(services, is_past, is_widespread) {
        (what, []) => what,
        (what, affected) => format!("{what}, and with it {}", names_of_affected(affected)),
    }
}

/// Such as `redis is down: connection refused (affects api and web)`, with `place` after what is down.
pub(super) fn title(incident: &Incident, services: &[Service], place: &str) -> String {
    let (what, affected) = what(services, false, incident.is_widespread);
    let leading = &services[..services.len() - affected.len()];
    let mut title = match (leading, why(incident, leading)) {
        ([only @ Service { total: 1, why: Some(Why::Predicate(predicate)), .. }], _) => {
            format!("{} {predicate}{place}", names_of(std::slice::from_ref(only)))
        }
        (_, Some(why)) => format!("{what}{place}: {why}"),
        (_, None) => format!("{what}{place}"),
    };
    if !affected.is_empty() {
        title.extend([" (affects ", &names_of_affected(affected), ")"]);
    }
    title
}

/// What the services that lead an incident have in common, or else what is known of some of them.
fn why(incident: &Incident, leading: &[Service]) -> Option<String> {
    let own = leading.iter().filter(|it| it.follows.is_none());
    let mut all = own.clone().map(Service::reason);
    let first = all.next()?;
    let earliest =
        incident.first_failure().and_then(|name| own.clone().find(|it| it.name == *name));
    let earliest = earliest.map(|it| (names_of(std::slice::from_ref(it)), it.reason()));
    let is_explained = own.clone().any(|it| incident.services[&it.name].common_cause.is_some());
    let (common, count) = (incident.common_cause().filter(|_| is_explained), own.count());
    match (common, incident.known_cause().filter(|_| count > 1), earliest) {
        (Some((cause, affected)), ..) if affected == count => Some(cause.to_string()),
        _ if leading.iter().filter(|it| it.is_node).count() > 1 => None,
        (_, Some(known), Some((name, _))) => Some(format!("{known}; {name} failed first")),
        _ if all.all(|it| it == first) => first,
        (.., Some((name, Some(reason)))) => Some(format!("{name} failed first ({reason})")),
        (.., earliest) => earliest.map(|(name, _)| format!("{name} failed first")),
    }
}

/// Why the services fail that follow no other: a line for each of the first reasons, and what else is known.
pub(super) fn reasons(incident: &Incident, services: &[Service]) -> Vec<String> {
    let mut groups = Vec::<(String, Vec<ArcStr>)>::new();
    let roots = services.iter().filter(|it| it.leads());
    for (reason, name) in roots.filter_map(|it| Some((it.reason()?, it.name.clone()))) {
        match groups.iter().position(|(known, _)| *known == reason) {
            Some(at) => groups[at].1.push(name),
            None if groups.len() < MAX_NAMED => groups.push((reason, vec![name])),
            None => {}
        }
    }
    let mut cause = incident.cause();
    // Release 0.2.0 has stored no reasons.
    if groups.is_empty() {
        return cause.iter().take(MAX_NAMED).map(|it| why::in_words(&it.text)).collect();
    }
    // What the affected have in common is in the title.
    let is_titled = services.iter().any(|it| it.is_affected);
    let place = cause.iter().filter(|it| it.kind == FactKind::Place && !is_titled);
    let place = place.map(|it| it.text.clone());
    let own = groups.into_iter().map(|(reason, who)| match services {
        [_] => reason,
        _ => format!("{}: {reason}", names(&who)),
    });
    let mut lines: Vec<_> = place.chain(own).collect();
    // Of a hub's statement, only the count of pods would be left.
    cause.retain(|it| it.kind != FactKind::Kubernetes);
    let further = statements(&cause, services, &lines.join("\n"));
    lines.extend(further.into_iter().take(1));
    lines
}

/// What fails first, and the services that this leaves unmentioned.
fn what(services: &[Service], is_past: bool, is_widespread: bool) -> (String, &[Service]) {
    let leading = match services.partition_point(|it| it.is_node) {
        1 if !is_widespread => 1,
        nodes @ 2.. => return (lost_nodes(nodes, &services[nodes..], is_past), &[]),
        _ => services.partition_point(Service::leads),
    };
    let (independent, dependent) = services.split_at(leading);
    let name = names_of(independent);
    let fail = |count: usize| match count {
        _ if is_past => "failed",
        1 => "fails",
        _ => "fail",
    };
    let own = match independent {
        // A job is not down, nor is a server whose certificate is still valid.
        [Service { total: 1, why: Some(Why::Predicate(_)), .. }] => format!("{name} {}", fail(1)),
        [only] if only.verdict.condition == Condition::Down => {
            format!("{name} {} down", if is_past { "was" } else { "is" })
        }
        [Service { error_percent: Some(percent), .. }] => {
            format!("about {percent} % of the requests to {name} {}", fail(2))
        }
        [Service { total: 1, .. }] => format!("{name} {}", fail(1)),
        [Service { failing, total, .. }] => {
            format!("{failing} of {total} instances of {name} {}", fail(*failing))
        }
        _ => return (format!("{} {}", several(services), fail(services.len())), &[]),
    };
    (own, dependent)
}

/// Such as `api and web`, or `7 instances of 5 services` if not all of them are down.
fn several(services: &[Service]) -> String {
    let count = services.len();
    let all = if count <= MAX_NAMED { names_of(services) } else { format!("{count} services") };
    if services.iter().all(|it| it.verdict.condition == Condition::Down) {
        all
    } else if services.iter().any(|it| it.error_percent.is_some()) {
        format!("requests to {all}")
    } else {
        format!("{} instances of {all}", services.iter().map(|it| it.failing).sum::<usize>())
    }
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

fn names_of(services: &[Service]) -> String {
    names(&services.iter().map(|it| it.name.clone()).collect::<Vec<_>>())
}

/// The worst are named, in alphabetical order, so that a title stays the same while their instances fail one by one.
fn names_of_affected(services: &[Service]) -> String {
    let mut all: Vec<_> = services.iter().map(|it| it.name.clone()).collect();
    all[..MAX_NAMED.min(services.len())].sort_unstable();
    names(&all)
}

/// Such as `a, b, c and 7 more`.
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
        FactKind::Dependency => text.contains(" although ").then(|| text.clone()),
        FactKind::Widespread => Some(format!("Nodes: {}", text.split_once(" are lost: ")?.1)),
        FactKind::Attribute => {
            (!cause.iter().any(|it| it.kind == FactKind::Place)).then(|| text.clone())
        }
        FactKind::Kubernetes => {
            let text = why::in_words(text);
            let mut told =
                services.iter().filter_map(Service::reason).filter(|it| title.contains(it));
            match told.find_map(|why| text.strip_suffix(&why)) {
                Some(rest) => rest.strip_suffix("; ").map(str::to_owned),
                None => Some(text),
            }
        }
    };
    cause.iter().filter_map(further).collect()
}

/// What the probes of each service have found, where that adds to the `title`.
pub(super) fn evidence(services: &[Service], more: usize, title: &str) -> Vec<String> {
    let line = |service: &Service| {
        let Service { name, failing, total, instances, follows, .. } = service;
        // The catalog of a cluster has them in no particular order.
        let mut named: Vec<_> = instances.iter().take(MAX_NAMED.min(*failing)).cloned().collect();
        named.sort_unstable();
        let mut who = match failing - named.len() {
            _ if named.is_empty() || named == [name.clone()] => name.to_string(),
            0 => format!("{name} ({})", list(&named, MAX_NAMED)),
            more => format!("{name} ({} and {more} more)", named.join(", ")),
        };
        let adds = !title.contains(name.as_str()) || (*total > 1 && who != **name);
        who.extend(follows.iter().map(|it| format!(", which needs {it}")));
        let (predicate, detail) = match &service.why {
            Some(Why::Predicate(it)) if service.detail != why::further_detail(&service.detail) => (
                Some(it.as_str()).filter(|it| !title.contains(it)),
                why::further_detail(&service.detail),
            ),
            _ => (None, service.detail.as_str()),
        };
        let said = predicate.into_iter().chain([detail]).filter(|it| !title.contains(it));
        match said.collect::<Vec<_>>().join(": ") {
            said if said.is_empty() => adds.then_some(who),
            said => Some(format!("{who}: {said}")),
        }
    };
    let lines = services.iter().take(MAX_SERVICES).filter_map(line);
    lines.chain((more > 0).then(|| format!("and {more} more"))).collect()
}

/// Where to look next, for the service that explains most.
pub(super) fn hint(incident: &Incident, services: &[Service]) -> Option<String> {
    let hint = &incident.services[&services.first()?.name].description.hint;
    (!hint.is_empty()).then(|| hint.clone())
}

/// What stands below the title of an incident that has ended.
pub(super) fn epilogue(view: &View<'_>, services: &[Service]) -> Vec<String> {
    let (_, affected) = what(services, true, view.incident.is_widespread);
    let why = why(&view.incident, &services[..services.len() - affected.len()]);
    let capitalised = unrecovered(view).into_iter().map(|it| it[..1].to_uppercase() + &it[1..]);
    why.map(|it| format!("Cause: {it}")).into_iter().chain(capitalised).collect()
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

/// Such as `4m12s`. From an hour on, without seconds.
pub(super) fn lasted(time: Millis) -> String {
    let seconds = u64::try_from(time).unwrap_or(0).div_ceil(1000);
    let shown = if seconds < 3600 { seconds } else { seconds - seconds % 60 };
    Period::from(Duration::from_secs(shown)).to_string()
}

/// A text of somebody else's on one line. A zero-width space keeps `@here` and `<!channel>` from
/// mentioning anybody, in whichever chat a template is for.
pub(super) fn inert(text: &str) -> String {
    let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
    // It may have been made inert before.
    let bare = printable::line(&words).replace("@\u{200b}", "@").replace("<\u{200b}", "<");
    bare.replace('@', "@\u{200b}").replace('<', "<\u{200b}")
}

impl Service {
    /// Its [`Why`] as it follows a colon.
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
