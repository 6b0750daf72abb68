//! What was acknowledged is there at the next start, or its loss is reported.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use serde_json::{Value, json};

use rollcall_model::clock::{Timestamp, played};

use super::durable::{Shaky, leave, open, set, value};
use crate::{
    Store, Tx, WriteError,
    kv::Entry,
    row::{Extras, Node, Service, ServiceShape, Session, Tombstone},
    with_causes,
};

async fn write<T>(store: &Store, change: impl FnOnce(&mut Tx<'_>) -> T) -> T {
    store.write(|tx| Ok::<_, WriteError>(change(tx))).await.unwrap()
}

fn segments(directory: &Path) -> Vec<PathBuf> {
    let paths = directory.read_dir().unwrap().map(|entry| entry.unwrap().path());
    let mut found: Vec<_> =
        paths.filter(|path| path.to_str().unwrap().contains("segment-")).collect();
    found.sort();
    found
}

/// Writes the keys `0` to `count - 1`, and closes the store.
async fn fill(directory: &Path, count: usize) {
    let (store, _store_writer) = open(directory, &Shaky::default(), u64::MAX);
    for n in 0..count {
        set(&store, &n.to_string(), "a value").await.unwrap();
    }
}

#[track_caller]
fn refusal(directory: &Path) -> String {
    with_causes(&Store::open(directory).map(drop).unwrap_err())
}

#[tokio::test]
async fn json_that_is_kept_as_given_is_read_back_from_the_log_and_from_a_snapshot() {
    let deep = (0..200).fold(json!(1), |inner, _| json!([inner]));
    let special = json!({ "$serde_json::private::RawValue": 5, "b": [null, -1, 0.1, true, "\n"] });
    for given in [deep, special] {
        for snapshot_after in [u64::MAX, 1] {
            let kept = || Some::<Value>(given.clone());
            let extras =
                Extras { proxy: kept(), connect: kept(), locality: kept(), ..Extras::default() };
            let shape = ServiceShape {
                node: "n".into(),
                name: "web".into(),
                extras: Some(Box::new(extras)),
                ..ServiceShape::default()
            };
            let service =
                Service { id: "web".into(), shape: Arc::new(shape), ..Service::default() };
            let (folder, disk) = (tempfile::tempdir().unwrap(), Shaky::default());
            let (store, store_writer) = open(folder.path(), &disk, snapshot_after);
            write(&store, |tx| {
                tx.put(Node { name: "n".into(), ..Node::default() });
                tx.put(service.clone());
                tx.put(Tombstone { service, ..Tombstone::default() });
            })
            .await;
            drop(store_writer);
            assert_eq!(store.totals().snapshots, u64::from(snapshot_after == 1));
            let (again, _store_writer) = open(folder.path(), &disk, u64::MAX);
            let rows = |store: &Store| store.read().all().collect::<Vec<_>>();
            assert_eq!((rows(&again).len(), rows(&again)), (3, rows(&store)));
        }
    }
}

#[tokio::test]
async fn a_closed_log_that_is_cut_at_any_byte_is_refused_and_left_alone() {
    let folder = tempfile::tempdir().unwrap();
    fill(folder.path(), 3).await;
    let segment = segments(folder.path()).pop().unwrap();
    let whole = fs::read(&segment).unwrap();
    let end = whole.iter().rposition(|byte| *byte != 0).unwrap() + 1;
    // From the end of the header on; cut off, or zeroed.
    for (cut, length) in (40..end).flat_map(|cut| [(cut, cut), (cut, whole.len())]) {
        let mut left = whole[..cut].to_vec();
        left.resize(length, 0);
        fs::write(&segment, &left).unwrap();
        let output = refusal(folder.path());
        assert!(output.contains(segment.to_str().unwrap()), "cut at {cut}: {output}");
        assert!(output.contains("lost changes that were acknowledged"), "cut at {cut}: {output}");
        assert_eq!(fs::read(&segment).unwrap(), left);
    }
    fs::write(&segment, &whole[..end]).unwrap();
    let (store, _store_writer) = Store::open(folder.path()).unwrap();
    assert!(value(&store, "2").is_some(), "the zeros after the data are not needed");
}

#[tokio::test]
async fn a_missing_last_segment_is_named_and_the_advice_works() {
    for (keys, is_only) in [(3, true), (60, false)] {
        let folder = tempfile::tempdir().unwrap();
        fill(folder.path(), keys).await;
        let mut all = segments(folder.path());
        assert_eq!(all.len() == 1, is_only);
        let last = all.pop().unwrap();
        fs::remove_file(&last).unwrap();
        let output = refusal(folder.path());
        assert!(
            output.contains(last.to_str().unwrap()) && output.contains("is missing"),
            "{output}"
        );
        assert!(
            output.contains("delete the file `closed`") && output.contains("backup"),
            "{output}"
        );
        fs::remove_file(folder.path().join("closed")).unwrap();
        let (store, _store_writer) = Store::open(folder.path()).unwrap();
        assert_eq!(value(&store, "0").is_some(), !is_only);
        assert_eq!(value(&store, &(keys - 1).to_string()), None);
    }
}

#[tokio::test]
async fn the_last_shutdown_still_counts_after_a_crash() {
    let folder = tempfile::tempdir().unwrap();
    fill(folder.path(), 3).await;
    let (store, _store_writer) = open(folder.path(), &Shaky::default(), u64::MAX);
    set(&store, "later", "1").await.unwrap();
    let crashed = leave(folder.path());
    assert_eq!(value(&Store::open(crashed.path()).unwrap().0, "later").as_deref(), Some("1"));
    let crashed = leave(folder.path());
    let segment = fs::File::options().write(true).open(&segments(crashed.path())[0]).unwrap();
    segment.set_len(100).unwrap();
    assert!(refusal(crashed.path()).contains("lost changes"));
}

#[tokio::test]
async fn a_damaged_record_of_the_shutdown_keeps_no_intact_log_from_opening() {
    let folder = tempfile::tempdir().unwrap();
    fill(folder.path(), 3).await;
    let closed = folder.path().join("closed");
    let good = fs::read(&closed).unwrap();
    fs::write(&closed, &good[..30]).unwrap();
    assert!(value(&Store::open(folder.path()).unwrap().0, "2").is_some());
    assert_eq!(fs::read(&closed).unwrap(), good, "it is replaced");
}

#[tokio::test]
async fn no_write_is_acknowledged_into_files_that_the_next_start_will_not_find() {
    let harms: [fn(&Path); 5] = [
        |path| fs::remove_dir_all(path).unwrap(),
        |path| fs::remove_file(&segments(path)[0]).unwrap(),
        |path| fs::write(&segments(path)[0], "").unwrap(),
        |path| {
            let segment = segments(path).remove(0);
            fs::copy(&segment, path.join("copy")).unwrap();
            fs::rename(path.join("copy"), segment).unwrap();
        },
        |path| {
            fs::remove_dir_all(path).unwrap();
            fs::create_dir(path).unwrap();
        },
    ];
    for (n, harm) in harms.into_iter().enumerate() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("registry");
        let (store, _store_writer) = Store::open(&path).unwrap();
        set(&store, "a", "1").await.unwrap();
        harm(&path);
        // The second attempt must not start a new segment that follows nothing.
        for _ in 0..2 {
            let output = set(&store, "a", "2").await.unwrap_err().cause();
            assert!(output.contains("while rollcall was running"), "{n}: {output}");
            assert!(
                output.contains(path.to_str().unwrap()) && output.contains("backup"),
                "{output}"
            );
        }
        assert_eq!(value(&store, "a").as_deref(), Some("1"));
    }
}

