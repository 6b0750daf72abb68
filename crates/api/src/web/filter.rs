//! What the query of a list asks for, and links to its variations.

use axum::extract::FromRequestParts;
use http::request::Parts;
use url::form_urlencoded;

use rollcall_model::Status;
use rollcall_monitor::{
    availability::Window,
    checks::{Instance, discovered},
};

use super::{
    format::{self, BY_URGENCY},
    page::Problem,
    tally::Tally,
};
use crate::params::Params;

/// Rows on a page of a list.
const PAGE: usize = 50;

/// A window with its name in queries and in text.
pub(super) const WINDOWS: [(Window, &str, &str); 3] = [
    (Window::Day, "24h", "24 hours"),
    (Window::Week, "7d", "7 days"),
    (Window::Month, "30d", "30 days"),
];

/// The query of a list. An empty text does not filter.
#[derive(Debug)]
pub(crate) struct Filter {
    params: Params,
    pub(super) search: String,
    lower_case_search: String,
    pub(super) status: Option<Status>,
    pub(super) tag: String,
    pub(super) namespace: String,
    page: usize,
}

/// One of several alternatives.
#[derive(Debug)]
pub(super) struct Choice {
    pub(super) label: &'static str,
    pub(super) href: String,
    pub(super) is_current: bool,
}

/// The place of a page in its list.
#[derive(Debug)]
pub(super) struct Pager {
    /// `51–100 of 1,000`.
    pub(super) range: String,
    pub(super) previous: Option<String>,
    pub(super) next: Option<String>,
}

impl<S: Sync> FromRequestParts<S> for Filter {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        Self::parse(parts.uri.query())
    }
}

impl Filter {
    pub(crate) fn parse(query: Option<&str>) -> Result<Self, Problem> {
        let params = Params::parse(query);
        let text = |name| params.get(name).unwrap_or_default().trim().to_owned();
        let (search, status) = (text("q"), text("status"));
        let known = BY_URGENCY.into_iter().find(|known| known.as_str() == status);
        if known.is_none() && !status.is_empty() {
            let all = BY_URGENCY.map(Status::as_str).join(", ");
            return Err(Problem::bad(format!("“{status}” is not one of the statuses: {all}.")));
        }
        let page = params.number("page").map_err(|_| Problem::bad("The page must be a number."))?;
        Ok(Self {
            lower_case_search: search.to_lowercase(),
            search,
            status: known,
            tag: text("tag"),
            namespace: text("namespace"),
            page: usize::try_from(page).unwrap_or(usize::MAX),
            params,
        })
    }

    /// A parameter; empty if it is missing.
    pub(super) fn get(&self, name: &str) -> &str {
        self.params.get(name).unwrap_or_default()
    }

    pub(super) const fn params(&self) -> &Params {
        &self.params
    }

    /// The window that is asked for, if any.
    pub(super) fn window(&self) -> Result<Option<Window>, Problem> {
        let asked = self.get("window");
        let known = WINDOWS.into_iter().find(|(_, name, _)| *name == asked);
        if known.is_none() && !asked.is_empty() {
            return Err(Problem::bad(format!(
                "“{asked}” is not one of the windows: 24h, 7d, 30d."
            )));
        }
        Ok(known.map(|(window, ..)| window))
    }

    pub(super) fn is_active(&self) -> bool {
        self.status.is_some()
            || [&self.search, &self.tag, &self.namespace].iter().any(|text| !text.is_empty())
    }

    pub(super) fn admits(&self, instance: &Instance, status: Status) -> bool {
        let has = |text: &str| text.to_lowercase().contains(&self.lower_case_search);
        let is_found = || {
            has(instance.service.as_str())
                || has(instance.id.as_str())
                || instance.tags.iter().any(|tag| has(tag))
                || has(&instance.endpoint.to_string())
        };
        let is_tagged = || instance.tags.iter().any(|tag| tag.eq_ignore_ascii_case(&self.tag));
        self.status.is_none_or(|wanted| wanted == status)
            && (self.tag.is_empty() || is_tagged())
            && (self.namespace.is_empty() || namespace(instance) == Some(&self.namespace))
            && (self.search.is_empty() || is_found())
    }

    /// This query with another value for a parameter, on its first page.
    pub(super) fn with(&self, name: &str, value: &str) -> String {
        let kept = self.params.iter().filter(|(other, _)| ![name, "page", "done"].contains(other));
        let pairs = kept.chain([(name, value)]).filter(|(_, value)| !value.is_empty());
        format!("?{}", form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish())
    }

    pub(super) fn windows(&self, current: Window) -> Vec<Choice> {
        let choice = |(window, name, label)| Choice {
            label,
            href: self.with("window", name),
            is_current: window == current,
        };
        WINDOWS.map(choice).into()
    }

    /// For each status, its number of instances and a link that turns its filter on or off.
    pub(super) fn statuses(&self, counts: &Tally) -> Vec<(Choice, usize)> {
        let choice = |status: Status| {
            let is_current = self.status == Some(status);
            let href = self.with("status", if is_current { "" } else { status.as_str() });
            (Choice { label: status.as_str(), href, is_current }, counts.of(status))
        };
        BY_URGENCY.map(choice).into()
    }

    /// The number of the page that is asked for, or of the last one if the list has become shorter.
    pub(super) fn page_number(&self, rows: usize) -> usize {
        self.page.clamp(1, rows.div_ceil(PAGE).max(1))
    }

    /// The rows of that page.
    pub(super) fn page<'a, T>(&self, all: &'a [T]) -> (&'a [T], Option<Pager>) {
        let (page, last) = (self.page_number(all.len()), all.len().div_ceil(PAGE));
        let (from, to) = ((page - 1) * PAGE, all.len().min(page * PAGE));
        let link = |page: usize| self.with("page", &page.to_string());
        let pager = (last > 1).then(|| {
            let [from, to, all] = [from + 1, to, all.len()].map(format::number);
            Pager {
                range: format!("{from}–{to} of {all}"),
                previous: (page > 1).then(|| link(page - 1)),
                next: (page < last).then(|| link(page + 1)),
            }
        });
        (&all[from..to], pager)
    }
}

/// The Kubernetes namespace of an instance.
fn namespace(instance: &Instance) -> Option<&str> {
    instance.meta.get(discovered::NAMESPACE).map(|namespace| &**namespace)
}
