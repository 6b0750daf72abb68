//! Expectations about bodies that are compressed, or are not plain UTF-8.

use std::io::Read;

use flate2::{
    Compression,
    read::{DeflateEncoder, GzEncoder, ZlibEncoder},
};

use super::*;

fn all(mut reader: impl Read) -> Vec<u8> {
    let mut bytes = Vec::new();
    reader.read_to_end(&mut bytes).unwrap();
    bytes
}

pub(super) fn gzip(body: &[u8]) -> Vec<u8> {
    all(GzEncoder::new(body, Compression::fast()))
}

pub(super) fn encoded(encoding: &str, body: &[u8]) -> Vec<u8> {
    [format!("HTTP/1.1 200 OK\r\nContent-Encoding: {encoding}\r\n\r\n").as_bytes(), body].concat()
}

#[tokio::test]
async fn a_readable_body_is_judged_by_its_content() {
    let text = "{\"caf\u{e9}\": \"UP\"}";
    let plain = text.as_bytes();
    let utf16 = |unit: fn(u16) -> [u8; 2]| -> Vec<u8> {
        format!("\u{feff}{text}").encode_utf16().flat_map(unit).collect()
    };
    for (encoding, body) in [
        ("gzip", gzip(plain)),
        ("X-GZIP, identity", [gzip(&plain[..5]), gzip(&plain[5..])].concat()),
        ("gzip\r\nContent-Encoding: gzip", gzip(&gzip(plain))),
        ("deflate", all(ZlibEncoder::new(plain, Compression::fast()))),
        ("deflate", all(DeflateEncoder::new(plain, Compression::fast()))),
        ("gzip", plain.to_vec()),
        ("UTF-8", plain.to_vec()),
        ("", format!("\u{feff}{text}").into_bytes()),
        ("none", b"{\"caf\xe9\": \"UP\"}".to_vec()),
        ("identity", utf16(u16::to_le_bytes)),
        ("identity", utf16(u16::to_be_bytes)),
    ] {
        let response = encoded(encoding, &body);
        let spec = json!({
            "body_contains": "caf\u{e9}", "body_matches": "^[{].caf.*UP..$",
            "body_json": [{ "path": "$['caf\u{e9}']", "equals": "UP" }],
        });
        assert_eq!(answer(spec, &response).await, "success 200", "{encoding} {body:?}");
        let text = detail(json!({ "body_contains": "DOWN" }), &response).await;
        assert!(text.ends_with("\"DOWN\"; body: \"{\"caf?\": \"UP\"}\""), "{text}");
    }
    let bytes = json!({ "body_matches": "(?-u)^\\xff\\xd8" });
    assert_eq!(answer(bytes, encoded("identity", b"\xff\xd8\xff")).await, "success 200");
}

#[tokio::test]
async fn compressed_data_that_breaks_off_counts_only_if_we_stopped_reading() {
    let spec = || json!({ "body_contains": "start" });
    let short = gzip(b"start");
    let text = detail(spec(), encoded("gzip", &short[..short.len() - 3])).await;
    assert!(text.ends_with("200 OK; the body is not valid gzip"), "{text}");
    let long = b"start".repeat(20_000);
    let stored = all(GzEncoder::new(long.as_slice(), Compression::none()));
    assert_eq!(answer(spec(), encoded("gzip", &stored)).await, "success 200");
}

#[tokio::test]
async fn a_check_may_ask_for_compression() {
    let (server, requests) = Server::recording(encoded("gzip", &gzip(b"down"))).await;
    let spec = json!({ "headers": { "accept-encoding": "gzip" }, "expected_status": 204 });
    let text = ask(&http(spec, server.endpoint())).await.detail.unwrap();
    assert!(text.ends_with("expected 204; body: \"down\""), "{text}");
    let request = requests.lock().unwrap()[0].clone();
    assert!(
        request.contains("accept-encoding: gzip") && !request.contains("identity"),
        "{request}"
    );
}

#[tokio::test]
async fn an_error_page_is_quoted_by_its_title_without_secrets() {
    let spec = || json!({ "headers": { "X-Key": "open&sesame" } });
    for (page, end) in [
        ("<html>\n<title>502 Bad Gateway</title>", "200-299; page: \"502 Bad Gateway\""),
        ("<title>No open&amp;sesame</title>", "; page: \"No (credentials, not shown)\""),
        ("<h1>No <b>open</b>&#38;sesame</h1>", "; page: \"No (credentials, not shown)\""),
    ] {
        let text = detail(spec(), format!("HTTP/1.1 502 Bad Gateway\r\n\r\n{page}")).await;
        assert!(text.ends_with(end), "{text}");
    }
}
