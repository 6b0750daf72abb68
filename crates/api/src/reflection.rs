//! gRPC server reflection, with which tools such as grpcurl need no proto file.
//!
//! It describes only public protocols, and nothing that is registered.

use axum::{body::Body, extract::Request};
use futures_util::StreamExt as _;
use tokio_util::sync::CancellationToken;
use tonic::{codec::CompressionEncoding::Gzip, service::Routes};
use tonic_reflection::server::Builder;
use tower::util::MapRequestLayer;

/// Maximum size of a request, in bytes. It names a file or a symbol.
const MAX_REQUEST: usize = 4096;

const REGISTRY: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/rollcall.v1.bin"));

const BUILT_IN: &str = "the descriptors are compiled in";

/// Both versions of the protocol, since older clients know only `v1alpha`.
pub(super) fn routes(stop: CancellationToken) -> Routes {
    let health = tonic_health::pb::FILE_DESCRIPTOR_SET;
    let builder = || {
        Builder::configure()
            .register_encoded_file_descriptor_set(health)
            .register_encoded_file_descriptor_set(REGISTRY)
    };
    let v1 = builder().build_v1().expect(BUILT_IN);
    let v1 = v1.accept_compressed(Gzip).max_decoding_message_size(MAX_REQUEST);
    let alpha = builder().build_v1alpha().expect(BUILT_IN);
    let alpha = alpha.accept_compressed(Gzip).max_decoding_message_size(MAX_REQUEST);
    // Clients keep the call open for as long as they run, which would delay a shutdown.
    let ending = MapRequestLayer::new(move |request: Request| {
        let stopped = stop.clone().cancelled_owned();
        request.map(|body| Body::from_stream(body.into_data_stream().take_until(stopped)))
    });
    Routes::new(v1).add_service(alpha).into_axum_router().layer(ending).into()
}
