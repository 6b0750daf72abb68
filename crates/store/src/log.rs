//! The durable log, which survives a crash of the process and a power failure.
//!
//! It stores bytes without interpreting them. A data directory contains segments (files of batches,
//! in the order they were committed) and snapshots, each of which replaces all segments before it.
//! All operations block: use the log from a dedicated thread.
//!
//! - Whatever was committed before a crash is there afterwards. A commit interrupted by the crash
//!   is there completely or not at all.
//! - If a file is damaged later, opening the log fails with the file's name and the position of the
//!   damage; wrong data is never returned. Some damage cannot be told from an unfinished write,
//!   though: a file cut off, or zeroed, exactly from the end of a batch on; zeros in place of the
//!   very last bytes; and, if the last batch contains a whole sector of zeros, any damage to that
//!   batch. Such damage is recognised only in batches from before the log was last closed.
//! - Nothing is committed to files that have been removed, moved or replaced since they were opened.
//! - A segment is filled with zeros after the committed part. Most syncs then only write data,
//!   without allocating blocks or changing the file size, which saves a third of their time on
//!   ext4.
//! - After a failed write or sync, the file is never written to again, since there is no way to
//!   know how much of it is on disk (a second `fsync` after a failed one succeeds without writing
//!   anything). The next commit starts a new segment, which records where the acknowledged part of
//!   the previous one ends.

// The store takes a snapshot after 64 MiB of log, or after the last snapshot's size if that is
// more.

use std::{
    fs::{self, DirBuilder, File},
    io,
    os::unix::fs::{DirBuilderExt as _, MetadataExt as _},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

mod closed;
mod disk;
mod frame;
mod replay;
mod segment;
mod snapshot;
#[cfg(test)]
mod tests;

pub use snapshot::SnapshotWriter;

use rollcall_runtime::file_lock::FileLock;

#[cfg(test)]
pub(crate) use disk::{Disk, Os};
#[cfg(not(test))]
use disk::{Disk, Os};
use frame::Frame;
use replay::{Replay, Tail};
use segment::{HEADER, Header, Kind};

/// The most zeros written ahead at once.
static ZEROS: [u8; 256 << 10] = [0; 256 << 10];

/// Settings of the log.
#[derive(Debug, Clone)]
pub struct Options {
    /// The size in bytes at which a new segment is started. Larger segments mean fewer files;
    /// smaller ones allow old data to be deleted sooner.
    pub segment_bytes: u64,
    /// Zeros are written ahead of later batches, up to the next multiple of this many bytes: from
    /// 1, which disables it, to 256 KiB.
    pub ahead_bytes: u64,
}

impl Default for Options {
    fn default() -> Self {
        Self { segment_bytes: 64 << 20, ahead_bytes: ZEROS.len() as u64 }
    }
}

/// An entry read back from the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Entry<'a> {
    /// A payload of the snapshot. These come before all records.
    Snapshot(&'a [u8]),
    /// A record written after the snapshot.
    Record {
        /// The index it was appended with.
        index: u64,
        /// Its bytes.
        payload: &'a [u8],
    },
}

/// An error while opening or writing the log.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file system operation failed.
    #[error("cannot {doing} {path}")]
    Io {
        /// The operation.
        doing: &'static str,
        /// The file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// Another process has the directory open.
    #[error("{path} is in use by another process")]
    InUse {
        /// The directory.
        path: PathBuf,
    },
    /// The file was written by a later release. Nothing was changed.
    #[error(
        "{path} has format {version}, but this release only supports formats up to {}; use the \
         release that wrote it, or a later one",
        segment::VERSION
    )]
    Newer {
        /// The file.
        path: PathBuf,
        /// The version of its format.
        version: u32,
    },
    /// A file is damaged. Nothing was changed.
    #[error(
        "{path} is damaged at byte {offset}: {what}; restore the directory from a backup, or move \
         it away to start with an empty registry"
    )]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The position of the damage.
        offset: u64,
        /// What is wrong.
        what: &'static str,
    },
    /// The `replay` function rejected an entry. Nothing was changed.
    #[error("cannot replay {path}: {what}")]
    Replay {
        /// The file that contains the entry.
        path: PathBuf,
        /// The error it returned.
        what: String,
    },
    /// The appended records do not fit into one batch.
    #[error("a batch of {size} bytes is too large; the limit is {}", frame::MAX_BODY)]
    TooLarge {
        /// The size of the batch in bytes.
        size: usize,
    },
}

impl Error {
    fn io(doing: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::Io { doing, path, source }
    }

