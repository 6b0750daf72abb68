//! Requests a URL every minute while an outage would reach people, so that its owner can tell them when that stops.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use bytes::Bytes;
use http::{HeaderMap, Method};
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until},
};
use tracing::{info, warn};

use super::observed::Observed;
use crate::{
    monitor::incidents::Incidents,
    outbound::http::{Client, Handle},
    scheduler::Pulse,
};

const EVERY: Duration = Duration::from_secs(60);

/// How soon a request is made up for that was left out or has failed. The first waits as long, so that
/// Alertmanagers have been contacted.
const RETRY: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(crate) struct DeadMansSwitch {
    /// Is set once the scheduler runs.
    pub(crate) pulse: Arc<OnceLock<Pulse>>,
    pub(crate) observed: Arc<Observed>,
    pub(crate) incidents: Incidents,
    /// The clients of each receiver, of which one has to work. All Alertmanagers are one receiver.
    pub(crate) receivers: watch::Receiver<Vec<Vec<Handle>>>,
}

impl DeadMansSwitch {
    /// Never returns.
    pub(crate) async fn run(self, client: Client) {
        let request = || async {
            client.ready().await;
            self.check()?;
            let answer = client.send(Method::GET, HeaderMap::new(), Bytes::new()).await;
            answer.map(drop).map_err(|error| error.to_string())
        };
        Box::pin(repeat(request)).await;
    }

    /// Fails with the reason for which an outage might not reach people.
    fn check(&self) -> Result<(), String> {
        let is_sampled = self.incidents.present().is_sampled && !self.incidents.is_outdated();
        if !(is_sampled && self.pulse.get().is_some_and(Pulse::is_felt)) {
            return Err("checks are not being probed and judged".to_owned());
        }
        if self.observed.check_table.hub().is_some_and(|it| it.is_outdated) {
            return Err("the hub cannot judge the cluster".to_owned());
        }
        let receivers = self.receivers.borrow();
        let failing = receivers.iter().filter(|all| all.iter().all(Handle::is_failing));
        failing.flatten().next().map_or(Ok(()), |client| {
            Err(format!("{} does not accept notifications", client.name()))
        })
    }
}

async fn repeat<F: Future<Output = Result<(), String>>>(request: impl Fn() -> F) {
    let mut problem = None;
    sleep(RETRY).await;
    loop {
        let began = Instant::now();
        let before = std::mem::replace(&mut problem, request().await.err());
        match (&problem, before) {
            (Some(reason), None) => warn!(reason, "The dead man's switch is not reset"),
            (None, Some(_)) => info!("The dead man's switch is reset again"),
            _ => {}
        }
        sleep_until(began + if problem.is_some() { RETRY } else { EVERY }).await;
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn it_is_reset_every_minute_and_soon_after_a_problem_has_ended() {
        let (start, resets) = (Instant::now(), RefCell::new(Vec::new()));
        let request = || async {
            let second = start.elapsed().as_secs();
            if (100..302).contains(&second) {
                return Err(String::new());
            }
            resets.borrow_mut().push(second);
            Ok(())
        };
        tokio::time::timeout(Duration::from_secs(400), repeat(request)).await.unwrap_err();
        assert_eq!(resets.take(), [5, 65, 305, 365]);
    }
}
