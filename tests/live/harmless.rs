//! A fifth stage: servers that an idle connection can hurt are unharmed by default checks, and those
//! that keep connections open are found dead at once.
//!
//! The checks set nothing but their interval. Each server has a daemon of its own, and all start
//! together, so that their waits overlap.

use std::{
    fs,
    net::TcpStream,
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::Duration,
};

use rustix::process::Signal;
use serde_json::json;
use tokio::time::Instant;

use crate::{
    daemon::{Daemon, items, service},
    http::{accepts, answers_ok, get, get_json, put_json},
    rig::{Proofs, SOON, empty_folder, free_ports, missing, run, wait_for, wait_until, words},
    support::process::Process,
};

const PROGRAMS: &[&str] = &[
    "gunicorn",
    "/usr/sbin/mariadbd",
    "mariadb",
    "mariadb-install-db",
    "/usr/sbin/nginx",
    "setpriv",
];

/// After this many seconds, gunicorn kills a worker that waits for a silent client, and the database
/// counts the client as an error.
const SILENCE: u64 = 5;

/// How many probes each check of those servers makes, two seconds apart: for longer than [`SILENCE`].
const PROBES: f64 = 6.0;

/// grpc-go waits 5 s for a client that ignores its `GOAWAY`.
const GRACEFUL: Duration = Duration::from_secs(4);

/// About a second, with room for a busy machine; the schedule would take up to a minute.
const AT_ONCE: Duration = Duration::from_secs(3);

/// A health server on the grpc-go library, in `target`.
const GRPC_GO: &str = "live-clients/grpc_go/server";

/// A server, and the daemon that probes it as the service `target`.
#[derive(Debug)]
struct Probed {
    server: Process,
    port: u16,
    daemon: Daemon,
}

#[test]
fn the_daemon_harms_no_server_with_default_checks() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let missing = missing(PROGRAMS);
    assert!(missing.is_empty(), "this stage lacks {}; see tests/run.sh", missing.join(", "));
    let mut proofs = Proofs::new();
    let folder = empty_folder("harmless");
    let mariadb = start_mariadb(&folder);
    let (one, two) = (start_gunicorn(&folder, 1), start_gunicorn(&folder, 2));
    let nginx = start_nginx(&folder);
    let grpc = crate::rig::lacks(GRPC_GO).map_or_else(
        || Ok((start_grpc(&folder, "grpc-stopped"), start_grpc(&folder, "grpc-killed"))),
        Err,
    );

    proofs.add("gunicorn with one sync worker serves its users", || serves_its_users(&one));
    proofs.add("gunicorn with two sync workers keeps both", || serves_its_users(&two));
    proofs.add("MariaDB counts no connect error", || counts_no_errors(&mariadb, &folder));
    proofs.add("a killed nginx is published critical at once", || is_missed_at_once(&nginx));
    let stops = "grpc-go stops gracefully without waiting for the daemon";
    let dies = "a killed gRPC server is published critical at once";
    match grpc {
        Ok((mut stopped, killed)) => {
            proofs.add(stops, || stops_gracefully(&mut stopped));
            proofs.add(dies, || is_missed_at_once(&killed));
        }
        Err(reason) => {
            proofs.skip(stops, &reason);
            proofs.skip(dies, &reason);
        }
    }
    proofs.conclude(&folder);
}

fn serves_its_users(gunicorn: &Probed) {
    wait_until("every check has made its probes", SOON, || {
        assert_eq!(get(gunicorn.port, "/").status, 200);
        ["http", "tcp"].iter().all(|check| gunicorn.probes(check) >= PROBES)
    });
    let log = gunicorn.server.log();
    assert!(!log.contains("WORKER TIMEOUT") && !log.contains("[ERROR]"), "{log}");
    gunicorn.was_always_passing(2);
}

