//! Reads the log back: decides which files count and where the last one ends.
//!
//! Nothing on disk is changed before everything that counts has been read and found intact.

use std::{
    fs::{File, OpenOptions},
    io,
    ops::Range,
    os::unix::fs::FileExt as _,
};

use tracing::error;

use super::{
    Directory, Entry, Error, closed,
    frame::{Fault, Reader},
    segment::{self, Candidate, Found, HEADER, Header, Kind},
    snapshot,
};

/// Receives the replayed entries.
pub(super) type Replay<'a> = &'a mut dyn FnMut(Entry<'_>) -> Result<(), String>;

/// The state from which the log continues.
#[derive(Debug)]
pub(super) struct Tail {
    pub(super) header: Header,
    /// Where the data of the last segment ends, regardless of what follows.
    pub(super) length: u64,
    /// Where the zeros after the data end.
    pub(super) room: u64,
    /// The number of the next batch.
    pub(super) number: u64,
    /// The last segment, open for writing; `None` if there is no segment.
    pub(super) file: Option<File>,
    /// The total size of the replayed batches in bytes.
    pub(super) replayed: u64,
}

/// The header of the very first segment.
const FIRST: Header = Header { kind: Kind::Segment, sequence: 1, previous: 0, number: 0 };

/// The files that count.
struct Plan {
    snapshot: Option<Found>,
    segments: Vec<Found>,
}

/// Replays the log in a directory and prepares it for writing.
pub(super) fn replay(directory: &Directory, replay: Replay<'_>) -> Result<Tail, Error> {
    let Some(plan) = plan(directory)? else {
        closed::ensure_reached(directory, 0)?;
        remove_unfinished(directory)?;
        return Ok(Tail {
            header: FIRST,
            length: HEADER,
            room: HEADER,
            number: 0,
            file: None,
            replayed: 0,
        });
    };
    if let Some(found) = &plan.snapshot {
        snapshot::read(found, &mut |payload| {
            replay(Entry::Snapshot(payload))
                .map_err(|what| Error::Replay { path: found.path.clone(), what })
        })?;
    }
    let mut replayed = 0;
    let mut read = Read { last: None, end: HEADER, number: 0, torn: false };
    for (at, found) in plan.segments.iter().enumerate() {
        read = read_segment(found, plan.segments.get(at + 1), replay)?;
        replayed += read.end - HEADER;
    }
    let Some(last) = plan.segments.last() else { return Err(missing(directory, 1)) };
    closed::ensure_reached(directory, read.number)?;
    let file = repair(directory, last, &read)?;
    remove_unfinished(directory)?;
    Ok(Tail {
        header: last.header,
        length: read.end,
        room: if read.torn { read.end } else { last.length },
        number: read.number,
        file: Some(file),
        replayed,
    })
}

fn missing(directory: &Directory, sequence: u64) -> Error {
    let path = directory.path.join(Kind::Segment.name(sequence));
    Error::Damaged { path, offset: 0, what: "the file is missing" }
}

/// Selects the newest intact snapshot and all segments after it; `None` if there is no log.
fn plan(directory: &Directory) -> Result<Option<Plan>, Error> {
    let segments = refuse(segment::find(&directory.path, Kind::Segment)?)?;
    let snapshots = refuse(segment::find(&directory.path, Kind::Snapshot)?)?;
    if segments.is_empty() && snapshots.is_empty() {
        return Ok(None);
    }
    let mut damage = None;
    for (_, found) in snapshots.into_iter().rev() {
        match found.and_then(|found| snapshot::read(&found, &mut |_| Ok(())).map(|()| found)) {
            Ok(found) => {
                let Header { sequence, number, .. } = found.header;
                let chosen = chain(directory, segments, sequence, number);
                return match (chosen, damage) {
                    (Ok(segments), _) => Ok(Some(Plan { snapshot: Some(found), segments })),
                    (Err(_), Some(damage)) | (Err(damage), None) => Err(damage),
                };
            }
            Err(problem @ Error::Io { .. }) => return Err(problem),
            Err(problem) => {
                error!(
                    error = &problem as &dyn std::error::Error,
                    "Snapshot damaged; using the previous one"
                );
                damage.get_or_insert(problem);
            }
        }
    }
    // Without a snapshot all segments are needed. None is deleted before the second snapshot
    // exists.
    match (chain(directory, segments, FIRST.sequence, FIRST.number), damage) {
        (Ok(segments), _) => Ok(Some(Plan { snapshot: None, segments })),
        (Err(_), Some(damage)) | (Err(damage), None) => Err(damage),
    }
}

/// Fails if a file cannot be read or has a newer format.
fn refuse(candidates: Vec<Candidate>) -> Result<Vec<Candidate>, Error> {
    let keep = |(sequence, found)| match found {
        Err(fatal @ (Error::Newer { .. } | Error::Io { .. })) => Err(fatal),
        found => Ok((sequence, found)),
    };
    candidates.into_iter().map(keep).collect()
}

/// The segments from `first` on. Fails if one is missing or has a bad header.
fn chain(
    directory: &Directory,
    segments: Vec<Candidate>,
    first: u64,
    number: u64,
) -> Result<Vec<Found>, Error> {
    let mut chosen = Vec::new();
    for (sequence, found) in segments.into_iter().filter(|(sequence, _)| *sequence >= first) {
        let expected = first + chosen.len() as u64;
        if sequence != expected {
            return Err(missing(directory, expected));
        }
        chosen.push(found?);
    }
    match chosen.first() {
        None => Err(missing(directory, first)),
        Some(found) if found.header.number == number => Ok(chosen),
        Some(found) => Err(Error::Damaged {
            path: found.path.clone(),
            offset: 0,
            what: "the segment does not follow the snapshot",
        }),
    }
}

/// The result of reading a segment.
struct Read {
    /// The position of its last batch.
    last: Option<Range<u64>>,
    /// Where its intact batches end.
    end: u64,
    /// The number of the next batch.
    number: u64,
    /// Whether they are followed by an unfinished write.
    torn: bool,
}

fn read_segment(found: &Found, next: Option<&Found>, replay: Replay<'_>) -> Result<Read, Error> {
    let Found { path, header, length } = found;
    let damaged = |offset, what| Err(Error::Damaged { path: path.clone(), offset, what });
    let end = match next {
        Some(next) => next.header.previous,
        None => segment::end_of_data(path).map_err(Error::io("read", path))?,
    };
    if end < HEADER || end > *length {
        return damaged(*length, "the segment does not end where the next one starts");
    }
    let mut frames =
        Reader::open(path, HEADER..end, header.number).map_err(Error::io("read", path))?;
    let mut last = None;
    let torn = loop {
        let offset = frames.offset();
        match frames.next() {
            Ok(Some(records)) => {
                for (index, payload) in records {
                    replay(Entry::Record { index, payload })
                        .map_err(|what| Error::Replay { path: path.clone(), what })?;
                }
            }
            Ok(None) => break false,
            Err(Fault::Io(source)) => return Err(Error::io("read", path)(source)),
            Err(Fault::Bad(what)) if next.is_some() => return damaged(offset, what),
            Err(Fault::Bad(what)) => {
                let (number, torn) = (frames.number(), frames.stops_torn());
                if torn.map_err(Error::io("read", path))? {
                    return Ok(Read { last, end: offset, number, torn: true });
                }
                return damaged(offset, what);
            }
        }
        last = Some(offset..frames.offset());
    };
    let number = frames.number();
    if next.is_some_and(|next| next.header.number != number) {
        return damaged(end, "the next segment does not follow this one");
    }
    Ok(Read { last, end, number, torn })
}

/// Ensures that everything read from the last segment is on disk, and removes an unfinished write.
fn repair(directory: &Directory, found: &Found, read: &Read) -> Result<File, Error> {
    let disk = &directory.disk;
    let repair = || -> io::Result<File> {
        let file = OpenOptions::new().read(true).write(true).open(&found.path)?;
        if read.torn {
            disk.truncate(&file, read.end)?;
        } else if let Some(last) = &read.last {
            // The previous process may have ended between writing and syncing this batch, or after
            // a failed sync. The batch may then exist only in the page cache, and only writing it
            // again marks the pages as dirty.
            let mut bytes = vec![0; usize::try_from(last.end - last.start).unwrap_or(usize::MAX)];
            file.read_exact_at(&mut bytes, last.start)?;
            disk.write(&file, &bytes, last.start)?;
            disk.sync(&file)?;
        }
        disk.sync_names(&directory.handle)?;
        Ok(file)
    };
    repair().map_err(Error::io("repair", &found.path))
}

fn remove_unfinished(directory: &Directory) -> Result<(), Error> {
    for path in segment::unfinished(&directory.path)? {
        directory.disk.remove(&path).map_err(Error::io("delete", &path))?;
    }
    Ok(())
}
