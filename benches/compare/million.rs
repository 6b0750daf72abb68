//! A million checks, on the same machine as the targets that answer them.
//!
//! rollcall probes 1,000,000 targets, each with its own address, once a minute. The responder
//! counts the probes of every single target, which must equal the elapsed time divided by the
//! interval, give or take one. Lateness is what rollcall reports itself: from the planned start of
//! a probe to its actual start. It is shown next to the lateness of a loop that only waits for a 1
//! ms timer, on the same CPU in the same run. `per_target: off` leaves targets out of `/metrics`,
//! so that scraping does not take CPU time from the daemon whose lateness it reads; `benches/load`
//! measures the effect of a full scrape.

use std::{path::Path, time::Duration};

use rustix::{
    event::Timespec,
    thread::CpuSet,
    time::{self, Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags},
};
use tokio::time::Instant;

use super::{
    Failure, Kind, Pace, TICK,
    arms::{self, Fleet},
    common::account::Account,
    figure,
    floor::Floor,
    gauge,
    report::{Goal, Report},
    support::{
        http::{Client, Request},
        responder::epoll::Epoll,
        wait::TIMEOUT,
    },
    target,
};

/// The interval that the goals are for, in seconds.
const INTERVAL: u32 = 60;

/// The warm-up lasts one interval, plus this.
const START_UP: Duration = Duration::from_secs(10);

const API: u16 = 18_500;

/// The size of a run.
#[derive(Debug, Clone, Copy)]
pub(super) struct Size {
    pub(super) checks: u32,
    interval: Duration,
    window: Duration,
}

impl Size {
    /// The size that the options ask for.
    pub(super) fn new(option: impl Fn(&str) -> Option<u32>, is_quick: bool) -> Self {
        let seconds = |name, usual| Duration::from_secs(1) * option(name).unwrap_or(usual).max(1);
        Self {
            checks: option("--checks").unwrap_or(1_000_000),
            interval: seconds("--interval", INTERVAL),
            window: seconds("--seconds", if is_quick { 60 } else { 600 }),
        }
    }

    fn has_goals(&self) -> bool {
        self.interval.as_secs() == u64::from(INTERVAL)
    }

    pub(super) fn title(&self) -> &'static str {
        if self.has_goals() { "million" } else { "other-interval" }
    }
}

pub(super) fn run(size: &Size, responder: &Epoll, folder: &Path) -> Result<Report, Failure> {
    let Size { checks, interval, window } = *size;
    let bare = 1e3 * bare_lateness(Duration::from_secs(5))?;
    let floor = floor_cores(checks, interval, responder.port)?;
    let fleet = Fleet { kind: Kind::Http, port: responder.port, checks, interval, api: API };
    let empty = {
        let arm = arms::rollcall(Fleet { checks: 0, ..fleet }, arms::Cpus::Both, folder)?;
        std::thread::sleep(Duration::from_secs(1));
        gauge::memory(arm.pid())?.0
    };
    let mut arm = arms::rollcall(fleet, arms::Cpus::Both, folder)?;
    let (began, earlier) = (Instant::now(), responder.requests());
    while responder.requests() == earlier {
        arm.check_running()?;
        std::thread::sleep(Duration::from_millis(20));
    }
    let first = began.elapsed();
    std::thread::sleep(interval + START_UP);
    let before = (account()?, responder.by_target(), gauge::cpu(arm.pid())?, Instant::now());
    let kernel = gauge::kernel_cpu(arm.pid())?;
    std::thread::sleep(window);
    let kernel = gauge::kernel_cpu(arm.pid())?.saturating_sub(kernel);
    let used = gauge::cpu(arm.pid())?.saturating_sub(before.2).as_secs_f64();
    let (counts, elapsed) = (responder.by_target(), before.3.elapsed());
    let (account, (resident, peak)) = (account()?.since(&before.0), gauge::memory(arm.pid())?);
    arm.check_running()?;
    drop(arm);
    let asked: Vec<u32> = counts.iter().zip(&before.1).map(|(now, then)| now - then).collect();
    let total = figure(asked.iter().map(|count| u64::from(*count)).sum());
    let due = u32::try_from(elapsed.as_secs() / interval.as_secs())?;
    let wrong = asked.iter().filter(|count| count.abs_diff(due) > 1).count();
    let (mut report, none) = (Report::default(), Some(Goal::AtMost(0.0, 0.0)));
    report.add("checks", "", account.checks);
    report.add("time to the first probe", "s", first.as_secs_f64());
    report.add("runs skipped while warming up", "", before.0.skipped);
    report.add("measured for", "s", elapsed.as_secs_f64());
    report.add("probes a second", "", total / elapsed.as_secs_f64());
    report.add("CPU of the floor at that rate", "cores", floor);
    let goal = size.has_goals().then_some(Goal::AtMost(0.6, 0.45));
    report.put("CPU", "cores", goal, used / elapsed.as_secs_f64());
    report.add("of that in the kernel", "cores", kernel.div_duration_f64(elapsed));
    report.add("CPU per probe", "µs", used * 1e6 / total);
    report.put("runs skipped", "", none, account.skipped);
    report.put("targets probed too often or too rarely", "", none, figure(wrong as u64));
    report.add("lateness p99 of a bare timer", "ms", bare);
    report.add("lateness p50", "ms", account.lateness(0.5));
    let goal = Goal::AtMost((2.5 * bare).max(1e3 * TICK.as_secs_f64()), 1.5 * bare);
    report.put("lateness p99", "ms", size.has_goals().then_some(goal), account.lateness(0.99));
    let own: usize = (0..checks).map(|n| format!("i{n}{}", target::address(n)).len()).sum();
    report.memory(checks, resident, empty + own as u64);
    report.add("peak / resident memory", "×", figure(peak) / figure(resident));
    Ok(report)
}

