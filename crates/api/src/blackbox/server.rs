//! The paths of `rollcall blackbox`, which are those of the exporter.

use std::{
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use arc_swap::ArcSwap;
use askama::Template;
use axum::{
    Router,
    extract::State,
    response::{Html, IntoResponse as _, Response},
};
use http::{Method, StatusCode, header, request::Parts};
use tracing::{error, info, warn};

use rollcall_model::{
    clock::{self, Timestamp},
    sync::Mutex,
};
use rollcall_net::watched::Watched;
use rollcall_probe::blackbox::{Modules, Report};
use rollcall_runtime::{
    build,
    metrics::{self, text::Writer},
};

pub use super::history::LOG_TARGET;
use super::{Endpoint, access::Access, history::History, module_of, respond};
use crate::{
    error::{ApiError, ApiResult},
    on_demand::ModuleRunner,
    params::Params,
};

/// Where the exporter's image has its configuration.
pub const IMAGE_FILE: &str = "/etc/blackbox_exporter/config.yml";

/// What stands in for that file if none is mounted.
const IMAGE_MODULES: &str = include_str!("modules.yml");

/// How the server answers.
#[derive(Debug, Clone)]
pub struct Options {
    pub file: PathBuf,
    /// In seconds.
    pub timeout_offset: f64,
    pub history_limit: usize,
    /// What all paths begin with; without a slash at its end.
    pub route_prefix: String,
    /// Where `/` leads if there is a prefix.
    pub home: String,
}

/// The state of the server.
#[derive(Debug)]
pub struct Server {
    options: Options,
    runner: ModuleRunner,
    modules: ArcSwap<Modules>,
    history: Mutex<History>,
    /// Whether the last reload has succeeded, and when one did. Locked during a reload.
    reloaded: tokio::sync::Mutex<(bool, Timestamp)>,
    unknown_modules: AtomicU64,
    started: Timestamp,
}

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<!DOCTYPE html>
<html lang="en"><title>rollcall blackbox</title>
<h1>rollcall blackbox</h1>
<p><a href="metrics">Metrics</a> <a href="config">Configuration</a></p>
<h2>Recent probes</h2>
<table><tr><th>Module<th>Target<th>Result<th>Debug
{% for (id, report) in results -%}
<tr><td>{{ report.module.name() }}<td>{{ report.target }}<td>
{%- if report.failure.is_some() %}<strong>Failure</strong>{% else %}Success{% endif -%}
<td><a href="logs?id={{ id }}">Logs</a>
{% endfor -%}
</table></html>
"#
)]
struct Home {
    results: Vec<(u64, Report)>,
}

impl Options {
    /// Reads the modules. Also returns a warning for each whose probes will fail. Blocks.
    pub fn check(&self) -> Result<(Modules, Vec<String>), String> {
        if self.file.as_os_str() == IMAGE_FILE && !self.file.exists() {
            warn!(file = IMAGE_FILE, "No such file; using the built-in modules");
            return Modules::parse(IMAGE_MODULES);
        }
        Modules::read(&self.file)
    }

    /// Reads the modules, and logs the warnings about them. Blocks.
    pub fn read(&self) -> Result<Modules, String> {
        let (modules, warnings) = self.check()?;
        for warning in warnings {
            warn!(%warning, "Module is not usable");
        }
        Ok(modules)
    }
}

impl Server {
    pub fn new(options: Options, modules: Modules, runner: impl Into<ModuleRunner>) -> Arc<Self> {
        let started = clock::now();
        Arc::new(Self {
            history: Mutex::new(History::new(options.history_limit)),
            options,
            runner: runner.into(),
            modules: ArcSwap::from_pointee(modules),
            reloaded: tokio::sync::Mutex::new((true, started)),
            unknown_modules: AtomicU64::new(0),
            started,
        })
    }

    /// Reads the file again. If it is invalid, the modules stay as they are.
    pub async fn reload(&self) -> Result<(), String> {
        let mut reloaded = self.reloaded.lock().await;
        let options = self.options.clone();
        let read = tokio::task::spawn_blocking(move || options.read()).await;
        match read.unwrap_or_else(|panicked| Err(panicked.to_string())) {
            Ok(modules) => {
                self.modules.store(Arc::new(modules));
                *reloaded = (true, clock::now());
                info!("Modules reloaded");
                Ok(())
            }
            Err(problem) => {
                reloaded.0 = false;
                error!(%problem, "Modules not reloaded; keeping the previous ones");
                Err(problem)
            }
        }
    }

