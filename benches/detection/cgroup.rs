//! A control group that limits a process to a share of a CPU, which needs root. It is removed when
//! dropped.

use std::{fs, path::PathBuf};

use crate::Failure;

/// A process limited to a tenth of one CPU: 10 ms in every 100 ms.
pub(crate) struct Starved {
    folder: PathBuf,
    pid: u32,
}

impl Starved {
    /// Limits a process; fails without permission or without control groups.
    pub(crate) fn hold(pid: u32) -> Result<Self, Failure> {
        let (first, second) =
            (PathBuf::from("/sys/fs/cgroup/cpu"), PathBuf::from("/sys/fs/cgroup"));
        let name = format!("rollcall-bench-{pid}");
        let starved = if first.join("cpu.cfs_quota_us").exists() {
            let starved = Self::make(first.join(name), pid)?;
            fs::write(starved.folder.join("cpu.cfs_quota_us"), "10000")?;
            starved
        } else {
            // Fails if the group's controllers cannot be changed; the next step then reports it.
            fs::write(second.join("cgroup.subtree_control"), "+cpu").ok();
            let starved = Self::make(second.join(name), pid)?;
            fs::write(starved.folder.join("cpu.max"), "10000 100000")?;
            starved
        };
        fs::write(starved.folder.join("cgroup.procs"), pid.to_string())?;
        Ok(starved)
    }

    fn make(folder: PathBuf, pid: u32) -> Result<Self, Failure> {
        fs::create_dir(&folder)?;
        Ok(Self { folder, pid })
    }

    /// Number of periods in which the process was throttled, and of all periods.
    pub(crate) fn throttled(&self) -> Result<(u64, u64), Failure> {
        let stat = fs::read_to_string(self.folder.join("cpu.stat"))?;
        let figure = |name: &str| {
            let value = stat.lines().find_map(|line| line.strip_prefix(name));
            value.and_then(|value| value.trim().parse().ok()).unwrap_or(0)
        };
        Ok((figure("nr_throttled "), figure("nr_periods ")))
    }
}

impl Drop for Starved {
    fn drop(&mut self) {
        if let Some(parent) = self.folder.parent() {
            // The process may already have exited.
            fs::write(parent.join("cgroup.procs"), self.pid.to_string()).ok();
        }
        fs::remove_dir(&self.folder).ok();
    }
}
