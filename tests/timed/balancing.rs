//! The client's balancing by latency, with its examples as processes.

#[path = "../it/client/stage.rs"]
mod stage;

use tempfile::tempdir;

use self::stage::{Stage, served, totals};
use crate::support::{
    daemon::{Daemon, unused_address},
    wait::wait_for,
};

#[test]
fn a_slow_instance_gets_less_than_its_turn() {
    let folder = tempdir().unwrap();
    let daemon = Daemon::start(folder.path(), None);
    let stage = Stage { folder: folder.path(), registry: daemon.grpc };
    let addresses = [(); 3].map(|()| unused_address().unwrap());
    let _servers = [(0, "500"), (1, "0"), (2, "0")].map(|(at, ms)| stage.server(addresses[at], ms));
    let passing = || daemon.json("/v1/health/service/demo?passing").as_array().unwrap().len();
    wait_for("all are registered", || passing() == 3);
    let client = stage.start("grpc_client", &[]);
    wait_for("the slow one has served", || served(&totals(&client), addresses[0]) >= 6);
    let totals = totals(&client);
    let [slow, one, other] = addresses.map(|address| served(&totals, address));
    assert!(2 * slow < one.min(other), "{totals}");
    assert_eq!(totals["lost"], 0);
}
