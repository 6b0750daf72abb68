//! Retries and the circuit breaker in paused time; the client against a server on loopback.

use std::{cell::RefCell, fs, net::SocketAddr};

use axum::{Router, extract::ConnectInfo, routing::post};
use tokio::{net::TcpListener, time::Instant};

use rollcall_runtime::metrics::Daemon;

use super::*;
use crate::proxy;

fn metrics() -> Outbound {
    Outbound::new(&proxy::Config::default(), &Daemon::new()).unwrap()
}

fn status(code: u16, retry_after: Option<u64>) -> Result<(), Error> {
    let status = StatusCode::from_u16(code).unwrap();
    Err(Error::Status {
        status,
        retry_after: retry_after.map(Duration::from_secs),
        reason: String::new(),
    })
}

/// Makes a request that gets these answers. Returns its result and the seconds until each attempt.
async fn request(
    breaker: &Breaker,
    answers: &[Result<(), Error>],
) -> (Result<(), Error>, Vec<f64>) {
    let (start, times) = (Instant::now(), RefCell::new(Vec::new()));
    let attempt = || async {
        let mut times = times.borrow_mut();
        times.push(start.elapsed().as_secs_f64());
        answers[(times.len() - 1).min(answers.len() - 1)].clone()
    };
    (retry::run(breaker, retry::RETRIES, attempt).await, times.take())
}

