//! Finds the certificates in a TLS 1.2 server's first messages, which are not encrypted (RFC 5246,
//! 6.2.1 and 7.4). Everything else in them is left to the library.

use std::io;

use rustls::{
    AlertDescription, CipherSuite, Error, InvalidMessage, PeerIncompatible,
    pki_types::CertificateDer,
};

use super::NotNeeded;
use crate::tls::defaults::default_provider;

/// Maximum size of the messages with their framing: twice the longest message of rustls.
const MAX_BYTES: usize = 128 << 10;

const ALERT: u8 = 21;
const HANDSHAKE: u8 = 22;
const WARNING: u8 = 1;

const SERVER_HELLO: u8 = 2;
const CERTIFICATE: u8 = 11;
const CERTIFICATE_REQUEST: u8 = 13;
const SERVER_HELLO_DONE: u8 = 14;

/// The server's messages from `ServerHello` to `ServerHelloDone`.
#[derive(Debug, Default)]
pub(crate) struct Flight {
    /// The server's own certificate first.
    pub(super) chain: Vec<CertificateDer<'static>>,
    pub(super) asks_for_certificate: bool,
    /// How many of the received bytes were in complete records.
    in_records: usize,
    /// The contents of these records, and how much of it was in complete messages.
    messages: Vec<u8>,
    in_messages: usize,
}

/// Splits off a vector whose length is in its first `width` bytes; `None` if it is incomplete.
fn vector(bytes: &[u8], width: usize) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_at_checked(width)?;
    rest.split_at_checked(length.iter().fold(0, |sum, byte| sum << 8 | usize::from(*byte)))
}

fn invalid(error: impl Into<Error>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error.into())
}

impl Flight {
    /// Reads on in all that was received so far. Returns whether the flight is complete.
    pub(crate) fn advance(&mut self, received: &[u8]) -> io::Result<bool> {
        while let [kind, _, _, rest @ ..] = &received[self.in_records..] {
            if ![ALERT, HANDSHAKE].contains(kind) {
                return Err(invalid(InvalidMessage::InvalidContentType));
            }
            let Some((record, rest)) = vector(rest, 2) else { break };
            self.in_records = received.len() - rest.len();
            match (*kind, record) {
                (HANDSHAKE, _) if self.take_messages(record)? => return Ok(true),
                (ALERT, [_, 0]) => return Err(io::ErrorKind::UnexpectedEof.into()),
                (HANDSHAKE, _) | (_, [WARNING, _]) => {}
                (_, [_, alert]) => {
                    return Err(invalid(Error::AlertReceived(AlertDescription::from(*alert))));
                }
                _ => return Err(invalid(InvalidMessage::MessageTooShort)),
            }
        }
        if received.len() > MAX_BYTES {
            return Err(invalid(InvalidMessage::HandshakePayloadTooLarge));
        }
        Ok(false)
    }

    fn take_messages(&mut self, record: &[u8]) -> io::Result<bool> {
        self.messages.extend_from_slice(record);
        while let [kind, rest @ ..] = &self.messages[self.in_messages..]
            && let Some((body, rest)) = vector(rest, 3)
        {
            self.in_messages = self.messages.len() - rest.len();
            match *kind {
                SERVER_HELLO => check_hello(body)?,
                CERTIFICATE if self.chain.is_empty() => {
                    self.chain = chain(body).ok_or_else(too_short)?;
                }
                CERTIFICATE_REQUEST => self.asks_for_certificate = true,
                SERVER_HELLO_DONE => return Ok(true),
                _ => {}
            }
        }
        Ok(false)
    }
}

fn too_short() -> io::Error {
    invalid(InvalidMessage::MessageTooShort)
}

/// Checks that the server has chosen TLS 1.2, and a cipher that the modern library lacks.
fn check_hello(body: &[u8]) -> io::Result<()> {
    /// The version and the random value.
    const FIXED: usize = 2 + 32;
    let after_session = body.get(FIXED..).and_then(|rest| vector(rest, 1)).map(|(_, rest)| rest);
    let suite = after_session.and_then(<[u8]>::first_chunk).ok_or_else(too_short)?;
    let suite = CipherSuite::from(u16::from_be_bytes(*suite));
    if !body.starts_with(&[3, 3]) {
        return Err(invalid(PeerIncompatible::ServerDoesNotSupportTls12Or13));
    }
    if default_provider().cipher_suites.iter().any(|modern| modern.suite() == suite) {
        return Err(io::Error::other(NotNeeded));
    }
    Ok(())
}

fn chain(body: &[u8]) -> Option<Vec<CertificateDer<'static>>> {
    let (mut list, _) = vector(body, 3)?;
    let mut chain = Vec::new();
    while !list.is_empty() {
        let (certificate, rest) = vector(list, 3)?;
        chain.push(certificate.to_vec().into());
        list = rest;
    }
    Some(chain)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn messages(version: u8, suite: [u8; 2]) -> Vec<u8> {
        let hello = [&[2, 0, 0, 39, 3, version][..], &[7; 32], &[1, 9], &suite, &[0]].concat();
        let certificates = [11, 0, 0, 12, 0, 0, 9, 0, 0, 2, b'm', b'e', 0, 0, 1, b'c'];
        [&hello[..], &certificates, &[13, 0, 0, 0], &[14, 0, 0, 0]].concat()
    }

    fn records(messages: &[u8], size: usize) -> Vec<u8> {
        let record = |part: &[u8]| [&[22, 3, 3, 0, part.len().try_into().unwrap()], part].concat();
        messages.chunks(size).flat_map(record).collect()
    }

    const CBC: [u8; 2] = [0xc0, 0x13];

    #[test]
    fn certificates_are_found_however_messages_and_records_are_cut() {
        for size in [1, 5, 44, 200] {
            // After the warning that the server does not know the name.
            let all = [vec![21, 3, 3, 0, 2, 1, 112], records(&messages(3, CBC), size)].concat();
            let mut flight = Flight::default();
            for end in 0..=all.len() {
                assert_eq!(flight.advance(&all[..end]).unwrap(), end == all.len());
            }
            assert_eq!(flight.chain, [b"me".to_vec().into(), b"c".to_vec().into()]);
            assert!(flight.asks_for_certificate);
        }
    }

    #[test]
    fn what_is_not_a_flight_with_a_legacy_cipher_is_refused() {
        for (bytes, expected) in [
            (records(&messages(1, CBC), 200), "ServerDoesNotSupportTls12Or13"),
            (records(&messages(3, [0xc0, 0x2f]), 200), "NotNeeded"),
            (records(&[11, 0, 0, 4, 0, 0, 1, 0], 200), "MessageTooShort"),
            (b"HTTP/1.1".to_vec(), "InvalidContentType"),
            (vec![21, 3, 3, 0, 2, 2, 40], "HandshakeFailure"),
            (vec![21, 3, 3, 0, 2, 1, 0], "UnexpectedEof"),
            ([22, 3, 3, 0, 0].repeat(30_000), "HandshakePayloadTooLarge"),
        ] {
            let error = format!("{:?}", Flight::default().advance(&bytes).unwrap_err());
            assert!(error.contains(expected), "{error}");
        }
    }
}
