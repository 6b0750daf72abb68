//! The cost of a probe: rollcall compared with `HAProxy`, `blackbox_exporter` and a bare exchange.
//!
//! ```text
//! cargo bench --profile fast --bench compare -- [--quick] [--rounds 5] [--only paced,saturated,…]
//! ```
//!
//! A responder in this process ([`Epoll`]) is probed by one program at a time, which has the
//! other CPU to itself: the bare exchange ([`floor`]), the real rollcall with a generated
//! configuration, HAProxy's checks, and `blackbox_exporter` ([`arms`]). Every round runs each
//! program once, in rotating order. Everything runs in its own network namespace, if one can be
//! created.
//!
//! CPU time is what the kernel reports for a program's threads over a window after a warm-up,
//! divided by the number of probes in that window. HTTP probes are counted by the responder, which
//! validates every request and its target, so a program that does less than it should is caught.
//! TCP checks close before the connection is accepted, so they are counted by the kernel's number
//! of opened connections. Ratios are taken within a round.
//!
//! - `paced`: 10,000 probes a second on fresh connections, over HTTP and over TCP.
//! - `saturated`: as many HTTP probes as one CPU can do.
//! - `kept`: 10,000 HTTP probes a second over persistent connections.
//! - `blackbox`: probes made by `blackbox_exporter` on request, minus the cost of the request
//!   itself.
//! - `million`: 1,000,000 checks a minute, for ten minutes ([`million`]). `--checks`, `--interval`
//!   and `--seconds` change that.
//! - `growth`: the cost of a check among a thousand and among a million, for five minutes
//!   ([`growth`]).
//!
//! With `--unprivileged`, rollcall has no capabilities, as in its unit and its image. With
//! `--new-sockets`, it opens a socket for each probe, as it then does for all but 4,096 targets.

#![warn(clippy::cognitive_complexity)]
#![expect(clippy::print_stderr, reason = "a program for people")]

mod arms;
#[path = "../common/lib.rs"]
mod common;
mod driver;
mod floor;
mod growth;
mod million;
#[path = "../../tests/support/lib.rs"]
mod support;
mod target;

use std::{path::Path, process::Command, time::Duration};

use tokio::time::Instant;

use self::{
    arms::{Fleet, SERVERS},
    common::{
        Failure, figure, gauge, has_flag, option,
        report::{self, Goal, Report},
        wants,
    },
    driver::Driver,
    floor::Floor,
    support::{
        process::Process,
        responder::epoll::{Epoll, Idle},
    },
};

/// rollcall's tick, which the floor uses too.
const TICK: Duration = Duration::from_millis(5);

/// Probes a second in the paced runs.
const RATE: u32 = 10_000;

/// Set in the environment of the run inside its own network namespace.
const INSIDE: &str = "ROLLCALL_BENCH_INSIDE";

/// The kind of probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// HTTP on a fresh connection.
    Http,
    /// HTTP on a persistent connection.
    Kept,
    /// A TCP connect alone.
    Tcp,
}

impl Kind {
    const ALL: [Self; 3] = [Self::Http, Self::Kept, Self::Tcp];

    fn as_str(self) -> &'static str {
        match self {
            Self::Http => "http",
            Self::Kept => "kept",
            Self::Tcp => "tcp",
        }
    }
}

/// How often the floor probes.
#[derive(Debug, Clone, Copy)]
enum Pace {
    /// `rate` probes a second, started on ticks.
    Rate { rate: u32, tick: Duration },
    /// As fast as possible with `flights` probes in flight.
    Saturated { flights: usize },
}

/// What to measure.
#[derive(Debug)]
struct Plan {
    warm_up: Duration,
    window: Duration,
    million: million::Size,
}

/// The cost of one run of an arm.
#[derive(Debug, Clone, Copy)]
struct Cost {
    /// CPU time of the whole process, in microseconds per probe.
    process: f64,
    /// Probes a second.
    rate: f64,
}

fn main() -> Result<(), Failure> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let number = |name: &str| option(name).and_then(|value| value.parse::<u32>().ok());
    if let Some(kind) = option("--floor") {
        let kind = Kind::ALL.into_iter().find(|known| known.as_str() == kind);
        let pace = match (number("--rate"), number("--tick"), number("--flights")) {
            (_, _, Some(flights)) => Pace::Saturated { flights: flights as usize },
            (Some(rate), Some(tick), None) => {
                Pace::Rate { rate, tick: Duration::from_millis(u64::from(tick)) }
            }
            _ => return Err("no pace".into()),
        };
        return floor::run(Floor {
            kind: kind.ok_or("no such kind")?,
            port: number("--port").and_then(|port| u16::try_from(port).ok()).ok_or("no port")?,
            targets: number("--targets").ok_or("no targets")?,
            pace,
        });
    }
    if std::env::var_os(INSIDE).is_none() && inside(&arguments)? {
        return Ok(());
    }
    let is_quick = has_flag("--quick");
    compare(&Plan {
        warm_up: Duration::from_secs(2),
        window: Duration::from_secs(if is_quick { 3 } else { 5 }),
        million: million::Size::new(number, is_quick),
    })
}

