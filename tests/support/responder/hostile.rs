//! Targets that break their protocol, or never finish a response.

use std::{io, sync::Arc, time::Duration};

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    time::sleep,
};

use super::{Idle, Responder, listen_on_ports, respond};

/// Delay between the bytes of the targets that drip.
const DRIP: Duration = Duration::from_millis(50);

/// How a hostile target answers every connection.
#[derive(Debug, Clone)]
pub(crate) struct Script {
    /// What it sends once it has received something.
    pub(crate) first: Arc<[u8]>,
    pub(crate) then: Then,
}

/// What it does after the first bytes.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Then {
    /// Nothing, until the client gives up.
    Hold,
    /// Resets the connection.
    Reset,
    /// Closes it.
    Close,
    /// Repeats these bytes forever, as fast as it can.
    Flood(&'static [u8]),
    /// Repeats these bytes forever, one at a time.
    Drip(&'static [u8]),
}

/// Starts one target for each script, on a port of its own.
pub(crate) fn start(scripts: &[Script]) -> io::Result<Responder> {
    Responder::start(listen_on_ports(scripts.len())?, Idle::Sleep, |n| {
        let script = scripts[n].clone();
        move |stream| script.clone().play(stream)
    })
}

impl Script {
    async fn play(self, mut stream: TcpStream) -> io::Result<()> {
        if stream.read(&mut [0; 2048]).await? == 0 {
            return Ok(());
        }
        stream.write_all(&self.first).await?;
        match self.then {
            Then::Hold => respond(&mut stream, b"").await?,
            Then::Reset => stream.set_zero_linger()?,
            Then::Close => stream.shutdown().await?,
            Then::Flood(bytes) => {
                let flood = bytes.repeat(256);
                loop {
                    stream.write_all(&flood).await?;
                }
            }
            Then::Drip(bytes) => {
                for byte in bytes.iter().cycle() {
                    stream.write_all(&[*byte]).await?;
                    sleep(DRIP).await;
                }
            }
        }
        Ok(())
    }
}
