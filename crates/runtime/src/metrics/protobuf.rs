//! The protobuf exposition format, the only one with native histograms.
//!
//! The messages are the part of `io.prometheus.client` that we use. A family must be one message
//! with its length in front, so each is gathered whole, in its encoded form.

use prost::Message as _;

use super::{
    catalogue::Kind,
    histogram::{self, Exponential, SCHEMA},
};

/// Below the shortest duration that can be measured.
const ZERO_THRESHOLD: f64 = 1e-10;

#[derive(Clone, PartialEq, prost::Message)]
struct MetricFamily {
    #[prost(string, optional, tag = "1")]
    name: Option<String>,
    #[prost(string, optional, tag = "2")]
    help: Option<String>,
    #[prost(int32, optional, tag = "3")]
    kind: Option<i32>,
    #[prost(message, repeated, tag = "4")]
    metrics: Vec<Metric>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Metric {
    #[prost(message, repeated, tag = "1")]
    labels: Vec<Label>,
    #[prost(message, optional, tag = "2")]
    gauge: Option<Number>,
    #[prost(message, optional, tag = "3")]
    counter: Option<Number>,
    #[prost(message, optional, tag = "7")]
    histogram: Option<Histogram>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Label {
    #[prost(string, required, tag = "1")]
    name: String,
    #[prost(string, required, tag = "2")]
    value: String,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Number {
    #[prost(double, required, tag = "1")]
    value: f64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Histogram {
    #[prost(uint64, required, tag = "1")]
    count: u64,
    #[prost(double, required, tag = "2")]
    sum: f64,
    #[prost(message, repeated, tag = "3")]
    buckets: Vec<Bucket>,
    #[prost(sint32, optional, tag = "5")]
    schema: Option<i32>,
    #[prost(double, optional, tag = "6")]
    zero_threshold: Option<f64>,
    #[prost(uint64, optional, tag = "7")]
    zero_count: Option<u64>,
    #[prost(message, repeated, tag = "12")]
    spans: Vec<Span>,
    #[prost(sint64, repeated, packed = "false", tag = "13")]
    deltas: Vec<i64>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Bucket {
    #[prost(uint64, required, tag = "1")]
    cumulative_count: u64,
    #[prost(double, required, tag = "2")]
    upper_bound: f64,
    #[prost(message, optional, tag = "3")]
    exemplar: Option<Exemplar>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Span {
    #[prost(sint32, required, tag = "1")]
    offset: i32,
    #[prost(uint32, required, tag = "2")]
    length: u32,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Exemplar {
    #[prost(message, repeated, tag = "1")]
    labels: Vec<Label>,
    #[prost(double, required, tag = "2")]
    value: f64,
    #[prost(message, optional, tag = "3")]
    timestamp: Option<Timestamp>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Timestamp {
    #[prost(int64, tag = "1")]
    seconds: i64,
    #[prost(int64, tag = "2")]
    nanos: i64,
}

/// Encodes families one after the other.
#[derive(Debug, Default)]
pub(super) struct Encoder {
    /// The families that are complete.
    pub(super) out: Vec<u8>,
    /// The one being written. Encoded messages that follow each other are read as one.
    family: Vec<u8>,
    is_counter: bool,
    has_metrics: bool,
}

impl Encoder {
    pub(super) fn head(&mut self, name: &str, help: &str, kind: Kind) {
        self.finish();
        self.is_counter = kind == Kind::Counter;
        let kind = match kind {
            Kind::Counter => 0,
            Kind::Gauge => 1,
            Kind::Histogram => 4,
        };
        let (name, help) = (Some(name.to_owned()), Some(help.to_owned()));
        let head = MetricFamily { name, help, kind: Some(kind), metrics: Vec::new() };
        self.family = head.encode_to_vec();
    }

    /// `labels` are in the text format.
    pub(super) fn sample(&mut self, labels: &[&str], value: f64) {
        let value = Some(Number { value });
        let (counter, gauge) = if self.is_counter { (value, None) } else { (None, value) };
        self.push(Metric { labels: unescaped(labels), gauge, counter, histogram: None });
    }

    pub(super) fn histogram(&mut self, labels: &str, series: &histogram::Histogram<'_>) {
        let mut histogram = series.native.map(native).unwrap_or_default();
        histogram.sum = series.sum.to_f64();
        for (index, count) in series.counts.iter().enumerate() {
            histogram.count += count;
            histogram.buckets.push(Bucket {
                cumulative_count: histogram.count,
                upper_bound: series.bounds.get(index).copied().unwrap_or(f64::INFINITY),
                exemplar: series.exemplars.get(index).copied().flatten().map(exemplar),
            });
        }
        let (labels, histogram) = (unescaped(&[labels]), Some(histogram));
        self.push(Metric { labels, gauge: None, counter: None, histogram });
    }

    /// Completes the current family.
    pub(super) fn finish(&mut self) {
        if std::mem::take(&mut self.has_metrics) {
            prost::encode_length_delimiter(self.family.len(), &mut self.out).expect(GROWS);
            self.out.append(&mut self.family);
        }
    }

    fn push(&mut self, metric: Metric) {
        let part = MetricFamily { metrics: vec![metric], ..MetricFamily::default() };
        part.encode(&mut self.family).expect(GROWS);
        self.has_metrics = true;
    }
}

const GROWS: &str = "a Vec takes all that is written to it";

/// Runs of adjacent buckets, with each count as the difference from the one before.
fn native(exponential: &Exponential) -> Histogram {
    let (mut spans, mut deltas) = (Vec::<Span>::new(), Vec::new());
    let (mut next, mut before) = (0, 0_u64);
    for (&index, &count) in &exponential.buckets {
        match spans.last_mut() {
            Some(span) if index == next => span.length += 1,
            Some(_) | None => spans.push(Span { offset: index - next, length: 1 }),
        }
        deltas.push(count.wrapping_sub(before).cast_signed());
        (next, before) = (index + 1, count);
    }
    Histogram {
        schema: Some(SCHEMA),
        zero_threshold: Some(ZERO_THRESHOLD),
        zero_count: Some(exponential.zeros),
        spans,
        deltas,
        ..Histogram::default()
    }
}

fn exemplar(histogram::Exemplar { trace_id, took, at }: histogram::Exemplar) -> Exemplar {
    let (seconds, millis) = (at.millis().div_euclid(1000), at.millis().rem_euclid(1000));
    Exemplar {
        labels: vec![Label { name: "trace_id".to_owned(), value: format!("{trace_id:032x}") }],
        value: took.as_secs_f64(),
        timestamp: Some(Timestamp { seconds, nanos: millis * 1_000_000 }),
    }
}

/// Undoes [`push_label`](super::text::push_label): labels are kept rendered, for the text formats.
fn unescaped(parts: &[&str]) -> Vec<Label> {
    let mut labels = Vec::new();
    for mut rest in parts.iter().copied() {
        while let Some((name, after)) = rest.split_once("=\"") {
            let (mut value, mut chars) = (String::new(), after.chars());
            while let Some(c) = chars.next().filter(|c| *c != '"') {
                let escaped = if c == '\\' { chars.next() } else { None };
                value.push(escaped.map_or(c, |c| if c == 'n' { '\n' } else { c }));
            }
            labels.push(Label { name: name.trim_start_matches(',').to_owned(), value });
            rest = chars.as_str();
        }
    }
    labels
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use proptest::prelude::*;

    use super::*;
    use crate::metrics::text::push_label;

    proptest! {
        #[test]
        fn labels_come_back_as_they_were(values in prop::collection::vec("[a\"\\\\n\n,=é]{0,6}", 0..4)) {
            let mut text = String::new();
            for value in &values {
                push_label(&mut text, "x", value);
            }
            let labels = unescaped(&[&text]);
            prop_assert!(labels.iter().all(|label| label.name == "x"));
            prop_assert_eq!(labels.into_iter().map(|label| label.value).collect::<Vec<_>>(), values);
        }
    }

    #[test]
    fn exponential_buckets_include_their_upper_bound_and_are_sent_as_runs() {
        let mut exponential = Exponential::default();
        for millis in [0, 500, 1000, 1000, 1000, 1001, 2000] {
            exponential.observe(Duration::from_millis(millis));
        }
        let histogram = native(&exponential);
        let spans: Vec<_> = histogram.spans.iter().map(|span| (span.offset, span.length)).collect();
        assert_eq!(spans, [(-8, 1), (7, 2), (6, 1)]);
        assert_eq!((histogram.deltas, histogram.zero_count), (vec![1, 2, -2, 0], Some(1)));
    }

    #[test]
    fn a_family_is_one_message_and_an_empty_one_is_left_out() {
        let mut encoder = Encoder::default();
        encoder.head("empty", "", Kind::Gauge);
        encoder.head("a_total", "Help.", Kind::Counter);
        encoder.sample(&["x=\"1\""], 0.0);
        encoder.sample(&["x=\"2\""], 2.0);
        encoder.finish();
        let mut bytes = &encoder.out[..];
        let family = MetricFamily::decode_length_delimited(&mut bytes).unwrap();
        let values: Vec<_> =
            family.metrics.iter().map(|m| m.counter.clone().unwrap().value).collect();
        assert_eq!((family.name(), values, bytes.len()), ("a_total", vec![0.0, 2.0], 0));
    }
}
