//! `/metrics`, rendered in chunks straight from the states.
//!
//! A scrape of 100,000 targets is a million lines. It is written family by family, in chunks that
//! the connection takes at its own pace. Memory is therefore bounded by one chunk plus a hundred
//! bytes per target, and other tasks can run between chunks. The lines of a family are contiguous,
//! ordered by service, instance and check. Removed targets are gone from the next scrape on.
//!
//! The cost of a scrape is the cost of its lines, so each line is kept cheap: everything up to the
//! target's name is rendered once for consecutive targets of the same class, the values shown per
//! target are read once and stored close together (`target`), and integers are not formatted as
//! floats.

use std::{sync::Arc, time::Duration};

use arcstr::ArcStr;

mod answer;
mod availability;
mod class;
mod failures;
mod hub;
mod jobs;
mod pages;
mod profiles;
mod registry;
mod target;
mod warnings;

use rollcall_agent::jobs::Timing;
use rollcall_model::Status;
use rollcall_monitor::{
    checks::{Check, CheckTable, Class, discovered},
    incidents::IncidentState,
    services::Sampled,
    state::{Lifetimes, Sample},
};
use rollcall_runtime::metrics::{
    Daemon, PerTarget, Settings,
    catalogue::{self, Family},
    text::{Format, Value, Writer, push_label, push_label_of},
};
use rollcall_store::Store;

use self::{class::Row, failures::Failures, target::Targets};
use super::view::DaemonView;
pub(super) use answer::answer;

/// Size in bytes from which a chunk is sent. The last target or class in it may exceed this.
const CHUNK: usize = 48 * 1024;

/// Maximum length of a metadata value shown as a label, in characters.
const MAX_LABEL_VALUE: usize = 256;

