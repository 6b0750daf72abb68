//! What is acknowledged is on disk, and what cannot be put there has not happened.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io,
    path::Path,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use arcstr::ArcStr;
use futures_util::FutureExt as _;
use proptest::{collection::vec, prelude::*};
use tempfile::TempDir;
use tokio::{runtime::Runtime, task::JoinSet};

use crate::{
    Compacted, Index, Key, Row, Seen, Store, TakenBack, Topic, Tx, WriteError, Writer,
    log::{self, Disk, Os},
    replay,
    row::{Check, Coordinate, Health, Node, Pair, Service, ServiceShape, Stamp},
};

/// A disk that can be full, and does nothing while its second field is locked.
#[derive(Debug, Default, Clone)]
pub(super) struct Shaky(Arc<AtomicBool>, Arc<Mutex<()>>);

impl Shaky {
    fn fails(&self, fails: bool) {
        self.0.store(fails, Relaxed);
    }

    fn step(&self) -> io::Result<()> {
        drop(self.1.lock().unwrap());
        if self.0.load(Relaxed) { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
    }
}

impl Disk for Shaky {
    fn create(&self, path: &Path) -> io::Result<File> {
        self.step().and_then(|()| Os.create(path))
    }

    fn write(&self, file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.step().and_then(|()| Os.write(file, bytes, offset))
    }

    fn sync(&self, _: &File) -> io::Result<()> {
        // The tests end processes, not machines.
        self.step()
    }

    fn truncate(&self, file: &File, length: u64) -> io::Result<()> {
        file.set_len(length)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.step().and_then(|()| Os.rename(from, to))
    }

