//! A check in the configuration file, and its conversion to a [`Definition`].

mod dial;
mod latency;
mod module;
mod steps;
pub(super) mod target;
pub(super) mod warn;

use std::{
    borrow::Cow,
    num::{NonZeroU16, NonZeroU32},
    sync::Arc,
    time::Duration,
};

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::Deserialize;
use serde_json::json;

use rollcall_judge::{Thresholds, Verdict};
use rollcall_model::{CheckId, Pace, Schedule, Tripwire, duration::Period};
use rollcall_monitor::checks::Definition;
use rollcall_probe::{self as probe, Probe};

use self::target::Target;
use super::{
    destination,
    diagnostic::{Location, Problem},
    program,
    read::{Fidelity, Reader, Reading},
    scalar::{Address, Id, Jitter, Objective},
    tree::Node,
};
pub use crate::compat::file::Check;

const DEFAULT_INTERVAL: Duration = Duration::from_secs(10);
const DEFAULT_FAILURES: NonZeroU32 = NonZeroU32::new(3).expect("not zero");

/// The minimum and maximum of `confirm_within`.
const CONFIRM_WITHIN: (Duration, Duration) = (Duration::from_millis(10), Duration::from_secs(60));

/// The default timeout, unless the interval is so short that it would cause skipped runs.
const LONGEST_DEFAULT_TIMEOUT: Duration = Duration::from_secs(2);

