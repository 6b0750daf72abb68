//! `rollcall run`: the daemon.

use std::{io, io::IsTerminal as _, net::SocketAddr, path::PathBuf, str::FromStr};

use anyhow::Context as _;
use clap::builder::BoolishValueParser;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::{runtime::Builder, signal::unix::Signal};
use tracing::{error, warn};

use rollcall_api::Binding;
use rollcall_runtime::log;

use crate::daemon::{
    self, BindError, Daemon, Reloader, Stopped,
    config::{
        Accepted, Inputs, Overrides, Settings, diagnostic::Report, scalar::numeric_localhost,
    },
};

use super::{Exit, init, print_error, show};

/// How many tasks a thread of the API runs before it looks for new requests, if it does not run out of tasks.
/// New requests would only queue behind the others, and every look costs a system call.
const TASKS_AT_ONCE: u32 = 128;

// The arguments that say which files are read, and how.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct FileArgs {
    /// The configuration file; without one, all settings have their defaults.
    #[arg(long, short, value_name = "FILE", env = "ROLLCALL_CONFIG")]
    config: Option<PathBuf>,
    /// A directory of Consul service definitions (JSON, HCL), or one such file; can be repeated.
    #[arg(long, value_name = "DIR")]
    config_dir: Vec<PathBuf>,
    /// Replace `${NAME}` in the values of all files by that environment variable.
    #[arg(long, env = "ROLLCALL_EXPAND_ENV", value_parser = BoolishValueParser::new())]
    expand_env: bool,
    /// Treat warnings as errors.
    #[arg(long)]
    strict: bool,
}

impl From<FileArgs> for Inputs {
    fn from(FileArgs { config, config_dir, expand_env, strict }: FileArgs) -> Self {
        Self { path: config, service_paths: config_dir, expand_env, strict, ..Self::default() }
    }
}

/// Parses an address to listen on, which may be `localhost`.
fn address<T: FromStr>(text: &str) -> Result<T, T::Err> {
    numeric_localhost(text).parse()
}

// Each option overrides a setting of the configuration file.
#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Targets to watch, such as `https://example.org` or `tcp://db:5432`, in the forms that
    /// `rollcall probe` takes.
    #[arg(value_name = "URL")]
    urls: Vec<String>,
    #[command(flatten)]
    files: FileArgs,
    /// The name of this node [default: the host name].
    #[arg(long, value_name = "NAME")]
    node_name: Option<String>,
    /// The folder for persistent data [default: ./rollcall-data].
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Address and port of the HTTP API [default: 127.0.0.1:8500].
    #[arg(long, value_name = "ADDR:PORT", value_parser = address::<SocketAddr>)]
    http: Option<SocketAddr>,
    /// Address and port of the gRPC health service [default: 127.0.0.1:8502].
    #[arg(long, value_name = "ADDR:PORT", value_parser = address::<SocketAddr>)]
    grpc: Option<SocketAddr>,
    /// Address and port of the DNS server, over UDP and TCP, or `off` [default: 127.0.0.1:8600].
    #[arg(long, value_name = "ADDR:PORT", value_parser = address::<Binding>)]
    dns: Option<Binding>,
    /// Allow listening on addresses other than loopback, open to anyone who can reach them.
    #[arg(long)]
    insecure: bool,
    /// The format of log lines [default: auto].
    #[arg(long, value_enum, value_name = "FORM")]
    log_format: Option<log::Format>,
    /// What to log, such as `info` or `info,rollcall::probe=debug` [default: info].
    #[arg(long, value_name = "FILTER", env = "ROLLCALL_LOG")]
    log_filter: Option<String>,
}

impl Args {
    pub(super) fn into_inputs(self) -> Inputs {
        let overrides = Overrides {
            node_name: self.node_name,
            data_dir: self.data_dir,
            http: self.http,
            grpc: self.grpc,
            dns: self.dns,
            insecure: self.insecure.then_some(true),
            log_format: self.log_format,
            log_filter: self.log_filter,
        };
        Inputs { overrides, urls: self.urls, ..self.files.into() }
    }
}

