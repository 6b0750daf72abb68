//! A scripted DNS server.

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

use hickory_proto::{
    op::{Message, ResponseCode},
    rr::{
        Name, RData, Record, RecordType,
        rdata::{A, AAAA, CNAME},
    },
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream, UdpSocket},
    task::JoinHandle,
};

use super::spawn;

/// How a query arrived.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Arrival {
    Udp,
    Tcp,
}

/// A server on its own port, over UDP and TCP; stops with the test.
pub(crate) struct Resolver {
    pub(crate) address: SocketAddr,
    asked: Arc<AtomicUsize>,
    tasks: [JoinHandle<()>; 2],
}

impl Drop for Resolver {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}

impl Resolver {
    /// Answers each query with the messages that `script` returns for it. The number counts the
    /// queries from zero.
    pub(crate) async fn start<S>(script: S) -> Self
    where
        S: Fn(&Message, Arrival, usize) -> Vec<Vec<u8>> + Send + Sync + 'static,
    {
        let (script, asked) = (Arc::new(script), Arc::new(AtomicUsize::new(0)));
        let (udp, tcp) = bind().await;
        let address = udp.local_addr().unwrap();
        let counted = |way: Arrival| {
            let (script, asked) = (Arc::clone(&script), Arc::clone(&asked));
            move |bytes: &[u8]| {
                let question = Message::from_vec(bytes).unwrap();
                script(&question, way, asked.fetch_add(1, Relaxed))
            }
        };
        let (by_udp, by_tcp) = (counted(Arrival::Udp), counted(Arrival::Tcp));
        let udp = spawn(async move {
            let mut buffer = [0; 1500];
            while let Ok((read, from)) = udp.recv_from(&mut buffer).await {
                for answer in by_udp(&buffer[..read]) {
                    udp.send_to(&answer, from).await.unwrap();
                }
            }
        });
        let tcp = spawn(async move {
            while let Ok((stream, _)) = tcp.accept().await {
                serve(stream, &by_tcp).await;
            }
        });
        Self { address, asked, tasks: [udp, tcp] }
    }

    /// Returns these addresses for every name.
    pub(crate) async fn knowing(ips: &[&str]) -> Self {
        let ips: Vec<String> = ips.iter().map(ToString::to_string).collect();
        Self::start(move |question, _, _| {
            vec![addresses(question, ips.iter().map(String::as_str)).to_vec().unwrap()]
        })
        .await
    }

    /// The number of queries received.
    pub(crate) fn asked(&self) -> usize {
        self.asked.load(Relaxed)
    }
}

async fn bind() -> (UdpSocket, TcpListener) {
    loop {
        let udp = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        // The port may be taken for the other protocol.
        if let Ok(tcp) = TcpListener::bind(udp.local_addr().unwrap()).await {
            return (udp, tcp);
        }
    }
}

async fn serve(mut stream: TcpStream, answer: &impl Fn(&[u8]) -> Vec<Vec<u8>>) {
    let length = usize::from(stream.read_u16().await.unwrap());
    let mut question = vec![0; length];
    stream.read_exact(&mut question).await.unwrap();
    for answer in answer(&question) {
        stream.write_u16(u16::try_from(answer.len()).unwrap()).await.unwrap();
        stream.write_all(&answer).await.unwrap();
    }
}

/// A response with a code and nothing else.
pub(crate) fn code(question: &Message, code: ResponseCode) -> Message {
    let mut answer = Message::response(question.metadata.id, question.metadata.op_code);
    answer.metadata.response_code = code;
    answer.metadata.recursion_available = true;
    answer.add_queries(question.queries.iter().cloned());
    answer
}

/// A response with those of the addresses that are of the queried type.
pub(crate) fn addresses<'a>(question: &Message, ips: impl Iterator<Item = &'a str>) -> Message {
    let name = question.queries[0].name().clone();
    with(question, ips.map(|ip| (name.clone(), data(ip))))
}

/// A response with those of the records that are of the queried type, and with aliases.
pub(crate) fn with(question: &Message, records: impl Iterator<Item = (Name, RData)>) -> Message {
    let mut answer = code(question, ResponseCode::NoError);
    let kind = question.queries[0].query_type();
    let wanted =
        records.filter(|(_, data)| [kind, RecordType::CNAME].contains(&data.record_type()));
    answer.answers.extend(wanted.map(|(name, data)| Record::from_rdata(name, 0, data)));
    answer
}

/// The record of an address.
pub(crate) fn data(ip: &str) -> RData {
    match ip.parse().unwrap() {
        std::net::IpAddr::V4(ip) => RData::A(A(ip)),
        std::net::IpAddr::V6(ip) => RData::AAAA(AAAA(ip)),
    }
}

/// The record of an alias.
pub(crate) fn alias(name: &str) -> RData {
    RData::CNAME(CNAME(self::name(name)))
}

pub(crate) fn name(text: &str) -> Name {
    Name::from_ascii(text).unwrap()
}
