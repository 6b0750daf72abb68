//! An HTTP target whose status and delay a test sets.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicU16, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    sync::watch,
    time::sleep,
};

use super::{BACKLOG, Idle, Responder, listen};

/// A target on loopback; at first it answers 200 at once. It stops when dropped.
#[derive(Debug)]
pub(crate) struct Web {
    pub(crate) address: SocketAddr,
    behaviour: Arc<Behaviour>,
    _responder: Responder,
}

/// How a request is answered.
#[derive(Debug)]
pub(crate) struct Behaviour {
    status: AtomicU16,
    delay_millis: AtomicU64,
    is_held: watch::Sender<bool>,
}

impl Web {
    /// Starts on a free port.
    pub(crate) fn start() -> Self {
        Self::start_on(0)
    }

    pub(crate) fn start_on(port: u16) -> Self {
        let listener = listen((Ipv4Addr::LOCALHOST, port).into(), BACKLOG).expect("a free port");
        let behaviour = Behaviour::new(200, Duration::ZERO);
        let responder = Responder::start(vec![listener], Idle::Sleep, |_| {
            let behaviour = Arc::clone(&behaviour);
            move |stream| Arc::clone(&behaviour).answer(stream)
        });
        let responder = responder.expect("the responder starts");
        Self { address: responder.addresses[0], behaviour, _responder: responder }
    }

    /// Sets the status of the responses that are not yet written.
    pub(crate) fn answers(&self, status: u16) {
        self.behaviour.status.store(status, Relaxed);
    }

    /// Sets the delay for the requests that are yet to come.
    pub(crate) fn takes(&self, delay: Duration) {
        self.behaviour.delay_millis.store(millis(delay), Relaxed);
    }

    /// Holds all responses back until [`Self::release`].
    pub(crate) fn hold(&self) {
        self.behaviour.is_held.send_replace(true);
    }

    pub(crate) fn release(&self) {
        self.behaviour.is_held.send_replace(false);
    }
}

impl Behaviour {
    pub(crate) fn new(status: u16, delay: Duration) -> Arc<Self> {
        let is_held = watch::Sender::new(false);
        Arc::new(Self { status: status.into(), delay_millis: millis(delay).into(), is_held })
    }

    /// Answers whatever comes first, and closes the connection.
    pub(crate) async fn answer(self: Arc<Self>, mut stream: TcpStream) -> io::Result<()> {
        let _request = stream.read(&mut [0; 4096]).await?;
        let delay = Duration::from_millis(self.delay_millis.load(Relaxed));
        if !delay.is_zero() {
            sleep(delay).await;
        }
        drop(self.is_held.subscribe().wait_for(|is_held| !is_held).await);
        let status = self.status.load(Relaxed);
        let response = format!("HTTP/1.1 {status} So\r\nContent-Length: 0\r\n\r\n");
        stream.write_all(response.as_bytes()).await
    }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
