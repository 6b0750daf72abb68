//! What makes a test independent of its machine: a network namespace of its own, a clock that load
//! does not affect, and notices of what it has to skip. Its modules start programs, such as etcd.
//!
//! This crate is internal to `rollcall`, and promises nothing to other programs.

#![allow(clippy::unwrap_used, reason = "only tests use this")]

pub mod etcd;
pub mod pki;
pub mod ports;
pub mod process;
pub mod record;
pub mod wait;

use std::{
    cell::Cell,
    env, fs,
    io::{self, Write as _},
    net::{Ipv4Addr, SocketAddr, UdpSocket},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::Mutex,
    thread,
    time::Duration,
};

use rustix::time::{ClockId, clock_gettime};
use socket2::{Domain, Socket, Type};
use tokio::{task::JoinHandle, time};

/// Any error of a test.
pub type Failure = Box<dyn std::error::Error + Send + Sync>;

const NETNS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/netns.sh");

/// Set for the process that runs a test in its namespace. It names the namespace that was left.
const LEFT: &str = "ROLLCALL_TEST_LEFT_NETNS";

/// Gives a test a network namespace of its own, with only loopback. Begin the test with:
///
/// ```text
/// if !in_own_network() {
///     return;
/// }
/// ```
///
/// It runs the calling test again in a process of its own, where it returns `true`. In the first
/// process it panics if that run fails, and returns `false` otherwise. On a machine that allows no
/// namespace the test is skipped, with a notice.
#[must_use]
#[allow(clippy::print_stdout, reason = "it passes the output of a test on")]
pub fn in_own_network() -> bool {
    let namespace = fs::read_link("/proc/self/ns/net").unwrap_or_default();
    if let Some(left) = env::var_os(LEFT) {
        assert_ne!(namespace, left, "the test is still in the namespace that it should have left");
        return true;
    }
    if !is_installed(&["bash", "unshare", "ip"]) {
        return false;
    }
    let trial = Command::new(NETNS).arg("true").output().expect(NETNS);
    if !trial.status.success() {
        let why = String::from_utf8_lossy(&trial.stderr);
        not_tested(&format!("needs a network namespace: {}", why.trim()));
        return false;
    }
    let mut command = Command::new(NETNS);
    command.arg(env::current_exe().expect("the test program has a path"));
    command.args(["--exact", &test_name()]).env(LEFT, namespace);
    // Notices of skips go to standard error.
    command.stdin(Stdio::null()).stderr(Stdio::inherit());
    // A test that prints its progress is run with `--nocapture`, and can take minutes.
    let is_shown = env::args().any(|word| word == "--nocapture" || word == "--no-capture");
    if is_shown {
        command.arg("--nocapture").stdout(Stdio::inherit());
    } else {
        command.arg("--show-output");
    }
    let output = command.output().expect(NETNS);
    let said = String::from_utf8_lossy(&output.stdout);
    // Indented, so that its summary is not taken for that of this process.
    said.lines().filter(|line| !line.is_empty()).for_each(|line| println!("  {line}"));
    assert!(output.status.success() && (is_shown || said.contains(" 1 passed;")), "see above");
    false
}

/// Like [`in_own_network`], for a test that starts etcd.
#[must_use]
pub fn in_own_network_with_etcd() -> bool {
    is_installed(&["etcd", "etcdctl", "setpriv"]) && in_own_network()
}

/// Whether a test has the programs that it needs besides `sh` and coreutils. If not, a notice names
/// the missing ones, and the test is to return.
#[must_use]
pub fn is_installed(programs: &[&str]) -> bool {
    let missing: Vec<_> = programs.iter().copied().filter(|it| find(it).is_none()).collect();
    if !missing.is_empty() {
        not_installed(&format!("needs {}", missing.join(", ")));
    }
    missing.is_empty()
}

/// Where a program is. The `PATH` of a user who is not root may lack the folders of servers.
pub fn find(program: &str) -> Option<PathBuf> {
    let path = env::var_os("PATH").unwrap_or_default();
    let folders = env::split_paths(&path).chain(["/usr/sbin", "/sbin"].map(PathBuf::from));
    folders.map(|folder| folder.join(program)).find(|file| file.is_file())
}

