//! Heads that break the rules, and targets that speak another protocol.

use super::*;

#[tokio::test]
async fn what_curl_or_go_accepts_passes_unless_the_check_is_strict() {
    let cookies = |count: usize, size: usize| {
        let lines = format!("Set-Cookie: c={}\r\n", "v".repeat(size)).repeat(count);
        format!("HTTP/1.1 200 OK\r\n{lines}A: b c\r\n\r\nfine")
    };
    let chunked =
        |head: &str, body: &str| format!("HTTP/1.1 200 OK\r\nA: b c\r\n{head}\r\n\r\n{body}");
    for response in [
        &cookies(30, 4000),
        &cookies(999, 1),
        "HTTP/1.0 200 OK\nA: b c\n\nfine",
        "HTTP/1.1 200 OK\r\nA: b\r\n\t c\r\n\r\nfine",
        "HTTP/1.1 200 OK\r\n A : b c\r\n\r\nfine",
        "HTTP/1.1  200  OK\r\nA: b c\r\n\r\nfine",
        "HTTP/2.0 200 OK\r\nA: b c\r\n\r\nfine",
        "HTTP/2 200\r\nA: b c\r\n\r\nfine",
        "HTTP/1.2 200 O\x01K\r\nA: b c\r\n\r\nfine",
        "HTTP/1.1 200 OK\r\nCache Control: no\r\nno colon\r\n: x\r\nA: b c\r\n\r\nfine",
        "HTTP/1.1 200 OK\r\nSet-Cookie: a=\x01\x7f\0\r\nA: b\x1bc\r\n\r\nfine",
        "HTTP/1.1 200 OK\r\n\x01\r\nA: b c\r\nContent-Length: 4, 4\r\n\r\nfine, no more",
        &chunked("Transfer-Encoding: identity", "fine"),
        &chunked("Transfer-Encoding: chunked, chunked", "4\r\nfine\r\n0\r\n\r\n"),
        &chunked("Content-Length: 1\r\nTransfer-Encoding: chunked", "4\r\nfine\r\n0\r\n\r\n"),
        &chunked("Transfer-Encoding: chunked", "2;x\nfi\n2\r\nne\n0\nT: t\n\n"),
    ] {
        let shown = response.get(..70).unwrap_or(response);
        let mut spec = json!({ "body_matches": "^fine$", "expected_headers": { "A": "b c" } });
        for keep_alive in [false, true] {
            spec["keep_alive"] = json!(keep_alive);
            assert_eq!(answer(spec.clone(), response).await, "success 200", "{shown:?}");
        }
        spec["strict"] = json!(true);
        assert!(answer(spec, response).await.starts_with("failure protocol"), "{shown:?}");
    }
}

#[tokio::test]
async fn what_cannot_be_read_is_named() {
    let many = format!("HTTP/1.1 200 OK\r\n{}\r\n", "a: b\r\n".repeat(1001));
    let huge = format!("HTTP/1.1 200 OK\r\na: {}\r\n\r\n", "b".repeat(128 << 10));
    let tls = "the target speaks TLS, not plain HTTP; use https";
    for (version, response, expected) in [
        (1.1, many.as_str(), "the response has more than 1000 headers"),
        (1.1, &huge, "the response headers are larger than 128 KiB"),
        (1.1, "HTTP/9.9 200 OK\r\n\r\n", "the status line names no known version of HTTP"),
        (1.1, "HTTP/1.1 OK\r\n\r\n", "the status line is malformed"),
        (
            1.1,
            "HTTP/1.1 200 OK\r\nContent-Length: 2, 3\r\n\r\n",
            "Content-Length is \"2, 3\", not a number",
        ),
        (
            1.1,
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip\r\n\r\n",
            "unknown Transfer-Encoding \"gzip\"",
        ),
        (1.1, "\u{15}\u{3}\u{3}\0\u{2}\u{2}\u{a}", tls),
        (1.1, "\0\0\u{12}\u{4}\0\0", "the target speaks HTTP/2, not HTTP/1.1; set `version: 2`"),
        (1.1, "SSH-2.0", "the target does not speak HTTP; it sent \"SSH-2.0\""),
        (2.0, "\u{15}\u{3}\u{3}\0\u{2}\u{2}\u{a}", tls),
        (2.0, "HTTP/1.1 400 x\r\n\r\n", "the target does not speak HTTP/2: it answers in HTTP/1"),
        (2.0, "SSH-2.0", "the target does not speak HTTP/2: it sent \"SSH-2.0\""),
    ] {
        let text = detail(json!({ "version": version }), response).await;
        assert_eq!(text, format!("GET http://127.0.0.1:PORT/: {expected}"));
    }
}
