//! Reads the `rollcall.dev/` annotations of an object.
//!
//! They are untrusted. They can name a port and a path but no host, file or program, and every
//! number is bounded. An invalid one is ignored and reported; the others still apply.

use std::{collections::BTreeMap, num::NonZeroU32, ops::RangeInclusive, time::Duration};

use serde::de::{Visitor as _, value};

use rollcall_judge::incident::dependencies::MAX_DEPENDENCIES;
use rollcall_model::{closed_set, duration::Period, redact, share, spelling};
use rollcall_monitor::profiles;
use rollcall_probe::{
    http::StatusSet,
    kubernetes::{Action, HttpGet, Transport},
};

use super::profile::PartialProfile;

const PREFIX: &str = "rollcall.dev/";

/// How users of Prometheus' blackbox exporter mark Services and Ingresses.
const PROMETHEUS_PROBE: &str = "prometheus.io/probe";

/// Maximum number of checks that the annotations of one object define, and that a Service or an
/// Ingress gets without them.
pub(super) const MAX_CHECKS: usize = 16;

/// Maximum length of a value in bytes.
const MAX_VALUE: usize = 1024;

const INTERVALS: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(86_400);
const TIMEOUTS: RangeInclusive<Duration> = Duration::from_millis(10)..=Duration::from_secs(60);
const GRACES: RangeInclusive<Duration> = Duration::ZERO..=Duration::from_secs(3600);

closed_set! {
    /// The kinds of objects that have annotations. Agents of earlier releases cannot read work that has a Namespace.
    #[derive(serde::Serialize, serde::Deserialize)]
    pub(super) Kind {
        Pod = "Pod",
        Service = "Service",
        Ingress = "Ingress",
        HttpRoute = "HTTPRoute",
        GrpcRoute = "GRPCRoute",
        Namespace = "Namespace",
    }
}

/// All keys, with the kinds they apply to. Those that describe one object, such as its ports or what it answers, do
/// not apply to a Namespace.
const KEYS: &[(&str, &[Kind])] = {
    const ANY: &[Kind] = Kind::ALL;
    const PROBED: &[Kind] =
        &[Kind::Pod, Kind::Service, Kind::Ingress, Kind::HttpRoute, Kind::GrpcRoute];
    const WITH_PORTS: &[Kind] = &[Kind::Pod, Kind::Service];
    &[
        ("probe", ANY),
        ("probe.http", WITH_PORTS),
        ("probe.https", WITH_PORTS),
        ("probe.tcp", WITH_PORTS),
        ("probe.grpc", WITH_PORTS),
        ("inherit", &[Kind::Pod]),
        ("path", &[Kind::Ingress, Kind::HttpRoute]),
        ("port", &[Kind::Ingress, Kind::HttpRoute, Kind::GrpcRoute]),
        ("interval", ANY),
        ("timeout", ANY),
        ("failures-before-critical", ANY),
        ("success-before-passing", ANY),
        ("expected-status", PROBED),
        ("body-contains", PROBED),
        ("slo-objective", ANY),
        ("depends-on", PROBED),
        ("startup-grace", &[Kind::Pod, Kind::Namespace]),
        ("active-replicas", &[Kind::Pod]),
        ("maintenance-until", &[Kind::Pod, Kind::Namespace]),
        ("address-family", WITH_PORTS),
        ("description", ANY),
        ("runbook-url", ANY),
        ("severity", ANY),
    ]
};

/// The keys that are read on a Deployment or another controller, and not only on its pod template.
const OF_CONTROLLER: [&str; 6] =
    ["probe", "severity", "description", "runbook-url", "depends-on", "active-replicas"];

/// What the annotations of an object say.
#[derive(Debug, Default)]
pub(super) struct Annotations {
    /// Whether the object opts in or out, if it says.
    pub(super) probe: Option<bool>,
    pub(super) checks: Vec<Defined>,
    /// Whether kubelet's probes become checks, if it says.
    pub(super) inherit: Option<bool>,
    pub(super) path: Option<String>,
    /// Where clients reach an Ingress or a route.
    pub(super) port: Option<u16>,
    pub(super) startup_grace: Option<Duration>,
    /// How many pods of a workload are meant to serve, while the others stand by.
    pub(super) active_replicas: Option<usize>,
    pub(super) maintenance_until: Option<jiff::Timestamp>,
    /// The names of services, as written.
    dependencies: Vec<String>,
    pub(super) family: Family,
    pub(super) tuning: Tuning,
    /// It has no labels.
    pub(super) profile: PartialProfile,
    /// What is wrong, one line for each annotation.
    pub(super) problems: Vec<String>,
}

/// A check that an annotation defines.
#[derive(Debug)]
pub(super) struct Defined {
    /// The annotation's whole key.
    pub(super) key: String,
    pub(super) id: String,
    /// A number or a name.
    pub(super) port: String,
    pub(super) action: Action,
}

