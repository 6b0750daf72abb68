//! The cheapest responder: answers, counts and validates requests without an async runtime.
//!
//! One thread, one epoll, one prepared response. It spins instead of sleeping, on its own CPU: the
//! kernel charges the cost of waking a sleeping thread to the sender, which would not happen with a
//! target on another machine. It listens on the wildcard address, so each of the 16 million
//! loopback addresses is a target, and counts requests per target by their `Host` header. It closes
//! a connection when the client has. Where it shares its CPU, it does not spin ([`Idle`]).

use std::{
    io,
    mem::MaybeUninit,
    net::Ipv4Addr,
    os::fd::OwnedFd,
    sync::{
        Arc,
        atomic::{AtomicU8, AtomicU32, AtomicU64, Ordering::Relaxed},
    },
    thread,
    time::Duration,
};

use rustix::{
    event::{Timespec, epoll},
    net::{self, SocketFlags},
    thread::CpuSet,
};

use super::{OK, listen};

const REQUEST_LINE: &[u8] = b"GET /health HTTP/1.1\r\n";

/// Outside the range from which the kernel picks client ports.
const PORT: u16 = 18_080;

/// The longest request that is accepted, in bytes.
const LONGEST: usize = 512;

/// The listener's epoll token; all others are connections.
const LISTENER: u64 = u64::MAX;

/// What the responder does while there is nothing to answer.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Idle {
    /// It looks again at once.
    Spin,
    /// It looks again after [`NAP`], and leaves its CPU to others. No sender pays for waking it.
    Nap,
    /// It waits to be woken.
    Sleep,
}

const NAP: Duration = Duration::from_micros(100);

/// A handle to the responder.
pub(crate) struct Epoll {
    pub(crate) port: u16,
    shared: Arc<Shared>,
}

/// The number of the target that has an address.
type TargetOf = fn(Ipv4Addr) -> Option<usize>;

struct Shared {
    idle: AtomicU8,
    requests: AtomicU64,
    malformed: AtomicU64,
    by_target: Box<[AtomicU32]>,
    target_of: TargetOf,
}

struct Connection {
    socket: OwnedFd,
    request: [u8; LONGEST],
    length: usize,
}

impl Epoll {
    /// Starts listening and answers on `cpu`, counting requests for each of `targets` targets.
    #[allow(clippy::print_stderr, reason = "nobody joins the thread")]
    pub(crate) fn start(cpu: usize, targets: usize, target_of: TargetOf) -> io::Result<Self> {
        let listener = OwnedFd::from(listen((Ipv4Addr::UNSPECIFIED, PORT).into(), 65_535)?);
        let shared = Arc::new(Shared {
            idle: AtomicU8::new(Idle::Spin as u8),
            requests: AtomicU64::new(0),
            malformed: AtomicU64::new(0),
            by_target: (0..targets).map(|_| AtomicU32::new(0)).collect(),
            target_of,
        });
        let inside = Arc::clone(&shared);
        thread::spawn(move || {
            if let Err(error) = serve(&listener, cpu, &inside) {
                eprintln!("the responder has ended: {error}");
                std::process::exit(1);
            }
        });
        Ok(Self { port: PORT, shared })
    }

    /// Sets what it does when idle.
    pub(crate) fn when_idle(&self, idle: Idle) {
        self.shared.idle.store(idle as u8, Relaxed);
    }

    /// Number of requests answered.
    pub(crate) fn requests(&self) -> u64 {
        self.shared.requests.load(Relaxed)
    }

    /// Number of requests that differ from the expected one.
    pub(crate) fn malformed(&self) -> u64 {
        self.shared.malformed.load(Relaxed)
    }

    /// Number of requests per target.
    pub(crate) fn by_target(&self) -> Vec<u32> {
        self.shared.by_target.iter().map(|count| count.load(Relaxed)).collect()
    }
}

