//! Writes of two mirrors of a real etcd: which conflict, and which do not.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use rollcall_outbound::etcd::{compare, op, testing::Etcd};

use super::{testing::Replica, *};
use crate::{
    Compacted, Key, Tx,
    kv::Entry,
    row::{Check, Health, Node, Service, ServiceShape, Session},
};

type Write = fn(&mut Tx<'_>);

fn node(name: &str, id: &str) -> Node {
    Node { name: name.into(), id: id.into(), ..Node::default() }
}

fn instance(id: &str) -> Service {
    let shape = ServiceShape { node: "n".into(), name: "web".into(), ..ServiceShape::default() };
    Service { id: id.into(), shape: shape.into(), ..Service::default() }
}

fn check(id: &str, of: &str, status: Health) -> Check {
    Check { id: id.into(), service: of.into(), status, ..Check::default() }.on(&"n".into())
}

fn session(id: &str, check: &str) -> Session {
    let (id, node) = (id.into(), "n".into());
    Session { id, node, service_checks: vec![check.into()], ..Session::default() }
}

fn entry(key: &str) -> Entry {
    Entry { key: key.into(), value: Arc::default(), flags: 0 }
}

fn set(tx: &mut Tx<'_>, key: &str) {
    let flags = tx.pair(key).map_or(0, |pair| pair.flags + 1);
    tx.set(Entry { flags, ..entry(key) });
}

/// Two instances with a check each, a session on the second check, and two keys.
fn fill(tx: &mut Tx<'_>) {
    tx.put(node("n", ""));
    for id in ["a", "b"] {
        tx.put(instance(id));
        tx.put(check(&format!("{id}:c"), id, Health::Passing));
        set(tx, &format!("tree/{id}"));
    }
    tx.create_session(session("s", "b:c")).unwrap();
}

impl Replica {
    fn write(&self, write: Write) {
        let store = Arc::clone(&self.store);
        let change = move |tx: &mut Tx<'_>| {
            write(tx);
            Ok::<_, WriteError>(())
        };
        self.block_on(async move { store.transact(change).await }).unwrap();
    }

    /// All rows, once it has caught up.
    fn rows(&self) -> Vec<(Key, crate::Row)> {
        let store = Arc::clone(&self.store);
        self.block_on(async move { store.catch_up().await }).unwrap();
        let mut rows: Vec<_> = self.store.read().all().map(|row| (row.key(), row)).collect();
        rows.sort_by(|one, other| one.0.cmp(&other.0));
        rows
    }
}

/// Commits `first` at one mirror while `second` is running at another. Returns how often that ran.
async fn race(one: &Replica, other: &Replica, first: Write, second: Write) -> usize {
    other.store.catch_up().await.unwrap();
    let runs = AtomicUsize::new(0);
    let change = |tx: &mut Tx<'_>| {
        if runs.fetch_add(1, Relaxed) == 0 {
            one.write(first);
        }
        second(tx);
        Ok::<_, WriteError>(())
    };
    other.store.transact(change).await.unwrap();
    runs.into_inner()
}

fn add_check(tx: &mut Tx<'_>) {
    tx.put(check("new", "a", Health::Passing));
}

fn fail_a(tx: &mut Tx<'_>) {
    tx.put(check("a:c", "a", Health::Critical));
}

fn fail_b(tx: &mut Tx<'_>) {
    tx.put(check("b:c", "b", Health::Critical));
}

fn lock(tx: &mut Tx<'_>) {
    tx.acquire(entry("lock"), "s").ok();
}

fn count_tree(tx: &mut Tx<'_>) {
    let flags = tx.pairs("tree/").count() as u64;
    tx.set(Entry { flags, ..entry("count") });
}

fn many(tx: &mut Tx<'_>) {
    (0..300).for_each(|n| set(tx, &format!("many/{n}")));
}

/// What happens, the write that wins, the one that was running, and whether that must run again.
const RACES: &[(&str, Write, Write, bool)] = &[
    ("a row changes", |tx| set(tx, "tree/a"), |tx| set(tx, "tree/a"), true),
    ("a row appears", |tx| set(tx, "new"), |tx| set(tx, "new"), true),
    ("a row goes", |tx| tx.delete_tree("tree/a"), |tx| set(tx, "tree/a"), true),
    ("a tree grows", |tx| set(tx, "tree/c"), count_tree, true),
    ("a tree shrinks", |tx| tx.delete_tree("tree/a"), count_tree, true),
    ("a check joins", add_check, |tx| _ = tx.delete(Key::Service("n".into(), "a".into())), true),
    (
        "a node fills",
        |tx| _ = tx.put(instance("c")),
        |tx| _ = tx.delete(Key::Node("N".into())),
        true,
    ),
    ("a session takes a lock", lock, |tx| tx.destroy_session("s"), true),
    ("a session ends", |tx| tx.destroy_session("s"), lock, true),
    ("a session binds", |tx| tx.create_session(session("t", "a:c")).unwrap(), fail_a, true),
    ("a check fails", fail_a, |tx| _ = tx.create_session(session("t", "a:c")), true),
    (
        "a node takes an id",
        |tx| _ = tx.put(node("x", "ID")),
        |tx| _ = tx.node_by_id("id").is_none() && tx.put(node("y", "id")),
        true,
    ),
    (
        "anything changes under a scan",
        |tx| _ = tx.put(instance("c")),
        |tx| {
            let flags = tx.services().count() as u64;
            tx.set(Entry { flags, ..entry("count") });
        },
        true,
    ),
    ("a row of a large write changes", |tx| set(tx, "many/299"), many, true),
    ("keys differ", |tx| set(tx, "tree/a"), |tx| set(tx, "tree/b"), false),
    ("statuses on one node differ", fail_a, fail_b, false),
    ("an instance comes beside a status", |tx| _ = tx.put(instance("c")), fail_a, false),
    ("a key is outside the tree", |tx| set(tx, "trees"), count_tree, false),
    ("a key is outside a large write", |tx| set(tx, "many/300"), many, false),
];

