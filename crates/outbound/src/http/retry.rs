//! Repeats a request that may succeed later, with jittered exponential back-off.

use std::time::Duration;

use backon::{BackoffBuilder as _, ExponentialBuilder};
use http::HeaderMap;
use tokio::time::sleep;

use rollcall_model::clock;

use super::{Error, breaker::Breaker};

const RETRY_AFTER: &str = "retry-after";

pub(super) const RETRIES: usize = 2;

/// The first retry comes after 0.2 to 0.4 s, and the second after 0.8 to 1.6 s.
const BACKOFF: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(Duration::from_millis(200))
    .with_factor(4.0)
    .with_jitter();

/// A request fails rather than wait longer than this for its next attempt.
const LONGEST_WAIT: Duration = Duration::from_secs(5);

pub(super) async fn run<T, F>(
    breaker: &Breaker,
    retries: usize,
    attempt: impl Fn() -> F,
) -> Result<T, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    let mut delays = BACKOFF.with_max_times(retries).build();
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

/// The pause that the response to a request for `path` asks for, in seconds or until a date (RFC 9110, 10.2.3).
pub(super) fn retry_after(path: &str, headers: &HeaderMap) -> Option<Duration> {
    let text = |name| Some(headers.get(name)?.to_str().ok()?.trim());
    let seconds = |name| Duration::try_from_secs_f64(text(name)?.parse().ok()?).ok();
    let until_date = || {
        let date = super::parse_date(text(RETRY_AFTER)?)?;
        Some(date.since(super::date(headers).unwrap_or_else(clock::now)))
    };
    // Before version 8 of its API, which its webhook URLs still use, Discord counts in milliseconds. Its own header is
    // always in seconds, and so is an answer of the CDN in front of it, which has neither that nor `Via`.
    let old_paths = ["/api/webhooks/", "/api/v6/webhooks/", "/api/v7/webhooks/"];
    let reset = seconds("x-ratelimit-reset-after");
    let is_discord = old_paths.iter().any(|it| path.starts_with(it))
        && (reset.is_some() || text("via").is_some_and(|it| it.contains("google")));
    match seconds(RETRY_AFTER) {
        Some(asked) if is_discord => Some(asked / 1000).max(reset),
        asked => asked.or_else(until_date),
    }
}
