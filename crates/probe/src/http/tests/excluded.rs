//! What a body must not contain, however it arrives.

use super::{
    bodies::{encoded, gzip},
    *,
};

fn spec() -> Value {
    json!({ "body_excludes": ["Fatal error", { "matches": "(?i)err(no)? [0-9]+" }] })
}

fn page(body: &str) -> String {
    testing::response(200, "", body)
}

#[tokio::test]
async fn what_is_excluded_fails_and_is_quoted() {
    for body in ["", "fine", "fatal error", "errno none"] {
        assert_eq!(answer(spec(), page(body)).await, "success 200", "{body}");
    }
    assert_eq!(answer(spec(), page("Fatal error")).await, "failure body 200");
    for (body, said) in [
        ("a Fatal error: b", "contains \"Fatal error: b\"; expected no \"Fatal error\"; body: "),
        ("a ERR 28", "contains \"ERR 28\"; expected no /(?i)err(no)? [0-9]+/; body: "),
    ] {
        let text = detail(spec(), page(body)).await;
        assert!(text.contains(said), "{text}");
    }
    let both = || json!({ "body_excludes": "down", "body_contains": "db" });
    assert_eq!(answer(both(), page("db up")).await, "success 200");
    assert_eq!(answer(both(), page("db down")).await, "failure body 200");
    assert_eq!(answer(both(), page("up")).await, "failure body 200");
}

#[tokio::test]
async fn neither_chunks_nor_encodings_hide_what_is_excluded() {
    let chunked = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n\
                   3\r\nFat\r\n8\r\nal error\r\n0\r\n\r\n";
    let utf16: Vec<u8> = "\u{feff}Fatal error".encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (response, said) in [
        (chunked.as_bytes().to_vec(), "expected no \"Fatal error\""),
        (encoded("gzip", &gzip(b"Fatal error")), "expected no \"Fatal error\""),
        (encoded("identity", &utf16), "expected no \"Fatal error\""),
        (encoded("br", b"anything"), "only gzip and deflate can be read"),
    ] {
        let text = detail(spec(), response).await;
        assert!(text.contains(said), "{text}");
    }
}

#[tokio::test]
async fn what_was_not_read_is_not_taken_for_clean() {
    let late = " ".repeat(70_000) + "Fatal error";
    let start = || json!({ "body_excludes": { "contains": "Fatal error", "only_start": true } });
    for response in [page(&late).into_bytes(), encoded("gzip", &gzip(late.as_bytes()))] {
        let text = detail(spec(), &response).await;
        assert!(text.contains("the body is too long to rule out \"Fatal error\""), "{text}");
        assert_eq!(answer(start(), &response).await, "success 200");
    }
    assert_eq!(answer(start(), page(&format!("Fatal error{late}"))).await, "failure body 200");

    let begun = "HTTP/1.1 200 OK\r\nContent-Length: 99\r\n\r\nfine";
    assert!(answer(spec(), begun).await.starts_with("failure connection_reset"));
    let stalling = Server::start(move |mut stream| async move {
        read_request(&mut stream).await;
        stream.write_all(begun.as_bytes()).await.unwrap();
        hold(&mut stream).await;
    })
    .await;
    let said = verdict(&ask_within(&http(spec(), stalling.endpoint()), SHORT).await);
    assert!(said.starts_with("failure") && said.contains("timeout"), "{said}");
}

#[test]
fn exclusions_that_cannot_be_meant_are_refused() {
    for (excluded, why) in [
        (json!(""), "an empty text cannot be excluded"),
        (json!([{ "matches": "" }]), "an empty text cannot be excluded"),
        (json!({ "only_start": true }), "exactly one of `contains` and `matches`"),
        (json!({ "contains": "a", "matches": "b" }), "exactly one of `contains` and `matches`"),
        (json!({ "matches": "(" }), "not a regular expression"),
        (json!(vec!["a"; 17]), "at most 16 can be excluded"),
    ] {
        let read = serde_json::from_value::<HttpSpec>(json!({ "body_excludes": excluded }));
        let error = read.unwrap_err().to_string();
        assert!(error.starts_with(why), "{error}");
    }
    let head: HttpSpec = testing::spec(json!({ "method": "HEAD", "body_excludes": "a" }));
    assert!(head.validate().unwrap_err().to_string().contains("HEAD has no body"));
}
