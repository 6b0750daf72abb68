//! What one client's flood costs the others, and what checking a token costs the daemon.
//!
//! ```text
//! cargo bench --profile fast --bench overload [-- [--quick] [--rounds 5] [--limit 1000]]
//! ```
//!
//! `ROLLCALL_BIN` names another build of the daemon. Each figure is the median of the ratios within
//! a round, whose two halves follow each other. It fails if a goal is missed.
//!
//! - Flood: one identity reads at ten times `--limit`, and with the same token keeps TTL checks
//!   alive. Another reads at half the limit; its p99 is compared with that without the flood.
//! - Token: the CPU time per health read of a daemon with `auth`, over that of one without.

#![warn(clippy::cognitive_complexity)]

#[path = "common/lib.rs"]
mod common;
#[path = "../tests/support/lib.rs"]
mod support;

use std::{
    env, fs,
    io::{self, Write as _},
    process::Command,
    thread,
    time::Duration,
};

use serde_json::json;
use tempfile::TempDir;
use tokio::time::Instant;

use self::{
    common::{Failure, figure, gauge, option, rounds},
    support::{
        daemon::{BINARY, Daemon, Launcher, QUIET, UNTHROTTLED, temporary_folder},
        http::{Client, Request},
        wait::TIMEOUT,
    },
};

/// Each is the name of an identity, and its token.
const FLOODER: &str = "the-client-that-floods";
const BYSTANDER: &str = "the-client-that-behaves";

const READ: &str = "/v1/health/service/web?passing";

/// How long each half of a round lasts.
const FLOOD_WINDOW: Duration = Duration::from_secs(3);
const CPU_WINDOW: Duration = Duration::from_secs(2);

/// Connections of the flood, and of the reads whose CPU time is measured.
const CONNECTIONS: u32 = 4;

/// TTL checks of one second, each of which gets four heartbeats a second.
const CHECKS: u32 = 20;

/// A daemon that knows three instances of `web`.
struct Stage {
    daemon: Daemon,
    _folder: TempDir,
}

/// Requests on one connection.
#[derive(Clone, Copy)]
struct Load<'a> {
    method: &'a str,
    /// Asked for in turn.
    paths: &'a [String],
    token: Option<&'a str>,
    /// From one to the next. A client that has fallen behind catches up.
    pace: Duration,
    window: Duration,
}

/// The status of a response, and how long it took.
type Sample = (u16, Duration);

impl Stage {
    fn start(limits: &str, has_auth: bool) -> Result<Self, Failure> {
        let folder = temporary_folder()?;
        for token in [FLOODER, BYSTANDER] {
            fs::write(folder.path().join(token), token)?;
        }
        let entry = |name| json!({ "name": name, "token_file": name, "role": "service" });
        let role = json!({
            "services": { "web": "write", "beat-*": "write" }, "nodes": "read", "metrics": "read",
        });
        let auth =
            json!({ "roles": { "service": role }, "tokens": [entry(FLOODER), entry(BYSTANDER)] });
        let auth = if has_auth { format!("auth: {auth}\n") } else { String::new() };
        let binary = fs::canonicalize(env::var_os("ROLLCALL_BIN").unwrap_or(BINARY.into()))?;
        let launcher = Launcher::of(Command::new(binary)).current_dir(folder.path());
        let daemon = launcher.files_in(folder.path(), &[QUIET, limits, &auth].concat())?.ready();
        let stage = Self { daemon, _folder: folder };
        for n in 0..3 {
            stage.register("web", &format!("web-{n}"), "1h")?;
        }
        Ok(stage)
    }

    fn send(&self, request: Request<'_>) -> Result<String, Failure> {
        let mut client = Client::connect(self.daemon.http, TIMEOUT)?;
        Ok(client.send(request.token(Some(BYSTANDER)))?.ok()?.text())
    }

    fn register(&self, name: &str, id: &str, ttl: &str) -> Result<(), Failure> {
        let check = json!({ "TTL": ttl, "Status": "passing" });
        let body = json!({ "Name": name, "ID": id, "Check": check }).to_string();
        self.send(Request::new("PUT", "/v1/agent/service/register").body(&body)).map(drop)
    }