/// Runs the whole benchmark in its own network namespace; returns whether that was possible.
fn inside(arguments: &[String]) -> Result<bool, Failure> {
    let flags = if rustix::process::geteuid().is_root() { "-n" } else { "-rn" };
    let may = Command::new("unshare").args([flags, "ip", "link", "set", "lo", "up"]).output();
    if !may.is_ok_and(|output| output.status.success()) {
        eprintln!("no network name space of its own: others' connections may count as TCP checks");
        return Ok(false);
    }
    let status = Command::new("unshare")
        .args([flags, "sh", "-c", "ip link set lo up && exec \"$0\" \"$@\""])
        .arg(std::env::current_exe()?)
        .args(arguments)
        .env(INSIDE, "1")
        .status()?;
    if status.success() { Ok(true) } else { Err("the run has failed".into()) }
}

fn compare(plan: &Plan) -> Result<(), Failure> {
    let folder = tempfile::tempdir()?;
    let responder = Epoll::start(1, plan.million.checks as usize, target::index)?;
    let mut report = Report::default();
    let bench = Bench { plan, responder: &responder, folder: folder.path() };
    for round in 0..common::rounds() {
        if wants("paced") {
            bench.paced(Kind::Http, round, &mut report)?;
            bench.paced(Kind::Tcp, round, &mut report)?;
        }
        if wants("saturated") {
            bench.saturated(round, &mut report)?;
        }
        if wants("kept") {
            bench.paced(Kind::Kept, round, &mut report)?;
        }
        if wants("blackbox") {
            bench.blackbox(round, &mut report)?;
        }
    }
    let finish = |report: Report, title| match responder.malformed() {
        0 => report.finish(title),
        malformed => Err(format!("{malformed} requests were not the one to be asked").into()),
    };
    let variant =
        ["new-sockets", "unprivileged"].into_iter().find(|it| has_flag(&format!("--{it}")));
    finish(report, variant.unwrap_or("probes"))?;
    if wants("million") {
        // The daemon is to have two CPUs, less what its targets need.
        responder.when_idle(Idle::Nap);
        finish(million::run(&plan.million, &responder, folder.path())?, plan.million.title())?;
        responder.when_idle(Idle::Spin);
    }
    if wants("growth") {
        finish(growth::run(plan.million.checks, &responder, folder.path())?, "growth")?;
    }
    Ok(())
}

struct Bench<'a> {
    plan: &'a Plan,
    responder: &'a Epoll,
    folder: &'a Path,
}

