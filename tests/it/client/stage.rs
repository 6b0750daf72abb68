//! Starts the client's examples, and reads what they print.

use std::{net::SocketAddr, path::Path, process::Command};

use serde_json::Value;

use crate::support::{daemon::BINARY, process::Process};

/// Where the examples run, and the registry that they use.
pub(crate) struct Stage<'a> {
    pub(crate) folder: &'a Path,
    pub(crate) registry: SocketAddr,
}

impl Stage<'_> {
    pub(crate) fn start(&self, name: &str, args: &[&str]) -> Process {
        let program = Path::new(BINARY).with_file_name("examples").join(name);
        assert!(program.exists(), "run `cargo build --examples` first");
        let mut command = Command::new(program);
        command.args(args).env("ROLLCALL_GRPC", format!("http://{}", self.registry));
        Process::spawn_logged(name, &mut command, &self.folder.join(format!("{name}.log"))).unwrap()
    }

    pub(crate) fn server(&self, address: SocketAddr, delay_ms: &str) -> Process {
        self.start("grpc_server", &[&address.to_string(), delay_ms])
    }
}

/// The last totals that the client has printed.
pub(crate) fn totals(client: &Process) -> Value {
    client.log().lines().rev().find_map(|line| serde_json::from_str(line).ok()).unwrap_or_default()
}

pub(crate) fn served(totals: &Value, address: SocketAddr) -> u64 {
    totals["served"][address.to_string()].as_u64().unwrap_or(0)
}
