//! How soon faults are published, and how often healthy targets are reported as critical: the real
//! binary, real sockets, and injected faults.
//!
//! ```text
//! cargo bench --profile fast --bench detection [-- [--quick] [--only detection,loss,starved,blackhole,hostile]]
//! ```
//!
//! - `detection`: targets are killed (connections reset, the port refuses) or cut off (a firewall
//!   drops all packets to them) at random moments. Measures the time until a watcher blocked on
//!   `/v1/health/service` wakes and until `/metrics` shows the fault, with polling alone, with
//!   confirmation, and with the tripwire; also the number of extra probes. Guard and damping are
//!   off.
//! - `loss`: how often lost probes alone lead to a verdict, using only the judge.
//! - `starved`: 500 healthy targets, while a control group limits the daemon to a tenth of a CPU,
//!   and while the daemon is repeatedly stopped for 8 s.
//! - `blackhole`: all targets are cut off at once, with the guard's default settings.
//! - `hostile`: 500 hostile targets of 25 kinds next to 200 good ones. Measures how late the good
//!   ones are probed, as seen by them, and the daemon's memory.
//!
//! Cutting targets off takes root and iptables; starving the daemon takes root and control groups
//! (v1 or v2). Trials that are not possible are reported as skipped. Only addresses in
//! `127.64.0.0/12` are affected.

#![warn(clippy::cognitive_complexity)]

mod blackhole;
mod cgroup;
mod config;
mod detect;
mod dice;
mod fleet;
mod harm;
mod hostile;
mod loss;
mod observe;
mod report;
mod starved;
#[path = "../../tests/support/lib.rs"]
mod support;

use tokio::runtime;

use self::{
    report::Report,
    support::{Failure, firewall::Firewall, process::raise_file_limit},
};

/// How much to measure.
#[derive(Debug, Clone, Copy)]
struct Plan {
    /// Number of targets per variant; half of them are killed and half cut off.
    faults: usize,
    lossy_intervals: u32,
    lossy_probes: u32,
    starved_seconds: u64,
    stops: u32,
    blackhole_seconds: u64,
    hostile_seconds: u64,
}

const WHOLE: Plan = Plan {
    faults: 400,
    lossy_intervals: 6,
    lossy_probes: 100_000_000,
    starved_seconds: 30,
    stops: 5,
    blackhole_seconds: 90,
    hostile_seconds: 60,
};

const QUICK: Plan = Plan {
    faults: 100,
    lossy_intervals: 1,
    lossy_probes: 10_000_000,
    starved_seconds: 10,
    stops: 1,
    blackhole_seconds: 30,
    hostile_seconds: 15,
};

fn main() -> Result<(), Failure> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let plan = if arguments.iter().any(|argument| argument == "--quick") { QUICK } else { WHOLE };
    let only = arguments.iter().position(|argument| argument == "--only");
    let only = only.and_then(|at| arguments.get(at + 1)).map_or("", String::as_str);
    let wanted = |what: &str| only.is_empty() || only.split(',').any(|one| one == what);
    raise_file_limit();
    let report = &mut Report::new();
    let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
    if wanted("loss") {
        loss::measure(plan.lossy_probes, report)?;
    }
    runtime.block_on(async {
        if wanted("detection") {
            detect::measure(plan, report).await?;
        }
        if wanted("starved") {
            starved::measure(plan, report).await?;
        }
        if wanted("blackhole") {
            blackhole::measure(plan, report).await?;
        }
        if wanted("hostile") {
            hostile::measure(plan, report).await?;
        }
        Ok(())
    })
}

/// A firewall for the networks of all targets, `127.64.0.0` to `127.79.255.255`, if that is
/// possible.
fn firewall() -> Option<Firewall> {
    Firewall::create("ROLLCALL-BENCH", "127.64.0.0/12")
}
