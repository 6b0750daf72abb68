//! Daemons on one etcd, targets that each of them reaches by a path of its own, and a relay that can
//! hold back a daemon's write of a status.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, BufRead as _, BufReader, Read as _, Write as _},
    net::{TcpListener, TcpStream},
    path::PathBuf,
    sync::{
        Arc, Mutex, MutexGuard, RwLock,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    thread,
    time::Duration,
};

use rollcall::model::hash;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::{
    rig::{SOON, empty_folder, free_ports, wait_for},
    sink::Sink,
    support::{
        daemon::{Daemon, Launcher, QUIET, UNTHROTTLED},
        etcd::Etcd,
    },
};

/// The time of the daemons' leases. One that ends because the machine is busy would move checks.
pub(super) const LEASE: Duration = Duration::from_secs(6);

/// What the targets do, and what they have seen.
#[derive(Debug, Default)]
pub(super) struct World {
    /// Targets that answer 500.
    pub(super) down: BTreeSet<String>,
    /// Paths on which connections end without an answer.
    pub(super) cut: BTreeSet<usize>,
    /// Each probe with its path and target.
    pub(super) probes: Vec<(Instant, usize, String)>,
}

pub(super) struct Rig {
    pub(super) daemons: BTreeMap<usize, Daemon>,
    pub(super) etcd: Etcd,
    /// Where the daemons find it.
    pub(super) endpoint: String,
    /// The services of each daemon by the port of its path, and further settings.
    settings: fn(u16) -> String,
    pub(super) quorum: &'static str,
    /// Further settings of the webhook.
    pub(super) format: String,
    pub(super) paths: [u16; 3],
    world: Arc<Mutex<World>>,
    sink: Sink,
    hook: u16,
    folder: PathBuf,
}

impl Rig {
    pub(super) fn new(name: &str, settings: fn(u16) -> String) -> Self {
        let (world, [hook]) = (Arc::default(), free_ports());
        let etcd = Etcd::start(1);
        Self {
            daemons: BTreeMap::new(),
            endpoint: etcd.endpoints().remove(0),
            etcd,
            settings,
            quorum: "{}",
            format: String::new(),
            paths: [0, 1, 2].map(|path| serve(path, Arc::clone(&world))),
            world,
            sink: Sink::start(hook),
            hook,
            folder: empty_folder(name),
        }
    }

    pub(super) fn world(&self) -> MutexGuard<'_, World> {
        self.world.lock().unwrap()
    }

    /// Starts the daemon `d{n}` in the zone `z{n}`.
    pub(super) fn start(&mut self, n: usize) {
        let Self { endpoint, quorum, hook, format, .. } = &*self;
        let config = format!(
            "{QUIET}{UNTHROTTLED}node_name: d{n}
cluster:
  etcd: {{ endpoints: ['{endpoint}'] }}
  zone: z{n}
  lease: {LEASE:?}
  quorum: {quorum}
  shared_services: [web]
damping: {{ enabled: false }}
alertmanagers: ['http://127.0.0.1:{hook}']
webhooks: [{{ url: 'http://127.0.0.1:{hook}/changes', {format} }}]
{}",
            (self.settings)(self.paths[n])
        );
        let folder = self.folder.join(format!("d{n}"));
        std::fs::create_dir_all(&folder).unwrap();
        self.daemons.insert(n, Launcher::new().files_in(&folder, &config).unwrap().ready());
    }

    pub(super) fn data_dir(&self, n: usize) -> PathBuf {
        self.folder.join(format!("d{n}/data"))
    }

    pub(super) fn any(&self) -> &Daemon {
        self.daemons.values().next().unwrap()
    }

    /// The sum of all series of all daemons that begin like this.
    pub(super) fn sum(&self, start: &str) -> u64 {
        self.daemons.values().map(|daemon| sum(daemon, start)).sum()
    }

    /// Waits until the daemons have divided this many checks, and written their statuses.
    pub(super) fn settle(&self, checks: u64) {
        let shares = self.shares();
        wait_for("the checks are divided", SOON, || {
            let slots: Vec<_> =
                self.daemons.values().map(|it| sum(it, "rollcall_shared_slots")).collect();
            let counts =
                ["rollcall_shared_checks", "rollcall_shared_unwritten"].map(|it| self.sum(it));
            let judged = self.daemons.values().map(|daemon| {
                daemon.get("/metrics").text().matches("\nrollcall_target_healthy{").count() as u64
            });
            let state = (counts, judged.sum::<u64>());
            if slots == shares && state == ([checks, 0], checks) {
                Ok(())
            } else {
                Err(format!("{slots:?} {state:?}"))
            }
        });
    }

    /// How many slots each daemon is to own. They move in batches, so nearly as many is not the end.
    fn shares(&self) -> Vec<u64> {
        let seeds: Vec<_> =
            self.daemons.keys().map(|n| hash::check(&format!("d{n}"), "")).collect();
        let mut shares = vec![0; seeds.len()];
        for slot in 0..4096 {
            let score = |n: &usize| hash::mix(seeds[*n] ^ hash::mix(slot));
            shares[(0..seeds.len()).max_by_key(score).unwrap()] += 1;
        }
        let fair = 4096 / seeds.len() as u64;
        assert!(shares.iter().all(|share: &u64| share.abs_diff(fair) < fair / 8), "{shares:?}");
        shares
    }

    /// The daemon that probes an instance.
    pub(super) fn owner(&self, id: &str) -> usize {
        let label = format!("target=\"{id}\"");
        let owners =
            self.daemons.iter().filter(|(_, it)| it.get("/metrics").text().contains(&label));
        let owners: Vec<_> = owners.map(|(n, _)| *n).collect();
        assert_eq!(owners.len(), 1, "{id} is probed by {owners:?}");
        owners[0]
    }

    /// The instances of a service that are not published as passing.
    pub(super) fn failing(&self, service: &str) -> Vec<String> {
        let checks = self.any().json(&format!("/v1/health/checks/{service}?stale"));
        let failing =
            checks.as_array().unwrap().iter().filter(|check| check["Status"] != "passing");
        failing.map(|check| check["ServiceID"].as_str().unwrap().to_owned()).collect()
    }

    /// Waits until `found` gives these lines.
    pub(super) fn expect(&self, found: impl Fn(&Self) -> Vec<String>, wanted: &[&str]) {
        wait_for(&format!("{wanted:?}"), SOON, || match found(self) {
            found if found == wanted => Ok(()),
            found => Err(format!("{found:?}")),
        });
    }

    /// What the webhook has got.
    pub(super) fn posts(&self) -> Vec<Value> {
        self.sink.posts("changes")
    }

    /// The same as `instance to`.
    pub(super) fn changes(&self) -> Vec<String> {
        let line =
            |it: &Value| format!("{} {}", short(&it["instance"]), it["to"].as_str().unwrap());
        self.posts().iter().map(line).collect()
    }

    /// The notifications that an Alertmanager would make of what it has got: `+target` or `-target`.
    pub(super) fn alerts(&self) -> Vec<String> {
        let (mut firing, mut lines) = (BTreeSet::new(), Vec::new());
        for alert in self.sink.posts("alerts").iter().flat_map(|body| body.as_array().unwrap()) {
            let end = alert["endsAt"].as_str().unwrap().parse::<jiff::Timestamp>().unwrap();
            // One that fires is valid for four minutes or more, which no test lasts.
            let fires = end > jiff::Timestamp::now();
            let (labels, target) = (alert["labels"].to_string(), short(&alert["labels"]["target"]));
            if fires && firing.insert(labels.clone()) {
                lines.push(format!("+{target}"));
            } else if !fires && firing.remove(&labels) {
                lines.push(format!("-{target}"));
            }
        }
        lines
    }

    /// Registers an external instance with a check; returns the status and text of the answer.
    pub(super) fn register(&self, service: &str, id: &str, definition: &Value) -> (u16, String) {
        let body = json!({
            "Node": "ext", "Address": "127.0.0.1", "NodeMeta": { "external-node": "true" },
            "Service": { "ID": id, "Service": service },
            "Check": { "CheckID": id, "Name": "http", "ServiceID": id, "Definition": definition },
        });
        let answer = self.any().send("PUT", "/v1/catalog/register", &body.to_string());
        (answer.status, answer.text())
    }
}

