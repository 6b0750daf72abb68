//! Sockets that are used again.

use std::os::fd::AsRawFd as _;

use super::*;
use crate::permits::Permits;

#[tokio::test]
async fn a_socket_is_used_again_if_that_is_wanted() {
    let (ended, mut ends) = tokio::sync::mpsc::channel(1);
    let server = Server::start(move |mut stream| {
        let ended = ended.clone();
        async move {
            let port = stream.peer_addr().unwrap().port();
            read_request(&mut stream).await;
            stream.write_all(OK).await.unwrap();
            let end = stream.read(&mut [0]).await.map_err(|error| error.kind());
            ended.send((port, end)).await.unwrap();
        }
    })
    .await;
    let mut poller =
        Network::default().reusing_sockets(ReuseSockets::Always).plain().unwrap().unwrap();
    let mut ports = std::collections::HashSet::new();
    let mut sockets = Vec::new();
    for asked in [json!({}), json!({}), json!({ "close": "fin" }), json!({})] {
        let target = http(asked, server.endpoint());
        assert!(poller.start(Named("again", target), PATIENCE).is_ok());
        let flight = poller.flights.iter().flatten().next().unwrap();
        sockets.push(flight.wire.socket().as_raw_fd());
        let (_, found) = landed(&mut poller).await.remove(0);
        assert_eq!(verdict(&found.unwrap()), "success 200");
        let (port, end) = ends.recv().await.unwrap();
        let is_new = ports.insert(port);
        assert!(is_new, "{port}");
        let is_fin = ports.len() == 3;
        assert_eq!(end, if is_fin { Ok(0) } else { Err(ErrorKind::ConnectionReset) });
    }
    assert_eq!((sockets[1], sockets[3]), (sockets[0], sockets[0]));
    assert_ne!(sockets[2], sockets[0]);
}

#[tokio::test]
async fn a_socket_that_is_used_again_gets_a_new_sequence_number() {
    if !renumber::is_allowed() {
        rollcall_testing::not_tested("needs CAP_NET_ADMIN");
        return;
    }
    let server = Server::answering(OK).await;
    let mut poller =
        Network::default().reusing_sockets(ReuseSockets::Auto).plain().unwrap().unwrap();
    let (mut sockets, mut numbers) = (Vec::new(), Vec::new());
    for _ in 0..10 {
        assert!(poller.start(Named("again", http(json!({}), server.endpoint())), PATIENCE).is_ok());
        let socket = poller.flights.iter().flatten().next().unwrap().wire.socket();
        sockets.push(socket.as_raw_fd());
        numbers.extend(renumber::number(socket));
        let (_, found) = landed(&mut poller).await.remove(0);
        assert_eq!(verdict(&found.unwrap()), "success 200");
    }
    assert!(sockets.iter().all(|socket| *socket == sockets[0]), "{sockets:?}");
    // It cannot be read before the first time.
    assert_eq!(numbers.len(), 9);
    // Linux would go on 65,540 numbers later.
    let follows = |pair: &[u32]| pair[1].wrapping_sub(pair[0]) < 1 << 24;
    assert!(!numbers.windows(2).all(follows), "{numbers:?}");
}

/// The handshake is never completed, so the listener has nothing to accept.
#[tokio::test]
async fn a_socket_that_is_used_again_still_acknowledges_late() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let endpoint =
        Endpoint::new("127.0.0.1".parse().unwrap(), listener.local_addr().unwrap().port());
    let mut poller =
        Network::default().reusing_sockets(ReuseSockets::Always).plain().unwrap().unwrap();
    for _ in 0..10 {
        assert!(poller.start(Named("again", tcp(endpoint.clone())), PATIENCE).is_ok());
        assert_eq!(verdict(&landed(&mut poller).await.remove(0).1.unwrap()), "success");
    }
    assert_eq!(poller.spares.len(), 1);
    // The kernel does acknowledge if this thread is held up for 200 ms.
    assert!(listener.incoming().map_while(Result::ok).count() < 5);
}

