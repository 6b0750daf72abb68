//! The real `rollcall run`: a [`Launcher`] starts it, and a [`Daemon`] is its handle.

mod api;
mod launcher;

use std::{
    fs, io,
    net::{Ipv4Addr, SocketAddr},
    path::Path,
    process::{Command, ExitStatus, Stdio},
    sync::Mutex,
    time::Duration,
};

use socket2::{Domain, Socket, Type};
use tempfile::TempDir;

pub(crate) use self::launcher::{Addresses, Launcher, Log};
use super::{
    Failure,
    http::{Client, Request, Response},
    process::Process,
    wait::TIMEOUT,
};

/// The program under test. `benches/run.sh` names another than the one that Cargo has built.
pub(crate) const BINARY: &str = match option_env!("ROLLCALL_MEASURED") {
    Some(path) => path,
    None => env!("CARGO_BIN_EXE_rollcall"),
};

/// Settings for a daemon under load: any free ports, and a log of little more than their numbers.
pub(crate) const QUIET: &str = "\
listen: { http: \"127.0.0.1:0\", grpc: \"127.0.0.1:0\", dns: off }
log: { format: json, filter: \"warn,rollcall::daemon=info\" }
";

/// A rate limit that no load reaches.
pub(crate) const UNTHROTTLED: &str =
    "limits: { requests_per_second: 1000000, request_burst: 1000000 }\n";

/// A running daemon; killed when dropped.
#[derive(Debug)]
pub(crate) struct Daemon {
    pub(crate) process: Process,
    pub(crate) http: SocketAddr,
    pub(crate) grpc: SocketAddr,
    pub(crate) dns: Option<SocketAddr>,
    /// Deleted after the process has ended.
    folder: Option<TempDir>,
}

/// How a daemon has ended.
#[derive(Debug)]
pub(crate) struct Exit {
    pub(crate) status: ExitStatus,
    pub(crate) log: String,
}

impl Daemon {
    /// Starts a daemon in a folder, on any free ports, and waits until it is ready.
    #[track_caller]
    pub(crate) fn start(folder: &Path, config: Option<&Path>) -> Self {
        Self::start_by(Launcher::new(), folder, config)
    }

    /// The same by a launcher that has been prepared.
    #[track_caller]
    pub(crate) fn start_by(launcher: Launcher, folder: &Path, config: Option<&Path>) -> Self {
        let launcher = config.into_iter().fold(launcher, Launcher::config).current_dir(folder);
        launcher.listen(Addresses::ANY).args(["--log-format", "json"]).ready()
    }

    /// Starts a [`QUIET`] and [`UNTHROTTLED`] daemon with further settings, in a temporary folder.
    /// Returns as soon as it listens.
    pub(crate) fn temporary(settings: &str) -> Result<Self, Failure> {
        let folder = temporary_folder()?;
        let config = [QUIET, UNTHROTTLED, settings].concat();
        let daemon = Launcher::new().files_in(folder.path(), &config)?.listening()?;
        Ok(Self { folder: Some(folder), ..daemon })
    }

    /// Repeats a GET at this interval until its status is 200.
    pub(crate) fn wait_for_ok(
        &mut self,
        path: &str,
        interval: Duration,
    ) -> Result<Response, Failure> {
        let get = || Client::connect(self.http, TIMEOUT)?.send_once(Request::get(path));
        let result = self.process.poll_ready(interval, || get().ok()?.ok().ok());
        result.map_err(|error| format!("GET {path}: {error}").into())
    }

    /// Stops it in order.
    #[track_caller]
    pub(crate) fn stop(self) {
        self.process.signal(rustix::process::Signal::TERM);
        let exit = self.ended();
        assert!(exit.status.success(), "{}", exit.log);
    }

    /// Waits for it to exit by itself.
    #[track_caller]
    pub(crate) fn ended(mut self) -> Exit {
        Exit { status: self.process.wait_end(TIMEOUT), log: self.process.log() }
    }
}

/// The program under test, for any of its subcommands.
pub(crate) fn program() -> Command {
    isolated(Command::new(BINARY))
}

/// A command that the terminal and the environment of whoever runs the tests do not affect.
fn isolated(mut command: Command) -> Command {
    command.env_remove("NO_COLOR").env_remove("ROLLCALL_CONFIG").env_remove("ROLLCALL_LOG");
    command.stdin(Stdio::null());
    command
}

/// An empty folder on the disk of the build directory; deleted when dropped.
pub(crate) fn temporary_folder() -> io::Result<TempDir> {
    fs::create_dir_all(env!("CARGO_TARGET_TMPDIR"))?;
    tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR"))
}

/// An address on loopback that refuses TCP connections until a server is told to listen there. The
/// kernel gives its port to nobody else.
pub(crate) fn unused_address() -> io::Result<SocketAddr> {
    static TAKEN: Mutex<Vec<Socket>> = Mutex::new(Vec::new());
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    socket.set_reuse_address(true)?;
    socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into())?;
    let address = socket.local_addr()?.as_socket().expect("it is an IP socket");
    TAKEN.lock().expect("no holder panics").push(socket);
    Ok(address)
}
