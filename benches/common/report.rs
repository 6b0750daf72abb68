//! Results as a table for people, and as JSON for programs.

use std::{fmt::Write as _, fs, io::Write as _, path::Path};

use serde_json::json;

use super::{Failure, figure};

/// The target value of a figure.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Goal {
    /// Must not exceed the first value; ideally not the second either.
    AtMost(f64, f64),
    /// Must reach the first value; ideally the second too.
    AtLeast(f64, f64),
}

impl Goal {
    fn verdict(self, value: f64) -> &'static str {
        let (reached, surpassed) = match self {
            Self::AtMost(must, stretch) => (value <= must, value <= stretch),
            Self::AtLeast(must, stretch) => (value >= must, value >= stretch),
        };
        match (reached, surpassed) {
            (_, true) if self.is_stretched() => "met, stretch too",
            (true, _) => "met",
            (false, _) => "**missed**",
        }
    }

    fn is_stretched(self) -> bool {
        let (Self::AtMost(must, stretch) | Self::AtLeast(must, stretch)) = self;
        must.total_cmp(&stretch).is_ne()
    }

    fn text(self) -> String {
        let (sign, must, stretch) = match self {
            Self::AtMost(must, stretch) => ('≤', short(must), short(stretch)),
            Self::AtLeast(must, stretch) => ('≥', short(must), short(stretch)),
        };
        if self.is_stretched() {
            format!("{sign} {must} ({stretch})")
        } else {
            format!("{sign} {must}")
        }
    }
}

/// A number with about three significant digits, or all before the point.
fn short(value: f64) -> String {
    let scale = match value.abs() {
        100.0.. => 1.0,
        10.0.. => 10.0,
        _ => 100.0,
    };
    ((value * scale).round() / scale + 0.0).to_string()
}

struct Row {
    name: String,
    unit: &'static str,
    goal: Option<Goal>,
    values: Vec<f64>,
}

/// All results, in order of first appearance.
#[derive(Default)]
pub(crate) struct Report(Vec<Row>);

impl Report {
    /// Adds one round's result.
    pub(crate) fn add(&mut self, name: &str, unit: &'static str, value: f64) {
        self.put(name, unit, None, value);
    }

    /// Adds one round's ratio, which has a goal.
    pub(crate) fn aim(&mut self, name: &str, goal: Goal, value: f64) {
        self.put(name, "×", Some(goal), value);
    }

    /// Adds one round's result with a unit and an optional goal.
    pub(crate) fn put(&mut self, name: &str, unit: &'static str, goal: Option<Goal>, value: f64) {
        match self.0.iter_mut().find(|row| row.name == name) {
            Some(row) => row.values.push(value),
            None => {
                self.0.push(Row { name: name.to_owned(), unit, goal, values: vec![value] });
            }
        }
    }

    /// Adds the memory per check of a process with so many `resident` bytes, of which the user's own
    /// strings and an empty daemon take those that are `excused`.
    pub(crate) fn memory(&mut self, checks: u32, resident: u64, excused: u64) {
        let each = |bytes| figure(bytes) / f64::from(checks);
        self.add("resident memory of the process, per check", "B", each(resident));
        let name = "the same without ids, addresses and an empty daemon";
        self.put(name, "B", Some(Goal::AtMost(512.0, 300.0)), each(resident - excused));
    }

    /// Prints the table and writes `target/bench/TITLE.json`, unless nothing was measured.
    pub(crate) fn finish(self, title: &str) -> Result<(), Failure> {
        if self.0.is_empty() {
            return Ok(());
        }
        let mut table =
            vec![[title, "median", "min to max", "goal (stretch)", ""].map(String::from)];
        let mut rows = Vec::new();
        for Row { name, unit, goal, values } in self.0 {
            let mut sorted = values.clone();
            sorted.sort_by(f64::total_cmp);
            let [low, median, high] = [0, values.len() / 2, values.len() - 1].map(|at| sorted[at]);
            let range = (values.len() > 1).then(|| format!("{} to {}", short(low), short(high)));
            let (goal, verdict) = goal.map(|goal| (goal.text(), goal.verdict(median))).unzip();
            rows.push(json!({ "name": name, "unit": unit, "median": median, "rounds": values, "goal": goal }));
            let median = format!("{} {unit}", short(median));
            table.push(
                [Some(name), Some(median), range, goal, verdict.map(String::from)]
                    .map(Option::unwrap_or_default),
            );
        }
        writeln!(std::io::stdout().lock(), "{}", markdown(&table)?)?;
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("bench");
        fs::create_dir_all(&folder)?;
        let json = json!({ "host": host()?, "rows": rows });
        fs::write(folder.join(format!("{title}.json")), format!("{json:#}\n"))?;
        Ok(())
    }
}

/// A table with aligned columns, whose first row is its head.
fn markdown<const N: usize>(table: &[[String; N]]) -> Result<String, Failure> {
    let width = |at: usize| table.iter().map(|row| row[at].chars().count()).fold(3, usize::max);
    let rule = std::array::from_fn(|at| "-".repeat(width(at)));
    let mut text = String::new();
    for row in [&table[0], &rule].into_iter().chain(&table[1..]) {
        for (at, cell) in row.iter().enumerate() {
            write!(text, "| {cell:0$} ", width(at))?;
        }
        text.push_str("|\n");
    }
    Ok(text)
}

/// The processor and the kernel.
fn host() -> Result<String, Failure> {
    let info = fs::read_to_string("/proc/cpuinfo")?;
    let model = info.lines().find_map(|line| line.strip_prefix("model name\t: "));
    let kernel = fs::read_to_string("/proc/sys/kernel/osrelease")?;
    let kernel = kernel.split(['-', '\n']).next().unwrap_or_default();
    Ok(format!("{}, Linux {kernel}", model.unwrap_or(std::env::consts::ARCH)))
}
