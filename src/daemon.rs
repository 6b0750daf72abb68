//! The composition root: creates the parts, runs them, and stops them in order.
//!
//! `Daemon::open` opens everything that can fail (data directory, listeners) before anything
//! runs; [`Daemon::run`] runs until a signal or a fault. Shutdown follows the flow of data:
//! readiness turns false, no new probes start and those in flight finish or are cancelled at the
//! end of the grace period, and the state is saved. The listeners close last, so that readiness
//! stays visible until then.

use std::{
    fs, io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tracing::{error, info, warn};

pub(crate) mod blackbox;
pub(crate) mod cluster;
pub mod config;

mod core;
mod dns;
mod filters;
#[cfg(feature = "kubernetes")]
mod hub;
#[cfg(feature = "kubernetes")]
mod kubernetes;
mod listeners;
pub(crate) mod receivers;
mod reload;
mod remote;
pub(crate) mod restore;
mod services;
mod signal;
mod sinks;
mod sources;
mod state;
mod stops;
mod systemd;

use rollcall_api::{self as api, Binding, Readiness, router, tls::Port};
use rollcall_monitor::{
    checks::checkpoint::{self, Checkpoint, Saver},
    latency,
};
use rollcall_runtime::{
    file_lock::FileLock,
    files, housekeeping,
    tasks::{Ended, How, Tasks},
};
use rollcall_store::{self as store, Store, WriteError, Writer};

use self::core::{Core, Receivers};
use crate::daemon::config::Settings;
pub use reload::Reloader;
use signal::Stop;
pub(crate) use signal::hang_up;
use sources::Sources;
use stops::Stops;

/// The store's folder within the data directory.
const REGISTRY: &str = "registry";

/// Maximum number of command batches waiting between the check table and the scheduler.
const COMMAND_DEPTH: usize = 16;

/// Why the daemon could not start.
#[derive(Debug, thiserror::Error)]
pub enum BindError {
    /// The data directory cannot be used.
    #[error("cannot use the data directory {path}")]
    DataDir {
        /// The data directory.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// Another daemon is using the data directory.
    #[error(
        "the data directory {0} is in use by another rollcall process; stop that, or give this one \
         another `--data-dir` and other ports"
    )]
    InUse(PathBuf),
    /// The saved state cannot be read.
    #[error("cannot read the saved state")]
    State(#[source] checkpoint::Error),
    /// The store cannot be opened.
    #[error("cannot open the registry")]
    Store(#[source] store::OpenError),
    /// A listener cannot be opened.
    #[error("cannot listen on {address} for {what}")]
    Listen {
        /// The purpose of the listener.
        what: &'static str,
        /// The address to listen on.
        address: SocketAddr,
        /// The cause.
        source: io::Error,
    },
    /// Signal handlers cannot be installed.
    #[error("cannot install signal handlers")]
    Signals(#[source] io::Error),
}

/// Why a running daemon stopped, unless it was told to.
#[derive(Debug, thiserror::Error)]
pub enum Fault {
    /// A prober thread cannot be started.
    #[error("cannot start a prober thread")]
    Thread(#[source] io::Error),
    /// A task ended that must run until the shutdown.
    #[error("the task {0:?} ended unexpectedly")]
    Returned(&'static str),
    /// A task panicked.
    #[error("the task {name:?} failed: {said}")]
    Failed {
        /// The name of the task.
        name: &'static str,
        /// The panic message.
        said: String,
    },
    /// This node cannot be written to the store at startup.
    #[error("cannot write this node to the registry")]
    Store(#[source] WriteError),
    /// The state of the checks, as saved before the restart, cannot be read.
    #[error("cannot read the saved state")]
    Saved(#[source] checkpoint::Error),
    /// The state could not be saved during shutdown.
    #[error("cannot save the state")]
    State(#[source] checkpoint::Error),
}

impl Fault {
    /// Makes the fault of a part that cannot start.
    fn of(name: &'static str) -> impl FnOnce(String) -> Self {
        move |said| Self::Failed { name, said }
    }
}

/// How a daemon stopped after being told to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stopped {
    /// After an orderly shutdown.
    InOrder,
    /// Immediately, because of a second signal.
    AtOnce,
}

/// A daemon with all its resources open, but nothing running yet.
#[derive(Debug)]
pub struct Daemon {
    config: Settings,
    reloader: Reloader,
    http: TcpListener,
    grpc: TcpListener,
    dns: Option<dns::Sockets>,
    metrics: Option<TcpListener>,
    heartbeats: Option<TcpListener>,
    web: Option<TcpListener>,
    data: DataDir,
    stop: Stop,
    hang_up: tokio::signal::unix::Signal,
}

impl Daemon {
    /// Opens the data directory and the listeners, and installs signal handlers.
    pub(crate) async fn open(config: Settings, reloader: Reloader) -> Result<Self, BindError> {
        housekeeping::align();
        Ok(Self {
            data: cluster::admit(&config, DataDir::open(&config.data_dir)?)?,
            stop: Stop::listen().map_err(BindError::Signals)?,
            hang_up: hang_up().map_err(BindError::Signals)?,
            http: listen("the HTTP API", config.listen.http).await?,
            grpc: listen("gRPC", config.listen.grpc).await?,
            dns: dns::Sockets::bind(config.listen.dns).await?,
            metrics: listen_for_metrics(config.listen.metrics).await?,
            heartbeats: listen_if_on("heartbeats", config.heartbeat_listen.0).await?,
            web: listen_if_on("the web page", config.web_listen.0).await?,
            config,
            reloader,
        })
    }

    /// The addresses of the HTTP, gRPC and DNS listeners.
    pub fn addresses(&self) -> io::Result<(SocketAddr, SocketAddr, Binding)> {
        let dns = self.dns.as_ref().map(dns::Sockets::address).transpose()?;
        let dns = dns.map_or(Binding::Off, Binding::At);
        Ok((self.http.local_addr()?, self.grpc.local_addr()?, dns))
    }

    fn metrics_address(&self) -> Option<SocketAddr> {
        self.metrics.as_ref()?.local_addr().ok()
    }

    fn announce(&self) {
        if let Ok((http, grpc, dns)) = self.addresses() {
            let [metrics, heartbeats, web] = [&self.metrics, &self.heartbeats, &self.web]
                .map(|socket| socket.as_ref()?.local_addr().ok().map(tracing::field::display));
            info!(%http, %grpc, %dns, metrics, heartbeats, web, data_dir = %self.config.data_dir.display(), "Listening");
        }
    }

    /// Runs until the daemon is told to stop or a part fails.
    pub async fn run(mut self) -> Result<Stopped, Fault> {
        self.announce();
        let bound = self.addresses();
        let metrics_port = self.metrics_address().map(|address| address.port());
        let (for_jobs, for_web) = (self.heartbeats.take(), self.web.take());
        let Self {
            config, mut reloader, http, grpc, dns, metrics, data, mut stop, hang_up, ..
        } = self;
        let config = Box::pin(reloader.resume_remote(config)).await;
        let DataDir { store, mut store_writer, _lock } = data;
        let stops = Stops::default();
        let mut tasks = Tasks::default();
        let (mut core, commands) = Core::new(&config, store).await?;
        // The sampler starts before the configured instances are scheduled, and must not take them for new ones.
        let unread_configuration = core.unread_sources.token();
        services::start(&core, &config, &stops.listening, &mut tasks).await;
        sinks::start(&mut core, &config, &reloader, &stops.listening, &mut tasks).await?;

        let listeners = bound.ok().map(|bound| listeners::described(&config, bound));
        let Receivers { probed, pushed, heartbeats, sessions } = commands;
        let pulse = core.start_scheduler(&config, probed, &stops, &mut tasks)?;
        core.start_canary(&config, stops.listening.clone(), &mut tasks)?;
        core.start_agent(&config, (pushed, heartbeats), &mut store_writer, (&stops, &mut tasks))
            .await?;
        let address = http.local_addr().unwrap_or(config.listen.http);
        cluster::start(&mut core, address, &config.data_dir, &stops, &mut tasks)?;
        let (reload, requests) = api::reload_channel();
        reloader.supply(&reload, &core, &config);
        let (view, limits) =
            (core.view(&config, reloader.streams(), reload, listeners), config.limits.clone());
        let end = || stops.listening.clone();
        let tls = listeners::Tls::start(&config, &core.metrics, &end(), &mut tasks)?;
        let (http, grpc) = (tls.on(Port::Http, http), tls.on(Port::Grpc, grpc));
        let serve =
            |on, router| api::serve::http_on(on, router, view.clone(), limits.clone(), end());
        tasks.spawn("http", serve(http, router::router));
        let open = metrics.map(|socket| tls.on(Port::Metrics, socket));
        tasks.spawn_some("metrics", open.map(|it| serve(it, router::monitoring_router)));
        let open = for_jobs.map(|socket| tls.for_jobs(socket));
        tasks.spawn_some("reports", open.map(|it| serve(it, router::heartbeat_router)));
        tasks.spawn_some("web", for_web.map(|it| serve(tls.for_web(it), router::web_router)));
        dns::start(dns, &config, &core, &mut tasks, &end());
        tasks.spawn("sessions", sessions.run(end()));
        let saver = Saver::new(&config.data_dir, &core.check_table, &core.metrics);
        let saver = saver.map_err(Fault::Saved)?;
        tasks.spawn("results", saver.clone().log_results());
        core.resume(&config.data_dir, (&stops, &mut tasks)).await?;
        tasks.spawn("grpc", api::serve::grpc_on(grpc, view, &limits, end()));
        tasks.spawn("saver", saver.clone().run());
        tasks.spawn("watchdog", systemd::watchdog(pulse, end()));
        let grace = config.grace_period;
        let mut sources = Sources::start(&core, &config, metrics_port, end(), &mut tasks).await?;
        reloader.control(core.access.clone());
        reloader.share_by(sources.sharding.take(), core.leave.clone());
        let latency = latency::run(Arc::clone(&core.check_table), config.data_dir.clone(), end());
        tasks.spawn("latency", latency);
        reloader.begin(&core.reloaded(), config).await;
        Box::pin(reloader.start_remote(&core, &end(), &mut tasks)).await;
        drop(unread_configuration);
        tasks.spawn_until(&end(), "reloader", reloader.run(core.reloaded(), requests, hang_up));
        cluster::introduce(&core).await;
        sources.await_lists(&mut tasks);
        systemd::ready();

        let fault = supervise(&mut tasks, &mut stop, &core.leave).await;
        announce_stop(&core, grace);
        let stopping = Box::pin(wind_up(&core, &stops, &mut tasks, grace, &saver));
        finish(stopping, fault, &mut stop).await
    }
}

/// Waits for the end of an orderly stop, or for a second signal.
async fn finish(
    stopping: impl Future<Output = Result<(), checkpoint::Error>>,
    fault: Option<Fault>,
    stop: &mut Stop,
) -> Result<Stopped, Fault> {
    tokio::select! {
        stopped = stopping => match (fault, stopped) {
            (Some(fault), _) => Err(fault),
            (None, Err(error)) => Err(Fault::State(error)),
            (None, Ok(())) => Ok(Stopped::InOrder),
        },
        () = stop.next() => {
            warn!("Second signal received; stopping immediately");
            Ok(Stopped::AtOnce)
        }
    }
}

/// Waits until the daemon is told to stop (`None`) or a part ends unexpectedly (the fault).
async fn supervise(tasks: &mut Tasks, stop: &mut Stop, leave: &CancellationToken) -> Option<Fault> {
    tokio::select! {
        ended = tasks.next_ended() => {
            let fault = fault_of(ended?);
            error!(error = %fault, "A component failed; stopping");
            Some(fault)
        }
        () = stop.next() => None,
        () = leave.cancelled() => None,
    }
}

/// Tells clients, systemd and the log that the daemon is stopping.
fn announce_stop(core: &Core, grace: Duration) {
    core.readiness.send_replace(Readiness::Stopping);
    systemd::stopping();
    info!(grace = ?grace, "Stopping; a second signal stops immediately");
}

/// Hands shared checks over, lets probes finish, saves the state, then closes the listeners.
async fn wind_up(
    core: &Core,
    stops: &Stops,
    tasks: &mut Tasks,
    grace: Duration,
    saver: &Saver,
) -> Result<(), checkpoint::Error> {
    let grace = cluster::drain(core, grace).await;
    stops.drain(tasks, grace).await;
    let result = saver.finish().await;
    stops.close(tasks).await;
    info!("Stopped");
    result
}

fn fault_of(ended: Ended) -> Fault {
    match ended.how {
        How::Returned => Fault::Returned(ended.name),
        How::Failed(said) => Fault::Failed { name: ended.name, said },
    }
}

async fn listen(what: &'static str, address: SocketAddr) -> Result<TcpListener, BindError> {
    TcpListener::bind(address).await.map_err(|source| BindError::Listen { what, address, source })
}

async fn listen_for_metrics(binding: Binding) -> Result<Option<TcpListener>, BindError> {
    listen_if_on("metrics", binding).await
}

/// One configuration has to serve nodes with and without IPv6.
async fn listen_if_on(
    what: &'static str,
    binding: Binding,
) -> Result<Option<TcpListener>, BindError> {
    let Some(address) = binding.address() else { return Ok(None) };
    let no_ipv6 = Some(rustix::io::Errno::AFNOSUPPORT.raw_os_error());
    match listen(what, address).await {
        Err(BindError::Listen { source, .. })
            if address.ip() == Ipv6Addr::UNSPECIFIED && source.raw_os_error() == no_ipv6 =>
        {
            listen(what, (Ipv4Addr::UNSPECIFIED, address.port()).into()).await.map(Some)
        }
        result => result.map(Some),
    }
}

/// The data directory, locked for as long as this is held.
#[derive(Debug)]
struct DataDir {
    store: Arc<Store>,
    store_writer: Writer,
    _lock: FileLock,
}

impl DataDir {
    /// Creates and locks the directory, then reads the registry. The saved state follows once it is
    /// needed.
    fn open(path: &Path) -> Result<Self, BindError> {
        let refused = |source| BindError::DataDir { path: path.to_owned(), source };
        fs::DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(refused)?;
        let lock = files::create(&path.join("lock")).map_err(refused)?;
        let lock = FileLock::try_new(lock).map_err(|error| match error {
            fs::TryLockError::WouldBlock => BindError::InUse(path.to_owned()),
            fs::TryLockError::Error(source) => refused(source),
        })?;
        // Earlier releases let everybody read these, and they may never be replaced.
        for name in ["recording.json", "availability.json"] {
            files::make_private(&path.join(name));
        }
        Checkpoint::ensure_readable(path).map_err(BindError::State)?;
        let (store, store_writer) = Store::open(&path.join(REGISTRY)).map_err(BindError::Store)?;
        Ok(Self { store, store_writer, _lock: lock })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_part_that_ends_by_itself_stops_the_daemon_and_is_named() {
        let number = regex::Regex::new("task [0-9]+").unwrap();
        for (fails, said) in [
            (false, "the task \"http\" ended unexpectedly"),
            (true, "the task \"http\" failed: task 1 panicked with message \"oh\""),
        ] {
            let mut tasks = Tasks::default();
            tasks.spawn("grpc", std::future::pending());
            tasks.spawn("http", async move { assert!(!fails, "oh") });
            let fault =
                supervise(&mut tasks, &mut Stop::listen().unwrap(), &CancellationToken::new())
                    .await;
            let told = fault.unwrap().to_string();
            assert_eq!(number.replace(&told, "task 1"), said);
        }
    }

    #[tokio::test]
    async fn a_daemon_that_is_told_to_leave_stops_without_a_fault() {
        let (mut tasks, leave) = (Tasks::default(), CancellationToken::new());
        tasks.spawn("http", std::future::pending());
        leave.cancel();
        let fault = supervise(&mut tasks, &mut Stop::listen().unwrap(), &leave).await;
        assert!(fault.is_none(), "{fault:?}");
    }

    #[test]
    fn a_data_directory_has_one_daemon() {
        let folder = tempfile::tempdir().unwrap();
        let held = DataDir::open(folder.path()).unwrap();
        let refused = DataDir::open(folder.path()).unwrap_err().to_string();
        assert!(refused.contains("is in use by another rollcall process; stop"), "{refused}");
        drop(held);
        assert!(DataDir::open(folder.path()).is_ok());
    }
}
