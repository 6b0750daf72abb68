//! Streams a scrape as an HTTP response, compressed with gzip if the client accepts it.
//!
//! Prometheus always does. Level 1 compresses to a tenth of the size and takes a few times as long
//! as writing the text. Higher levels take ten times that to save another third, which is not worth
//! it on any network.

use std::{convert::Infallible, io::Write as _, sync::Arc};

use axum::{
    body::{Body, Bytes},
    response::{IntoResponse as _, Response},
};
use flate2::{Compression, write::GzEncoder};
use futures_util::stream;
use http::{HeaderMap, HeaderValue, header};

use super::Scrape;
use crate::{
    api::{
        View,
        gzip::{INFALLIBLE, takes_gzip},
    },
    runtime::metrics::text,
};

/// Size in bytes from which a compressed chunk is sent.
const PACKED_CHUNK: usize = 16 * 1024;

/// Responds to a scrape with these request headers.
pub(in crate::api) fn answer(view: &View, headers: &HeaderMap) -> Response {
    let View { registry, store, metrics, metrics_config, .. } = view;
    let scrape = Scrape::new(registry, Arc::clone(store), metrics.clone(), metrics_config);
    let takes_gzip = takes_gzip(headers);
    let body = if takes_gzip { packed(scrape) } else { plain(scrape) };
    let mut response = body.into_response();
    let head = response.headers_mut();
    head.insert(header::CONTENT_TYPE, HeaderValue::from_static(text::CONTENT_TYPE));
    head.insert(header::VARY, HeaderValue::from_static("Accept-Encoding"));
    if takes_gzip {
        head.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    response
}

/// The text in chunks, yielding to other tasks in between.
fn plain(scrape: Scrape) -> Body {
    Body::from_stream(stream::unfold(scrape, async |mut scrape| {
        tokio::task::yield_now().await;
        let chunk = scrape.next_chunk()?;
        Some((Ok::<_, Infallible>(Bytes::from(chunk)), scrape))
    }))
}

/// The text in chunks, compressed with gzip.
fn packed(scrape: Scrape) -> Body {
    let packing = Some(Packing {
        scrape,
        gzip: GzEncoder::new(Vec::with_capacity(2 * PACKED_CHUNK), Compression::fast()),
    });
    Body::from_stream(stream::unfold(packing, async |packing| {
        let mut packing = packing?;
        loop {
            tokio::task::yield_now().await;
            if !packing.take_in() {
                let rest = packing.gzip.finish().expect(INFALLIBLE);
                return Some((Ok::<_, Infallible>(Bytes::from(rest)), None));
            }
            if packing.gzip.get_ref().len() >= PACKED_CHUNK {
                let fresh = Vec::with_capacity(2 * PACKED_CHUNK);
                let chunk = std::mem::replace(packing.gzip.get_mut(), fresh);
                return Some((Ok(Bytes::from(chunk)), Some(packing)));
            }
        }
    }))
}

struct Packing {
    scrape: Scrape,
    gzip: GzEncoder<Vec<u8>>,
}

impl Packing {
    /// Compresses the next chunk. Returns whether there was one.
    fn take_in(&mut self) -> bool {
        let written = self.scrape.refill();
        self.gzip.write_all(self.scrape.chunk().as_bytes()).expect(INFALLIBLE);
        written
    }
}