/// How to check an instance: how to probe it, how often, and how many results in a row decide.
/// Exactly one of `http`, `tcp`, `grpc`, `udp`, `h2ping`, `certificate`, `dns`, `etcd`, `icmp`, `exec`,
/// `websocket` and `steps` must be given, or else `module`. Except for `exec` and `steps`, its value can be a string, the
/// [short form](#short-forms).
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(transform = by_one_protocol)]
#[schemars(rename = "Check")]
pub(crate) struct CheckEntry {
    /// The id of the check in metrics and in the API; unique within the service. Default: the
    /// protocol's name, such as `http`.
    pub(crate) id: Option<Id<CheckId>>,
    /// A human-readable name. Default: none.
    pub(crate) name: Option<String>,
    /// Notes for people, shown by the API. Results never change them. Default: none.
    pub(crate) notes: Option<String>,
    /// The host to probe, if not the instance's. Default: the instance's address.
    pub(crate) address: Option<Address>,
    /// The port to probe, if not the instance's. Default: the instance's port.
    pub(crate) port: Option<NonZeroU16>,
    /// Probe with an HTTP request. Default: none.
    pub(crate) http: Option<probe::http::HttpSpec>,
    /// Probe by opening a TCP connection. Default: none.
    pub(crate) tcp: Option<probe::tcp::Spec>,
    /// Probe with the gRPC health checking protocol. Default: none.
    pub(crate) grpc: Option<probe::grpc::GrpcSpec>,
    /// Probe with a UDP datagram. Default: none.
    pub(crate) udp: Option<probe::udp::Spec>,
    /// Probe with an HTTP/2 PING frame. Default: none.
    pub(crate) h2ping: Option<probe::h2ping::Spec>,
    /// Check the TLS certificate and its remaining lifetime. Default: none.
    pub(crate) certificate: Option<probe::certificate::Spec>,
    /// Probe a DNS server with a query. Default: none.
    pub(crate) dns: Option<probe::dns::Spec>,
    /// Check all members of an etcd cluster. Default: none.
    pub(crate) etcd: Option<probe::etcd::Spec>,
    /// Probe with ICMP echo requests (ping). Default: none.
    pub(crate) icmp: Option<probe::icmp::Spec>,
    /// Probe by running a program. Default: none.
    pub(crate) exec: Option<probe::exec::Spec>,
    /// Probe with a WebSocket handshake, and optionally a message. Default: none.
    pub(crate) websocket: Option<probe::websocket::Spec>,
    /// Probe with 1 to 16 HTTP requests in order, all within one `timeout`. Default: none.
    pub(crate) steps: Option<probe::steps::Spec>,
    /// Probe as this module of `blackbox.modules_file` says. Its `timeout` is the check's default, up
    /// to four fifths of the interval. Not with `dial` or `tripwire`. Default: none.
    pub(crate) module: Option<String>,
    /// The target of `module`, as `/probe` takes it. `{instance}` stands for the instance's address
    /// and port, as in `https://{instance}/healthz`. Default: `{instance}`.
    pub(crate) target: Option<String>,
    /// The time from the start of one probe to the start of the next. A shorter interval detects
    /// failures earlier but puts more load on the target. At least two ticks of the scheduler
    /// (`scheduler.tick`), at most 7d. Default: 10s.
    pub(crate) interval: Option<Period>,
    /// The time limit for one probe, including name resolution; a probe that takes longer has
    /// failed. Runs that come due while a probe is in flight are skipped, so the timeout should be
    /// shorter than the interval. 1ms to 7d. Default: 2s, or four fifths of the interval if that is
    /// shorter.
    pub(crate) timeout: Option<Period>,
    /// A probe that succeeds but takes longer than this, including name resolution, is a warning
    /// with the reason `timeout_response`. No effect on a `udp` check that needs no response.
    /// Default: none.
    pub(crate) warning_latency: Option<Period>,
    /// Like `warning_latency`, but such a probe is a failure. Unlike with `timeout`, it runs to its
    /// end, so its duration is measured. Default: none.
    pub(crate) critical_latency: Option<Period>,
    /// How far a probe may randomly move from its scheduled time, as a share of the interval, to
    /// keep many checks from running in lockstep. `5%` or 0.05, at most 50%. Default: 5%.
    pub(crate) jitter: Option<Jitter>,
    /// How long to wait after an instance is registered before its first probe, to give it time to
    /// start. At most 7d. Default: 0s.
    pub(crate) initial_delay: Option<Period>,
    /// Number of successes in a row before the status becomes passing. A higher number keeps a
    /// flapping instance out longer. Default: 1.
    pub(crate) success_before_passing: Option<NonZeroU32>,
    /// Number of failures in a row before the status becomes warning. Default:
    /// `failures_before_critical`, so that there is no warning.
    pub(crate) failures_before_warning: Option<NonZeroU32>,
    /// Number of failures in a row before the status becomes critical. A higher number tolerates
    /// more lost probes but detects failures later. Default: 3.
    pub(crate) failures_before_critical: Option<NonZeroU32>,
    /// Maximum number of extra probes that confirm the first failure of a healthy or new check. They
    /// follow at short intervals instead of waiting for the next scheduled run, and count like any
    /// other probe, with the whole timeout. Over time there is at most one of them per interval. 0 to
    /// 10; with 0, the check waits for its next run. Default: 3.
    #[schemars(range(max = 10))]
    pub(crate) confirm_probes: Option<u8>,
    /// The time over which the confirming probes are spread. 10ms to 1m. Default: 1s.
    pub(crate) confirm_within: Option<Period>,
    /// The maximum number of intervals between two probes of a target that stays critical. After
    /// ten failures more than needed for critical, it is probed at every second interval only,
    /// after another ten at every fourth, and so on up to this number, as long as that is within two
    /// minutes. The first success, maintenance and `rollcall recheck` restore the normal rate. A
    /// recovery is seen that much later. 1 to 16; 1 means no backoff. Default: 1.
    #[schemars(range(min = 1, max = 16))]
    pub(crate) max_backoff: Option<u8>,
    /// Whether to keep an idle connection open to the target, in order to detect a crashed process
    /// at once: when the connection closes, the target is probed immediately. With `http` and `grpc`,
    /// it is a connection that has completed the check's request and that the server keeps open. With
    /// `tcp` and `h2ping`, it is a silent one, which blocks or upsets some servers. Unless this is
    /// set to true, an HTTP target whose probes fail or slow down beside the connection gets no more.
    /// Default: true for `grpc`, and for `http` with a read-only method or `keep_alive`, if more than
    /// one failure in a row is needed for critical.
    pub(crate) tripwire: Option<bool>,
    /// The availability that the service should have, for its error budget and reports; the highest of
    /// its checks counts. Between 0 and 1, written as `99%` or 0.99. Burning the budget pages only if
    /// this is set. Default: 0.99.
    pub(crate) slo_objective: Option<Objective>,
    /// Confirms that an interval below one second is intended, which turns off the warning about
    /// it. Default: false.
    pub(crate) allow_fast_interval: Option<bool>,
    /// How to resolve the target's name and connect to it. Without it, the whole `dial` section of
    /// `check_defaults` applies. Not available for `exec`. Default: the first address that accepts
    /// the connection, as resolved by the system.
    pub(crate) dial: Option<probe::dial::Spec>,
}

