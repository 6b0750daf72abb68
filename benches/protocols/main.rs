//! The cost of probes other than plain HTTP/1.1 on a fresh connection: gRPC, HTTPS, keep-alive.
//!
//! ```text
//! cargo bench --profile fast --bench protocols -- [--quick] [--only grpc,https,keepalive]
//! ```
//!
//! Each group has a responder in this process, which counts and validates requests, and arms that
//! probe it one at a time, in an order that rotates with each round:
//!
//! - `grpc`: tonic with a fresh channel for each call, and the h2 library on a fresh connection
//!   (both in a child process of this program, see `driver`); rollcall on fresh connections
//!   and, with `keep_alive: true`, on persistent ones;
//! - `https`: rollcall with a full handshake each time (`resume: false`), and with resumed
//!   sessions; the same by the TLS library alone;
//! - `keepalive`: the bare exchange on persistent connections, and rollcall with `keep_alive:
//!   true`.
//!
//! A rollcall arm is the real binary, with a generated configuration of one instance per probe a
//! second. CPU time is what the kernel reports for the arm's threads
//! over a window after a warm-up, divided by the number of requests that the responder counted.
//! Arms run on one CPU and the responder on the other. The responder keeps its CPU busy, because
//! the kernel would charge the cost of waking it to the sender.

#![warn(clippy::cognitive_complexity)]

mod arm;
#[path = "../common/lib.rs"]
mod common;
mod driver;
#[path = "../../tests/support/lib.rs"]
mod support;
mod target;

use std::{
    collections::BTreeMap, os::unix::process::CommandExt as _, process::Command, time::Duration,
};

use self::{
    arm::Arm,
    common::{
        Failure, has_flag, option,
        report::{Goal, Report},
    },
    target::Target,
};

/// How to measure.
#[derive(Debug, Clone, Copy)]
struct Plan {
    warm_up: Duration,
    window: Duration,
}

/// Arms that are compared with each other.
struct Group {
    name: &'static str,
    rate: u32,
    arms: &'static [Arm],
    /// The ratios to report: the first arm's cost over the second's.
    ratios: &'static [(Arm, Arm, Option<Goal>)],
}

const GROUPS: [Group; 3] = [
    Group {
        name: "grpc",
        // Fresh channels take most of a slow CPU even at this rate, and time out when they need more.
        rate: 2000,
        arms: &[Arm::TonicFresh, Arm::H2Fresh, Arm::GrpcFresh, Arm::GrpcKept],
        ratios: &[
            (Arm::H2Fresh, Arm::TonicFresh, None),
            (Arm::GrpcFresh, Arm::TonicFresh, Some(Goal::AtMost(0.5, 0.38))),
            (Arm::GrpcKept, Arm::TonicFresh, Some(Goal::AtMost(0.28, 0.15))),
        ],
    },
    Group {
        name: "https",
        rate: 1000,
        arms: &[Arm::RustlsFull, Arm::RustlsResumed, Arm::HttpsFull, Arm::HttpsResumed],
        ratios: &[
            (Arm::RustlsResumed, Arm::RustlsFull, None),
            (Arm::HttpsResumed, Arm::RustlsResumed, None),
            // A resumed probe may cost 0.55 of a full one, at best 0.48; every third one is full.
            (Arm::HttpsResumed, Arm::HttpsFull, Some(Goal::AtMost(0.70, 0.65))),
        ],
    },
    Group {
        name: "keepalive",
        rate: 4000,
        arms: &[Arm::BareKept, Arm::HttpKept],
        ratios: &[(Arm::HttpKept, Arm::BareKept, Some(Goal::AtMost(1.35, 1.2)))],
    },
];

fn main() -> Result<(), Failure> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if let Some(driven) = option("--drive") {
        let number = |name| option(name).and_then(|text| text.parse::<u32>().ok());
        let port = number("--port").and_then(|port| u16::try_from(port).ok());
        return driver::run(&driven, port.ok_or("no port")?, number("--rate").ok_or("no rate")?);
    }
    if !has_flag("--pinned") {
        // Moves to the responder's CPU. Without taskset the measurement still runs, but less
        // precisely.
        let mut pinned = Command::new("taskset");
        pinned.args(["-c", "1"]).arg(std::env::current_exe()?).args(&arguments).arg("--pinned");
        drop(pinned.exec());
    }
    let window = Duration::from_secs(if has_flag("--quick") { 3 } else { 5 });
    let plan = Plan { warm_up: Duration::from_millis(2500), window };
    let mut report = Report::default();
    for group in GROUPS.iter().filter(|group| common::wants(group.name)) {
        measure(group, plan, &mut report)?;
    }
    report.finish("protocols")
}

fn measure(group: &Group, plan: Plan, report: &mut Report) -> Result<(), Failure> {
    let folder = tempfile::tempdir()?;
    let target = Target::start(group.name, folder.path())?;
    for round in 0..common::rounds() {
        let mut costs = BTreeMap::new();
        for turn in 0..group.arms.len() {
            let arm = group.arms[(round + turn) % group.arms.len()];
            let cost = arm.measure(&target, group.rate, folder.path(), plan)?;
            report.add(arm.name(), "µs", cost);
            costs.insert(arm.name(), cost);
        }
        for (over, under, goal) in group.ratios {
            let (over, under) = (over.name(), under.name());
            report.put(&format!("{over} / {under}"), "×", *goal, costs[over] / costs[under]);
        }
    }
    Ok(())
}
