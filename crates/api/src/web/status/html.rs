//! The status page for people.

use askama::Template;

use rollcall_model::{
    ServiceName,
    clock::{self, Timestamp},
};
use rollcall_monitor::{
    availability::Window,
    status_page::{Service, StatusPage},
};

use super::{
    super::{
        chart::Bar,
        filter::{Choice, Filter, Pager},
        format,
        headline::{Headline, is_not_due},
        markup,
        page::POLICY,
    },
    event::{Event, Time},
    events::Events,
};
use crate::{
    error::ApiResult,
    public::{cache::Contents, document::Document},
    view::DaemonView,
};

/// How many outages that go on the banner lists.
const MAX_OPEN: usize = 5;

/// How many past incidents the page shows at first, and with `?history=all`.
const FIRST_PAST: usize = 10;
const MAX_PAST: usize = 100;

#[derive(Template)]
#[template(path = "status.html", config = "src/web/askama.toml")]
struct Page<'a> {
    title: &'a str,
    /// The relative address of `/ui/status/`.
    base: &'static str,
    has_logo: bool,
    now: Time,
    headline: Option<Headline>,
    /// The outages that go on.
    open: Vec<Event>,
    more_open: usize,
    current: Vec<Event>,
    planned: Vec<Event>,
    windows: Vec<Choice>,
    groups: Vec<Group<'a>>,
    pager: Option<Pager>,
    past: Vec<Event>,
    /// When the daemon's history begins, if that is less than 30 days ago.
    recorded_since: Option<Time>,
    /// The link to further past incidents.
    more: Option<String>,
}

struct Group<'a> {
    /// `None` if the page has no groups.
    name: Option<&'a str>,
    /// That of all its services, also of those on other pages.
    condition: &'static str,
    rows: Vec<Row>,
}

struct Row {
    name: String,
    condition: &'static str,
    /// With the time that has passed.
    since: Option<(Time, String)>,
    is_not_due: bool,
    details: Vec<String>,
    bar: Bar,
    /// When the service's history begins, if that is within the bar.
    counted_since: Option<Time>,
}

pub(super) fn render(
    view: &DaemonView,
    contents: &Contents,
    filter: &Filter,
    window: Option<Window>,
    base: &'static str,
) -> ApiResult<Document> {
    let (present, config) = (&*contents.page, &*contents.page.config);
    let (window, now) = (window.unwrap_or(Window::Month), clock::now());
    let events = Events::new(view, contents, now);
    let (shown, pager) = filter.page(&present.services);
    let counted_since = |service: Option<&ServiceName>, window| {
        let since = view.services.availability.counted_since(service, window, now);
        since.map(|at| Time::new(at.millis()))
    };
    let row = |Service { name, condition, .. }: &Service| {
        let passed = |at| format::span(now.since(Timestamp::from_millis(at)).as_secs());
        let outage = present.history.outage(name.as_str());
        Row {
            name: config.display_name(name.as_str()).to_owned(),
            condition: condition.as_str(),
            since: present.history.since(name.as_str()).map(|at| (Time::new(at), passed(at))),
            is_not_due: is_not_due(view, name.as_str(), *condition),
            details: outage.map(|it| events.outages.details(it)).unwrap_or_default(),
            bar: Bar::new(view, name, window, now),
            counted_since: counted_since(Some(name), window),
        }
    };
    let group = |members: &[Service]| {
        let index = members[0].group;
        let other = (!config.groups.is_empty()).then_some("Other services");
        Group {
            name: index.map(|at| config.groups[at].name.as_str()).or(other),
            condition: events.condition_of_group(index).as_str(),
            rows: members.iter().map(row).collect(),
        }
    };
    let most = if filter.get("history") == "all" { MAX_PAST } else { FIRST_PAST };
    let mut past = events.history(most + 1);
    let more = (past.len() > most && most < MAX_PAST).then(|| filter.with("history", "all"));
    past.truncate(most);
    let (planned, current) = events.announced().into_iter().partition(Event::is_planned);
    let (open, more_open) = events.outages.current(MAX_OPEN);
    let page = markup::render(&Page {
        title: &config.title,
        base,
        has_logo: config.logo_file.is_some(),
        now: Time::new(now.millis()),
        headline: events.headline(),
        open,
        more_open,
        current,
        planned,
        windows: filter.windows(window),
        groups: shown.chunk_by(|a, b| a.group == b.group).map(group).collect(),
        pager,
        past,
        recorded_since: counted_since(None, Window::Month),
        more,
    })?;
    Ok(Document::new("text/html; charset=utf-8", &policy(config), page))
}

/// Lets the sites that are named show the page in a frame.
fn policy(config: &StatusPage) -> String {
    let sites: Vec<_> = config.frame_ancestors.iter().map(|site| site.0.as_str()).collect();
    if sites.is_empty() {
        return POLICY.to_owned();
    }
    POLICY.replace("frame-ancestors 'none'", &format!("frame-ancestors {}", sites.join(" ")))
}
