//! The chart on the page of a service: its latency and its failures, over the last hour or a longer window.

use rollcall_model::{ServiceName, clock::Timestamp};
use rollcall_monitor::availability::Window;

use super::{
    chart::Bar,
    filter::{Choice, Filter},
    latency::Chart,
    page::Problem,
};
use crate::view::DaemonView;

/// The name of the last hour in queries.
const HOUR: &str = "1h";

#[derive(Debug)]
pub(super) struct History {
    /// The link to the last hour. There is none without probes, as at a hub.
    pub(super) hour: Option<Choice>,
    pub(super) tabs: Vec<Tab>,
    /// What the chart is about, such as `24 hours`.
    pub(super) span: &'static str,
    pub(super) latency: Option<Chart>,
    /// The failed probes of the last hour, or else the availability.
    pub(super) bar: Bar,
}

/// The link to a window, with its figures.
#[derive(Debug)]
pub(super) struct Tab {
    pub(super) choice: Choice,
    pub(super) bar: Bar,
    pub(super) latency: Option<Chart>,
}

/// The window that a query asks for; `None` for the last hour.
pub(super) fn window(filter: &Filter) -> Result<Option<Window>, Problem> {
    if filter.get("window") == HOUR { Ok(None) } else { filter.window() }
}

impl History {
    pub(super) fn new(
        view: &DaemonView,
        service: &ServiceName,
        filter: &Filter,
        asked: Option<Window>,
        now: Timestamp,
    ) -> Self {
        let minutes = view.check_table.latencies().minutes(service, now);
        let shown = asked.or_else(|| minutes.is_empty().then_some(Window::Day));
        let tab = |(choice, window): (Choice, Window)| Tab {
            choice: Choice { is_current: shown == Some(window), ..choice },
            bar: Bar::new(view, service, window, now),
            latency: Chart::new(view, service, window, now),
        };
        let (bar, latency) = match shown {
            Some(window) => {
                (Bar::new(view, service, window, now), Chart::new(view, service, window, now))
            }
            None => (Bar::of_minutes(&minutes), Chart::of_minutes(&minutes)),
        };
        let hour = Choice {
            label: "hour",
            href: filter.with("window", HOUR),
            is_current: shown.is_none(),
        };
        Self {
            hour: (!minutes.is_empty()).then_some(hour),
            tabs: filter.windows(Window::Day).into_iter().zip(Window::ALL).map(tab).collect(),
            span: bar.window,
            latency,
            bar,
        }
    }
}