/// Settings for all checks of an object.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Tuning {
    pub(super) interval: Option<Duration>,
    pub(super) timeout: Option<Duration>,
    pub(super) failures: Option<NonZeroU32>,
    pub(super) successes: Option<NonZeroU32>,
    pub(super) expected_status: Option<StatusSet>,
    pub(super) body_contains: Option<String>,
    pub(super) slo_objective: Option<f64>,
    /// Whether the target may end by itself, as the pod of a Job does. No annotation says this.
    pub(super) may_complete: bool,
}

/// Which of an object's addresses are probed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Family {
    /// The first, as kubelet does.
    #[default]
    Primary,
    Ipv4,
    Ipv6,
    Both,
}

impl Annotations {
    pub(super) fn read(kind: Kind, all: &BTreeMap<String, String>) -> Self {
        let mut read = Self::default();
        for (key, value) in all {
            if let Some(name) = key.strip_prefix(PREFIX)
                && let Err(problem) = read.take(kind, name, value.trim())
            {
                read.complain(key, &redact::quotations(&problem, value));
            }
        }
        let for_prometheus = all.get(PROMETHEUS_PROBE).is_some_and(|value| value == "true");
        if !read.checks.is_empty()
            || (for_prometheus && ![Kind::Pod, Kind::Namespace].contains(&kind))
        {
            read.probe.get_or_insert(true);
        }
        read
    }

    /// Reads the annotations of a controller. Charts often give it those of its pod `template` too, which is no mistake.
    pub(super) fn of_controller(
        all: &BTreeMap<String, String>,
        template: &BTreeMap<String, String>,
    ) -> Self {
        let mut read = Self::read(Kind::Pod, all);
        for key in all.keys().filter(|key| !template.contains_key(*key)) {
            let is_invalid = read.problems.iter().any(|line| line.starts_with(&format!("{key}: ")));
            let name = key.strip_prefix(PREFIX);
            if name.is_some_and(|name| !OF_CONTROLLER.contains(&name)) && !is_invalid {
                read.complain(key, "has no effect here; put it on the pod template");
            }
        }
        read
    }

    /// The value of the metadata key `depends_on` for an object in this namespace.
    pub(super) fn depends_on(&self, namespace: &str) -> Option<String> {
        let whole = |name: &String| {
            if name.contains('.') { name.clone() } else { format!("{name}.{namespace}") }
        };
        let names: Vec<_> = self.dependencies.iter().map(whole).collect();
        (!names.is_empty()).then(|| names.join(","))
    }

    /// Records what is wrong with an annotation.
    pub(super) fn complain(&mut self, key: &str, problem: &str) {
        let problem: String = problem.chars().filter(|c| !c.is_control()).take(200).collect();
        self.problems.push(format!("{key}: {problem}"));
    }

    fn take(&mut self, kind: Kind, name: &str, value: &str) -> Result<(), String> {
        // `probe.http.admin` is the check `admin`.
        let (key, id) = match name.strip_prefix("probe.").and_then(|rest| rest.split_once('.')) {
            Some((_, id)) => (&name[..name.len() - id.len() - 1], Some(id)),
            None => (name, None),
        };
        let Some((_, kinds)) = KEYS.iter().find(|(known, _)| *known == key) else {
            return Err(unknown(key));
        };
        if !kinds.contains(&kind) {
            return Err(format!("does not apply to objects of the kind {}", kind.as_str()));
        }
        if value.len() > MAX_VALUE {
            return Err(format!("is longer than {MAX_VALUE} bytes"));
        }
        let (tuning, profile) = (&mut self.tuning, &mut self.profile);
        match key {
            "probe" => self.probe = Some(boolean(value)?),
            "inherit" => self.inherit = Some(boolean(value)?),
            "path" if value.starts_with('/') => self.path = Some(value.to_owned()),
            "path" => return Err("must start with a slash".to_owned()),
            "port" => self.port = Some(port(value)?),
            "startup-grace" => self.startup_grace = Some(duration(value, &GRACES)?),
            "active-replicas" => self.active_replicas = count(value)?.get().try_into().ok(),
            "maintenance-until" => self.maintenance_until = Some(moment(value)?),
            "depends-on" => self.dependencies = services(value)?,
            "address-family" => self.family = family(value)?,
            "interval" => tuning.interval = Some(duration(value, &INTERVALS)?),
            "timeout" => tuning.timeout = Some(duration(value, &TIMEOUTS)?),
            "failures-before-critical" => tuning.failures = Some(count(value)?),
            "success-before-passing" => tuning.successes = Some(count(value)?),
            "expected-status" => tuning.expected_status = Some(statuses(value)?),
            "body-contains" => tuning.body_contains = Some(value.to_owned()),
            "slo-objective" => tuning.slo_objective = Some(objective(value)?),
            "description" => {
                profile.description = profiles::one_line(value, profiles::MAX_DESCRIPTION);
            }
            "runbook-url" => profile.runbook_url = Some(profiles::runbook_url(value)?),
            "severity" => profile.never_pages = Some(is_warning(value)?),
            _ if self.checks.len() == MAX_CHECKS => {
                return Err(format!("annotations can define at most {MAX_CHECKS} checks"));
            }
            _ => {
                let protocol = key.trim_start_matches("probe.");
                let (port, action) = check(protocol, value)?;
                let (key, id) = (format!("{PREFIX}{name}"), id.unwrap_or(protocol).to_owned());
                self.checks.push(Defined { key, id, port, action });
            }
        }
        Ok(())
    }
}

