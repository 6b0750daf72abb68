//! Measures how much is in use of the resources that every probe needs.

use std::{
    fs::File,
    io::{self, Read as _},
    os::fd::AsRawFd as _,
};

use rustix::{
    io::Errno,
    process::{Resource, getrlimit},
};

use rollcall_judge::self_health::{Headroom, Taken};
use rollcall_probe::ephemeral_ports;

/// The kernel's socket statistics, for IPv4 and IPv6.
const SOCKETS: [&str; 2] = ["/proc/self/net/sockstat", "/proc/self/net/sockstat6"];

/// Measures the current usage. Values that the kernel does not provide count as unknown.
///
/// A new descriptor gets the lowest free number. The number of a file just opened is therefore a
/// lower bound for the number of open files, and exact when they are about to run out. Counting all
/// of them would take milliseconds if there are many.
pub(super) fn look() -> Headroom {
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let mut descriptors = Taken { used: 0, most: limit };
    let mut text = String::new();
    for path in SOCKETS {
        match read(path, &mut text) {
            Ok(descriptor) => descriptors.used = descriptor,
            Err(error) if has_none_left(&error) => descriptors.used = limit,
            Err(_) => {}
        }
    }
    let most = ephemeral_ports().map_or(0, |ports| u64::try_from(ports.count()).unwrap_or(0));
    Headroom { descriptors, ports: Taken { used: sockets(&text), most } }
}

/// Appends the file's content to `text` and returns the number of the file's descriptor.
fn read(path: &str, text: &mut String) -> io::Result<u64> {
    let mut file = File::open(path)?;
    file.read_to_string(text)?;
    Ok(u64::try_from(file.as_raw_fd()).unwrap_or(0))
}

fn has_none_left(error: &io::Error) -> bool {
    [Errno::MFILE, Errno::NFILE].iter().any(|e| error.raw_os_error() == Some(e.raw_os_error()))
}

/// The number of TCP sockets in use or in `TIME_WAIT` (`tw`), from lines such as `TCP: inuse 5
/// orphan 0 tw 2 alloc 6 mem 1`.
fn sockets(text: &str) -> u64 {
    let tcp = text.lines().filter(|line| line.starts_with("TCP: ") || line.starts_with("TCP6: "));
    let counts = tcp.flat_map(|line| {
        let mut words = line.split_ascii_whitespace().skip(1);
        std::iter::from_fn(move || Some((words.next()?, words.next()?)))
    });
    let used = counts.filter(|(name, _)| ["inuse", "tw"].contains(name));
    used.filter_map(|(_, count)| count.parse::<u64>().ok()).sum()
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use rollcall_testing::in_own_network;

    use super::*;

    #[test]
    fn sockets_of_both_versions_are_counted_and_those_that_wait() {
        let text = "sockets: used 8\nTCP: inuse 5 orphan 0 tw 2 alloc 6 mem 353\nUDP: inuse 9 mem 256\n\
                    TCP6: inuse 30\nUDP6: inuse 9\n";
        assert_eq!(sockets(text), 37);
        assert_eq!(sockets("what is this"), 0);
    }

    #[test]
    fn what_is_opened_is_in_use() {
        // In a process of its own, since a file that another test closes frees a low number.
        if !in_own_network() {
            return;
        }
        let before = look();
        assert!(before.descriptors.used > 0 && before.descriptors.most > before.descriptors.used);
        assert!(before.ports.most > 0, "{before:?}");
        let many: Vec<_> = (0..50).map(|_| TcpListener::bind("127.0.0.1:0").unwrap()).collect();
        let after = look();
        assert!(after.descriptors.used >= before.descriptors.used + 50, "{after:?}");
        assert!(after.ports.used >= 50, "{after:?}");
        drop(many);
    }
}
