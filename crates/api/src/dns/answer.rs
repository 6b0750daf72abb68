//! Answers DNS queries: bytes in, bytes out.

use hickory_proto::{
    op::{Edns, Message, Metadata, Query, ResponseCode},
    rr::{DNSClass, RecordType},
};

use rollcall_model::closed_set;

use super::{
    Directory, Zone, alias,
    name::{self, Scope},
    records::Question,
    reply::{Addressee, Reply, SizeLimit},
};

/// Size of a message's header, in bytes.
const HEADER: usize = 12;

/// Maximum size of a UDP response in bytes, whatever the client says it can receive. Larger ones
/// are only useful for amplification attacks.
pub(super) const MAX_UDP: u16 = 4096;

/// Maximum size of a UDP response in bytes if the client does not announce one.
const PLAIN_UDP: usize = 512;

closed_set! {
    /// How a query arrived.
    pub Transport {
        /// Over UDP.
        Udp = "udp",
        /// Over TCP.
        Tcp = "tcp",
    }
}

/// A query and its circumstances.
#[derive(Debug, Clone, Copy)]
pub struct Incoming<'a> {
    /// Its bytes.
    pub query: &'a [u8],
    /// How it arrived.
    pub transport: Transport,
    /// A random number that determines the order of instances.
    pub seed: u64,
    /// The wall clock, in seconds.
    pub now: u32,
}

/// A response to send.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answered {
    /// Its bytes.
    pub message: Vec<u8>,
    /// The queried type, such as `A`, or `other`.
    pub query_type: &'static str,
    /// The response code, such as `NOERROR`.
    pub code: &'static str,
}

/// The query types that metrics distinguish.
const QUERY_TYPES: &[&str] = &["A", "AAAA", "SRV", "TXT", "ANY", "SOA", "NS", "PTR", "other"];

/// The names of response codes.
const CODES: &[(ResponseCode, &str)] = &[
    (ResponseCode::NoError, "NOERROR"),
    (ResponseCode::FormErr, "FORMERR"),
    (ResponseCode::ServFail, "SERVFAIL"),
    (ResponseCode::NXDomain, "NXDOMAIN"),
    (ResponseCode::NotImp, "NOTIMP"),
    (ResponseCode::Refused, "REFUSED"),
    (ResponseCode::BADVERS, "BADVERS"),
];

/// Answers a query. Returns `None` for messages that cannot or must not be answered: those too
/// short to be a query, and responses.
pub fn answer(zone: &Zone, directory: &dyn Directory, asking: Incoming<'_>) -> Option<Answered> {
    let header: &[u8; HEADER] = asking.query.first_chunk()?;
    let [_, _, flags, _, questions @ ..] = header;
    let is_answer = flags & 0x80 != 0;
    // Two servers that answered responses could keep each other busy for ever.
    if is_answer {
        return None;
    }
    // These bits are the opcode, and zero is a standard query.
    if flags & 0x78 != 0 {
        return Some(refuse(header, ResponseCode::NotImp));
    }
    // Checked before parsing, since the parser allocates room for as many questions as are
    // announced.
    if questions[..2] != [0, 1] {
        return Some(refuse(header, ResponseCode::FormErr));
    }
    let Ok(message) = Message::from_vec(asking.query) else {
        return Some(refuse(header, ResponseCode::FormErr));
    };
    let [query] = message.queries.as_slice() else {
        return Some(refuse(header, ResponseCode::FormErr));
    };
    let reply = reply(zone, directory, &message, query, asking);
    let room = room(zone, &message, asking.transport);
    let metadata = Metadata::response_from_request(&message.metadata);
    let to = Addressee { metadata, query, edns: message.edns.as_ref().map(echo) };
    match reply.fit(&to, room) {
        Some(message) => {
            let query_type = type_word(query.query_type());
            Some(Answered { message, query_type, code: code_word(reply.code) })
        }
        None => Some(refuse(header, ResponseCode::ServFail)),
    }
}

