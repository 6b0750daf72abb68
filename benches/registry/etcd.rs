//! Puts into etcd, over gRPC and for its JSON gateway.

use std::net::SocketAddr;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::{net::TcpStream, task::JoinHandle};

use crate::Failure;

/// A gRPC connection to etcd.
pub(crate) struct Connection {
    sender: http2::SendRequest<Full<Bytes>>,
    authority: SocketAddr,
    driver: JoinHandle<()>,
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

/// etcd's `PutRequest`, preceded by the five-byte header of a gRPC message.
pub(crate) fn put(key: &str, value: &str) -> Bytes {
    let mut message = Vec::new();
    for (tag, bytes) in [(0x0a, key.as_bytes()), (0x12, value.as_bytes())] {
        message.push(tag);
        let mut length = bytes.len();
        while length >= 0x80 {
            message.push(u8::try_from(length & 0x7f).unwrap_or(0) | 0x80);
            length >>= 7;
        }
        message.push(u8::try_from(length).unwrap_or(0));
        message.extend_from_slice(bytes);
    }
    let mut framed = vec![0];
    framed.extend_from_slice(&u32::try_from(message.len()).unwrap_or(0).to_be_bytes());
    framed.extend(message);
    framed.into()
}

/// The same request for etcd's JSON gateway.
pub(crate) fn json_put(key: &str, value: &str) -> String {
    let text = |text: &str| STANDARD.encode(text);
    format!("{{\"key\":\"{}\",\"value\":\"{}\"}}", text(key), text(value))
}

impl Connection {
    pub(crate) async fn connect(address: SocketAddr) -> Result<Self, Failure> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let (sender, connection) =
            http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await?;
        #[expect(clippy::disallowed_methods, reason = "nothing supervises tasks of a benchmark")]
        let driver = tokio::spawn(async move { drop(connection.await) });
        Ok(Self { sender, authority: address, driver })
    }

    pub(crate) async fn put(&mut self, message: Bytes) -> Result<(), Failure> {
        let request = http::Request::post(format!("http://{}/etcdserverpb.KV/Put", self.authority))
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .body(Full::new(message))?;
        self.sender.ready().await?;
        let answer = self.sender.send_request(request).await?;
        let (head, body) = answer.into_parts();
        let body = body.collect().await?;
        let status = body.trailers().and_then(|fields| fields.get("grpc-status"));
        match status.or_else(|| head.headers.get("grpc-status")) {
            Some(status) if status == "0" => Ok(()),
            status => Err(format!("etcd answered {status:?}").into()),
        }
    }
}
