//! The throughput and resource usage of the durable registry: registrations compared with etcd's
//! puts, a restart with 100,000 instances, reads, and changes that wake many watchers.
//!
//! ```text
//! cargo bench --bench registry [-- [--quick] [--only write,share,restart,read,wake,expire]]
//! cargo bench --bench registry -- --against PATH    # registrations compared with another build
//! ```
//!
//! It prints a table, and writes `target/bench/registry.json`. The load comes from this
//! process, over persistent connections. It shares the machine with the server, so throughput
//! is what both achieve together; the server's own cost is its CPU time.
//!
//! - `write`: 64 connections with one request in flight each. Registrations of a service with and
//!   without a check (`PUT /v1/agent/service/register`), and puts of the same bytes into etcd, over
//!   HTTP and JSON (`POST /v3/kv/put`) and over gRPC; on the same disk, in turns. Servers and load
//!   have processors of their own; with `share`, which has to be asked for, they share all.
//! - `restart`: 100,000 instances of 1,000 services with an HTTP check each, every 20 seconds; killed
//!   and restarted. This process answers the probes. Memory is read before and after each check has
//!   been probed twice.
//! - `memory`, which has to be asked for: the memory of a million such instances.
//! - `read`: `GET /v1/health/service/NAME?passing` with 100 instances, from 64 connections; as plain
//!   text, and compressed, as Go's HTTP client and Python's `requests` ask for unless told otherwise.
//! - `wake`: blocking queries on one service, and one change to it. Times start when the change is
//!   sent, so they include its own acknowledgement.
//! - `expire`: 100,000 TTL checks, each without a heartbeat for 30 seconds. Needs `CAP_SYS_NICE`.

#![warn(clippy::cognitive_complexity)]

#[path = "../common/lib.rs"]
mod common;
mod etcd;
mod expire;
mod memory;
mod server;
#[path = "../../tests/support/lib.rs"]
mod support;
mod write;

use std::{fs, net::Ipv4Addr, time::Duration};

use futures_util::future::try_join_all;
use tokio::{
    runtime,
    time::{Instant, sleep},
};

use self::{
    common::{Failure, report::Report, wants},
    server::{POLL, Server},
    support::{
        daemon::{BINARY, temporary_folder},
        http::{AsyncClient, Coding, Request},
        process::raise_file_limit,
        responder::counting::Counting,
    },
};

const CONNECTIONS: u32 = 64;

/// How much to measure.
#[derive(Debug, Clone, Copy)]
struct Plan {
    rounds: usize,
    window: Duration,
    instances: u32,
    watchers: u32,
}

fn main() -> Result<(), Failure> {
    let quick = common::has_flag("--quick");
    let is_named = |part| common::option("--only").is_some() && wants(part);
    let plan = Plan {
        rounds: if quick { 1 } else { 3 },
        window: Duration::from_secs(if quick { 2 } else { 5 }),
        instances: if quick { 20_000 } else { 100_000 },
        watchers: if quick { 2000 } else { 10_000 },
    };
    raise_file_limit();
    let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let mut report = Report::default();
        if let Some(other) = common::option("--against") {
            write::builds(plan, &other, &mut report)?;
            return report.finish("registry");
        }
        if is_named("memory") {
            memory::run(10 * plan.instances).await?.finish("registered")?;
        }
        if wants("write") {
            write::write(plan, &mut report).await?;
        }
        if is_named("share") {
            write::share(plan, &mut report).await?;
        }
        if wants("restart") {
            restart(plan, &mut report).await?;
        }
        if wants("read") {
            read(plan, &mut report).await?;
        }
        if wants("wake") {
            for coding in [Coding::Plain, Coding::Gzip] {
                wake(plan.watchers, 10, coding, &mut report).await?;
                for instances in [10, 100] {
                    wake(plan.watchers.min(2000), instances, coding, &mut report).await?;
                }
            }
        }
        if wants("expire") {
            expire::expire(plan, &mut report).await?;
        }
        report.finish("registry")
    })
}

fn service(name: &str, id: &str, number: u32, check: &str) -> String {
    let (a, b) = (number / 250 % 250, number % 250);
    format!(
        "{{\"ID\":\"{id}\",\"Name\":\"{name}\",\"Address\":\"127.1.{a}.{b}\",\"Port\":8080,\
         \"Tags\":[\"primary\",\"v1\"],\"Meta\":{{\"version\":\"1.2.3\",\"zone\":\"a\"}}{check}}}"
    )
}

fn registration(name: &str, id: &str, number: u32, check: &str) -> Vec<u8> {
    Request::new("PUT", "/v1/agent/service/register")
        .body(&service(name, id, number, check))
        .encode()
}

const TTL: &str = ",\"Check\":{\"TTL\":\"24h\",\"Status\":\"passing\"}";

