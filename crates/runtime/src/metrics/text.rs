//! A writer for the Prometheus text format 0.0.4, OpenMetrics 1.0 and, through `protobuf`, the
//! protobuf format.
//!
//! Specification: <https://prometheus.io/docs/instrumenting/exposition_formats/>. Bucket bounds are
//! written as `1.0` and `1e-05`, as Prometheus spells them, so that they identify the same series in
//! every format and every version of Prometheus.

use std::{
    fmt::{self, Write as _},
    time::Duration,
};

use prometheus::proto::{MetricFamily, MetricType};

use rollcall_model::clock::Timestamp;

use super::{
    catalogue::{Family, Kind},
    compact::{Merged, Shape},
    histogram::{Exemplar, Histogram},
    new_series::NewSeries,
    protobuf,
};

/// Why results of writing to a [`String`] are not checked.
const INFALLIBLE: &str = "a String takes all that is written to it";

/// The content type of the text format.
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// An exposition format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Format {
    #[default]
    Text,
    OpenMetrics,
    Protobuf,
}

impl Format {
    pub const fn content_type(self) -> &'static str {
        match self {
            Self::Text => CONTENT_TYPE,
            Self::OpenMetrics => "application/openmetrics-text; version=1.0.0; charset=utf-8",
            Self::Protobuf => {
                "application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; \
                 encoding=delimited"
            }
        }
    }
}

/// The value of a sample. Times are formatted from their integer parts, which takes a tenth of the
/// time of formatting a float and causes no rounding errors.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Value {
    /// A count.
    Count(u64),
    /// A duration in seconds.
    Took(Duration),
    /// A point in time, in seconds since the Unix epoch.
    At(Timestamp),
    /// Any number.
    Number(f64),
}

impl Value {
    #[expect(clippy::cast_precision_loss, reason = "Prometheus stores every value as a float")]
    pub(super) fn to_f64(self) -> f64 {
        match self {
            Self::Count(count) => count as f64,
            Self::Took(took) => took.as_secs_f64(),
            Self::At(at) => at.seconds(),
            Self::Number(number) => number,
        }
    }
}

/// Writes samples to a string, by default in the text format.
#[derive(Debug, Default)]
pub struct Writer {
    out: String,
    format: Format,
    protobuf: protobuf::Encoder,
    #[doc(hidden)]
    pub is_compact: bool,
    /// That of the current family.
    shape: Shape,
    /// Present if the reader is a Prometheus.
    #[doc(hidden)]
    pub new_series: Option<NewSeries>,
}

impl Writer {
    #[doc(hidden)]
    pub fn new(format: Format) -> Self {
        Self { format, ..Self::default() }
    }

    /// The same writer, which leaves out what `metrics.compact` does if `is_compact`.
    #[doc(hidden)]
    pub fn compact(self, is_compact: bool) -> Self {
        Self { is_compact, ..self }
    }

    #[doc(hidden)]
    pub const fn format(&self) -> Format {
        self.format
    }

    /// Like [`Writer::text`], in any format.
    #[doc(hidden)]
    pub fn bytes(&self) -> &[u8] {
        if self.format == Format::Protobuf { &self.protobuf.out } else { self.out.as_bytes() }
    }

    /// Like [`Writer::take`], in any format.
    #[doc(hidden)]
    pub fn take_bytes(&mut self) -> Vec<u8> {
        match self.format {
            Format::Protobuf => std::mem::take(&mut self.protobuf.out),
            Format::Text | Format::OpenMetrics => self.take().into(),
        }
    }

    /// The number of bytes written since the last [`Writer::take`].
    pub fn len(&self) -> usize {
        self.out.len() + self.protobuf.out.len()
    }

    /// Whether nothing has been written since the last [`Writer::take`].
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The text written since the last [`Writer::take`].
    pub fn text(&self) -> &str {
        &self.out
    }

    /// Discards the text, but keeps the buffer.
    pub fn clear(&mut self) {
        self.out.clear();
        self.protobuf.out.clear();
    }

    /// Returns the text written so far, leaving the writer empty.
    pub fn take(&mut self) -> String {
        let fresh = String::with_capacity(self.out.capacity());
        std::mem::replace(&mut self.out, fresh)
    }

