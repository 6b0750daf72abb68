//! Kernel statistics about a process and the network.

use std::{fs, ops::Range, time::Duration};

use super::Failure;

/// CPU time of a process so far, including threads that have ended: `utime` and `stime`.
pub(crate) fn cpu(pid: u32) -> Result<Duration, Failure> {
    times(pid, 14..16)
}

/// The part of [`cpu`] that was spent in the kernel: `stime`.
pub(crate) fn kernel_cpu(pid: u32) -> Result<Duration, Failure> {
    times(pid, 15..16)
}

/// The sum of the fields of `proc_pid_stat(5)` with these numbers, which are in hundredths of a second.
fn times(pid: u32, numbers: Range<usize>) -> Result<Duration, Failure> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat"))?;
    let (_, fields) = stat.rsplit_once(')').ok_or("no name of a program")?;
    let fields = (3..).zip(fields.split_ascii_whitespace());
    let ticks = fields.filter(|(n, _)| numbers.contains(n)).map(|(_, ticks)| ticks.parse::<u32>());
    Ok(Duration::from_millis(10) * ticks.sum::<Result<u32, _>>()?)
}

/// Memory of a process in bytes: current and peak resident set size.
pub(crate) fn memory(pid: u32) -> Result<(u64, u64), Failure> {
    let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
    let field = |name: &str| -> Result<u64, Failure> {
        let line = status.lines().find(|line| line.starts_with(name)).ok_or("no such field")?;
        let kilobytes = line.split_ascii_whitespace().nth(1).ok_or("no value")?;
        Ok(kilobytes.parse::<u64>()? * 1024)
    };
    Ok((field("VmRSS:")?, field("VmHWM:")?))
}

/// Number of connections opened in this network namespace.
pub(crate) fn connections() -> Result<u64, Failure> {
    let snmp = fs::read_to_string("/proc/net/snmp")?;
    let mut tcp = snmp.lines().filter(|line| line.starts_with("Tcp:"));
    let (names, values) = (tcp.next().ok_or("no names")?, tcp.next().ok_or("no values")?);
    let mut both = names.split_ascii_whitespace().zip(values.split_ascii_whitespace());
    let (_, value) = both.find(|(name, _)| *name == "ActiveOpens").ok_or("no ActiveOpens")?;
    Ok(value.parse()?)
}