#[tokio::test(start_paused = true)]
async fn only_what_may_pass_is_repeated_and_ever_later() {
    for (code, attempts) in [(400, 1), (401, 1), (404, 1), (501, 1), (408, 3), (429, 3), (503, 3)] {
        let breaker = Breaker::new(metrics().of("test"), Error::is_transient);
        let (result, times) = request(&breaker, &[status(code, None)]).await;
        assert_eq!((result, times.len()), (status(code, None), attempts), "{code}");
        if let [_, second, third] = times[..] {
            assert!((0.2..0.41).contains(&second), "{times:?}");
            assert!((0.8..1.61).contains(&(third - second)), "{times:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_is_left_alone_for_as_long_as_it_asks() {
    let breaker = Breaker::new(metrics().of("test"), Error::is_transient);
    assert_eq!(request(&breaker, &[status(429, Some(3)), Ok(())]).await, (Ok(()), vec![0.0, 3.0]));
    let long = status(503, Some(120));
    assert_eq!(request(&breaker, &[long.clone(), Ok(())]).await, (long, vec![0.0]));
    assert_eq!(request(&breaker, &[Ok(())]).await, (Err(Error::CircuitOpen), vec![]));
    let start = Instant::now();
    breaker.ready().await;
    assert_eq!(start.elapsed().as_secs(), 120);
    assert_eq!(request(&breaker, &[Ok(())]).await.0, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn five_failures_open_the_circuit_and_one_success_closes_it() {
    let series = metrics().of("test");
    let breaker = Breaker::new(series.clone(), Error::is_transient);
    let down = [Err(Error::Timeout(TIMEOUT))];
    assert_eq!((request(&breaker, &down).await.1.len(), series.circuit_open.get()), (3, 0));
    assert_eq!((request(&breaker, &down).await.1.len(), series.circuit_open.get()), (2, 1));
    assert_eq!(request(&breaker, &down).await, (Err(Error::CircuitOpen), vec![]));
    breaker.ready().await;
    assert_eq!((request(&breaker, &down).await.1.len(), series.circuit_open.get()), (1, 1));
    breaker.ready().await;
    assert_eq!((request(&breaker, &[Ok(())]).await.0, series.circuit_open.get()), (Ok(()), 0));
    assert_eq!((series.failures.get(), series.successes.get()), (6, 1));
}

#[test]
fn retry_after_is_seconds_or_a_date() {
    let read = |text| {
        let value = HeaderValue::from_static(text);
        retry::retry_after("/", &HeaderMap::from_iter([(header::RETRY_AFTER, value)]))
    };
    assert_eq!(read("7"), Some(Duration::from_secs(7)));
    assert_eq!(read("Sun, 06 Nov 1994 08:49:37 GMT"), Some(Duration::ZERO));
    assert!(read("Fri, 31 Dec 2100 23:59:59 GMT").unwrap() > Duration::from_secs(86_400));
    assert_eq!(read("1.5"), Some(Duration::from_millis(1500)));
    assert_eq!([read("soon"), read("-1"), read("NaN"), read("inf")], [None; 4]);
}

#[test]
fn discord_counts_in_milliseconds_where_its_url_has_no_new_version() {
    let (reset, via) = (("x-ratelimit-reset-after", "0.75"), ("via", "1.1 google"));
    for (path, asked, other, expected) in [
        ("/api/webhooks/1/x", "1500", reset, 1500),
        ("/api/webhooks/1/x/slack", "1500", via, 1500),
        ("/api/webhooks/1/x", "1", reset, 750),
        ("/api/webhooks/1/x", "60", ("server", "cloudflare"), 60_000),
        ("/api/v10/webhooks/1/x", "2", reset, 2000),
        ("/services/T/B/x", "30", via, 30_000),
    ] {
        let header = |(name, value): (&str, &str)| (name.parse().unwrap(), value.parse().unwrap());
        let headers = [("retry-after", asked), other].into_iter().map(header).collect();
        let pause = retry::retry_after(path, &headers);
        assert_eq!(pause, Some(Duration::from_millis(expected)), "{path} {asked}");
    }
}

#[test]
fn names_show_no_secret_and_differ() {
    let metrics = metrics();
    let name = |url| {
        let destination = Destination::new(url, None, &tls::Spec::default()).unwrap();
        Client::new(destination, &metrics).name().to_owned()
    };
    assert_eq!(name("https://me:secret@example.org/hook/secret?secret"), "https://example.org");
    assert_eq!(name("https://example.org/other"), "https://example.org#2");
}

#[test]
fn a_path_is_completed_once() {
    for (url, path) in [("http://a", "/v2"), ("http://a/am/", "/am/v2"), ("http://a/v2/", "/v2")] {
        let destination = Destination::new(url, None, &tls::Spec::default()).unwrap();
        assert_eq!(destination.ending_in("/v2").url.path(), path);
    }
    assert!(Destination::new("a:9093", None, &tls::Spec::default()).is_err());
}

#[tokio::test]
async fn credentials_are_read_for_every_request() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let echo = async |headers: HeaderMap| headers[header::AUTHORIZATION].as_bytes().to_vec();
    let server = axum::serve(listener, Router::new().route("/", post(echo)));
    let token = tempfile::NamedTempFile::new().unwrap();
    fs::write(&token, "one\n").unwrap();
    let auth = AuthSpec { bearer_file: Some(token.path().into()), ..AuthSpec::default() };
    let client = |url: String| {
        Client::new(Destination::new(&url, Some(&auth), &tls::Spec::default()).unwrap(), &metrics())
    };
    let sent = async |client: &Client| {
        client.send(Method::POST, HeaderMap::new(), Bytes::new()).await.unwrap().into_body()
    };
    let test = async {
        let by_file = client(format!("http://{address}"));
        assert_eq!(sent(&by_file).await, "Bearer one");
        fs::write(&token, "two\n").unwrap();
        assert_eq!(sent(&by_file).await, "Bearer two");
        assert_eq!(sent(&client(format!("http://a:b@{address}"))).await, "Basic YTpi");
    };
    tokio::select! {
        ended = server.into_future() => panic!("{ended:?}"),
        () = test => {}
    }
}

#[tokio::test]
async fn a_refusal_has_its_reason_and_connections_are_renewed() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/hook/T0P-SECRET", listener.local_addr().unwrap());
    let refuse = async |ConnectInfo(peer): ConnectInfo<SocketAddr>, uri: Uri| {
        (StatusCode::BAD_REQUEST, format!("no text\n in \u{1b}{uri} from {}", peer.port()))
    };
    let service =
        Router::new().fallback(refuse).into_make_service_with_connect_info::<SocketAddr>();
    let destination = Destination::new(&url, None, &tls::Spec::default()).unwrap();
    let client = Client::for_notifications(destination, &metrics());
    let refusal = async || client.post_json(Vec::new()).await.unwrap_err().to_string();
    let test = async {
        let first = refusal().await;
        let expected =
            r"the server answered 400 Bad Request: no text in \u001b/hook/[hidden] from ";
        assert!(first.starts_with(expected), "{first}");
        assert_eq!(refusal().await, first, "the same port");
        // In steps, so that the connection is never idle for long.
        for minute in 1..=5 {
            tokio::time::pause();
            tokio::time::advance(MAX_CONNECTION_AGE / 5).await;
            tokio::time::resume();
            assert_eq!(refusal().await == first, minute < 5, "the port after {minute} minutes");
        }
    };
    tokio::select! {
        ended = axum::serve(listener, service).into_future() => panic!("{ended:?}"),
        () = test => {}
    }
}

/// A client of a name that does not exist, behind a proxy.
fn behind(proxy: SocketAddr, scheme: &str, limit: Duration) -> Client {
    let config = serde_json::json!({ "proxy": { "url": format!("http://{proxy}") } });
    let outbound = Outbound::new(&serde_json::from_value(config).unwrap(), &Daemon::new()).unwrap();
    let url = format!("{scheme}://server.invalid/list");
    let destination = Destination::new(&url, None, &tls::Spec::default()).unwrap();
    Client::new(Destination { timeout: limit, ..destination }, &outbound)
}

#[tokio::test]
async fn what_a_proxy_answers_itself_names_it() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let answer = async |uri: Uri, headers: HeaderMap| {
        let code = uri.path().strip_prefix("/list/").map_or(403, |code| code.parse().unwrap());
        let seen = format!("{uri} {:?}", headers.get(header::CACHE_CONTROL));
        (StatusCode::from_u16(code).unwrap(), seen)
    };
    let client = behind(address, "http", TIMEOUT);
    let ask = |code: u16| client.exchange(exchange::Call::get(format!("/{code}"), TIMEOUT));
    let test = async {
        let seen = exchange::read_body(ask(200).await.unwrap()).await.unwrap().into_body();
        assert_eq!(seen, r#"http://server.invalid/list/200 Some("no-cache")"#);
        let refused = ask(407).await.unwrap_err();
        let expected = format!("cannot connect through the proxy {address}: it answered 407");
        assert!(
            !refused.is_sent && refused.error.to_string().starts_with(&expected),
            "{refused:?}"
        );
        assert!(ask(503).await.unwrap_err().is_sent, "no answer, so that another API is asked");
        let denied = client.send(Method::GET, HeaderMap::new(), Bytes::new()).await.unwrap_err();
        let expected = format!("the server answered 403 Forbidden: (through the proxy {address})");
        assert_eq!(denied.to_string(), expected);
    };
    tokio::select! {
        ended = axum::serve(listener, Router::new().fallback(answer)).into_future() => panic!("{ended:?}"),
        () = test => {}
    }
}

#[tokio::test(start_paused = true)]
async fn a_silent_proxy_is_named() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    for scheme in ["http", "https"] {
        let client = behind(address, scheme, Duration::from_secs(5));
        let error = client.send(Method::GET, HeaderMap::new(), Bytes::new()).await.unwrap_err();
        let text = error.to_string();
        assert!(text.contains(&format!("the proxy {address}")), "{text}");
        assert!(text.contains("no answer within") && error.is_outage(), "{text}");
    }
}

#[tokio::test]
async fn a_request_that_is_given_up_is_not_left_to_the_kernel() {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let destination = Destination::new(&url, None, &tls::Spec::default()).unwrap();
    for is_answered in [true, false] {
        let stream = dial::dial(&destination, Resolver::System, false).await.unwrap();
        let mut client = hyper_util::rt::TokioIo::new(stream);
        let mut server = listener.accept().await.unwrap().0;
        client.write_u8(1).await.unwrap();
        server.read_u8().await.unwrap();
        if is_answered {
            server.write_u8(2).await.unwrap();
            client.read_u8().await.unwrap();
        }
        tokio::time::pause();
        tokio::time::advance(TIMEOUT).await;
        tokio::time::resume();
        drop(client);
        let end = server.read(&mut [0]).await.map_err(|error| error.kind());
        assert_eq!(end, if is_answered { Ok(0) } else { Err(std::io::ErrorKind::ConnectionReset) });
    }
}

#[tokio::test(start_paused = true)]
async fn a_retry_waits_while_the_fence_is_closed() {
    let (start, attempts) = (Instant::now(), RefCell::new(Vec::new()));
    let fence = Fence::new(move || !(100..60_000).contains(&start.elapsed().as_millis()));
    let destination = Destination::new("http://chat", None, &tls::Spec::default()).unwrap();
    let client = Client::for_notifications(destination, &metrics()).behind(fence);
    let attempt = || async {
        attempts.borrow_mut().push(start.elapsed().as_secs());
        if attempts.borrow().len() == 1 { status(503, None) } else { Ok(()) }
    };
    assert_eq!((client.call(attempt).await, attempts.take()), (Ok(()), vec![0, 60]));
}

#[tokio::test(start_paused = true)]
async fn a_client_is_failing_until_it_succeeds_or_stops_trying() {
    let breaker = Breaker::new(metrics().of("test"), Error::is_outage);
    for (answer, seconds, expected) in [
        (status(404, None), 59, true),
        (status(400, None), 599, true),
        (Ok(()), 0, false),
        (status(404, None), 61, false),
        (status(429, Some(300)), 299, true),
    ] {
        breaker.record(answer.as_ref().err());
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        assert_eq!(breaker.is_failing(), expected, "{seconds} s after {answer:?}");
    }
}
