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

use rollcall_monitor::incidents::Incidents;
use rollcall_outbound::http::{Client, Error, Handle};
use rollcall_scheduler::Pulse;

use super::observed::Observed;

const EVERY: Duration = Duration::from_secs(60);

/// How soon a request that was withheld is considered again. The first waits as long, so that Alertmanagers have
/// been contacted.
const RECHECK: Duration = Duration::from_secs(5);

/// How soon a request that has failed is repeated. Healthchecks.io limits a check to five requests a minute.
const RETRY: Duration = Duration::from_secs(15);

/// Why the switch has not been reset.
#[derive(Debug, thiserror::Error)]
enum Missed {
    #[error("{0}")]
    Withheld(String),
    #[error("{0}")]
    Failed(Error),
}

#[derive(Debug)]
pub struct DeadMansSwitch {
    /// Is set once the scheduler runs.
    pub pulse: Arc<OnceLock<Pulse>>,
    pub observed: Arc<Observed>,
    pub incidents: Incidents,
    /// The clients of each receiver, of which one has to work. All Alertmanagers are one receiver.
    pub receivers: watch::Receiver<Vec<Vec<Handle>>>,
}

impl DeadMansSwitch {
    /// Never returns.
    pub async fn run(self, client: Client) {
        let client = client.without_retries();
        let request = || async {
            client.ready().await;
            self.check().map_err(Missed::Withheld)?;
            let answer = client.send(Method::GET, HeaderMap::new(), Bytes::new()).await;
            answer.map(drop).map_err(Missed::Failed)
        };
        Box::pin(repeat(request)).await;
    }

    /// Fails with the reason for which an outage might not reach people.
    fn check(&self) -> Result<(), String> {
        if let Some(cause) = self.observed.check_table.blind_spots().hiding_outages() {
            return Err(format!("the blind spot `{}` hides outages", cause.as_str()));
        }
        let is_sampled = self.incidents.present().is_sampled && !self.incidents.is_outdated();
        if !(is_sampled && self.pulse.get().is_some_and(Pulse::is_felt)) {
            return Err("checks are not being probed and judged".to_owned());
        }
        let receivers = self.receivers.borrow();
        let failing = receivers.iter().filter(|all| all.iter().all(Handle::is_failing));
        failing.flatten().next().map_or(Ok(()), |client| {
            Err(format!("{} does not accept notifications", client.name()))
        })
    }
}

async fn repeat<F: Future<Output = Result<(), Missed>>>(request: impl Fn() -> F) {
    let mut problem = None;
    sleep(RECHECK).await;
    loop {
        let began = Instant::now();
        let before = std::mem::replace(&mut problem, request().await.err());
        match (&problem, before) {
            (Some(reason), None) => warn!(%reason, "The dead man's switch is not reset"),
            (None, Some(_)) => info!("The dead man's switch is reset again"),
            _ => {}
        }
        let next = match problem {
            None => (began + EVERY).max(Instant::now() + RETRY),
            Some(Missed::Withheld(_)) => began + RECHECK,
            // From its end, since the request may have waited for a `Retry-After`.
            Some(Missed::Failed(_)) => Instant::now() + RETRY,
        };
        sleep_until(next).await;
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use rollcall_monitor::blind_spots::{Cause, State};

    use super::*;
    use crate::testing::World;

    #[tokio::test(start_paused = true)]
    async fn it_is_reset_every_minute_and_soon_after_a_problem_has_ended() {
        let (start, resets) = (Instant::now(), RefCell::new(Vec::new()));
        let request = || async {
            let second = start.elapsed().as_secs();
            if (100..302).contains(&second) {
                return Err(Missed::Withheld(String::new()));
            }
            resets.borrow_mut().push(second);
            Ok(())
        };
        tokio::time::timeout(Duration::from_secs(400), repeat(request)).await.unwrap_err();
        assert_eq!(resets.take(), [5, 65, 305, 365]);
    }

    #[tokio::test(start_paused = true)]
    async fn it_is_withheld_once_outages_have_been_hidden_for_a_minute() {
        let switch = DeadMansSwitch {
            pulse: Arc::default(),
            observed: World::new(&[], None).observed,
            incidents: Incidents::default(),
            receivers: watch::channel(Vec::new()).1,
        };
        let state = State::hiding(Instant::now(), String::new());
        switch.observed.check_table.blind_spots().set(Cause::Abstaining, Some(state));
        let is_withheld = || switch.check().is_err_and(|reason| reason.contains("`abstaining`"));
        sleep(Duration::from_secs(59)).await;
        assert!(!is_withheld());
        sleep(Duration::from_secs(1)).await;
        assert!(is_withheld());
    }

    #[tokio::test(start_paused = true)]
    async fn one_that_refuses_gets_at_most_five_requests_a_minute() {
        let (start, requests) = (Instant::now(), RefCell::new(Vec::new()));
        let request = || async {
            requests.borrow_mut().push(start.elapsed().as_secs());
            Err(Missed::Failed(Error::Transport("reset".to_owned())))
        };
        tokio::time::timeout(Duration::from_secs(90), repeat(request)).await.unwrap_err();
        assert_eq!(requests.take(), [5, 20, 35, 50, 65, 80]);
    }
}