#[tokio::test]
async fn racing_writes_end_as_if_one_had_followed_the_other_and_only_related_ones_repeat() {
    if !rollcall_testing::in_own_network_with_etcd() {
        return;
    }
    let etcd = Etcd::start(1);
    for (number, (what, first, second, repeats)) in RACES.iter().enumerate() {
        let prefix = format!("/{number}/");
        let (one, other) = (Replica::new(&etcd, &prefix), Replica::new(&etcd, &prefix));
        one.write(fill);
        assert_eq!(race(&one, &other, *first, *second).await > 1, *repeats, "{what}");
        let alone = Store::in_memory();
        for write in [fill as Write, *first, *second] {
            let change = |tx: &mut Tx<'_>| {
                write(tx);
                Ok::<_, WriteError>(())
            };
            alone.transact(change).await.unwrap();
        }
        let rows = one.rows();
        assert_eq!(rows, other.rows(), "{what}");
        assert_eq!(rows.len(), alone.read().all().count(), "{what}");
        for (key, row) in rows {
            let expected = alone.read().row(&key).map(|alone| alone.stamped(row.stamp()));
            assert_eq!(Some(row), expected, "{what}");
        }
    }
}

#[tokio::test]
async fn a_write_that_changes_nothing_is_decided_on_what_is_current() {
    if !rollcall_testing::in_own_network_with_etcd() {
        return;
    }
    let etcd = Etcd::start(1);
    let (one, other) = (Replica::new(&etcd, "/p/"), Replica::new(&etcd, "/p/"));
    race(&one, &other, |tx| set(tx, "k"), |tx| tx.delete_tree("k")).await;
    assert_eq!(one.rows(), Vec::new());
}

#[tokio::test]
async fn a_lost_fence_writes_nothing_and_is_told_from_a_conflict() {
    if !rollcall_testing::in_own_network_with_etcd() {
        return;
    }
    let etcd = Etcd::start(1);
    let (one, other) = (Replica::new(&etcd, "/p/"), Replica::new(&etcd, "/p/"));
    etcd.ctl(&["put", "owner", "me"]);
    let writes: [Write; 2] = [|tx| set(tx, "many/0"), many];
    for (number, write) in writes.into_iter().enumerate() {
        for (owner, holds) in [("another", false), ("me", true)] {
            let proof = format!("proof/{number}/{owner}");
            let (compares, ops) = (compare::value("owner", owner), op::put(proof.clone(), ""));
            let fence = Fence { compares: vec![compares], ops: vec![ops] };
            let mut runs = 0;
            let change = |tx: &mut Tx<'_>| {
                runs += 1;
                if runs == 1 {
                    one.write(|tx| set(tx, "many/0"));
                }
                write(tx);
                Ok::<_, WriteError>(())
            };
            let written = other.store.transact_fenced(&fence, change).await.unwrap();
            assert_eq!((written != Fenced::Lost, runs > 1), (holds, holds));
            let proof = one.client.get(proof).await.unwrap().0.map(|put| index(put.mod_revision));
            assert_eq!(
                proof.map_or(Fenced::Lost, |index| Fenced::Held { value: (), index }),
                written
            );
            other.store.catch_up().await.unwrap();
            assert_eq!(other.store.read().pair("many/1").is_some(), number == 1 && holds);
        }
    }
}

#[tokio::test]
async fn a_mirror_of_an_etcd_that_has_lost_its_data_starts_over() {
    if !rollcall_testing::in_own_network_with_etcd() {
        return;
    }
    let mut etcd = Etcd::start(1);
    let mirror = Replica::new(&etcd, "/p/");
    for _ in 0..20 {
        mirror.write(|tx| set(tx, "old"));
    }
    let mut deltas = mirror.store.subscribe_now();
    etcd.kill(0);
    std::fs::remove_dir_all(etcd.folder().join("etcd-0")).unwrap();
    etcd.restart(0);
    assert_eq!(deltas.next().await.err(), Some(Compacted));
    mirror.wait_fresh();
    mirror.write(|tx| set(tx, "new"));
    let keys: Vec<_> = mirror.rows().into_iter().map(|(key, _)| key).collect();
    assert_eq!(keys, [Key::Pair("new".into())]);
}

#[tokio::test]
async fn a_value_that_cannot_be_read_does_not_hide_the_others() {
    if !rollcall_testing::in_own_network_with_etcd() {
        return;
    }
    let etcd = Etcd::start(1);
    let one = Replica::new(&etcd, "/p/");
    etcd.ctl(&["put", "/p/catalog/kv/broken", "{"]);
    one.write(fill);
    assert_eq!(one.rows().len(), 8);
    assert_eq!(Replica::new(&etcd, "/p/").rows(), one.rows());
}