    /// Starts a family: writes its help text and type.
    pub fn family(&mut self, family: &Family) {
        self.head(family.name, family.help, family.kind);
    }

    fn head(&mut self, name: &str, help: &str, kind: Kind) {
        self.shape = if self.is_compact { Shape::of(name) } else { Shape::Whole };
        if matches!(self.shape, Shape::LeftOut) {
            return;
        }
        let escaped = help.replace('\\', "\\\\").replace('\n', "\\n");
        let (name, help) = match self.format {
            Format::Text => (name, escaped),
            Format::OpenMetrics => {
                let stem = name.strip_suffix("_total").filter(|_| kind == Kind::Counter);
                (stem.unwrap_or(name), escaped.replace('"', "\\\""))
            }
            Format::Protobuf => return self.protobuf.head(name, help, kind),
        };
        writeln!(self.out, "# HELP {name} {help}\n# TYPE {name} {}", kind.as_str())
            .expect(INFALLIBLE);
    }

    /// Writes a sample. `labels` are strings built by [`push_label`], without braces.
    pub fn sample(&mut self, name: &str, labels: &[&str], value: Value) {
        if !self.shape.hides(labels, value) {
            self.write_sample(name, labels, value);
        }
    }

    /// Writes a sample of a counter whose series may appear with its first event: as 0 while it is
    /// [new](super::new_series).
    #[doc(hidden)]
    pub fn lazy_counter(&mut self, name: &str, labels: &[&str], value: Value) {
        if !self.shape.hides(labels, value) {
            let value = if self.is_new(name, labels) { Value::Count(0) } else { value };
            self.write_sample(name, labels, value);
        }
    }

    fn is_new(&self, name: &str, labels: &[&str]) -> bool {
        self.new_series.as_ref().is_some_and(|new_series| new_series.note(name, labels))
    }

    fn write_sample(&mut self, name: &str, labels: &[&str], value: Value) {
        if self.format == Format::Protobuf {
            return self.protobuf.sample(labels, value.to_f64());
        }
        self.start(name, labels);
        self.end(value);
    }

    /// Writes a sample with an integer value.
    pub fn count(&mut self, name: &str, labels: &[&str], value: u64) {
        self.sample(name, labels, Value::Count(value));
    }

    /// Writes a sample whose series is already rendered except for the value of its last label:
    /// `opened` ends with that label's opening quote, and `last` is [escaped](push_escaped).
    pub fn close(&mut self, opened: &str, last: &str, value: Value) {
        if self.shape.hides(&[], value) {
            return;
        }
        if self.format == Format::Protobuf {
            let labels = opened.split_once('{').map_or(opened, |(_, labels)| labels);
            return self.protobuf.sample(&[&[labels, last, "\""].concat()], value.to_f64());
        }
        self.out.push_str(opened);
        self.out.push_str(last);
        self.out.push_str("\"} ");
        self.end(value);
    }

    fn end(&mut self, value: Value) {
        let out = &mut self.out;
        match value {
            Value::Count(count) => push_whole(out, count),
            Value::Took(took) => {
                push_whole(out, took.as_secs());
                push_fraction::<9>(out, took.subsec_nanos());
            }
            Value::At(at) => {
                if at.millis() < 0 {
                    out.push('-');
                }
                let millis = at.millis().unsigned_abs();
                push_whole(out, millis / 1000);
                push_fraction::<3>(out, u32::try_from(millis % 1000).unwrap_or(0));
            }
            Value::Number(number) => push_number(out, number),
        }
        out.push('\n');
    }

    fn start(&mut self, name: &str, labels: &[&str]) {
        self.out.push_str(name);
        let mut sign = '{';
        for part in labels.iter().filter(|part| !part.is_empty()) {
            self.out.push(sign);
            self.out.push_str(part);
            sign = ',';
        }
        self.out.push_str(if sign == ',' { "} " } else { " " });
    }

    /// Writes a histogram. `counts` are not cumulative, and have one more element than `bounds`,
    /// for infinity. Returns the number of series written.
    pub fn histogram(
        &mut self,
        name: &str,
        labels: &str,
        (bounds, counts): (&[f64], &[u64]),
        sum: Value,
    ) -> u64 {
        self.series(name, labels, &Histogram { bounds, counts, sum, exemplars: &[], native: None });
        counts.len() as u64 + 2
    }

