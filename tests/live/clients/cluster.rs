//! The locks of the client for Go, between processes that use different daemons of a cluster.

use std::{
    fs,
    io::{BufRead as _, BufReader},
    process::{Child, Command, Stdio},
    sync::mpsc,
    thread,
    time::Duration,
};

use rustix::process::Signal;
use serde_json::json;

use super::Clients;
use crate::support::{
    daemon::{Addresses, Daemon, Launcher},
    etcd::Etcd,
    wait::wait_for,
};

const PATIENCE: Duration = Duration::from_secs(60);

/// A process that wants the lock, and the lines that it says.
struct Holder(Child, mpsc::Receiver<String>);

impl Holder {
    fn start(mut command: Command, how: &str) -> Self {
        let command = command.arg(how).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = command.spawn().unwrap();
        let (says, said) = mpsc::channel();
        let lines = BufReader::new(process.stdout.take().unwrap()).lines();
        thread::spawn(move || lines.map_while(Result::ok).try_for_each(|line| says.send(line)));
        Self(process, said)
    }

    fn says(&self, within: Duration) -> Option<String> {
        self.1.recv_timeout(within).ok()
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

pub(super) fn go_locks(clients: &Clients) {
    let etcd = Etcd::start(1);
    let config = clients.folder.join("cluster.yml");
    let settings = json!({ "cluster": { "etcd": { "endpoints": etcd.endpoints() } } });
    fs::write(&config, settings.to_string()).unwrap();
    let mut daemons = Vec::from(["a", "b", "c"].map(|name| {
        let launcher = Launcher::new().data_dir(&clients.folder.join(format!("cluster-{name}")));
        let launcher = launcher.listen(Addresses::ANY).args(["--node-name", name]);
        let daemon = launcher.config(&config).ready();
        let own = format!("/v1/health/node/{name}");
        wait_for("its node is alive", || daemon.get(&own).text().contains("passing"));
        daemon
    }));
    let client = |daemon: &Daemon| {
        let mut command = Command::new(crate::rig::installed(super::GO));
        command.arg(daemon.http.to_string());
        command
    };

    let marker = clients.folder.join("cluster-lock");
    thread::scope(|scope| {
        for (number, daemon) in daemons.iter().chain(&daemons).enumerate() {
            let mut command = client(daemon);
            command.arg("count").arg(&marker);
            scope.spawn(move || clients.run(&format!("go-count-{number}"), &mut command));
        }
    });
    assert_eq!(daemons[0].json("/v1/kv/go/count")[0]["Flags"], 6 * 5);

    holds_through_a_stall(Holder::start(client(&daemons[0]), "endure"), &etcd, &daemons);

    let first = Holder::start(client(&daemons[2]), "hold");
    assert_eq!(first.says(PATIENCE).as_deref(), Some("held"));
    let second = Holder::start(client(&daemons[1]), "hold");
    assert_eq!(second.says(Duration::from_secs(1)), None);
    // The holder learns that its daemon is dead, and the cluster ends its session.
    drop(daemons.pop());
    assert_eq!(first.says(PATIENCE).as_deref(), Some("lost"));
    assert_eq!(second.says(Duration::ZERO), None);
    assert_eq!(second.says(PATIENCE).as_deref(), Some("held"));
}

/// The stall is as long as the daemons' leases, and shorter than the session.
fn holds_through_a_stall(mut holder: Holder, etcd: &Etcd, daemons: &[Daemon]) {
    const READ: &str = "/v1/kv/go/lock?consistent";
    assert_eq!(holder.says(PATIENCE).as_deref(), Some("held"));
    let held = daemons[0].json(READ);
    let all_have = |series, value| daemons.iter().all(|it| it.metric(series) == Some(value));
    etcd.signal(0, Signal::STOP);
    wait_for("reads fail", || daemons[0].get(READ).status != 200);
    wait_for("the leases are over", || all_have("rollcall_cluster_joined", 0.0));
    etcd.signal(0, Signal::CONT);
    wait_for("the daemons are back", || {
        all_have("rollcall_cluster_joined", 1.0) && all_have("rollcall_cluster_catalog_stale", 0.0)
    });
    assert_eq!(holder.says(Duration::from_secs(1)), None);
    assert_eq!(daemons[0].json(READ), held);
    drop(holder.0.stdin.take());
    assert!(holder.0.wait().unwrap().success(), "it releases the lock");
}
