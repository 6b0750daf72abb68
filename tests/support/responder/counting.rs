//! A healthy HTTP target on every loopback address, which records which of them were probed.

use std::{
    io,
    net::{IpAddr, Ipv4Addr},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use tokio::{
    net::TcpStream,
    time::{Instant, sleep},
};

use super::{Idle, OK_AND_CLOSE, Responder, listen, read_request, respond};
use crate::support::Failure;

/// The first network whose targets are told apart, `127.64.0.0/16`.
pub(crate) const FIRST_NETWORK: u8 = 64;

const ADDRESSES: usize = 1 << 18;

/// The address of the `n`th check of a network.
pub(crate) fn address(network: u8, n: usize) -> Ipv4Addr {
    let octet = |n: usize| u8::try_from(n & 255).unwrap_or(0);
    Ipv4Addr::new(127, network + octet(n >> 16), octet(n >> 8), octet(n))
}

/// The targets; they stop when this is dropped.
pub(crate) struct Counting {
    responder: Responder,
    log: Arc<Log>,
}

/// A record of the probed targets.
struct Log {
    requests: AtomicU64,
    distinct: AtomicUsize,
    first: OnceLock<Instant>,
    asked: Vec<AtomicU64>,
}

impl Counting {
    pub(crate) fn start() -> io::Result<Self> {
        let listener = listen((Ipv4Addr::UNSPECIFIED, 0).into(), 4096)?;
        let log = Arc::new(Log {
            requests: AtomicU64::new(0),
            distinct: AtomicUsize::new(0),
            first: OnceLock::new(),
            asked: (0..ADDRESSES / 64).map(|_| AtomicU64::new(0)).collect(),
        });
        let responder = Responder::start(vec![listener], Idle::Sleep, |_| {
            let log = Arc::clone(&log);
            move |stream| answer(stream, Arc::clone(&log))
        })?;
        Ok(Self { responder, log })
    }

    pub(crate) fn port(&self) -> u16 {
        self.responder.port()
    }

    pub(crate) fn requests(&self) -> u64 {
        self.log.requests.load(Relaxed)
    }

    /// Waits for the first request, at most `timeout`, and returns when it came.
    pub(crate) async fn first(&self, timeout: Duration) -> Result<Instant, Failure> {
        let started = Instant::now();
        while started.elapsed() < timeout {
            if let Some(first) = self.log.first.get() {
                return Ok(*first);
            }
            sleep(Duration::from_millis(1)).await;
        }
        Err("nobody is asked".into())
    }

    /// Waits until `count` different targets have been probed, and returns when that was.
    pub(crate) async fn all(&self, count: usize, latest: Instant) -> Result<Instant, Failure> {
        while Instant::now() < latest {
            if self.log.distinct.load(Relaxed) >= count {
                return Ok(Instant::now());
            }
            sleep(Duration::from_millis(1)).await;
        }
        Err(format!("only {} of {count} were asked", self.log.distinct.load(Relaxed)).into())
    }
}

async fn answer(mut stream: TcpStream, log: Arc<Log>) -> io::Result<()> {
    read_request(&mut stream).await?;
    log.note(&stream);
    respond(&mut stream, OK_AND_CLOSE).await
}

impl Log {
    fn note(&self, stream: &TcpStream) {
        self.first.get_or_init(Instant::now);
        self.requests.fetch_add(1, Relaxed);
        let Ok(IpAddr::V4(ip)) = stream.local_addr().map(|address| address.ip()) else { return };
        let [_, network, high, low] = ip.octets().map(usize::from);
        let Some(network) = network.checked_sub(FIRST_NETWORK.into()) else { return };
        let n = network << 16 | high << 8 | low;
        let Some(word) = self.asked.get(n / 64) else { return };
        if word.fetch_or(1 << (n % 64), Relaxed) & 1 << (n % 64) == 0 {
            self.distinct.fetch_add(1, Relaxed);
        }
    }
}