#[tokio::test]
async fn a_socket_serves_one_address_family() {
    let server = Server::answering(OK).await;
    let mut poller =
        Network::default().reusing_sockets(ReuseSockets::Always).plain().unwrap().unwrap();
    for _ in 0..2 {
        assert!(poller.start(Named("4", tcp(server.endpoint())), PATIENCE).is_ok());
        let (_, found) = landed(&mut poller).await.remove(0);
        assert_eq!(verdict(&found.unwrap()), "success");
        let six = Endpoint::new("::1".parse().unwrap(), closed_port().port());
        assert!(poller.start(Named("6", tcp(six)), PATIENCE).is_ok());
        let (_, found) = landed(&mut poller).await.remove(0);
        // Without IPv6 on this machine the fault is ours.
        assert_ne!(verdict(&found.unwrap()), "success");
    }
}

#[tokio::test]
async fn after_a_burst_no_more_sockets_stay_open_than_there_are_slots() {
    let server = Server::answering(OK).await;
    let mut network = Network::default().reusing_sockets(ReuseSockets::Always);
    network.spares = Permits::new(3);
    let mut poller = network.plain().unwrap().unwrap();
    for _ in 0..10 {
        assert!(poller.start(Named("burst", http(json!({}), server.endpoint())), PATIENCE).is_ok());
    }
    while !poller.is_empty() {
        landed(&mut poller).await;
    }
    assert_eq!(poller.spares.len(), 3);
}

/// A target that is probed every so many seconds.
struct Every(u64, Target);

impl Ticket for Every {
    fn target(&self) -> &Target {
        &self.1
    }

    fn interval(&self) -> Duration {
        Duration::from_secs(self.0)
    }
}

/// As without `CAP_NET_ADMIN`, with slots for so many sockets.
fn unprivileged(slots: usize) -> Poller<Every> {
    let mut network = Network::default();
    (network.heir, network.spares) = (Heir::SameTarget, Permits::new(slots));
    network.plain().unwrap().unwrap()
}

/// Probes a server. Returns the socket's cookie, which no other socket ever has.
async fn socket_for(poller: &mut Poller<Every>, server: &Server, interval: u64) -> u64 {
    assert!(poller.start(Every(interval, http(json!({}), server.endpoint())), PATIENCE).is_ok());
    let socket = poller.flights.iter().flatten().next().unwrap().wire.socket();
    let cookie = SockRef::from(socket).cookie().unwrap();
    assert_eq!(verdict(&landed(poller).await.remove(0).1.unwrap()), "success 200");
    cookie
}

#[tokio::test]
async fn without_new_sequence_numbers_a_socket_stays_with_its_target() {
    let mut servers = Vec::new();
    for _ in 0..3 {
        servers.push(Server::answering(OK).await);
    }
    let (mut poller, mut sockets) = (unprivileged(2), Vec::new());
    for which in [0, 1, 2, 0, 1, 2, 1, 0] {
        sockets.push(socket_for(&mut poller, &servers[which], 15).await);
    }
    let first_use = |socket| sockets.iter().position(|other| other == socket).unwrap();
    // The third finds no slot.
    assert_eq!(sockets.iter().map(first_use).collect::<Vec<_>>(), [0, 1, 2, 0, 1, 5, 1, 0]);
}

#[tokio::test]
async fn no_socket_waits_for_a_rare_probe() {
    let mut poller = unprivileged(1);
    socket_for(&mut poller, &Server::answering(OK).await, 16).await;
    assert_eq!(poller.spares.len(), 0);
}

#[tokio::test]
async fn a_reserved_socket_is_replaced_in_time() {
    let (mut poller, server) = (unprivileged(1), Server::answering(OK).await);
    let first = socket_for(&mut poller, &server, 1).await;
    for _ in 0..reserved::MOST_REUSES {
        assert_eq!(socket_for(&mut poller, &server, 1).await, first);
    }
    assert_ne!(socket_for(&mut poller, &server, 1).await, first);
}

#[tokio::test]
async fn sockets_that_are_in_the_way_or_abandoned_are_closed_and_free_their_rows() {
    let (mut poller, mut servers) = (unprivileged(3), Vec::new());
    for which in 0..3 {
        servers.push(Server::answering(OK).await);
        socket_for(&mut poller, &servers[which], 1).await;
    }
    for (most, left) in [(4, 3), (3, 3), (1, 1)] {
        poller.limit_spares(most);
        poller.sweep_spares();
        assert_eq!((poller.spares.len(), poller.len()), (left, 0));
    }
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(31)).await;
    poller.sweep_spares();
    assert_eq!((poller.spares.len(), poller.len()), (0, 0));
}