    /// Whether the disk is full. Operations that need no space, or free some, may still succeed.
    pub fn is_full(&self) -> bool {
        matches!(self, Self::Io { source, .. } if matches!(
            source.kind(),
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
        ))
    }
}

/// The data directory, locked while it is open.
#[derive(Debug)]
struct Directory {
    path: PathBuf,
    handle: FileLock,
    disk: Box<dyn Disk>,
}

impl Directory {
    fn open(path: &Path, disk: Box<dyn Disk>) -> Result<Self, Error> {
        let open = || -> io::Result<File> {
            if !path.is_dir() {
                DirBuilder::new().recursive(true).mode(0o700).create(path)?;
                if let Some(parent) = fs::canonicalize(path)?.parent() {
                    File::open(parent)?.sync_all()?;
                }
            }
            File::open(path)
        };
        let handle = open().map_err(Error::io("open", path))?;
        match FileLock::try_new(handle) {
            Ok(handle) => Ok(Self { path: path.to_owned(), handle, disk }),
            Err(fs::TryLockError::WouldBlock) => Err(Error::InUse { path: path.to_owned() }),
            Err(fs::TryLockError::Error(source)) => Err(Error::io("lock", path)(source)),
        }
    }

    /// Fails unless its path still leads to it.
    fn ensure_in_place(&self) -> Result<(), Error> {
        ensure_in_place(&self.path, Some(&self.handle), 0)
    }
}

/// Fails unless a path leads to a file with at least so many bytes: to the open one, if given.
fn ensure_in_place(path: &Path, open: Option<&File>, length: u64) -> Result<(), Error> {
    const GONE: &str = "it was removed, moved, replaced or cut short while rollcall was running, \
        and no change can be stored; move it back, or stop rollcall and restore the data directory \
        from a backup (a restart forgets whatever is not on disk, so first save what you need \
        through the API)";
    let identity = |file: &fs::Metadata| (file.dev(), file.ino());
    let compare = || -> io::Result<()> {
        let open = open.map(File::metadata).transpose()?;
        let is_same = |found: &fs::Metadata| open.iter().all(|it| identity(it) == identity(found));
        match fs::metadata(path) {
            Ok(found) if is_same(&found) && found.len() >= length => Ok(()),
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            Ok(_) | Err(_) => Err(io::Error::new(io::ErrorKind::NotFound, GONE)),
        }
    };
    compare().map_err(|source| Error::io("find", path)(source))
}

/// A log open for writing.
#[derive(Debug)]
pub struct Log {
    directory: Arc<Directory>,
    options: Options,
    /// The last segment, and where its acknowledged part ends.
    header: Header,
    length: u64,
    /// Where the zeros after that part end.
    room: u64,
    /// Whether a write has failed. The disk may have no room for zeros, so none are written ahead
    /// until the segment is full.
    is_short: bool,
    /// The file of the last segment; `None` after a failure, when a new segment is needed.
    file: Option<File>,
    /// The number of the next batch.
    number: u64,
    frame: Frame,
    /// Total size in bytes of all batches so far, and what it was when the last finished snapshot
    /// was started.
    written: u64,
    snapshot: Arc<AtomicU64>,
}