/// An id without its node; `*` for none.
fn short(id: &Value) -> &str {
    id.as_str().and_then(|id| id.rsplit('/').next()).unwrap_or("*")
}

pub(super) fn sum(daemon: &Daemon, start: &str) -> u64 {
    let text = daemon.get("/metrics").text();
    let lines = text.lines().filter(|line| line.starts_with(start));
    lines.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum()
}

/// Serves `/{target}` on a path. Returns its port.
fn serve(path: usize, world: Arc<Mutex<World>>) -> u16 {
    let answer = move |mut stream: &TcpStream| -> io::Result<()> {
        let head = BufReader::new(stream).lines().map_while(Result::ok);
        let head: Vec<_> = head.take_while(|line| !line.is_empty()).collect();
        let Some(target) = head.first().and_then(|line| line.split([' ', '/']).nth(2)) else {
            return Ok(());
        };
        let mut world = world.lock().unwrap();
        world.probes.push((Instant::now(), path, target.to_owned()));
        if world.cut.contains(&path) {
            return Ok(());
        }
        let code = if world.down.contains(target) { 500 } else { 200 };
        stream.write_all(
            format!("HTTP/1.1 {code} X\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
                .as_bytes(),
        )
    };
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let answer = answer.clone();
            thread::spawn(move || answer(&stream));
        }
    });
    port
}

/// What writes of statuses pass in a relay. Other requests go on until one is held, so that a daemon
/// keeps its lease while a test waits for that.
#[derive(Debug, Default)]
pub(super) struct Gate {
    /// Its writer holds them back.
    pub(super) lock: RwLock<()>,
    arrived: AtomicUsize,
}

impl Gate {
    pub(super) fn arrived(&self) -> usize {
        self.arrived.load(SeqCst)
    }

    fn pass(&self, bytes: &[u8]) {
        if String::from_utf8_lossy(bytes).contains("/shared/writes/") {
            self.arrived.fetch_add(1, SeqCst);
            drop(self.lock.read());
        }
    }
}

/// Relays connections to a URL, and returns its own.
pub(super) fn relay(to: &str) -> (String, Arc<Gate>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (url, gate) =
        (format!("http://{}", listener.local_addr().unwrap()), Arc::<Gate>::default());
    let (to, shared) = (to.trim_start_matches("http://").to_owned(), Arc::clone(&gate));
    thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            let Ok(mut server) = TcpStream::connect(&to) else { continue };
            let (mut from, mut back) = (server.try_clone().unwrap(), client.try_clone().unwrap());
            thread::spawn(move || io::copy(&mut from, &mut back));
            let gate = Arc::clone(&shared);
            thread::spawn(move || -> io::Result<()> {
                let mut buffer = [0; 16_384];
                while let length @ 1.. = client.read(&mut buffer)? {
                    gate.pass(&buffer[..length]);
                    server.write_all(&buffer[..length])?;
                }
                server.shutdown(std::net::Shutdown::Both)
            });
        }
    });
    (url, gate)
}
