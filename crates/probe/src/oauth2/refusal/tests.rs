//! What refusals cost, over days of paused time.

use std::sync::Arc;

use super::*;

const DAY: u64 = 86_400;

/// Probes targets every ten seconds with one token that has no end. `answer` gets the second, the
/// target, and the token's number. Returns the seconds at which tokens were replaced.
async fn replacements(
    seconds: u64,
    targets: u64,
    mut answer: impl FnMut(u64, u64, usize) -> (u64, Evidence),
) -> Vec<u64> {
    let issue = |occasion| Token::new(Arc::default(), occasion, Instant::now(), None);
    let (mut standings, mut token) = (Standings::default(), issue(Occasion::Expiry));
    let mut replaced = Vec::new();
    for second in (0..seconds).step_by(10) {
        let now = Instant::now();
        for target in 0..targets {
            let (key, evidence) = answer(second, target, replaced.len());
            let since = standings.observe(key, evidence, now);
            if since.is_some_and(|since| due(&token, since, evidence) <= now) {
                token = issue(Occasion::Refusal);
                replaced.push(second);
                let (key, evidence) = answer(second, target, replaced.len());
                standings.observe(key, evidence, now);
            }
        }
        tokio::time::advance(Duration::from_secs(10)).await;
    }
    replaced
}

fn accepted_if(is_accepted: bool) -> Evidence {
    if is_accepted { Evidence::Accepted } else { Evidence::Refused }
}

/// When tokens are replaced on the first day of a lasting refusal.
fn first_day() -> Vec<u64> {
    let doubling = [0, 10, 20, 40, 80, 160, 320, 640, 1280, 2560];
    doubling.into_iter().chain((5120..DAY).step_by(3600)).collect()
}

#[tokio::test(start_paused = true)]
async fn a_lasting_refusal_costs_33_tokens_on_the_first_day_and_729_in_a_month() {
    let month = replacements(30 * DAY, 1, |_, target, _| (target, Evidence::Refused)).await;
    assert_eq!(month[..33], first_day());
    assert_eq!((month[33], month.len()), (87_920, 729));
}

#[tokio::test(start_paused = true)]
async fn a_token_that_lacks_a_scope_is_kept_for_five_minutes_at_first() {
    let replaced = replacements(9000, 1, |_, target, _| (target, Evidence::LacksScope)).await;
    assert_eq!(replaced, [300, 600, 1200, 2400, 4800, 8400]);
}

#[tokio::test(start_paused = true)]
async fn many_targets_that_refuse_cost_as_much_as_one_even_if_they_come_and_go() {
    let later = |second: u64, target, _| (target, accepted_if(second == 0));
    assert_eq!(
        replacements(DAY, 20, later).await,
        first_day().iter().map(|it| it + 10).collect::<Vec<_>>()
    );
    let ever_new = |second: u64, _, _| (second, Evidence::Refused);
    assert_eq!(replacements(DAY, 1, ever_new).await, first_day());
}

#[tokio::test(start_paused = true)]
async fn one_target_neither_ends_the_pause_of_another_nor_waits_for_it() {
    let one_refuses = |_, target: u64, _| (target, accepted_if(target == 0));
    assert_eq!(replacements(DAY, 2, one_refuses).await, first_day());
    let revoked = |second: u64, target: u64, token: usize| {
        (target, accepted_if(target == 0 && (second < 80_000 || token > 31)))
    };
    assert_eq!(replacements(DAY, 2, revoked).await[31..], [80_000, 83_600]);
}

#[tokio::test(start_paused = true)]
async fn the_back_off_ends_when_a_token_is_accepted_but_not_when_the_target_is_down() {
    for (between, expected) in [(Evidence::Accepted, vec![3000, 3010]), (Evidence::None, vec![])] {
        let answer = |second: u64, target, _| {
            (target, if (2900..3000).contains(&second) { between } else { Evidence::Refused })
        };
        assert_eq!(replacements(3020, 1, answer).await[10..], expected);
    }
}

#[tokio::test(start_paused = true)]
async fn tokens_that_end_unannounced_are_replaced_at_once_every_time() {
    let answer = |second: u64, target, token: usize| {
        (target, accepted_if(u64::try_from(token).unwrap() == second / 300))
    };
    let expected: Vec<_> = (300..DAY).step_by(300).collect();
    assert_eq!(replacements(DAY, 3, answer).await, expected);
}

#[tokio::test(start_paused = true)]
async fn a_target_that_refuses_every_other_request_is_backed_off_from() {
    let mut is_accepted = false;
    let in_turn = |_, target, _| {
        is_accepted = !is_accepted;
        (target, accepted_if(is_accepted))
    };
    let replaced = replacements(DAY, 1, in_turn).await;
    assert!((30..40).contains(&replaced.len()), "{replaced:?}");
}

#[test]
fn targets_that_are_gone_are_forgotten() {
    let (mut standings, now) = (Standings::default(), Instant::now());
    for target in 0..=MAX_TARGETS {
        standings.observe(standings.key(target), Evidence::Accepted, now);
    }
    assert_eq!(standings.known.len(), 1);
}
