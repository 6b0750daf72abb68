//! STARTTLS: how protocols that start in plain text switch to TLS.
//!
//! Each protocol has its own preamble: what is exchanged in plain text before the handshake begins.
//! It is as short as the protocol allows, and contains nothing that a server would not receive from
//! any client.
//!
//! Plain text from the target is read only up to the end of its consent, and at most 16 KiB of it.
//! Bytes that arrive with the consent are rejected (`protocol`): an attacker in the middle may have
//! injected them, to be taken for what the target says over TLS (CVE-2011-0411, CVE-2021-23222).
//!
//! | what the target does | reason |
//! |---|---|
//! | says that it cannot serve at all | `status` |
//! | does not offer TLS, or declines | `tls_other` |
//! | violates its protocol, or sends more than its consent | `protocol` |
//! | closes the connection | `connection_reset` |
//! | is silent | `timeout_response` |

mod binary;
mod text;

#[cfg(test)]
mod tests;

use tokio::{io::AsyncWriteExt, net::TcpStream};

use rollcall_model::{Phase, Reason};

use crate::{
    fault::{Fault, printable},
    trace::Trace,
};

/// Maximum size of a preamble, in bytes. Greetings and lists of capabilities are below 2 KiB.
const MAX_BYTES: usize = 16 * 1024;

/// Maximum number of bytes to show of what a target sent.
const SHOWN: usize = 80;

/// The protocol used to ask a target to switch to TLS.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum Starttls {
    /// Mail transfer and submission: `EHLO`, `STARTTLS` (RFC 3207).
    Smtp,
    /// Mail access: `STARTTLS` (RFC 9051, section 6.2.1).
    Imap,
    /// Mail access: `STLS` (RFC 2595, section 4).
    Pop3,
    /// File transfer: `AUTH TLS` (RFC 4217).
    Ftp,
    /// `PostgreSQL`: the message `SSLRequest`.
    Postgres,
    /// Directories: the extended operation 1.3.6.1.4.1.1466.20037 (RFC 4511, section 4.14).
    Ldap,
    /// `MySQL` and `MariaDB`: the SSL request packet. The server counts an aborted connection.
    Mysql,
}

impl Starttls {
    /// Whether the target speaks first.
    pub(crate) const fn is_greeted(self) -> bool {
        match self {
            Self::Smtp | Self::Imap | Self::Pop3 | Self::Ftp | Self::Mysql => true,
            Self::Postgres | Self::Ldap => false,
        }
    }

    /// Exchanges the preamble, after which the handshake can begin.
    pub(crate) async fn prepare(
        self,
        stream: &mut TcpStream,
        trace: &mut Trace,
    ) -> Result<(), Fault> {
        trace.enter(Phase::Exchange);
        // Otherwise a handshake right after our last message waits for its acknowledgement.
        stream.set_nodelay(true).map_err(|error| Fault::connect(&error))?;
        let mut dialogue = Dialogue { stream, trace, received: Vec::new(), used: 0 };
        match self {
            Self::Smtp => text::smtp(&mut dialogue).await,
            Self::Imap => text::imap(&mut dialogue).await,
            Self::Pop3 => text::pop3(&mut dialogue).await,
            Self::Ftp => text::ftp(&mut dialogue).await,
            Self::Postgres => binary::postgres(&mut dialogue).await,
            Self::Ldap => binary::ldap(&mut dialogue).await,
            Self::Mysql => binary::mysql(&mut dialogue).await,
        }?;
        dialogue.end()
    }
}

/// The exchange before the handshake.
struct Dialogue<'a> {
    stream: &'a mut TcpStream,
    trace: &'a mut Trace,
    /// Everything that the target has sent.
    received: Vec<u8>,
    /// How much of it has been consumed.
    used: usize,
}

impl Dialogue<'_> {
    async fn say(&mut self, bytes: &[u8]) -> Result<(), Fault> {
        self.stream.write_all(bytes).await.map_err(|error| Fault::exchange(&error))
    }

    /// Reads the next line, without its line ending.
    async fn line(&mut self) -> Result<String, Fault> {
        let mut seen = self.used;
        loop {
            if let Some(at) = self.received[seen..].iter().position(|byte| *byte == b'\n') {
                let line = &self.received[self.used..seen + at];
                let line = line.strip_suffix(b"\r").unwrap_or(line);
                let line = String::from_utf8_lossy(line).into_owned();
                self.used = seen + at + 1;
                return Ok(line);
            }
            seen = self.received.len();
            self.hear().await?;
        }
    }

    /// Reads the next `length` bytes.
    async fn take(&mut self, length: usize) -> Result<Vec<u8>, Fault> {
        let end = self.used.saturating_add(length);
        if end > MAX_BYTES {
            return Err(too_long());
        }
        while self.received.len() < end {
            self.hear().await?;
        }
        let bytes = self.received[self.used..end].to_vec();
        self.used = end;
        Ok(bytes)
    }

    async fn hear(&mut self) -> Result<(), Fault> {
        if self.received.len() >= MAX_BYTES {
            return Err(too_long());
        }
        let read = self.trace.fill(self.stream).await?;
        // The trace's buffer is for the response, which is still to come.
        self.received.append(&mut self.trace.buffer);
        if read == 0 {
            let detail = "the target closed the connection before the TLS handshake";
            return Err(Fault::new(Reason::ConnectionReset, detail));
        }
        Ok(())
    }

    /// Checks that nothing came after the consent.
    fn end(&self) -> Result<(), Fault> {
        if self.used == self.received.len() {
            return Ok(());
        }
        let rest = printable(&self.received[self.used..], SHOWN);
        Err(protocol(format!("unexpected plain text after TLS was accepted: \"{rest}\"")))
    }
}

fn too_long() -> Fault {
    protocol(format!("more than {MAX_BYTES} bytes before the TLS handshake"))
}

fn protocol(detail: impl Into<String>) -> Fault {
    Fault::new(Reason::Protocol, detail)
}

/// The target says that it cannot serve.
fn unwell(text: &str) -> Fault {
    let text = printable(text.as_bytes(), SHOWN);
    Fault::new(Reason::Status, format!("the target refuses service: \"{text}\""))
}

/// The target serves, but not over TLS.
fn declined(text: &str) -> Fault {
    let text = printable(text.as_bytes(), SHOWN);
    Fault::new(Reason::TlsOther, format!("the target rejected STARTTLS: \"{text}\""))
}

fn unexpected(text: &str) -> Fault {
    let text = printable(text.as_bytes(), SHOWN);
    protocol(format!("not a valid response in this protocol: \"{text}\""))
}
