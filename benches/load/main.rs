//! Checks that probes stay on time whatever else the daemon does: the real binary with many checks,
//! a responder with one loopback address per check, and two CPUs shared by all.
//!
//! ```text
//! cargo bench --profile fast --bench load [-- [--quick] [--only start,api,blackhole]]
//! ```
//!
//! Lateness is what the daemon itself reports over a window, `rollcall_scheduler_lag_seconds`,
//! interpolated within a histogram bucket. Each window ends with the scrape that reads it.
//!
//! - `start`: from the start of the process to the first probe, and from there until each of
//!   100,000 checks has been probed once, with an interval of 20 s.
//! - `api`: lateness with those checks when idle, during continuous scrapes, and while 100 clients
//!   query services without a pause.
//! - `blackhole`: 20,000 checks every 5 s with a timeout of 2 s; a firewall rule drops packets to
//!   30 % of them (iptables, so this needs root). Measures lateness, skipped runs, and how often
//!   the other targets are probed.

#![warn(clippy::cognitive_complexity)]

#[path = "../common/lib.rs"]
mod common;
mod config;
#[path = "../../tests/support/lib.rs"]
mod support;

use std::{
    io::{self, Write as _},
    net::SocketAddr,
    time::Duration,
};

use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};

use self::{
    common::{
        Failure,
        account::Account,
        figure, gauge, has_flag,
        report::{Goal, Report},
        wants,
    },
    support::{
        daemon::Daemon,
        firewall::Firewall,
        http::{AsyncClient, Coding, Request},
        process::raise_file_limit,
        responder::counting::{Counting, FIRST_NETWORK, address},
    },
};

const CLIENTS: usize = 100;

/// The network of the targets that are cut off.
const DARK: u8 = 80;

/// How much to measure.
#[derive(Debug, Clone, Copy)]
struct Plan {
    checks: usize,
    interval: Duration,
    window: Duration,
    few: usize,
}

const WHOLE: Plan = Plan {
    checks: 100_000,
    interval: Duration::from_secs(20),
    window: Duration::from_secs(10),
    few: 20_000,
};

const QUICK: Plan = Plan {
    checks: 20_000,
    interval: Duration::from_secs(5),
    window: Duration::from_secs(5),
    few: 5_000,
};

fn main() -> Result<(), Failure> {
    let plan = if has_flag("--quick") { QUICK } else { WHOLE };
    raise_file_limit();
    let mut report = Report::default();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    for _ in 0..common::rounds() {
        if wants("start") || wants("api") {
            runtime.block_on(many(plan, &mut report, wants("api")))?;
        }
        if wants("blackhole") {
            runtime.block_on(blackhole(plan, &mut report))?;
        }
    }
    report.finish("load")
}

/// Measures the start of a daemon with very many checks, and their lateness while the API is in
/// use.
async fn many(plan: Plan, report: &mut Report, with_api: bool) -> Result<(), Failure> {
    let responder = Counting::start()?;
    let addresses = (0..plan.checks).map(|n| address(FIRST_NETWORK, n));
    let config = config::checks(addresses, responder.port(), plan.interval);
    let started = Instant::now();
    let daemon = Daemon::temporary(&config)?;
    let first = responder.first(Duration::from_secs(60)).await?;
    let goal = Some(Goal::AtMost(1.0, 1.0));
    report.put("start: time to the first probe", "s", goal, (first - started).as_secs_f64());
    let all = responder.all(plan.checks, first + plan.interval * 3).await?;
    report.add(
        "start: from there until all are probed",
        "intervals",
        (all - first).div_duration_f64(plan.interval),
    );
    // Until the last results are published.
    sleep(Duration::from_secs(3)).await;
    let (resident, peak) = gauge::memory(daemon.process.pid())?;
    report.add("start: resident memory", "MB", figure(resident) / 1e6);
    report.aim(
        "start: peak / resident memory",
        Goal::AtMost(1.5, 1.5),
        figure(peak) / figure(resident),
    );
    if with_api { busy(&daemon, plan, report).await } else { Ok(()) }
}

