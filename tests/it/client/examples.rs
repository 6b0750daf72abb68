//! The example client and servers, as processes.

use std::process::Command;

use rustix::process::Signal;

use super::*;
use crate::support::{daemon::BINARY, process::Process};

/// Where the examples run, and the registry that they use.
struct Stage<'a> {
    folder: &'a Path,
    registry: SocketAddr,
}

impl Stage<'_> {
    fn start(&self, name: &str, args: &[&str]) -> Process {
        let program = Path::new(BINARY).with_file_name("examples").join(name);
        assert!(program.exists(), "run `cargo build --examples` first");
        let mut command = Command::new(program);
        command.args(args).env("ROLLCALL_GRPC", url(self.registry));
        Process::spawn_logged(name, &mut command, &self.folder.join(format!("{name}.log"))).unwrap()
    }

    fn server(&self, address: SocketAddr, delay_ms: &str) -> Process {
        self.start("grpc_server", &[&address.to_string(), delay_ms])
    }
}

/// The last totals that the client has printed.
fn totals(client: &Process) -> Value {
    client.log().lines().rev().find_map(|line| serde_json::from_str(line).ok()).unwrap_or_default()
}

fn served(totals: &Value, address: SocketAddr) -> u64 {
    totals["served"][address.to_string()].as_u64().unwrap_or(0)
}

/// Waits until a server has served further calls.
fn wait_for_calls(client: &Process, address: SocketAddr) {
    // The next totals may still count calls from before.
    for _ in 0..2 {
        let before = served(&totals(client), address);
        wait_for("the server is called", || served(&totals(client), address) > before);
    }
}

#[test]
fn no_call_is_lost_through_a_rolling_restart_and_a_stop_of_the_registry() {
    let folder = tempdir().unwrap();
    let stage = Stage { folder: folder.path(), registry: own_address(2) };
    let daemon = daemon_at(folder.path(), stage.registry);
    let mut addresses = [3, 4, 5].map(own_address);
    let mut servers = addresses.map(|address| stage.server(address, "5"));
    wait_for("all are registered", || statuses(&daemon, "demo") == ["passing"; 3]);
    let client = stage.start("grpc_client", &[]);
    for address in addresses {
        wait_for_calls(&client, address);
    }
    let mut restart = |at: usize, signal: Signal, address: SocketAddr| {
        servers[at].signal(signal);
        assert_eq!(servers[at].wait_end(TIMEOUT).success(), signal == Signal::TERM);
        servers[at] = stage.server(address, "5");
    };

    // Each comes back at another address.
    addresses = [6, 7, 8].map(own_address);
    for (at, address) in addresses.into_iter().enumerate() {
        restart(at, Signal::TERM, address);
        wait_for_calls(&client, address);
    }
    assert_eq!(statuses(&daemon, "demo"), ["passing"; 3]);

    daemon.stop();
    wait_for("the registry is missed", || totals(&client)["source"] == "Cache");
    for (at, signal) in [Signal::TERM, Signal::KILL].into_iter().enumerate() {
        restart(at, signal, addresses[at]);
        wait_for_calls(&client, addresses[at]);
    }

    let _daemon = daemon_at(folder.path(), stage.registry);
    let new = own_address(9);
    restart(2, Signal::TERM, new);
    wait_for_calls(&client, new);
    let totals = totals(&client);
    assert_eq!(
        (&totals["lost"], &totals["source"]),
        (&json!(0), &json!("Api")),
        "{}",
        client.log()
    );
    assert!(totals["retried"].as_u64() > Some(0), "{totals}");
}

#[test]
fn a_slow_instance_gets_less_than_its_turn() {
    let folder = tempdir().unwrap();
    let daemon = Daemon::start(folder.path(), None);
    let stage = Stage { folder: folder.path(), registry: daemon.grpc };
    let addresses = [10, 11, 12].map(own_address);
    let _servers = [(0, "500"), (1, "0"), (2, "0")].map(|(at, ms)| stage.server(addresses[at], ms));
    wait_for("all are registered", || statuses(&daemon, "demo") == ["passing"; 3]);
    let client = stage.start("grpc_client", &[]);
    wait_for("the slow one has served", || served(&totals(&client), addresses[0]) >= 6);
    let totals = totals(&client);
    let [slow, one, other] = addresses.map(|address| served(&totals, address));
    assert!(2 * slow < one.min(other), "{totals}");
    assert_eq!(totals["lost"], 0);
}