    /// Writes a histogram with as much of it as the format can carry.
    #[doc(hidden)]
    pub fn series(&mut self, name: &str, labels: &str, histogram: &Histogram<'_>) {
        match self.shape {
            Shape::LeftOut => {}
            Shape::Buckets(kept) => {
                let merged = Merged::new(histogram, kept);
                let coarse = Histogram {
                    bounds: &merged.bounds,
                    counts: &merged.counts,
                    sum: histogram.sum,
                    exemplars: &merged.exemplars,
                    native: histogram.native,
                };
                self.buckets(name, labels, &coarse);
            }
            Shape::Whole | Shape::NonZero | Shape::NonZeroOr(_) | Shape::Only(_) => {
                self.buckets(name, labels, histogram);
            }
        }
    }

    fn buckets(&mut self, name: &str, labels: &str, histogram: &Histogram<'_>) {
        if self.format == Format::Protobuf {
            return self.protobuf.histogram(labels, histogram);
        }
        let mut total = 0;
        let mut le = String::new();
        let bucket = format!("{name}_bucket");
        for (index, count) in histogram.counts.iter().enumerate() {
            total += count;
            le.clear();
            le.push_str("le=\"");
            push_bound(&mut le, histogram.bounds.get(index).copied());
            le.push('"');
            self.count(&bucket, &[labels, &le], total);
            if let Some(Some(exemplar)) = histogram.exemplars.get(index)
                && self.format == Format::OpenMetrics
            {
                self.exemplar(exemplar);
            }
        }
        self.sample(&format!("{name}_sum"), &[labels], histogram.sum);
        self.count(&format!("{name}_count"), &[labels], total);
    }

    /// Adds an exemplar to the last line.
    fn exemplar(&mut self, Exemplar { trace_id, took, at }: &Exemplar) {
        self.out.pop();
        write!(self.out, " # {{trace_id=\"{trace_id:032x}\"}} {} ", took.as_secs_f64())
            .expect(INFALLIBLE);
        self.end(Value::At(*at));
    }

    /// Ends the exposition.
    #[doc(hidden)]
    pub fn finish(&mut self) {
        if let Some(new_series) = self.new_series.take() {
            new_series.finish();
        }
        match self.format {
            Format::Text => {}
            Format::OpenMetrics => self.out.push_str("# EOF\n"),
            Format::Protobuf => self.protobuf.finish(),
        }
    }

    /// Writes families gathered by the `prometheus` crate.
    pub fn gathered(&mut self, families: &[MetricFamily]) {
        for family in families {
            let kind = match family.get_field_type() {
                MetricType::COUNTER => Kind::Counter,
                MetricType::HISTOGRAM => Kind::Histogram,
                MetricType::GAUGE | MetricType::SUMMARY | MetricType::UNTYPED => Kind::Gauge,
            };
            self.head(family.name(), family.help(), kind);
            for metric in family.get_metric() {
                let mut labels = String::new();
                for pair in metric.get_label() {
                    push_label(&mut labels, pair.name(), pair.value());
                }
                match kind {
                    Kind::Counter => {
                        let value = Value::Number(metric.get_counter().get_value());
                        self.lazy_counter(family.name(), &[&labels], value);
                    }
                    Kind::Gauge => {
                        let value = Value::Number(metric.get_gauge().get_value());
                        self.sample(family.name(), &[&labels], value);
                    }
                    Kind::Histogram => self.gathered_histogram(family.name(), &labels, metric),
                }
            }
        }
    }

    fn gathered_histogram(&mut self, name: &str, labels: &str, metric: &prometheus::proto::Metric) {
        let histogram = metric.get_histogram();
        let mut bounds = Vec::new();
        let mut counts = Vec::new();
        let mut below = 0;
        for bucket in histogram.get_bucket() {
            bounds.push(bucket.upper_bound());
            counts.push(bucket.cumulative_count() - below);
            below = bucket.cumulative_count();
        }
        counts.push(histogram.get_sample_count() - below);
        let mut sum = Value::Number(histogram.get_sample_sum());
        if self.is_new(name, &[labels]) {
            counts.fill(0);
            sum = Value::Count(0);
        }
        self.histogram(name, labels, (&bounds, &counts), sum);
    }
}

