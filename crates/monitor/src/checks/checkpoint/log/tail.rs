//! A file that is appended to, and shortened from its beginning.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Read as _, Seek as _, SeekFrom},
    os::unix::fs::{FileExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
};

use crate::checks::checkpoint::Error;

/// The longest file, in bytes. It gets this long only if the state cannot be saved: with a million
/// checks every minute it grows by 70 MB during a save, and contains the results of two.
const LONGEST: u64 = 1 << 32;

/// An open file.
#[derive(Debug)]
pub(super) struct Tail {
    path: PathBuf,
    file: File,
    len: u64,
}

impl Tail {
    /// Opens a file to continue it, or creates it. What is left of a last entry that a kill has cut
    /// off is overwritten, if all entries have this `size` in bytes.
    pub(super) fn open(path: PathBuf, size: u64) -> Result<Self, Error> {
        let opened = create(&path).and_then(|file| Ok((file.metadata()?.len(), file)));
        match opened {
            Ok((len, file)) => Ok(Self { path, file, len: len - len % size }),
            Err(source) => Err(Error::Io { doing: "open", path, source }),
        }
    }

    /// Where the next entry begins, in bytes.
    pub(super) const fn end(&self) -> u64 {
        self.len
    }

    /// Appends entries: all of them or, if this fails, none.
    pub(super) fn append(&mut self, entries: &[u8]) -> Result<(), Error> {
        let written = if self.len < LONGEST {
            self.file.write_all_at(entries, self.len)
        } else {
            Err(io::Error::other("it is too long, because the state has not been saved"))
        };
        if let Err(source) = written {
            // Otherwise what is left would be taken for newer than the next entries.
            drop(self.file.set_len(self.len));
            return Err(self.failed(source));
        }
        self.len += entries.len() as u64;
        Ok(())
    }

    /// Removes the first `old` bytes.
    pub(super) fn forget(&mut self, old: u64) -> Result<(), Error> {
        let beside = self.path.with_extension("new");
        self.start_at(old, &beside).map_err(|source| {
            drop(fs::remove_file(&beside));
            self.failed(source)
        })
    }

    fn start_at(&mut self, start: u64, beside: &Path) -> io::Result<()> {
        let mut file = create(beside)?;
        file.set_len(0)?;
        self.file.seek(SeekFrom::Start(start))?;
        let len = io::copy(&mut (&self.file).take(self.len - start), &mut file)?;
        fs::rename(beside, &self.path)?;
        (self.file, self.len) = (file, len);
        Ok(())
    }

    fn failed(&self, source: io::Error) -> Error {
        Error::Io { doing: "write", path: self.path.clone(), source }
    }
}

fn create(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.read(true).write(true).create(true).truncate(false).mode(0o600).open(path)
}
