//! Turns a body into what expectations are about: decompressed, and as text.

use std::{borrow::Cow, io::Read, sync::LazyLock};

use encoding_rs::{Encoding, UTF_8};
use flate2::bufread::{DeflateDecoder, MultiGzDecoder, ZlibDecoder};
use memchr::memchr2;
use mime::Mime;
use regex::bytes::Regex;

/// Within how many bytes a document must declare its character set, as in HTML.
const MAX_PRESCAN: usize = 1024;

/// Maximum number of times that a body is decompressed. Twice is a common misconfiguration.
const MAX_LAYERS: usize = 2;

/// Decompresses a body in place, to at `most` so many bytes. `is_cut` says whether it is only the
/// beginning of what was sent; so does the result. Names in `Content-Encoding` that are no compression,
/// such as `UTF-8`, are ignored, as is `gzip` for a body that is none.
pub(super) fn decompress(
    encoding: &str,
    body: &mut Vec<u8>,
    mut is_cut: bool,
    most: usize,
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
        if decoder.take(most as u64 + 1).read_to_end(&mut plain).is_err() && !is_cut {
            return Err(format!("the body is not valid {coding}"));
        }
        is_cut |= plain.len() > most;
        plain.truncate(most);
        *body = plain;
    }
    Ok(is_cut)
}

/// Whether data begins with a zlib header (RFC 1950, 2.2).
fn is_zlib(data: &[u8]) -> bool {
    data.first_chunk()
        .is_some_and(|head| head[0] & 0x0f == 8 && u16::from_be_bytes(*head).is_multiple_of(31))
}

/// The character set in the value of a `Content-Type` header.
pub(super) fn charset(content_type: &[u8]) -> Option<&'static Encoding> {
    let media_type: Mime = str::from_utf8(content_type).ok()?.trim().parse().ok()?;
    Encoding::for_label_no_replacement(media_type.get_param(mime::CHARSET)?.as_str().as_bytes())
}

/// A body as UTF-8, without a byte order mark. Its character set is that of the mark, or else the one that is `declared`
/// in its header, or else in its markup. Since servers often declare the wrong one, what is valid UTF-8 counts as that.
/// Where nothing is declared, other bytes are read as Latin-1.
pub(super) fn text<'a>(body: &'a [u8], declared: Option<&'static Encoding>) -> Cow<'a, [u8]> {
    let (marked, body) = match Encoding::for_bom(body) {
        Some((encoding, length)) => (Some(encoding), &body[length..]),
        None => (None, body),
    };
    let decoded = |encoding: &'static Encoding| {
        Cow::Owned(encoding.decode_without_bom_handling(body).0.into_owned().into_bytes())
    };
    // UTF-16 and ISO-2022-JP can be valid UTF-8 too, but then have zeros or escapes.
    let declared = marked.or_else(|| {
        declared.filter(|it| it.is_ascii_compatible() || memchr2(0, 0x1b, body).is_some())
    });
    match declared {
        Some(encoding) if !encoding.is_ascii_compatible() => decoded(encoding),
        _ if str::from_utf8(body).is_ok() => body.into(),
        _ => match declared.or_else(|| charset_in_markup(body)) {
            Some(encoding) if encoding != UTF_8 && !is_cut_utf8(body) => decoded(encoding),
            _ => with_latin1(body).into_bytes().into(),
        },
    }
}

/// That of a `<meta>` element or of an XML declaration.
fn charset_in_markup(body: &[u8]) -> Option<&'static Encoding> {
    static DECLARATION: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r#"(?i-u)<(?:meta\s[^>]*?charset|\?xml\s[^>]*?encoding)\s*=\s*["']?([\w:.-]+)"#)
            .expect("a valid expression")
    });
    let label = DECLARATION.captures(&body[..body.len().min(MAX_PRESCAN)])?.get(1)?;
    Encoding::for_label_no_replacement(label.as_bytes()).map(Encoding::output_encoding)
}

/// Whether a text has shown itself to be UTF-8, and ends within a character.
fn is_cut_utf8(body: &[u8]) -> bool {
    str::from_utf8(body)
        .is_err_and(|it| it.error_len().is_none() && !body[..it.valid_up_to()].is_ascii())
}

fn with_latin1(body: &[u8]) -> String {
    let mut text = String::with_capacity(body.len());
    for chunk in body.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().copied().map(char::from));
    }
    text
}
