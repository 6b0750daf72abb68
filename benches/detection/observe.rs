//! What a daemon reports of its targets.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::{
    Failure,
    support::{
        daemon::Daemon,
        http::{AsyncClient, Request},
    },
};

/// These do not block, since trials run side by side on one thread.
impl Daemon {
    pub(crate) async fn metrics(&self) -> Result<Metrics, Failure> {
        Ok(Metrics(AsyncClient::fetch(self.http, Request::get("/metrics")).await?.text()))
    }

    /// Number of checks published as critical.
    pub(crate) async fn published_criticals(&self) -> Result<usize, Failure> {
        let answer =
            AsyncClient::fetch(self.http, Request::get("/v1/health/state/critical")).await?;
        Ok(answer.text().matches("\"CheckID\"").count())
    }

    /// Waits until `targets` targets have been observed and all of them are healthy.
    pub(crate) async fn is_well(&self, targets: usize, within: Duration) -> Result<(), Failure> {
        let began = Instant::now();
        loop {
            let metrics = self.metrics().await?;
            let (well, dead) = (metrics.targets("1").count(), metrics.targets("0").count());
            if (well, dead) == (targets, 0) {
                return Ok(());
            }
            if began.elapsed() > within {
                return Err(format!("{well} of {targets} targets are well, {dead} dead").into());
            }
            sleep(Duration::from_millis(100)).await;
        }
    }
}

/// The text of one scrape.
pub(crate) struct Metrics(String);

impl Metrics {
    /// Sums a family's series whose labels contain `labels`.
    pub(crate) fn sum(&self, family: &str, labels: &str) -> f64 {
        let series = self.0.lines().filter_map(|line| line.strip_prefix(family));
        let series = series.filter(|rest| rest.starts_with(['{', ' ']) && rest.contains(labels));
        series.filter_map(|rest| rest.rsplit(' ').next()?.parse::<f64>().ok()).sum()
    }

    /// The targets with this health: `1` for healthy, `0` for critical.
    pub(crate) fn targets<'a>(&'a self, health: &'a str) -> impl Iterator<Item = &'a str> {
        self.0.lines().filter_map(move |line| {
            let rest = line.strip_prefix("rollcall_target_healthy{")?;
            let (labels, value) = rest.rsplit_once("} ")?;
            let (_, target) = labels.split_once("target=\"")?;
            (value == health).then(|| target.split('"').next()).flatten()
        })
    }
}
