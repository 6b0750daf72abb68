//! What the daemon's metrics say of its schedule.

/// Counts of the scheduler, since the start or for a while.
#[derive(Debug, Default)]
pub(crate) struct Account {
    /// Probes by lateness: upper bounds in seconds, with cumulative counts.
    lag: Vec<(f64, f64)>,
    /// Runs that were skipped, for any reason.
    pub(crate) skipped: f64,
    /// Checks in the schedule.
    pub(crate) checks: f64,
}

impl Account {
    /// Reads the text of `/metrics`.
    pub(crate) fn of(metrics: &str) -> Result<Self, super::Failure> {
        let mut account = Self::default();
        for line in metrics.lines().filter_map(|line| line.strip_prefix("rollcall_scheduler_")) {
            let (name, value) = line.rsplit_once(' ').ok_or("a sample without a value")?;
            let value: f64 = value.parse()?;
            if let Some(bound) = name.strip_prefix("lag_seconds_bucket{le=\"") {
                account.lag.push((bound.trim_end_matches("\"}").parse()?, value));
            } else if name.starts_with("skipped_runs_total") {
                account.skipped += value;
            } else if name == "queue_length" {
                account.checks = value;
            }
        }
        Ok(account)
    }

    /// What has happened since an earlier reading.
    pub(crate) fn since(mut self, before: &Self) -> Self {
        for ((_, now), (_, then)) in self.lag.iter_mut().zip(&before.lag) {
            *now -= then;
        }
        self.skipped -= before.skipped;
        self
    }

    /// A quantile of the lateness in milliseconds, interpolated linearly within its bucket.
    pub(crate) fn lateness(&self, share: f64) -> f64 {
        let rank = self.lag.last().map_or(0.0, |(_, all)| all * share);
        let (mut lower, mut below) = (0.0, 0.0);
        for &(upper, count) in &self.lag {
            if count >= rank {
                return 1e3 * (lower + (upper - lower) * (rank - below) / (count - below));
            }
            (lower, below) = (upper, count);
        }
        f64::NAN
    }
}
