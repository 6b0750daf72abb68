//! Connects to a Unix socket instead of an address.
//!
//! A missing socket fails with `connection_refused`, and one that the daemon may not write to with
//! `unreachable`. A redirect to another origin uses the network.

use std::{io::ErrorKind, os::fd::OwnedFd, path::Path};

use tokio::net::{TcpStream, UnixStream};

use rollcall_model::{Phase, Reason};

use crate::{fault::Fault, trace::Trace};

/// Connects. The stream has the type of all others, which TLS and HTTP/2 are built on: reading and
/// writing are the same system calls, but it has no IP addresses and no TCP options.
pub(crate) async fn connect(path: &Path, trace: &mut Trace) -> Result<TcpStream, Fault> {
    const REASONS: [(ErrorKind, Reason, &str); 5] = [
        (ErrorKind::NotFound, Reason::ConnectionRefused, "it does not exist"),
        (ErrorKind::NotADirectory, Reason::ConnectionRefused, "it does not exist"),
        (ErrorKind::ConnectionRefused, Reason::ConnectionRefused, "nothing listens on it"),
        (ErrorKind::WouldBlock, Reason::TimeoutConnect, "its accept queue is full"),
        (ErrorKind::PermissionDenied, Reason::Unreachable, "permission denied"),
    ];
    trace.enter(Phase::Connect);
    let stream = UnixStream::connect(path).await.map_err(|error| {
        let Fault { outcome, detail } = match REASONS.iter().find(|it| it.0 == error.kind()) {
            Some((_, reason, cause)) => Fault::new(*reason, *cause),
            None => Fault::connect(&error),
        };
        Fault { outcome, detail: format!("cannot connect to {}: {detail}", path.display()) }
    })?;
    let socket = stream.into_std().map(OwnedFd::from);
    let stream = socket.and_then(|socket| TcpStream::from_std(socket.into()));
    stream.map_err(|error| Fault::local(&error))
}
