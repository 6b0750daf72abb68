//! TLS for one request and its response, on a socket that never blocks, without a task.

use std::io::{self, BufRead as _, ErrorKind, Read, Write};

use rustls::ClientConnection;

use rollcall_model::{Phase, Reason};

use super::{Client, Host, Library, Pending, Role, explain, queue};
use crate::{fault::Fault, trace::Trace};

/// Most bytes that a target may send besides its response: four times the longest handshake message,
/// or the framing of ten thousand records. Others wait while they are read, so there must be an end.
const MOST_OVERHEAD: usize = 256 << 10;

/// A connection, from the first message of its handshake to the end of the response.
#[derive(Debug)]
pub(crate) struct OneShot {
    connection: ClientConnection,
    /// `None` once the handshake has succeeded.
    pending: Option<Pending>,
    /// Bytes that were received, less those of the response.
    overhead: usize,
}

impl OneShot {
    /// Begins a handshake like that of [`Client::connect`], which the request in the trace's buffer
    /// is to follow.
    pub(crate) fn begin(
        client: &Client,
        host: &Host,
        socket: impl Write,
        trace: &mut Trace,
    ) -> Result<Self, Fault> {
        let name = client.name(host)?;
        let pending = client.begin(host, Library::Modern, Role::Own, trace);
        let mut connection = ClientConnection::new(client.config(&pending), name)
            .map_err(|error| explain::handshake(&io::Error::other(error), &pending.verifier))?;
        queue(&mut connection, &trace.buffer);
        trace.buffer.clear();
        let mut one_shot = Self { connection, pending: Some(pending), overhead: 0 };
        one_shot.send(socket).map_err(|error| one_shot.failed(&error, trace))?;
        Ok(one_shot)
    }

    fn failed(&self, error: &io::Error, trace: &mut Trace) -> Fault {
        match &self.pending {
            Some(pending) => pending.failed(error, trace),
            None => Fault::exchange(error),
        }
    }

    /// Goes on until more of the response is in the trace's buffer. Returns how many bytes, which is
    /// zero at its end; `None` if the socket has to be waited for.
    pub(crate) fn receive(
        &mut self,
        mut socket: impl Read + Write,
        trace: &mut Trace,
    ) -> Result<Option<usize>, Fault> {
        while self.overhead <= MOST_OVERHEAD {
            return match self.step(&mut socket, trace) {
                Ok(None) => continue,
                Ok(read) => Ok(read),
                Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(None),
                Err(error) if self.pending.is_some() => Err(self.failed(&error, trace)),
                // Closed without `close_notify`, as many do.
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(Some(0)),
                Err(error) => Err(Fault::exchange(&error)),
            };
        }
        let detail =
            format!("more than {} KiB of TLS messages besides the response", MOST_OVERHEAD >> 10);
        Err(Fault::new(Reason::TlsOther, detail))
    }

    /// Takes what has been decrypted and returns its length, or else reads from the socket once.
    fn step(
        &mut self,
        socket: &mut (impl Read + Write),
        trace: &mut Trace,
    ) -> io::Result<Option<usize>> {
        self.send(&mut *socket)?;
        let mut reader = self.connection.reader();
        if let Ok(text @ [_, ..]) = reader.fill_buf() {
            let read = text.len();
            trace.buffer.extend_from_slice(text);
            trace.answer_begins();
            reader.consume(read);
            self.overhead = self.overhead.saturating_sub(read);
            return Ok(Some(read));
        }
        match self.connection.read_tls(socket)? {
            0 => return Err(ErrorKind::UnexpectedEof.into()),
            read => self.overhead += read,
        }
        if let Err(error) = self.connection.process_new_packets() {
            // Tells the target why, if it still listens.
            drop(self.send(socket));
            return Err(io::Error::new(ErrorKind::InvalidData, error));
        }
        if let Some(pending) = self.pending.take_if(|_| !self.connection.is_handshaking()) {
            pending.succeeded(self.connection.handshake_kind(), trace);
            trace.enter(Phase::Exchange);
        }
        Ok(None)
    }

    /// Sends as much as the socket takes.
    fn send(&mut self, mut socket: impl Write) -> io::Result<()> {
        while self.connection.wants_write() {
            match self.connection.write_tls(&mut socket) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                written => written?,
            };
        }
        Ok(())
    }
}
