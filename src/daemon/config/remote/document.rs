//! A remote configuration as it is stored and sent, and its signature.
//!
//! The signature is the first line, so that it cannot arrive apart from the text, and a comment, so
//! that the whole is still a configuration:
//!
//! ```text
//! # rollcall-signature: v1 SERIAL BASE64
//! ```
//!
//! It is Ed25519 over `rollcall configuration v1`, the serial number and the text, each ending in
//! one line feed.

use std::fmt;

use base64::{Engine as _, prelude::BASE64_STANDARD};
use ring::signature::{ED25519, Ed25519KeyPair, KeyPair as _, UnparsedPublicKey};
use serde::Deserialize;

const MARK: &str = "# rollcall-signature:";

/// A key that verifies signatures; written in Base64.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct PublicKey([u8; 32]);

/// The text of a remote configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Document {
    /// Without the signature.
    pub(super) text: String,
    /// The serial number, if a signature has been verified.
    pub(crate) serial: Option<u64>,
}

impl Document {
    /// Reads a document, which must be signed with one of the keys if there are any.
    pub(crate) fn open(bytes: &[u8], keys: &[PublicKey]) -> Result<Self, String> {
        let all = str::from_utf8(bytes).map_err(|_| "it is not valid UTF-8")?;
        let all = all.trim_start_matches('\u{feff}');
        let signed = all.strip_prefix(MARK).map(|rest| rest.split_once('\n').unwrap_or((rest, "")));
        // Shells and editors add and remove line feeds at the end.
        let text = signed.map_or(all, |(_, text)| text).trim_end_matches('\n').to_owned() + "\n";
        let mut document = Self { text, serial: None };
        if keys.is_empty() {
            return Ok(document);
        }
        let (line, _) = signed.ok_or("it is not signed; see `rollcall config sign`")?;
        let (serial, signature) = read_line(line).ok_or("its signature line is malformed")?;
        let message = document.message(serial);
        if !keys.iter().any(|key| key.verifies(&message, &signature)) {
            return Err(
                "its signature is invalid: it was changed after signing, or the key is not \
                        in `remote_config.public_keys`"
                    .into(),
            );
        }
        document.serial = Some(serial);
        Ok(document)
    }

    /// The document with a signature.
    pub(crate) fn signed(&self, key: &Ed25519KeyPair, serial: u64) -> String {
        let signature = BASE64_STANDARD.encode(key.sign(&self.message(serial)));
        format!("{MARK} v1 {serial} {signature}\n{}", self.text)
    }

    /// Fails unless this is `accepted` itself, or was signed after it. An old version still has a
    /// valid signature, and anybody may have kept it.
    pub(crate) fn check_follows(&self, accepted: &Self) -> Result<(), String> {
        match (self.serial, accepted.serial) {
            (Some(own), Some(newest)) if own <= newest && self != accepted => Err(format!(
                "its serial number {own} is not above {newest}, which has been accepted; to go back \
                 to an older version, sign it again"
            )),
            _ => Ok(()),
        }
    }

    fn message(&self, serial: u64) -> Vec<u8> {
        format!("rollcall configuration v1\n{serial}\n{}", self.text).into_bytes()
    }
}

fn read_line(line: &str) -> Option<(u64, Vec<u8>)> {
    let words: Vec<&str> = line.split_whitespace().take(4).collect();
    let ["v1", serial, signature] = words[..] else { return None };
    Some((serial.parse().ok()?, BASE64_STANDARD.decode(signature).ok()?))
}

impl PublicKey {
    pub(crate) fn of(pair: &Ed25519KeyPair) -> Self {
        Self(pair.public_key().as_ref().try_into().expect("an Ed25519 key has 32 bytes"))
    }

    fn verifies(&self, message: &[u8], signature: &[u8]) -> bool {
        UnparsedPublicKey::new(&ED25519, self.0).verify(message, signature).is_ok()
    }
}

impl TryFrom<String> for PublicKey {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let bytes = BASE64_STANDARD.decode(text).ok().and_then(|bytes| bytes.try_into().ok());
        bytes
            .map(Self)
            .ok_or("expected 32 bytes in Base64, as `rollcall config keygen` prints them")
    }
}

impl fmt::Display for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&BASE64_STANDARD.encode(self.0))
    }
}