/// Keys that cannot be shared through `check_defaults`.
fn own_keys() -> impl Iterator<Item = &'static str> {
    let probes = probe::ProbeType::probed().map(probe::ProbeType::as_str);
    ["id", "name", "notes", "address", "port", "module", "target"].into_iter().chain(probes)
}

/// Adds a constraint to the schema that the type does not express: exactly one protocol.
fn by_one_protocol(schema: &mut Schema) {
    let keys = probe::ProbeType::probed().map(probe::ProbeType::as_str).chain(["module"]);
    let options: Vec<_> = keys.map(|key| json!({ "required": [key] })).collect();
    schema.insert("oneOf".to_owned(), options.into());
}

/// The schema of `check_defaults`: a `CheckEntry` without the keys that cannot be shared.
#[derive(Debug)]
pub struct CheckDefaults;

impl JsonSchema for CheckDefaults {
    fn schema_name() -> Cow<'static, str> {
        "CheckDefaults".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let mut schema = CheckEntry::json_schema(generator);
        schema.remove("oneOf");
        schema.insert("description".to_owned(), "Defaults for all checks.".into());
        if let Some(keys) = schema.get_mut("properties").and_then(|keys| keys.as_object_mut()) {
            keys.retain(|key, _| own_keys().all(|own| own != key));
        }
        schema
    }
}

/// A definition with its position in the file.
#[derive(Debug, Clone)]
pub(super) struct Defined {
    pub definition: Arc<Definition>,
    pub place: Location,
    pub target: Target,
    /// Whether its id is written, rather than the protocol's name.
    pub is_named: bool,
}

/// Whether probes of a protocol go to a port.
fn uses_port(protocol: probe::ProbeType) -> bool {
    protocol.uses_network() && protocol != probe::ProbeType::Icmp
}

/// What the checks of a service share.
#[derive(Debug, Clone, Copy)]
pub(super) struct Common<'a> {
    /// Defaults for settings that a check does not have, in order of precedence.
    pub defaults: &'a [&'a CheckEntry],
    /// The scheduler's tick, if it is valid.
    pub tick: Option<Duration>,
    /// The modules of `blackbox_exporter`, if their file is valid.
    pub modules: Option<&'a probe::blackbox::Modules>,
}

/// Reads a `check_defaults` section.
pub(super) fn defaults(reader: &mut Reader<'_>, parent: &mut Node) -> CheckEntry {
    let Some(mut entry) = parent.take("check_defaults") else { return CheckEntry::default() };
    target::normalize(&mut entry.value);
    for key in own_keys() {
        if let Some(found) = entry.value.entry(key) {
            let location = reader.place(&found.key_span);
            reader.report(
                Problem::error(format!("`{key}` cannot have a default for all checks"))
                    .at(location, "must be set in each check"),
            );
        }
    }
    reader.read(entry.value).map(|reading| reading.value).unwrap_or_default()
}

