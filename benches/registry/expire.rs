//! TTL checks that expire in real time.
//!
//! A virtual machine is stopped now and then, which delays everything on it. A bare timer on each
//! processor tells how long.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use futures_util::future::try_join_all;
use jiff::Timestamp;
use rustix::{process::setpriority_process, thread::CpuSet};
use tokio::time::{Instant, sleep};

use crate::{
    Failure, Plan, Report, registration,
    server::Server,
    support::{
        daemon::{BINARY, temporary_folder},
        http::{AsyncClient, Request},
    },
};

/// Few, so that the response comes soon after the time to live has started.
const CONNECTIONS: u32 = 8;

const TTL: Duration = Duration::from_secs(30);

const SETTINGS: &str = "event_history: 200000\nguard: { enabled: false }\n";

/// Events per request.
const PAGE: usize = 10_000;

/// Wall-clock time in milliseconds.
type Millis = f64;

#[expect(clippy::cast_precision_loss, reason = "this many nanoseconds need no more")]
fn millis(at: Timestamp) -> Millis {
    at.as_nanosecond() as f64 / 1e6
}

/// Registers the checks and reads when each of them has expired.
pub(crate) async fn expire(plan: Plan, report: &mut Report) -> Result<(), Failure> {
    let folder = temporary_folder()?;
    let rollcall = Server::build(BINARY, SETTINGS, folder.path())?;
    let timers = Timers::start()?;
    let answered = start(&rollcall, plan.instances).await?;
    sleep(TTL + Duration::from_secs(1)).await;
    let stopped = timers.end()?;
    let expired = expired(&rollcall, plan.instances).await?;
    let due = answered.into_iter().map(|answered| answered + TTL.as_secs_f64() * 1e3);
    let mut late: Vec<_> =
        expired.into_iter().zip(due).map(|(expired, due)| (expired - due).max(0.0)).collect();
    late.sort_by(f64::total_cmp);
    let name = format!("{} TTL checks, expired late", plan.instances);
    report.add(&format!("{name}: p99"), "ms", late[late.len() * 99 / 100]);
    report.add(&format!("{name}: latest"), "ms", late[late.len() - 1]);
    report.add("longest delay of a bare timer", "ms", stopped);
    Ok(())
}

/// Registers the checks. Returns when each request was answered.
async fn start(rollcall: &Server, instances: u32) -> Result<Vec<Millis>, Failure> {
    let check = format!(",\"Check\":{{\"TTL\":\"{}s\",\"Status\":\"passing\"}}", TTL.as_secs());
    let writer = async |connection: u32| {
        let mut client = AsyncClient::connect(rollcall.address).await?;
        let mut answered = Vec::new();
        for number in (connection..instances).step_by(CONNECTIONS as usize) {
            let (name, id) = (format!("ttl-{}", number / 100), number.to_string());
            client.send_ok(&registration(&name, &id, number, &check)).await?;
            answered.push((number, millis(Timestamp::now())));
        }
        Ok::<_, Failure>(answered)
    };
    let mut all = try_join_all((0..CONNECTIONS).map(writer)).await?.concat();
    all.sort_by_key(|(number, _)| *number);
    Ok(all.into_iter().map(|(_, answered)| answered).collect())
}

/// When each check expired.
async fn expired(rollcall: &Server, instances: u32) -> Result<Vec<Millis>, Failure> {
    let mut client = AsyncClient::connect(rollcall.address).await?;
    let mut expired = vec![None; instances as usize];
    let mut after = 0;
    loop {
        let path = format!("/v1/rollcall/events?after={after}&limit={PAGE}");
        let answer = client.send_ok(&Request::get(&path).encode()).await?;
        let events: Vec<serde_json::Value> = serde_json::from_slice(&answer.body)?;
        let Some(last) = events.last() else { break };
        after = last["sequence"].as_u64().ok_or("no sequence")?;
        for event in events.iter().filter(|event| event["to"] == "critical") {
            let number: usize = event["instance"].as_str().ok_or("no instance")?.parse()?;
            let at: Timestamp = event["at"].as_str().ok_or("no time")?.parse()?;
            expired[number] = Some(millis(at));
        }
    }
    expired.into_iter().map(|at| at.ok_or_else(|| "a check has not expired".into())).collect()
}

/// Bare timers, one on each processor.
struct Timers {
    end: Arc<AtomicBool>,
    threads: Vec<JoinHandle<Result<Duration, io::Error>>>,
}

impl Timers {
    fn start() -> Result<Self, Failure> {
        let end = Arc::new(AtomicBool::new(false));
        let threads = (0..thread::available_parallelism()?.get()).map(|processor| {
            let end = Arc::clone(&end);
            thread::spawn(move || delay(processor, &end))
        });
        Ok(Self { threads: threads.collect(), end })
    }

    /// The longest delay of any of them.
    fn end(self) -> Result<Millis, Failure> {
        self.end.store(true, Relaxed);
        let mut longest = Duration::ZERO;
        for thread in self.threads {
            longest = longest.max(thread.join().map_err(|_| "a timer has failed")??);
        }
        Ok(longest.as_secs_f64() * 1e3)
    }
}

/// Sleeps for a millisecond at a time, and returns the longest delay.
fn delay(processor: usize, end: &AtomicBool) -> io::Result<Duration> {
    const NAP: Duration = Duration::from_millis(1);
    let mut only = CpuSet::new();
    only.set(processor);
    rustix::thread::sched_setaffinity(None, &only)?;
    // Ahead of everything else, so that only the machine can delay it.
    setpriority_process(None, -20)?;
    let mut longest = Duration::ZERO;
    while !end.load(Relaxed) {
        let began = Instant::now();
        thread::sleep(NAP);
        longest = longest.max(began.elapsed().saturating_sub(NAP));
    }
    Ok(longest)
}
