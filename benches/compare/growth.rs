//! How the cost of a check grows with their number: a daemon with a thousand checks next to one with
//! a million, both with the same number of probes a second.
//!
//! They run at the same time and take turns on one CPU, so changes in the host's speed affect both.
//! The responder counts the probes by target. The daemons share the first thousand, to which only one
//! in a thousand of the large one's probes goes.

use std::{fs, path::Path, thread::sleep, time::Duration};

use super::{
    Failure, Kind,
    arms::{self, Fleet},
    figure, gauge,
    report::{Goal, Report},
    support::{process::Process, responder::epoll::Epoll},
};

/// Probes a second of each daemon.
const RATE: u32 = 5000;

const FEW: u32 = 1000;

const WINDOWS: usize = 5;
const WINDOW: Duration = Duration::from_secs(10);

pub(super) fn run(many: u32, responder: &Epoll, folder: &Path) -> Result<Report, Failure> {
    let mut report = Report::default();
    if many < 100 * FEW {
        return Err(format!("at least {} checks are needed", 100 * FEW).into());
    }
    let interval = |checks: u32| Duration::from_secs(1) * checks / RATE;
    let start = |name: &str, checks: u32, interval: Duration| {
        let folder = folder.join(name);
        fs::create_dir_all(&folder)?;
        let fleet = Fleet { kind: Kind::Http, port: responder.port, checks, interval, api: 0 };
        arms::rollcall(fleet, arms::Cpus::Own, &folder)
    };
    let idle = start("idle", 1, Duration::from_secs(3600))?;
    let mut both = [start("few", FEW, interval(FEW))?, start("many", many, interval(many))?];
    // One interval, plus time to start up and to write all first results to a snapshot.
    sleep(interval(many) + Duration::from_secs(60));
    for _ in 0..WINDOWS {
        let before = (used(&both)?, asked(responder));
        sleep(WINDOW);
        let (now, counts) = (used(&both)?, asked(responder));
        let cost = |which: usize| {
            let cpu = now[which].saturating_sub(before.0[which]);
            cpu.as_secs_f64() * 1e6 / figure(counts[which] - before.1[which])
        };
        report.add(&format!("CPU per probe, {FEW} checks"), "µs", cost(0));
        report.add(&format!("CPU per probe, {many} checks"), "µs", cost(1));
        report.aim("CPU per probe, many / few", Goal::AtMost(1.2, 1.1), cost(1) / cost(0));
    }
    let empty = gauge::memory(idle.pid())?.0;
    let mut each = [0.0; 2];
    for (which, checks) in [FEW, many].into_iter().enumerate() {
        both[which].check_running()?;
        let resident = gauge::memory(both[which].pid())?.0.saturating_sub(empty);
        each[which] = figure(resident) / f64::from(checks);
        report.add(&format!("resident per check, {checks} checks"), "B", each[which]);
    }
    report.aim("resident per check, many / few", Goal::AtMost(1.2, 1.1), each[1] / each[0]);
    Ok(report)
}

fn used(both: &[Process; 2]) -> Result<[Duration; 2], Failure> {
    Ok([gauge::cpu(both[0].pid())?, gauge::cpu(both[1].pid())?])
}

/// The probes of both daemons so far.
fn asked(responder: &Epoll) -> [u64; 2] {
    let counts = responder.by_target();
    let (few, rest) = counts.split_at(FEW as usize);
    [few, rest].map(|some| some.iter().map(|count| u64::from(*count)).sum())
}
