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
    /// There is none without probes, as at a hub.
    pub(super) hour: Option<Tab>,
    pub(super) windows: Vec<Tab>,
}

/// A time span with the link to it.
#[derive(Debug)]
pub(super) struct Tab {
    pub(super) choice: Choice,
    /// The failed probes of the last hour, or the availability in a window.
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
        let hour = || Tab {
            choice: Choice {
                label: "1 hour",
                href: filter.with("window", HOUR),
                is_current: shown.is_none(),
            },
            bar: Bar::of_minutes(&minutes),
            latency: Chart::of_minutes(&minutes),
        };
        Self {
            hour: (!minutes.is_empty()).then(hour),
            windows: filter.windows(Window::Day).into_iter().zip(Window::ALL).map(tab).collect(),
        }
    }

    /// The time span that is drawn.
    pub(super) fn shown(&self) -> Option<&Tab> {
        self.hour.iter().chain(&self.windows).find(|tab| tab.choice.is_current)
    }
}