/// Appends `name="value"` to a list of labels, with escaping, and with a comma if necessary.
pub fn push_label(labels: &mut String, name: &str, value: &str) {
    if !labels.is_empty() {
        labels.push(',');
    }
    labels.push_str(name);
    labels.push_str("=\"");
    push_escaped(labels, value);
    labels.push('"');
}

/// Like [`push_label`], for any displayable value, without an intermediate string.
pub fn push_label_of(labels: &mut String, name: &str, value: &impl fmt::Display) {
    push_label(labels, name, "");
    labels.pop();
    let start = labels.len();
    write!(labels, "{value}").expect(INFALLIBLE);
    if has_special(&labels[start..]) {
        let plain = labels.split_off(start);
        push_escaped(labels, &plain);
    }
    labels.push('"');
}

/// Whether any character has to be escaped.
fn has_special(value: &str) -> bool {
    let is = |b: u8, special: u8| u8::from(b == special);
    // Without an early exit the compiler can vectorise this loop.
    value.bytes().fold(0, |any, b| any | is(b, b'\\') | is(b, b'"') | is(b, b'\n')) != 0
}

/// Appends the value of a label, with escaping.
pub fn push_escaped(out: &mut String, value: &str) {
    if !has_special(value) {
        return out.push_str(value);
    }
    for c in value.chars() {
        match c {
            '\\' => out.push_str("\\\\"),
            '"' => out.push_str("\\\""),
            '\n' => out.push_str("\\n"),
            c => out.push(c),
        }
    }
}

fn push_whole(out: &mut String, number: u64) {
    match u8::try_from(number) {
        // Most values have one digit.
        Ok(digit @ 0..10) => out.push((b'0' + digit).into()),
        Ok(_) | Err(_) => out.push_str(itoa::Buffer::new().format(number)),
    }
}

/// Writes a fraction with this many digits, without trailing zeros.
fn push_fraction<const DIGITS: usize>(out: &mut String, fraction: u32) {
    if fraction == 0 {
        return;
    }
    let mut digits = itoa::Buffer::new();
    let digits = digits.format(fraction);
    out.push_str(&".00000000"[..=DIGITS - digits.len()]);
    out.push_str(digits.trim_end_matches('0'));
}

/// Writes the upper bound of a bucket as Go formats it with `%g`, but never as an integer.
fn push_bound(out: &mut String, bound: Option<f64>) {
    match bound {
        None => out.push_str("+Inf"),
        Some(bound) if bound == 0.0 || (1e-4..1e6).contains(&bound) => {
            write!(out, "{bound:?}").expect(INFALLIBLE);
        }
        Some(bound) => {
            let text = format!("{bound:e}");
            let (digits, exponent) = text.split_once('e').unwrap_or((&text, "0"));
            write!(out, "{digits}e{:+03}", exponent.parse().unwrap_or(0)).expect(INFALLIBLE);
        }
    }
}