/// Measures lateness while the API is idle, scraped, and queried by many clients.
async fn busy(daemon: &Daemon, plan: Plan, report: &mut Report) -> Result<(), Failure> {
    let quiet = account_during(daemon, sleep(plan.window)).await?;
    report.add("quiet: lateness p99", "ms", quiet.lateness(0.99));
    let mut skipped = quiet.skipped;
    for (name, accept) in [
        ("scraped", Some(Coding::Plain)),
        ("scraped with gzip", Some(Coding::Gzip)),
        ("100 clients", None),
    ] {
        let mut answers = 0;
        let work = async {
            answers = match accept {
                Some(accept) => scrape(daemon, plan, accept).await,
                None => hammer(daemon, plan).await,
            };
        };
        let account = account_during(daemon, work).await?;
        let rate = f64::from(answers) / plan.window.as_secs_f64();
        report.add(&format!("{name}: responses a second"), "", rate);
        let ratio = account.lateness(0.99) / quiet.lateness(0.99);
        report.aim(&format!("{name}: lateness p99 / quiet"), Goal::AtMost(2.0, 1.2), ratio);
        skipped += account.skipped;
    }
    report.add("runs skipped meanwhile", "", skipped);
    Ok(())
}

/// How the schedule was kept while `work` ran.
async fn account_during(
    daemon: &Daemon,
    work: impl Future<Output = ()>,
) -> Result<Account, Failure> {
    let read = async || {
        let metrics = AsyncClient::fetch(daemon.http, Request::get("/metrics")).await?;
        Account::of(str::from_utf8(&metrics.body)?)
    };
    let before = read().await?;
    work.await;
    Ok(read().await?.since(&before))
}

/// Scrapes without a pause. Returns the number of responses.
async fn scrape(daemon: &Daemon, plan: Plan, accept: Coding) -> u32 {
    let (mut scrapes, end) = (0, Instant::now() + plan.window);
    let request = Request::get("/metrics").accept(accept);
    while Instant::now() < end && AsyncClient::fetch(daemon.http, request).await.is_ok() {
        scrapes += 1;
    }
    scrapes
}

/// Lets clients query services without a pause. Returns the number of responses.
async fn hammer(daemon: &Daemon, plan: Plan) -> u32 {
    let mut clients = JoinSet::new();
    let end = Instant::now() + plan.window;
    for n in 0..CLIENTS {
        let address = daemon.http;
        let path = format!(
            "/v1/health/service/{}?passing",
            config::service(n * config::TARGETS_OF_A_SERVICE)
        );
        clients.spawn(async move { repeat_until(address, &path, end).await.unwrap_or(0) });
    }
    clients.join_all().await.into_iter().sum()
}

/// Repeats a request over one connection until `end`. Returns the number of responses.
async fn repeat_until(address: SocketAddr, path: &str, end: Instant) -> io::Result<u32> {
    let mut client = AsyncClient::connect(address).await?;
    let (request, mut responses) = (Request::get(path).encode(), 0);
    while Instant::now() < end {
        client.send(&request).await?;
        responses += 1;
    }
    Ok(responses)
}

/// Cuts off three targets in ten and measures whether probes of the others suffer.
async fn blackhole(plan: Plan, report: &mut Report) -> Result<(), Failure> {
    let Some(firewall) = Firewall::create("ROLLCALL-LOAD", "127.64.0.0/10") else {
        writeln!(io::stdout().lock(), "blackhole: SKIPPED, there are no iptables or no right")?;
        return Ok(());
    };
    let responder = Counting::start()?;
    let dark = plan.few * 3 / 10;
    let addresses = (0..plan.few - dark)
        .map(|n| address(FIRST_NETWORK, n))
        .chain((0..dark).map(|n| address(DARK, n)));
    let interval = Duration::from_secs(5);
    let daemon = Daemon::temporary(&config::checks(addresses, responder.port(), interval))?;
    let first = responder.first(Duration::from_secs(60)).await?;
    responder.all(plan.few - dark, first + Duration::from_secs(20)).await?;
    let before = account_during(&daemon, sleep(plan.window)).await?.lateness(0.99);
    report.add("blackhole: lateness p99 before", "ms", before);
    firewall.block(&format!("127.{DARK}.0.0/16"))?;
    // Past the first timeouts and their confirming probes.
    sleep(Duration::from_secs(6)).await;
    let (asked, began) = (responder.requests(), Instant::now());
    let account = account_during(&daemon, sleep(plan.window)).await?;
    let goal = Some(Goal::AtMost(5.0, 1.0));
    report.put("blackhole: lateness p99 moves by", "ms", goal, account.lateness(0.99) - before);
    let due = figure((plan.few - dark) as u64) * began.elapsed().div_duration_f64(interval);
    let share = figure(responder.requests() - asked) / due;
    report.add("blackhole: probes of healthy targets, of those due", "%", share * 100.0);
    report.add("blackhole: runs skipped", "", account.skipped);
    Ok(())
}
