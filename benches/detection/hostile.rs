//! Hostile targets next to good ones: how late the good ones are probed, and how much memory the
//! daemon uses.

use std::{
    fmt::Write as _,
    io,
    net::SocketAddr,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use tokio::{
    net::TcpStream,
    time::{Instant, sleep},
};

use crate::{
    Failure, Plan, config, harm,
    report::Report,
    support::responder::{
        Idle, OK_AND_CLOSE, Responder, hostile, listen_on_ports, read_request, respond,
    },
};

/// Number of good targets.
const GOOD: usize = 200;

/// Number of hostile targets of each kind.
const EACH: usize = 20;

const INTERVAL: Duration = Duration::from_secs(1);

/// The schedule of all checks. Without jitter every run stays on its grid, so lateness is visible
/// from outside; without backoff, failing targets are probed as often as healthy ones.
const RHYTHM: &str =
    "interval: 1s, timeout: 900ms, jitter: 0%, max_backoff: 1, allow_fast_interval: true";

/// When good targets were probed, with their numbers.
type Asked = Arc<Mutex<Vec<(usize, Instant)>>>;

/// The results of one trial.
struct Measured {
    runs: usize,
    half: Duration,
    most: Duration,
    all: Duration,
    /// Memory in MB: at the start of the measurement, at its peak, and at the end.
    memory: [f64; 3],
}

pub(crate) async fn measure(plan: Plan, report: &mut Report) -> Result<(), Failure> {
    let asked = Asked::default();
    let good = good(&asked)?;
    let kinds = harm::all();
    let scripts: Vec<_> = kinds.iter().flat_map(|kind| vec![kind.script.clone(); EACH]).collect();
    let hostile = hostile::start(&scripts)?;
    let mut config = String::from("scheduler: { max_in_flight_per_host: 5000 }\nservices:\n");
    service(&mut config, "good", "http: {}", &good.addresses)?;
    let calm = trial(plan, &config, &asked).await?;
    for (kind, targets) in kinds.iter().zip(hostile.addresses.chunks(EACH)) {
        service(&mut config, kind.name, kind.check, targets)?;
    }
    let rough = trial(plan, &config, &asked).await?;
    report.title(
        "200 good targets asked every second",
        &["runs", "p50 late", "p99 late", "max late", "MB, begin", "MB, most", "MB, end"],
    );
    report.row("alone", &calm.cells());
    report.row(&format!("beside {} hostile ones", kinds.len() * EACH), &rough.cells());
    let moved = (rough.most.as_secs_f64() - calm.most.as_secs_f64()) * 1000.0;
    report.say(&format!("p99 moves by {moved:.1} ms; goal: less than 20 ms"));
    Ok(())
}

impl Measured {
    fn cells(&self) -> [String; 7] {
        let millis = |time: Duration| format!("{:.1} ms", time.as_secs_f64() * 1000.0);
        let [begin, most, end] = self.memory.map(|bytes| format!("{bytes:.1}"));
        let [half, p99, all] = [self.half, self.most, self.all].map(millis);
        [self.runs.to_string(), half, p99, all, begin, most, end]
    }
}

fn service(
    config: &mut String,
    name: &str,
    check: &str,
    targets: &[SocketAddr],
) -> Result<(), Failure> {
    writeln!(config, "- name: {name}\n  checks: [{{ id: c, {check}, {RHYTHM} }}]\n  instances:")?;
    for (n, at) in targets.iter().enumerate() {
        let (ip, port) = (at.ip(), at.port());
        writeln!(config, "  - {{ id: {name}-{n}, address: {ip}, port: {port} }}")?;
    }
    Ok(())
}

async fn trial(plan: Plan, config: &str, asked: &Asked) -> Result<Measured, Failure> {
    let daemon = config::start(config)?;
    // Until all checks have a verdict and dead targets are probed at their usual rate.
    sleep(Duration::from_secs(10)).await;
    let take = || std::mem::take(&mut *asked.lock().unwrap_or_else(PoisonError::into_inner));
    drop(take());
    let mut memory = Vec::new();
    for _ in 0..plan.hostile_seconds {
        memory.push(daemon.metrics().await?.sum("process_resident_memory_bytes", "") / 1e6);
        sleep(Duration::from_secs(1)).await;
    }
    let mut late = lateness(&take());
    let well = daemon.metrics().await?;
    let well = well.targets("1").filter(|target| target.starts_with("good-")).count();
    if well != GOOD {
        return Err(format!("{well} of {GOOD} good targets are well").into());
    }
    late.sort_unstable();
    let at = |percent: usize| {
        let place = (late.len() * percent).div_ceil(100).saturating_sub(1);
        late.get(place).copied().unwrap_or_default()
    };
    let highest = memory.iter().copied().fold(0.0, f64::max);
    let (first, last) = (memory.first().copied(), memory.last().copied());
    Ok(Measured {
        runs: late.len(),
        half: at(50),
        most: at(99),
        all: at(100),
        memory: [first.unwrap_or(0.0), highest, last.unwrap_or(0.0)],
    })
}

/// How late each request was, relative to its target's place on the grid. The earliest request of
/// the target defines that place.
fn lateness(asked: &[(usize, Instant)]) -> Vec<Duration> {
    let Some((_, start)) = asked.first().copied() else { return Vec::new() };
    let mut late = Vec::new();
    for target in 0..GOOD {
        let times = asked.iter().filter(|(of, _)| *of == target).map(|(_, at)| *at - start);
        let offsets: Vec<Duration> = times.map(offset).collect();
        // Offsets close to the end of an interval are shifted by half an interval, so that they do
        // not wrap around.
        let is_split = offsets.iter().any(|at| *at < INTERVAL / 4)
            && offsets.iter().any(|at| *at > INTERVAL * 3 / 4);
        let turned = |at: &Duration| if is_split { offset(*at + INTERVAL / 2) } else { *at };
        let offsets: Vec<Duration> = offsets.iter().map(turned).collect();
        let earliest = offsets.iter().min().copied().unwrap_or_default();
        late.extend(offsets.iter().map(|at| at.saturating_sub(earliest)));
    }
    late
}

/// The offset of a moment within its interval.
fn offset(time: Duration) -> Duration {
    let micros = time.as_micros() % INTERVAL.as_micros();
    Duration::from_micros(u64::try_from(micros).unwrap_or(0))
}

/// Starts the good targets, which record when they are probed.
fn good(asked: &Asked) -> io::Result<Responder> {
    Responder::start(listen_on_ports(GOOD)?, Idle::Sleep, |number| {
        let asked = Arc::clone(asked);
        move |stream| answer(stream, number, Arc::clone(&asked))
    })
}

async fn answer(mut stream: TcpStream, number: usize, record: Asked) -> io::Result<()> {
    read_request(&mut stream).await?;
    let now = Instant::now();
    record.lock().unwrap_or_else(PoisonError::into_inner).push((number, now));
    respond(&mut stream, OK_AND_CLOSE).await
}