#[tokio::test]
async fn a_directory_that_is_moved_back_is_written_to_again() {
    let folder = tempfile::tempdir().unwrap();
    let (path, away) = (folder.path().join("registry"), folder.path().join("away"));
    let (store, store_writer) = Store::open(&path).unwrap();
    fs::rename(&path, &away).unwrap();
    set(&store, "a", "1").await.unwrap_err();
    fs::rename(&away, &path).unwrap();
    set(&store, "b", "2").await.unwrap();
    drop(store_writer);
    let (store, _store_writer) = Store::open(&path).unwrap();
    assert_eq!((value(&store, "a"), value(&store, "b")), (None, Some("2".into())));
}

#[tokio::test]
async fn a_directory_that_took_the_place_of_the_open_one_is_not_touched() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("registry");
    let (store, store_writer) = Store::open(&path).unwrap();
    set(&store, "a", "1").await.unwrap();
    fs::rename(&path, folder.path().join("away")).unwrap();
    fs::create_dir(&path).unwrap();
    drop(store_writer);
    assert_eq!(path.read_dir().unwrap().count(), 0);
}

fn acquire(tx: &mut Tx<'_>, session: &str) -> bool {
    tx.acquire(Entry { key: "k".into(), value: Arc::new([]), flags: 0 }, session).unwrap()
}

/// Starts a lock delay of 15 s on the key `k`, and creates the session `next`.
fn begin_delay(tx: &mut Tx<'_>) {
    tx.put(Node { name: "n".into(), ..Node::default() });
    for id in ["first", "next"] {
        let lock_delay = 15_000_000_000;
        let session = Session { id: id.into(), node: "n".into(), lock_delay, ..Session::default() };
        tx.create_session(session).unwrap();
    }
    assert!(acquire(tx, "first"));
    tx.destroy_session("first");
}

/// The whole seconds until the key can be acquired.
async fn seconds_until_free(store: &Store) -> u64 {
    for second in 0..=600 {
        write(store, |tx| {
            tx.sweep_delays();
        })
        .await;
        if write(store, |tx| acquire(tx, "next")).await {
            return second;
        }
        tokio::time::advance(Duration::from_secs(1)).await;
    }
    panic!("the delay does not end");
}

#[tokio::test(start_paused = true)]
async fn setting_the_clock_neither_ends_nor_prolongs_a_lock_delay() {
    for step in [0, 20_000, 3_600_000, -10_000, -3_600_000] {
        let _clock = played::begin(Timestamp::from_seconds(1_000_000));
        let store = Store::in_memory();
        write(&store, begin_delay).await;
        played::jump(step);
        assert_eq!(seconds_until_free(&store).await, 15, "a step of {step} ms");
    }
}

#[tokio::test(start_paused = true)]
async fn a_lock_delay_continues_after_a_restart() {
    for (step_before, downtime, left) in
        [(0, 5000, 10), (3_600_000, 5000, 10), (0, 20_000, 0), (0, -3_600_000, 60)]
    {
        let _clock = played::begin(Timestamp::from_seconds(1_000_000));
        let folder = tempfile::tempdir().unwrap();
        let (store, store_writer) = Store::open(folder.path()).unwrap();
        played::jump(step_before);
        write(&store, begin_delay).await;
        drop(store_writer);
        played::jump(downtime);
        let (store, _store_writer) = Store::open(folder.path()).unwrap();
        assert_eq!(seconds_until_free(&store).await, left, "{step_before} {downtime}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_lock_delay_that_is_rolled_back_delays_nobody() {
    let store = Store::in_memory();
    store.fail(true);
    let failed = store.write(|tx| {
        begin_delay(tx);
        Ok::<_, WriteError>(())
    });
    failed.await.unwrap_err();
    store.fail(false);
    assert_eq!(write(&store, |tx| tx.delayed_until("k")).await, None);
}
