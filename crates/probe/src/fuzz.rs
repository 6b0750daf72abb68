//! Entry points of `fuzz/` for what targets send. Each panics if it finds a fault.

#![allow(clippy::missing_panics_doc, reason = "that is how a fault is reported")]

use std::{
    net::Ipv4Addr,
    sync::{Arc, LazyLock},
    time::Duration,
};

use serde_json::{Value, json};

use rollcall_model::{Outcome, clock::Timestamp};

use super::{
    Dialect, Endpoint, Host, Kind, Network, Probe, ProbeSpec, Target, fault::Fault, grpc, http,
    http2::hpack::Decoder, network, resolve, tls::legacy::flight::Flight, trace::Trace,
};

static NETWORK: LazyLock<Network> = LazyLock::new(Network::default);

fn settings<T: serde::de::DeserializeOwned>(json: Value) -> T {
    serde_json::from_value(json).expect("valid settings")
}

/// A target that nothing is sent to.
fn target(spec: &ProbeSpec) -> Target {
    let probe = Probe::new(spec).expect("a valid check");
    Target::new(Arc::new(probe), Endpoint::new(Host::Ip(Ipv4Addr::LOCALHOST.into()), 1))
}

/// Reads a response whole and in pieces of `size` bytes: the outcome must be the same, and its
/// description fit for a terminal.
fn compare(
    target: &Target,
    response: &[u8],
    size: u8,
    read: fn(&Target, std::slice::Chunks<'_, u8>, &mut Trace) -> Result<(), Fault>,
) {
    let [whole, in_pieces] = [usize::MAX, usize::from(size % 32) + 1].map(|size| -> Outcome {
        let mut trace = NETWORK.trace(target, Duration::from_secs(3600));
        let result = read(target, response.chunks(size), &mut trace);
        let found = network::observe(target, &mut trace, Timestamp::from_seconds(0), result);
        let detail = found.detail.as_deref().unwrap_or_default();
        assert!(detail.chars().all(|c| !c.is_control() || "\n\t".contains(c)), "{detail:?}");
        found.outcome
    });
    assert_eq!(whole, in_pieces);
}

/// An HTTP/1 response, after a byte that selects the check and one for the size of reads.
pub fn http(data: &[u8]) {
    static TARGETS: LazyLock<[Target; 7]> = LazyLock::new(|| {
        [
            (json!({}), Dialect::Own),
            (json!({ "keep_alive": true, "body_contains": "well" }), Dialect::Own),
            (
                json!({ "expected_headers": { "a": "b" }, "body_matches": "w.ll", "strict": true }),
                Dialect::Own,
            ),
            (json!({ "method": "HEAD" }), Dialect::Own),
            (json!({}), Dialect::Consul { shown: 64 }),
            (json!({ "body_json": [{ "path": "$..a", "equals": 1 }] }), Dialect::Own),
            (json!({ "strict": true, "body_contains": "well" }), Dialect::Own),
        ]
        .map(|(json, form)| target(&ProbeSpec::Http(http::HttpSpec { form, ..settings(json) })))
    });
    let [which, size, response @ ..] = data else { return };
    // As a body too, which spares the fuzzer the head.
    health(response);
    let target = &TARGETS[usize::from(*which) % TARGETS.len()];
    compare(target, response, *size, |target, pieces, trace| {
        let probe = target.over_http().expect("an HTTP check");
        let mut reader = http::Reader::default();
        trace.enter(rollcall_model::Phase::Exchange);
        for piece in pieces {
            trace.buffer.extend_from_slice(piece);
            if let Some(received) = probe.take_in(&mut reader, trace).transpose() {
                return http::conclude(probe, received, trace);
            }
        }
        http::conclude(probe, reader.end(trace), trace)
    });
}

/// The body of a health endpoint, which may name failing components.
pub fn health(body: &[u8]) {
    for found in http::components::failing(body).components {
        let text = [found.name, found.status, found.message.unwrap_or_default()].concat();
        assert!(!text.contains(char::is_control), "{text:?}");
    }
}

/// The frames that answer a gRPC call, after a byte for the size of reads.
pub fn http2(data: &[u8]) {
    static TARGET: LazyLock<Target> =
        LazyLock::new(|| target(&ProbeSpec::Grpc(settings(json!({})))));
    let [size, frames @ ..] = data else { return };
    compare(&TARGET, frames, *size, |target, pieces, trace| {
        let Kind::Grpc(probe) = &target.probe.0 else { unreachable!("a gRPC check") };
        let mut call = grpc::OneShot::begin(probe, target.endpoint(), trace);
        trace.buffer.clear();
        for piece in pieces {
            trace.buffer.extend_from_slice(piece);
            if call.take_in(trace)? {
                return Ok(());
            }
        }
        Err(grpc::OneShot::closed(trace))
    });
}

/// Header blocks of one connection, each after a byte with its length.
pub fn hpack(mut data: &[u8]) {
    const LIMIT: usize = 8192;
    let mut decoder = Decoder::default();
    while let [length, rest @ ..] = data {
        let (block, rest) = rest.split_at(rest.len().min(usize::from(*length)));
        let mut size = 0;
        let result =
            decoder.decode(block, LIMIT, |name, value| size += name.len() + value.len() + 32);
        assert!(size <= LIMIT, "{size} bytes of headers");
        if result.is_err() {
            return;
        }
        data = rest;
    }
}

/// A DNS response with the ID 0 about `shop.example`, for the stub resolver and for a `dns` check.
pub fn dns(data: &[u8]) {
    static SPECS: LazyLock<[super::dns::Spec; 3]> = LazyLock::new(|| {
        ["A", "TXT", "SRV"].map(|kind| {
            settings(json!({ "name": "shop.example", "type": kind, "answer_matches": "1" }))
        })
    });
    resolve::read_response(data);
    for spec in &*SPECS {
        drop(super::dns::read_response(spec, data));
    }
}

/// The first messages of a TLS 1.2 server, after a byte for the size of reads.
pub fn tls(data: &[u8]) {
    let [size, bytes @ ..] = data else { return };
    let (mut flight, size) = (Flight::default(), usize::from(*size) + 1);
    let mut ends = (0..bytes.len()).step_by(size).chain([bytes.len()]);
    let in_pieces = ends.find_map(|end| match flight.advance(&bytes[..end]) {
        Ok(false) => None,
        ended => Some(ended.is_ok()),
    });
    assert_eq!(in_pieces == Some(true), matches!(Flight::default().advance(bytes), Ok(true)));
}

#[cfg(test)]
mod tests {
    use rollcall_testing::run_seeds;

    #[test]
    fn the_seeds_of_the_fuzzer_find_no_fault() {
        run_seeds("http", super::http);
        run_seeds("health", super::health);
        run_seeds("http2", super::http2);
        run_seeds("hpack", super::hpack);
        run_seeds("dns", super::dns);
        run_seeds("tls", super::tls);
    }
}
