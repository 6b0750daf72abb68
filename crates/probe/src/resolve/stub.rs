//! A stub resolver: asks one DNS server for the addresses of a name (RFC 1035), for checks that
//! specify their own resolver.
//!
//! It is small because it leaves all work to the server: no cache, no search domains, no walk from
//! the root. Each query has its own socket, on a port chosen by the kernel, and its own ID;
//! responses to anything else are ignored, so that nobody can forge a response without seeing the
//! query. A response that does not fit into a datagram is requested again over TCP, and a server
//! that does not understand EDNS is asked again without. Aliases (CNAME) are followed within the
//! response, because the server must already have done so (RFC 1034, 5.3.1). A referral to other
//! servers says nothing about the name.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    pin::pin,
    time::Duration,
};

use futures_util::future::{self, Either};
use hickory_proto::{
    op::{Edns, Header, Message, MessageType, Query, ResponseCode},
    rr::{Name, RData, RecordType},
    serialize::binary::{BinDecodable as _, BinDecoder},
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpStream, UdpSocket},
    time::{Instant, timeout_at},
};

use super::names::{Extent, Found, Miss};
use crate::{
    dial::{Family, alternate},
    fault,
};

/// How long to wait for a response before the first retransmission; doubles each time.
const PATIENCE: Duration = Duration::from_millis(400);

/// How many times a query is sent; the last time after 2.8 s.
const TRIES: u32 = 4;

/// The largest datagram that is unlikely to be fragmented on its way (DNS flag day 2020).
const MAX_DATAGRAM: u16 = 1232;

/// Maximum number of aliases to follow; more than any name has on purpose.
const MAX_ALIASES: usize = 16;

/// How long to wait for the other family once one has answered. RFC 8305 recommends 50 ms, for
/// people who wait; here, a family that comes late would not be probed.
const OTHER_FAMILY: Duration = Duration::from_millis(250);

/// The addresses of a name, according to the server at `at`. IPv6 and IPv4 alternate, IPv6 first
/// (RFC 8305, 4). Takes a few seconds if the server is silent.
pub(super) async fn ask(
    at: SocketAddr,
    name: &str,
    family: Family,
    extent: Extent,
) -> Result<Found, Miss> {
    let fqdn = Name::from_ascii(format!("{}.", name.trim_end_matches('.')))
        .map_err(|error| Miss::Absent(format!("`{name}` is not a DNS name: {error}")))?;
    let ask = async |kind| {
        let query = Query::query(fqdn.clone(), kind);
        let answer = exchange(at, query.clone()).await.map_err(|error| {
            let text = format!("cannot resolve `{name}`: the resolver {at}: {error}");
            if fault::is_shortage(&error) { Miss::Ours(text) } else { Miss::Unknown(text) }
        })?;
        addresses(&query, &answer).map_err(|error| error.at(name, at))
    };
    match (family, extent) {
        (Family::Ipv4, _) => ask(RecordType::A).await.map(whole),
        (Family::Ipv6, _) => ask(RecordType::AAAA).await.map(whole),
        (Family::Any | Family::PreferIpv4 | Family::PreferIpv6, Extent::Some) => {
            either(ask(RecordType::AAAA), ask(RecordType::A)).await
        }
        (Family::Any | Family::PreferIpv4 | Family::PreferIpv6, Extent::All) => {
            both(ask(RecordType::AAAA), ask(RecordType::A)).await
        }
    }
}

/// What is wrong with a response.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Wrong {
    /// The name does not exist or has no address of this kind; holds the explanation.
    Absent(&'static str),
    /// The server could not answer.
    Code(ResponseCode),
    /// The server leaves it to us to ask others.
    Referral,
}

impl Wrong {
    fn at(&self, name: &str, at: SocketAddr) -> Miss {
        match self {
            Self::Absent(why) => {
                Miss::Absent(format!("`{name}` {why}, according to the resolver {at}"))
            }
            Self::Referral => Miss::Ours(format!(
                "cannot resolve `{name}`: the resolver {at} refers to other servers; use one that \
                 offers recursion"
            )),
            Self::Code(code) => {
                let text = u16::from(*code);
                Miss::Unknown(format!(
                    "cannot resolve `{name}`: the resolver {at} returned {code} ({text})"
                ))
            }
        }
    }
}

fn whole(ips: Vec<IpAddr>) -> Found {
    Found { ips, is_whole: true }
}

