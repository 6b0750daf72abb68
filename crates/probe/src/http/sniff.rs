//! Says what a target speaks, if it is not the HTTP version that was asked for.

use std::{
    io::{self, ErrorKind},
    pin::Pin,
    task::{Context, Poll, ready},
};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::{
    fault::{NO_HTTP2, printable},
    tls,
};

const SPEAKS_TLS: &str = "the target speaks TLS, not plain HTTP; use https";

/// Describes the first bytes of a response that is not HTTP/1.
pub(super) fn not_http1(start: &[u8]) -> String {
    match start {
        // An alert, which is how a TLS server answers plain text, or a handshake.
        [0x15 | 0x16] | [0x15 | 0x16, 3, ..] => SPEAKS_TLS.to_owned(),
        // A SETTINGS frame, which comes first, or GOAWAY.
        [0, 0, _, 4 | 7, ..] => {
            "the target speaks HTTP/2, not HTTP/1.1; set `version: 2`".to_owned()
        }
        _ => format!("the target does not speak HTTP; it sent \"{}\"", printable(start, 48)),
    }
}

/// Describes the first bytes of a connection, unless they may be HTTP/2: that begins with the length
/// of a frame, which is below 64 KiB.
fn not_http2(start: &[u8]) -> Option<String> {
    Some(match start {
        [] | [0, ..] => return None,
        [0x15 | 0x16] | [0x15 | 0x16, 3, ..] => SPEAKS_TLS.to_owned(),
        [b'H', b'T', b'T', b'P', b'/', ..] => {
            format!("{NO_HTTP2}: it answers in HTTP/1")
        }
        _ => format!("{NO_HTTP2}: it sent \"{}\"", printable(start, 48)),
    })
}

/// The stream under the HTTP/2 library, which keeps only the kind and the text of an error. Fails
/// with `Unsupported` if the target speaks something else, and with `InvalidData` for TLS.
#[derive(Debug)]
pub(super) struct Sniffed<S> {
    stream: S,
    has_begun: bool,
}

impl<S> Sniffed<S> {
    pub(super) fn new(stream: S) -> Self {
        Self { stream, has_begun: false }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Sniffed<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer)).map_err(|error| {
            tls::alert(&error)
                .map_or(error, |fault| io::Error::new(ErrorKind::InvalidData, fault.detail))
        })?;
        if !std::mem::replace(&mut self.has_begun, true)
            && let Some(text) = not_http2(&buffer.filled()[before..])
        {
            buffer.set_filled(before);
            return Poll::Ready(Err(io::Error::new(ErrorKind::Unsupported, text)));
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Sniffed<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
