//! Opens connections for the outbound client.

use std::{
    future::ready,
    sync::Arc,
    task::{Context, Poll},
};

use futures_util::{FutureExt as _, future::BoxFuture};
use http::Uri;
use hyper_rustls::{FixedServerNameResolver, HttpsConnectorBuilder, MaybeHttpsStream};
use tower::{BoxError, Service, ServiceExt as _, service_fn};

use super::{
    Destination, Resolver,
    dial::{Stream, dial},
};

/// Reads the TLS files for every new connection, so that they may rotate.
#[derive(Debug, Clone)]
pub(super) struct Connector {
    pub(super) to: Arc<Destination>,
    pub(super) resolver: Resolver,
    pub(super) is_http2: bool,
}

impl Service<Uri> for Connector {
    type Response = MaybeHttpsStream<Stream>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Self::Response, BoxError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let Self { to, resolver, is_http2 } = self.clone();
        let mut builder = match to.tls.client_config() {
            Ok(config) => HttpsConnectorBuilder::new().with_tls_config(config).https_or_http(),
            Err(error) => return ready(Err(BoxError::from(error))).boxed(),
        };
        if let Some(name) = &to.tls.server_name {
            let name = FixedServerNameResolver::new(name.get().clone());
            builder = builder.with_server_name_resolver(name);
        }
        let tcp = service_fn(move |_: Uri| {
            let (to, resolver) = (Arc::clone(&to), resolver.clone());
            async move { dial(&to, resolver, is_http2).await }.boxed()
        });
        let connector = if is_http2 {
            builder.enable_http2().wrap_connector(tcp)
        } else {
            builder.enable_http1().wrap_connector(tcp)
        };
        connector.oneshot(uri).boxed()
    }
}
