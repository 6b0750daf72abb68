//! A connection on a tokio socket, for generating load.

use std::{
    borrow::Cow,
    io,
    net::{Ipv4Addr, SocketAddr},
};

use rustix::net::{RecvFlags, recv};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _, Interest},
    net::{TcpSocket, TcpStream},
};

use super::{Request, Response, response::Head};
use crate::support::Failure;

/// A connection with one request in flight. It takes requests from [`Request::encode`].
#[derive(Debug)]
pub(crate) struct AsyncClient {
    stream: TcpStream,
    received: Vec<u8>,
    /// Nothing is written here, but as much is discarded at a time as would fit.
    discarded: Vec<u8>,
}

impl AsyncClient {
    pub(crate) async fn connect(address: SocketAddr) -> io::Result<Self> {
        Self::new(TcpStream::connect(address).await?)
    }

    /// Connects from this address, since the server limits what one client may hold.
    pub(crate) async fn connect_from(source: Ipv4Addr, address: SocketAddr) -> io::Result<Self> {
        let socket = TcpSocket::new_v4()?;
        socket.bind((source, 0).into())?;
        Self::new(socket.connect(address).await?)
    }

    fn new(stream: TcpStream) -> io::Result<Self> {
        stream.set_nodelay(true)?;
        Ok(Self { stream, received: Vec::with_capacity(4096), discarded: Vec::new() })
    }

    /// Makes one request on a connection of its own. Fails unless the status is 200.
    pub(crate) async fn fetch(
        address: SocketAddr,
        request: Request<'_>,
    ) -> Result<Response, Failure> {
        let mut client = Self::connect(address).await?;
        client.stream.write_all(&request.encode_last(address)).await?;
        client.stream.read_to_end(&mut client.received).await?;
        Response::from_closed(client.received)?.ok()
    }

    /// Sends a request and reads its response.
    pub(crate) async fn send(&mut self, request: &[u8]) -> io::Result<Response<Cow<'_, [u8]>>> {
        let head = self.begin(request).await?;
        self.received.reserve(head.end().unwrap_or(0).saturating_sub(self.received.len()));
        while !head.is_complete(&self.received)? {
            self.receive().await?;
        }
        head.response(&self.received)
    }

    /// Like [`Self::send`], but fails unless the status is 200.
    pub(crate) async fn send_ok(
        &mut self,
        request: &[u8],
    ) -> Result<Response<Cow<'_, [u8]>>, Failure> {
        self.send(request).await?.ok()
    }

    /// Returns the size of a response's body, most of which the kernel discards instead of copying
    /// it here: load that costs little leaves the processors to the server. Fails unless the status
    /// is 200.
    pub(crate) async fn send_discarding(&mut self, request: &[u8]) -> Result<usize, Failure> {
        let head = self.begin(request).await?;
        let end = head.end().ok_or("the response has no Content-Length")?;
        let mut left = end.saturating_sub(self.received.len());
        if self.discarded.len() < left {
            self.discarded.resize(left, 0);
        }
        while left > 0 {
            let discard =
                || Ok(recv(&self.stream, &mut self.discarded[..left], RecvFlags::TRUNC)?.1);
            match self.stream.async_io(Interest::READABLE, discard).await? {
                0 => return Err("the response breaks off".into()),
                n => left -= n,
            }
        }
        head.with("").ok()?;
        Ok(end - head.length)
    }

    /// Sends a request and reads at least the head of its response.
    async fn begin(&mut self, request: &[u8]) -> io::Result<Head> {
        self.stream.write_all(request).await?;
        self.received.clear();
        loop {
            self.receive().await?;
            if let Some(head) = Head::parse(&self.received)? {
                return Ok(head);
            }
        }
    }

    async fn receive(&mut self) -> io::Result<()> {
        match self.stream.read_buf(&mut self.received).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }
}
