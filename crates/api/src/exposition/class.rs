//! Metrics of a class of checks: all checks of one id and protocol within a service.

use std::{borrow::Borrow, collections::HashMap, sync::Arc, time::Duration};

use rollcall_judge::service::{Counts, State};
use rollcall_model::{CheckId, Reason, ServiceName, Serving, Status};
use rollcall_monitor::{
    checks::{Check, Class, NODE_INSTANCE, discovered},
    services::Sampled,
    state::{DURATION_BUCKETS, Times},
};
use rollcall_probe::ProbeType;
use rollcall_runtime::metrics::{
    histogram::Histogram,
    text::{Format, Value, push_label},
};

use super::Out;

/// A state of [`rollcall_runtime::metrics::catalogue::TARGETS`], for passing and warning checks whose
/// last result is too old.
const STALE: &str = "stale";

/// A class of checks with the settings of its definitions. These may differ within a class if
/// instances define the check themselves; the largest value is then shown, as the alerts assume.
#[derive(Debug)]
pub(super) struct Row {
    class: Arc<Class>,
    protocol: ProbeType,
    /// Any check of the class, which provides its names.
    example: Arc<Check>,
    /// Whether this is the first class with its `check` and `service_name`: two classes may differ
    /// only in their protocol.
    is_first: bool,
    interval: Duration,
    timeout: Duration,
    slo: f64,
    is_slo_configured: bool,
    states: [u64; Status::COUNT],
    stale: u64,
    /// Read once, so that both are of the same moment however slowly the scrape is taken.
    times: Times,
}

impl Row {
    fn new(check: &Arc<Check>) -> Self {
        Self {
            class: Arc::clone(&check.class),
            protocol: check.definition.probe.probe_type(),
            example: Arc::clone(check),
            is_first: true,
            interval: Duration::ZERO,
            timeout: Duration::ZERO,
            slo: 0.0,
            is_slo_configured: false,
            states: [0; Status::COUNT],
            stale: 0,
            times: check.class.slot.time.read(),
        }
    }

    fn take_in(&mut self, check: &Check) {
        let definition = &check.definition;
        self.interval = self.interval.max(definition.schedule.interval);
        self.timeout = self.timeout.max(definition.schedule.timeout);
        self.slo = self.slo.max(definition.slo_objective);
        self.is_slo_configured |= definition.thresholds.has_objective();
        match check.slot.current_status() {
            Some(status) => self.states[status.index()] += 1,
            None => self.stale += 1,
        }
    }

    fn name(&self) -> (&ServiceName, &CheckId, ProbeType) {
        (&self.example.service, &self.example.definition.id, self.protocol)
    }

    fn has_name_of(&self, other: &Self) -> bool {
        let ((service, check, _), (others, its_check, _)) = (self.name(), other.name());
        service == others && check == its_check
    }

    pub(super) fn labels(&self) -> &str {
        &self.class.labels
    }
}

/// The classes of these checks, sorted by service, check and protocol.
pub(super) fn rows(checks: impl IntoIterator<Item: Borrow<Arc<Check>>>) -> Vec<Row> {
    let mut known = HashMap::with_hasher(foldhash::fast::RandomState::default());
    let mut rows: Vec<Row> = Vec::new();
    for check in checks {
        let check = check.borrow();
        let row = *known.entry(Arc::as_ptr(&check.class)).or_insert_with(|| {
            rows.push(Row::new(check));
            rows.len() - 1
        });
        rows[row].take_in(check);
    }
    rows.sort_by(|one, other| one.name().cmp(&other.name()));
    for index in 1..rows.len() {
        rows[index].is_first = !rows[index].has_name_of(&rows[index - 1]);
    }
    rows
}

pub(super) fn observed(out: &mut Out, row: &Row) {
    out.plain(row.labels(), Value::Took(row.times.observed));
}

pub(super) fn failing(out: &mut Out, row: &Row) {
    out.plain(row.labels(), Value::Took(row.times.failing));
}

pub(super) fn by_reason(out: &mut Out, row: &Row) {
    let totals = row.class.slot.read();
    for (reason, count) in Reason::ALL.iter().zip(totals.reasons) {
        out.counter(row, ("reason", reason.as_str()), Value::Count(count));
    }
}