/// An HTTP check.
fn probed(number: u32, port: u16, interval: &str) -> String {
    let (a, b) = (number / 250 % 250, number % 250);
    format!(
        ",\"Check\":{{\"HTTP\":\"http://127.1.{a}.{b}:{port}/health\",\"Interval\":\"{interval}\",\
         \"Timeout\":\"1s\",\"Status\":\"passing\"}}"
    )
}

#[expect(clippy::cast_precision_loss, reason = "figures for people")]
fn a_second(count: u64, time: Duration) -> f64 {
    count as f64 / time.as_secs_f64()
}

#[expect(clippy::cast_precision_loss, reason = "figures for people")]
fn each(time: Duration, count: u64) -> f64 {
    time.as_secs_f64() * 1e6 / count as f64
}

/// The results of a window of load.
struct Load {
    rate: f64,
    /// CPU time of the server, in microseconds per request.
    cpu: f64,
}

/// Runs all clients and adds up their requests.
async fn load<F>(server: &Server, all: impl Iterator<Item = F>) -> Result<Load, Failure>
where
    F: Future<Output = Result<u64, Failure>>,
{
    let (before, began) = (server.cpu()?, Instant::now());
    let count = try_join_all(all).await?.into_iter().sum();
    let cpu = server.cpu()?.saturating_sub(before);
    Ok(Load { rate: a_second(count, began.elapsed()), cpu: each(cpu, count) })
}

async fn restart(plan: Plan, report: &mut Report) -> Result<(), Failure> {
    let folder = temporary_folder()?;
    let target = Counting::start()?;
    let rollcall = Server::rollcall(folder.path())?;
    let empty = rollcall.resident()?;
    #[expect(clippy::cast_precision_loss, reason = "figures for people")]
    let each =
        |resident: u64| resident.saturating_sub(empty) as f64 / f64::from(plan.instances) / 1024.0;
    report.add("resident, nothing registered", "MiB", mebibytes(empty));
    fill(&rollcall, plan.instances, target.port(), "20s").await?;
    // Gives the server time to free memory that it only needed for the registrations.
    sleep(Duration::from_secs(2)).await;
    let name = "resident an instance with its check, registered";
    report.add(name, "KiB", each(rollcall.resident()?));
    probe_twice(&target, plan.instances).await?;
    report.add("the same, probed", "KiB", each(rollcall.resident()?));
    drop(rollcall);
    report.add("log and snapshots", "MiB", mebibytes(size_of_files(&folder.path().join("data"))?));
    for _ in 0..plan.rounds {
        let began = Instant::now();
        let mut daemon = server::listening(BINARY, "", folder.path())?;
        let body = daemon.wait_for_ok("/v1/health/service/svc-9", POLL)?.body;
        let took = || began.elapsed().as_secs_f64() * 1e3;
        report.add("restarted after a kill, to serving the registry", "ms", took());
        let shown = body.windows(10).filter(|text| *text == b"\"svc-9-99\"");
        if shown.count() == 0 {
            return Err("an instance is missing".into());
        }
        let mut client = AsyncClient::connect(daemon.http).await?;
        client.send_ok(&registration("another", "another", 0, TTL)).await?;
        report.add("the same, to a registration", "ms", took());
        client
            .send_ok(&Request::new("PUT", "/v1/agent/check/pass/service:another").encode())
            .await?;
        report.add("the same, to a heartbeat", "ms", took());
        daemon.wait_for_ok("/-/ready", POLL)?;
        report.add("the same, to ready with all instances probed", "ms", took());
        let rollcall = Server::from(daemon);
        sleep(Duration::from_secs(2)).await;
        let name = "resident an instance with its check, after a restart";
        report.add(name, "KiB", each(rollcall.resident()?));
        probe_twice(&target, plan.instances).await?;
        report.add("the same, probed again", "KiB", each(rollcall.resident()?));
    }
    Ok(())
}

/// Waits until the checks have been probed twice on average.
async fn probe_twice(target: &Counting, instances: u32) -> Result<(), Failure> {
    let (wanted, began) = (target.requests() + 2 * u64::from(instances), Instant::now());
    while target.requests() < wanted {
        if began.elapsed() > Duration::from_secs(180) {
            return Err("the checks are not probed".into());
        }
        sleep(Duration::from_millis(100)).await;
    }
    Ok(())
}

/// Registers `instances` instances, a hundred per service.
async fn fill(rollcall: &Server, instances: u32, port: u16, interval: &str) -> Result<(), Failure> {
    let writer = async |connection: u32| {
        let mut client = AsyncClient::connect(rollcall.address).await?;
        for number in (0..instances).filter(|number| number % CONNECTIONS == connection) {
            let name = format!("svc-{}", number / 100);
            let id = format!("{name}-{}", number % 100);
            let check = probed(number, port, interval);
            client.send_ok(&registration(&name, &id, number, &check)).await?;
        }
        Ok::<(), Failure>(())
    };
    try_join_all((0..CONNECTIONS).map(writer)).await?;
    Ok(())
}

#[expect(clippy::cast_precision_loss, reason = "figures for people")]
fn mebibytes(bytes: u64) -> f64 {
    bytes as f64 / f64::from(1 << 20)
}

