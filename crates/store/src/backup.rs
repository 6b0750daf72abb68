//! Backups: the whole store at one index, as one file.
//!
//! A backup is JSON lines in gzip, whose checksum and length reveal damage: a [`Header`], then
//! entries as in a snapshot of the log.

use std::{
    io::{self, BufRead as _, BufReader, Read as _, Write as _},
    iter,
    path::Path,
};

use flate2::{Compression, read::MultiGzDecoder, write::GzEncoder};
use serde::{Deserialize, Serialize};

use rollcall_model::clock;

use super::{
    Seen, Store, log,
    row::{Index, Pair, Row, Stamp},
    wire::{self, Step},
};

const FORMAT: &str = "rollcall snapshot";

/// The format version that is written, and the newest that can be read.
const VERSION: u32 = 1;

/// Indexes per entry.
const MARKS: usize = 1000;

/// Maximum length of a line, in bytes. Entries have about one MiB.
const MAX_LINE: u64 = 64 << 20;

/// What every version starts with.
#[derive(Debug, Deserialize)]
struct Preamble {
    format: String,
    version: u32,
}

/// The first line.
#[derive(Debug, Serialize, Deserialize)]
pub struct Header {
    format: String,
    version: u32,
    /// When it was taken, in RFC 3339.
    pub taken: String,
    pub index: Index,
    pub instances: usize,
    pub checks: usize,
    pub keys: usize,
    pub sessions: usize,
}

/// Why a backup cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("it is not a snapshot of rollcall")]
    Foreign,
    #[error(
        "it has format {0}, but this release only supports formats up to {VERSION}; use the \
         release that wrote it, or a later one"
    )]
    Newer(u32),
    #[error("it is damaged or incomplete")]
    Damaged(#[from] io::Error),
    #[error(transparent)]
    Log(#[from] log::Error),
}

impl Store {
    /// A backup of the current state, which may not be on disk yet: see [`Store::settled`]. Writers
    /// wait only while the rows are collected, not while they are encoded.
    #[doc(hidden)]
    pub fn backup(&self) -> io::Result<(Vec<u8>, Seen)> {
        let tables = self.read();
        let (mut rows, marks, seen) = (tables.all(), tables.marks(), tables.seen());
        let (index, count) = (tables.index(), tables.count());
        drop(tables);
        let header = Header {
            format: FORMAT.to_owned(),
            version: VERSION,
            taken: clock::now().to_string(),
            index,
            instances: count.services,
            checks: count.checks,
            keys: count.pairs,
            sessions: count.sessions,
        };
        let mut file = GzEncoder::new(Vec::new(), Compression::fast());
        let mut put = |line: &[u8]| file.write_all(line).and_then(|()| file.write_all(b"\n"));
        let mut line = serde_json::to_vec(&header)?;
        put(&line)?;
        while wire::encode_rows(&mut rows, &mut line) > 0 {
            put(&line)?;
        }
        for some in marks.chunks(MARKS) {
            wire::encode_marks(some, &mut line);
            put(&line)?;
        }
        Ok((file.finish()?, seen))
    }
}

/// A backup that has been read to its end and found intact.
#[derive(Debug)]
pub struct Backup<'a> {
    file: &'a [u8],
    pub header: Header,
}

impl<'a> Backup<'a> {
    pub fn verify(file: &'a [u8]) -> Result<Self, Error> {
        if !file.starts_with(b"\x1f\x8b") {
            return Err(Error::Foreign);
        }
        let mut lines = lines(file);
        let first = lines.next().ok_or(Error::Foreign)??;
        match serde_json::from_slice::<Preamble>(&first) {
            Ok(it) if it.format == FORMAT && it.version > VERSION => {
                return Err(Error::Newer(it.version));
            }
            Ok(it) if it.format == FORMAT => {}
            Ok(_) | Err(_) => return Err(Error::Foreign),
        }
        let header = serde_json::from_slice(&first).map_err(io::Error::from)?;
        for line in lines {
            wire::decode(&line?).map_err(io::Error::from)?;
        }
        Ok(Self { file, header })
    }

    /// Its rows, in an order in which they can be inserted.
    pub(super) fn rows(&self) -> impl Iterator<Item = Row> {
        // Every line has been read and decoded before.
        let entries = lines(self.file).skip(1).map_while(|line| wire::decode(&line.ok()?).ok());
        entries.flatten().filter_map(|step| {
            let Step::Put(row) = step else { return None };
            Some(row)
        })
    }

    /// Writes it as a store in an empty directory. If it replaces a store that has reached a later
    /// index, everything counts as changed after that: fencing tokens keep growing, and clients that
    /// wait for a change read again.
    pub fn unpack(&self, directory: &Path, reached: Index) -> Result<(), Error> {
        let is_behind = reached > self.header.index;
        let index = if is_behind { reached + 1 } else { self.header.index };
        let mut log = log::open(directory, log::Options::default(), &mut |_| Ok(()))?;
        let mut snapshot = log.begin_snapshot()?;
        let mut entry = Vec::new();
        wire::encode_index(index, &mut entry);
        snapshot.put(&entry)?;
        for line in lines(self.file).skip(1) {
            if !is_behind {
                snapshot.put(&line?)?;
                continue;
            }
            let steps = wire::decode(&line?).map_err(io::Error::from)?;
            let mut rows = steps.into_iter().filter_map(|step| changed_at(index, step));
            while wire::encode_rows(&mut rows, &mut entry) > 0 {
                snapshot.put(&entry)?;
            }
        }
        snapshot.finish()?;
        Ok(log.close()?)
    }
}