    /// Serves all paths, to those whom `access` admits.
    pub fn router(self: Arc<Self>, access: Arc<Watched<Access>>) -> Router {
        let handler = move |State(server): State<Arc<Self>>, head: Parts| async move {
            let access = access.get();
            let mut response = match access.refusal(&head.headers).await {
                Some(refusal) => refusal,
                None => server.answer(&head).await.into_response(),
            };
            response.headers_mut().extend(access.headers.clone());
            response
        };
        Router::new().fallback(handler).with_state(self)
    }

    async fn answer(&self, head: &Parts) -> ApiResult {
        let (whole, params) = (head.uri.path(), Params::parse(head.uri.query()));
        let path = whole.strip_prefix(self.options.route_prefix.as_str());
        Ok(match path.filter(|path| path.starts_with('/')) {
            Some("/probe") => self.probe(&params, head).await?,
            Some("/-/healthy") => "Healthy".into_response(),
            Some("/-/reload") if head.method == Method::POST => {
                Box::pin(self.reload()).await.map_err(|problem| {
                    let text = format!("failed to reload config: {problem}\n");
                    ApiError::internal(text)
                })?;
                StatusCode::OK.into_response()
            }
            Some("/-/reload") => {
                let text = "This endpoint requires a POST request.\n";
                return Err(ApiError::new(StatusCode::METHOD_NOT_ALLOWED, text));
            }
            Some("/metrics") => self.metrics().await,
            Some("/config") => self.modules.load().shown().into_response(),
            Some("/logs") => self.logs(&params)?.into_response(),
            Some(_) => {
                let results = self.history.lock().iter().cloned().collect();
                Html(Home { results }.render().map_err(|it| ApiError::failed(&it))?).into_response()
            }
            None if whole == "/" || path == Some("") => {
                (StatusCode::FOUND, [(header::LOCATION, self.options.home.clone())]).into_response()
            }
            None => return Err(ApiError::not_found("404 page not found\n")),
        })
    }

    async fn probe(&self, params: &Params, head: &Parts) -> ApiResult {
        let modules = self.modules.load_full();
        if modules.get(module_of(params)).is_none() {
            self.unknown_modules.fetch_add(1, Relaxed);
        }
        let offset = self.options.timeout_offset;
        let endpoint = Endpoint { runner: &self.runner, modules: &modules, offset };
        let report = endpoint.probe(params, &head.headers).await?;
        let response = respond(&report, params);
        self.history.lock().add(report);
        Ok(response)
    }

    /// The debug output of an earlier probe.
    fn logs(&self, params: &Params) -> ApiResult<String> {
        let (id, target, module) = (params.get("id"), params.get("target"), params.get("module"));
        if id.is_some() == target.is_some() || id.is_some() && module.is_some() {
            return Err(ApiError::bad("Specify either id, or target and optionally module\n"));
        }
        let id = id.and_then(|id| id.parse::<u64>().ok());
        let found = self.history.lock().iter().find_map(|(number, report)| {
            let is_named = target == Some(report.target.as_str())
                && module.is_none_or(|module| module == report.module.name());
            (is_named || id == Some(*number)).then(|| report.clone())
        });
        let found = found.map(|report| report.debug());
        found.ok_or_else(|| ApiError::not_found("Probe not found\n"))
    }

    async fn metrics(&self) -> Response {
        let (is_successful, time) = *self.reloaded.lock().await;
        let build = format!("{{revision={:?},version={:?}}}", build::REVISION, build::VERSION);
        let families = [
            ("exporter_build_info", "gauge", "The version of rollcall.", format!("{build} 1")),
            (
                "exporter_config_last_reload_success_timestamp_seconds",
                "gauge",
                "Timestamp of the last successful configuration reload.",
                format!(" {}", time.seconds()),
            ),
            (
                "exporter_config_last_reload_successful",
                "gauge",
                "Blackbox exporter config loaded successfully.",
                format!(" {}", u8::from(is_successful)),
            ),
            (
                "module_unknown_total",
                "counter",
                "Count of unknown modules requested by probes",
                format!(" {}", self.unknown_modules.load(Relaxed)),
            ),
        ];
        let own = families.map(|(name, kind, help, rest)| {
            format!("# HELP blackbox_{name} {help}\n# TYPE blackbox_{name} {kind}\nblackbox_{name}{rest}\n")
        });
        let mut process = Writer::default();
        metrics::process::write(&mut process, self.started);
        let text = own.concat() + process.text();
        ([(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], text).into_response()
    }
}
