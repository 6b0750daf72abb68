//! Durable writes: registrations, and puts of the same bytes into etcd.
//!
//! All servers run at the same time, and take turns at being written to in short slices. What else
//! happens on the machine thus affects all of them alike, and their ratios vary less than their rates.
//!
//! Either the servers have one processor to themselves and the load has the others, as if it came from
//! another machine; or both share all of them, so that a server also waits for its own clients.

use std::{
    sync::atomic::{AtomicUsize, Ordering::Relaxed},
    thread,
    time::Duration,
};

use bytes::Bytes;
use futures_util::future::try_join_all;
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use tokio::{runtime, time::Instant};

use crate::{
    CONNECTIONS, Failure, Plan, Report, TTL, a_second, each,
    etcd::{self, Connection},
    registration,
    server::Server,
    service,
    support::{
        daemon::{BINARY, temporary_folder},
        http::{AsyncClient, Request},
    },
};

/// How long one server is written to at a time.
const SLICE: Duration = Duration::from_millis(250);

/// More requests than one connection can make in a second.
const MOST_A_SECOND: usize = 2000;

/// A server and what is written to it.
struct Arm {
    server: Server,
    protocol: Protocol,
    /// The requests of each connection, made in advance so that they take no CPU time during the
    /// measurement, and how many of them have been sent.
    requests: Vec<(Vec<Bytes>, AtomicUsize)>,
    total: Total,
    /// The server's data; deleted last.
    _folder: tempfile::TempDir,
}

#[derive(Clone, Copy)]
enum Protocol {
    Http,
    Grpc,
}

#[derive(Default)]
struct Total {
    count: u64,
    time: Duration,
    cpu: Duration,
}

/// The processors of the servers and of the load.
struct Cpus {
    servers: CpuSet,
    clients: CpuSet,
}

/// Writes with the load on processors of its own.
pub(crate) async fn write(plan: Plan, report: &mut Report) -> Result<(), Failure> {
    let all = sched_getaffinity(None)?;
    let (mut servers, mut clients) = (CpuSet::new(), all);
    let first = (0..CpuSet::MAX_CPU).find(|cpu| all.is_set(*cpu)).unwrap_or(0);
    servers.set(first);
    clients.unset(first);
    if clients.count() == 0 {
        return Err("the load needs a processor of its own".into());
    }
    compare(plan, Cpus { servers, clients }, report).await?;
    Ok(sched_setaffinity(None, &all)?)
}

/// Writes with servers and load on all processors.
pub(crate) async fn share(plan: Plan, report: &mut Report) -> Result<(), Failure> {
    let all = sched_getaffinity(None)?;
    compare(plan, Cpus { servers: all, clients: all }, report).await
}

/// Compares registrations with those of another build, given by its path. All are written to in
/// turns, so even small differences show.
pub(crate) fn builds(plan: Plan, other: &str, report: &mut Report) -> Result<(), Failure> {
    for _ in 0..plan.rounds {
        let mut arms = [
            Arm::registrations(plan.window, BINARY, "")?,
            Arm::registrations(plan.window, other, "")?,
            Arm::registrations(plan.window, BINARY, TTL)?,
            Arm::registrations(plan.window, other, TTL)?,
        ];
        take_turns(plan.window, &mut arms)?;
        let [ours, others, checked, others_checked] = arms.map(|arm| arm.total);
        report.add("registrations / those of the other build", "x", ours.rate() / others.rate());
        report.add("server CPU, a registration", "us", ours.cpu());
        report.add("server CPU / that of the other build", "x", ours.cpu() / others.cpu());
        let ratio = checked.rate() / others_checked.rate();
        report.add("registrations with a check / those of the other build", "x", ratio);
        report.add("server CPU, a registration with a check", "us", checked.cpu());
        let ratio = checked.cpu() / others_checked.cpu();
        report.add("server CPU with a check / that of the other build", "x", ratio);
    }
    Ok(())
}

/// Writes to each server for a slice at a time, until each has had this long.
fn take_turns(window: Duration, arms: &mut [Arm]) -> Result<(), Failure> {
    let slices = usize::try_from(window.as_millis() / SLICE.as_millis())?;
    for first in 0..slices {
        for n in 0..arms.len() {
            let next = (first + n) % arms.len();
            arms[next].run()?;
        }
    }
    Ok(())
}