impl Bench<'_> {
    /// Measures the floor, rollcall and HAProxy at the same rate.
    fn paced(&self, kind: Kind, round: usize, report: &mut Report) -> Result<(), Failure> {
        let pace = Pace::Rate { rate: RATE, tick: TICK };
        let name = kind.as_str();
        let (mut bare, mut ours, mut haproxy) = (None, None, None);
        for turn in 0..3 {
            match (round + turn) % 3 {
                0 => bare = Some(self.measure(kind, &mut self.floor(kind, pace)?)?),
                1 => ours = Some(self.measure(kind, &mut self.rollcall(kind, SERVERS, RATE)?)?),
                _ if kind == Kind::Kept => {}
                _ => {
                    let port = self.responder.port;
                    if let Some(mut arm) = arms::haproxy(kind, port, RATE, self.folder)? {
                        haproxy = Some(self.measure(kind, &mut arm)?);
                    }
                }
            }
        }
        let (Some(bare), Some(ours)) = (bare, ours) else { return Err("an arm is missing".into()) };
        report.add(&format!("{name}: floor"), "µs", bare.process);
        report.add(&format!("{name}: rollcall"), "µs", ours.process);
        report.add(&format!("{name}: rollcall, probes a second"), "", ours.rate);
        let (floor_goal, haproxy_goal) = match kind {
            Kind::Http => (Some(Goal::AtMost(1.25, 1.12)), Goal::AtMost(0.9, 0.8)),
            Kind::Tcp => (None, Goal::AtMost(1.0, 0.9)),
            Kind::Kept => (Some(Goal::AtMost(1.35, 1.2)), Goal::AtMost(1.0, 1.0)),
        };
        let to_floor = ours.process / bare.process;
        report.put(&format!("{name}: rollcall / floor"), "×", floor_goal, to_floor);
        if let Some(haproxy) = haproxy {
            report.add(&format!("{name}: HAProxy"), "µs", haproxy.process);
            report.add(&format!("{name}: HAProxy, checks a second"), "", haproxy.rate);
            let ratio = ours.process / haproxy.process;
            report.aim(&format!("{name}: rollcall / HAProxy"), haproxy_goal, ratio);
        }
        Ok(())
    }

    /// Measures the floor and rollcall, each as fast as it can go.
    fn saturated(&self, round: usize, report: &mut Report) -> Result<(), Failure> {
        /// More probes a second than one CPU can do.
        const TOO_MANY: u32 = 60_000;
        let pace = Pace::Saturated { flights: 64 };
        let (mut bare, mut ours) = (None, None);
        for turn in 0..2 {
            if (round + turn).is_multiple_of(2) {
                bare = Some(self.measure(Kind::Http, &mut self.floor(Kind::Http, pace)?)?);
            } else {
                let mut arm = self.rollcall(Kind::Http, 6 * SERVERS, TOO_MANY)?;
                ours = Some(self.measure(Kind::Http, &mut arm)?);
            }
        }
        let (Some(bare), Some(ours)) = (bare, ours) else { return Err("an arm is missing".into()) };
        report.add("saturated: floor", "µs", bare.process);
        report.add("saturated: rollcall", "µs", ours.process);
        report.add("saturated: floor, probes a second", "", bare.rate);
        report.add("saturated: rollcall, probes a second", "", ours.rate);
        let goal = Goal::AtMost(1.30, 1.15);
        report.aim("saturated: rollcall / floor", goal, ours.process / bare.process);
        Ok(())
    }

    /// Measures probes by `blackbox_exporter`, minus the cost of requesting them, against rollcall
    /// at a fixed rate.
    fn blackbox(&self, round: usize, report: &mut Report) -> Result<(), Failure> {
        const PORT: u16 = 19_115;
        let Some(mut arm) = arms::blackbox(PORT, self.folder)? else { return Ok(()) };
        // The exporter shares its CPU with the clients that query it, and takes its time.
        self.responder.when_idle(Idle::Sleep);
        std::thread::sleep(self.plan.warm_up);
        let target = format!("{}:{}", target::address(0), self.responder.port);
        let http = format!("/probe?module=http_2xx&target=http://{target}/health");
        let tcp = format!("/probe?module=tcp_connect&target={target}");
        let mut costs = [0.0; 3];
        for turn in 0..3 {
            let which = (round + turn) % 3;
            let path = ["/-/healthy", &http, &tcp][which];
            let driver = Driver::start(PORT, path);
            std::thread::sleep(Duration::from_secs(1));
            let (cpu, answers) = (gauge::cpu(arm.pid())?, driver.answers());
            std::thread::sleep(self.plan.window);
            let (used, answers) =
                (gauge::cpu(arm.pid())?.saturating_sub(cpu), driver.answers() - answers);
            costs[which] = used.as_secs_f64() * 1e6 / figure(answers);
        }
        arm.check_running()?;
        drop(arm);
        self.responder.when_idle(Idle::Spin);
        let [healthy, http, tcp] = costs;
        report.add("blackbox: /-/healthy", "µs", healthy);
        for (kind, cost, goal) in [
            (Kind::Http, http, Goal::AtLeast(15.0, 18.0)),
            (Kind::Tcp, tcp, Goal::AtLeast(9.0, 15.0)),
        ] {
            let ours = self.measure(kind, &mut self.rollcall(kind, SERVERS, RATE)?)?;
            let name = kind.as_str();
            report.add(&format!("blackbox: /probe, {name}"), "µs", cost);
            let ratio = (cost - healthy) / ours.process;
            report.aim(&format!("blackbox / rollcall, {name}"), goal, ratio);
        }
        Ok(())
    }

    fn floor(&self, kind: Kind, pace: Pace) -> Result<Process, Failure> {
        arms::floor(Floor { kind, port: self.responder.port, targets: SERVERS, pace })
    }

    fn rollcall(&self, kind: Kind, checks: u32, rate: u32) -> Result<Process, Failure> {
        let interval = Duration::from_secs(1) * checks / rate;
        let port = self.responder.port;
        arms::rollcall(Fleet { kind, port, checks, interval, api: 0 }, arms::Cpus::Own, self.folder)
    }

    /// Measures the cost of an arm over the window, after the warm-up.
    fn measure(&self, kind: Kind, arm: &mut Process) -> Result<Cost, Failure> {
        let count = || match kind {
            Kind::Http | Kind::Kept => Ok(self.responder.requests()),
            Kind::Tcp => gauge::connections(),
        };
        std::thread::sleep(self.plan.warm_up);
        let (start, cpu, counted) = (Instant::now(), gauge::cpu(arm.pid())?, count()?);
        std::thread::sleep(self.plan.window);
        let (used, counted) = (gauge::cpu(arm.pid())?.saturating_sub(cpu), count()? - counted);
        let elapsed = start.elapsed().as_secs_f64();
        arm.check_running()?;
        let probes = figure(counted);
        let rate = probes / elapsed;
        if rate < f64::from(RATE) * 0.75 {
            return Err(format!("only {rate:.0} {} probes a second", kind.as_str()).into());
        }
        Ok(Cost { process: used.as_secs_f64() * 1e6 / probes, rate })
    }
}
