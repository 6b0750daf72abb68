//! Checks of a Unix socket.

use tokio::net::UnixListener;

use super::*;

#[tokio::test]
async fn the_socket_gets_the_request_and_the_address_is_only_named() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("s");
    let named = Server::answering("HTTP/1.1 500 x\r\n\r\n").await;
    let spec = json!({ "unix_socket": path, "follow_redirects": 1, "body_contains": "GET /next " });
    let target = http(spec, named.endpoint());
    let refused = async |cause: &str| {
        let seen = ask(&target).await;
        assert_eq!(verdict(&seen), "failure connection_refused");
        assert!(seen.detail.unwrap().ends_with(&format!("{}: {cause}", path.display())));
    };
    refused("it does not exist").await;
    let listener = UnixListener::bind(&path).unwrap();
    let serving = async {
        for head in [redirect(302, "/next"), "HTTP/1.1 200 OK\r\n\r\n".to_owned()] {
            let (mut stream, _) = listener.accept().await.unwrap();
            let request = read_request(&mut stream).await;
            assert!(request.contains(&format!("\r\nHost: {}\r\n", named.address)), "{request}");
            say_and_close(&mut stream, (head + &request).as_bytes()).await;
        }
    };
    let (seen, served) =
        tokio::join!(ask(&target), tokio::time::timeout(testing::PATIENCE, serving));
    assert_eq!((verdict(&seen).as_str(), served), ("success 200", Ok(())));
    // A child of another test may hold the listener for a moment.
    socket2::SockRef::from(&listener).shutdown(std::net::Shutdown::Both).unwrap();
    drop(listener);
    refused("nothing listens on it").await;
    assert_eq!(named.connections(), 0);
}
