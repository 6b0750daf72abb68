//! The `traces` section of the configuration, and the standard variables that stand in for it.
//!
//! The OpenTelemetry crates read the variables for headers and for the resource themselves.

use std::{num::NonZeroU32, path::PathBuf, time::Duration};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tracing::warn;

use rollcall_model::{
    section::{Flaw, Section, flaws},
    share::Share,
};
use rollcall_probe::tls;

use crate::http::Destination;

/// Traces of probes and API requests. See [Traces](traces.md).
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Traces")]
#[non_exhaustive]
pub struct Config {
    /// The URL of an OTLP receiver, such as `http://collector:4318`. Default:
    /// `OTEL_EXPORTER_OTLP_ENDPOINT`; without either, nothing is traced.
    pub endpoint: Option<String>,
    /// `http` or `grpc`. Default: `OTEL_EXPORTER_OTLP_PROTOCOL`, else `http`.
    pub protocol: Option<Transport>,
    /// The share of probes and requests that are traced. Default: `OTEL_TRACES_SAMPLER`, else 1%.
    pub sample: Option<Share>,
    /// At most this many of them a second.
    pub max_per_second: NonZeroU32,
    /// Failures are traced whatever the share, up to this many a second.
    pub max_failures_per_second: NonZeroU32,
    /// TLS settings for an `https://` URL.
    pub tls: tls::Spec,
}

/// How OTLP is carried.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "TraceProtocol")]
#[non_exhaustive]
pub enum Transport {
    /// Protobuf over HTTP, usually on port 4318.
    Http,
    /// gRPC, usually on port 4317.
    Grpc,
}

impl Default for Config {
    fn default() -> Self {
        const TEN: NonZeroU32 = NonZeroU32::new(10).expect("ten is not zero");
        Self {
            endpoint: None,
            protocol: None,
            sample: None,
            max_per_second: TEN,
            max_failures_per_second: TEN,
            tls: tls::Spec::default(),
        }
    }
}

/// What holds for a daemon that traces.
#[derive(Debug, Clone, PartialEq)]
pub struct Settings {
    pub(super) destination: Destination,
    pub(super) protocol: Transport,
    pub(super) sample: Share,
    pub(super) max_per_second: NonZeroU32,
    pub(super) max_failures_per_second: NonZeroU32,
}

/// Looks up a variable.
type Environment<'a> = &'a dyn Fn(&str) -> Option<String>;

impl Config {
    /// The settings with the variables of this process; `None` if nothing is traced.
    #[doc(hidden)]
    pub fn settings(&self) -> Result<Option<Settings>, String> {
        self.resolve(&|name| std::env::var(name).ok().filter(|value| !value.is_empty()))
    }

    pub(super) fn resolve(&self, env: Environment<'_>) -> Result<Option<Settings>, String> {
        let is = |name, value: &str| env(name).is_some_and(|it| it.eq_ignore_ascii_case(value));
        let otlp = |name: &str| {
            let general = || env(&format!("OTEL_EXPORTER_OTLP_{name}"));
            env(&format!("OTEL_EXPORTER_OTLP_TRACES_{name}")).or_else(general)
        };
        let is_off = is("OTEL_SDK_DISABLED", "true") || is("OTEL_TRACES_EXPORTER", "none");
        let endpoint = self.endpoint.clone().or_else(|| otlp("ENDPOINT"));
        let Some(endpoint) = endpoint.filter(|_| !is_off) else { return Ok(None) };
        let protocol = self.protocol.unwrap_or_else(|| transport(otlp("PROTOCOL").as_deref()));
        // For gRPC, the specification allows `host:port`.
        let endpoint = if protocol == Transport::Grpc
            && self.endpoint.is_none()
            && !endpoint.contains("://")
        {
            let is_plain = otlp("INSECURE").is_some_and(|it| it.eq_ignore_ascii_case("true"));
            format!("{}://{endpoint}", if is_plain { "http" } else { "https" })
        } else {
            endpoint
        };
        let mut tls = self.tls.clone();
        for (file, name) in [
            (&mut tls.ca_file, "CERTIFICATE"),
            (&mut tls.cert_file, "CLIENT_CERTIFICATE"),
            (&mut tls.key_file, "CLIENT_KEY"),
        ] {
            *file = file.take().or_else(|| otlp(name).map(PathBuf::from));
        }
        let mut destination = Destination::new(&endpoint, None, &tls)?;
        // The variable for traces alone is used as it is.
        let is_whole =
            self.endpoint.is_none() && env("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT").is_some();
        if protocol == Transport::Http && !is_whole {
            destination = destination.ending_in("/v1/traces");
        }
        if let Some(millis) = otlp("TIMEOUT").and_then(|it| it.parse().ok()).filter(|it| *it > 0) {
            destination.timeout = Duration::from_millis(millis);
        }
        Ok(Some(Settings {
            destination,
            protocol,
            sample: self.sample.unwrap_or_else(|| sampler(env)),
            max_per_second: self.max_per_second,
            max_failures_per_second: self.max_failures_per_second,
        }))
    }
}

