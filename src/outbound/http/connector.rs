//! Opens connections for the outbound client.

use std::{
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use futures_util::future::BoxFuture;
use http::Uri;
use hyper_rustls::{FixedServerNameResolver, HttpsConnectorBuilder, MaybeHttpsStream};
use hyper_util::{client::legacy::connect::HttpConnector, rt::TokioIo};
use tokio::net::TcpStream;
use tower::{BoxError, Service, ServiceExt as _};

use crate::probe::tls;

/// Reads the TLS files for every new connection, so that they may rotate.
#[derive(Debug, Clone)]
pub(super) struct Connector {
    pub(super) tls: Arc<tls::Spec>,
    pub(super) is_http2: bool,
}

impl Service<Uri> for Connector {
    type Response = MaybeHttpsStream<TokioIo<TcpStream>>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Self::Response, BoxError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let Self { tls: spec, is_http2 } = self.clone();
        Box::pin(async move {
            let mut tcp = HttpConnector::new();
            tcp.enforce_http(false);
            tcp.set_nodelay(true);
            tcp.set_connect_timeout(Some(super::TIMEOUT));
            tcp.set_keepalive(Some(Duration::from_secs(30)));
            let mut builder =
                HttpsConnectorBuilder::new().with_tls_config(spec.client_config()?).https_or_http();
            if let Some(name) = &spec.server_name {
                let name = FixedServerNameResolver::new(name.get().clone());
                builder = builder.with_server_name_resolver(name);
            }
            let connector = if is_http2 {
                builder.enable_http2().wrap_connector(tcp)
            } else {
                builder.enable_http1().wrap_connector(tcp)
            };
            connector.oneshot(uri).await
        })
    }
}
