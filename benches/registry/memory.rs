//! The memory of very many instances that were registered through the API, with tags, metadata and an
//! HTTP check on another port than their own.

use std::time::Duration;

use tokio::time::sleep;

use super::{Counting, Failure, Report, Server, common::figure, fill, temporary_folder};

/// Probes a second, which leave CPU time for the registrations.
const RATE: u32 = 8000;

pub(super) async fn run(instances: u32) -> Result<Report, Failure> {
    let (folder, target, mut report) = (temporary_folder()?, Counting::start()?, Report::default());
    let rollcall = Server::rollcall(folder.path())?;
    let (empty, interval) = (rollcall.resident()?, u64::from(instances / RATE));
    fill(&rollcall, instances, target.port(), &format!("{interval}s")).await?;
    // Until all have been probed, and their results are published.
    sleep(Duration::from_secs(interval + 30)).await;
    let own = |n: u32| {
        format!("svc-{}-{}127.1.{}.{}", n / 100, n % 100, n / 250 % 250, n % 250).len() as u64
    };
    let (resident, own) = (rollcall.resident()?, (0..instances).map(own).sum::<u64>());
    report.add("checks", "", instances.into());
    report.add("probes per check", "", figure(target.requests()) / f64::from(instances));
    report.memory(instances, resident, empty + own);
    Ok(report)
}
