//! What the failures of TLS mean, as reasons and in the user's terms.

use std::{
    error::Error as StdError,
    fmt::Debug,
    io::{self, ErrorKind},
};

use rustls::{AlertDescription, CertificateError, Error, InvalidMessage, PeerIncompatible};

use rollcall_model::Reason;

use super::{
    chain::OpenEnd,
    legacy::NotNeeded,
    verify::{Verifier, cause_of, is_ca_as_leaf, timestamp},
};
use crate::fault::{Fault, NO_HTTP2, printable};

const NOTHING_IN_COMMON: &str = "the target accepts none of the TLS algorithms offered; not \
    supported are TLS 1.1 and older, key exchange by RSA or DHE, 3DES and RC4";
const OLD_VERSION: &str = "the target speaks only TLS 1.1 or older, which is not supported";
const NO_CERTIFICATE: &str =
    "the target demands a client certificate; set tls.cert_file and tls.key_file";
const WRONG_CERTIFICATE: &str = "the target rejects our client certificate";

/// A failure of TLS that is already in plain words.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Plain(String);

pub(super) fn plain(text: impl Into<String>) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, Plain(text.into()))
}

pub(super) fn inner<T: StdError + 'static>(error: &io::Error) -> Option<&T> {
    error.get_ref()?.downcast_ref()
}

/// The same error in plain words, if it is one of TLS.
pub(super) fn reworded(error: io::Error) -> io::Error {
    alert(&error).map_or(error, |fault| plain(fault.detail))
}

/// The fault for a TLS error inside an I/O error, if there is one. In TLS 1.3 a server may reject
/// us (for lack of a client certificate) only after the handshake.
pub(crate) fn alert(error: &io::Error) -> Option<Fault> {
    if let Some(error) = inner::<Error>(error) {
        return Some(of_rustls(error));
    }
    let detail = match inner::<s2n_tls::error::Error>(error) {
        // The other kinds are those of the socket.
        Some(legacy) if error.kind() == ErrorKind::Other => of_s2n(legacy),
        None if inner::<NotNeeded>(error).is_some() => NotNeeded.to_string(),
        Some(_) | None => inner::<Plain>(error)?.to_string(),
    };
    Some(Fault::new(Reason::TlsOther, detail))
}

/// Whether the target has ended the connection without saying why.
pub(super) fn is_hang_up(error: &io::Error) -> bool {
    use ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
    matches!(error.kind(), UnexpectedEof | ConnectionReset | ConnectionAborted | BrokenPipe)
}

/// Whether the target has ended the handshake after it asked for a client certificate.
pub(super) fn is_about_us(error: &io::Error, verifier: &Verifier) -> bool {
    let is_alert = matches!(inner(error), Some(Error::AlertReceived(_)))
        || inner::<s2n_tls::error::Error>(error)
            .is_some_and(|error| error.kind() == s2n_tls::error::ErrorType::Alert);
    verifier.was_asked() && (is_alert || is_hang_up(error))
}

/// The fault of a handshake that has failed.
pub(super) fn handshake(error: &io::Error, verifier: &Verifier) -> Fault {
    let mut fault = if error.kind() == ErrorKind::UnexpectedEof {
        let detail = "the target closed the connection during the TLS handshake";
        Fault::new(Reason::ConnectionReset, detail)
    } else {
        Fault::exchange(error)
    };
    if matches!(inner(error), Some(Error::InvalidCertificate(CertificateError::UnknownIssuer)))
        && let Some(end) = verifier.chain().as_ref().and_then(|chain| chain.open_end.as_ref())
    {
        fault.detail = incomplete(end);
    }
    if is_about_us(error, verifier) {
        let cause = if verifier.identity().is_some() { WRONG_CERTIFICATE } else { NO_CERTIFICATE };
        // Many that only ask accept a client without one, and may have hung up for another reason.
        fault.detail = if is_hang_up(error) {
            format!("{}; it seems that {cause}", fault.detail)
        } else {
            cause.to_owned()
        };
    }
    fault
}