/// An address that refuses TCP and UDP. No other test can be given its port.
pub fn closed_port() -> SocketAddr {
    static TAKEN: Mutex<Vec<(Socket, UdpSocket)>> = Mutex::new(Vec::new());
    loop {
        // It does not listen.
        let tcp = Socket::new(Domain::IPV4, Type::STREAM, None).expect("a socket");
        tcp.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into()).expect("a free port");
        let address = tcp.local_addr().ok().and_then(|it| it.as_socket()).expect("it is bound");
        if let Ok(udp) = UdpSocket::bind(address) {
            // It takes datagrams only from itself.
            udp.connect(address).expect("loopback has a route");
            TAKEN.lock().expect("no holder panics").push((tcp, udp));
            return address;
        }
    }
}

/// How long this thread has computed. A wait for a core does not count.
pub fn cpu_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().expect("it is not negative")
}

/// How many seeds, cases or items a costly test takes: `full` with `ROLLCALL_TEST_SIZE=full`.
pub fn size<T>(usual: T, full: T) -> T {
    let Some(asked) = env::var_os("ROLLCALL_TEST_SIZE") else { return usual };
    assert_eq!(asked, "full", "ROLLCALL_TEST_SIZE has no other value");
    full
}

/// Gives an entry point of a fuzzer each file in `fuzz/seeds/NAME`.
#[allow(clippy::print_stdout, reason = "a test that fails shows the seed")]
pub fn run_seeds(name: &str, entry: fn(&[u8])) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../fuzz/seeds").join(name);
    let seeds = fs::read_dir(folder).expect("the fuzzer has seeds");
    let seeds: Vec<_> = seeds.map(|seed| seed.expect("it can be listed").path()).collect();
    assert!(!seeds.is_empty());
    for seed in seeds {
        println!("{}", seed.display());
        entry(&fs::read(seed).expect("it can be read"));
    }
}

thread_local! {
    /// How many [`SteppedClock`]s this thread has.
    static STEPPED: Cell<usize> = const { Cell::new(0) };
}

/// Real time returns when the last of these is dropped.
#[derive(Debug)]
pub struct SteppedClock(JoinHandle<()>);

/// Paused time for a test with real sockets, whose two ends both run on the test's thread.
///
/// Time that is merely paused leaps to the next deadline while bytes are still on their way. This
/// clock advances by a millisecond whenever no task has anything to do, and never faster than real
/// time. So neither computing nor a wait for a core counts towards a timeout.
#[must_use]
#[expect(clippy::disallowed_methods, reason = "the task ends with the clock")]
pub fn stepped_clock() -> SteppedClock {
    if STEPPED.replace(STEPPED.get() + 1) == 0 {
        time::pause();
    }
    SteppedClock(tokio::spawn(async {
        loop {
            // Timers round up to the next millisecond.
            time::sleep(Duration::from_nanos(1)).await;
            thread::sleep(Duration::from_millis(1));
        }
    }))
}

impl Drop for SteppedClock {
    fn drop(&mut self) {
        self.0.abort();
        if STEPPED.replace(STEPPED.get() - 1) == 1 && !thread::panicking() {
            time::resume();
        }
    }
}

/// Tells that the test skips something that this machine does not allow.
pub fn not_tested(reason: &str) {
    notice("NOT TESTED", reason);
}

/// Tells that the test skips something for want of a program that `tests/run.sh` installs.
pub fn not_installed(reason: &str) {
    notice("NOT INSTALLED", reason);
}

/// Writes a line for the summary of `tests/run.sh`. The harness would swallow that of `eprintln!`.
fn notice(kind: &str, reason: &str) {
    let line = format!("{kind}: {}: {reason}\n", test_name());
    io::stderr().write_all(line.as_bytes()).expect("standard error can be written");
}

fn test_name() -> String {
    thread::current().name().expect("the thread of a test has its name").to_owned()
}
