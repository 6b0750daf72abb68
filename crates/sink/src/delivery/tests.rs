//! What reaches a receiver that fails in various ways, in paused time.

use std::{
    fmt,
    path::Path,
    sync::atomic::{AtomicU16, AtomicUsize, Ordering::Relaxed},
};

use serde::Deserialize;

use rollcall_runtime::metrics::{Daemon, outbound::Outbound};

use super::*;
use crate::testing::Fake;

/// Such as `a1`: the first letter is the subject, and a dot at the end makes it an end.
#[derive(Debug, Serialize, Deserialize)]
struct Note<const BATCH: usize>(String);

impl<const BATCH: usize> Display for Note<BATCH> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl<const BATCH: usize> Notification for Note<BATCH> {
    type Subject = char;

    const IS_SUPERSEDED: bool = BATCH > 1;
    const CAPACITY: usize = 6;
    const BATCH: usize = BATCH;

    fn subject(&self) -> char {
        self.0.chars().next().unwrap()
    }

    fn is_end(&self) -> bool {
        self.0.ends_with('.')
    }

    fn rank(&self) -> u8 {
        self.subject().is_lowercase().into()
    }

    fn size(&self) -> usize {
        50 << 10
    }

    fn is_saved(&self) -> bool {
        true
    }

    fn summary(self: &Arc<Self>) -> Arc<Self> {
        Arc::clone(self)
    }
}

async fn open<const B: usize>(folder: &Path, notes: &str) -> Delivery<Note<B>> {
    let metrics = Outbound::register(&Daemon::new()).notifications("fake");
    let delivery = Delivery::open("fake", folder.join("outbox.json"), metrics).await;
    add(&delivery, notes);
    delivery
}

fn add<const B: usize>(delivery: &Delivery<Note<B>>, notes: &str) {
    delivery.extend(notes.split_whitespace().map(|note| Arc::new(Note(note.to_owned()))));
}

fn words<const B: usize>(notes: &[Arc<Note<B>>]) -> String {
    notes.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
}

/// Delivers while the test runs, then stops in order.
async fn run<N: Notification>(delivery: &Delivery<N>, to: &impl Receiver<N>, test: impl Future) {
    let closed = CancellationToken::new();
    tokio::join!(delivery.run(to, &closed), async {
        test.await;
        closed.cancel();
    });
}

#[tokio::test(start_paused = true)]
async fn no_failure_that_passes_loses_a_notification_or_the_order_of_its_subject() {
    for code in [0, 301, 401, 403, 404, 429, 500, 501, 502, 503, 507, 522] {
        let (folder, status) = (tempfile::tempdir().unwrap(), AtomicU16::new(code));
        let delivery = open::<1>(folder.path(), "a1 b1 a2 a3.").await;
        let fake = Fake::new(|_| status.load(Relaxed));
        run(&delivery, &fake, async {
            assert!(fake.within(600.0).await.is_empty());
            status.store(200, Relaxed);
            let mut notes = fake.within(11.0).await;
            if code == 0 {
                assert_eq!(words(&notes), "a1 b1 a2 a3.");
            }
            notes.sort_by_key(|note| note.subject());
            assert_eq!(words(&notes), "a1 a2 a3. b1", "{code}");
        })
        .await;
        assert_eq!((delivery.metrics.sent.get(), delivery.metrics.dropped.get()), (4, 0));
    }
}

#[tokio::test(start_paused = true)]
async fn one_that_always_fails_blocks_neither_other_subjects_nor_its_own() {
    for code in [400, 404, 500, 503] {
        let folder = tempfile::tempdir().unwrap();
        let delivery = open::<1>(folder.path(), "a! b1 a2. c1").await;
        let fake = Fake::new(|batch| if words(batch) == "a!" { code } else { 200 });
        run(&delivery, &fake, async {
            let mut notes = fake.within(0.3).await;
            assert_eq!(notes.iter().filter(|note| note.subject() != 'a').count(), 2, "{code}");
            notes.extend(fake.within(5.0).await);
            notes.sort_by_key(|note| note.subject());
            assert_eq!(words(&notes), "a2. b1 c1", "{code}");
        })
        .await;
        assert_eq!((delivery.metrics.dropped.get(), delivery.metrics.queue_length.get()), (1, 0));
    }
}