/// Reads one check.
pub(super) fn check(reader: &mut Reader<'_>, node: &Node, common: Common<'_>) -> Option<Defined> {
    let mut node = node.clone();
    target::normalize(&mut node);
    let (node, mut rest) = (&node, node.clone());
    let short = target::take_short_forms(reader, &mut rest);
    let Reading { value, fidelity } = reader.read::<CheckEntry>(rest)?;
    let (specs, mut endpoint) = short?;
    let merged = value.with_module(common.defaults, common.modules).over(common.defaults);
    let written = Written { check: &merged, node };
    let (spec, module) = if merged.module.is_some() || merged.target.is_some() {
        let (probe, own) = written.module(reader, common.modules)?;
        endpoint = own;
        (probe.to_spec(), Some(probe))
    } else {
        (written.spec(reader, specs, fidelity)?, None)
    };
    let allowed = validate_program(reader, node, spec.probe_type());
    if fidelity == Fidelity::Lossy {
        return None;
    }
    allowed?;
    steps::validate(reader, node, merged.steps.as_ref())?;
    let schedule = written.schedule(reader)?;
    written.can_be_kept(reader, schedule.interval, common.tick)?;
    let thresholds = written.thresholds(reader)?;
    written.warn_of_load(reader, schedule.interval);
    warn::settings(reader, node, &spec, &schedule, &thresholds);
    dial::validate(reader, node, merged.dial.as_ref(), spec.probe_type())?;
    let dial = merged.dial.clone().unwrap_or_default();
    let probe = module.or_else(|| Some(prepare(reader, node, &spec)?.dialing(&dial)))?;
    let probe = probe.bounded(written.latency(reader, schedule.timeout)?);
    if let Some(proxy) = probe.proxy() {
        let given = node.get(probe.probe_type().as_str()).and_then(|node| node.get("proxy"));
        let place = reader.place(&given.map_or_else(|| head(node), |node| node.span.clone()));
        destination::validate(reader, &proxy.host, place);
    }
    steps::validate_hosts(reader, node, &probe);
    let target = Target::of(reader, &written, &probe, endpoint)?;
    let id = match &merged.id {
        Some(id) => id.get().clone(),
        None => probe.probe_type().as_str().parse().ok()?,
    };
    let definition = Definition {
        id,
        name: merged.name.as_deref().map(Into::into),
        notes: merged.notes.as_deref().map(Into::into),
        probe: Arc::new(probe),
        schedule,
        thresholds: thresholds.with_objective(merged.slo_objective.is_some()),
        initial: Verdict::Unknown,
        slo_objective: merged.slo_objective.map_or(Definition::DEFAULT_OBJECTIVE, Objective::get),
    };
    let span = node.entry("id").map_or_else(|| head(node), |entry| entry.value.span.clone());
    let (place, is_named) = (reader.place(&span), merged.id.is_some());
    Some(Defined { definition: Arc::new(definition), place, target, is_named })
}

fn validate_program(
    reader: &mut Reader<'_>,
    node: &Node,
    protocol: probe::ProbeType,
) -> Option<()> {
    if !protocol.runs_program() {
        return Some(());
    }
    let key = node.entry(protocol.as_str());
    let key = key.map_or_else(|| head(node), |entry| entry.key_span.clone());
    let location = reader.place(&key);
    program::validate(reader, location)
}

/// The span of a mapping's first key, which represents the whole mapping in reports.
pub(super) fn head(node: &Node) -> super::tree::Span {
    node.entries().first().map_or_else(|| node.span.clone(), |entry| entry.key_span.clone())
}

/// Prepares a probe: reads its files and compiles its regular expressions.
fn prepare(reader: &mut Reader<'_>, node: &Node, spec: &probe::ProbeSpec) -> Option<Probe> {
    match Probe::new(spec) {
        Ok(probe) => Some(probe),
        Err(error) => {
            let key = probe::ProbeType::probed().find_map(|protocol| node.entry(protocol.as_str()));
            let span = key.map_or_else(|| head(node), |entry| entry.key_span.clone());
            let problem = Problem::error(error.with_causes());
            reader.report(problem.at(reader.place(&span), "cannot be set up"));
            None
        }
    }
}

/// Rejects a duration outside the limits of every schedule.
pub(super) fn in_bounds(
    reader: &mut Reader<'_>,
    key: &str,
    value: Duration,
    location: Location,
) -> Option<()> {
    let Err(rule) = Schedule::validate(value) else { return Some(()) };
    let problem = Problem::error(format!("`{key}` {rule}"));
    reader.report(problem.at(location, format!("set to {}", shown(value))));
    None
}

/// The number of runs that one hanging probe uses up in the worst case, including its own. Runs
/// that come due while it is in flight are skipped, and jitter can bring two runs closer together
/// by up to twice its share of the interval.
pub fn runs_per_hang(schedule: &Schedule) -> u32 {
    let interval = schedule.interval.as_nanos().max(1);
    let closer = schedule.interval.mul_f64(2.0 * schedule.jitter);
    let skipped = schedule.timeout.saturating_add(closer).as_nanos() / interval;
    u32::try_from(skipped).unwrap_or(u32::MAX).saturating_add(1)
}