    fn sync_names(&self, _: &File) -> io::Result<()> {
        self.step()
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        Os.remove(path)
    }
}

/// A store whose log is cut into small pieces, with a snapshot every so many bytes.
pub(super) fn open(directory: &Path, disk: &Shaky, snapshot_after: u64) -> (Arc<Store>, Writer) {
    let options = log::Options { segment_bytes: 4096, ahead_bytes: 512 };
    let opened =
        replay::open(|each| log::open_on(Box::new(disk.clone()), directory, options, each));
    let (log, tables) = opened.unwrap();
    Store::on(log, tables, snapshot_after).unwrap()
}

/// All rows by their names: the store has no order for checks.
fn rows(store: &Store) -> Vec<Row> {
    let mut rows = store.read().all().collect::<Vec<_>>();
    rows.sort_by_key(Row::key);
    rows
}

fn pair(key: &str, value: &str) -> Pair {
    Pair { key: key.into(), value: value.as_bytes().into(), ..Pair::default() }
}

pub(super) async fn set(store: &Store, key: &str, value: &str) -> Result<(), WriteError> {
    let written = store.write(|tx| {
        tx.put(pair(key, value));
        Ok(())
    });
    written.await
}

pub(super) fn value(store: &Store, key: &str) -> Option<String> {
    let tables = store.read();
    tables.pair(key).map(|pair| String::from_utf8_lossy(&pair.value).into_owned())
}

#[tokio::test]
async fn a_write_that_cannot_be_put_on_disk_has_not_happened_and_the_next_may() {
    let (folder, disk) = (tempfile::tempdir().unwrap(), Shaky::default());
    let (store, store_writer) = open(folder.path(), &disk, u64::MAX);
    set(&store, "a", "1").await.unwrap();
    let index = store.read().index();
    let mut listener = store.listen(&[Topic::Pair("a".into())]);
    disk.fails(true);
    let failed = set(&store, "a", "2").await.unwrap_err();
    assert!(failed.0.to_string().starts_with("cannot "), "{}", failed.0);
    assert_eq!(value(&store, "a").as_deref(), Some("1"), "it has been taken back");
    assert_eq!(store.read().index(), index);
    listener.changed().await;
    disk.fails(false);
    set(&store, "b", "3").await.unwrap();
    drop(store_writer);
    drop(store);
    let (store, _store_writer) = open(folder.path(), &disk, u64::MAX);
    assert_eq!(value(&store, "a").as_deref(), Some("1"));
    assert_eq!(value(&store, "b").as_deref(), Some("3"));
}

#[tokio::test]
async fn a_reader_of_what_is_taken_back_is_told_to_read_again() {
    let (folder, disk) = (tempfile::tempdir().unwrap(), Shaky::default());
    let (store, _store_writer) = open(folder.path(), &disk, u64::MAX);
    set(&store, "a", "1").await.unwrap();
    let before = store.read().seen();
    assert!(store.settled(before).await, "what is on disk is settled");
    disk.fails(true);
    // The thread that writes may be done with it before we look further, or not.
    let seen = Seen { index: before.index + 1, ..before };
    let (written, settled) = tokio::join!(set(&store, "a", "2"), store.settled(seen));
    assert!(written.is_err());
    assert!(!settled);
    assert!(!store.settled(seen).await, "whoever asks late is told as well");
}

#[tokio::test]
async fn a_write_that_rests_on_what_is_taken_back_fails_too() {
    let (folder, disk) = (tempfile::tempdir().unwrap(), Shaky::default());
    let (store, _store_writer) = open(folder.path(), &disk, u64::MAX);
    disk.fails(true);
    let change = |tx: &mut Tx<'_>| Ok::<_, WriteError>(tx.put(pair("a", "1")));
    let busy = disk.1.lock().unwrap();
    let (one, same) = (store.apply(change).unwrap(), store.apply(change).unwrap());
    drop(busy);
    assert_eq!((one.0, same.0), (true, false), "the second finds what the first has written");
    assert!(store.await_disk(one.1).await.is_err());
    let same = store.await_disk(same.1).await.unwrap_err();
    assert!(same.0.is::<TakenBack>(), "{}", same.0);
}

#[tokio::test]
async fn a_closed_store_takes_no_writes() {
    let (folder, disk) = (tempfile::tempdir().unwrap(), Shaky::default());
    let (store, store_writer) = open(folder.path(), &disk, u64::MAX);
    drop(store_writer);
    let refused = set(&store, "a", "1").await.unwrap_err();
    assert_eq!(refused.0.to_string(), "the store is closed");
}

#[tokio::test(flavor = "multi_thread")]
async fn many_writers_and_snapshots_at_once_lose_nothing() {
    let (folder, disk) = (tempfile::tempdir().unwrap(), Shaky::default());
    let (store, store_writer) = open(folder.path(), &disk, 10_000);
    let mut writers = JoinSet::new();
    for writer in 0..16 {
        let store = Arc::clone(&store);
        writers.spawn(async move {
            for n in 0..100 {
                set(&store, &format!("{writer}/{n}"), "x").await.unwrap();
                set(&store, &format!("{writer}"), &n.to_string()).await.unwrap();
            }
        });
    }
    writers.join_all().await;
    let (rows, index) = (rows(&store), store.read().index());
    assert_eq!(rows.len(), 16 * 101);
    drop(store_writer);
    drop(store);
    let names = fs::read_dir(folder.path()).unwrap().map(|entry| entry.unwrap().file_name());
    let snapshots = names.filter(|name| name.to_string_lossy().starts_with("snapshot-")).count();
    assert!(snapshots > 0, "snapshots were taken meanwhile");
    let (store, _store_writer) = open(folder.path(), &disk, 10_000);
    assert_eq!(self::rows(&store), rows);
    assert_eq!(store.read().index(), index);
}

#[derive(Debug, Clone)]
enum Step {
    Set(u8, u8),
    Unset(u8),
    Instance(u8, u8),
    Judge(u8, bool),
    Forget(u8),
    /// The node says where it is, in one of its segments.
    Place(u8, f64),
    /// The node goes, with all that is on it.
    Leave,
    /// The process ends in order.
    Close,
    /// The process ends without a word.
    Crash,
    /// The disk is full for one write.
    Full,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        6 => (0..5_u8, 0..9_u8).prop_map(|(key, value)| Step::Set(key, value)),
        2 => (0..5_u8).prop_map(Step::Unset),
        4 => (0..4_u8, 0..3_u8).prop_map(|(id, name)| Step::Instance(id, name)),
        4 => (0..4_u8, any::<bool>()).prop_map(|(id, passes)| Step::Judge(id, passes)),
        2 => (0..4_u8).prop_map(Step::Forget),
        2 => (0..2_u8, -1e3..1e3).prop_map(|(segment, place)| Step::Place(segment, place)),
        1 => Just(Step::Leave),
        1 => Just(Step::Close),
        1 => Just(Step::Crash),
        1 => Just(Step::Full),
    ]
}

