//! A scrape of 100,000 targets, compared with the `prometheus` crate holding the same data.
//!
//! ```text
//! cargo bench --profile fast --bench exposition [-- --quick]
//! ```
//!
//! Each measurement runs in its own process, in rotating order: it creates its data, scrapes once as a
//! warm-up, then three times.
//! CPU time is what the kernel reports for the thread (`/proc/thread-self/schedstat`). Extra memory
//! is the peak resident set during the scrapes (`VmHWM`, reset beforehand) minus the resident set
//! before them. rollcall's scrape discards each chunk, as it does after sending it; the crate's
//! encoder writes into a vector, as its users do. Neither includes the cost of sending. Before
//! that, the texts of both sides are compared for some thousand targets: every sample of the crate
//! must appear in rollcall's text with the same labels and value, and these families must have no
//! other samples.

#![warn(clippy::cognitive_complexity)]

#[path = "../common/lib.rs"]
mod common;
mod compare;
mod fleet;
mod peer;

use std::{fs, hint::black_box, io::Write as _, process::Command, sync::Arc};

use flate2::{Compression, write::GzEncoder};
use rollcall::{
    api::exposition::Scrape,
    metrics::{Config, Daemon},
    registry::Registry,
    store::Store,
};
use serde_json::{Value, json};

use self::{
    common::{
        Failure, figure, gauge,
        report::{Goal, Report},
    },
    peer::Peer,
};

const SCRAPES: usize = 3;

/// The names of the measurements: who renders the scrape, and whether it is compressed.
const ARMS: [&str; 4] = ["rollcall", "rollcall gzip", "crate", "crate gzip"];

fn main() -> Result<(), Failure> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if let Some(at) = arguments.iter().position(|argument| argument == "--arm") {
        let (arm, targets) = (&arguments[at + 1], arguments[at + 2].parse()?);
        return measure(arm, targets);
    }
    let targets = if common::has_flag("--quick") { 20_000 } else { 100_000 };
    let mut report = Report::default();
    report.add(
        "samples of 5000 targets that are the same on both sides",
        "",
        figure(compare::run(5_000)? as u64),
    );
    for round in 0..common::rounds() {
        let mut seconds = [0.0; ARMS.len()];
        for n in 0..ARMS.len() {
            // Rotates the order from round to round.
            let arm = (n + round) % ARMS.len();
            let output = Command::new(std::env::current_exe()?)
                .args(["--arm", ARMS[arm], &targets.to_string()])
                .output()?;
            if !output.status.success() {
                return Err(String::from_utf8_lossy(&output.stderr).into_owned().into());
            }
            let [took, bytes, extra] = serde_json::from_slice(&output.stdout)?;
            seconds[arm] = took;
            let name = ARMS[arm];
            report.add(&format!("{name}: CPU"), "ms", took * 1e3);
            report.add(&format!("{name}: size"), "MB", bytes / 1e6);
            let goal = name.starts_with("rollcall").then_some(Goal::AtMost(16.0, 16.0));
            report.put(&format!("{name}: extra memory"), "MB", goal, extra / 1e6);
        }
        report.aim("crate / rollcall", Goal::AtLeast(15.0, 30.0), seconds[2] / seconds[0]);
        report.add("crate / rollcall, both with gzip", "×", seconds[3] / seconds[1]);
    }
    report.finish("scrape")
}

/// Measures one arm; runs in a process of its own.
fn measure(arm: &str, targets: usize) -> Result<(), Failure> {
    let is_packed = arm.ends_with("gzip");
    let figures = if arm.starts_with("rollcall") {
        let registry = block_on(fleet::registry(targets))??;
        scrapes(|| Ok(ours(&registry, is_packed, &mut |_| {})))?
    } else {
        let peer = peer(targets)?;
        scrapes(|| {
            let text = peer.encode()?;
            Ok(if is_packed { pack(&text)?.len() } else { text.len() })
        })?
    };
    let mut out = std::io::stdout().lock();
    writeln!(out, "{figures}")?;
    Ok(())
}

fn block_on<T>(future: impl Future<Output = T>) -> Result<T, Failure> {
    Ok(tokio::runtime::Builder::new_current_thread().build()?.block_on(future))
}

/// The crate's registry, filled with all data.
pub(crate) fn peer(targets: usize) -> Result<Peer, Failure> {
    let peer = Peer::new()?;
    let mut last = String::new();
    for n in 0..targets {
        let seen = fleet::seen(n);
        if seen.service != last {
            peer.take_in_service(&seen.service);
        }
        peer.take_in(&seen);
        last = seen.service;
    }
    Ok(peer)
}

/// Renders one scrape with rollcall and returns its length in bytes.
pub(crate) fn ours(registry: &Registry, is_packed: bool, look: &mut dyn FnMut(&str)) -> usize {
    let (store, daemon) = (Arc::new(Store::in_memory()), Daemon::new());
    let mut scrape = Scrape::new(registry, store, daemon, &Config::default());
    let mut length = 0;
    if is_packed {
        let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
        while scrape.refill() {
            gzip.write_all(scrape.chunk().as_bytes()).unwrap_or_default();
            length += black_box(gzip.get_ref()).len();
            gzip.get_mut().clear();
        }
        return length + gzip.finish().unwrap_or_default().len();
    }
    while let Some(chunk) = scrape.next_chunk() {
        length += chunk.len();
        look(black_box(&chunk));
    }
    length
}

fn pack(text: &[u8]) -> Result<Vec<u8>, Failure> {
    let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
    gzip.write_all(text)?;
    Ok(gzip.finish()?)
}

/// Measures the cost of a scrape: seconds, bytes of text and bytes of extra memory.
fn scrapes(mut scrape: impl FnMut() -> Result<usize, Failure>) -> Result<Value, Failure> {
    let (before, _) = gauge::memory(std::process::id())?;
    // Resets the peak to the current value.
    fs::write("/proc/self/clear_refs", "5")?;
    let bytes = scrape()?;
    let mut seconds = Vec::new();
    for _ in 0..SCRAPES {
        let start = cpu()?;
        scrape()?;
        seconds.push(cpu()? - start);
    }
    seconds.sort_by(f64::total_cmp);
    let (_, peak) = gauge::memory(std::process::id())?;
    Ok(json!([seconds[SCRAPES / 2], bytes, peak.saturating_sub(before)]))
}

/// CPU time of this thread so far, in seconds.
fn cpu() -> Result<f64, Failure> {
    let stat = fs::read_to_string("/proc/thread-self/schedstat")?;
    let nanos: f64 = stat.split(' ').next().ok_or("no schedstat")?.parse()?;
    Ok(nanos / 1e9)
}
