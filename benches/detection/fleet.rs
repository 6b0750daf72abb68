//! Targets: listeners with their own loopback addresses, served by one thread. A killed target
//! closes its listener and resets its connections, as the kernel does when a process dies.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use tokio::{net::TcpStream, time::sleep};

use crate::{
    Failure,
    dice::Dice,
    support::responder::{
        BACKLOG, Idle, OK, Responder, listen_on_addresses, read_request, respond,
    },
};

/// The targets of one network.
pub(crate) struct Fleet {
    responder: Responder,
    manner: Arc<Manner>,
}

/// How the targets answer.
#[derive(Default)]
struct Manner {
    /// Requests answered with a reset, per thousand.
    loss: AtomicU64,
    /// Delay of a response in milliseconds.
    delay: AtomicU64,
}

impl Fleet {
    /// Starts `targets` targets on `127.NETWORK.x.y`.
    pub(crate) fn start(network: u8, targets: usize) -> Result<Self, Failure> {
        let address = |n: usize| -> Result<_, Failure> {
            Ok(Ipv4Addr::new(127, network, u8::try_from(n / 250)?, u8::try_from(n % 250)? + 1))
        };
        let addresses = (0..targets).map(address).collect::<Result<Vec<_>, _>>()?;
        let listeners = listen_on_addresses(addresses.iter().copied(), BACKLOG)?;
        let manner = Arc::new(Manner::default());
        let responder = Responder::start(listeners, Idle::Sleep, |n| {
            let (manner, mut dice) =
                (Arc::clone(&manner), Dice::new(addresses[n].to_bits().into()));
            move |stream| {
                let is_lost = dice.below(1000) < manner.loss.load(Relaxed);
                answer(stream, is_lost, Duration::from_millis(manner.delay.load(Relaxed)))
            }
        })?;
        Ok(Self { responder, manner })
    }

    pub(crate) fn addresses(&self) -> &[SocketAddr] {
        &self.responder.addresses
    }

    /// Id and address of the `n`th instance.
    pub(crate) fn instance(&self, n: usize) -> (String, SocketAddr) {
        (format!("t{n}"), self.addresses()[n])
    }

    /// From now on, resets `per_mille` of a thousand requests.
    pub(crate) fn lose(&self, per_mille: u64) {
        self.manner.loss.store(per_mille, Relaxed);
    }

    /// From now on, delays every response by `time`.
    pub(crate) fn delay(&self, time: Duration) {
        self.manner.delay.store(u64::try_from(time.as_millis()).unwrap_or(u64::MAX), Relaxed);
    }

    /// Kills the `n`th target for good.
    pub(crate) fn kill(&self, n: usize) {
        self.responder.kill(n);
    }
}

/// Answers one request, and keeps the connection open until the client closes it.
async fn answer(mut stream: TcpStream, is_lost: bool, delay: Duration) -> io::Result<()> {
    // Closes with a reset, whenever that happens.
    stream.set_zero_linger()?;
    read_request(&mut stream).await?;
    if is_lost {
        return Ok(());
    }
    if !delay.is_zero() {
        sleep(delay).await;
    }
    // The client closes first, so the reset destroys no data.
    respond(&mut stream, OK).await
}
