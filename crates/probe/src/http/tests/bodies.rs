//! Expectations about bodies that are compressed, or are not plain UTF-8.

use std::io::Read;

use flate2::{
    Compression,
    read::{DeflateEncoder, GzEncoder, ZlibEncoder},
};

use super::*;
use crate::{bodies::is_refusal, resolve::Gate};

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
        assert!(text.ends_with("\"DOWN\"; body: \"{\"caf\u{e9}\": \"UP\"}\""), "{text}");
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

#[tokio::test]
async fn a_body_is_read_and_quoted_in_the_character_set_that_it_declares() {
    let word = "Ошибка";
    let page = |head: &str, encoding: &'static encoding_rs::Encoding| {
        encoding.encode(&format!("<html>{head}<title>{word}</title>")).0.into_owned()
    };
    let (windows, utf8) = (encoding_rs::WINDOWS_1251, encoding_rs::UTF_8);
    let utf16 = format!("<html><title>{word}</title>");
    for (content_type, body) in [
        ("text/html; charset=utf-8", page("", utf8)),
        ("text/html;Charset=\"Windows-1251\"", page("<meta charset=koi8-r>", windows)),
        ("text/html; charset=iso-2022-jp", page("", encoding_rs::ISO_2022_JP)),
        ("text/html; charset=utf-16be", utf16.encode_utf16().flat_map(u16::to_be_bytes).collect()),
        ("text/html", page("<meta charset='koi8-r'>", encoding_rs::KOI8_R)),
        ("nonsense", page("<META content=\"text/html; charset=cp1251\">", windows)),
        ("text/html; charset=iso-8859-1", page("", utf8)),
        ("text/html; charset=utf-16", page("", utf8)),
    ] {
        let response = |status: u16| {
            let head = format!("HTTP/1.1 {status} x\r\nContent-Type: {content_type}\r\n\r\n");
            [head.as_bytes(), &body].concat()
        };
        let contains = answer(json!({ "body_contains": word }), response(200)).await;
        let excludes = answer(json!({ "body_excludes": word }), response(200)).await;
        assert_eq!([contains, excludes], ["success 200", "failure body 200"], "{content_type}");
        let text = detail(json!({}), response(503)).await;
        assert!(text.ends_with(&format!("; page: \"{word}\"")), "{content_type}: {text}");
    }
}

#[tokio::test]
async fn a_check_can_judge_more_of_a_body() {
    let body = format!("{{\"padding\": \"{}\", \"status\": \"UP\"}}", "x".repeat(600_000));
    for response in [encoded("identity", body.as_bytes()), encoded("gzip", &gzip(body.as_bytes()))]
    {
        let spec = |size: &str| {
            json!({
                "body_contains": "UP", "body_excludes": "DOWN", "max_body_size": size,
                "body_json": [{ "path": "$.status", "equals": "UP" }],
            })
        };
        assert_eq!(answer(spec("1MiB"), &response).await, "success 200");
        let text = detail(spec("512KiB"), &response).await;
        assert!(text.contains("the first 512 KiB of the body do not contain"), "{text}");
    }
    for size in ["5MiB", "1KiB", "big"] {
        assert!(serde_json::from_value::<HttpSpec>(json!({ "max_body_size": size })).is_err());
    }
}

#[tokio::test]
async fn a_large_body_that_finds_no_memory_gives_no_verdict() {
    let server = Server::answering(encoded("identity", &vec![b'x'; 200_000])).await;
    let spec = testing::spec(json!({ "body_contains": "x", "max_body_size": "1MiB" }));
    let (probe, gate) = (Probe::prepare(&spec).unwrap(), Arc::new(Gate::default()));
    let mut others = gate.bodies.reserve();
    others.grow_to(1 << 30).unwrap();
    let ask = async || {
        let trace = &mut Trace::new(Duration::from_secs(60), Arc::clone(&gate));
        super::super::probe(&probe, &server.endpoint(), None, trace).await
    };
    assert!(is_refusal(&ask().await.unwrap_err()));
    drop(others);
    ask().await.unwrap();
}

#[tokio::test]
async fn parsed_json_takes_its_memory_from_the_same_budget() {
    // 0.2 MB as text, and 17 MiB as values.
    let body = format!("[{}]", vec![r#"{"a":0}"#; 25_000].join(","));
    let server = Server::answering(encoded("identity", body.as_bytes())).await;
    let gate = Arc::new(Gate::default());
    let mut others = gate.bodies.reserve();
    others.grow_to(120 << 20).unwrap();
    let ask = async |key: &str, expectation| {
        let spec = testing::spec(json!({ key: expectation, "max_body_size": "1MiB" }));
        let trace = &mut Trace::new(Duration::from_secs(60), Arc::clone(&gate));
        probe(&Probe::prepare(&spec).unwrap(), &server.endpoint(), None, trace).await
    };
    ask("body_contains", json!("a")).await.unwrap();
    assert!(is_refusal(&ask("body_json", json!([{ "path": "$[0].a" }])).await.unwrap_err()));
    drop(others);
    ask("body_json", json!([{ "path": "$[0].a" }])).await.unwrap();
}
