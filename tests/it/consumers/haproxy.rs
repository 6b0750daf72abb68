//! HAProxy with its default resolver finds the servers of a service that does not fit one answer.

use std::{
    fmt::Write as _,
    fs,
    io::{Read as _, Write as _},
    os::unix::net::UnixStream,
    path::Path,
    process::Command,
};

use crate::support::{daemon::Daemon, process::Process, wait::wait_for};

const INSTANCES: usize = 40;

/// Starts a daemon with these settings, and HAProxy with as many slots as there are instances.
fn start(folder: &Path, settings: &str, resolver: &str) -> (Daemon, Process) {
    let mut config = format!("{settings}\nservices:\n  - name: web\n    instances:\n");
    for n in 1..=INSTANCES {
        writeln!(config, "      - {{ address: 127.0.1.{n}, port: 80 }}").unwrap();
    }
    fs::write(folder.join("rollcall.yml"), config).unwrap();
    let daemon = Daemon::start(folder, Some(Path::new("rollcall.yml")));
    // Without resolvers named `default`, HAProxy makes them from /etc/resolv.conf.
    let config = format!(
        "global\n maxconn 50\n stats socket {}/stats\n\
         defaults\n timeout connect 1s\n timeout server 1s\n\
         resolvers default\n nameserver one {}\n {resolver}\n\
         backend web\n server-template web {INSTANCES} web.service.consul:80 resolvers default \
         resolve-prefer ipv4 init-addr none\n",
        folder.display(),
        daemon.dns.unwrap(),
    );
    fs::write(folder.join("haproxy.cfg"), config).unwrap();
    let mut haproxy = Command::new(rollcall_testing::find("haproxy").unwrap());
    (daemon, Process::start(folder, "haproxy", haproxy.args(["-db", "-f", "haproxy.cfg"])))
}

/// HAProxy's answer; empty while it starts.
fn ask(folder: &Path, command: &str) -> String {
    let mut answer = String::new();
    if let Ok(mut socket) = UnixStream::connect(folder.join("stats")) {
        writeln!(socket, "{command}").unwrap();
        socket.read_to_string(&mut answer).unwrap();
    }
    answer
}

fn servers(folder: &Path) -> usize {
    ask(folder, "show servers state").matches(" 127.0.1.").count()
}

#[test]
fn it_gets_what_fits_and_all_with_a_larger_buffer() {
    if !rollcall_testing::is_installed(&["haproxy", "setpriv"]) {
        return;
    }
    for (resolver, least) in [("", 29), ("accepted_payload_size 4096", INSTANCES)] {
        let folder = tempfile::tempdir().unwrap();
        let (_daemon, mut haproxy) = start(folder.path(), "", resolver);
        haproxy.wait_ready(|| servers(folder.path()) >= least);
    }
}

#[test]
fn it_discards_truncated_answers() {
    if !rollcall_testing::is_installed(&["haproxy", "setpriv"]) {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let _running = start(folder.path(), "dns: { enable_truncate: true }", "");
    let counted = regex::Regex::new(r"truncated: +[1-9]").unwrap();
    wait_for("it has had one", || counted.is_match(&ask(folder.path(), "show resolvers")));
    assert_eq!(servers(folder.path()), 0);
}