/// Every connect error that counts towards blocking a host is also an aborted connect. The latter
/// are counted on loopback too, which the host cache leaves out.
fn counts_no_errors(mariadb: &Probed, folder: &Path) {
    let aborted = || sql(folder, "SHOW GLOBAL STATUS LIKE 'Aborted_connects'").unwrap();
    wait_until("the check has made its probes", SOON, || mariadb.probes("tcp") >= PROBES);
    assert_eq!(aborted(), "Aborted_connects\t0");
    mariadb.was_always_passing(2);
    // The counter works: a client that connects and closes the usual way is an error.
    drop(TcpStream::connect(("127.0.0.1", mariadb.port)).unwrap());
    wait_until("MariaDB counts an error", SOON, || aborted() == "Aborted_connects\t1");
}

/// Also with connections that are no tripwires: of a check that fails, and of one in Consul's form.
fn stops_gracefully(grpc: &mut Probed) {
    let address = format!("127.0.0.1:{}", grpc.port);
    let checks = [address.clone(), format!("{address}/shop.Down")]
        .map(|target| json!({ "GRPC": target, "Interval": "60s" }));
    let service = json!({ "Name": "registered", "Checks": checks });
    put_json(grpc.daemon.http.port(), "/v1/agent/service/register", &service);
    wait_for("every check has had its answer", SOON, || {
        let states = grpc.daemon.states();
        let passing = states.iter().filter(|state| state.status == "passing").count();
        let is_down = states.iter().any(|state| state.reason.as_deref() == Some("not_serving"));
        if passing == 2 && is_down { Ok(()) } else { Err(format!("{states:?}")) }
    });
    grpc.wait_for_tripwire();
    let began = Instant::now();
    grpc.server.signal(Signal::TERM);
    assert!(grpc.server.wait_end(GRACEFUL).success(), "{}", grpc.server.log());
    println!("     stopped after {:.2} s", began.elapsed().as_secs_f64());
}

fn is_missed_at_once(target: &Probed) {
    target.wait_for_tripwire();
    wait_until("it is published passing", SOON, || target.published() == ["passing"]);
    let began = Instant::now();
    target.server.signal(Signal::KILL);
    wait_until("it is published critical", AT_ONCE, || target.published() == ["critical"]);
    println!("     published after {:.2} s", began.elapsed().as_secs_f64());
    let cuts = target.daemon.metrics().sum("rollcall_tripwire_cuts_total", &[("result", "failed")]);
    assert_eq!(cuts, Some(1.0));
}

impl Probed {
    fn by(checks: &str, (folder, name): (&Path, &str), server: Process, port: u16) -> Self {
        let services = format!("services:\n{}", service("target", &[("target", port)], checks));
        let daemon = Daemon::named(folder, &format!("{name}-daemon"), "", &services);
        Self { server, port, daemon }
    }

    fn probes(&self, check: &str) -> f64 {
        self.daemon.metrics().sum("rollcall_probes_total", &[("check", check)]).unwrap_or_default()
    }

    /// Each of this many checks has turned passing, and nothing else has happened.
    fn was_always_passing(&self, checks: usize) {
        let events = get_json(self.daemon.http.port(), "/v1/rollcall/events");
        let passing = items(&events).iter().filter(|event| event["to"] == "passing").count();
        assert_eq!((passing, items(&events).len()), (checks, checks), "{events}");
    }

    fn wait_for_tripwire(&self) {
        let is_held = || self.daemon.metrics().sum("rollcall_tripwires", &[]) == Some(1.0);
        wait_until("a connection is held", SOON, is_held);
        // The gauge also counts a connection that is still being opened.
        thread::sleep(Duration::from_secs(1));
        assert!(is_held());
    }

    /// The statuses of the service's checks, as consumers see them.
    fn published(&self) -> Vec<String> {
        let checks = get_json(self.daemon.http.port(), "/v1/health/checks/target");
        items(&checks).iter().map(|check| check["Status"].as_str().unwrap().to_owned()).collect()
    }
}

