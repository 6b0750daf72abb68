//! The example client and servers, as processes.

use rustix::process::Signal;

use super::{
    stage::{Stage, served, totals},
    *,
};
use crate::support::process::Process;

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
