//! The measured servers: our own binary, and Debian's etcd.

use std::{
    fs,
    net::SocketAddr,
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

use tokio::time::{Instant, sleep};

use crate::{
    Failure,
    common::gauge,
    etcd::{self, Connection},
    support::{
        daemon::{BINARY, Daemon, Launcher, QUIET, unused_address},
        process::Process,
        wait::{INTERVAL, TIMEOUT},
    },
};

/// The pause between requests to a daemon that is starting, and so the resolution of its times.
pub(crate) const POLL: Duration = Duration::from_millis(2);

const LIMITS: &str = "\
limits: { requests_per_second: 1000000, request_burst: 1000000, max_connections: 20000,
          max_waiters: 20000, max_waiters_per_client: 20000 }
";

/// A running server; killed when dropped.
pub(crate) struct Server {
    process: Process,
    pub(crate) address: SocketAddr,
}

/// Starts a build of rollcall with more settings in a folder, and waits until it listens.
pub(crate) fn listening(binary: &str, settings: &str, folder: &Path) -> Result<Daemon, Failure> {
    let config = [QUIET, LIMITS, settings].concat();
    Launcher::of(Command::new(binary)).files_in(folder, &config)?.listening()
}

impl From<Daemon> for Server {
    fn from(daemon: Daemon) -> Self {
        Self { process: daemon.process, address: daemon.http }
    }
}

impl Server {
    /// Starts rollcall in a folder and waits until it is ready.
    pub(crate) fn rollcall(folder: &Path) -> Result<Self, Failure> {
        Self::build(BINARY, "", folder)
    }

    /// The same for any build, with more settings.
    pub(crate) fn build(binary: &str, settings: &str, folder: &Path) -> Result<Self, Failure> {
        let mut daemon = listening(binary, settings, folder)?;
        daemon.wait_for_ok("/-/ready", POLL)?;
        Ok(daemon.into())
    }

    /// Starts a single-member etcd cluster.
    pub(crate) async fn etcd(folder: &Path) -> Result<Self, Failure> {
        let (address, peer) = (unused_address()?, unused_address()?);
        let urls = (format!("http://{address}"), format!("http://{peer}"));
        let mut command = Command::new("etcd");
        command.args(["--log-level", "error", "--logger", "zap"]);
        command.arg("--data-dir").arg(folder.join("etcd"));
        command.args(["--listen-client-urls", &urls.0, "--advertise-client-urls", &urls.0]);
        command.args(["--listen-peer-urls", &urls.1, "--initial-advertise-peer-urls", &urls.1]);
        command.args(["--initial-cluster", &format!("default={}", urls.1)]);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        let server = Self { process: Process::spawn("etcd", &mut command)?, address };
        let started = Instant::now();
        loop {
            if let Ok(mut etcd) = Connection::connect(address).await
                && etcd.put(etcd::put("ready", "")).await.is_ok()
            {
                return Ok(server);
            }
            if started.elapsed() > TIMEOUT {
                return Err("etcd does not get ready".into());
            }
            sleep(INTERVAL).await;
        }
    }

    /// CPU time of all threads so far.
    pub(crate) fn cpu(&self) -> Result<Duration, Failure> {
        let mut cpu = Duration::ZERO;
        for task in fs::read_dir(format!("/proc/{}/task", self.process.pid()))? {
            let stat = fs::read_to_string(task?.path().join("schedstat"))?;
            let nanos = stat.split_ascii_whitespace().next().ok_or("schedstat is empty")?;
            cpu += Duration::from_nanos(nanos.parse()?);
        }
        Ok(cpu)
    }

    /// Resident set size in bytes.
    pub(crate) fn resident(&self) -> Result<u64, Failure> {
        Ok(gauge::memory(self.process.pid())?.0)
    }
}
