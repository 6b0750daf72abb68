//! A connection on a blocking socket.

use std::{
    io::{self, BufReader, Read as _, Write as _},
    net::{SocketAddr, TcpStream},
    time::Duration,
};

use super::{Request, Response, response::Head};

/// A connection with one request in flight.
#[derive(Debug)]
pub(crate) struct Client {
    stream: TcpStream,
    address: SocketAddr,
    received: Vec<u8>,
}

impl Client {
    /// The timeout is for connecting and for each read.
    pub(crate) fn connect(address: SocketAddr, timeout: Duration) -> io::Result<Self> {
        let stream = TcpStream::connect_timeout(&address, timeout)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(timeout))?;
        Ok(Self { stream, address, received: Vec::new() })
    }

    /// Sends a request and reads its response. The connection stays open.
    pub(crate) fn send(&mut self, request: Request<'_>) -> io::Result<Response> {
        self.stream.write_all(&request.encode())?;
        self.received.clear();
        loop {
            self.receive()?;
            if let Some(head) = Head::parse(&self.received)?
                && head.is_complete(&self.received)?
            {
                return Ok(head.with(head.response(&self.received)?.body.into_owned().into()));
            }
        }
    }

    /// Sends a request and reads until the server closes the connection.
    pub(crate) fn send_once(mut self, request: Request<'_>) -> io::Result<Response> {
        self.stream.write_all(&request.encode_last(self.address))?;
        self.stream.read_to_end(&mut self.received)?;
        Response::from_closed(self.received)
    }

    /// Sends a request whose response does not end. Returns that as it arrives, with its head.
    pub(crate) fn stream(mut self, request: Request<'_>) -> io::Result<BufReader<TcpStream>> {
        self.stream.write_all(&request.encode_last(self.address))?;
        Ok(BufReader::new(self.stream))
    }

    fn receive(&mut self) -> io::Result<()> {
        let mut buffer = [0; 16 << 10];
        match self.stream.read(&mut buffer)? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            read => {
                self.received.extend_from_slice(&buffer[..read]);
                Ok(())
            }
        }
    }
}