/// A response with only a header and a code.
fn refuse(header: &[u8; HEADER], code: ResponseCode) -> Answered {
    let mut message = vec![0; HEADER];
    message[..2].copy_from_slice(&header[..2]);
    // Mark it as a response, and keep the opcode and the "recursion desired" bit.
    message[2] = 0x80 | header[2] & 0x79;
    message[3] = code.low();
    Answered { message, query_type: "other", code: code_word(code) }
}

fn reply(
    zone: &Zone,
    directory: &dyn Directory,
    message: &Message,
    query: &Query,
    asking: Incoming<'_>,
) -> Reply {
    if message.edns.as_ref().is_some_and(|edns| edns.version() != 0) {
        return Reply::code(ResponseCode::BADVERS);
    }
    if matches!(query.query_type(), RecordType::AXFR | RecordType::IXFR) {
        return Reply::code(ResponseCode::NotImp);
    }
    if !matches!(query.query_class(), DNSClass::IN | DNSClass::ANY) {
        return Reply::code(ResponseCode::Refused);
    }
    let question = |domain| Question {
        zone,
        directory,
        name: query.name(),
        kind: query.query_type(),
        domain,
        serial: asking.now,
    };
    match name::place(zone, query.name()) {
        Scope::Zone(..) | Scope::Reverse(..) if !directory.is_ready() => {
            Reply::code(ResponseCode::ServFail)
        }
        Scope::Zone(domain, asked) => {
            alias::answer(&question(domain), asked, &|instances| shuffle(instances, asking.seed))
        }
        Scope::Reverse(above, Some(address)) => question(zone.domain()).reverse(&above, address),
        Scope::Reverse(above, None) => {
            Reply::none(ResponseCode::NoError, question(zone.domain()).soa(&above))
        }
        Scope::Elsewhere => Reply::code(ResponseCode::Refused),
    }
}

/// How much the client can receive.
fn room(zone: &Zone, message: &Message, transport: Transport) -> SizeLimit {
    let (bytes, answers) = match (transport, &message.edns) {
        (Transport::Tcp, _) => (usize::from(u16::MAX), usize::MAX),
        (Transport::Udp, Some(edns)) => {
            (usize::from(edns.max_payload().min(MAX_UDP)).max(PLAIN_UDP), usize::MAX)
        }
        (Transport::Udp, None) => match zone.config().udp_answer_limit {
            0 => (PLAIN_UDP, usize::MAX),
            limit => (PLAIN_UDP, limit.into()),
        },
    };
    let marks_truncation = transport == Transport::Tcp || zone.config().enable_truncate;
    SizeLimit { bytes, answers, marks_truncation }
}

/// Our EDNS record, for a client that sent one.
fn echo(theirs: &Edns) -> Edns {
    let mut ours = Edns::new();
    ours.set_max_payload(MAX_UDP).set_dnssec_ok(theirs.flags().dnssec_ok);
    ours
}

/// Shuffles items. The order depends only on the seed, and all orders are equally likely.
fn shuffle<T>(items: &mut [T], mut seed: u64) {
    for end in (1..items.len()).rev() {
        seed = next(seed);
        let choices = u64::try_from(end + 1).unwrap_or(u64::MAX);
        let at = usize::try_from(mix(seed) % choices).unwrap_or(0);
        items.swap(at, end);
    }
}

/// The seed that follows this one.
pub(super) const fn next(seed: u64) -> u64 {
    seed.wrapping_add(0x9e37_79b9_7f4a_7c15)
}

/// The output function of `SplitMix64` (Steele, Lea and Flood, 2014).
pub(super) const fn mix(seed: u64) -> u64 {
    let z = (seed ^ (seed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

fn type_word(kind: RecordType) -> &'static str {
    let word = <&str>::from(kind);
    QUERY_TYPES.iter().find(|known| **known == word).unwrap_or(&"other")
}

fn code_word(code: ResponseCode) -> &'static str {
    CODES.iter().find(|(known, _)| *known == code).map_or("SERVFAIL", |(_, word)| word)
}