/// Threads and processes inherit the processors of the thread that starts them.
async fn compare(
    plan: Plan,
    Cpus { servers, clients }: Cpus,
    report: &mut Report,
) -> Result<(), Failure> {
    for _ in 0..plan.rounds {
        sched_setaffinity(None, &servers)?;
        let mut arms = [
            Arm::registrations(plan.window, BINARY, "")?,
            Arm::registrations(plan.window, BINARY, TTL)?,
            Arm::puts(plan.window, Protocol::Http).await?,
            Arm::puts(plan.window, Protocol::Grpc).await?,
        ];
        sched_setaffinity(None, &clients)?;
        take_turns(plan.window, &mut arms)?;
        let [bare, checked, http, grpc] = arms.map(|arm| arm.total);
        report.add("registrations, 64 connections", "/s", bare.rate());
        report.add("registrations with a check", "/s", checked.rate());
        report.add("etcd puts of the same bytes by HTTP", "/s", http.rate());
        report.add("etcd puts of the same bytes by gRPC", "/s", grpc.rate());
        report.add("registrations / etcd puts by HTTP", "x", bare.rate() / http.rate());
        report.add("registrations / etcd puts by gRPC", "x", bare.rate() / grpc.rate());
        let ratio = checked.rate() / http.rate();
        report.add("registrations with a check / etcd puts by HTTP", "x", ratio);
        report.add("server CPU, a registration", "us", bare.cpu());
        report.add("server CPU, a registration with a check", "us", checked.cpu());
        report.add("server CPU, a put into etcd by HTTP", "us", http.cpu());
        report.add("server CPU, a put into etcd by gRPC", "us", grpc.cpu());
    }
    Ok(())
}

impl Total {
    fn rate(&self) -> f64 {
        a_second(self.count, self.time)
    }

    fn cpu(&self) -> f64 {
        each(self.cpu, self.count)
    }
}

impl Arm {
    /// New instances in rollcall, or in another build of it.
    fn registrations(window: Duration, binary: &str, check: &str) -> Result<Self, Failure> {
        let folder = temporary_folder()?;
        let server = Server::build(binary, "", folder.path())?;
        let make = |connection: u32, number: u32| {
            let (name, id) = names(connection, number);
            registration(&name, &id, number, check).into()
        };
        Self::new(folder, server, window, Protocol::Http, make)
    }

    /// The same bytes under new keys in etcd.
    async fn puts(window: Duration, protocol: Protocol) -> Result<Self, Failure> {
        let folder = temporary_folder()?;
        let server = Server::etcd(folder.path()).await?;
        let make = |connection: u32, number: u32| {
            let (name, id) = names(connection, number);
            let (key, value) = (format!("/services/{id}"), service(&name, &id, number, ""));
            match protocol {
                Protocol::Http => Request::new("POST", "/v3/kv/put")
                    .body(&etcd::json_put(&key, &value))
                    .encode()
                    .into(),
                Protocol::Grpc => etcd::put(&key, &value),
            }
        };
        Self::new(folder, server, window, protocol, make)
    }

    fn new(
        folder: tempfile::TempDir,
        server: Server,
        window: Duration,
        protocol: Protocol,
        make: impl Fn(u32, u32) -> Bytes,
    ) -> Result<Self, Failure> {
        let most = usize::try_from(window.as_secs())? * MOST_A_SECOND;
        let of = |connection| (0..).take(most).map(|number| make(connection, number)).collect();
        let requests = (0..CONNECTIONS).map(|connection| (of(connection), AtomicUsize::new(0)));
        let (requests, total) = (requests.collect(), Total::default());
        Ok(Self { server, protocol, requests, total, _folder: folder })
    }

    /// Writes for one slice, as fast as each connection gets its responses. The clients are divided
    /// among as many threads as there are processors: a fast server would wait for a single one.
    fn run(&mut self) -> Result<(), Failure> {
        let (cpu, began) = (self.server.cpu()?, Instant::now());
        let threads = thread::available_parallelism()?.get();
        let this = &*self;
        let some = |first: usize| {
            let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
            let clients = (first..this.requests.len()).step_by(threads);
            let clients = clients.map(|connection| this.client(connection, began + SLICE));
            Ok::<u64, Failure>(runtime.block_on(try_join_all(clients))?.into_iter().sum())
        };
        let count: u64 = thread::scope(|scope| {
            let running: Vec<_> =
                (0..threads).map(|first| scope.spawn(move || some(first))).collect();
            let ended = running.into_iter().map(|one| one.join().expect("no client panics"));
            ended.sum::<Result<u64, _>>()
        })?;
        self.total.count += count;
        self.total.time += began.elapsed();
        self.total.cpu += self.server.cpu()?.saturating_sub(cpu);
        Ok(())
    }

    /// Sends the requests of one connection that have not been sent yet, until this moment. Returns
    /// how many there were.
    async fn client(&self, connection: usize, until: Instant) -> Result<u64, Failure> {
        let (requests, sent) = &self.requests[connection];
        let left = requests[sent.load(Relaxed)..].iter();
        let mut count = 0;
        match self.protocol {
            Protocol::Http => {
                let mut client = AsyncClient::connect(self.server.address).await?;
                for request in left {
                    client.send_ok(request).await?;
                    count += 1;
                    if Instant::now() >= until {
                        break;
                    }
                }
            }
            Protocol::Grpc => {
                let mut client = Connection::connect(self.server.address).await?;
                for request in left {
                    client.put(request.clone()).await?;
                    count += 1;
                    if Instant::now() >= until {
                        break;
                    }
                }
            }
        }
        if Instant::now() < until {
            return Err("there were not enough requests for so fast a server".into());
        }
        sent.fetch_add(usize::try_from(count)?, Relaxed);
        Ok(count)
    }
}

/// The names of a service and of its instance.
fn names(connection: u32, number: u32) -> (String, String) {
    (format!("svc-{}", number / 2), format!("svc-{connection}-{number}"))
}
