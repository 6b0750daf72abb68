//! The DNS probe: sends one query to the probed server; succeeds if the code, flags and records of
//! the response are as expected.
//!
//! The query is sent once over UDP, and again over TCP if the response was truncated (RFC 1035,
//! 4.2; RFC 7766, 5), or over TCP only if so configured. It carries no EDNS, which not every server
//! accepts, so responses over UDP have at most 512 bytes.
//!
//! A response counts only if it comes from the address that was queried and repeats the query's
//! random ID and its question. Datagrams with another ID are ignored, because anybody can send
//! them; any other violation of the protocol is `protocol`. An unexpected code is `status`, a
//! missing flag is `header`, and unexpected records are `body`. The record counts in a response are
//! checked against its length before memory is allocated for them.

mod verdict;

#[cfg(test)]
mod tests;

use std::net::SocketAddr;

use ::url::Url;
use hickory_proto::{
    op::{Message, MessageType, OpCode, Query, ResponseCode},
    rr::{Name, RecordType},
};
use serde::{Deserialize, de::IntoDeserializer};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};

use rollcall_model::{Phase, Reason};

pub(super) use self::verdict::quoted;
use super::{
    PrepareError,
    endpoint::{Endpoint, Host},
    fault::Fault,
    pattern::Pattern,
    resolve::{self, Acknowledge, Close},
    tls,
    trace::Trace,
    udp,
    url::{self, UrlError},
};

pub(super) const TRAITS: super::Traits = super::Traits {
    transport: super::Transport::Datagrams,
    phases: &[
        (Phase::Resolve, "resolve"),
        (Phase::Connect, "connect"),
        (Phase::Exchange, "exchange"),
    ],
    label: "DNS",
    success: |url| format!("DNS query {url}: success"),
};

/// The default port in a URL (RFC 1035, 4.2).
const PORT: u16 = 53;

/// Size of a message's header, in bytes.
const HEADER: usize = 12;

/// Buffer size for a response over UDP; without EDNS at most 512 bytes are allowed.
const ROOM: usize = 4096;

/// Maximum number of datagrams to ignore while waiting for the response.
const MAX_STRAYS: usize = 64;

/// Minimum size of a record: a name of one byte, type, class, time to live and length.
const SMALLEST_RECORD: usize = 11;

/// Minimum size of a question: a name of one byte, type and class.
const SMALLEST_QUESTION: usize = 5;

/// The flag that marks a response (QR), in the header's third byte.
const ANSWER: u8 = 0x80;

/// The flag that marks a truncated response (TC), in the same byte.
const TRUNCATED: u8 = 0x02;

/// A DNS check: sends one query to the instance, which is a DNS server.
#[derive(Debug, Clone, PartialEq, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "DnsQuery")]
pub struct Spec {
    /// The name to query, always taken as fully qualified: `example.org`, or `.` for the root.
    /// Required.
    pub name: QueryName,
    /// The type of the records to query. Default: `A`.
    #[serde(default, rename = "type")]
    pub kind: QueryType,
    /// `udp` sends the query over UDP, and again over TCP if the response was truncated; `tcp` uses
    /// TCP only. Default: `udp`.
    #[serde(default)]
    pub transport: Transport,
    /// Whether the server may ask other servers if it does not know the answer itself (flag RD).
    /// Default: true.
    #[serde(default = "yes")]
    pub recursion_desired: bool,
    /// The response codes that count as success. Default: `[NOERROR]`.
    #[serde(default = "no_error")]
    pub expected_rcodes: Vec<Rcode>,
    /// Minimum number of records of the queried type; aliases (CNAME) that lead to them do not
    /// count. Default: 1 in a response with NOERROR, 0 in any other.
    #[serde(default)]
    pub min_answers: Option<u16>,
    /// The exact records of the queried type that the response must contain, in any order. They are
    /// written as in a zone file, `10.0.0.1` or `10 mail.example.org`, and compared without regard
    /// to case. The strings of a TXT record are either quoted and separated by spaces, as in
    /// `"v=spf1 -all"`, or unquoted and joined, as in `v=spf1 -all`. Default: not checked.
    #[serde(default)]
    pub expected_answers: Vec<String>,
    /// Regular expression that must match somewhere in at least one record of the queried type,
    /// written as in a zone file. TXT records are also matched unquoted and joined. Default: none.
    #[serde(default)]
    pub answer_matches: Option<Pattern>,
    /// Whether the server must be authoritative for the name (flag AA), rather than answer from its
    /// cache. Default: false.
    #[serde(default)]
    pub require_authoritative: bool,
    /// Whether the server must report that it verified the records with DNSSEC (flag AD). Default:
    /// false.
    #[serde(default)]
    pub require_authentic: bool,
}

