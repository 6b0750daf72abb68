//! Credentials: they follow their files, and are not shown if the target echoes them.

use super::{dialect::consul, *};

/// Responds with this head and the request as the body.
async fn echoing(head: &'static str) -> Server {
    Server::start(move |mut stream| async move {
        let request = read_request(&mut stream).await;
        say_and_close(&mut stream, format!("{head}{request}").as_bytes()).await;
    })
    .await
}

#[tokio::test]
async fn nothing_secret_of_an_echoed_request_is_shown() {
    let spec = json!({
        "path": "/?full=1&token=SECRET1",
        "headers": {
            "Authorization": "Bearer SECRET2-0123456789", "Cookie": "a=SECRET3; b=SECRET4",
            "X-Anything": ["SECRET5", "0123456789-SECRET6"],
        },
    });
    for head in ["HTTP/1.1 200 OK\r\n\r\n", "HTTP/1.1 500 x\r\n\r\n", ""] {
        let server = echoing(head).await;
        let own =
            json!({ "path": spec["path"], "headers": spec["headers"], "body_contains": "?!" });
        for target in [http(own, server.endpoint()), consul(spec.clone(), server.endpoint())] {
            let seen = ask(&target).await;
            let text = target.success(seen.answer, seen.detail.as_deref());
            assert!(text.contains("/?full=1&token=xxxxx: "), "{text}");
            assert!(text.contains("GET /?full=1&token=(credentials, not shown) HTTP"), "{text}");
            assert!(!text.contains("SECRET") && !text.contains("0123456"), "{text}");
        }
    }
}

#[tokio::test]
async fn an_output_that_begins_within_a_secret_shows_nothing_of_it() {
    let server = Server::answering("HTTP/1.1 500 x\r\n\r\nkey: QQQQQQQQZZZZZZZZ.").await;
    for shown in 1..30 {
        let spec = testing::spec(json!({ "headers": { "X-Key": "QQQQQQQQZZZZZZZZ" } }));
        let spec = HttpSpec { form: Dialect::Consul { shown }, ..spec };
        let text = ask(&target(&AnySpec::Http(spec), server.endpoint())).await.detail.unwrap();
        assert!(!text.contains(['Q', 'Z']) && text.ends_with('.'), "{shown}: {text}");
    }
}

#[tokio::test]
async fn what_a_redirect_hands_out_is_not_shown() {
    let response = "HTTP/1.1 302 x\r\nSet-Cookie: id=SECRET1\r\nLocation: /in?key=SECRET2\r\n\r\n\
                    you are SECRET1";
    let text = detail(json!({ "follow_redirects": 1 }), response).await;
    assert!(text.contains("you are (credentials") && text.ends_with("/in?key=xxxxx"), "{text}");
}

#[tokio::test]
async fn a_rotated_token_is_sent_without_a_reload() {
    let (server, requests) = Server::recording("HTTP/1.1 200 OK\r\n\r\n").await;
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), "old").unwrap();
    let targets = [json!({}), json!({ "keep_alive": true, "version": "auto" })].map(|mut spec| {
        spec["auth"] = json!({ "bearer_file": file.path() });
        http(spec, server.endpoint())
    });
    for token in ["old", "newer"] {
        std::fs::write(file.path(), token).unwrap();
        tokio::time::pause();
        tokio::time::advance(Duration::from_secs(1)).await;
        tokio::time::resume();
        for target in &targets {
            assert_eq!(verdict(&ask(target).await), "success 200");
            let request = requests.lock().unwrap().pop().unwrap();
            assert!(
                request.contains(&format!("\r\nAuthorization: Bearer {token}\r\n")),
                "{request}"
            );
        }
    }
}
