//! A circuit breaker: after several failures in a row nothing is sent for a while, then one request
//! finds out whether the server is back.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use rollcall_model::sync::Mutex;
use rollcall_runtime::metrics::outbound::Series;

use super::Error;

/// Consecutive failed attempts that open the circuit.
const FAILURES: u32 = 5;

/// How long it stays open, plus up to a quarter. Short, since alerts wait for it.
const OPEN_FOR: Duration = Duration::from_secs(8);

/// The longest `Retry-After` that is honoured.
const LONGEST_PAUSE: Duration = Duration::from_secs(300);

/// A caller that has not tried again for so long has nothing left to send.
const GIVEN_UP: Duration = Duration::from_secs(60);

/// What a server refuses for its content is lost, and not tried again. That counts for longer than a dead man's switch
/// waits.
const LOST: Duration = Duration::from_secs(600);

#[derive(Debug)]
pub(super) struct Breaker {
    state: Mutex<State>,
    series: Series,
    /// Which errors are worth another attempt, and count towards opening the circuit.
    pub(super) may_pass: fn(&Error) -> bool,
}

#[derive(Debug, Default)]
struct State {
    failures: u32,
    open_until: Option<Instant>,
    /// If the last attempt has failed in any way, until when that counts.
    failing_until: Option<Instant>,
}

impl Breaker {
    pub(super) fn new(series: Series, may_pass: fn(&Error) -> bool) -> Self {
        Self { state: Mutex::default(), series, may_pass }
    }

    /// Whether an attempt may be made now. An open circuit admits one per period.
    pub(super) fn admit(&self) -> Result<(), Error> {
        let (mut state, now) = (self.state.lock(), Instant::now());
        match &mut state.open_until {
            Some(until) if now < *until => return Err(Error::CircuitOpen),
            Some(until) => *until = now + OPEN_FOR,
            None => {}
        }
        Ok(())
    }

    /// Counts the result of an attempt. A refusal such as 404 shows that the server is there.
    pub(super) fn record(&self, error: Option<&Error>) {
        let mut state = self.state.lock();
        match error {
            None => self.series.successes.inc(),
            Some(_) => self.series.failures.inc(),
        }
        if let Some(error) = error.filter(|error| (self.may_pass)(error)) {
            state.failures = state.failures.saturating_add(1);
            let tripped = state.failures >= FAILURES;
            let own = tripped.then(|| OPEN_FOR.mul_f64(rand::random_range(1.0..1.25)));
            let asked = match error {
                Error::Status { retry_after, .. } => retry_after.map(|d| d.min(LONGEST_PAUSE)),
                Error::Connect(_)
                | Error::Transport(_)
                | Error::Timeout(_)
                | Error::CircuitOpen => None,
            };
            state.open_until = own.max(asked).map(|pause| Instant::now() + pause);
        } else {
            *state = State::default();
        }
        let next = state.open_until.unwrap_or_else(Instant::now);
        state.failing_until =
            error.map(|it| next + if it.is_about_content() { LOST } else { GIVEN_UP });
        self.series.circuit_open.set(state.open_until.is_some().into());
    }

    pub(super) fn is_failing(&self) -> bool {
        self.state.lock().failing_until.is_some_and(|until| Instant::now() < until)
    }

    /// How long until the next attempt is admitted.
    pub(super) fn pause(&self) -> Duration {
        let until = self.state.lock().open_until;
        until.map_or(Duration::ZERO, |until| until.duration_since(Instant::now()))
    }

    pub(super) async fn ready(&self) {
        let until = self.state.lock().open_until;
        if let Some(until) = until {
            sleep_until(until).await;
        }
    }
}