/// A metric family, or the end of the response.
enum Section {
    /// At most one sample per target.
    Target(&'static Family, fn(&Sample) -> Option<Value>),
    /// At most one sample per target with a certificate. It is not in [`Sample`], because few have one.
    Lifetime(&'static Family, fn(Lifetimes) -> Option<Duration>),
    /// One sample per target, with labels of its own.
    Info(&'static Family),
    /// The same samples for each class of checks.
    Class(&'static Family, fn(&mut Out, &Row)),
    /// Samples for each service that has a class.
    Service(&'static Family),
    /// A limited number of samples about what fails now.
    Failures(&'static Family, fn(&Failures) -> &[failures::Line]),
    /// The number of series written, store metrics, and metrics about the daemon.
    Tail,
}

/// The whole response, in order.
const SECTIONS: &[Section] = &[
    Section::Target(&catalogue::PROBES, |seen| Some(Value::Count(seen.conclusive))),
    Section::Target(&catalogue::PROBE_FAILURES, |seen| Some(Value::Count(seen.failures))),
    Section::Target(&catalogue::TARGET_HEALTHY, |seen| match seen.current_status? {
        Status::Passing | Status::Warning => Some(Value::Count(1)),
        Status::Critical => Some(Value::Count(0)),
        Status::Unknown | Status::Maintenance => None,
    }),
    Section::Target(&catalogue::TARGET_WARNING, |seen| {
        (seen.current_status? == Status::Warning).then_some(Value::Count(1))
    }),
    Section::Target(&catalogue::TARGET_LAST_DURATION, |seen| seen.last_duration().map(Value::Took)),
    Section::Target(&catalogue::TARGET_LAST_PROBE, |seen| seen.last_started().map(Value::At)),
    Section::Target(&catalogue::TARGET_LAST_CHANGE, |seen| seen.last_change().map(Value::At)),
    Section::Target(&catalogue::TARGET_CHANGES, |seen| Some(Value::Count(u64::from(seen.changes)))),
    Section::Target(&catalogue::TARGET_CONSECUTIVE_FAILURES, |seen| {
        Some(Value::Count(u64::from(seen.consecutive_failures)))
    }),
    Section::Target(&catalogue::TARGET_CERT_EXPIRY, |seen| {
        seen.certificate_expiry().map(Value::At)
    }),
    Section::Target(&catalogue::TARGET_CERT_CHAIN_EXPIRY, |seen| {
        seen.chain_expiry().map(Value::At)
    }),
    Section::Lifetime(&catalogue::TARGET_CERT_LIFETIME, Lifetimes::own),
    Section::Lifetime(&catalogue::TARGET_CERT_CHAIN_LIFETIME, Lifetimes::chain),
    Section::Info(&catalogue::TARGET_INFO),
    Section::Class(&catalogue::CHECK_OBSERVED, class::observed),
    Section::Class(&catalogue::CHECK_FAILING, class::failing),
    Section::Class(&catalogue::PROBE_FAILURES_BY_REASON, class::by_reason),
    Section::Class(&catalogue::PROBE_INCONCLUSIVE, class::inconclusive),
    Section::Class(&catalogue::PROBE_DURATION, class::duration),
    Section::Class(&catalogue::PROBE_PHASES, class::phases),
    Section::Class(&catalogue::PROBE_HTTP_RESPONSES, class::http_responses),
    Section::Class(&catalogue::PROBE_GRPC_RESPONSES, class::grpc_responses),
    Section::Class(&catalogue::TARGETS, class::targets),
    Section::Service(&catalogue::SERVICE_INSTANCES),
    Section::Class(&catalogue::CHECK_INTERVAL, class::interval),
    Section::Class(&catalogue::CHECK_TIMEOUT, class::timeout),
    Section::Class(&catalogue::CHECK_SLO, class::slo),
    Section::Class(&catalogue::CHECK_SLO_CONFIGURED, class::slo_configured),
    Section::Failures(&catalogue::TARGET_FAILING, Failures::targets),
    Section::Failures(&catalogue::INCIDENT_START, Failures::incidents),
    Section::Tail,
];

/// A scrape in progress.
#[derive(Debug)]
pub struct Scrape {
    targets: Targets,
    rows: Vec<Row>,
    /// The checks that work for kubelet but have never been reached.
    unreachable: Vec<Arc<Check>>,
    failures: Failures,
    warnings: warnings::Series,
    availability: availability::Series,
    present: Arc<IncidentState>,
    pages: Option<pages::Series>,
    hub: Option<hub::Series>,
    services: Arc<Sampled>,
    jobs: Vec<(ArcStr, Timing)>,
    info_labels: Vec<(String, String)>,
    per_target: PerTarget,
    store: Arc<Store>,
    daemon: Daemon,
    out: Out,
    section: usize,
    item: usize,
}

/// Writes samples family by family and counts the series.
#[derive(Debug)]
struct Out {
    writer: Writer,
    family: &'static Family,
    series: u64,
    max_series: u64,
    dropped: u64,
    shown: Vec<(&'static Family, u64)>,
    opened: Opened,
    scratch: String,
}

/// The start of a target's line, which is the same for all targets of a class.
#[derive(Debug, Default)]
struct Opened {
    class: Option<Arc<Class>>,
    text: String,
}

/// What a scrape reads.
pub(crate) struct Sources<'a> {
    pub(crate) registry: &'a CheckTable,
    pub(crate) store: Arc<Store>,
    pub(crate) daemon: Daemon,
    pub(crate) hub: Option<Arc<rollcall_monitor::hub::Hub>>,
}

impl Scrape {
    /// Starts a scrape of the current targets. Protobuf needs native histograms to be on.
    pub(crate) fn start(sources: Sources<'_>, config: &Settings, format: Format) -> Self {
        let Sources { registry, store, daemon, hub } = sources;
        let hub = hub.map(|hub| hub::Series::new(hub, registry));
        let (rows, checks) = match config.per_target {
            _ if hub.is_some() => (Vec::new(), Vec::new()),
            PerTarget::Off => (class::rows(registry.walk().flatten()), Vec::new()),
            PerTarget::State | PerTarget::Full => {
                let checks = registry.checks();
                (class::rows(&checks), checks)
            }
        };
        let graces = registry.graces();
        let with_grace = graces.keys().into_iter().filter_map(|key| registry.check(&key));
        Self {
            rows,
            unreachable: with_grace.filter(|check| graces.is_unreachable(check)).collect(),
            targets: Targets::new(checks),
            failures: Failures::default(),
            warnings: warnings::Series::default(),
            availability: availability::Series::default(),
            present: Arc::default(),
            pages: None,
            hub,
            services: Arc::default(),
            jobs: Vec::new(),
            info_labels: info_labels(&config.metadata_labels),
            per_target: config.per_target,
            store,
            daemon,
            out: Out::new(Writer::new(format).compact(config.compact), config.max_series),
            section: 0,
            item: 0,
        }
    }

    /// The same scrape with the counts of services, the open incidents, the failing targets and the times of jobs.
    fn with_services(self, view: &DaemonView) -> Self {
        let targets = (self.per_target == PerTarget::Full).then_some(&self.targets);
        // Without these series, the rules judge by the targets.
        let (present, services) = if view.incidents.is_outdated() {
            Default::default()
        } else {
            (view.incidents.present(), view.services.sampled())
        };
        let trigger =
            if self.hub.is_some() { pages::Trigger::Verdicts } else { pages::Trigger::Pages };
        let mut failures = Failures::new(targets, &present, view.reload.links.load_full(), trigger);
        let mut pages = None;
        if view.sees_all() {
            failures.add_titles(&present);
            let replace_tickets = view.services.pages_replace_tickets();
            pages = Some(pages::Series { present: Arc::clone(&present), trigger, replace_tickets });
        }
        let warnings = warnings::Series::new(&view.check_table, &view.incidents);
        let availability = availability::Series::new(view);
        Self {
            failures,
            warnings,
            availability,
            present,
            pages,
            services,
            jobs: view.jobs.timings(),
            ..self
        }
    }

    /// The next chunk; `None` at the end.
    pub fn next_chunk(&mut self) -> Option<String> {
        self.write_on().then(|| self.out.writer.take())
    }

    /// Replaces the current chunk with the next one. Returns whether there was one.
    pub fn refill(&mut self) -> bool {
        self.out.writer.clear();
        self.write_on()
    }

    /// The chunk written by [`Scrape::refill`].
    pub fn chunk(&self) -> &str {
        self.out.writer.text()
    }

    fn write_on(&mut self) -> bool {
        while self.out.writer.len() < CHUNK {
            let Some(section) = SECTIONS.get(self.section) else { break };
            if self.item == 0 {
                self.out.begin(section);
            }
            if self.item < self.items(section) {
                self.write(section);
            } else {
                self.out.end(section, &self.daemon);
                (self.section, self.item) = (self.section + 1, 0);
            }
        }
        !self.out.writer.is_empty()
    }

    fn items(&self, section: &Section) -> usize {
        let is_state = |family: &Family| {
            [catalogue::TARGET_HEALTHY.name, catalogue::TARGET_CHANGES.name].contains(&family.name)
        };
        match (section, self.per_target) {
            (Section::Target(..) | Section::Lifetime(..) | Section::Info(_), PerTarget::Full) => {
                self.targets.len()
            }
            (Section::Target(family, _), PerTarget::State) if is_state(family) => {
                self.targets.len()
            }
            (
                Section::Target(..) | Section::Lifetime(..) | Section::Info(_),
                PerTarget::State | PerTarget::Off,
            ) => 0,
            (Section::Class(..) | Section::Service(_), _) => self.rows.len(),
            (Section::Failures(_, lines), _) => lines(&self.failures).len(),
            (Section::Tail, _) => 1,
        }
    }

    /// Writes the next item of a section, or as many as fit in the chunk.
    fn write(&mut self, section: &Section) {
        match section {
            Section::Target(_, value) => return self.write_targets(|seen, _| value(seen)),
            Section::Lifetime(_, value) => {
                return self.write_targets(|seen, check| {
                    seen.certificate_expiry()?;
                    value(check.slot.lifetimes()).map(|it| Value::Count(it.as_secs()))
                });
            }
            Section::Info(_) => self.out.info(self.targets.check(self.item), &self.info_labels),
            Section::Class(_, write) => write(&mut self.out, &self.rows[self.item]),
            Section::Service(_) => {
                class::instances(&mut self.out, &self.rows, self.item, &self.services);
            }
            Section::Failures(_, lines) => {
                let (labels, since) = &lines(&self.failures)[self.item];
                self.out.plain(labels, Value::At(*since));
            }
            Section::Tail => self.tail(),
        }
        self.item += 1;
    }

    fn write_targets(&mut self, value: impl Fn(&Sample, &Check) -> Option<Value>) {
        for (seen, class, name) in self.targets.starting_at(self.item) {
            if self.out.writer.len() >= CHUNK {
                return;
            }
            if let Some(value) = value(seen, self.targets.check(self.item)) {
                self.out.target(class, name, value);
            }
            self.item += 1;
        }
    }

    fn tail(&mut self) {
        let Out { writer, shown, .. } = &mut self.out;
        if !self.unreachable.is_empty() {
            writer.family(&catalogue::TARGET_UNREACHABLE);
        }
        for check in &self.unreachable {
            let mut target = String::new();
            push_label(&mut target, "target", check.instance.as_str());
            writer.count(catalogue::TARGET_UNREACHABLE.name, &[&check.class.labels, &target], 1);
        }
        self.failures.write_services(writer);
        self.warnings.write(writer);
        self.availability.write(writer);
        profiles::write_all(writer, &self.present);
        if let Some(pages) = &self.pages {
            pages.write(writer);
        }
        jobs::write(writer, &self.jobs);
        if let Some(hub) = &self.hub {
            hub.write(writer);
        }
        writer.family(&catalogue::SERIES);
        for (family, series) in shown {
            let mut label = String::new();
            push_label(&mut label, "metric", family.name);
            writer.count(catalogue::SERIES.name, &[&label], *series);
        }
        registry::write(writer, &self.store);
        self.daemon.write(writer);
        writer.finish();
    }
}

impl Out {
    fn new(writer: Writer, max_series: u64) -> Self {
        Self {
            writer,
            family: &catalogue::SERIES,
            series: 0,
            max_series,
            dropped: 0,
            shown: Vec::new(),
            opened: Opened::default(),
            scratch: String::new(),
        }
    }

    fn begin(&mut self, section: &Section) {
        match section {
            Section::Target(family, _)
            | Section::Lifetime(family, _)
            | Section::Info(family)
            | Section::Class(family, _)
            | Section::Service(family)
            | Section::Failures(family, _) => {
                self.family = family;
            }
            Section::Tail => {}
        }
        (self.series, self.dropped) = (0, 0);
        self.opened.class = None;
    }

    fn end(&mut self, section: &Section, daemon: &Daemon) {
        match section {
            Section::Target(..)
            | Section::Lifetime(..)
            | Section::Info(_)
            | Section::Class(..)
            | Section::Service(_)
            | Section::Failures(..) => {
                self.shown.push((self.family, self.series));
                let dropped = daemon.series_dropped.with_label_values(&[self.family.name]);
                dropped.inc_by(self.dropped);
            }
            Section::Tail => {}
        }
    }

    /// Admits `series` more series if the family's limit allows, writing the family's header before
    /// the first. Otherwise counts them as dropped and returns `false`.
    fn admit(&mut self, series: u64) -> bool {
        if self.series + series > self.max_series {
            self.dropped += series;
            return false;
        }
        if self.series == 0 {
            self.writer.family(self.family);
        }
        self.series += series;
        true
    }

    fn target(&mut self, class: &Arc<Class>, name: &str, value: Value) {
        if self.admit(1) {
            let opened = self.opened.of(self.family, class);
            self.writer.close(opened, name, value);
        }
    }

    fn info(&mut self, check: &Check, metadata: &[(String, String)]) {
        if !self.admit(1) {
            return;
        }
        let labels = &mut self.scratch;
        labels.clear();
        push_label(labels, "target", check.instance.as_str());
        let address = check.target.destination().unwrap_or(check.target.endpoint());
        push_label_of(labels, "address", address);
        discovered::push_labels(labels, &check.meta, discovered::INFO_LABELS);
        for (name, key) in metadata {
            if let Some(value) = check.meta.get(key.as_str())
                && !discovered::has_label(&check.meta, name)
            {
                let value: String = value.chars().take(MAX_LABEL_VALUE).collect();
                push_label(labels, name, &value);
            }
        }
        self.writer.count(self.family.name, &[&check.class.labels, labels], 1);
    }

    fn plain(&mut self, labels: &str, value: Value) {
        if self.admit(1) {
            self.writer.sample(self.family.name, &[labels], value);
        }
    }

    /// Writes a sample of a class with one extra label.
    fn sample(&mut self, row: &Row, label: (&str, &str), value: Value) {
        if self.admit(1) {
            self.scratch.clear();
            push_label(&mut self.scratch, label.0, label.1);
            self.writer.sample(self.family.name, &[row.labels(), &self.scratch], value);
        }
    }

    /// Like [`Out::sample`], for a counter that is absent until its first event.
    fn lazy_counter(&mut self, row: &Row, label: (&str, &str), value: Value) {
        if self.admit(1) {
            self.scratch.clear();
            push_label(&mut self.scratch, label.0, label.1);
            self.writer.lazy_counter(self.family.name, &[row.labels(), &self.scratch], value);
        }
    }

    /// Like [`Out::sample`], for a counter that is there from the start unless the scrape is compact.
    fn counter(&mut self, row: &Row, label: (&str, &str), value: Value) {
        if self.writer.is_compact {
            self.lazy_counter(row, label, value);
        } else {
            self.sample(row, label, value);
        }
    }
}

impl Opened {
    /// The start of a line for this family and class, up to the target's name.
    fn of(&mut self, family: &Family, class: &Arc<Class>) -> &str {
        if self.class.as_ref().is_none_or(|held| !Arc::ptr_eq(held, class)) {
            self.class = Some(Arc::clone(class));
            self.text.clear();
            for part in [family.name, "{", &class.labels, ",target=\""] {
                self.text.push_str(part);
            }
        }
        &self.text
    }
}

/// Pairs of label name and metadata key for the configured keys. Characters that are invalid in a
/// label name become `_`; a key is left out if its label name is taken or reserved.
fn info_labels(keys: &[String]) -> Vec<(String, String)> {
    const RESERVED: [&str; 4] = ["job", "instance", "le", "quantile"];
    let mut labels: Vec<(String, String)> = Vec::new();
    for key in keys {
        let fits = |c: char| c.is_ascii_alphanumeric() || c == '_';
        let mut name: String = key.chars().map(|c| if fits(c) { c } else { '_' }).collect();
        if name.starts_with(|c: char| c.is_ascii_digit()) {
            name.insert(0, '_');
        }
        let taken = name.is_empty()
            || name.starts_with("__")
            || RESERVED.contains(&name.as_str())
            || catalogue::TARGET_INFO.labels.contains(&name.as_str())
            || labels.iter().any(|(held, _)| *held == name);
        if !taken {
            labels.push((name, key.clone()));
        }
    }
    labels
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metadata_keys_become_label_names_and_collisions_are_left_out() {
        let keys = ["team", "app.kubernetes.io/name", "7up", "le", "target", "te am", "te-am", ""];
        let shown = info_labels(&keys.map(str::to_owned));
        let names: Vec<_> = shown.iter().map(|(name, _)| name.as_str()).collect();
        assert_eq!(names, ["team", "app_kubernetes_io_name", "_7up", "te_am"]);
    }
}