fn shown(duration: Duration) -> String {
    Period::from(duration).to_string()
}

impl CheckEntry {
    /// Fills in missing settings from the defaults, in order of precedence.
    fn over(mut self, defaults: &[&Self]) -> Self {
        for other in defaults {
            self.interval = self.interval.or(other.interval);
            self.timeout = self.timeout.or(other.timeout);
            self.warning_latency = self.warning_latency.or(other.warning_latency);
            self.critical_latency = self.critical_latency.or(other.critical_latency);
            self.jitter = self.jitter.or(other.jitter);
            self.initial_delay = self.initial_delay.or(other.initial_delay);
            self.success_before_passing =
                self.success_before_passing.or(other.success_before_passing);
            self.failures_before_warning =
                self.failures_before_warning.or(other.failures_before_warning);
            self.failures_before_critical =
                self.failures_before_critical.or(other.failures_before_critical);
            self.confirm_probes = self.confirm_probes.or(other.confirm_probes);
            self.confirm_within = self.confirm_within.or(other.confirm_within);
            self.max_backoff = self.max_backoff.or(other.max_backoff);
            self.tripwire = self.tripwire.or(other.tripwire);
            self.slo_objective = self.slo_objective.or(other.slo_objective);
            self.allow_fast_interval = self.allow_fast_interval.or(other.allow_fast_interval);
            self.dial = self.dial.or_else(|| other.dial.clone());
        }
        self
    }
}

/// A check with the tree it was read from, which knows the positions.
struct Written<'a> {
    check: &'a CheckEntry,
    node: &'a Node,
}