async fn make(store: &Store, step: &Step) {
    let written = store.write(|tx| {
        step.make(tx);
        Ok::<_, WriteError>(())
    });
    written.await.unwrap();
}

impl Step {
    fn make(&self, tx: &mut Tx<'_>) {
        let node: ArcStr = "n".into();
        let id = |id: &u8| -> ArcStr { format!("web-{id}").into() };
        tx.put(Node { name: node.clone(), ..Node::default() });
        match self {
            Self::Set(key, value) => {
                tx.put(pair(&key.to_string(), &value.to_string()));
            }
            Self::Unset(key) => {
                tx.delete(Key::Pair(key.to_string().into()));
            }
            Self::Instance(n, name) => {
                let name = format!("service-{name}").into();
                let shape = ServiceShape { name, ..ServiceShape::default() };
                let shape = shape.into();
                tx.put(Service { id: id(n), shape, ..Service::default() }.on(&node));
            }
            Self::Judge(n, passes) if tx.instance("n", &id(n)).is_some() => {
                let status = if *passes { Health::Passing } else { Health::Critical };
                let (check, service) = (format!("check-{n}").into(), id(n));
                tx.put(Check { id: check, service, status, ..Check::default() }.on(&node));
            }
            Self::Forget(n) => {
                tx.delete(Key::Service(node.clone(), id(n)));
            }
            Self::Place(segment, place) => {
                let (node, segment) = (node.clone(), segment.to_string().into());
                let vec = vec![*place; 8];
                tx.put(Coordinate { node, segment, vec, ..Coordinate::default() });
            }
            Self::Leave => {
                tx.delete(Key::Node(node.clone()));
            }
            Self::Judge(..) | Self::Close | Self::Crash | Self::Full => {}
        }
    }
}

/// What a process that ends now leaves behind. Snapshots are written meanwhile: a copy during which
/// files came and went is of no moment, and made again.
pub(super) fn leave(from: &Path) -> TempDir {
    let names = || -> BTreeSet<_> {
        fs::read_dir(from).unwrap().map(|entry| entry.unwrap().file_name()).collect()
    };
    loop {
        let (to, before) = (tempfile::tempdir().unwrap(), names());
        let mut copies = before.iter().map(|name| fs::copy(from.join(name), to.path().join(name)));
        if copies.all(|copied| copied.is_ok()) && names() == before {
            return to;
        }
    }
}

/// Everything that can be looked up must be found by every way to it.
fn check_lookups(store: &Store) {
    let tables = store.read();
    let rows = tables.all().collect::<Vec<_>>();
    assert_eq!(
        rows.iter().filter(|row| matches!(row, Row::Check(_))).count(),
        tables.count().checks
    );
    for row in rows {
        assert_eq!(tables.row(&row.key()), Some(row.clone()));
        if let Row::Check(check) = row {
            let of_instance = tables.instance_checks("n", &check.service);
            assert!(of_instance.into_iter().any(|found| found.id() == *check.id), "{check:?}");
        }
    }
    assert_eq!(tables.services().count(), tables.instances_on("n").count());
}

