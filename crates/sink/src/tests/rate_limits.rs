//! One address behind a proxy that limits requests, where the daemon's own extra probes can fail.

use rollcall_model::{Answer, Outcome, Reason};

use super::*;

/// By default it passes everything on.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Proxy {
    /// Like nginx's `limit_req` with `nodelay`: one request in each period, and so many more in a burst.
    period: Ms,
    burst: Ms,
    /// The status of the one request that fails, which is the first after two minutes.
    mishap: Option<u16>,
    /// The status that it gives for the errors of the service.
    relabels_errors: Option<u16>,
}

#[derive(Debug, Default)]
pub(super) struct ProxyState {
    /// When the requests that it has let pass are paid off.
    paid_off: Ms,
    has_had_mishap: bool,
    refusals: usize,
}

const fn failure(status: u16) -> (Outcome, Answer) {
    (Outcome::Failure(Reason::Status), Answer::Http(status))
}

impl Proxy {
    pub(super) fn relay(
        &self,
        state: &mut ProxyState,
        now: Ms,
        response: (Outcome, Answer),
    ) -> (Outcome, Answer) {
        if state.paid_off - now > self.burst * self.period {
            state.refusals += 1;
            return failure(503);
        }
        state.paid_off = state.paid_off.max(now) + self.period;
        if let Some(status) = self.mishap.filter(|_| now >= 2 * MINUTE && !state.has_had_mishap) {
            state.has_had_mishap = true;
            return failure(status);
        }
        self.relabels_errors.filter(|_| response.1 == Answer::Http(500)).map_or(response, failure)
    }
}

fn behind(proxy: Proxy, interval: Ms, seed: u64) -> Script {
    let mut script = Script { proxy, interval: Some(interval), ..Script::single(seed, 8 * MINUTE) };
    script.services[0].keeps_connections = false;
    script
}

#[test]
fn one_error_behind_a_limit_that_the_interval_keeps_pages_nobody() {
    // Without a burst, a 503 that is confirmed by the limit's cannot be told from an outage.
    let mishaps = [(502, 0), (502, 1), (503, 1), (502, 3), (503, 3), (503, 5)];
    for (interval, period) in [(30, 10), (30, 25), (10, 2), (10, 6), (60, 10)] {
        for (seed, (status, burst)) in (0..).zip(mishaps) {
            let proxy =
                Proxy { period: period * SECOND, burst, mishap: Some(status), ..Proxy::default() };
            let heard = play(&behind(proxy, interval * SECOND, seed));
            let scene = format!("{interval} s, {proxy:?}: {:?}", heard.log);
            assert!(heard.pages.is_empty() && heard.chat.is_empty(), "{scene}");
            assert!(heard.proxy.refusals <= 12, "{} refusals at {scene}", heard.proxy.refusals);
        }
    }
}

#[test]
fn follow_ups_come_at_ten_times_the_chosen_rate_at_most() {
    let proxy = Proxy { period: 5 * SECOND, burst: 2, mishap: Some(502), ..Proxy::default() };
    let heard = play(&behind(proxy, MINUTE, 1));
    assert_eq!(heard.proxy.refusals, 0);
    assert!(heard.probes[&0] >= 8 + 12, "{:?}", heard.probes);
}

#[test]
fn a_bad_back_end_that_answers_like_a_limit_pages_within_two_minutes() {
    let all = seeds(100, 400);
    let late = find(all.clone(), |seed| {
        let proxy = Proxy { relabels_errors: Some(503), ..Proxy::default() };
        let mut script = Script { proxy, ..Script::single(seed, 3 * MINUTE) };
        script.errors("assets", MINUTE..script.length, 333);
        first_ring(&play(&script), Receiver::Pager, MINUTE).is_none().then_some(seed)
    });
    assert!(late.len() * 20 <= all.count(), "{late:?}");
}

#[test]
fn an_outage_that_begins_during_the_follow_ups_pages_within_the_usual_time() {
    for began in (2 * MINUTE..150 * SECOND).step_by(1700) {
        let proxy = Proxy { mishap: Some(502), ..Proxy::default() };
        let mut script = Script { length: 3 * MINUTE, ..behind(proxy, 10 * SECOND, 1) };
        script.outage("assets", began..script.length, false);
        let rang = first_ring(&play(&script), Receiver::Pager, began);
        assert!(rang.is_some_and(|after| after <= 13 * SECOND), "{began}: {rang:?}");
    }
}