fn size_of_files(folder: &std::path::Path) -> Result<u64, Failure> {
    let mut size = 0;
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let held = entry.metadata()?;
        size += if held.is_dir() { size_of_files(&entry.path())? } else { held.len() };
    }
    Ok(size)
}

async fn read(plan: Plan, report: &mut Report) -> Result<(), Failure> {
    let folder = temporary_folder()?;
    let rollcall = Server::rollcall(folder.path())?;
    register(&rollcall, 100).await?;
    for (coding, how) in [(Coding::Plain, "plain"), (Coding::Gzip, "gzip")] {
        let asked = Request::get("/v1/health/service/watched?passing").accept(coding).encode();
        let mut client = AsyncClient::connect(rollcall.address).await?;
        client.send_ok(&asked).await?;
        let bytes = client.send_ok(&asked).await?.body.len();
        for _ in 0..plan.rounds {
            let until = Instant::now() + plan.window;
            let reader = async |_| {
                let mut client = AsyncClient::connect(rollcall.address).await?;
                let mut count = 0;
                while Instant::now() < until {
                    let skimmed = client.send_discarding(&asked).await?;
                    if skimmed != bytes {
                        return Err(format!("{skimmed} bytes, not {bytes}").into());
                    }
                    count += 1;
                }
                Ok::<u64, Failure>(count)
            };
            let load = load(&rollcall, (0..CONNECTIONS).map(reader)).await?;
            report.add(&format!("health reads of 100 instances, {how}"), "/s", load.rate);
            report.add(&format!("server CPU a health read, {how}"), "us", load.cpu);
        }
        let name = format!("bytes of a health read, {how}");
        report.add(&name, "KiB", mebibytes(bytes as u64) * 1024.0);
    }
    Ok(())
}

/// Registers instances of the watched service.
async fn register(rollcall: &Server, instances: u32) -> Result<(), Failure> {
    let mut client = AsyncClient::connect(rollcall.address).await?;
    for number in 0..instances {
        let id = format!("watched-{number}");
        client.send_ok(&registration("watched", &id, number, TTL)).await?;
    }
    Ok(())
}

/// Makes one change to a service with `instances` instances and `watchers` watchers.
async fn wake(
    watchers: u32,
    instances: u32,
    coding: Coding,
    report: &mut Report,
) -> Result<(), Failure> {
    let folder = temporary_folder()?;
    let rollcall = Server::rollcall(folder.path())?;
    register(&rollcall, instances).await?;
    let path = "/v1/health/service/watched?passing";
    // Like any watcher, each reads the present state first.
    let (mut clients, mut index) = (Vec::new(), 0);
    for watcher in 0..watchers {
        // A thousand on each of some machines.
        let source = (u32::from(Ipv4Addr::LOCALHOST) + watcher / 1000).into();
        let mut client = AsyncClient::connect_from(source, rollcall.address).await?;
        let now = client.send_ok(&Request::get(path).accept(coding).encode()).await?.index;
        index = now.ok_or("no index")?;
        clients.push(client);
    }
    let mut client = AsyncClient::connect(rollcall.address).await?;
    let blocking = Request::get(&format!("{path}&index={index}&wait=5m")).accept(coding).encode();
    let blocking = &blocking;
    let watch = |mut client: AsyncClient| async move {
        let answer = client.send_ok(blocking).await?;
        match answer.index {
            Some(now) if now > index => {
                let woken = Instant::now();
                // Watchers keep their connections; closing them here would be part of the load.
                Ok::<_, Failure>((woken, client))
            }
            now => Err(format!("woken at {now:?} from {index}").into()),
        }
    };
    let change = async {
        // By then all queries are waiting and the server is idle.
        sleep(Duration::from_secs(2)).await;
        let before = rollcall.cpu()?;
        let body = service("watched", "watched-0", 0, TTL).replace("1.2.3", "1.2.4");
        let changed = Request::new("PUT", "/v1/agent/service/register").body(&body).encode();
        let sent = Instant::now();
        client.send_ok(&changed).await?;
        Ok::<_, Failure>((sent, before))
    };
    let woken = try_join_all(clients.into_iter().map(watch));
    let (woken, (sent, before)) = tokio::try_join!(woken, change)?;
    let cpu = rollcall.cpu()?.saturating_sub(before);
    let mut waits: Vec<f64> = woken
        .iter()
        .map(|(woken, _)| woken.saturating_duration_since(sent).as_secs_f64() * 1e3)
        .collect();
    waits.sort_by(f64::total_cmp);
    let at = |share: usize| waits[(waits.len() * share / 100).min(waits.len() - 1)];
    let name = format!("{watchers} watchers, {instances} instances, {coding:?}").to_lowercase();
    report.add(&format!("{name}: p50"), "ms", at(50));
    report.add(&format!("{name}: p99"), "ms", at(99));
    report.add(&format!("{name}: server CPU each"), "us", each(cpu, u64::from(watchers)));
    Ok(())
}
