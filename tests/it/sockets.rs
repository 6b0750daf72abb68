//! The sockets that the daemon holds between probes.

use std::{collections::HashSet, fs, path::PathBuf, process::Command};

use crate::{
    fixture::write_config,
    support::{
        daemon::{Daemon, Launcher},
        responder::web::Web,
        wait::wait_for,
    },
};

/// The program without `CAP_NET_ADMIN`, which in a user namespace others than root can have too.
fn unprivileged() -> Launcher {
    let mut command = Command::new("setpriv");
    command.args(["--inh-caps=-all", "--ambient-caps=-all"]);
    if rustix::process::geteuid().is_root() {
        command.arg("--bounding-set=-net_admin");
    }
    Launcher::through(command)
}

/// The number of sockets in two readings, all of which were therefore open at the same time.
fn sockets(daemon: &Daemon) -> usize {
    let read = || -> HashSet<PathBuf> {
        let files = fs::read_dir(format!("/proc/{}/fd", daemon.process.pid())).unwrap();
        let files = files.filter_map(|file| fs::read_link(file.ok()?.path()).ok());
        files.filter(|file| file.to_string_lossy().starts_with("socket:")).collect()
    };
    read().intersection(&read()).count()
}

#[test]
fn without_privileges_each_target_has_a_socket_within_the_limit_on_probes_in_flight() {
    if !rollcall_testing::is_installed(&["setpriv"]) {
        return;
    }
    let webs: Vec<_> = (0..60).map(|n| (format!("w{n}"), Web::start())).collect();
    let targets: Vec<_> = webs.iter().map(|(id, web)| (id.as_str(), web.address)).collect();
    // Up to a dozen are for listeners, clients and signals.
    for (limit, expected) in [(100, 60..72), (30, 30..42)] {
        let folder = tempfile::tempdir().unwrap();
        let more = format!("scheduler: {{ max_in_flight: {limit}, max_tripwires: 0 }}\n");
        let config = write_config(folder.path(), &targets, &more);
        let daemon = Daemon::start_by(unprivileged(), folder.path(), Some(&config));
        let passing = || daemon.json("/v1/health/service/web?passing").as_array().unwrap().len();
        wait_for("all pass", || passing() == targets.len());
        wait_for("it holds so many sockets", || expected.contains(&sockets(&daemon)));
    }
}
