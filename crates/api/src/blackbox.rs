//! `/probe`, the endpoint of `blackbox_exporter`: in the daemon, and in a server of its own.

pub mod access;
pub(super) mod config;
mod history;
pub mod server;

use std::{sync::Arc, time::Duration};

use axum::{
    extract::State,
    response::{IntoResponse as _, Response},
};
use http::{HeaderMap, HeaderValue, header, request::Parts};

use rollcall_probe::{
    blackbox::{self, Modules, Report},
    bodies,
};

use super::{
    auth::{Caller, Level, Resource, rule::PROBE},
    error::{ApiError, ApiResult},
    on_demand::ModuleRunner,
    params::Params,
    route::{Routes, get},
    state::App,
};

pub use self::config::{Config, Listener, Settings};

/// The timeout of a request that does not say how long it waits, in seconds.
const DEFAULT_SCRAPE_TIMEOUT: f64 = 120.0;

/// The route of `/probe` on one listener of the daemon.
pub(super) fn routes(listener: Listener) -> Routes {
    let handler = move |State(app): State<Arc<App>>, caller: Caller, head: Parts| async move {
        probe(&app, listener, &caller, &head).await
    };
    Routes::new().route("/probe", get(PROBE, handler))
}

async fn probe(app: &App, listener: Listener, caller: &Caller, head: &Parts) -> ApiResult {
    let params = Params::parse(head.uri.query());
    caller.require(Level::Write, Resource::Probes, module_of(&params))?;
    let config = app.view.reload.blackbox.load_full();
    let Config { settings, modules } = &*config;
    let runner = app.view.on_demand.module_runner(listener);
    let Some(runner) = runner.filter(|_| settings.listeners.contains(&listener)) else {
        let text = "/probe is off on this port; see `blackbox.listeners`\n";
        return Err(ApiError::not_found(text));
    };
    let endpoint =
        Endpoint { runner, modules, offset: settings.timeout_offset.get().as_secs_f64() };
    Ok(respond(&endpoint.probe(&params, &head.headers).await?, &params))
}

/// What answers a request.
#[derive(Debug, Clone, Copy)]
struct Endpoint<'a> {
    runner: &'a ModuleRunner,
    modules: &'a Modules,
    /// In seconds.
    offset: f64,
}

impl Endpoint<'_> {
    /// Checks the request, in the exporter's order and with its words, and runs the probe.
    async fn probe(self, params: &Params, headers: &HeaderMap) -> ApiResult<Report> {
        let name = module_of(params);
        let module = self.modules.get(name);
        let module = module.ok_or_else(|| ApiError::bad(format!("Unknown module {name:?}\n")))?;
        let scrape = headers.get("x-prometheus-scrape-timeout-seconds").filter(|it| !it.is_empty());
        let scrape = scrape.map(|it| it.to_str().unwrap_or_default().parse::<f64>()).transpose();
        let scrape = scrape.map_err(|error| {
            let text = format!("Failed to parse timeout from Prometheus header: {error}\n");
            ApiError::internal(text)
        })?;
        let given = |name| params.get(name).filter(|value| !value.is_empty());
        let target =
            given("target").ok_or_else(|| ApiError::bad("Target parameter is missing\n"))?;
        let timeout = timeout(scrape, self.offset, module.timeout());
        let request = blackbox::Request { module, target, hostname: given("hostname"), timeout };
        let report = self.runner.run(request).await.map_err(|it| ApiError::bad(it + "\n"))?;
        // `probe_success 0` would blame the target.
        if report.is_refused { Err(ApiError::busy(bodies::EXHAUSTED)) } else { Ok(report) }
    }
}

fn module_of(params: &Params) -> &str {
    params.get("module").filter(|name| !name.is_empty()).unwrap_or("http_2xx")
}

/// The module's timeout, as far as the scrape's leaves time for it.
fn timeout(scrape: Option<f64>, offset: f64, module: Option<Duration>) -> Duration {
    let most = scrape.filter(|seconds| *seconds != 0.0).unwrap_or(DEFAULT_SCRAPE_TIMEOUT) - offset;
    match module {
        Some(module) if module.as_secs_f64() < most || most < 0.0 => module,
        Some(_) | None => Duration::try_from_secs_f64(most).unwrap_or_default(),
    }
}

fn respond(report: &Report, params: &Params) -> Response {
    const METRICS: HeaderValue =
        HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");
    if params.get("debug") == Some("true") {
        return report.debug().into_response();
    }
    let mut response = Response::new(report.metrics.clone().into());
    response.headers_mut().insert(header::CONTENT_TYPE, METRICS);
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_ends_before_its_scrape() {
        let millis = |scrape, module: Option<u64>| {
            timeout(scrape, 0.5, module.map(Duration::from_secs)).as_millis()
        };
        assert_eq!(millis(None, None), 119_500);
        assert_eq!(millis(Some(0.0), Some(5)), 5000);
        assert_eq!(millis(Some(10.0), None), 9500);
        assert_eq!(millis(Some(3.0), Some(5)), 2500);
        assert_eq!(millis(Some(0.3), None), 0);
        assert_eq!(millis(Some(0.3), Some(2)), 2000);
        assert_eq!(millis(Some(f64::NAN), Some(2)), 0);
    }
}
