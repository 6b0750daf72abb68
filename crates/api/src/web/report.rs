//! The report on a month.

use arcstr::ArcStr;
use askama::Template;
use axum::response::Response;
use jiff::ToSpan as _;

use super::{
    directory::Directory,
    filter::{Filter, Pager},
    page::{self, Frame, Problem},
};
use crate::native::report::{Outage, Query, Report, Service};

/// Most outages that a page lists. The latest are left out.
const MAX_OUTAGES: usize = 500;

#[derive(Template)]
#[template(path = "report.html", config = "src/web/askama.toml")]
struct ReportPage<'a> {
    frame: Frame,
    filter: &'a Filter,
    /// Such as `March 2027`.
    title: String,
    report: &'a Report,
    /// The links to the months before and after it.
    previous: String,
    next: Option<String>,
    /// The least available first.
    services: &'a [&'a Service],
    pager: Option<Pager>,
    /// Those of the services that are shown, oldest first.
    outages: Vec<(&'a ArcStr, &'a Outage)>,
    more_outages: usize,
}

pub(crate) async fn show(directory: Directory, filter: Filter) -> Result<Response, Problem> {
    let query = Query::parse(filter.params())?;
    let report = Report::of(directory.app(), &directory.caller, &query).await?;
    let mut all: Vec<_> = report.services.iter().collect();
    all.sort_by(|a, b| a.availability.total_cmp(&b.availability));
    let (services, pager) = filter.page(&all);
    let each = services
        .iter()
        .flat_map(|service| service.outages.iter().map(|outage| (&service.name, outage)));
    let mut outages: Vec<_> = each.collect();
    outages.sort_by_key(|(_, outage)| &outage.began);
    let more_outages = outages.len().saturating_sub(MAX_OUTAGES);
    outages.truncate(MAX_OUTAGES);
    let link = |months: i8| {
        filter.with(
            "month",
            &query.month.saturating_add(months.months()).strftime("%Y-%m").to_string(),
        )
    };
    let title = query.month.strftime("%B %Y").to_string();
    Ok(page::html(&ReportPage {
        frame: Frame::new(directory.view(), &title),
        filter: &filter,
        title,
        report: &report,
        previous: link(-1),
        next: query.has_ended().then(|| link(1)),
        services,
        pager,
        outages,
        more_outages,
    }))
}
