//! Connections between two probes.

use futures_util::FutureExt as _;
use tokio::{io::AsyncReadExt as _, net::TcpStream, sync::mpsc, time::timeout};

use super::*;
use crate::{
    Holding,
    http2::{self, ACK, GOAWAY, PING},
};

/// Settings, and on stream 1 `:status: 200`, a message that says `SERVING`, `grpc-status: 0`.
const SERVING: &[u8] = b"\0\0\0\x04\0\0\0\0\0\
    \0\0\x01\x01\x04\0\0\0\x01\x88\
    \0\0\x07\0\0\0\0\0\x01\0\0\0\0\x02\x08\x01\
    \0\0\x0f\x01\x05\0\0\0\x01\0\x0bgrpc-status\x010";

fn frame(kind: u8, flags: u8, payload: &[u8]) -> Vec<u8> {
    let mut frame = Vec::new();
    http2::write(&mut frame, kind, flags, 0, payload);
    frame
}

/// A target after one probe, and the server's end of the connection that it keeps.
async fn probed() -> (Target, TcpStream) {
    let (sender, mut streams) = mpsc::channel(1);
    let server = Server::start(move |mut stream| {
        let sender = sender.clone();
        async move {
            stream.read_u8().await.unwrap();
            stream.write_all(SERVING).await.unwrap();
            sender.send(stream).await.unwrap();
        }
    })
    .await;
    let target = grpc(json!({ "keep_alive": true }), server.endpoint());
    assert_eq!(verdict(&ask(&target).await), "success SERVING");
    (target, streams.recv().await.unwrap())
}

#[tokio::test]
async fn pings_are_acknowledged_although_nobody_holds_the_connection() {
    let (_target, mut stream) = probed().await;
    for opaque in [b"the 1st.", b"the 2nd."] {
        stream.write_all(&frame(PING, 0, opaque)).await.unwrap();
        let mut heard = Vec::new();
        while !heard.ends_with(&frame(PING, ACK, opaque)) {
            assert!(timeout(PATIENCE, stream.read_buf(&mut heard)).await.unwrap().unwrap() > 0);
        }
    }
}

#[tokio::test]
async fn goaway_closes_the_connection_although_nobody_holds_it() {
    let (target, mut stream) = probed().await;
    stream.write_all(&frame(GOAWAY, 0, b"\x7f\xff\xff\xff\0\0\0\0")).await.unwrap();
    timeout(PATIENCE, hold(&mut stream)).await.expect("the client closes");
    assert_eq!(target.holding(), None);
}

#[tokio::test]
async fn a_flood_of_pings_closes_the_connection() {
    let (_target, mut stream) = probed().await;
    let flood = async {
        while stream.write_all(&frame(PING, 0, b"and more")).await.is_ok() {
            tokio::task::yield_now().await;
        }
    };
    timeout(PATIENCE, flood).await.expect("the client closes");
}

#[tokio::test]
async fn the_connection_ends_with_its_target() {
    let (target, mut stream) = probed().await;
    drop(target);
    timeout(PATIENCE, hold(&mut stream)).await.expect("the client closes");
}

#[tokio::test]
async fn the_kept_connection_is_the_tripwire_also_after_further_probes() {
    let Running { server, fake, cut } = start().await;
    let (network, target) =
        (Network::default(), grpc(json!({ "keep_alive": true }), server.endpoint()));
    assert_eq!(target.holding(), None);
    assert_eq!(verdict(&ask(&target).await), "success SERVING");
    assert_eq!(target.holding(), Some(Holding::Shared));
    let mut held = Box::pin(network.hold_on_trial(&target, PATIENCE, PATIENCE));
    for _ in 0..2 {
        assert_eq!((&mut held).now_or_never(), None);
        assert_eq!(verdict(&ask(&target).await), "success SERVING");
    }
    cut.send_replace(());
    let held = held.await;
    assert!(matches!(held, crate::Held::Cut(_)), "{held:?}");
    assert_eq!((server.connections(), fake.calls.load(Ordering::Relaxed)), (1, 3));
}

#[tokio::test]
async fn a_check_that_keeps_no_connection_holds_one_that_has_made_a_call() {
    let Running { server, fake, cut: _cut } = start().await;
    let target = grpc(json!({}), server.endpoint());
    let network = Network::default();
    let called = async {
        while fake.calls.load(Ordering::Relaxed) == 0 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        tokio::time::sleep(SHORT).await;
    };
    tokio::select! {
        held = network.hold(&target, PATIENCE, PATIENCE) => panic!("{held:?}"),
        () = called => assert_eq!(server.connections(), 1),
    }
}
