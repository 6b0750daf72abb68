//! What the comparison with the exporter in `tests/live` cannot show: refusals, limits, secrets, and
//! what its version lacks.

use std::sync::Arc;

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::UnixListener,
};

use rollcall_model::{Outcome, Reason};

use super::{Exporter, Modules, Report, Request};
use crate::{
    Network, Probe, Prober as _, Target,
    egress::{self, Policy},
    testing::{PATIENCE, Server, hold, read_request, spawn},
};

const OK: &str = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";

fn modules(module: &str) -> Modules {
    Modules::parse(&format!("modules:\n  m: {module}\n")).unwrap().0
}

async fn probe_under(egress: Policy, modules: &Modules, target: &str) -> Report {
    let module = modules.get("m").unwrap();
    let request = Request { module, target, hostname: None, timeout: PATIENCE };
    Exporter::new(egress).probe(request).await.unwrap()
}

async fn probe(module: &str, target: &str) -> Report {
    probe_under(Policy::default(), &modules(module), target).await
}

#[track_caller]
fn assert_has(report: &Report, line: &str) {
    let text = report.debug();
    assert!(text.lines().any(|it| it == line), "{line} in {text}");
}

#[test]
fn the_password_in_a_target_is_hidden_with_and_without_a_scheme() {
    for (target, shown) in [
        ("https://me:pw@a/", "https://xxxxx@a/"),
        ("me:pw@a:80", "xxxxx@a:80"),
        ("me:pw@a/in?next=https://b/", "xxxxx@a/in?next=https://b/"),
    ] {
        assert_eq!(super::http::shown(target), shown);
    }
}

#[test]
fn a_mistake_in_the_format_is_refused_by_name() {
    for (module, named) in [
        ("prober: http, http: { body: a, body_file: b }", "`body` and `body_file`"),
        ("prober: http, http: { methd: GET }", "methd"),
        ("prober: http, http: { body_size_limit: 1024 }", "a size with a unit"),
        ("prober: icmp, timeout: 5", "no unit"),
    ] {
        let error = Modules::parse(&format!("modules:\n  m: {{ {module} }}\n")).unwrap_err();
        assert!(error.contains(named), "{module}: {error}");
    }
    assert!(Modules::parse("").is_err());
    assert!(Modules::parse("modules: { a: { prober: tcp }, a: { prober: tcp } }").is_err());
}

#[test]
fn anchors_empty_sections_and_sections_of_other_probers_are_accepted() {
    let text = "modules:\n  a: &a\n    prober: http\n    http:\n      enable_http3: no\n      headers:\n      \
                tls_config:\n      valid_status_codes:\n    tcp:\n  b:\n    <<: *a\n    timeout: 1m30s\n";
    let (modules, warnings) = Modules::parse(text).unwrap();
    assert_eq!((modules.names().collect::<Vec<_>>(), warnings.len()), (vec!["a", "b"], 0));
    assert_eq!(modules.get("b").unwrap().timeout().unwrap().as_secs(), 90);
    assert_eq!(Modules::parse(&modules.shown()).unwrap().0, modules);
}

#[tokio::test]
async fn a_module_works_as_soon_as_its_file_is_there() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("token");
    let text = format!(
        "modules: {{ m: {{ prober: http, http: {{ bearer_token_file: {} }} }} }}",
        file.display()
    );
    let (modules, warnings) = Modules::parse(&text).unwrap();
    assert!(warnings[0].starts_with("probes of module `m` will fail: cannot read"), "{warnings:?}");
    let (server, requests) = Server::recording(OK).await;
    let target = server.address.to_string();
    assert_has(&probe_under(Policy::default(), &modules, &target).await, "probe_success 0");
    std::fs::write(&file, "t0ken\n").unwrap();
    assert_has(&probe_under(Policy::default(), &modules, &target).await, "probe_success 1");
    assert!(requests.lock().unwrap()[0].contains("Authorization: Bearer t0ken\r\n"));
}

#[tokio::test]
async fn no_prober_and_no_redirect_goes_where_egress_denies() {
    let server = Server::answering(OK).await;
    let deny = |net: &str| {
        Policy::new(&egress::Config {
            deny: vec![net.parse().unwrap()],
            ..egress::Config::default()
        })
    };
    let at = server.address.to_string();
    for (module, target) in [
        ("{ prober: http }", at.as_str()),
        ("{ prober: tcp }", at.as_str()),
        ("{ prober: grpc }", at.as_str()),
        ("{ prober: dns, dns: { query_name: a, transport_protocol: tcp } }", at.as_str()),
        ("{ prober: icmp }", "127.0.0.1"),
    ] {
        let report = probe_under(deny("127.0.0.0/8"), &modules(module), target).await;
        assert!(report.failure.as_ref().unwrap().starts_with("denied: "), "{report:?}");
    }
    assert_eq!(server.connections(), 0);
    let away = format!(
        "HTTP/1.1 302 Found\r\nLocation: http://127.0.0.2:{}/\r\n\r\n",
        server.address.port()
    );
    let first = Server::answering(away).await;
    let report =
        probe_under(deny("127.0.0.2"), &modules("{ prober: http }"), &first.address.to_string())
            .await;
    assert!(report.failure.as_ref().unwrap().starts_with("denied: "), "{report:?}");
    assert_has(&report, "probe_http_redirects 1");
}

