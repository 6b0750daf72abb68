//! Streams a scrape as an HTTP response, in the format that the client prefers, and compressed with
//! gzip if it accepts that.
//!
//! Prometheus always does. Level 1 compresses to a tenth of the size and takes a few times as long
//! as writing the text. Higher levels take ten times that to save another third, which is not worth
//! it on any network.

use std::{convert::Infallible, io::Write as _, net::IpAddr, sync::Arc};

use axum::{
    body::{Body, Bytes},
    response::{IntoResponse as _, Response},
};
use flate2::{Compression, write::GzEncoder};
use futures_util::stream;
use http::{HeaderMap, HeaderValue, header};

use rollcall_runtime::metrics::text::Format;

use super::Scrape;
use crate::{
    accept,
    gzip::{INFALLIBLE, takes_gzip},
    view::DaemonView,
};

/// Size in bytes from which a compressed chunk is sent.
const PACKED_CHUNK: usize = 16 * 1024;

/// Prometheus sends this header, and so do the agents that scrape in its place.
const SCRAPE_TIMEOUT: &str = "x-prometheus-scrape-timeout-seconds";

/// Responds to a scrape from this address with these request headers.
pub(crate) fn answer(view: &DaemonView, peer: Option<IpAddr>, headers: &HeaderMap) -> Response {
    let DaemonView { check_table: registry, store, metrics, metrics_config, .. } = view;
    let format = negotiate(headers, metrics_config.native_histograms);
    let sources = super::Sources {
        registry,
        store: Arc::clone(store),
        daemon: metrics.clone(),
        hub: view.hub(),
    };
    let mut scrape = Scrape::start(sources, metrics_config, format).with_services(view);
    // Others, such as a person with curl, look only once, and want the values as they are.
    let scraper = peer.filter(|_| headers.contains_key(SCRAPE_TIMEOUT));
    scrape.out.writer.new_series = scraper.map(|scraper| metrics.seen_series.begin_scrape(scraper));
    let takes_gzip = takes_gzip(headers);
    let body = if takes_gzip { packed(scrape) } else { plain(scrape) };
    let mut response = body.into_response();
    let head = response.headers_mut();
    head.insert(header::CONTENT_TYPE, HeaderValue::from_static(format.content_type()));
    head.insert(header::VARY, HeaderValue::from_static("Accept, Accept-Encoding"));
    if takes_gzip {
        head.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    response
}

/// The format with the highest weight, the first of equal ones; the text format if there is none.
fn negotiate(headers: &HeaderMap, offers_protobuf: bool) -> Format {
    let mut best = (Format::Text, 0.0);
    for range in accept::ranges(headers) {
        let is_protobuf = range.is("application/vnd.google.protobuf")
            && range.parameter("proto") == Some("io.prometheus.client.MetricFamily")
            && range.parameter("encoding") == Some("delimited");
        let is_open_metrics = range.is("application/openmetrics-text")
            && matches!(range.parameter("version"), None | Some("1.0.0" | "0.0.1"));
        let format = if is_protobuf && offers_protobuf {
            Format::Protobuf
        } else if is_open_metrics {
            Format::OpenMetrics
        } else if ["text/plain", "text/*", "*/*"].iter().any(|media| range.is(media)) {
            Format::Text
        } else {
            continue;
        };
        if range.weight() > best.1 {
            best = (format, range.weight());
        }
    }
    best.0
}

/// The text in chunks, yielding to other tasks in between.
fn plain(scrape: Scrape) -> Body {
    Body::from_stream(stream::unfold(scrape, async |mut scrape| {
        tokio::task::yield_now().await;
        let chunk = scrape.write_on().then(|| scrape.out.writer.take_bytes())?;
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
        self.gzip.write_all(self.scrape.out.writer.bytes()).expect(INFALLIBLE);
        written
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_scraper_gets_the_best_format_that_is_offered() {
        const PROTOBUF: &str = "application/vnd.google.protobuf;\
            proto=io.prometheus.client.MetricFamily;encoding=delimited";
        const OPEN: &str = "application/openmetrics-text;version=1.0.0";
        let both = format!("{PROTOBUF},{OPEN};q=0.8,text/plain;version=0.0.4;q=0.5,*/*;q=0.1");
        for (accept, offers_protobuf, format) in [
            ("*/*", true, Format::Text),
            ("text/html", true, Format::Text),
            (&both, true, Format::Protobuf),
            (&both, false, Format::OpenMetrics),
            (&format!("{OPEN}; q=0.4, text/plain; q=0.5"), false, Format::Text),
            (&format!("{OPEN};q=0"), false, Format::Text),
            ("application/openmetrics-text;version=2.0.0", false, Format::Text),
            ("application/vnd.google.protobuf;encoding=text", true, Format::Text),
        ] {
            let headers = HeaderMap::from_iter([(header::ACCEPT, accept.parse().unwrap())]);
            assert_eq!(negotiate(&headers, offers_protobuf), format, "{accept}");
        }
    }
}