fn push_number(out: &mut String, number: f64) {
    if number.is_finite() {
        write!(out, "{number}").expect(INFALLIBLE);
    } else if number.is_nan() {
        out.push_str("NaN");
    } else {
        out.push_str(if number > 0.0 { "+Inf" } else { "-Inf" });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_are_written_with_their_labels_escaped() {
        let mut labels = String::new();
        push_label(&mut labels, "check", "a\"b\\c\nd");
        let mut writer = Writer::default();
        writer.sample("x", &[&labels, "", "le=\"1.0\""], Value::Number(0.5));
        writer.count("y", &[], 3);
        writer.sample("z", &[""], Value::Number(f64::NAN));
        assert_eq!(writer.take(), "x{check=\"a\\\"b\\\\c\\nd\",le=\"1.0\"} 0.5\ny 3\nz NaN\n");
        assert!(writer.is_empty());
    }

    #[test]
    fn times_are_written_from_their_parts_as_a_float_would_be() {
        let took = |nanos| Value::Took(Duration::from_nanos(nanos));
        let at = |millis| Value::At(Timestamp::from_millis(millis));
        for (value, text) in [
            (took(0), "0"),
            (took(1), "0.000000001"),
            (took(1_500_000_000), "1.5"),
            (took(12_000_000_000), "12"),
            (took(300_000_000), "0.3"),
            (took(10_123_456_789), "10.123456789"),
            (at(0), "0"),
            (at(1_795_183_200_120), "1795183200.12"),
            (at(1_795_183_200_001), "1795183200.001"),
            (at(-1_500), "-1.5"),
        ] {
            let mut writer = Writer::default();
            writer.close("x{a=\"", "b", value);
            assert_eq!(writer.take(), format!("x{{a=\"b\"}} {text}\n"));
        }
    }

    #[test]
    fn the_last_label_is_escaped_too() {
        let mut writer = Writer::default();
        let mut last = String::new();
        push_escaped(&mut last, "b\"c\\d\ne");
        writer.close("x{a=\"", &last, Value::Count(1));
        assert_eq!(writer.take(), "x{a=\"b\\\"c\\\\d\\ne\"} 1\n");
        let mut labels = String::from("x=\"y\"");
        push_label_of(&mut labels, "a", &"b\"c");
        push_label_of(&mut labels, "d", &1);
        assert_eq!(labels, "x=\"y\",a=\"b\\\"c\",d=\"1\"");
    }

    #[test]
    fn a_histogram_is_cumulated_and_its_bounds_are_floats() {
        let mut writer = Writer::default();
        assert_eq!(
            writer.histogram("h", "a=\"b\"", (&[0.5, 1.0], &[1, 2, 3]), Value::Number(7.5)),
            5
        );
        let text = writer.take();
        assert!(text.contains("h_bucket{a=\"b\",le=\"1.0\"} 3\n"), "{text}");
        assert!(
            text.contains(
                "h_bucket{a=\"b\",le=\"+Inf\"} 6\nh_sum{a=\"b\"} 7.5\nh_count{a=\"b\"} 6\n"
            )
        );
    }

    #[test]
    fn bounds_are_spelt_as_prometheus_spells_them() {
        for text in ["0.0", "1e-05", "2.5e-05", "0.0001", "0.25", "1.0", "100000.0", "1.5e+06"] {
            let mut out = String::new();
            push_bound(&mut out, text.parse().ok());
            assert_eq!(out, text);
        }
    }

    #[test]
    fn open_metrics_has_exemplars_and_an_end_and_the_text_format_has_neither() {
        let (took, at) = (Duration::from_millis(250), Timestamp::from_millis(1500));
        let exemplars = [Some(Exemplar { trace_id: 0xab, took, at })];
        let (bounds, counts, sum) = (&[0.5][..], &[1, 0][..], Value::Took(took));
        let write = |format| {
            let mut writer = Writer::new(format);
            writer.head("a_total", "\"A\".", Kind::Counter);
            writer.series(
                "h",
                "",
                &Histogram { bounds, counts, sum, exemplars: &exemplars, native: None },
            );
            writer.finish();
            writer.take()
        };
        let rest = "h_bucket{le=\"+Inf\"} 1\nh_sum 0.25\nh_count 1\n";
        let text = "# HELP a_total \"A\".\n# TYPE a_total counter\nh_bucket{le=\"0.5\"} 1\n";
        assert_eq!(write(Format::Text), [text, rest].concat());
        let open = "# HELP a \\\"A\\\".\n# TYPE a counter\n\
                    h_bucket{le=\"0.5\"} 1 # {trace_id=\"000000000000000000000000000000ab\"} 0.25 1.5\n";
        assert_eq!(write(Format::OpenMetrics), [open, rest, "# EOF\n"].concat());
    }

    #[test]
    fn what_the_crate_gathers_is_written_in_the_same_words() {
        let histogram = prometheus::Histogram::with_opts(
            prometheus::HistogramOpts::new("h", "Help.").buckets(vec![1.0]),
        )
        .unwrap();
        histogram.observe(0.5);
        histogram.observe(2.0);
        let registry = prometheus::Registry::new();
        registry.register(Box::new(histogram)).unwrap();
        let mut writer = Writer::default();
        writer.gathered(&registry.gather());
        assert_eq!(
            writer.take(),
            "# HELP h Help.\n# TYPE h histogram\nh_bucket{le=\"1.0\"} 1\nh_bucket{le=\"+Inf\"} 2\n\
             h_sum 2.5\nh_count 2\n"
        );
    }
}
