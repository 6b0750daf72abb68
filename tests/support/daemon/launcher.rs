//! Builds the command line of `rollcall run`, starts it, and learns where it listens.

use std::{
    ffi::OsStr,
    fs, io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::mpsc::Receiver,
};

use serde_json::Value;
use tokio::time::Instant;

use super::{BINARY, Daemon, isolated};
use crate::support::{
    Failure,
    process::Process,
    wait::{INTERVAL, TIMEOUT},
};

/// A daemon that is yet to be started.
#[derive(Debug)]
pub(crate) struct Launcher {
    command: Command,
    log: Log,
    addresses: Option<Addresses>,
    inspect_log: fn(&str),
}

/// Where the log of a daemon goes.
#[derive(Debug)]
pub(crate) enum Log {
    /// Through a pipe into memory. This is the default.
    Memory,
    File(PathBuf),
    /// To our own standard error.
    Inherited,
    /// Into a pipe that nobody reads.
    Unread,
}

/// Where a daemon listens.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Addresses {
    pub(crate) http: SocketAddr,
    pub(crate) grpc: SocketAddr,
    pub(crate) dns: Option<SocketAddr>,
}

impl Addresses {
    /// Ports on loopback that the kernel chooses.
    pub(crate) const ANY: Self = {
        let any = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);
        Self { http: any, grpc: any, dns: Some(any) }
    };

    /// Waits for the line of a JSON log that names them.
    fn from_log(lines: &Receiver<String>) -> Option<Self> {
        let started = Instant::now();
        loop {
            let line = lines.recv_timeout(TIMEOUT.checked_sub(started.elapsed())?).ok()?;
            let event: Value = serde_json::from_str(&line).unwrap_or_default();
            if event["message"] == "Listening" {
                let at = |key: &str| event[key].as_str()?.parse().ok();
                return Some(Self { http: at("http")?, grpc: at("grpc")?, dns: at("dns") });
            }
        }
    }
}

impl Launcher {
    pub(crate) fn new() -> Self {
        Self::of(Command::new(BINARY))
    }

    /// Starts the daemon through a program that takes it as its last argument and becomes it, such
    /// as `taskset`.
    pub(crate) fn through(mut wrapper: Command) -> Self {
        wrapper.arg(BINARY);
        Self::of(wrapper)
    }

    /// Starts the daemon by a command that is, or becomes, any build of `rollcall`.
    pub(crate) fn of(command: Command) -> Self {
        let mut command = isolated(command);
        command.arg("run").stdout(Stdio::null());
        Self { command, log: Log::Memory, addresses: None, inspect_log: |_| {} }
    }

    /// Adds arguments of `rollcall run`.
    pub(crate) fn args(mut self, args: impl IntoIterator<Item = impl AsRef<OsStr>>) -> Self {
        self.command.args(args);
        self
    }

    pub(crate) fn current_dir(mut self, folder: &Path) -> Self {
        self.command.current_dir(folder);
        self
    }

    pub(crate) fn config(self, file: &Path) -> Self {
        self.args(["--config"]).args([file])
    }

    pub(crate) fn data_dir(self, folder: &Path) -> Self {
        self.args(["--data-dir"]).args([folder])
    }

    /// Writes the configuration to `rollcall.yml` in a folder, and has the data in `data` there.
    pub(crate) fn files_in(self, folder: &Path, config: &str) -> io::Result<Self> {
        let file = folder.join("rollcall.yml");
        fs::write(&file, config)?;
        Ok(self.config(&file).data_dir(&folder.join("data")))
    }

    /// Sets the addresses by flags.
    pub(crate) fn listen(self, addresses: Addresses) -> Self {
        let (http, grpc) = (addresses.http.to_string(), addresses.grpc.to_string());
        let dns = addresses.dns.map_or("off".to_owned(), |dns| dns.to_string());
        self.args(["--http", &http, "--grpc", &grpc, "--dns", &dns]).listens_on(addresses)
    }

    /// Tells the addresses that its configuration has. Only a log in memory, which must be JSON,
    /// tells them by itself.
    pub(crate) fn listens_on(self, addresses: Addresses) -> Self {
        Self { addresses: Some(addresses), ..self }
    }

    pub(crate) fn log(self, log: Log) -> Self {
        Self { log, ..self }
    }

    /// Hands a log in memory to a function once the daemon has ended.
    pub(crate) fn inspect_log(self, inspect_log: fn(&str)) -> Self {
        Self { inspect_log, ..self }
    }

    /// Starts the daemon and waits for nothing.
    pub(crate) fn spawn(mut self) -> io::Result<Process> {
        Ok(self.launch()?.0)
    }

    /// Starts the daemon and returns as soon as its addresses are known.
    pub(crate) fn listening(mut self) -> Result<Daemon, Failure> {
        let (process, lines) = self.launch()?;
        let addresses = lines.map_or(self.addresses, |lines| Addresses::from_log(&lines));
        let Addresses { http, grpc, dns } =
            addresses.ok_or_else(|| process.failure("does not tell where it listens"))?;
        Ok(Daemon { process, http, grpc, dns, folder: None })
    }

    /// Starts the daemon and waits until it is ready; panics if it does not get there.
    #[track_caller]
    pub(crate) fn ready(self) -> Daemon {
        let ready = self.listening().and_then(|mut daemon| {
            daemon.wait_for_ok("/-/ready", INTERVAL)?;
            Ok(daemon)
        });
        match ready {
            Ok(daemon) => daemon,
            Err(error) => panic!("{error}"),
        }
    }

    /// The process, and the lines of its log if that is in memory.
    fn launch(&mut self) -> io::Result<(Process, Option<Receiver<String>>)> {
        let (name, command) = ("rollcall", &mut self.command);
        let mut process = match &self.log {
            Log::Memory | Log::Unread => Process::spawn(name, command.stderr(Stdio::piped())),
            Log::Inherited => Process::spawn(name, command.stderr(Stdio::inherit())),
            Log::File(path) => Process::spawn_logged(name, command, path),
        }?;
        let is_read = matches!(self.log, Log::Memory);
        let lines = is_read.then(|| process.capture_stderr(self.inspect_log));
        Ok((process, lines))
    }
}