/// Combines two lookups, one of which suffices: once one has succeeded, the other gets little time.
async fn either(
    v6: impl Future<Output = Result<Vec<IpAddr>, Miss>>,
    v4: impl Future<Output = Result<Vec<IpAddr>, Miss>>,
) -> Result<Found, Miss> {
    let late = || Err(Miss::Unknown(String::new()));
    let until = || Instant::now() + OTHER_FAMILY;
    let (v6, v4) = match future::select(pin!(v6), pin!(v4)).await {
        Either::Left((Ok(v6), v4)) => {
            (Ok(v6), timeout_at(until(), v4).await.unwrap_or_else(|_| late()))
        }
        Either::Left((v6, v4)) => (v6, v4.await),
        Either::Right((Ok(v4), v6)) => {
            (timeout_at(until(), v6).await.unwrap_or_else(|_| late()), Ok(v4))
        }
        Either::Right((v4, v6)) => (v6.await, v4),
    };
    match (v6, v4) {
        (Ok(ips), Err(Miss::Unknown(_) | Miss::Ours(_)))
        | (Err(Miss::Unknown(_) | Miss::Ours(_)), Ok(ips)) => Ok(Found { ips, is_whole: false }),
        (v6, v4) => together(v6, v4),
    }
}

/// Combines two lookups that must both be answered.
async fn both(
    v6: impl Future<Output = Result<Vec<IpAddr>, Miss>>,
    v4: impl Future<Output = Result<Vec<IpAddr>, Miss>>,
) -> Result<Found, Miss> {
    let (v6, v4) = future::join(v6, v4).await;
    together(v6, v4)
}

fn together(v6: Result<Vec<IpAddr>, Miss>, v4: Result<Vec<IpAddr>, Miss>) -> Result<Found, Miss> {
    match (v6, v4) {
        (Ok(v6), Ok(v4)) => Ok(whole(alternate(v6, v4))),
        (Err(Miss::Ours(text)), _) | (_, Err(Miss::Ours(text))) => Err(Miss::Ours(text)),
        // The family that could not be resolved may be the only one that the name has.
        (Err(Miss::Unknown(text)), _) | (_, Err(Miss::Unknown(text))) => Err(Miss::Unknown(text)),
        (Ok(ips), Err(Miss::Absent(_))) | (Err(Miss::Absent(_)), Ok(ips)) => Ok(whole(ips)),
        (Err(Miss::Absent(_)), Err(Miss::Absent(text))) => Err(Miss::Absent(text)),
    }
}

/// Sends a query and returns the response; without EDNS if the server does not understand that
/// (RFC 6891, 7).
async fn exchange(at: SocketAddr, query: Query) -> io::Result<Message> {
    let question = || {
        let mut question = Message::query();
        question.metadata.recursion_desired = true;
        question.add_query(query.clone());
        question
    };
    let (mut extended, mut edns) = (question(), Edns::new());
    edns.set_max_payload(MAX_DATAGRAM);
    extended.set_edns(edns);
    let answer = send(at, &extended).await?;
    if is_not_understood(answer.metadata.response_code) && answer.edns.is_none() {
        return send(at, &question()).await;
    }
    Ok(answer)
}

fn is_not_understood(code: ResponseCode) -> bool {
    [ResponseCode::FormErr, ResponseCode::NotImp].contains(&code)
}

/// Sends a message over UDP, then over TCP if the response was truncated.
async fn send(at: SocketAddr, question: &Message) -> io::Result<Message> {
    let bytes = question.to_vec().map_err(io::Error::other)?;
    let answer = by_udp(at, question, &bytes).await?;
    if answer.metadata.truncation { by_tcp(at, question, &bytes).await } else { Ok(answer) }
}

async fn by_udp(at: SocketAddr, question: &Message, bytes: &[u8]) -> io::Result<Message> {
    let any = match at {
        SocketAddr::V4(_) => SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)),
        SocketAddr::V6(_) => SocketAddr::from((Ipv6Addr::UNSPECIFIED, 0)),
    };
    let socket = UdpSocket::bind(any).await?;
    socket.connect(at).await?;
    let mut buffer = vec![0; usize::from(MAX_DATAGRAM)];
    for attempt in 0..TRIES {
        socket.send(bytes).await?;
        let until = Instant::now() + PATIENCE * 2_u32.pow(attempt);
        while let Ok(read) = timeout_at(until, socket.recv(&mut buffer)).await {
            if let Some(answer) = answer_to(question, &buffer[..read?]) {
                return Ok(answer);
            }
        }
    }
    Err(io::Error::new(io::ErrorKind::TimedOut, "no response"))
}

