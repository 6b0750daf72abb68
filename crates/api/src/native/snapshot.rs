//! A backup of the registry.

use std::{net::Ipv4Addr, sync::Arc};

use axum::{Extension, extract::State, response::IntoResponse as _};
use bytes::Bytes;
use http::header;

use crate::{
    error::{ApiError, ApiResult},
    peer::Peer,
    state::App,
};

/// Answers with the state at one index, once that is on disk.
pub(super) async fn save(State(app): State<Arc<App>>, peer: Option<Extension<Peer>>) -> ApiResult {
    let store = &app.view.store;
    let file = loop {
        // The size is not known beforehand.
        let taken = app.offload.run(usize::MAX, || store.backup()).await;
        let (file, seen) = taken.map_err(|error| ApiError::failed(&error))?;
        if store.settled(seen).await {
            break Bytes::from(file);
        }
    };
    let client = peer.map_or(Ipv4Addr::LOCALHOST.into(), |Extension(peer)| peer.0);
    let file = match app.offload.room(client, file.len()).await? {
        Some(room) => room.of(file),
        None => file,
    };
    let headers = [(header::CONTENT_TYPE, "application/gzip"), (header::CACHE_CONTROL, "no-store")];
    Ok((headers, file).into_response())
}