fn start_gunicorn(folder: &Path, workers: u8) -> Probed {
    let (name, [port]) = (format!("gunicorn-{workers}"), free_ports());
    let mut gunicorn = Command::new("gunicorn");
    gunicorn.args(["--worker-class=sync", &format!("--workers={workers}")]);
    gunicorn.args([format!("--bind=127.0.0.1:{port}"), format!("--timeout={SILENCE}")]);
    gunicorn.arg("app:app");
    let app = "def app(_, respond):\n    respond('200 OK', [])\n    return [b'all is well']\n";
    fs::write(folder.join("app.py"), app).unwrap();
    let mut server = Process::start(folder, &name, &gunicorn);
    server.wait_ready(|| answers_ok(port, "/"));
    let checks = "{ http: {}, interval: 2s }, { tcp: {}, interval: 2s }";
    Probed::by(checks, (folder, &name), server, port)
}

fn start_mariadb(folder: &Path) -> Probed {
    let [port] = free_ports();
    let data = format!("--datadir={}", mariadb_data(folder).display());
    let common = ["--no-defaults", &data, "--innodb-log-file-size=4M", "--skip-name-resolve"];
    let mut install = Command::new("mariadb-install-db");
    install.args(common).args(["--skip-test-db", "--auth-root-authentication-method=normal"]);
    let installed = run(&mut install);
    assert!(installed.status.success(), "{}", words(&installed));
    let mut mariadbd = Command::new("/usr/sbin/mariadbd");
    // `--user` only matters to root, and the socket is in the data directory.
    mariadbd.args(common).args(["--user=root", "--socket=socket", "--bind-address=127.0.0.1"]);
    mariadbd.args([format!("--port={port}"), format!("--connect-timeout={SILENCE}")]);
    let mut server = Process::start(folder, "mariadb", &mariadbd);
    server.wait_ready(|| sql(folder, "SELECT 1").is_ok());
    let mariadb = Probed::by("{ tcp: {}, interval: 2s }", (folder, "mariadb"), server, port);
    let check = json!({ "TCP": format!("127.0.0.1:{port}"), "Interval": "1s" });
    let service = json!({ "Name": "registered", "Check": check });
    put_json(mariadb.daemon.http.port(), "/v1/agent/service/register", &service);
    mariadb
}

fn mariadb_data(folder: &Path) -> PathBuf {
    folder.join("mariadb")
}

/// Runs a statement over the Unix socket of the database.
fn sql(folder: &Path, statement: &str) -> Result<String, String> {
    let mut client = Command::new("mariadb");
    client.args(["--no-defaults", "--socket=socket", "--user=root", "--skip-column-names"]);
    let output = run(client.args(["--execute", statement]).current_dir(mariadb_data(folder)));
    let said = words(&output).trim().to_owned();
    if output.status.success() { Ok(said) } else { Err(said) }
}

fn start_nginx(folder: &Path) -> Probed {
    let [port] = free_ports();
    let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .map(|module| format!("{module}_temp_path nginx-{module};"));
    let config = format!(
        "daemon off;
        master_process off;
        pid nginx.pid;
        events {{}}
        http {{
            access_log nginx-access.log;
            {}
            server {{ listen 127.0.0.1:{port}; return 200; }}
        }}\n",
        temporary.join(" ")
    );
    fs::write(folder.join("nginx.conf"), config).unwrap();
    let mut nginx = Command::new("/usr/sbin/nginx");
    nginx.arg("-p").arg(folder).args(["-e", "stderr", "-c", "nginx.conf"]);
    let mut server = Process::start(folder, "nginx", &nginx);
    server.wait_ready(|| answers_ok(port, "/"));
    Probed::by("{ http: {}, interval: 60s }", (folder, "nginx"), server, port)
}

fn start_grpc(folder: &Path, name: &str) -> Probed {
    let [port] = free_ports();
    let mut command = Command::new(crate::rig::installed(GRPC_GO));
    command.arg(format!("127.0.0.1:{port}"));
    let mut server = Process::start(folder, name, &command);
    server.wait_ready(|| accepts(port));
    Probed::by("{ grpc: {}, interval: 60s }", (folder, name), server, port)
}
