//! The daemon's own log: its destination, format and filter.
//!
//! Lines go to standard error through a bounded queue and a dedicated thread, so logging never
//! blocks; when the queue is full, lines are dropped. The filter can be changed while the daemon
//! runs; no filter hides a panic or the error that stops the daemon.
//! The log can also be streamed ([`Streams`]).

use std::{
    io::{self, IsTerminal as _},
    iter, panic,
};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tracing::error;
use tracing_appender::non_blocking::{NonBlocking, NonBlockingBuilder, WorkerGuard};
use tracing_subscriber::{
    EnvFilter, Layer, Registry,
    filter::{FilterExt as _, LevelFilter, ParseError, filter_fn},
    fmt::MakeWriter,
    layer::SubscriberExt as _,
    reload,
    util::{SubscriberInitExt as _, TryInitError},
};

use rollcall_model::sync::Mutex;

mod aliases;
mod escape;
mod names;
mod stream;

#[cfg(any(test, feature = "testing"))]
pub use stream::ALONE;
pub use stream::MOST as MOST_LISTENERS;
pub use stream::{Form, Listener, Streams};

/// The daemon's own log.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// The format of the lines: `auto` writes text to a terminal and JSON anywhere else.
    pub format: Format,
    /// What is logged: a level (`off`, `error`, `warn` or `warning`, `info`, `debug`, `trace`) or a
    /// list of `module=level`, as in tracing's `EnvFilter`. Modules that a list does not cover log
    /// errors. An error that stops the daemon is always logged.
    pub filter: String,
}

impl Default for Config {
    fn default() -> Self {
        Self { format: Format::Auto, filter: "info".to_owned() }
    }
}

/// The format of log lines.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize, Serialize, JsonSchema, clap::ValueEnum,
)]
#[serde(rename_all = "lowercase")]
pub enum Format {
    /// Text on a terminal, JSON anywhere else.
    #[default]
    Auto,
    /// One line of text per event.
    Text,
    /// One JSON object per event.
    Json,
}

