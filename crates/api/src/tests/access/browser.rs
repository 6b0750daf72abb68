//! Requests from browsers, and from programs that resemble them.

use super::*;

const FIREFOX: &str = "user-agent: Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Firefox/140.0";

/// `line` is the method and the path, and `headers` are separated by `|`.
fn browse(line: &str, headers: &str) -> Request<Body> {
    let (method, uri) = line.split_once(' ').unwrap();
    let headers = headers.split('|').map(|header| header.split_once(": ").unwrap());
    let request = Request::builder().method(method).uri(uri);
    headers.fold(request, |all, (name, value)| all.header(name, value)).body(Body::empty()).unwrap()
}

/// Without access control.
async fn open() -> Rig {
    let mut rig = Rig::new(&[]).await;
    let hosts: Vec<_> = serde_json::from_value(json!(["Ours.example", "*.corp.example"])).unwrap();
    rig.view.access = Access::new(None, &hosts);
    rig
}

async fn status(rig: &Rig, line: &str, headers: &str) -> u16 {
    answered(rig.router(), browse(line, headers)).await.status.as_u16()
}

#[tokio::test]
async fn a_browser_may_use_only_our_host_names() {
    let rig = open().await;
    let ours = [
        "127.0.0.1:8500",
        "[::1]:8500",
        "10.0.0.1",
        "LOCALHOST:8500",
        "a.localhost",
        "node-1:8500",
        "ours.example.",
        "a.b.corp.example:443",
    ];
    let theirs = [
        "page.example:8500",
        "localhost.page.example",
        "127.0.0.1.page.example",
        "yours.example",
        "notcorp.example",
        "a b",
    ];
    for (hosts, expected) in [(&ours[..], 200), (&theirs[..], 403)] {
        for host in hosts {
            for (line, sign) in [
                ("GET /v1/catalog/nodes", FIREFOX.to_owned()),
                ("GET /v1/catalog/nodes", "user-agent: curl/8|accept-language: *".to_owned()),
                ("PUT /v1/kv/a", format!("origin: http://{host}")),
            ] {
                let headers = format!("host: {host}|{sign}");
                assert_eq!(status(&rig, line, &headers).await, expected, "{line} {headers}");
            }
        }
    }
    let page = format!("host: page.example|{FIREFOX}");
    assert_eq!(status(&rig, "PUT /v1/agent/leave", &page).await, 403);
    assert!(!rig.view.leave.is_cancelled());
    assert_eq!(status(&rig, "GET /-/healthy", &page).await, 200);
    rig.view.access.reload(None, &[serde_json::from_value(json!("*")).unwrap()]);
    assert_eq!(status(&rig, "GET /v1/catalog/nodes", &page).await, 200);
}

#[tokio::test]
async fn programs_may_use_any_host_name() {
    let rig = open().await;
    for program in [
        "accept: */*",
        "user-agent: Go-http-client/1.1|accept-encoding: gzip",
        "user-agent: Java/21|accept: text/html, image/gif, image/jpeg, */*; q=0.2",
        "user-agent: node|accept-language: *|sec-fetch-mode: cors",
        "user-agent: Mozilla/5.0 (Windows NT; Windows NT 10.0; en-US) WindowsPowerShell/5.1",
        "user-agent: Mozilla/5.0 (compatible; Monitor/2.0)",
    ] {
        for host in ["rollcall:8500", "rollcall.monitoring", "consul.example.com"] {
            let headers = format!("host: {host}|{program}");
            assert_eq!(status(&rig, "PUT /v1/kv/a", &headers).await, 200, "{headers}");
        }
    }
}

#[tokio::test]
async fn another_site_may_only_link_to_us() {
    let rig = open().await;
    let (read, write) = ("GET /v1/catalog/nodes", "POST /v1/event/fire/a");
    for (line, headers, expected) in [
        (write, "origin: http://localhost:8500", 200),
        (write, "origin: https://ours.example", 200),
        (write, "origin: https://proxy.example|sec-fetch-site: same-origin", 200),
        (write, "origin: http://localhost:3000", 403),
        (write, "origin: http://page.example", 403),
        (write, "origin: http://wiki.corp.example", 403),
        (write, "origin: null", 403),
        (write, "sec-fetch-site: same-site", 403),
        (write, "sec-fetch-site: cross-site|sec-fetch-dest: document", 403),
        (read, "sec-fetch-site: none", 200),
        (read, "sec-fetch-site: cross-site|sec-fetch-dest: document", 200),
        (read, "sec-fetch-site: cross-site|sec-fetch-dest: iframe", 403),
        (read, "sec-fetch-site: cross-site|sec-fetch-dest: script", 403),
        (read, "origin: http://page.example", 403),
    ] {
        let headers = format!("host: localhost:8500|{FIREFOX}|{headers}");
        assert_eq!(status(&rig, line, &headers).await, expected, "{line} {headers}");
    }
}

#[tokio::test]
async fn a_browser_is_asked_for_a_token_but_not_on_behalf_of_another_site() {
    let guarded = Guarded::new().await;
    for (headers, expected) in [
        ("accept: text/html", 401),
        ("x-consul-token: wrong-token", 401),
        ("x-consul-token: web-token", 403),
        ("x-consul-token: reader-token", 200),
        ("origin: http://page.example", 403),
        ("origin: http://page.example|x-consul-token: admin-token", 403),
    ] {
        let headers = format!("host: localhost|{FIREFOX}|{headers}");
        let answer = guarded.send(browse("GET /v1/kv/vault/key", &headers)).await;
        assert_eq!(answer.status, expected, "{headers}");
        assert_eq!(answer.header("www-authenticate").starts_with("Basic"), expected == 401);
    }
}