#[tokio::test(start_paused = true)]
async fn one_that_fails_for_an_hour_while_others_are_taken_is_kept() {
    let (folder, status) = (tempfile::tempdir().unwrap(), AtomicU16::new(500));
    let delivery = open::<1>(folder.path(), "a!").await;
    let fake = Fake::new(|batch| if words(batch) == "a!" { status.load(Relaxed) } else { 200 });
    run(&delivery, &fake, async {
        for _ in 0..60 {
            add(&delivery, "b1");
            assert_eq!(words(&fake.within(60.0).await), "b1");
        }
        status.store(200, Relaxed);
        assert_eq!(words(&fake.within(61.0).await), "a!");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_batch_is_bounded_in_bytes_and_split_until_it_is_accepted() {
    for (most, poison, expected, largest_expected) in [
        (100, "", "Z1 a2 b1 c1 d1 e1", 5),
        (2, "", "Z1 a2 b1 c1 d1 e1", 2),
        (100, "c1", "Z1 a2 b1 d1 e1", 2),
    ] {
        let (folder, largest) = (tempfile::tempdir().unwrap(), AtomicUsize::new(0));
        let delivery = open::<256>(folder.path(), "a1 b1 c1 d1 e1 a2 Z1").await;
        let fake = Fake::new(|batch| match batch.len() {
            count if count > most => 413,
            _ if batch.iter().any(|note: &Arc<Note<256>>| note.0 == poison) => 400,
            count => {
                largest.fetch_max(count, Relaxed);
                200
            }
        });
        run(&delivery, &fake, async { assert_eq!(words(&fake.within(1.0).await), expected) }).await;
        assert_eq!(largest.load(Relaxed), largest_expected, "{most} {poison}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_full_outbox_keeps_the_last_word_on_each_subject() {
    let folder = tempfile::tempdir().unwrap();
    let delivery = open::<1>(folder.path(), "a1 a2. a3 b1 c1 d1 b2 c2.").await;
    let fake = Fake::new(|_| 200);
    let test = async { assert_eq!(words(&fake.within(1.0).await), "a1 a2. a3 b2 d1") };
    run(&delivery, &fake, test).await;
    assert_eq!(delivery.metrics.dropped.get(), 3);
}

#[tokio::test(start_paused = true)]
async fn a_receiver_that_fails_every_request_does_not_make_the_outbox_grow_for_ever() {
    let (mut outbox, now) = (Outbox::<Note<1>>::default(), Instant::now());
    let note = |text: String| Arc::new(Note(text));
    outbox.assume(&note("A1".into()));
    for subject in 'a'..='z' {
        outbox.push(note(format!("{subject}1")), now);
        for entry in outbox.batch(usize::MAX, usize::MAX, now) {
            outbox.fail(&entry, true, now);
        }
        outbox.push(note(format!("{subject}2.")), now);
        assert!(outbox.len() < 2 * Note::<1>::CAPACITY, "{subject}");
    }
    // What has not ended still gets in, and so does the end of what the receiver has accepted.
    assert_eq!(["B1", "A2."].map(|text| outbox.push(note(text.into()), now)), [0, 0]);
    assert_eq!(['A', 'B', 'h', 'z'].map(|it| outbox.is_waiting(&it)), [true, true, true, false]);
}

#[tokio::test(start_paused = true)]
async fn a_restart_neither_loses_nor_repeats_and_a_stop_does_not_wait_for_a_dead_receiver() {
    let folder = tempfile::tempdir().unwrap();
    let first = open::<1>(folder.path(), "a1 b1 a2. c1").await;
    let (fake, began) =
        (Fake::new(|batch| if words(batch) == "a2." { 0 } else { 200 }), Instant::now());
    run(&first, &fake, async {}).await;
    assert_eq!((began.elapsed(), words(&fake.within(0.0).await)), (DRAIN, "a1 b1".into()));

    let (second, fake) = (open::<1>(folder.path(), "").await, Fake::new(|_| 200));
    assert_eq!(second.outbox().latest(&'b').unwrap().0, "b1");
    assert_eq!(second.outbox().serial(), 4);
    run(&second, &fake, async { assert_eq!(words(&fake.within(1.0).await), "a2. c1") }).await;
}

#[tokio::test(start_paused = true)]
async fn a_notification_is_on_disk_before_it_is_sent_unless_the_disk_fails() {
    let folder = tempfile::tempdir().unwrap();
    let is_on_disk = || std::fs::read_to_string(folder.path().join("outbox.json")).is_ok();
    let delivery = open::<1>(folder.path(), "a1").await;
    let fake = Fake::new(|_| if is_on_disk() { 200 } else { 400 });
    run(&delivery, &fake, async { assert_eq!(words(&fake.within(0.02).await), "a1") }).await;

    let (delivery, fake) =
        (open::<1>(&folder.path().join("absent"), "a1").await, Fake::new(|_| 200));
    run(&delivery, &fake, async { assert_eq!(words(&fake.within(0.02).await), "a1") }).await;
}

#[tokio::test]
async fn a_damaged_file_is_set_aside() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("outbox.json"), "{\"version\":1,").unwrap();
    assert_eq!(open::<1>(folder.path(), "").await.outbox().len(), 0);
    let kept = std::fs::read_dir(folder.path()).unwrap().next().unwrap().unwrap().file_name();
    assert!(kept.to_str().unwrap().starts_with("outbox.json.damaged-"), "{kept:?}");
}
