//! A connection after its handshake, whichever library made it.

use std::{
    io::{self, IoSlice},
    pin::Pin,
    task::{Context, Poll},
};

use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
};
use tokio_rustls::client::TlsStream;

use super::{explain, handshake::Agreed, legacy};

/// An encrypted connection. Its errors are in plain words, because the HTTP/2 library preserves only
/// their text.
#[derive(Debug)]
pub(crate) struct Stream(Inner);

#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "nearly all are of the large kind")]
enum Inner {
    Modern(TlsStream<TcpStream>),
    Legacy(Box<legacy::Stream>),
}

/// What a handshake has agreed on.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Negotiated<'a>(Option<&'a [u8]>);

impl<'a> Negotiated<'a> {
    pub(crate) const fn alpn_protocol(self) -> Option<&'a [u8]> {
        self.0
    }
}

trait Io: AsyncRead + AsyncWrite + Unpin {}

impl<T: AsyncRead + AsyncWrite + Unpin> Io for T {}

impl Stream {
    pub(super) const fn modern(stream: TlsStream<TcpStream>) -> Self {
        Self(Inner::Modern(stream))
    }

    pub(super) fn legacy(stream: legacy::Stream) -> Self {
        Self(Inner::Legacy(Box::new(stream)))
    }

    /// The socket, and what was agreed on it.
    pub(crate) fn get_ref(&self) -> (&TcpStream, Negotiated<'_>) {
        match &self.0 {
            Inner::Modern(stream) => {
                let (socket, connection) = stream.get_ref();
                (socket, Negotiated(connection.alpn_protocol()))
            }
            Inner::Legacy(stream) => {
                let connection: &s2n_tls::connection::Connection = (**stream).as_ref();
                (stream.get_ref().socket(), Negotiated(connection.application_protocol()))
            }
        }
    }

    /// The version, cipher and certificates of the handshake.
    pub(super) fn agreed(&self) -> Agreed {
        match &self.0 {
            Inner::Modern(stream) => Agreed::modern(stream.get_ref().1),
            Inner::Legacy(stream) => Agreed::legacy((**stream).as_ref()),
        }
    }

    fn io(&mut self) -> Pin<&mut dyn Io> {
        let io: &mut dyn Io = match &mut self.0 {
            Inner::Modern(stream) => stream,
            Inner::Legacy(stream) => stream,
        };
        Pin::new(io)
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.get_mut().io().poll_read(cx, buf).map_err(explain::reworded)
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.get_mut().io().poll_write(cx, buf).map_err(explain::reworded)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.get_mut().io().poll_write_vectored(cx, bufs).map_err(explain::reworded)
    }

    fn is_write_vectored(&self) -> bool {
        matches!(self.0, Inner::Modern(_))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().io().poll_flush(cx).map_err(explain::reworded)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().io().poll_shutdown(cx).map_err(explain::reworded)
    }
}
