//! Turns a body into what expectations are about: decompressed, and as text.

use std::{borrow::Cow, io::Read};

use flate2::bufread::{DeflateDecoder, MultiGzDecoder, ZlibDecoder};

use super::body::MAX_BODY;

/// Maximum number of times that a body is decompressed. Twice is a common misconfiguration.
const MAX_LAYERS: usize = 2;

/// Decompresses a body in place, to at most [`MAX_BODY`] bytes. `is_cut` says whether it is only the
/// beginning of what was sent; so does the result. Names in `Content-Encoding` that are no compression,
/// such as `UTF-8`, are ignored, as is `gzip` for a body that is none.
pub(super) fn decompress(
    encoding: &str,
    body: &mut Vec<u8>,
    mut is_cut: bool,
) -> Result<bool, String> {
    let mut layers = 0;
    for coding in encoding.rsplit(',').map(|coding| coding.trim().to_ascii_lowercase()) {
        let packed = body.as_slice();
        let decoder: Box<dyn Read> = match (coding.as_str(), packed) {
            (_, []) => break,
            ("gzip" | "x-gzip", [0x1f, 0x8b, ..]) => Box::new(MultiGzDecoder::new(packed)),
            ("deflate", _) if is_zlib(packed) => Box::new(ZlibDecoder::new(packed)),
            // Many servers leave out the wrapper (RFC 9110, 8.4.1.2).
            ("deflate", _) => Box::new(DeflateDecoder::new(packed)),
            ("br" | "zstd" | "compress" | "x-compress", _) => {
                return Err(format!(
                    "the body is compressed with {coding}; only gzip and deflate can be read"
                ));
            }
            _ => continue,
        };
        layers += 1;
        if layers > MAX_LAYERS {
            return Err(format!("the body is compressed more than {MAX_LAYERS} times"));
        }
        let mut plain = Vec::new();
        if decoder.take(MAX_BODY as u64 + 1).read_to_end(&mut plain).is_err() && !is_cut {
            return Err(format!("the body is not valid {coding}"));
        }
        is_cut |= plain.len() > MAX_BODY;
        plain.truncate(MAX_BODY);
        *body = plain;
    }
    Ok(is_cut)
}

/// Whether data begins with a zlib header (RFC 1950, 2.2).
fn is_zlib(data: &[u8]) -> bool {
    data.first_chunk()
        .is_some_and(|head| head[0] & 0x0f == 8 && u16::from_be_bytes(*head).is_multiple_of(31))
}

/// A body as UTF-8, without a byte order mark. That of UTF-16 is heeded; other bytes that are not
/// UTF-8 are read as Latin-1.
pub(super) fn text(body: &[u8]) -> Cow<'_, [u8]> {
    let utf16 = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
        let units: Vec<u16> = bytes.as_chunks().0.iter().copied().map(unit).collect();
        Cow::Owned(String::from_utf16_lossy(&units).into_bytes())
    };
    let body = match body {
        [0xff, 0xfe, rest @ ..] => return utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => return utf16(rest, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => rest,
    };
    if std::str::from_utf8(body).is_ok() {
        return body.into();
    }
    let mut text = String::with_capacity(body.len());
    for chunk in body.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().copied().map(char::from));
    }
    text.into_bytes().into()
}
