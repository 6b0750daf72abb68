//! The opening handshake (RFC 6455, 4.1). `tungstenite` writes the request and parses the response, but
//! does not judge it: its own client takes `Connection` for one word, and so refuses the valid
//! `keep-alive, Upgrade`.

use http::{
    HeaderMap, HeaderName, StatusCode,
    header::{CONNECTION, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_PROTOCOL, UPGRADE},
};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio_tungstenite::tungstenite::{
    Error,
    error::{ProtocolError, SubProtocolError},
    handshake::{
        client::{Request, Response, generate_request},
        derive_accept_key,
        machine::TryParse as _,
    },
};

/// Maximum size of the head of the response, in bytes.
const MAX_HEAD: usize = 64 * 1024;

/// Maximum number of pieces in which the head may arrive. It is parsed anew after each.
const MAX_PIECES: usize = 512;

/// Makes the handshake. Returns what has arrived after the head of the response.
pub(super) async fn make(
    request: Request,
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
) -> Result<Vec<u8>, Error> {
    let offered: Vec<_> =
        words(request.headers(), SEC_WEBSOCKET_PROTOCOL).map(str::to_owned).collect();
    let (request, key) = generate_request(request)?;
    stream.write_all(&request).await?;
    stream.flush().await?;
    let (mut response, rest) = read_head(stream).await?;
    if response.status() != StatusCode::SWITCHING_PROTOCOLS {
        *response.body_mut() = Some(rest);
        return Err(Error::Http(Box::new(response)));
    }
    verify(response.headers(), &key, &offered)?;
    Ok(rest)
}

async fn read_head(stream: &mut (impl AsyncRead + Unpin)) -> Result<(Response, Vec<u8>), Error> {
    let mut received = Vec::new();
    for _ in 0..MAX_PIECES {
        let room = (MAX_HEAD - received.len()).min(4096);
        if room == 0 {
            break;
        }
        received.reserve(room);
        if (&mut *stream).take(room as u64).read_buf(&mut received).await? == 0 {
            return Err(ProtocolError::HandshakeIncomplete.into());
        }
        if let Some((length, response)) = Response::try_parse(&received)? {
            return Ok((response, received.split_off(length)));
        }
    }
    Err(Error::AttackAttempt)
}

fn verify(fields: &HeaderMap, key: &str, offered: &[String]) -> Result<(), ProtocolError> {
    let has = |name, word: &str| words(fields, name).any(|it| it.eq_ignore_ascii_case(word));
    if !has(UPGRADE, "websocket") {
        return Err(ProtocolError::MissingUpgradeWebSocketHeader);
    }
    if !has(CONNECTION, "upgrade") {
        return Err(ProtocolError::MissingConnectionUpgradeHeader);
    }
    let accept = derive_accept_key(key.as_bytes());
    if fields.get(SEC_WEBSOCKET_ACCEPT).is_none_or(|it| it.as_bytes() != accept.as_bytes()) {
        return Err(ProtocolError::SecWebSocketAcceptKeyMismatch);
    }
    let problem = match words(fields, SEC_WEBSOCKET_PROTOCOL).next() {
        None if offered.is_empty() => return Ok(()),
        Some(chosen) if offered.iter().any(|it| it == chosen) => return Ok(()),
        None => SubProtocolError::NoSubProtocol,
        Some(_) if offered.is_empty() => SubProtocolError::ServerSentSubProtocolNoneRequested,
        Some(_) => SubProtocolError::InvalidSubProtocol,
    };
    Err(ProtocolError::SecWebSocketSubProtocolError(problem))
}

/// The items of a header that is a list, from all of its lines.
fn words(fields: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &str> {
    let lines = fields.get_all(name).into_iter().filter_map(|line| line.to_str().ok());
    lines.flat_map(|line| line.split(',')).map(str::trim).filter(|word| !word.is_empty())
}