/// Opens a log, creating it if absent. Passes the payloads of the newest intact snapshot to
/// `replay`, then every later record, in the order they were appended. Stops if `replay` returns an
/// error.
pub fn open(
    directory: &Path,
    options: Options,
    replay: &mut dyn FnMut(Entry<'_>) -> Result<(), String>,
) -> Result<Log, Error> {
    open_on(Box::new(Os), directory, options, replay)
}

pub(crate) fn open_on(
    disk: Box<dyn Disk>,
    directory: &Path,
    options: Options,
    replay: Replay<'_>,
) -> Result<Log, Error> {
    let directory = Arc::new(Directory::open(directory, disk)?);
    let Tail { header, length, room, number, file, replayed } = replay::replay(&directory, replay)?;
    let mut log = Log {
        directory,
        options,
        header,
        length,
        room,
        is_short: false,
        file,
        number,
        frame: Frame::new(),
        written: replayed,
        snapshot: Arc::default(),
    };
    if log.file.is_none() {
        log.start_segment()?;
    }
    Ok(log)
}

impl Log {
    /// Adds a record to the batch that the next [`Log::commit`] writes. The index is that of the
    /// change it belongs to, and is returned on replay.
    pub fn append(&mut self, index: u64, payload: &[u8]) {
        self.frame.push(index, payload);
    }

    /// Writes the appended records. After `Ok`, all of them are on disk. After an error they are
    /// dropped: they were never acknowledged, and once a later commit succeeds they are gone for
    /// good, though a crash before that may bring them back. The next commit starts afresh.
    ///
    /// This takes one write and one sync, plus another write when the zeros are used up.
    pub fn commit(&mut self) -> Result<(), Error> {
        if self.frame.is_empty() {
            return Ok(());
        }
        let written = self.ensure_in_place().and_then(|()| self.write());
        self.frame.clear();
        written
    }

    /// Fails if the next start would not find the last segment. Writes to an open file succeed even
    /// after it has been deleted.
    pub(crate) fn ensure_in_place(&self) -> Result<(), Error> {
        let segment = ensure_in_place(&self.path(), self.file.as_ref(), self.length);
        if segment.is_err() || self.file.is_none() {
            self.directory.ensure_in_place()?;
        }
        segment
    }

    /// Closes the log and records how far it reaches, so that opening it fails if it has lost any of
    /// its batches.
    pub(crate) fn close(self) -> Result<(), Error> {
        self.directory.ensure_in_place()?;
        closed::write(&self.directory, self.header.sequence, self.length, self.number)
    }

    fn write(&mut self) -> Result<(), Error> {
        if self.length >= self.options.segment_bytes {
            self.start_segment()?;
            self.is_short = false;
        }
        let file = match self.file.take() {
            Some(file) => file,
            None => self.create_segment()?,
        };
        let size = self.frame.body();
        let Some(bytes) = self.frame.seal(self.number) else {
            self.file = Some(file);
            return Err(Error::TooLarge { size });
        };
        let (size, disk) = (bytes.len() as u64, &self.directory.disk);
        let end = self.length + size;
        let written = disk.write(&file, bytes, self.length).and_then(|()| {
            let ahead = if self.is_short { 1 } else { self.options.ahead_bytes };
            let room = make_room(&**disk, &file, end, self.room, ahead);
            self.is_short |= room.is_err();
            self.room = room.unwrap_or(end);
            disk.sync(&file)
        });
        if let Err(source) = written {
            self.is_short = true;
            // This frees space and usually prevents the failed batch from reappearing, but nothing
            // relies on it.
            drop(disk.truncate(&file, self.length));
            return Err(Error::io("write", &self.path())(source));
        }
        self.length = end;
        self.written += size;
        self.number += 1;
        self.file = Some(file);
        Ok(())
    }

    fn path(&self) -> PathBuf {
        self.directory.path.join(Kind::Segment.name(self.header.sequence))
    }

    fn start_segment(&mut self) -> Result<(), Error> {
        // The old segment must not be written to from here on, since the new one records where it
        // ends.
        self.file = None;
        self.file = Some(self.create_segment()?);
        Ok(())
    }

    /// Creates the segment after the last one. If nothing in the last one was ever acknowledged, it
    /// is replaced instead; otherwise every commit to a full disk would leave a file behind.
    fn create_segment(&mut self) -> Result<File, Error> {
        let header = if self.length == HEADER {
            self.header
        } else {
            Header {
                kind: Kind::Segment,
                sequence: self.header.sequence + 1,
                previous: self.length,
                number: self.number,
            }
        };
        let file = segment::create(&self.directory, &header)?;
        self.header = header;
        (self.length, self.room) = (HEADER, HEADER);
        Ok(file)
    }

    /// Bytes committed since the last finished snapshot was started.
    pub fn bytes_since_snapshot(&self) -> u64 {
        self.written - self.snapshot.load(Relaxed)
    }

    /// Commits the appended records and starts a snapshot of the resulting state. Later commits
    /// come after the snapshot. Only one snapshot can be written at a time: finish or drop its
    /// writer before starting the next.
    pub fn begin_snapshot(&mut self) -> Result<SnapshotWriter, Error> {
        self.commit()?;
        self.ensure_in_place()?;
        if self.file.is_none() || self.length > HEADER {
            self.start_segment()?;
        }
        let header = Header { kind: Kind::Snapshot, previous: 0, ..self.header };
        SnapshotWriter::create(&self.directory, header, self.written, &self.snapshot)
    }
}

/// Writes zeros after the end of the data, unless they are already there, and returns where they
/// end. Failing to do so does not affect the data: zeros only save time.
fn make_room(disk: &dyn Disk, file: &File, end: u64, room: u64, ahead: u64) -> io::Result<u64> {
    if end <= room {
        return Ok(room);
    }
    let wanted = end.next_multiple_of(ahead);
    let zeros = usize::try_from(wanted - end).ok().and_then(|length| ZEROS.get(..length));
    match zeros {
        Some(zeros) if !zeros.is_empty() => disk.write(file, zeros, end).map(|()| wanted),
        _ => Ok(end),
    }
}