fn serve(listener: &OwnedFd, cpu: usize, shared: &Shared) -> io::Result<()> {
    let mut cpus = CpuSet::new();
    cpus.set(cpu);
    rustix::thread::sched_setaffinity(None, &cpus)?;
    // Targets on other machines do not wait for a prober's background work. Without the permission, these do.
    _ = rustix::process::setpriority_process(None, -10);
    let epoll = epoll::create(epoll::CreateFlags::CLOEXEC)?;
    epoll::add(&epoll, listener, epoll::EventData::new_u64(LISTENER), epoll::EventFlags::IN)?;
    let mut connections: Vec<Option<Connection>> = Vec::new();
    let mut free: Vec<usize> = Vec::new();
    let mut events = [MaybeUninit::uninit(); 512];
    let none = Timespec { tv_sec: 0, tv_nsec: 0 };
    let long = Timespec { tv_sec: 0, tv_nsec: 20_000_000 };
    loop {
        let idle = shared.idle.load(Relaxed);
        let timeout = if idle == Idle::Sleep as u8 { &long } else { &none };
        let (ready, _) = epoll::wait(&epoll, &mut events, Some(timeout))?;
        if ready.is_empty() && idle == Idle::Nap as u8 {
            thread::sleep(NAP);
        }
        for event in ready.iter() {
            if event.data.u64() == LISTENER {
                accept_all(&epoll, listener, &mut connections, &mut free)?;
                continue;
            }
            let index = usize::try_from(event.data.u64()).unwrap_or(usize::MAX);
            let Some(slot) = connections.get_mut(index) else { continue };
            let has_ended =
                { event.flags }.intersects(epoll::EventFlags::HUP | epoll::EventFlags::RDHUP);
            let lives =
                !has_ended && slot.as_mut().is_some_and(|connection| connection.answer(shared));
            if !lives && slot.take().is_some() {
                free.push(index);
            }
        }
    }
}

fn accept_all(
    epoll: &OwnedFd,
    listener: &OwnedFd,
    connections: &mut Vec<Option<Connection>>,
    free: &mut Vec<usize>,
) -> io::Result<()> {
    loop {
        let flags = SocketFlags::NONBLOCK | SocketFlags::CLOEXEC;
        let socket = match net::accept_with(listener, flags) {
            Ok(socket) => socket,
            Err(rustix::io::Errno::AGAIN) => return Ok(()),
            // The connection was reset before it was accepted.
            Err(rustix::io::Errno::CONNABORTED) => continue,
            Err(error) => return Err(error.into()),
        };
        let index = free.pop().unwrap_or_else(|| {
            connections.push(None);
            connections.len() - 1
        });
        let data = epoll::EventData::new_u64(index as u64);
        let interest = epoll::EventFlags::IN | epoll::EventFlags::RDHUP | epoll::EventFlags::ET;
        epoll::add(epoll, &socket, data, interest)?;
        connections[index] = Some(Connection { socket, request: [0; LONGEST], length: 0 });
    }
}

impl Connection {
    /// Reads what is available and answers complete requests. Returns whether to keep the
    /// connection.
    fn answer(&mut self, shared: &Shared) -> bool {
        loop {
            let room = &mut self.request[self.length..];
            let read = match net::recv(&self.socket, room, net::RecvFlags::empty()) {
                Ok((0, _)) => return false,
                Ok((read, _)) => read,
                Err(error) => return error == rustix::io::Errno::AGAIN,
            };
            self.length += read;
            let request = &self.request[..self.length];
            if !request.ends_with(b"\r\n\r\n") && self.length < LONGEST {
                continue;
            }
            match host(request).and_then(shared.target_of) {
                Some(index) => {
                    if let Some(count) = shared.by_target.get(index) {
                        count.fetch_add(1, Relaxed);
                    }
                    shared.requests.fetch_add(1, Relaxed);
                }
                None => _ = shared.malformed.fetch_add(1, Relaxed),
            }
            self.length = 0;
            // The next request only comes after this answer, with an event of its own.
            return net::send(&self.socket, OK, net::SendFlags::NOSIGNAL).is_ok();
        }
    }
}

/// The address a request is meant for; `None` if it is not the expected request.
fn host(request: &[u8]) -> Option<Ipv4Addr> {
    const HOST: &[u8] = b"\r\nHost: ";
    request.strip_prefix(REQUEST_LINE)?;
    let at = request.windows(HOST.len()).position(|bytes| bytes.eq_ignore_ascii_case(HOST))?;
    let host = &request[at + HOST.len()..];
    let end = host.iter().position(|byte| matches!(byte, b':' | b'\r'))?;
    str::from_utf8(&host[..end]).ok()?.parse().ok()
}