impl Written<'_> {
    /// The position of a key's value, or of the check's first key if the value is a default.
    fn place(&self, reader: &Reader<'_>, key: &str) -> Location {
        let span = self.node.get(key).map_or_else(|| head(self.node), |node| node.span.clone());
        reader.place(&span)
    }

    /// The one protocol among those in short form, `specs`, and the others.
    fn spec(
        &self,
        reader: &mut Reader<'_>,
        mut specs: Vec<probe::ProbeSpec>,
        fidelity: Fidelity,
    ) -> Option<probe::ProbeSpec> {
        let check = self.check;
        specs.extend(check.http.clone().map(probe::ProbeSpec::Http));
        specs.extend(check.tcp.clone().map(probe::ProbeSpec::Tcp));
        specs.extend(check.grpc.clone().map(probe::ProbeSpec::Grpc));
        specs.extend(check.udp.clone().map(probe::ProbeSpec::Udp));
        specs.extend(check.h2ping.clone().map(probe::ProbeSpec::H2ping));
        specs.extend(check.certificate.clone().map(probe::ProbeSpec::Certificate));
        specs.extend(check.dns.clone().map(probe::ProbeSpec::Dns));
        specs.extend(check.etcd.clone().map(probe::ProbeSpec::Etcd));
        specs.extend(check.icmp.clone().map(probe::ProbeSpec::Icmp));
        specs.extend(check.exec.clone().map(probe::ProbeSpec::Exec));
        specs.extend(check.websocket.clone().map(probe::ProbeSpec::Websocket));
        specs.extend(check.steps.clone().map(probe::ProbeSpec::Steps));
        if specs.len() == 1 {
            return specs.pop();
        }
        if specs.is_empty() && fidelity != Fidelity::Whole {
            return None;
        }
        let mut names: Vec<_> =
            probe::ProbeType::probed().map(|name| format!("`{name}`")).collect();
        let last = names.pop().unwrap_or_default();
        let rule = format!("a check needs exactly one of {} and {last}", names.join(", "));
        let mut keys =
            probe::ProbeType::probed().filter_map(|protocol| self.node.entry(protocol.as_str()));
        let problem = match (keys.next(), keys.next()) {
            (Some(first), Some(second)) => Problem::error(rule)
                .at(reader.place(&second.key_span), format!("also has `{}`", second.key))
                .related(reader.place(&first.key_span), format!("it already has `{}`", first.key))
                .help("split it into two checks"),
            _ => Problem::error(rule)
                .at(reader.place(&head(self.node)), "has none of them")
                .help("for example, add `http: { path: / }` or `tcp: {}`"),
        };
        reader.report(problem);
        None
    }

    fn schedule(&self, reader: &mut Reader<'_>) -> Option<Schedule> {
        let interval = self.check.interval.map_or(DEFAULT_INTERVAL, Period::get);
        let timeout = self.check.timeout.map(Period::get);
        let initial_delay = self.check.initial_delay.map_or(Duration::ZERO, Period::get);
        // A delay may be zero. A default timeout derived from an invalid interval is not reported
        // as a second error.
        let values = [
            ("interval", interval),
            ("timeout", timeout.unwrap_or(LONGEST_DEFAULT_TIMEOUT)),
            ("initial_delay", initial_delay.max(Schedule::SHORTEST)),
        ];
        let faults = values.map(|(key, value)| {
            let location = self.place(reader, key);
            in_bounds(reader, key, value, location)
        });
        let pace = self.pace(reader)?;
        faults.iter().all(Option::is_some).then(|| Schedule {
            interval,
            timeout: timeout.unwrap_or_else(|| LONGEST_DEFAULT_TIMEOUT.min(interval * 4 / 5)),
            jitter: self.check.jitter.map_or(Schedule::DEFAULT_JITTER, Jitter::get),
            initial_delay,
            pace,
        })
    }

    fn pace(&self, reader: &mut Reader<'_>) -> Option<Pace> {
        let default = Pace::default();
        let confirm_within = self.check.confirm_within.map_or(default.confirm_within, Period::get);
        let pace = Pace {
            confirm_probes: self.check.confirm_probes.unwrap_or(default.confirm_probes),
            confirm_within,
            max_backoff: self.check.max_backoff.unwrap_or(default.max_backoff),
            tripwire: match self.check.tripwire {
                None => Tripwire::Auto,
                Some(true) => Tripwire::On,
                Some(false) => Tripwire::Off,
            },
            ..default
        };
        let rules = [
            (
                "confirm_probes",
                pace.confirm_probes <= Pace::MOST_CONFIRM_PROBES,
                "must be at most 10",
            ),
            (
                "confirm_within",
                (CONFIRM_WITHIN.0..=CONFIRM_WITHIN.1).contains(&confirm_within),
                "must be between 10ms and 1m",
            ),
            ("max_backoff", (1..=16).contains(&pace.max_backoff), "must be between 1 and 16"),
        ];
        let mut holds = true;
        for (key, fits, rule) in rules {
            if !fits {
                holds = false;
                let at = self.place(reader, key);
                reader.report(Problem::error(format!("`{key}` {rule}")).at(at, "set here"));
            }
        }
        holds.then_some(pace)
    }

    /// Rejects an interval that is too short for the scheduler, which may start a run up to half a
    /// tick early or late.
    fn can_be_kept(
        &self,
        reader: &mut Reader<'_>,
        interval: Duration,
        tick: Option<Duration>,
    ) -> Option<()> {
        let Some(tick) = tick.filter(|tick| interval < *tick * 2) else { return Some(()) };
        let location = self.place(reader, "interval");
        reader.report(
            Problem::error("`interval` must be at least two scheduler ticks")
                .at(
                    location,
                    format!("set to {}, but two ticks are {}", shown(interval), shown(tick * 2)),
                )
                .help("lengthen `interval` or shorten `scheduler.tick` (at least 1ms)"),
        );
        None
    }

    fn thresholds(&self, reader: &mut Reader<'_>) -> Option<Thresholds> {
        let check = self.check;
        let critical = check.failures_before_critical.unwrap_or(DEFAULT_FAILURES);
        let warning = check.failures_before_warning.unwrap_or(critical);
        let passing = check.success_before_passing.unwrap_or(NonZeroU32::MIN);
        match Thresholds::new(passing, warning, critical) {
            Ok(thresholds) => Some(thresholds),
            Err(error) => {
                let location = self.place(reader, "failures_before_warning");
                reader.report(
                    Problem::error(error.to_string())
                        .at(location, "the check would be critical before it is warning")
                        .help("lower `failures_before_warning` or remove it"),
                );
                None
            }
        }
    }
}