async fn by_tcp(at: SocketAddr, question: &Message, bytes: &[u8]) -> io::Result<Message> {
    let until = Instant::now() + PATIENCE * 2_u32.pow(TRIES);
    let exchange = async {
        let mut stream = TcpStream::connect(at).await?;
        let length = u16::try_from(bytes.len()).map_err(io::Error::other)?;
        stream.write_all(&[&length.to_be_bytes(), bytes].concat()).await?;
        let mut length = [0; 2];
        stream.read_exact(&mut length).await?;
        let mut answer = vec![0; u16::from_be_bytes(length).into()];
        stream.read_exact(&mut answer).await?;
        answer_to(question, &answer).filter(|answer| !answer.metadata.truncation).ok_or_else(|| {
            io::Error::new(io::ErrorKind::InvalidData, "not a complete DNS response")
        })
    };
    timeout_at(until, exchange).await.unwrap_or_else(|elapsed| Err(elapsed.into()))
}

/// The message, if it is a response to this query. If its records cannot be read, because the server
/// or our buffer cut it off anywhere (RFC 2181, 9), it has none and is marked as truncated.
fn answer_to(question: &Message, bytes: &[u8]) -> Option<Message> {
    let mut decoder = BinDecoder::new(bytes);
    let Header { metadata, counts } = Header::read(&mut decoder).ok()?;
    let is_about_it = match counts.queries {
        // A server cannot repeat what it has not understood, or has no room for.
        0 => metadata.truncation || is_not_understood(metadata.response_code),
        1 => question.queries == [Query::read(&mut decoder).ok()?],
        _ => false,
    };
    let answers = is_about_it
        && metadata.id == question.metadata.id
        && metadata.message_type == MessageType::Response
        && metadata.op_code == question.metadata.op_code;
    if !answers {
        return None;
    }
    // The library reserves room for as many records as the header claims.
    let records = [counts.answers, counts.authorities, counts.additionals].map(usize::from);
    let may_be_whole = records.iter().sum::<usize>() <= bytes.len();
    may_be_whole.then(|| Message::from_vec(bytes).ok()).flatten().or_else(|| {
        let mut cut = Message::response(metadata.id, metadata.op_code);
        cut.metadata.truncation = true;
        Some(cut)
    })
}

/// Whether a response without an address leaves open that there is one (RFC 2308, 2.2.1).
fn is_referral(answer: &Message, is_alias: bool) -> bool {
    let has = |kind| answer.authorities.iter().any(|record| record.record_type() == kind);
    // The flag is about the first name only (RFC 1035, 4.1.1).
    let knows = has(RecordType::SOA) || (answer.metadata.authoritative && !is_alias);
    !knows && (has(RecordType::NS) || !answer.metadata.recursion_available)
}

/// The addresses in a response, of the queried name or of the name that it is an alias for.
fn addresses(query: &Query, answer: &Message) -> Result<Vec<IpAddr>, Wrong> {
    let code = answer.metadata.response_code;
    if code == ResponseCode::NXDomain {
        return Err(Wrong::Absent("does not exist"));
    }
    if code != ResponseCode::NoError {
        return Err(Wrong::Code(code));
    }
    let mut name = query.name();
    for aliases in 0..=MAX_ALIASES {
        let of_name = || answer.answers.iter().filter(|record| record.name == *name);
        let found: Vec<_> = of_name()
            .filter(|record| record.record_type() == query.query_type())
            .filter_map(|record| record.data.ip_addr())
            .collect();
        if !found.is_empty() {
            return Ok(found);
        }
        let alias = of_name().find_map(|record| {
            if let RData::CNAME(alias) = &record.data { Some(&alias.0) } else { None }
        });
        match alias {
            Some(alias) => name = alias,
            None if is_referral(answer, aliases > 0) => return Err(Wrong::Referral),
            None => return Err(Wrong::Absent("has no address")),
        }
    }
    Err(Wrong::Absent("is an alias without a target"))
}

/// Reads a response to a query with the ID 0 for the IPv4 addresses of `shop.example`.
#[cfg(any(test, fuzzing))]
pub(crate) fn read_response(bytes: &[u8]) {
    let query = Query::query(Name::from_ascii("shop.example.").expect("a name"), RecordType::A);
    let mut question = Message::query();
    question.metadata.id = 0;
    question.add_query(query.clone());
    drop(answer_to(&question, bytes).map(|answer| addresses(&query, &answer)));
}