/// Whether an annotation is one of those that are read here.
pub(super) fn is_ours(key: &str) -> bool {
    key.starts_with(PREFIX) || key == PROMETHEUS_PROBE
}

fn unknown(key: &str) -> String {
    let distances = KEYS.iter().map(|(known, _)| (spelling::distance(key, known), known));
    match distances.min() {
        Some((..=3, known)) => format!("unknown annotation; did you mean {PREFIX}{known}?"),
        Some(_) | None => "unknown annotation".to_owned(),
    }
}

/// Reads `:PORT/REST`; the colon is optional.
fn check(protocol: &str, value: &str) -> Result<(String, Action), String> {
    let value = value.strip_prefix(':').unwrap_or(value);
    let (port, rest) = value.split_once('/').unwrap_or((value, ""));
    if port.is_empty() || !port.chars().all(|c| c.is_ascii_alphanumeric() || c == '-') {
        return Err("expected a port without a host, such as \":8080/healthz\"".to_owned());
    }
    let http = |transport| {
        Action::Http(HttpGet { path: format!("/{rest}"), transport, ..HttpGet::default() })
    };
    let action = match protocol {
        "http" => http(Transport::Plain),
        "https" => http(Transport::UnverifiedTls),
        "grpc" => Action::Grpc { service: rest.to_owned(), transport: Transport::Plain },
        _ if rest.is_empty() => Action::Tcp,
        _ => return Err("expected only a port, such as \":5432\"".to_owned()),
    };
    Ok((port.to_owned(), action))
}

fn boolean(value: &str) -> Result<bool, String> {
    value.to_ascii_lowercase().parse().map_err(|_| "expected \"true\" or \"false\"".to_owned())
}

fn is_warning(severity: &str) -> Result<bool, String> {
    match severity.to_ascii_lowercase().as_str() {
        "warning" => Ok(true),
        "critical" => Ok(false),
        _ => Err("expected warning or critical".to_owned()),
    }
}

fn duration(value: &str, range: &RangeInclusive<Duration>) -> Result<Duration, String> {
    let duration = value.parse::<Period>().map_err(|error| error.to_string())?.get();
    let (least, most) = (Period::from(*range.start()), Period::from(*range.end()));
    range
        .contains(&duration)
        .then_some(duration)
        .ok_or_else(|| format!("must be {least} to {most}"))
}

fn moment(value: &str) -> Result<jiff::Timestamp, String> {
    let expected = "expected a time with its offset, such as \"2026-11-20T16:00:00Z\"";
    value.parse().map_err(|_| expected.to_owned())
}

fn services(value: &str) -> Result<Vec<String>, String> {
    let names: Vec<_> = value.split(',').map(|name| name.trim().to_owned()).collect();
    let is_label = |label: &str| {
        let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        !label.is_empty() && label.chars().all(is_allowed)
    };
    if names.len() > MAX_DEPENDENCIES {
        Err(format!("names more than {MAX_DEPENDENCIES} services"))
    } else if names.iter().all(|name| name.split('.').all(is_label)) {
        Ok(names)
    } else {
        Err("expected names with commas between them, such as \"redis, db.other\"".to_owned())
    }
}

fn port(value: &str) -> Result<u16, String> {
    let port = value.parse().ok().filter(|port| *port != 0);
    port.ok_or_else(|| "expected a number from 1 to 65535".to_owned())
}

fn count(value: &str) -> Result<NonZeroU32, String> {
    let count = value.parse::<NonZeroU32>().ok().filter(|count| count.get() <= 100);
    count.ok_or_else(|| "expected a number from 1 to 100".to_owned())
}

fn statuses(value: &str) -> Result<StatusSet, String> {
    value.parse::<StatusSet>().map_err(|error| error.to_string())
}

fn objective(value: &str) -> Result<f64, String> {
    let share = value.parse().or_else(|_| share::Spelling.visit_str::<value::Error>(value));
    let share = share.ok().filter(|share| 0.0 < *share && *share < 1.0);
    share.ok_or_else(|| "expected a share between 0 and 1, such as 99.9% or 0.999".to_owned())
}

fn family(value: &str) -> Result<Family, String> {
    match value.to_ascii_lowercase().as_str() {
        "primary" => Ok(Family::Primary),
        "ipv4" => Ok(Family::Ipv4),
        "ipv6" => Ok(Family::Ipv6),
        "both" => Ok(Family::Both),
        _ => Err("expected primary, ipv4, ipv6 or both".to_owned()),
    }
}
