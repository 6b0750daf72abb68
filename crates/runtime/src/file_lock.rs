//! An exclusive lock on a file or directory, against other processes.

use std::{
    fs::{File, TryLockError},
    ops::Deref,
};

/// A file that is locked until this is dropped.
///
/// Closing the file would not be enough: a child process shares its descriptor, and so its lock, from
/// `fork` until `exec`.
#[derive(Debug)]
pub struct FileLock(File);

impl FileLock {
    /// Locks the file, without waiting for another holder.
    pub fn try_new(file: File) -> Result<Self, TryLockError> {
        file.try_lock()?;
        Ok(Self(file))
    }
}

impl Deref for FileLock {
    type Target = File;

    fn deref(&self) -> &File {
        &self.0
    }
}

impl Drop for FileLock {
    fn drop(&mut self) {
        // If this fails, the lock ends with the last descriptor.
        drop(self.0.unlock());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_of_the_descriptor_does_not_keep_the_lock() {
        let folder = tempfile::tempdir().unwrap();
        let lock = || FileLock::try_new(File::open(folder.path()).unwrap());
        let held = lock().unwrap();
        let _inherited = held.try_clone().unwrap();
        assert!(matches!(lock(), Err(TryLockError::WouldBlock)));
        drop(held);
        assert!(lock().is_ok());
    }
}