/// The row of a step, as changed at an index. Only keys take their index from their rows; the other
/// parts of the store take it from marks, without which they have that of the snapshot.
fn changed_at(modify: Index, step: Step) -> Option<Row> {
    let Step::Put(row) = step else { return None };
    let Row::Pair(pair) = &row else { return Some(row) };
    Some(Pair { stamp: Stamp { modify, ..pair.stamp }, ..Pair::clone(pair) }.into())
}

fn lines(file: &[u8]) -> impl Iterator<Item = io::Result<Vec<u8>>> {
    let mut reader = BufReader::new(MultiGzDecoder::new(file));
    iter::from_fn(move || {
        let mut line = Vec::new();
        match reader.by_ref().take(MAX_LINE).read_until(b'\n', &mut line) {
            Ok(0) => None,
            Ok(_) if line.pop() == Some(b'\n') => Some(Ok(line)),
            Ok(_) => Some(Err(io::Error::other("a line does not end"))),
            Err(error) => Some(Err(error)),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Topic, WriteError, row::Node};

    async fn put(store: &Store, keys: &[&str], value: &[u8]) {
        let written = store.write(|tx| {
            tx.put(Node { name: "n".into(), ..Node::default() });
            for key in keys {
                tx.put(Pair { key: (*key).into(), value: value.into(), ..Pair::default() });
            }
            Ok::<_, WriteError>(())
        });
        written.await.unwrap();
    }

    fn gzip(text: &str) -> Vec<u8> {
        let mut file = GzEncoder::new(Vec::new(), Compression::fast());
        file.write_all(text.as_bytes()).unwrap();
        file.finish().unwrap()
    }

    #[tokio::test]
    async fn rows_and_indexes_come_back_unless_the_index_has_moved_on() {
        let store = Store::in_memory();
        put(&store, &["a"], b"\0\n\xff").await;
        for value in 0..20 {
            put(&store, &["b"], &[value]).await;
        }
        let (file, _) = store.backup().unwrap();
        let backup = Backup::verify(&file).unwrap();
        assert_eq!((backup.header.index, backup.header.keys), (21, 2));
        for (reached, expected) in [(0, [21, 1, 1]), (21, [21, 1, 1]), (90, [91, 91, 91])] {
            let folder = tempfile::tempdir().unwrap();
            backup.unpack(folder.path(), reached).unwrap();
            let (restored, _writer) = Store::open(folder.path()).unwrap();
            let tables = restored.read();
            assert_eq!(*tables.pair("a").unwrap().value, *b"\0\n\xff");
            assert_eq!(*tables.pair("b").unwrap().value, [19]);
            let of = |topic| tables.index_of(&[topic]);
            let indexes =
                [tables.index(), of(Topic::Pair("a".into())), of(Topic::Node("n".into()))];
            assert_eq!(indexes, expected);
        }
    }

    #[tokio::test]
    async fn a_backup_has_all_of_a_transaction_or_nothing() {
        let store = Store::in_memory();
        let keys: Vec<_> = (0..50).map(|n| n.to_string()).collect();
        let keys: Vec<_> = keys.iter().map(String::as_str).collect();
        put(&store, &keys, &[0]).await;
        let files = std::thread::scope(|scope| {
            let saving = scope.spawn(|| [(); 20].map(|()| store.backup().unwrap().0));
            for value in (0..=u8::MAX).cycle().take_while(|_| !saving.is_finished()) {
                futures_util::FutureExt::now_or_never(put(&store, &keys, &[value])).unwrap();
            }
            saving.join().unwrap()
        });
        for file in files {
            let steps = lines(&file).skip(1).flat_map(|line| wire::decode(&line.unwrap()).unwrap());
            let value = |step| {
                let Step::Put(Row::Pair(pair)) = step else { return None };
                Some(pair.value[0])
            };
            let values: Vec<u8> = steps.filter_map(value).collect();
            assert_eq!(values, [values[0]; 50]);
        }
    }

    #[tokio::test]
    async fn any_damage_is_noticed() {
        let store = Store::in_memory();
        put(&store, &["a", "b"], b"value").await;
        let (file, _) = store.backup().unwrap();
        let content = |file: &[u8]| lines(file).map(Result::unwrap).collect::<Vec<_>>();
        for at in 0..file.len() {
            assert!(Backup::verify(&file[..at]).is_err(), "cut at {at}");
            let mut flipped = file.clone();
            flipped[at] ^= 0x04;
            // Some bits, such as those of gzip's time, mean nothing.
            if Backup::verify(&flipped).is_ok() {
                assert_eq!(content(&flipped), content(&file), "flipped at {at}");
            }
        }
        assert!(Backup::verify(&[&file[..], b"more"].concat()).is_err());
    }

    #[test]
    fn other_files_are_told_apart() {
        for file in [Vec::new(), b"services: []".to_vec(), gzip(""), gzip("{\"a\":1}\n")] {
            assert!(matches!(Backup::verify(&file), Err(Error::Foreign)));
        }
        let newer = gzip("{\"format\":\"rollcall snapshot\",\"version\":2}\n");
        assert!(matches!(Backup::verify(&newer), Err(Error::Newer(2))));
    }
}
