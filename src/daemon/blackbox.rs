//! The composition root of `rollcall blackbox`: only `/probe` and what goes with it, without a
//! registry, a scheduler or a data directory.

pub(crate) mod web_config;

use std::{
    net::{Ipv6Addr, SocketAddr},
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use anyhow::Context as _;
use tokio::{
    net::TcpListener,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use tracing::info;

use rollcall_api::{
    self as api, Binding,
    blackbox::server::{Options, Server},
    serve::Listener,
    tls::{Certificates, Port},
};
use rollcall_probe::{
    blackbox::{Exporter, Modules},
    egress::Policy,
};
use rollcall_runtime::{metrics, tasks::Tasks};

use self::web_config::WebConfig;
use super::{BindError, fault_of, hang_up, listen, listen_for_metrics, signal::Stop};

/// How long requests in flight may take after the signal to stop.
const GRACE: Duration = Duration::from_secs(5);

/// Everything that the command line says.
#[derive(Debug)]
pub(crate) struct Config {
    pub(crate) options: Options,
    pub(crate) addresses: Vec<SocketAddr>,
    /// Listeners that systemd has passed.
    pub(crate) sockets: Vec<std::net::TcpListener>,
    pub(crate) web: WebConfig,
    pub(crate) egress: Policy,
    /// How often to look whether the file has changed, if at all.
    pub(crate) reload_every: Option<Duration>,
}

/// Serves until a signal says to stop.
pub(crate) async fn run(config: Config, modules: Modules) -> anyhow::Result<()> {
    let Config { options, addresses, sockets, web, egress, reload_every } = config;
    let mut signals = Stop::listen().map_err(BindError::Signals)?;
    let mut hang_up = hang_up().map_err(BindError::Signals)?;
    let file = options.file.clone();
    let server = Server::new(options, modules, Exporter::new(egress));
    let (mut listeners, mut others) = (Tasks::default(), Tasks::default());
    let (stop, metrics) = (CancellationToken::new(), metrics::Daemon::new());
    let tls = web.tls.map(|(tls, terms)| Certificates::load_with(&tls, terms, &metrics));
    let (tls, access) = (tls.transpose()?, Arc::new(web.access));
    let mut bound = Vec::new();
    for address in addresses {
        bound.push(bind(address).await?);
    }
    for socket in sockets {
        socket.set_nonblocking(true)?;
        bound.push(TcpListener::from_std(socket)?);
    }
    for socket in bound {
        info!(address = %socket.local_addr()?, tls = tls.is_some(), "Listening");
        let listener =
            Listener { socket, tls: tls.as_ref().and_then(|it| it.acceptor(Port::Http)) };
        let router = Arc::clone(&server).router(Arc::clone(&access));
        listeners
            .spawn("http", api::serve::routed(listener, router, metrics.clone(), stop.clone()));
    }
    others.spawn("ticker", tick());
    if let Some(every) = reload_every {
        others.spawn("reloader", follow(Arc::clone(&server), file, every));
    }
    loop {
        tokio::select! {
            () = signals.next() => break,
            _ = hang_up.recv() => drop(server.reload().await),
            Some(ended) = listeners.next_ended() => return Err(fault_of(ended).into()),
            Some(ended) = others.next_ended() => return Err(fault_of(ended).into()),
        }
    }
    stop.cancel();
    _ = timeout(GRACE, async { while listeners.next_ended().await.is_some() {} }).await;
    info!("Stopped");
    Ok(())
}

async fn bind(address: SocketAddr) -> anyhow::Result<TcpListener> {
    if address.ip() == Ipv6Addr::UNSPECIFIED {
        // Falls back to IPv4 on a host without IPv6.
        return listen_for_metrics(Binding::At(address)).await?.context("no listener");
    }
    Ok(listen("/probe", address).await?)
}

/// Keeps a timer pending that is due before the deadline of most probes. Setting a timer that is the
/// next one due wakes the runtime, which would cost each request two system calls.
async fn tick() {
    loop {
        sleep(Duration::from_secs(1)).await;
    }
}

/// Reloads whenever the contents of the file have changed.
async fn follow(server: Arc<Server>, file: PathBuf, every: Duration) {
    // The file may have changed since it was read, so the first look always reloads.
    let mut known = None;
    loop {
        sleep(every).await;
        let contents = Some(tokio::fs::read(&file).await.ok());
        if contents != known {
            known = contents;
            drop(server.reload().await);
        }
    }
}