    /// Runs these loads at the same time, and returns the samples of each.
    fn run(&self, loads: &[Load<'_>]) -> io::Result<Vec<Vec<Sample>>> {
        thread::scope(|scope| {
            let running: Vec<_> =
                loads.iter().map(|load| scope.spawn(|| self.drive(*load))).collect();
            running.into_iter().map(|one| one.join().expect("a client does not panic")).collect()
        })
    }

    fn drive(&self, load: Load<'_>) -> io::Result<Vec<Sample>> {
        let mut client = Client::connect(self.daemon.http, TIMEOUT)?;
        let (began, mut samples) = (Instant::now(), Vec::new());
        for (n, path) in (0..).zip(load.paths.iter().cycle()) {
            thread::sleep((load.pace * n).saturating_sub(began.elapsed()));
            let sent = Instant::now();
            if sent - began >= load.window {
                break;
            }
            let response = client.send(Request::new(load.method, path).token(load.token))?;
            samples.push((response.status, sent.elapsed()));
        }
        Ok(samples)
    }

    /// The daemon's CPU time for one read, in microseconds.
    fn cpu_per_read(&self, token: Option<&str>) -> Result<f64, Failure> {
        let paths = &[READ.to_owned()];
        let load = Load { method: "GET", paths, token, pace: Duration::ZERO, window: CPU_WINDOW };
        let before = gauge::cpu(self.daemon.process.pid())?;
        let samples = self.run(&[load; CONNECTIONS as usize])?.concat();
        let spent = gauge::cpu(self.daemon.process.pid())?.saturating_sub(before);
        if refused(&samples) > 0 {
            return Err("a read was refused".into());
        }
        Ok(spent.as_secs_f64() * 1e6 / figure(samples.len() as u64))
    }
}

fn refused(samples: &[Sample]) -> usize {
    samples.iter().filter(|(status, _)| *status != 200).count()
}

/// In microseconds.
fn p99(samples: &mut [Sample]) -> f64 {
    samples.sort_by_key(|(_, took)| *took);
    samples[samples.len() * 99 / 100].1.as_secs_f64() * 1e6
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

/// Prints a figure beside its goal, and returns whether that is met.
fn judge(what: &str, value: f64, goal: &str, is_met: bool) -> io::Result<bool> {
    let verdict = if is_met { "met" } else { "MISSED" };
    writeln!(io::stdout(), "{what}: {value:.2} (goal: {goal}; {verdict})")?;
    Ok(is_met)
}

fn flood(limit: u32) -> Result<bool, Failure> {
    let limits = format!("limits: {{ requests_per_second: {limit}, request_burst: {limit} }}\n");
    let stage = Stage::start(&limits, true)?;
    let mut beats = Vec::new();
    for name in (0..CHECKS).map(|n| format!("beat-{n}")) {
        stage.register(&name, &name, "1s")?;
        beats.push(format!("/v1/agent/check/pass/service:{name}"));
    }
    let (paths, second, window) = (&[READ.to_owned()], Duration::from_secs(1), FLOOD_WINDOW);
    let reads =
        Load { method: "GET", paths, token: Some(BYSTANDER), pace: second * 2 / limit, window };
    let flood = Load { token: Some(FLOODER), pace: second * CONNECTIONS / (10 * limit), ..reads };
    let beats = Load { method: "PUT", paths: &beats, pace: second / (4 * CHECKS), ..flood };
    let loads = [&[reads, beats][..], &[flood; CONNECTIONS as usize]].concat();
    let (mut ratios, mut floods, mut lost) = (Vec::new(), Vec::new(), 0);
    for _ in 0..rounds() {
        let (mut calm, mut flooded) = (stage.run(&loads[..2])?, stage.run(&loads)?);
        lost += refused(&calm.concat()) + refused(&flooded[..2].concat());
        let sent = flooded[2..].concat();
        let (calm, flooded) = (p99(&mut calm[0]), p99(&mut flooded[0]));
        let (sent, refused) = (sent.len(), refused(&sent));
        writeln!(
            io::stdout(),
            "p99 {calm:.0} µs, and {flooded:.0} µs beside {sent} requests of which {refused} were refused"
        )?;
        ratios.push(flooded / calm);
        floods.push(figure(sent as u64) / window.as_secs_f64() / f64::from(limit));
    }
    let metrics = stage.send(Request::get("/metrics"))?;
    let missed =
        metrics.lines().find_map(|line| line.strip_prefix("rollcall_heartbeats_missed_total "));
    let missed: u32 = missed.ok_or("no count of missed heartbeats")?.parse()?;
    let (flood, ratio) = (median(floods), median(ratios));
    Ok(judge("flood, over its limit", flood, "10", flood >= 9.9)?
        & judge("TTL checks that expired", missed.into(), "0", missed == 0)?
        & judge("refused heartbeats and reads of the other", figure(lost as u64), "0", lost == 0)?
        & judge("p99 of the other client, over that without", ratio, "at most 2", ratio <= 2.0)?)
}

fn token() -> Result<bool, Failure> {
    let (open, closed) = (Stage::start(UNTHROTTLED, false)?, Stage::start(UNTHROTTLED, true)?);
    if open.send(Request::get(READ))?.len() != closed.send(Request::get(READ))?.len() {
        return Err("the two daemons give different answers".into());
    }
    let mut ratios = Vec::new();
    for _ in 0..rounds() {
        let (without, with) = (open.cpu_per_read(None)?, closed.cpu_per_read(Some(BYSTANDER))?);
        writeln!(io::stdout(), "CPU per read {without:.2} µs, and {with:.2} µs with a token")?;
        ratios.push(with / without);
    }
    let ratio = median(ratios);
    Ok(judge(
        "CPU of a health read with a token, over that without",
        ratio,
        "at most 1.1",
        ratio <= 1.1,
    )?)
}

fn main() -> Result<(), Failure> {
    let limit = option("--limit").map_or(Ok(1000), |limit| limit.parse())?;
    if flood(limit)? & token()? { Ok(()) } else { Err("a goal is missed".into()) }
}