/// The configuration; `None` if it is invalid, in which case its problems have been shown.
pub(super) fn load(inputs: &Inputs) -> io::Result<Option<Accepted>> {
    match inputs.load() {
        Ok(loaded) => Ok(Some(loaded)),
        Err(rejected) => show(&rejected.problems).map(|()| None),
    }
}

/// Says why the daemon does not start. Anything but a terminal is a log, which others may read.
fn refuse(problems: &Report) -> anyhow::Result<Exit> {
    if io::stderr().is_terminal() {
        show(problems)?;
    } else {
        print_error(problems.redacted().trim_end());
    }
    Ok(Exit::Usage)
}

/// Runs the daemon until it is stopped or fails.
pub(super) fn run(args: Args) -> anyhow::Result<Exit> {
    clear_ambient_capabilities();
    // Before the configuration and the registry are read, which can take seconds.
    let hang_up = early_hang_up().map_err(BindError::Signals)?;
    let inputs = args.into_inputs();
    let Accepted { config, warnings } = match inputs.load() {
        Ok(loaded) => loaded,
        Err(rejected) => return refuse(&rejected.problems),
    };
    let runtime = Builder::new_multi_thread()
        .worker_threads(api_threads(&config))
        .thread_name("api")
        .event_interval(TASKS_AT_ONCE)
        .enable_all()
        .build()
        .context("cannot start the runtime")?;
    let (log, flush) = log::init(&config.log)?;
    if io::stderr().is_terminal() {
        show(&warnings)?;
    } else {
        warnings.log();
    }
    if let Some(file) = init::ignored_file(&inputs) {
        let help = format!("to use it, start with `--config {file}`");
        warn!(file, help, "The configuration in the working directory is not read");
    }
    // They hold the text of the configuration.
    drop(warnings);
    raise_open_files_limit();
    let reloader = Reloader::of(inputs, Some(log));
    let stopped = runtime.block_on(serve(config, reloader, hang_up));
    // Tasks still running at this point were told to stop but did not.
    runtime.shutdown_background();
    let exit = match stopped {
        Ok(Stopped::InOrder) => Exit::Ok,
        Ok(Stopped::AtOnce) => Exit::Interrupted,
        Err(error) => {
            error!(name: log::FATAL, error = format!("{error:#}"), "Stopped because of an error");
            Exit::Failure
        }
    };
    drop(flush);
    Ok(exit)
}

/// Listens for the signal to reload before the daemon has a runtime. Signals belong to the process, so any later
/// runtime delivers them.
fn early_hang_up() -> io::Result<Signal> {
    Builder::new_current_thread().enable_io().build()?.block_on(async { daemon::hang_up() })
}

/// How many threads serve the API; probes have their own. An agent has the work of one node, for which a second thread
/// would only take memory.
const fn api_threads(config: &Settings) -> usize {
    if config.kubernetes.enabled && !config.kubernetes.is_hub() { 1 } else { 2 }
}

/// Prevents programs that checks run from inheriting capabilities that a service manager has given to
/// the daemon. Call it before there are other threads, which each have a set of their own.
fn clear_ambient_capabilities() {
    // It fails only on kernels that do not have this set.
    #[cfg(target_os = "linux")]
    rustix::thread::clear_ambient_capability_set().ok();
}

/// Raises the open-files limit to its maximum, because every probe in flight needs a descriptor.
/// The soft limit is only kept low for programs that use select(2).
pub(super) fn raise_open_files_limit() {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit { current: limit.maximum, ..limit };
    if limit.current != limit.maximum && setrlimit(Resource::Nofile, raised).is_err() {
        warn!(limit = limit.current, "Cannot raise the open-files limit");
    }
}

async fn serve(config: Settings, reloader: Reloader, hang_up: Signal) -> anyhow::Result<Stopped> {
    let daemon = Box::pin(Daemon::open(config, reloader)).await?;
    Ok(Box::pin(daemon.reloading_on(hang_up).run()).await?)
}
