//! The scheduler's timing wheel compared with a binary heap: a million checks with one interval,
//! for three intervals.
//!
//! ```text
//! cargo bench --profile fast --config profile.fast.package.rollcall.opt-level=3 --bench wheel [-- --quick]
//! ```
//!
//! An operation is one check that fires and is reinserted an interval later, shifted by a jitter of
//! 5 %, as the scheduler does. The time covers the whole run, including steps at which nothing fires.
//! Memory is the growth of the process in the first round, before there is any to use again.

#![warn(clippy::cognitive_complexity)]

#[path = "common/lib.rs"]
mod common;
#[expect(unused_imports, reason = "its own tests, which are not run here, need them")]
#[path = "../crates/scheduler/src/wheel.rs"]
mod wheel;

use std::{cmp::Reverse, collections::BinaryHeap};

use tokio::time::Instant;

use self::{
    common::{
        Failure, figure, gauge,
        report::{Goal, Report},
    },
    wheel::Wheel,
};

const ENTRIES: u32 = 1_000_000;

/// 60 s in the wheel's usual steps of 1 ms.
const INTERVAL: u32 = 60_000;

/// The maximum shift of a run in either direction.
const JITTER: u32 = INTERVAL / 20;

const LAPS: u32 = 3;

/// The results of one queue.
struct Figures {
    bytes: f64,
    insert: f64,
    fire: f64,
}

/// Pseudo-random numbers: xorshift by Marsaglia (2003).
struct Dice(u64);

impl Dice {
    fn below(&mut self, n: u32) -> u32 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        u32::try_from(((self.0 >> 32) * u64::from(n)) >> 32).unwrap_or(0)
    }

    /// The step of the run that follows the one at `step`.
    fn next(&mut self, step: u32) -> u32 {
        step + INTERVAL - JITTER + self.below(2 * JITTER + 1)
    }
}

fn main() -> Result<(), Failure> {
    let mut report = Report::default();
    for round in 0..common::rounds() {
        for (name, figures) in [("wheel", run_wheel()?), ("binary heap", run_heap()?)] {
            let goal = |must, stretch| (name == "wheel").then_some(Goal::AtMost(must, stretch));
            if round == 0 {
                report.put(&format!("{name}: per entry"), "B", goal(16.0, 8.0), figures.bytes);
            }
            report.add(&format!("{name}: insert"), "ns", figures.insert);
            report.put(
                &format!("{name}: fire and reinsert"),
                "ns",
                goal(150.0, 80.0),
                figures.fire,
            );
        }
    }
    report.finish("due-queue")
}

fn run_wheel() -> Result<Figures, Failure> {
    let before = resident()?;
    let mut dice = Dice(0x9e37_79b9_7f4a_7c15);
    let mut wheel = Wheel::default();
    let start = Instant::now();
    for entry in 0..ENTRIES {
        wheel.insert(entry, dice.below(INTERVAL).into());
    }
    let insert = per_entry(start, ENTRIES);
    let bytes = grown(before)?;
    let (mut fired, mut count, start) = (Vec::new(), 0, Instant::now());
    for step in 0..LAPS * INTERVAL {
        wheel.advance(step.into(), &mut fired);
        count += u32::try_from(fired.len())?;
        for entry in fired.drain(..) {
            wheel.insert(entry, dice.next(step).into());
        }
    }
    Ok(Figures { bytes, insert, fire: per_entry(start, count) })
}

fn run_heap() -> Result<Figures, Failure> {
    let before = resident()?;
    let mut dice = Dice(0x9e37_79b9_7f4a_7c15);
    let mut heap = BinaryHeap::new();
    let start = Instant::now();
    for entry in 0..ENTRIES {
        heap.push(Reverse((dice.below(INTERVAL), entry)));
    }
    let insert = per_entry(start, ENTRIES);
    let bytes = grown(before)?;
    let (mut count, start) = (0, Instant::now());
    for step in 0..LAPS * INTERVAL {
        while let Some(Reverse((due, entry))) = heap.peek().copied()
            && due <= step
        {
            heap.pop();
            heap.push(Reverse((dice.next(step), entry)));
            count += 1;
        }
    }
    Ok(Figures { bytes, insert, fire: per_entry(start, count) })
}

fn per_entry(start: Instant, count: u32) -> f64 {
    start.elapsed().as_secs_f64() * 1e9 / f64::from(count)
}

fn grown(before: u64) -> Result<f64, Failure> {
    Ok(figure(resident()?.saturating_sub(before)) / f64::from(ENTRIES))
}

/// Resident memory of the process, in bytes.
fn resident() -> Result<u64, Failure> {
    Ok(gauge::memory(std::process::id())?.0)
}