/// Why the log could not be set up or changed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The filter is invalid.
    #[error("invalid log filter {filter:?}")]
    Filter {
        /// The filter.
        filter: String,
        /// What is wrong with it.
        source: ParseError,
    },
    /// Another log has been set up in this process.
    #[error("logging is already set up")]
    Twice(#[from] TryInitError),
    /// The log is gone.
    #[error("the log filter can no longer be changed")]
    Gone(#[from] reload::Error),
}

/// Maximum number of lines waiting to be written; further ones are dropped.
const QUEUE: usize = 10_000;

/// The name of events that no filter hides: `error!(name: FATAL, ...)`.
pub const FATAL: &str = "fatal";

/// Changes the log's filter at runtime, and gives access to its streams.
#[derive(Debug, Clone)]
pub struct Handle {
    filter: reload::Handle<EnvFilter, Registry>,
    streams: Streams,
}

/// Writes the remaining lines when dropped, for at most a second.
#[derive(Debug)]
pub struct Flush {
    _worker: WorkerGuard,
}

/// Checks a filter without setting anything up.
pub fn parse_filter(filter: &str) -> Result<EnvFilter, Error> {
    read_filter(filter).map_err(|source| Error::Filter { filter: filter.to_owned(), source })
}

/// Reads a filter. `EnvFilter` takes any unknown word for the name of a module, and logs nothing of
/// other modules; here they log errors unless the filter says otherwise, and `warning` is a level.
pub fn read_filter(filter: &str) -> Result<EnvFilter, ParseError> {
    // kube logs each request that fails, which its callers report with more context.
    let kube = if filter.contains("kube_") { "" } else { "kube_client=off,kube_runtime=off" };
    let written = directives(filter);
    // Of two directives for the same module, the later one counts.
    let all = [vec![kube.to_owned()], names::for_inner_crates(&written), written];
    EnvFilter::try_new(all.concat().join(","))
}

/// The directives of a filter after the default, with the present names of modules and levels.
fn directives(filter: &str) -> Vec<String> {
    let written = filter.split(',').map(str::trim).map(aliases::resolve).map(|directive| {
        let (scope, level) = directive.split_at(directive.rfind('=').map_or(0, |at| at + 1));
        let level = if level.eq_ignore_ascii_case("warning") { "warn" } else { level };
        format!("{scope}{level}")
    });
    iter::once("error".to_owned()).chain(written).collect()
}

/// Sets up the log of this process. Lines are written as long as the returned [`Flush`] is held.
pub fn init(config: &Config) -> Result<(Handle, Flush), Error> {
    let (filter, handle) = reload::Layer::new(parse_filter(&config.filter)?);
    let (writer, worker) = NonBlockingBuilder::default()
        .lossy(true)
        .buffered_lines_limit(QUEUE)
        .thread_name("log")
        .finish(io::stderr());
    let streams = Streams::default();
    let fatal = filter_fn(|event| event.name() == FATAL).with_max_level_hint(LevelFilter::ERROR);
    let layers = vec![
        written(config.format, writer).with_filter(filter.or(fatal)).boxed(),
        streams.layer(Form::Text),
        streams.layer(Form::Json),
    ];
    tracing_subscriber::registry().with(layers).try_init()?;
    panic::set_hook(Box::new(|panic| {
        let place = panic.location().map(ToString::to_string);
        let payload = panic.payload();
        let message = payload.downcast_ref::<String>().map(String::as_str);
        let message = message.or_else(|| payload.downcast_ref::<&str>().copied());
        error!(name: FATAL, place, said = message, "Panic");
    }));
    Ok((Handle { filter: handle, streams }, Flush { _worker: worker }))
}

impl Handle {
    /// Changes what is logged.
    pub fn set_filter(&self, filter: &str) -> Result<(), Error> {
        Ok(reload(&self.filter, parse_filter(filter)?)?)
    }

    /// Live streams of the log.
    pub fn streams(&self) -> Streams {
        self.streams.clone()
    }
}

/// Changes one filter at a time. The maximum level is computed from all filters and then set, so
/// with concurrent changes the later one could set an outdated level.
fn reload<L>(filter: &reload::Handle<L, Registry>, new: L) -> Result<(), reload::Error> {
    static TURN: Mutex<()> = Mutex::new(());
    let _turn = TURN.lock();
    filter.reload(new)
}

/// A layer that turns events into lines.
type Lines = Box<dyn Layer<Registry> + Send + Sync>;

/// The layer that writes to standard error.
fn written(format: Format, writer: NonBlocking) -> Lines {
    let terminal = io::stderr().is_terminal();
    let text = match format {
        Format::Auto => terminal,
        Format::Text => true,
        Format::Json => false,
    };
    if !text {
        return json(writer);
    }
    tracing_subscriber::fmt::layer()
        .fmt_fields(escape::Fields)
        .with_writer(writer)
        .with_ansi(terminal)
        .with_target(false)
        .boxed()
}

/// A layer that writes events as lines of JSON.
fn json<W>(writer: W) -> Lines
where
    W: for<'a> MakeWriter<'a> + Send + Sync + 'static,
{
    tracing_subscriber::fmt::layer()
        .with_writer(escape::Lines(writer))
        .json()
        .flatten_event(true)
        .with_current_span(false)
        .map_event_format(names::Named)
        .boxed()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_that_cannot_be_understood_is_told() {
        assert!(parse_filter("info,rollcall::probe=debug").is_ok());
        let error = parse_filter("rollcall=loud").unwrap_err();
        assert_eq!(error.to_string(), "invalid log filter \"rollcall=loud\"");
    }

    #[test]
    fn a_filter_may_name_a_module_by_its_path_in_0_1_0() {
        for (filter, directive) in [
            ("rollcall::vantage=warning", "rollcall::scheduler::canary=warn"),
            ("info,rollcall::dns::serve=debug", "rollcall::api::dns::serve=debug"),
            ("rollcall::config", "rollcall::daemon::config=trace"),
            ("rollcall::agent::brakes=off", "rollcall::agent::publish::holds=off"),
            ("rollcall::registry=info", "rollcall::monitor::checks=info"),
            ("rollcall::leases[{id}]=info", "rollcall::store::expiry[{id}]=info"),
        ] {
            let read = parse_filter(filter).unwrap().to_string();
            assert!(read.split(',').any(|one| one == directive), "{filter}: {read}");
        }
        let read = parse_filter("rollcall::events=debug").unwrap().to_string();
        assert!(read.contains("rollcall::events=debug"), "{read}");
    }

    #[test]
    fn warning_is_a_level_and_errors_are_logged_unless_they_are_turned_off() {
        for (filter, meant) in [
            ("warning", "warn"),
            ("WARNING", "warn"),
            ("info, rollcall::probe=Warning", "rollcall::probe=warn,info"),
            ("warning=debug", "warning=debug,error"),
            ("rollcall::probe=debug", "rollcall::probe=debug,error"),
            ("verbose", "verbose=trace,error"),
            ("", "error"),
            ("off", "off"),
        ] {
            let read = parse_filter(filter).unwrap().to_string();
            let is_added = |it: &&str| it.starts_with("kube_") || it.starts_with("rollcall_");
            let read: Vec<_> = read.split(',').filter(|it| !is_added(it)).collect();
            assert_eq!(read.join(","), meant, "{filter}");
        }
        assert_eq!(
            parse_filter("kube_client=debug").unwrap().to_string(),
            "kube_client=debug,error"
        );
    }
}