/// The cores that the bare exchange takes for as many probes; more than one if it cannot keep up.
fn floor_cores(checks: u32, interval: Duration, port: u16) -> Result<f64, Failure> {
    let rate = checks / u32::try_from(interval.as_secs())?;
    let pace = Pace::Rate { rate, tick: TICK };
    let before = gauge::connections()?;
    let mut arm = arms::floor(Floor { kind: Kind::Http, port, targets: checks, pace })?;
    std::thread::sleep(Duration::from_secs(10));
    arm.check_running()?;
    let each = gauge::cpu(arm.pid())?.as_secs_f64() / figure(gauge::connections()? - before);
    Ok(each * f64::from(rate))
}

/// Reads `/metrics`.
fn account() -> Result<Account, Failure> {
    let client = Client::connect(([127, 0, 0, 1], API).into(), TIMEOUT)?;
    Account::of(&client.send_once(Request::get("/metrics"))?.text())
}

/// The 99th percentile of the lateness of a loop that only waits for a 1 ms timer, for events that
/// are due at any moment within the millisecond.
fn bare_lateness(lasting: Duration) -> Result<f64, Failure> {
    const PERIOD: Duration = Duration::from_millis(1);
    let all = rustix::thread::sched_getaffinity(None)?;
    let mut cpu = CpuSet::new();
    cpu.set(0);
    rustix::thread::sched_setaffinity(None, &cpu)?;
    let timer = time::timerfd_create(TimerfdClockId::Monotonic, TimerfdFlags::empty())?;
    let every = Timespec { tv_sec: 0, tv_nsec: i64::from(PERIOD.subsec_nanos()) };
    let setting = Itimerspec { it_interval: every, it_value: every };
    time::timerfd_settime(&timer, TimerfdTimerFlags::empty(), &setting)?;
    let start = Instant::now();
    let (mut late, mut due) = (Vec::new(), Duration::ZERO);
    while start.elapsed() < lasting {
        rustix::io::read(&timer, &mut [0; 8])?;
        let now = start.elapsed();
        // Twenty per millisecond, as for a daemon with 20,000 probes a second.
        while due <= now {
            late.push(now.saturating_sub(due).as_secs_f64());
            due += PERIOD / 20;
        }
    }
    rustix::thread::sched_setaffinity(None, &all)?;
    late.sort_by(f64::total_cmp);
    Ok(late[late.len() * 99 / 100])
}
