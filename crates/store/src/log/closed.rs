//! The record of how far the log reached when it was last closed.
//!
//! A log that was cut short looks like one whose last write was interrupted. This file tells them
//! apart. It consists of a [`Header`] and stays when the log is opened: batches are only added, so
//! it remains a lower bound after any later crash.

use std::{fs, io};

use tracing::warn;

use super::{
    Directory, Error,
    segment::{self, Header, Kind},
};

/// Records the last segment, where its data ends, and the number of the next batch.
pub(super) fn write(
    directory: &Directory,
    sequence: u64,
    length: u64,
    number: u64,
) -> Result<(), Error> {
    let header = Header { kind: Kind::Closed, sequence, previous: length, number };
    segment::create(directory, &header).map(drop)
}

/// Fails if a log that has this many batches had more when it was closed.
pub(super) fn ensure_reached(directory: &Directory, batches: u64) -> Result<(), Error> {
    let Some(closed) = read(directory)?.filter(|closed| batches < closed.number) else {
        return Ok(());
    };
    let path = directory.path.join(Kind::Segment.name(closed.sequence));
    let (offset, what) = match segment::end_of_data(&path) {
        Ok(end) => (
            end,
            "it has lost changes that were acknowledged before the last shutdown (to start without \
             them, delete the file `closed` beside it)",
        ),
        Err(error) if error.kind() == io::ErrorKind::NotFound => (
            0,
            "the file is missing, with changes that were acknowledged before the last shutdown (to \
             start without them, delete the file `closed` beside it)",
        ),
        Err(source) => return Err(Error::io("read", &path)(source)),
    };
    Err(Error::Damaged { path, offset, what })
}

/// The record, if there is one. A damaged one is reported, but is no reason to refuse the log.
fn read(directory: &Directory) -> Result<Option<Header>, Error> {
    let path = directory.path.join(Kind::Closed.name(0));
    let bytes = match fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        read => read.map_err(Error::io("read", &path))?,
    };
    match Header::decode(Kind::Closed, &path, &bytes) {
        Err(Error::Damaged { .. }) => {
            warn!(
                path = %path.display(),
                "Cannot tell whether the log is complete: the record of the last shutdown is \
                 damaged; the next shutdown replaces it"
            );
            Ok(None)
        }
        header => header.map(Some),
    }
}