/// The transport for a value of `OTEL_EXPORTER_OTLP_PROTOCOL`.
fn transport(name: Option<&str>) -> Transport {
    match name.map(str::to_ascii_lowercase).as_deref() {
        Some("grpc") => Transport::Grpc,
        // A collector takes both encodings at the same URL.
        Some("http/protobuf" | "http/json") | None => Transport::Http,
        Some(protocol) => {
            warn!(protocol, "Unknown OTLP protocol; using http/protobuf");
            Transport::Http
        }
    }
}

/// The share that `OTEL_TRACES_SAMPLER` stands for. A caller's decision is followed in any case.
/// As the specification asks, a value that cannot be used counts as not set.
fn sampler(env: Environment<'_>) -> Share {
    let Some(name) = env("OTEL_TRACES_SAMPLER") else { return Share::percent(1) };
    match name.to_ascii_lowercase().trim_start_matches("parentbased_") {
        "always_on" => Share::percent(100),
        "always_off" => Share::percent(0),
        "traceidratio" => {
            let ratio = env("OTEL_TRACES_SAMPLER_ARG").map_or(Ok(1.0), |it| it.parse::<f64>());
            let share = ratio.ok().and_then(|it| Share::deserialize(serde_json::json!(it)).ok());
            share.unwrap_or_else(|| {
                warn!("OTEL_TRACES_SAMPLER_ARG is no number from 0 to 1; using 1");
                Share::percent(100)
            })
        }
        sampler => {
            warn!(sampler, "This sampler is not supported; tracing 1%, or set `traces.sample`");
            Share::percent(1)
        }
    }
}

impl Section for Config {
    fn problems(&self) -> Vec<Flaw> {
        // Without an endpoint the variables apply, which may have been meant for another program.
        let problem = self.endpoint.as_ref().and_then(|_| self.settings().err());
        flaws([problem.map(|why| Flaw::error("endpoint", format!("cannot send traces: {why}")))])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolve(config: &Config, variables: &[(&str, &str)]) -> String {
        let env = |name: &str| {
            let found = variables.iter().find(|(key, _)| name == format!("OTEL_{key}"));
            found.map(|(_, value)| (*value).to_owned())
        };
        match config.resolve(&env) {
            Ok(Some(it)) => format!("{} {:?} {}", it.destination.url(), it.protocol, it.sample),
            Ok(None) => "off".into(),
            Err(problem) => problem,
        }
    }

    #[test]
    fn the_standard_variables_stand_in_for_the_file() {
        let base = ("EXPORTER_OTLP_ENDPOINT", "http://a:1");
        let ratio =
            [base, ("TRACES_SAMPLER", "parentbased_traceidratio"), ("TRACES_SAMPLER_ARG", "0.25")];
        let grpc = [("EXPORTER_OTLP_ENDPOINT", "a:1"), ("EXPORTER_OTLP_PROTOCOL", "GRPC")];
        let cases: [(&[_], _); 12] = [
            (&[], "off"),
            (&[base], "http://a:1/v1/traces Http 1%"),
            (&[base, ("SDK_DISABLED", "TRUE")], "off"),
            (&[base, ("EXPORTER_OTLP_TRACES_ENDPOINT", "http://b/in")], "http://b/in Http 1%"),
            (&[base, ("EXPORTER_OTLP_PROTOCOL", "grpc")], "http://a:1/ Grpc 1%"),
            (&ratio, "http://a:1/v1/traces Http 25%"),
            (&[base, ("EXPORTER_OTLP_PROTOCOL", "http/json")], "http://a:1/v1/traces Http 1%"),
            (&grpc, "https://a:1/ Grpc 1%"),
            (&[grpc[0], grpc[1], ("EXPORTER_OTLP_INSECURE", "true")], "http://a:1/ Grpc 1%"),
            (&[base, ("TRACES_SAMPLER", "ALWAYS_ON")], "http://a:1/v1/traces Http 100%"),
            (
                &[base, ("TRACES_SAMPLER", "parentbased_jaeger_remote")],
                "http://a:1/v1/traces Http 1%",
            ),
            (&[base, ratio[1], ("TRACES_SAMPLER_ARG", "2")], "http://a:1/v1/traces Http 100%"),
        ];
        for (variables, expected) in cases {
            assert_eq!(resolve(&Config::default(), variables), expected);
        }
        let (endpoint, sample) = (Some("http://file".into()), Some(Share::percent(5)));
        let file = Config { endpoint, sample, ..Config::default() };
        assert_eq!(resolve(&file, &ratio), "http://file/v1/traces Http 5%");
    }
}