/// What readers of each part are told, and what they are woken for.
fn indexes(store: &Store) -> Vec<(Topic, [Index; 2])> {
    let names = (0..3).map(|name| ArcStr::from(format!("service-{name}")));
    let services = names.flat_map(|n: ArcStr| [Topic::Service(n.clone()), Topic::ServiceChecks(n)]);
    let keys = (0..5).map(|key| Topic::Pair(key.to_string().into()));
    let others = [
        Topic::Nodes,
        Topic::Node("n".into()),
        Topic::NodeChecks("n".into()),
        Topic::Services,
        Topic::Catalog,
        Topic::Checks,
        Topic::Prefix("".into()),
        Topic::Prefix("1".into()),
        Topic::Sessions,
        Topic::Coordinates,
    ];
    let tables = store.read();
    let index = |topic: Topic| {
        let topics = [topic];
        let found = [tables.index_of(&topics), tables.shown_index_of(&topics)];
        let [topic] = topics;
        (topic, found)
    };
    services.chain(keys).chain(others).map(index).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(rollcall_testing::size(16, 48)))]

    #[test]
    fn a_transaction_that_fails_leaves_no_trace(
        before in vec(step(), 0..20),
        failing in vec(step(), 1..8),
    ) {
        let store = Store::in_memory();
        Runtime::new().unwrap().block_on(async {
            for step in &before {
                make(&store, step).await;
            }
            let (rows, known) = (rows(&store), indexes(&store));
            let failed = store.write(|tx| {
                for step in &failing {
                    step.make(tx);
                }
                Err::<(), _>(WriteError(Arc::new(TakenBack)))
            });
            failed.await.unwrap_err();
            assert_eq!(self::rows(&store), rows);
            assert_eq!(indexes(&store), known);
        });
    }

    /// The model is a store that keeps nothing on disk and never ends.
    #[test]
    fn a_store_that_ends_and_begins_is_one_that_never_ended(steps in vec(step(), 1..60)) {
        let disk = Shaky::default();
        let mut folder = tempfile::tempdir().unwrap();
        let model = Store::in_memory();
        let mut opened = Some(open(folder.path(), &disk, 2000));
        let store = |opened: &Option<(Arc<Store>, Writer)>| Arc::clone(&opened.as_ref().unwrap().0);
        Runtime::new().unwrap().block_on(async {
            for step in &steps {
                let index = store(&opened).read().index();
                let before = indexes(&store(&opened));
                match step {
                    Step::Close => {
                        drop(opened.take());
                        opened = Some(open(folder.path(), &disk, 2000));
                    }
                    Step::Crash => {
                        let left = leave(folder.path());
                        drop(opened.take());
                        folder = left;
                        opened = Some(open(folder.path(), &disk, 2000));
                    }
                    Step::Full => {
                        disk.fails(true);
                        set(&store(&opened), "never", "written").await.unwrap_err();
                        disk.fails(false);
                    }
                    Step::Set(..)
                    | Step::Unset(_)
                    | Step::Instance(..)
                    | Step::Judge(..)
                    | Step::Forget(_)
                    | Step::Place(..)
                    | Step::Leave => {
                        make(&model, step).await;
                        make(&store(&opened), step).await;
                    }
                }
                assert!(store(&opened).read().index() >= index, "the index goes back after {step:?}");
                if matches!(step, Step::Close | Step::Crash | Step::Full) {
                    assert_eq!(indexes(&store(&opened)), before, "after {step:?}");
                }
            }
        });
        let opened = store(&opened);
        check_lookups(&opened);
        let bare = |store: &Store| -> Vec<Row> {
            rows(store).into_iter().map(|row| row.stamped(Stamp::default())).collect()
        };
        prop_assert_eq!(bare(&opened), bare(&model));
    }
}

#[tokio::test]
async fn nothing_is_refused_for_what_was_never_on_disk() {
    let (folder, disk) = (tempfile::tempdir().unwrap(), Shaky::default());
    let (store, _store_writer) = open(folder.path(), &disk, u64::MAX);
    let refuse = |tx: &mut Tx<'_>| match tx.pair("a") {
        Some(_) => Err(WriteError(Arc::new(Compacted))),
        None => Ok(()),
    };
    store.write(|tx| Ok::<_, WriteError>(tx.put(pair("a", "1")))).await.unwrap();
    assert!(store.write(refuse).await.unwrap_err().0.is::<Compacted>());
    store.write(|tx| Ok::<_, WriteError>(tx.delete(Key::Pair("a".into())))).await.unwrap();
    disk.fails(true);
    let busy = disk.1.lock().unwrap();
    let written = store.apply(|tx| Ok::<_, WriteError>(tx.put(pair("a", "1")))).map_err(|e| e.0);
    let mut refused = std::pin::pin!(store.write(refuse));
    assert!(refused.as_mut().now_or_never().is_none());
    drop(busy);
    assert!(refused.await.unwrap_err().0.is::<TakenBack>());
    assert!(store.await_disk(written.unwrap().1).await.is_err());
}
