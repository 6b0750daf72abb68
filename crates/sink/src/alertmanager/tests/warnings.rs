//! When a service that is slow or warns is a ticket, from its probes to its direct alert.

use rollcall_probe::{LatencyBounds, Probe, parse_short};

use super::*;
use crate::alertmanager::alert::{SERVICE_WARNING, label};

/// What a probe finds, after how many milliseconds of its timeout of a second, and its detail.
#[derive(Debug, Clone, Copy)]
struct Reply(Outcome, u64, &'static str);

const FAST: Reply = Reply(Outcome::Success, 5, "");
const SLUGGISH: Reply = Reply(Outcome::Success, 700, "");
const DEAD: Reply = Reply(FAILS, 1, "refused");
const TOO_SLOW: Reply = Reply(
    Outcome::Warning(Reason::TimeoutResponse),
    800,
    "took 800ms, longer than `warning_latency` (300ms); most of it waiting for the answer",
);
const DISK: Reply =
    Reply(Outcome::Warning(Reason::Status), 5, "check_disk: exit code 1: DISK WARNING | /=91%");

const SLOW: &str =
    "web.shop is slow: 800 ms, where 300 ms is expected; most of it waiting for the answer.";
const NOTHING: [&str; 0] = [];

fn probe() -> Probe {
    let bounds = LatencyBounds { warning: Some(Duration::from_millis(300)), critical: None };
    Probe::new(&parse_short("tcp://127.0.0.1:1").unwrap().0).unwrap().bounded(bounds)
}

/// A daemon with the instances `a`, `b` and `c`.
fn rig(folder: &Folder, probe: fn() -> Probe) -> Rig {
    let rig = Rig::new(folder.path(), &[]);
    for id in ["a", "b", "c"] {
        rig.world.register_with_probe(id, probe());
    }
    rig
}

impl Rig {
    /// Has `a`, `b` and `c` reply so, and lets `seconds` pass.
    async fn reply_once(&self, replies: [Reply; 3], seconds: u64) {
        for (id, Reply(outcome, millis, detail)) in ["a", "b", "c"].into_iter().zip(replies) {
            let observation =
                Observation::new(clock::now(), Duration::from_millis(millis), outcome);
            self.world.record(id, Observation { detail: Some(detail.into()), ..observation });
        }
        sleep(Duration::from_secs(seconds)).await;
    }

    /// Has them reply so every ten seconds. Returns what is told meanwhile.
    async fn reply(&self, replies: [Reply; 3], seconds: u64) -> Vec<String> {
        let before = self.last_word();
        let mut words: Vec<_> = before.iter().cloned().collect();
        for _ in 0..seconds / 10 {
            self.reply_once(replies, 10).await;
            words.extend(self.last_word());
        }
        // Alerts and their ends are repeated.
        words.dedup();
        words.split_off(usize::from(before.is_some()))
    }

    /// The description of the last alert about a warning, or "end".
    fn last_word(&self) -> Option<String> {
        let sent = self.sent.borrow();
        let last = sent.iter().rfind(|it| label(&it.labels, "alertname") == SERVICE_WARNING)?;
        assert_eq!(last.severity(), "warning");
        Some(if last.is_end() { "end".to_owned() } else { last.annotations["description"].clone() })
    }
}

#[tokio::test(start_paused = true)]
async fn a_check_in_warning_is_one_ticket_after_a_minute_until_it_has_passed_for_one() {
    for (reply, words) in [(TOO_SLOW, SLOW), (DISK, "web.shop warns: exit code 1: DISK WARNING.")] {
        let folder = Folder::new();
        let rig = rig(&folder, probe);
        rig.run(async {
            for (replies, seconds) in [(FAST, 100), (reply, 50), (FAST, 10), (reply, 50)] {
                assert_eq!(rig.reply([replies; 3], seconds).await, NOTHING);
            }
            assert_eq!(rig.reply([reply; 3], 20).await, [words]);
            for (replies, seconds) in [(reply, 400), (FAST, 40), (reply, 10), (FAST, 50)] {
                assert_eq!(rig.reply([replies; 3], seconds).await, NOTHING);
            }
            assert_eq!(rig.reply([FAST; 3], 140).await, ["end"]);
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn most_probes_over_half_their_timeout_are_a_ticket_after_five_minutes() {
    let folder = Folder::new();
    let rig = rig(&folder, probe);
    rig.run(async {
        assert_eq!(rig.reply([SLUGGISH, FAST, FAST], 600).await, NOTHING);
        for (reply, seconds) in [(SLUGGISH, 200), (FAST, 10), (SLUGGISH, 80)] {
            assert_eq!(rig.reply([reply, reply, FAST], seconds).await, NOTHING);
        }
        let words = "web.shop is slow: 700 ms, over half of its timeout of 1 s.";
        assert_eq!(rig.reply([SLUGGISH, SLUGGISH, FAST], 20).await, [words]);
        assert_eq!(rig.world.check("a").slot.status(), Status::Passing);
        assert_eq!(rig.reply([DEAD; 3], 600).await, NOTHING);
        assert_eq!(rig.reply([FAST; 3], 300).await, ["end"]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn open_ports_do_not_outvote_a_slow_health_page() {
    let folder = Folder::new();
    let rig = rig(&folder, probe);
    let (page, _) = parse_short("http://127.0.0.1:1/").unwrap();
    rig.world.register_with_probe("a", Probe::new(&page).unwrap());
    let words = "web.shop is slow: 700 ms, over half of its timeout of 1 s.";
    rig.run(async { assert_eq!(rig.reply([SLUGGISH, FAST, FAST], 330).await, [words]) }).await;
}

#[tokio::test(start_paused = true)]
async fn neither_kubelets_probes_nor_the_forecast_of_an_expiry_are_this_ticket() {
    let of_kubelet: fn() -> Probe = || probe().copied_from_kubelet(true);
    let forecast = Reply(Outcome::Warning(Reason::TlsExpired), 5, "expires soon");
    for (probe, reply) in [(of_kubelet, SLUGGISH), (probe, forecast)] {
        let folder = Folder::new();
        let rig = rig(&folder, probe);
        rig.run(async { assert_eq!(rig.reply([reply; 3], 600).await, NOTHING) }).await;
    }
}

#[tokio::test(start_paused = true)]
async fn three_slow_answers_in_a_row_tell_nobody_however_long_the_interval() {
    let folder = Folder::new();
    let rig = rig(&folder, probe).without_samples();
    rig.run(async {
        for reply in [FAST, TOO_SLOW, TOO_SLOW, TOO_SLOW, FAST] {
            rig.reply_once([reply; 3], 400).await;
        }
        assert_eq!(rig.last_word(), None);
        for _ in 0..4 {
            rig.reply_once([TOO_SLOW; 3], 400).await;
        }
        assert_eq!(rig.last_word().as_deref(), Some(SLOW));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_slow_instance_that_dies_is_not_resolved_and_a_relapse_does_not_flap() {
    let folder = Folder::new();
    let rig = rig(&folder, probe);
    rig.run(async {
        assert_eq!(rig.reply([TOO_SLOW, FAST, FAST], 100).await, [SLOW]);
        assert_eq!(rig.reply([DEAD, FAST, FAST], 600).await, NOTHING);
        assert_eq!(rig.reply([FAST; 3], 80).await, ["end"]);
        assert_eq!(rig.reply([TOO_SLOW, FAST, FAST], 100).await, [SLOW]);
        assert_eq!(rig.reply([FAST; 3], 1200).await, NOTHING);
        assert_eq!(rig.reply([TOO_SLOW, FAST, FAST], 100).await, NOTHING);
        assert_eq!(rig.reply([FAST; 3], 1900).await, ["end"]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn no_ticket_begins_while_its_service_pages() {
    let folder = Folder::new();
    let rig = rig(&folder, probe);
    rig.run(async {
        assert_eq!(rig.reply([FAST; 3], 100).await, NOTHING);
        assert_eq!(rig.reply([TOO_SLOW, DEAD, DEAD], 600).await, NOTHING);
        assert_eq!(rig.reply([TOO_SLOW, FAST, FAST], 300).await, [SLOW]);
    })
    .await;
}
