//! A server that replaces its certificate, but keeps its ticket keys and its connections.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::Relaxed},
};

use bytes::Bytes;
use hyper::Response;
use rustls::{
    server::{ClientHello, ResolvesServerCert},
    sign::CertifiedKey,
};
use tokio_rustls::TlsAcceptor;

use super::*;
use crate::tls::testing::{provider, server_config};

#[derive(Debug)]
struct Switch([Arc<CertifiedKey>; 2], AtomicBool);

impl ResolvesServerCert for Switch {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(Arc::clone(&self.0[usize::from(self.1.load(Relaxed))]))
    }
}

/// Answers every request over HTTP/2 as a gRPC server that is serving.
async fn serving(switch: Arc<Switch>) -> Server {
    let mut config = server_config().with_no_client_auth().with_cert_resolver(switch);
    config.ticketer = rustls::crypto::ring::Ticketer::new().unwrap();
    config.alpn_protocols = vec![b"h2".to_vec()];
    let acceptor = TlsAcceptor::from(Arc::new(config));
    Server::start(move |stream| {
        let acceptor = acceptor.clone();
        async move {
            let Ok(stream) = acceptor.accept(stream).await else { return };
            let Ok(mut connection) = h2::server::handshake(stream).await else { return };
            let mut requests = Vec::new();
            while let Some(Ok((request, mut respond))) = connection.accept().await {
                let head = Response::builder().header("content-type", "application/grpc");
                let Ok(mut body) = respond.send_response(head.body(()).unwrap(), false) else {
                    return;
                };
                drop(body.send_data(Bytes::from_static(&[0, 0, 0, 0, 2, 8, 1]), false));
                let status = ("grpc-status".parse().unwrap(), 0.into());
                drop(body.send_trailers([status].into_iter().collect()));
                requests.push(request);
            }
        }
    })
    .await
}

#[tokio::test]
async fn it_is_seen_by_the_third_probe_at_the_latest() {
    let authority = Authority::new("ours");
    let keys = [&authority, &Authority::new("other")].map(|issuer| {
        let (certificate, key) = issuer.issue(|_| ());
        Arc::new(CertifiedKey::from_der(vec![certificate], key, &provider()).unwrap())
    });
    let switch = Arc::new(Switch(keys, AtomicBool::new(false)));
    let server = serving(Arc::clone(&switch)).await;
    let (tls, full) = (authority.trust(&json!({})), authority.trust(&json!({ "resume": false })));
    let http = |json| AnySpec::Http(testing::spec(json));
    let grpc = |json| AnySpec::Grpc(testing::spec(json));
    for spec in [
        http(json!({ "tls": tls, "version": "2" })),
        http(json!({ "tls": tls, "version": "2", "keep_alive": true })),
        http(json!({ "tls": full, "version": "2", "keep_alive": true })),
        grpc(json!({ "tls": tls })),
        grpc(json!({ "tls": tls, "keep_alive": true })),
        grpc(json!({ "tls": tls, "watch": true })),
        grpc(json!({ "tls": tls, "watch": true, "keep_alive": true })),
    ] {
        switch.1.store(false, Relaxed);
        let target = target(&spec, server.endpoint());
        let mut verdicts = Vec::new();
        for _ in 0..4 {
            verdicts.push(verdict(&ask(&target).await));
            switch.1.store(true, Relaxed);
        }
        assert!(verdicts[0].starts_with("success"), "{verdicts:?} of {spec:?}");
        assert_eq!(verdicts[3], "failure tls_untrusted", "{verdicts:?} of {spec:?}");
    }
}