#[tokio::test]
async fn credentials_are_not_shown_and_stay_with_their_host() {
    let (other, forwarded) = Server::recording("HTTP/1.1 500 No\r\n\r\n").await;
    let away = format!(
        "HTTP/1.1 302 Found\r\nLocation: http://localhost:{}/\r\n\r\n",
        other.address.port()
    );
    let (server, requests) = Server::recording(away).await;
    let module = "{ prober: http, http: { headers: { X-Key: hunter2-a }, \
                  authorization: { type: Token, credentials: hunter2-b } } }";
    let target = format!("http://user:hunter2-c@{}/?token=hunter2-d", server.address);
    let report = probe(module, &target).await;
    assert_has(&report, "probe_http_status_code 500");
    assert!(!report.debug().contains("hunter2"), "{}", report.debug());
    let (first, second) =
        (requests.lock().unwrap()[0].clone(), forwarded.lock().unwrap()[0].clone());
    assert!(first.contains("X-Key: hunter2-a") && first.contains(": Token hunter2-b"), "{first}");
    assert!(!second.contains("hunter2"), "{second}");
}

#[tokio::test]
async fn a_body_that_is_kept_has_a_limit() {
    let endless = Server::start(|mut stream| async move {
        read_request(&mut stream).await;
        stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
        let piece = vec![b'x'; 1 << 16];
        while stream.write_all(&piece).await.is_ok() {}
    })
    .await;
    let module = "{ prober: http, http: { fail_if_body_not_matches_regexp: [x] } }";
    let report = probe(module, &endless.address.to_string()).await;
    assert_eq!(report.failure.as_deref(), Some("body: the body is longer than 16777216 bytes"));
}

#[tokio::test]
async fn a_proxy_gets_the_request_and_its_credentials() {
    let (proxy, requests) = Server::recording(OK).await;
    let module = format!(
        "{{ prober: http, http: {{ proxy_url: 'http://a:b@{}', skip_resolve_phase_with_proxy: true }} }}",
        proxy.address
    );
    assert_has(&probe(&module, "shop.invalid/x").await, "probe_success 1");
    let request = requests.lock().unwrap()[0].clone();
    assert!(request.starts_with("GET http://shop.invalid/x HTTP/1.1\r\n"), "{request}");
    assert!(request.contains("Proxy-Authorization: Basic YTpi\r\n"), "{request}");
}

#[tokio::test]
async fn a_unix_socket_has_a_dialogue_with_bytes_and_labels() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("socket");
    let listener = UnixListener::bind(&path).unwrap();
    let server = spawn(async move {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut asked = [0; 3];
            stream.read_exact(&mut asked).await.unwrap();
            assert_eq!(&asked, b"\xd2\x16\n");
            stream.write_all(b"noise\nv=\"1.2\"\r\nS").await.unwrap();
            hold(&mut stream).await;
        }
    });
    let module = |bytes: &str| {
        format!(
            "{{ prober: unix, unix: {{ query_response: [{{ send: !!binary 0hY= }}, \
             {{ expect: '^v=(.*)$', labels: [{{ name: version, value: '${{1}}' }}] }}, \
             {{ expect_bytes: {bytes} }}] }} }}"
        )
    };
    let report = probe(&module("S"), path.to_str().unwrap()).await;
    assert_has(&report, "probe_success 1");
    assert_has(&report, r#"probe_expect_info{version="\"1.2\""} 1"#);
    let report = probe(&module("E"), path.to_str().unwrap()).await;
    assert_has(&report, "probe_failed_due_to_bytes 1");
    assert_has(&report, "probe_success 0");
    server.abort();
    assert_has(&probe(&module("S"), &format!("{}-not", path.display())).await, "probe_success 0");
}

#[tokio::test]
async fn a_check_runs_a_module_against_its_instance() {
    let (server, requests) = Server::recording(OK).await;
    for (pattern, outcome) in [("ok", Outcome::Success), ("fine", Outcome::Failure(Reason::Body))] {
        let modules = modules(&format!(
            "{{ prober: http, http: {{ fail_if_body_not_matches_regexp: [{pattern}] }} }}"
        ));
        let (probe, own) =
            Probe::of_module(modules.get("m").unwrap(), Some("{instance}/up")).unwrap();
        assert_eq!(own, None);
        let target = Target::new(Arc::new(probe), server.endpoint());
        assert_eq!(Network::default().probe(&target, PATIENCE).await.outcome, outcome);
    }
    assert!(requests.lock().unwrap()[0].starts_with("GET /up HTTP/1.1\r\n"));
}
