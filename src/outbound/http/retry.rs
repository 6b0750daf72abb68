//! Repeats a request that may succeed later, with jittered exponential back-off.

use std::time::Duration;

use backon::{BackoffBuilder as _, ExponentialBuilder};
use http::{HeaderMap, header};
use tokio::time::sleep;

use super::{Error, breaker::Breaker};
use crate::model::clock;

/// Two retries, after 0.2 to 0.4 s and after 0.8 to 1.6 s.
const BACKOFF: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(Duration::from_millis(200))
    .with_factor(4.0)
    .with_max_times(2)
    .with_jitter();

/// A request fails rather than wait longer than this for its next attempt.
const LONGEST_WAIT: Duration = Duration::from_secs(5);

pub(super) async fn run<T, F>(breaker: &Breaker, attempt: impl Fn() -> F) -> Result<T, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    let mut delays = BACKOFF.build();
    loop {
        breaker.admit()?;
        let result = attempt().await;
        breaker.record(result.as_ref().err());
        let may_pass = result.as_ref().is_err_and(breaker.may_pass);
        let delay = delays.next().map(|delay| delay.max(breaker.pause()));
        match delay.filter(|delay| may_pass && *delay <= LONGEST_WAIT) {
            Some(delay) => sleep(delay).await,
            None => return result,
        }
    }
}

/// The pause that a response asks for, in seconds or until a date (RFC 9110, 10.2.3).
pub(super) fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get(header::RETRY_AFTER)?.to_str().ok()?.trim();
    let until_date =
        || Some(super::parse_date(text)?.since(super::date(headers).unwrap_or_else(clock::now)));
    text.parse().ok().map(Duration::from_secs).or_else(until_date)
}
