//! The request that waits for the end of a handshake, with a task and without.

use std::io::Read as _;

use tokio::io::AsyncReadExt as _;
use tokio_rustls::TlsAcceptor;

use super::*;
use crate::{Network, Prober as _, testing::PATIENCE};

const WELL: &[u8] = b"HTTP/1.1 200 OK\r\n\r\nwell";

/// A server that does this after each handshake.
async fn server<F: Future<Output = ()> + Send + 'static>(
    authority: &Authority,
    then: fn(tokio_rustls::server::TlsStream<TcpStream>) -> F,
) -> Server {
    let (certificate, key) = authority.issue(|_| ());
    let config = server_config().with_no_client_auth().with_single_cert(vec![certificate], key);
    let acceptor = TlsAcceptor::from(Arc::new(config.unwrap()));
    Server::start(move |stream| {
        let accepting = acceptor.accept(stream);
        async move { then(accepting.await.unwrap()).await }
    })
    .await
}

async fn verdicts(target: &Target) -> [String; 2] {
    [ask(target).await, Network::default().probe(target, PATIENCE).await]
        .map(|found| verdict(&found))
}

#[tokio::test]
async fn it_arrives_with_the_last_message_of_the_handshake() {
    let authority = Authority::new("ours");
    let server = server(&authority, |mut stream| async move {
        // Does not read from the socket.
        if stream.get_mut().1.reader().read(&mut [0; 512]).is_ok() {
            say_and_close(&mut stream, WELL).await;
        }
    })
    .await;
    let target = https(&authority.trust(&json!({})), server.endpoint());
    assert_eq!(verdicts(&target).await, ["success 200"; 2]);
}

#[tokio::test]
async fn one_that_is_larger_than_the_buffers_of_a_socket_is_sent_whole() {
    const SIZE: usize = 8 << 20;
    let authority = Authority::new("ours");
    let server = server(&authority, |mut stream| async move {
        let mut request = Vec::new();
        while !request.ends_with(b"x!") {
            assert_ne!(stream.read_buf(&mut request).await.unwrap(), 0);
        }
        assert!(request.len() > SIZE);
        say_and_close(&mut stream, WELL).await;
    })
    .await;
    let (tls, body) = (authority.trust(&json!({})), "x".repeat(SIZE) + "!");
    let spec = testing::spec(json!({ "tls": tls, "method": "POST", "body": body }));
    let target = target(&AnySpec::Http(spec), server.endpoint());
    assert_eq!(verdicts(&target).await, ["success 200"; 2]);
}

#[tokio::test]
async fn a_flood_of_records_with_next_to_nothing_in_them_is_cut_off() {
    let authority = Authority::new("ours");
    let server = server(&authority, |mut stream| async move {
        stream.write_all(WELL).await.unwrap();
        while stream.write_all(b"x").await.is_ok() {}
    })
    .await;
    let found = ask(&https(&authority.trust(&json!({})), server.endpoint())).await;
    check(&found, "failure tls_other 200", Some(EXPIRY), "more than 256 KiB of TLS messages");
}