/// Shows only reasons that have occurred, which are few, and [`Reason::Internal`] from the start.
pub(super) fn inconclusive(out: &mut Out, row: &Row) {
    let totals = row.class.slot.read();
    for (reason, count) in Reason::ALL.iter().zip(totals.inconclusive) {
        let label = ("reason", reason.as_str());
        if *reason == Reason::Internal {
            out.counter(row, label, Value::Count(count));
        } else if count > 0 {
            out.lazy_counter(row, label, Value::Count(count));
        }
    }
}

pub(super) fn duration(out: &mut Out, row: &Row) {
    const SERIES: u64 = DURATION_BUCKETS.len() as u64 + 3;
    if out.admit(SERIES) {
        let totals = row.class.slot.read();
        let details = row.class.slot.details();
        let mut histogram = Histogram {
            bounds: &DURATION_BUCKETS,
            counts: &totals.buckets,
            sum: Value::Took(totals.total),
            exemplars: &details.exemplars,
            native: None,
        };
        if out.writer.format() == Format::Protobuf {
            (histogram.counts, histogram.sum) = (&details.buckets, Value::Took(details.total));
            histogram.native = Some(&details.native);
        }
        out.writer.series(out.family.name, row.labels(), &histogram);
    }
}

pub(super) fn phases(out: &mut Out, row: &Row) {
    let totals = row.class.slot.read();
    for (phase, name) in row.protocol.phases() {
        out.sample(row, ("phase", name), Value::Took(totals.phases[phase.index()]));
    }
}

pub(super) fn http_responses(out: &mut Out, row: &Row) {
    for (code, count) in row.class.slot.read().codes {
        let code = if code == 0 { "other".to_owned() } else { code.to_string() };
        out.lazy_counter(row, ("code", &code), Value::Count(count));
    }
}

pub(super) fn grpc_responses(out: &mut Out, row: &Row) {
    if row.protocol.has_serving_status() {
        let totals = row.class.slot.read();
        for (serving, count) in Serving::ALL.iter().zip(totals.serving) {
            out.sample(row, ("serving_status", serving.as_str()), Value::Count(count));
        }
    }
}

pub(super) fn targets(out: &mut Out, row: &Row) {
    for (status, count) in Status::ALL.iter().zip(row.states) {
        out.sample(row, ("state", status.as_str()), Value::Count(count));
    }
    out.sample(row, ("state", STALE), Value::Count(row.stale));
}

/// Writes the counts of a service at its first row. Without counts the rules go by each check's targets,
/// which is right for nodes, while the catalog is out of date, and where the targets say the same.
pub(super) fn instances(out: &mut Out, rows: &[Row], at: usize, services: &Sampled) {
    let name = rows[at].example.service.as_str();
    let is_same = |row: Option<&Row>| row.is_some_and(|row| row.example.service.as_str() == name);
    let is_due = name != NODE_INSTANCE && !is_same(rows[..at].last());
    let Some(service) = services.get(name).filter(|it| is_due && !it.is_out_of_sight) else {
        return;
    };
    let passing = usize::try_from(rows[at].states[Status::Passing.index()]).unwrap_or(0);
    let is_plain =
        service.health == Counts::failing_of(0, passing).into() && !is_same(rows.get(at + 1));
    if is_plain && out.writer.is_compact {
        out.admit(1);
        return;
    }
    let counted = State::ALL.iter().map(|state| (state, service.health.counts().sum(&[*state])));
    for (state, count) in counted.filter(|(_, count)| *count > 0) {
        let mut labels = String::new();
        push_label(&mut labels, "service_name", name);
        push_label(&mut labels, "state", state.as_str());
        out.plain(&labels, Value::Count(count as u64));
    }
}

pub(super) fn interval(out: &mut Out, row: &Row) {
    out.plain(row.labels(), Value::Took(row.interval));
}

pub(super) fn timeout(out: &mut Out, row: &Row) {
    out.plain(row.labels(), Value::Took(row.timeout));
}

pub(super) fn slo(out: &mut Out, row: &Row) {
    of_objective(out, row, Value::Number(row.slo));
}

pub(super) fn slo_configured(out: &mut Out, row: &Row) {
    if row.is_slo_configured {
        of_objective(out, row, Value::Count(1));
    }
}

fn of_objective(out: &mut Out, row: &Row, value: Value) {
    if row.is_first {
        let mut labels = String::new();
        push_label(&mut labels, "check", row.example.definition.id.as_str());
        push_label(&mut labels, "service_name", row.example.service.as_str());
        discovered::push_labels(&mut labels, &row.example.meta, discovered::CLASS_LABELS);
        out.plain(&labels, value);
    }
}
