//! The probed server: answers, counts and validates requests on a thread that never sleeps.

use std::{
    fs,
    ops::Sub,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustls::{HandshakeKind, ServerConfig, pki_types::PrivateKeyDer};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _},
    net::TcpStream,
};
use tokio_rustls::TlsAcceptor;

use super::{
    Failure,
    arm::{ADDRESSES, address},
    support::responder::{Idle, OK, OK_AND_CLOSE, Responder, listen_on_addresses},
};

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// A snapshot of the counters.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Counted {
    pub(crate) connections: u64,
    pub(crate) resumed: u64,
    pub(crate) requests: u64,
    pub(crate) malformed: u64,
}

impl Sub for Counted {
    type Output = Self;

    fn sub(self, before: Self) -> Self {
        Self {
            connections: self.connections - before.connections,
            resumed: self.resumed - before.resumed,
            requests: self.requests - before.requests,
            malformed: self.malformed - before.malformed,
        }
    }
}

#[derive(Debug, Default)]
struct Counters {
    connections: AtomicU64,
    resumed: AtomicU64,
    requests: AtomicU64,
    malformed: AtomicU64,
}

/// The protocol to speak.
#[derive(Clone)]
enum Protocol {
    Grpc,
    Https(TlsAcceptor),
    Http,
}

/// The target of one group of arms; runs until it is dropped.
pub(crate) struct Target {
    pub(crate) port: u16,
    counters: Arc<Counters>,
    _responder: Responder,
}

impl Target {
    pub(crate) fn start(group: &str, folder: &Path) -> Result<Self, Failure> {
        let protocol = match group {
            "grpc" => Protocol::Grpc,
            "https" => Protocol::Https(acceptor(folder)?),
            _ => Protocol::Http,
        };
        let counters = Arc::new(Counters::default());
        let listeners = listen_on_addresses((0..ADDRESSES.into()).map(address), 4096)?;
        let responder = Responder::start(listeners, Idle::Spin, |_| {
            let (protocol, counters) = (protocol.clone(), Arc::clone(&counters));
            move |stream| {
                counters.connections.fetch_add(1, Relaxed);
                // A killed arm leaves broken connections behind, which are not counted.
                let (protocol, counters) = (protocol.clone(), Arc::clone(&counters));
                async move { answer(stream, protocol, &counters).await }
            }
        })?;
        Ok(Self { port: responder.port(), counters, _responder: responder })
    }

    pub(crate) fn counted(&self) -> Counted {
        let Counters { connections, resumed, requests, malformed } = &*self.counters;
        Counted {
            connections: connections.load(Relaxed),
            resumed: resumed.load(Relaxed),
            requests: requests.load(Relaxed),
            malformed: malformed.load(Relaxed),
        }
    }
}

/// Creates a certificate authority, writes its certificate to `folder`, and issues a server
/// certificate.
fn acceptor(folder: &Path) -> Result<TlsAcceptor, Failure> {
    let mut params = CertificateParams::new(Vec::new())?;
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, "bench");
    let authority = CertifiedIssuer::self_signed(params, KeyPair::generate()?)?;
    fs::write(folder.join("ca.pem"), authority.pem())?;
    let names: Vec<_> = (0..u32::from(ADDRESSES)).map(|n| address(n).to_string()).collect();
    let key = KeyPair::generate()?;
    let certificate = CertificateParams::new(names)?.signed_by(&key, &authority)?;
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(
            vec![certificate.der().clone()],
            PrivateKeyDer::try_from(key.serialize_der())?,
        )?;
    config.ticketer = rustls::crypto::ring::Ticketer::new()?;
    Ok(TlsAcceptor::from(Arc::new(config)))
}

async fn answer(stream: TcpStream, protocol: Protocol, counters: &Counters) -> std::io::Result<()> {
    stream.set_nodelay(true)?;
    match protocol {
        Protocol::Grpc => answer_grpc(stream, counters).await,
        Protocol::Http => answer_http(stream, OK, counters).await,
        Protocol::Https(acceptor) => {
            let stream = acceptor.accept(stream).await?;
            if stream.get_ref().1.handshake_kind() == Some(HandshakeKind::Resumed) {
                counters.resumed.fetch_add(1, Relaxed);
            }
            answer_http(stream, OK_AND_CLOSE, counters).await
        }
    }
}

fn count(counters: &Counters, is_as_asked: bool) {
    let counter = if is_as_asked { &counters.requests } else { &counters.malformed };
    counter.fetch_add(1, Relaxed);
}

async fn answer_http<S>(mut stream: S, text: &[u8], counters: &Counters) -> std::io::Result<()>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let mut request = [0; 512];
    loop {
        let read = stream.read(&mut request).await?;
        if read == 0 {
            return Ok(());
        }
        stream.write_all(text).await?;
        stream.flush().await?;
        let request = &request[..read];
        let is_whole = request.ends_with(b"\r\n\r\n");
        count(counters, is_whole && request.starts_with(b"GET /health HTTP/1.1\r\n"));
    }
}

/// Answers each call with the frames of a typical server, including its initial ones.
async fn answer_grpc(mut stream: TcpStream, counters: &Counters) -> std::io::Result<()> {
    let (mut bytes, mut out) = (Vec::new(), Vec::new());
    let mut is_open = false;
    let mut has_headers = false;
    loop {
        if stream.read_buf(&mut bytes).await? == 0 {
            return Ok(());
        }
        if !is_open && bytes.len() >= PREFACE.len() {
            if !bytes.starts_with(PREFACE) {
                count(counters, false);
                return Ok(());
            }
            bytes.drain(..PREFACE.len());
            is_open = true;
            // SETTINGS, and the acknowledgement of the client's SETTINGS that follow.
            out.extend_from_slice(b"\0\0\0\x04\0\0\0\0\0\0\0\0\x04\x01\0\0\0\0");
        }
        while is_open && let Some([a, b, c, kind, flags, stream @ ..]) = bytes.first_chunk::<9>() {
            let length = usize::from(*a) << 16 | usize::from(*b) << 8 | usize::from(*c);
            let (kind, flags, stream) = (*kind, *flags, *stream);
            let Some(payload) = bytes.get(9..9 + length) else { break };
            // The headers start with `:method: POST`.
            has_headers |= kind == 1 && flags & 4 != 0 && payload.contains(&0x83);
            // The end of a call may follow its data in a separate frame.
            let is_last = kind == 0 && flags & 1 != 0;
            let is_message = kind == 0 && (payload == [0; 5] || (is_last && payload.is_empty()));
            if kind == 6 && flags & 1 == 0 {
                out.extend_from_slice(b"\0\0\x08\x06\x01\0\0\0\0");
                out.extend_from_slice(payload);
            }
            bytes.drain(..9 + length);
            if kind == 0 && !(is_message && has_headers) {
                count(counters, false);
            }
            if is_last {
                count(counters, true);
                has_headers = false;
                // `:status: 200`, `content-type: application/grpc`; SERVING; `grpc-status: 0`.
                for frame in [
                    (&[0, 0, 20, 1, 4][..], &b"\x88\x0f\x10\x10application/grpc"[..]),
                    (&[0, 0, 7, 0, 0], &[0, 0, 0, 0, 2, 8, 1][..]),
                    (&[0, 0, 15, 1, 5], &b"\0\x0bgrpc-status\x010"[..]),
                ] {
                    out.extend_from_slice(frame.0);
                    out.extend_from_slice(&stream);
                    out.extend_from_slice(frame.1);
                }
            }
        }
        if !out.is_empty() {
            stream.write_all(&out).await?;
            out.clear();
        }
    }
}
