//! The kinds of hostile targets: each answers every connection in its own harmful way.

use crate::support::responder::hostile::{Script, Then};

/// A kind of hostile target.
#[derive(Debug)]
pub(crate) struct Harm {
    pub(crate) name: &'static str,
    /// The check that probes it.
    pub(crate) check: &'static str,
    pub(crate) script: Script,
}

const HTTP: &str = "http: {}";
const HTTP2: &str = "http: { version: 2 }";
const TLS: &str = "http: { https: true }";
const GRPC: &str = "grpc: {}";

/// All kinds of hostile targets.
pub(crate) fn all() -> Vec<Harm> {
    let kind = |name, check, first: &[u8], then| Harm {
        name,
        check,
        script: Script { first: first.into(), then },
    };
    let head = b"HTTP/1.1 200 OK\r\n".as_slice();
    let settings = b"\0\0\0\x04\0\0\0\0\0".as_slice();
    vec![
        kind("silent", HTTP, b"", Then::Hold),
        kind("garbage", HTTP, b"\xff\xfe\xfd garbage", Then::Flood(b"\0\xff\r\n")),
        kind("drip-head", HTTP, head, Then::Drip(b"a: b\r\n")),
        kind("drip-body", HTTP, b"HTTP/1.1 200 OK\r\n\r\n", Then::Drip(b"x")),
        kind("endless-head", HTTP, head, Then::Flood(b"a: b\r\n")),
        kind("huge-header", HTTP, &[head, b"a: ", &[b'x'; 1 << 20]].concat(), Then::Hold),
        kind("endless-body", HTTP, b"HTTP/1.1 200 OK\r\n\r\n", Then::Flood(b"xxxxxxxxxxxxxxxx")),
        kind("bomb", HTTP, &bomb(), Then::Close),
        kind("interim", HTTP, b"", Then::Flood(b"HTTP/1.1 103 x\r\n\r\n")),
        kind("chunks", HTTP, CHUNKED, Then::Flood(b"1;eeee\r\nx\r\n")),
        kind("too-short", HTTP, b"HTTP/1.1 200 OK\r\nContent-Length: 99\r\n\r\nx", Then::Close),
        kind("too-long", HTTP, b"HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\nxxxxxx", Then::Hold),
        kind("two-lengths", HTTP, TWO_LENGTHS, Then::Hold),
        kind("reset-at-once", HTTP, b"", Then::Reset),
        kind("reset-in-head", HTTP, head, Then::Reset),
        kind("reset-in-body", HTTP, b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nx", Then::Reset),
        kind("h2-garbage", HTTP2, b"\xff\xff\xff\xff\xff\xff\xff\xff\xff", Then::Hold),
        kind("h2-pings", HTTP2, settings, Then::Flood(b"\0\0\x08\x06\0\0\0\0\x0012345678")),
        kind("h2-settings", HTTP2, b"", Then::Flood(settings)),
        kind("grpc-garbage", GRPC, b"HTTP/1.1 400 x\r\n\r\n", Then::Flood(b"\xff\0\xff\0")),
        kind("grpc-pings", GRPC, settings, Then::Flood(b"\0\0\x08\x06\0\0\0\0\x0012345678")),
        kind("tls-garbage", TLS, b"HTTP/1.1 400 no TLS here\r\n\r\n", Then::Flood(b"\0\xff")),
        kind("tls-drip", TLS, b"\x16\x03\x03\x40\0\x02\0\x3f\xfc", Then::Drip(b"\0")),
        kind("tls-reset", TLS, b"\x16\x03\x03", Then::Reset),
        kind("certificate", TLS, &false_certificate(), Then::Hold),
    ]
}

const CHUNKED: &[u8] = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n";

const TWO_LENGTHS: &[u8] = b"HTTP/1.1 200 OK\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\nxx";

/// A decompression bomb: 256 KiB that unpack to 40 MB. It consists of a zero, then matches of 258
/// bytes at a distance of one, in the fixed codes of RFC 1951 and the framing of RFC 1952.
fn bomb() -> Vec<u8> {
    const LENGTH: usize = 256 * 1024;
    let head = format!(
        "HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\nContent-Length: {}\r\n\r\n",
        LENGTH + 10
    );
    let mut bits = vec![true, true, false];
    // The literal zero is 00110000; length 258 is 11000101, and distance 1 is 00000.
    bits.extend([false, false, true, true, false, false, false, false]);
    while bits.len() < LENGTH * 8 {
        let length = [true, true, false, false, false, true, false, true];
        bits.extend(length.into_iter().chain([false; 5]));
    }
    let byte = |bits: &[bool]| {
        bits.iter().enumerate().fold(0_u8, |byte, (at, bit)| byte | u8::from(*bit) << at)
    };
    let packed = bits.chunks(8).take(LENGTH).map(byte);
    let frame = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 255];
    head.into_bytes().into_iter().chain(frame).chain(packed).collect()
}

/// A TLS 1.2 handshake up to the certificate, which is garbage.
fn false_certificate() -> Vec<u8> {
    fn sized(bytes: &[u8]) -> Vec<u8> {
        let length = u32::try_from(bytes.len()).expect("it is short").to_be_bytes();
        [&length[1..], bytes].concat()
    }
    let hello = [&[3, 3][..], &[7; 32], &[0, 0xc0, 0x2f, 0]].concat();
    let chain = sized(&sized(&[0x30; 3000]));
    let handshake = [&[2][..], &sized(&hello), &[11], &sized(&chain), &[14, 0, 0, 0]].concat();
    let length = u16::try_from(handshake.len()).expect("it is short").to_be_bytes();
    [&[0x16, 3, 3][..], &length, &handshake].concat()
}