/// A name to query.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, schemars::JsonSchema)]
#[serde(try_from = "String")]
#[schemars(with = "String", inline)]
pub struct QueryName(pub(super) Name);

/// The text is not a [`QueryName`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a domain name; use for example example.org, or `.` for the root")]
pub struct QueryNameError(String);

/// A record type.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "UPPERCASE")]
#[schemars(inline)]
pub enum QueryType {
    /// IPv4 addresses.
    #[default]
    A,
    /// IPv6 addresses.
    Aaaa,
    /// Whatever the server chooses to return (RFC 8482).
    Any,
    /// Who may issue certificates.
    Caa,
    /// An alias.
    Cname,
    /// How to reach a web server.
    Https,
    /// Mail servers.
    Mx,
    /// Rewrite rules.
    Naptr,
    /// Name servers.
    Ns,
    /// The name that belongs to an address.
    Ptr,
    /// Administrative data of a zone.
    Soa,
    /// Hosts and ports of a service.
    Srv,
    /// How to reach a service.
    Svcb,
    /// Text.
    Txt,
}

/// How to send the query.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub enum Transport {
    /// Over UDP, and over TCP if the response was truncated.
    #[default]
    Udp,
    /// Over TCP.
    Tcp,
}

/// A response code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "UPPERCASE")]
#[schemars(inline)]
pub enum Rcode {
    /// No error, though there may be no records.
    NoError,
    /// The server cannot parse the query.
    FormErr,
    /// The server failed.
    ServFail,
    /// The name does not exist.
    NxDomain,
    /// The server does not support this kind of query.
    NotImp,
    /// The server refuses to answer.
    Refused,
    /// The server is not authoritative.
    NotAuth,
}

/// A prepared DNS check.
#[derive(Debug, PartialEq)]
pub(super) struct Probe {
    spec: Spec,
}

fn yes() -> bool {
    true
}

fn no_error() -> Vec<Rcode> {
    vec![Rcode::NoError]
}

impl QueryType {
    const fn record_type(self) -> RecordType {
        match self {
            Self::A => RecordType::A,
            Self::Aaaa => RecordType::AAAA,
            Self::Any => RecordType::ANY,
            Self::Caa => RecordType::CAA,
            Self::Cname => RecordType::CNAME,
            Self::Https => RecordType::HTTPS,
            Self::Mx => RecordType::MX,
            Self::Naptr => RecordType::NAPTR,
            Self::Ns => RecordType::NS,
            Self::Ptr => RecordType::PTR,
            Self::Soa => RecordType::SOA,
            Self::Srv => RecordType::SRV,
            Self::Svcb => RecordType::SVCB,
            Self::Txt => RecordType::TXT,
        }
    }
}

impl TryFrom<String> for QueryName {
    type Error = QueryNameError;

    fn try_from(text: String) -> Result<Self, QueryNameError> {
        // ASCII only: internationalised names are given in their encoded form (`xn--...`).
        let name = Some(&text).filter(|text| !text.is_empty()).map(Name::from_ascii);
        let Some(Ok(mut name)) = name else {
            return Err(QueryNameError(text.chars().take(64).collect()));
        };
        name.set_fqdn(true);
        Ok(Self(name))
    }
}

impl Spec {
    /// Queries the IPv4 addresses of a name.
    pub(super) fn of_name(name: QueryName) -> Self {
        Self {
            name,
            kind: QueryType::default(),
            transport: Transport::default(),
            recursion_desired: true,
            expected_rcodes: no_error(),
            min_answers: None,
            expected_answers: Vec::new(),
            answer_matches: None,
            require_authoritative: false,
            require_authentic: false,
        }
    }

    /// The check described by `dns://server/name?type=A&transport=tcp`.
    pub(super) fn of_url(url: &Url) -> Result<(Self, Endpoint), UrlError> {
        let part = |text: String| UrlError::Part(text);
        let name = url.path().trim_start_matches('/').to_owned();
        let name = QueryName::try_from(name).map_err(|error| part(error.to_string()))?;
        let mut spec = Self::of_name(name);
        for (key, value) in url.query_pairs() {
            let text = value.as_ref().into_deserializer();
            let bad = |error: serde::de::value::Error| part(format!("`{key}`: {error}"));
            match key.as_ref() {
                "type" => spec.kind = QueryType::deserialize(text).map_err(bad)?,
                "transport" => spec.transport = Transport::deserialize(text).map_err(bad)?,
                other => {
                    let rule = "a DNS URL accepts `type` and `transport`, as in \
                                dns://10.0.0.53/example.org?type=MX";
                    return Err(part(format!("unknown parameter `{other}`; {rule}")));
                }
            }
        }
        Ok((spec, url::endpoint_or(url, PORT)?))
    }

