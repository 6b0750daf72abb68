//! A request as most handlers take it.

use std::{net::IpAddr, sync::Arc};

use axum::extract::FromRequestParts;
use http::{HeaderValue, header, request::Parts};

use super::{auth::Caller, gzip::takes_gzip, params::Params, peer::Peer, state::App};

/// Everything of a request that handlers use except its body, and the state to answer it from.
#[derive(Debug)]
pub(super) struct ApiRequest {
    pub(super) app: Arc<App>,
    pub(super) params: Params,
    pub(super) caller: Caller,
    /// As sent, without the query.
    pub(super) path: String,
    pub(super) peer: Option<IpAddr>,
    pub(super) cache_control: Option<HeaderValue>,
    pub(super) takes_gzip: bool,
}

impl FromRequestParts<Arc<App>> for ApiRequest {
    type Rejection = std::convert::Infallible;

    async fn from_request_parts(
        parts: &mut Parts,
        app: &Arc<App>,
    ) -> Result<Self, Self::Rejection> {
        Ok(Self {
            app: Arc::clone(app),
            params: Params::parse(parts.uri.query()),
            caller: Caller::of(&parts.extensions),
            path: parts.uri.path().to_owned(),
            peer: parts.extensions.get::<Peer>().map(|peer| peer.0),
            cache_control: parts.headers.get(header::CACHE_CONTROL).cloned(),
            takes_gzip: takes_gzip(&parts.headers),
        })
    }
}