/// Explains a chain that ends before it reaches a root. Whether the issuer that is left out is an
/// intermediate or a root cannot be seen, and servers rightly leave out roots.
fn incomplete(OpenEnd { issuer, is_of_leaf }: &OpenEnd) -> String {
    let issuer = printable(issuer.as_bytes(), 64);
    if *is_of_leaf {
        format!(
            "certificate rejected: its issuer is unknown: the target's chain has a missing \
             intermediate, `{issuer}`; if that is a root instead, add the CA to tls.ca_file"
        )
    } else {
        format!(
            "certificate rejected: its issuer is unknown: its chain ends at `{issuer}`; add the CA \
             to tls.ca_file, or if that is an intermediate, have the target send it"
        )
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the library's text will do for the others")]
fn of_rustls(error: &Error) -> Fault {
    let detail = match error {
        Error::InvalidCertificate(error) => {
            let (reason, advice) = of_certificate(error);
            return Fault::new(reason, format!("certificate rejected: {advice}"));
        }
        Error::AlertReceived(alert) => of_alert(*alert),
        Error::InvalidMessage(
            InvalidMessage::InvalidContentType | InvalidMessage::UnknownProtocolVersion,
        ) => "the target's response is not TLS; is this a port for plain text?".to_owned(),
        Error::InvalidMessage(
            InvalidMessage::HandshakePayloadTooLarge | InvalidMessage::CertificatePayloadTooLarge,
        ) => {
            "the target's certificates, or another part of its handshake, exceed 64 KiB".to_owned()
        }
        Error::InvalidMessage(what) => format!("a TLS message is malformed: {}", words(what)),
        Error::InappropriateMessage { .. } | Error::InappropriateHandshakeMessage { .. } => {
            "the target sent a TLS message out of order".to_owned()
        }
        Error::PeerIncompatible(PeerIncompatible::ServerDoesNotSupportTls12Or13) => {
            OLD_VERSION.to_owned()
        }
        Error::PeerIncompatible(why) => format!("the target's TLS is incompatible: {}", words(why)),
        Error::PeerMisbehaved(how) => format!("the target violates TLS: {}", words(how)),
        other => other.to_string(),
    };
    Fault::new(Reason::TlsOther, detail)
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the others are shown by their names")]
fn of_alert(alert: AlertDescription) -> String {
    use AlertDescription as Alert;
    match alert {
        Alert::HandshakeFailure | Alert::InsufficientSecurity => NOTHING_IN_COMMON.to_owned(),
        Alert::ProtocolVersion => OLD_VERSION.to_owned(),
        Alert::CertificateRequired => NO_CERTIFICATE.to_owned(),
        Alert::BadCertificate
        | Alert::UnsupportedCertificate
        | Alert::CertificateRevoked
        | Alert::CertificateExpired
        | Alert::CertificateUnknown
        | Alert::UnknownCA => format!("{WRONG_CERTIFICATE}, or the lack of one: {}", words(&alert)),
        Alert::UnrecognisedName => {
            "the target does not serve this name; set tls.server_name".to_owned()
        }
        // Only checks that want HTTP/2 offer protocols.
        Alert::NoApplicationProtocol => format!("{NO_HTTP2}: its TLS refuses it (ALPN h2)"),
        other => format!("the target ended TLS with the alert: {}", words(&other)),
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the others are shown by their names")]
fn of_certificate(error: &CertificateError) -> (Reason, String) {
    use CertificateError as E;
    const OR_SKIP: &str = "or set tls.insecure_skip_verify";
    let (other, untrusted) = (Reason::TlsOther, Reason::TlsUntrusted);
    match error {
        E::Expired | E::ExpiredContext { .. } | E::NotValidYet | E::NotValidYetContext { .. } => {
            (Reason::TlsExpired, dated(error))
        }
        E::NotValidForName => (Reason::TlsName, "it is not valid for this name".to_owned()),
        E::NotValidForNameContext { expected, .. } => {
            let name = expected.to_str();
            (Reason::TlsName, format!("it is not valid for the name {name}; see tls.server_name"))
        }
        E::UnknownIssuer => (untrusted, "its issuer is unknown; add the CA to tls.ca_file".into()),
        E::BadSignature => {
            (untrusted, "a signature is wrong, or made with an RSA key below 2048 bits".to_owned())
        }
        E::Revoked => (untrusted, "it is revoked".to_owned()),
        E::InvalidPurpose | E::InvalidPurposeContext { .. } => {
            (untrusted, "its extended key usage does not allow it for a server".to_owned())
        }
        E::BadEncoding => (other, "it cannot be parsed".to_owned()),
        E::UnsupportedSignatureAlgorithmContext { .. }
        | E::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            let what = "it is signed with SHA-1 or another unsupported algorithm";
            (other, format!("{what}; replace it, {OR_SKIP}"))
        }
        _ if is_ca_as_leaf(error) => {
            let what = "it is a CA certificate (CA:TRUE), which a server cannot use";
            (untrusted, format!("{what}; issue one without that flag, {OR_SKIP}"))
        }
        _ => match cause_of(error) {
            Some(webpki::Error::UnsupportedCertVersion) => {
                (other, format!("it is of X.509 version 1; issue one of version 3, {OR_SKIP}"))
            }
            Some(webpki::Error::UnsupportedCriticalExtension) => {
                (other, format!("it has an unsupported critical extension; replace it, {OR_SKIP}"))
            }
            Some(cause) => (other, words(cause)),
            None => (other, words(error)),
        },
    }
}

fn dated(error: &CertificateError) -> String {
    if let CertificateError::ExpiredContext { not_after, .. } = error {
        format!("it expired at {}", timestamp(*not_after))
    } else if let CertificateError::NotValidYetContext { not_before, .. } = error {
        format!("it is not valid yet, only from {}", timestamp(*not_before))
    } else {
        format!("it is {}", words(error))
    }
}

fn of_s2n(error: &s2n_tls::error::Error) -> String {
    if error.kind() == s2n_tls::error::ErrorType::Alert {
        return "the target ended TLS with an alert".to_owned();
    }
    format!("TLS with a CBC cipher, the only kind that the target accepts, failed: {error}")
}

/// The name of a library's variant as words: `UnknownCA` is "unknown ca".
fn words(variant: &impl Debug) -> String {
    let mut text = String::new();
    let mut is_in_word = false;
    for letter in format!("{variant:?}").chars().take_while(char::is_ascii_alphanumeric) {
        if is_in_word && letter.is_ascii_uppercase() {
            text.push(' ');
        }
        is_in_word = !letter.is_ascii_uppercase();
        text.push(letter.to_ascii_lowercase());
    }
    text
}