    /// What is queried, for display.
    pub(super) fn url(&self, server: &Endpoint) -> String {
        let name = &self.name.0;
        format!("{server}/{name}?type={}", self.kind.record_type())
    }
}

impl Probe {
    pub(super) fn prepare(spec: &Spec) -> Result<Self, PrepareError> {
        if spec.expected_rcodes.is_empty() {
            return Err(PrepareError::Conflict("`expected_rcodes` is empty"));
        }
        Ok(Self { spec: spec.clone() })
    }

    pub(super) fn spec(&self) -> &Spec {
        &self.spec
    }
}

/// Sends the query and judges the response.
pub(super) async fn probe(
    Probe { spec }: &Probe,
    endpoint: &Endpoint,
    trace: &mut Trace,
) -> Result<(), Fault> {
    let answer = ask(&Question::new(spec), spec.transport, endpoint, trace).await?;
    verdict::judge(spec, &answer)
}

/// Sends a query and waits for its response.
pub(super) async fn ask(
    question: &Question,
    transport: Transport,
    endpoint: &Endpoint,
    trace: &mut Trace,
) -> Result<Message, Fault> {
    let bytes = question.bytes()?;
    match transport {
        Transport::Tcp => by_tcp(question, &bytes, endpoint, trace).await,
        Transport::Udp => {
            let address = resolve::first(endpoint, trace).await?;
            if let Some(answer) = by_udp(question, &bytes, address, trace).await? {
                return Ok(answer);
            }
            let same = Endpoint::new(Host::Ip(address.ip()), address.port());
            by_tcp(question, &bytes, &same, trace).await
        }
    }
}

/// Like [`ask`], over TLS (RFC 7858).
pub(super) async fn ask_over_tls(
    question: &Question,
    tls: &tls::Client,
    endpoint: &Endpoint,
    trace: &mut Trace,
) -> Result<Message, Fault> {
    let options = resolve::Options { close: Close::Fin, acknowledge: Acknowledge::AtOnce };
    let stream = resolve::connect(endpoint, options, trace).await?;
    stream.set_nodelay(true).map_err(|error| Fault::connect(&error))?;
    let stream = tls.connect(&endpoint.host, stream, trace).await?;
    over_stream(question, &question.bytes()?, stream, trace).await
}

/// The response, or `None` if it was truncated.
async fn by_udp(
    question: &Question,
    bytes: &[u8],
    address: SocketAddr,
    trace: &mut Trace,
) -> Result<Option<Message>, Fault> {
    trace.peer = Some(address);
    trace.enter(Phase::Exchange);
    let socket = udp::open(address, trace.source())?;
    socket.send(bytes).await.map_err(|error| Fault::exchange(&error))?;
    for _ in 0..MAX_STRAYS {
        trace.buffer.clear();
        udp::receive(&socket, ROOM, trace).await?;
        match question.read(&trace.buffer)? {
            Read::Stray => {}
            Read::Cut => return Ok(None),
            Read::Whole(answer) => return Ok(Some(answer)),
        }
    }
    Err(protocol(format!("{MAX_STRAYS} datagrams, none of them a response to the query")))
}

async fn by_tcp(
    question: &Question,
    bytes: &[u8],
    endpoint: &Endpoint,
    trace: &mut Trace,
) -> Result<Message, Fault> {
    let options = resolve::Options { close: Close::Reset, acknowledge: Acknowledge::Late };
    let stream = resolve::connect(endpoint, options, trace).await?;
    over_stream(question, bytes, stream, trace).await
}

