//! The entry point of `fuzz/` for the replay of the log.

use std::{env, fs, path::Path, process};

use super::{
    log::{self, Entry, Options},
    replay,
};

const OPTIONS: Options = Options { segment_bytes: 1 << 20, ahead_bytes: 1024 };

/// A line of damage, then one record per line. The records get valid checksums, which no fuzzer would
/// guess, and the damage is done to the file afterwards.
///
/// # Panics
///
/// If it finds a fault, or cannot write to the folder for temporary files.
pub fn log(data: &[u8]) {
    let mut lines = data.split(|byte| *byte == b'\n');
    let damage = lines.next().unwrap_or_default();
    let records: Vec<_> = lines.collect();
    let folder = env::temp_dir().join(format!("rollcall-fuzz-{}", process::id()));
    drop(fs::remove_dir_all(&folder));
    write(&folder, &records);
    let segment = folder.join(format!("segment-{:020}", 1));
    let written = fs::read(&segment).expect("the first segment");
    fs::write(&segment, damaged(written, damage)).expect("a writable folder");

    let (mut read, mut is_refused) = (0, false);
    let opened = replay::open(|each| {
        log::open(&folder, OPTIONS, &mut |entry| {
            let expected = Entry::Record { index: read as u64 + 1, payload: records[read] };
            assert_eq!(entry, expected, "only what was written is read, and in its order");
            read += 1;
            each(entry).inspect_err(|_| is_refused = true)
        })
    });
    if damage.len() < 4 && !is_refused {
        assert!(opened.is_ok() && read == records.len(), "an intact log is read whole");
    }
    drop(opened);
    fs::remove_dir_all(&folder).expect("a writable folder");
}

fn write(folder: &Path, records: &[&[u8]]) {
    let mut log = log::open(folder, OPTIONS, &mut |_| Ok(())).expect("a writable folder");
    for (record, index) in records.iter().zip(1..) {
        log.append(index, record);
        if index % 2 == 0 {
            log.commit().expect("a writable folder");
        }
    }
    log.commit().expect("a writable folder");
}

/// Each four bytes of `damage` say what to do, where, and with which value.
fn damaged(mut file: Vec<u8>, damage: &[u8]) -> Vec<u8> {
    for [kind, high, low, value] in damage.as_chunks().0 {
        let at = usize::from(u16::from_be_bytes([*high, *low])) % (file.len() + 1);
        let end = file.len().min(at + 4 * usize::from(*value));
        match kind % 5 {
            0 => file.get_mut(at).into_iter().for_each(|byte| *byte ^= value),
            1 => file.truncate(at),
            2 => file[at..end].fill(0),
            3 => drop(file.drain(at..end)),
            _ => drop(file.splice(end..end, file[at..end].to_vec())),
        }
    }
    file
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_seeds_of_the_fuzzer_find_no_fault() {
        rollcall_testing::run_seeds("log", super::log);
    }
}
