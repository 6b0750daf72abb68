//! A fourth stage: the store and a real etcd do the same when asked the same.
//!
//! Higher layers use the store in three roles: as the *source* of what is registered, as the *sink*
//! of statuses, and for *coordination*. [`Backend`] holds what they rely on in each, and nothing
//! else. That etcd can do it all with the same results is what lets it take the store's place.

use std::{collections::BTreeMap, fmt::Debug};

use crate::rig::{empty_folder, missing};

mod embedded;
mod etcd;

use embedded::Embedded;
use etcd::Gateway;

/// The number of a change. Each back end counts on its own, so only order and equality mean anything.
type Revision = u64;

/// A row: its value, and the revisions at which it was created and last changed.
type Rows = BTreeMap<String, (String, Revision, Revision)>;

/// A change of a row; `None` if it was deleted.
type Change = (Revision, String, Option<String>);

/// The changes since then are no longer known: everything has to be read again.
#[derive(Debug, PartialEq, Eq)]
struct Gone;

/// One transaction: it is carried out if every key was last changed at its revision (0: does not
/// exist), and otherwise changes nothing.
#[derive(Debug, Default, Clone)]
struct Transaction<'a> {
    expected: Vec<(&'a str, Revision)>,
    puts: Vec<(&'a str, String)>,
    deletes: Vec<&'a str>,
}

trait Backend {
    /// Source: everything there is, and the revision from which to follow.
    fn list(&mut self) -> (Rows, Revision);

    /// Source: the changes after a revision, in order.
    fn follow(&mut self, after: Revision) -> Result<Vec<Change>, Gone>;

    /// Source: forgets the changes up to now.
    fn forget(&mut self);

    /// Sink: returns the revision of the transaction; `None` if something was not as expected.
    fn commit(&mut self, transaction: &Transaction<'_>) -> Option<Revision>;

    /// Coordination: grants a lease.
    fn join(&mut self) -> String;

    /// Coordination: creates a key that exists as long as the lease; `None` if somebody has it. The
    /// revision is a fencing token.
    fn claim(&mut self, lease: &str, key: &str) -> Option<Revision>;

    /// Coordination: ends a lease, and with it all its claims at once.
    fn leave(&mut self, lease: &str);

    /// Ends the process and starts it again on its data.
    fn restart(&mut self);
}

/// Both back ends, and how their revisions correspond.
struct Pair {
    embedded: Embedded,
    etcd: Gateway,
    /// The revisions of etcd, by those of the store.
    revisions: BTreeMap<Revision, Revision>,
}

impl Pair {
    /// Asks both the same. Returns the revision of the store; `None` if both refused.
    fn commit(&mut self, transaction: &Transaction<'_>) -> Option<Revision> {
        let same = |revision: &Revision| self.revisions.get(revision).copied().unwrap_or(0);
        let expected = transaction.expected.iter().map(|(key, at)| (*key, same(at))).collect();
        let to_etcd = Transaction { expected, ..transaction.clone() };
        let done = (self.embedded.commit(transaction), self.etcd.commit(&to_etcd));
        self.note(done, &transaction)
    }

    fn claim(&mut self, [ours, etcds]: &[String; 2], key: &str) -> Option<Revision> {
        let done = (self.embedded.claim(ours, key), self.etcd.claim(etcds, key));
        self.note(done, &key)
    }

    /// Records which revisions belong together. They grow on both sides.
    fn note(
        &mut self,
        done: (Option<Revision>, Option<Revision>),
        what: &dyn Debug,
    ) -> Option<Revision> {
        match done {
            (Some(ours), Some(etcds)) => {
                let last = self.revisions.last_key_value();
                assert!(last.is_none_or(|(a, b)| *a < ours && *b < etcds), "{what:?}: {done:?}");
                self.revisions.insert(ours, etcds);
                Some(ours)
            }
            (None, None) => None,
            _ => panic!("only one of them did {what:?}: {done:?}"),
        }
    }

    fn join(&mut self) -> [String; 2] {
        [self.embedded.join(), self.etcd.join()]
    }

    /// Ends a lease. Its revision is that of the deletions.
    fn leave(&mut self, [ours, etcds]: &[String; 2]) {
        let last = self.revisions.last_key_value().map_or((0, 0), |(a, b)| (*a, *b));
        self.embedded.leave(ours);
        self.etcd.leave(etcds);
        let deleted = |changes: Result<Vec<Change>, Gone>| changes.unwrap().last().map(|c| c.0);
        let done = (deleted(self.embedded.follow(last.0)), deleted(self.etcd.follow(last.1)));
        self.note(done, &"ending a lease");
    }

    /// Both have the same rows, created and changed by the same transactions.
    #[track_caller]
    fn agree(&mut self) {
        let (ours, at) = self.embedded.list();
        let translate = |(key, (value, created, changed)): (_, (_, Revision, Revision))| {
            (key, (value, self.revisions[&created], self.revisions[&changed]))
        };
        let ours: Rows = ours.into_iter().map(translate).collect();
        assert_eq!(ours, self.etcd.list().0);
        assert!(self.revisions.last_key_value().is_none_or(|(last, _)| *last <= at));
    }

    /// Both tell the same changes after a revision of the store, up to the latest.
    #[track_caller]
    fn tell_the_same(&mut self, after: Revision) {
        let ours = self.embedded.follow(after).unwrap();
        let ours: Vec<_> =
            ours.into_iter().map(|(at, key, value)| (self.revisions[&at], key, value)).collect();
        assert_eq!(ours, self.etcd.follow(self.revisions[&after]).unwrap());
    }
}

#[test]
fn the_store_does_what_etcd_does() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let missing = missing(&["etcd", "etcdctl"]);
    assert!(missing.is_empty(), "this stage lacks {}; see tests/run.sh", missing.join(", "));
    let folder = empty_folder("backend");
    let (embedded, etcd) = (Embedded::start(&folder), Gateway::start());
    let mut pair = Pair { embedded, etcd, revisions: BTreeMap::new() };
    a_stale_judge_cannot_write(&mut pair);
    any_transactions_have_the_same_result(&mut pair);
    revisions_outlive_the_process(&mut pair);
    who_is_too_far_behind_reads_everything_again(&mut pair);
}

/// A judge that lost its claim, and does not know it yet, must not overwrite its successor's status.
fn a_stale_judge_cannot_write(pair: &mut Pair) {
    let status = |token, seen, value: &str| Transaction {
        expected: vec![("claim/1", token), ("status/web", seen)],
        puts: vec![("status/web", value.to_owned())],
        ..Transaction::default()
    };
    let (first, second) = (pair.join(), pair.join());
    let stale = pair.claim(&first, "claim/1").unwrap();
    assert_eq!(pair.claim(&second, "claim/1"), None, "it has an owner");
    let seen = pair.commit(&status(stale, 0, "passing")).unwrap();
    pair.claim(&first, "claim/2").unwrap();
    pair.leave(&first);
    pair.agree();
    let fresh = pair.claim(&second, "claim/1").unwrap();
    assert_eq!(pair.commit(&status(stale, seen, "critical")), None, "its claim is gone");
    let now = pair.commit(&status(fresh, seen, "warning")).unwrap();
    assert_eq!(pair.commit(&status(fresh, seen, "critical")), None, "the status has changed");
    assert!(pair.commit(&status(fresh, now, "passing")).is_some());
    pair.leave(&second);
    pair.agree();
    pair.tell_the_same(stale);
}

/// Transactions of one to three keys, a part of them based on what is no longer so.
fn any_transactions_have_the_same_result(pair: &mut Pair) {
    const KEYS: [&str; 6] = ["a", "a/b", "b", "c/1", "c/2", "d"];
    let mut random = 0x2545_f491_4f6c_dd1d_u64;
    let mut below = |limit: usize| {
        random ^= random << 13;
        random ^= random >> 7;
        random ^= random << 17;
        usize::try_from(random >> 33).unwrap() % limit
    };
    let (mut done, mut refused) = (Vec::new(), 0);
    for number in 0..500 {
        let (rows, _) = pair.embedded.list();
        let first = below(KEYS.len());
        let keys: Vec<_> = (0..=below(3)).map(|n| KEYS[(first + n) % KEYS.len()]).collect();
        let mut transaction = Transaction::default();
        for (n, key) in keys.into_iter().enumerate() {
            let seen = rows.get(key).map_or(0, |row| row.2);
            match below(8) {
                0 => transaction.expected.push((key, done.last().copied().unwrap_or(0))),
                1..4 => transaction.expected.push((key, seen)),
                _ => {}
            }
            // At least one key is written, so that each transaction has a revision.
            match below(4) {
                0 if n > 0 => transaction.deletes.push(key),
                _ => transaction.puts.push((key, format!("{number}"))),
            }
        }
        match pair.commit(&transaction) {
            Some(revision) => done.push(revision),
            None => refused += 1,
        }
    }
    assert!(done.len() > 300 && refused > 30, "{} done, {refused} refused", done.len());
    pair.agree();
    for revision in done.iter().step_by(37) {
        pair.tell_the_same(*revision);
    }
}

fn revisions_outlive_the_process(pair: &mut Pair) {
    pair.embedded.restart();
    pair.etcd.restart();
    pair.agree();
    let put = Transaction { puts: vec![("a", "later".to_owned())], ..Transaction::default() };
    // `Pair::note` fails if a revision is not higher than all before.
    assert!(pair.commit(&put).is_some());
    pair.agree();
}

fn who_is_too_far_behind_reads_everything_again(pair: &mut Pair) {
    let (ours, etcds) = pair.revisions.last_key_value().map(|(a, b)| (*a, *b)).unwrap();
    pair.embedded.forget();
    pair.etcd.forget();
    assert_eq!((pair.embedded.follow(ours), pair.etcd.follow(etcds)), (Err(Gone), Err(Gone)));
}