async fn over_stream(
    question: &Question,
    bytes: &[u8],
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    trace: &mut Trace,
) -> Result<Message, Fault> {
    /// Size of the length field before a message, in bytes.
    const PREFIX: usize = 2;
    trace.enter(Phase::Exchange);
    let length = u16::try_from(bytes.len()).map_err(|error| Fault::ours(error.to_string()))?;
    let message = [&length.to_be_bytes(), bytes].concat();
    stream.write_all(&message).await.map_err(|error| Fault::exchange(&error))?;
    stream.flush().await.map_err(|error| Fault::exchange(&error))?;
    trace.buffer.clear();
    loop {
        if let Some((length, message)) = trace.buffer.split_first_chunk::<PREFIX>()
            && let Some(message) = message.get(..usize::from(u16::from_be_bytes(*length)))
        {
            return match question.read(message)? {
                Read::Whole(answer) => Ok(answer),
                Read::Stray => Err(protocol("the response is to a different query")),
                Read::Cut => Err(protocol("the response is truncated even over TCP")),
            };
        }
        if trace.fill(&mut stream).await? == 0 {
            let read = trace.buffer.len();
            let detail = match read {
                0 => "the server closed the connection without a response".to_owned(),
                read => format!("the server closed the connection {read} bytes into the response"),
            };
            return Err(Fault::new(Reason::ConnectionReset, detail));
        }
    }
}

fn protocol(detail: impl Into<String>) -> Fault {
    Fault::new(Reason::Protocol, detail)
}

/// Judges a response to a query with the ID 0.
#[cfg(any(test, fuzzing))]
pub(super) fn read_response(spec: &Spec, bytes: &[u8]) -> Result<(), Fault> {
    match (Question { id: 0, ..Question::new(spec) }).read(bytes)? {
        Read::Whole(answer) => verdict::judge(spec, &answer),
        Read::Stray | Read::Cut => Ok(()),
    }
}

/// A query, with the ID that a response must repeat.
#[derive(Debug)]
pub(super) struct Question {
    query: Query,
    recursion_desired: bool,
    wants_authentic: bool,
    id: u16,
}

/// How a received message relates to the query.
#[derive(Debug)]
enum Read {
    /// Not a response to our query.
    Stray,
    /// A truncated response.
    Cut,
    /// A complete response.
    Whole(Message),
}

impl Question {
    fn new(spec: &Spec) -> Self {
        let query = Query::query(spec.name.0.clone(), spec.kind.record_type());
        Self { wants_authentic: spec.require_authentic, ..Self::of(query, spec.recursion_desired) }
    }

    /// With a new ID.
    pub(super) fn of(query: Query, recursion_desired: bool) -> Self {
        Self { query, recursion_desired, wants_authentic: false, id: rand::random() }
    }

    fn bytes(&self) -> Result<Vec<u8>, Fault> {
        let mut message = Message::new(self.id, MessageType::Query, OpCode::Query);
        message.metadata.recursion_desired = self.recursion_desired;
        // Asks the server to set the flag in its response (RFC 6840, 5.7).
        message.metadata.authentic_data = self.wants_authentic;
        message.add_query(self.query.clone());
        message.to_vec().map_err(|error| Fault::ours(error.to_string()))
    }

    fn read(&self, bytes: &[u8]) -> Result<Read, Fault> {
        let Some(header) = bytes.first_chunk::<HEADER>() else {
            return Err(protocol("the response is too short"));
        };
        let [id_high, id_low, flags, ..] = *header;
        if u16::from_be_bytes([id_high, id_low]) != self.id {
            return Ok(Read::Stray);
        }
        if flags & ANSWER == 0 {
            return Err(protocol("the response is marked as a query"));
        }
        if flags & TRUNCATED != 0 {
            return Ok(Read::Cut);
        }
        if announced(header) > bytes.len() {
            return Err(protocol("the response is shorter than it announces"));
        }
        let answer = Message::from_vec(bytes)
            .map_err(|error| protocol(format!("the response cannot be parsed: {error}")))?;
        if self.is_repeated_in(&answer) {
            Ok(Read::Whole(answer))
        } else {
            Err(protocol("the response is to a different query"))
        }
    }

    fn is_repeated_in(&self, answer: &Message) -> bool {
        match answer.queries.as_slice() {
            [query] => {
                query.name() == self.query.name()
                    && query.query_type() == self.query.query_type()
                    && query.query_class() == self.query.query_class()
            }
            // A server that cannot parse a question cannot repeat it.
            [] => answer.metadata.response_code != ResponseCode::NoError,
            [_, ..] => false,
        }
    }
}

/// The minimum size of a message with these record counts.
fn announced(header: &[u8; HEADER]) -> usize {
    let [_, _, _, _, counts @ ..] = header;
    let count = |at: usize| usize::from(u16::from_be_bytes([counts[at], counts[at + 1]]));
    let records = count(2) + count(4) + count(6);
    HEADER + count(0) * SMALLEST_QUESTION + records * SMALLEST_RECORD
}
