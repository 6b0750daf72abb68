//! Reads one check of a service file and reports problems with their positions.

use std::sync::Arc;

use rollcall_definition::{CheckDefinition, Context, Kind, Naming, Programs};
use rollcall_judge::Verdict;
use rollcall_model::duration::Period;
use rollcall_monitor::checks::CheckSpec;
use rollcall_probe::egress::Origin;

use crate::daemon::config::{
    check::{head, warn},
    destination,
    diagnostic::{Location, Problem},
    program,
    read::{Fidelity, Ignored, Reader, Reading},
    tree::{Entry, Node},
};

/// The key and the kind of a check that is a shell script, which Consul supported before 1.1.
const SHELL: &str = "script";

/// What follows if a check is valid for Consul but cannot run here. Without the check, its service
/// would pass unchecked.
const NEVER_PASSES: &str = "the check is loaded, but cannot pass";

/// Reads one check; returns `None` if it is invalid or of an unsupported kind.
pub(super) fn check(
    reader: &mut Reader<'_>,
    node: &Node,
    naming: &Naming,
) -> Option<(CheckDefinition, CheckSpec)> {
    let mut known = node.clone();
    // Without another kind, it is no unknown key but an unsupported kind.
    let shell = reader.take(&mut known, SHELL);
    let Reading { value: check, fidelity } = reader.read::<CheckDefinition>(known)?;
    if let Some(ignored) = shell.and_then(|entry| Ignored::of(&entry, &[]))
        && check.kind().is_some()
    {
        reader.report(ignored.into_problem(reader.source));
    }
    if fidelity == Fidelity::Lossy {
        return None;
    }
    if let Some((entry, kind)) = not_run(reader, node, check.kind()) {
        let problem = Problem::warning(format!("{kind} checks are not supported"))
            .at(reader.place(&entry.key_span), "the service is loaded without this check");
        reader.report(match kind {
            SHELL => problem.help(
                "no shell is available; write the program and its arguments as a list in `args`",
            ),
            _ => problem,
        });
        return None;
    }
    let (mut programs, before) = (Programs::Allowed, reader.problems.len());
    if let Some(kind) = check.kind() {
        validate_kind(reader, node, &check, kind)?;
        warn_of_other_kinds(reader, node, kind);
        let location = key_place(reader, node, kind);
        if kind == Kind::Script
            && reader
                .leniently(NEVER_PASSES, |reader| program::validate(reader, location))
                .is_none()
        {
            programs = Programs::Stopped;
        }
    }
    let context = Context { origin: Origin::Configuration, programs, tls: reader.may.tls };
    let mut check_spec = match check.assigned_in(context, naming) {
        Ok(check_spec) => check_spec,
        Err(invalid) => {
            let place = place(reader, node, invalid.field);
            let problem = Problem::error(invalid.message).at(place, invalid.note);
            // What the API accepts as a check that always fails does not refuse a file either.
            let Ok(failing) = check.assigned_by(Origin::Api, naming, programs) else {
                reader.report(problem);
                return None;
            };
            reader.leniently(NEVER_PASSES, |reader| reader.report(problem));
            failing
        }
    };
    validate(reader, node, &check, &check_spec);
    let mut notes = reader.problems[before..].iter().flat_map(|problem| &problem.help);
    if notes.any(|note| note == NEVER_PASSES)
        && let Some(definition) = Arc::get_mut(&mut check_spec.definition)
    {
        // No result would correct a `status` of passing.
        definition.initial = Verdict::Unknown;
    }
    Some((check, check_spec))
}

/// The key that gives a check an unsupported kind, and the name of that kind.
fn not_run<'n>(
    reader: &Reader<'_>,
    node: &'n Node,
    kind: Option<Kind>,
) -> Option<(&'n Entry, &'static str)> {
    let (name, keys) = match kind {
        Some(kind @ Kind::Docker) => ("Docker", kind.fields()),
        Some(kind @ Kind::OsService) => ("OS service", kind.fields()),
        Some(_) => return None,
        None => (SHELL, [SHELL].as_slice()),
    };
    keys.iter().find_map(|key| Some((reader.find(node, key)?, name)))
}

/// Rejects what is not allowed for a check of this kind, and warns about its interval.
fn validate_kind(
    reader: &mut Reader<'_>,
    node: &Node,
    check: &CheckDefinition,
    kind: Kind,
) -> Option<()> {
    if !kind.is_pushed() {
        warn_of_interval(reader, node, check);
    } else if let Err(invalid) = check.validate() {
        let location = key_place(reader, node, kind);
        reader.report(Problem::error(invalid.to_string()).at(location, ""));
        return None;
    }
    Some(())
}

/// Warns if a check has the keys of several kinds, of which Consul runs only one.
fn warn_of_other_kinds(reader: &mut Reader<'_>, node: &Node, kind: Kind) {
    let others = [Kind::Http, Kind::Tcp, Kind::Udp, Kind::Grpc, Kind::Script, Kind::H2ping];
    for key in others.into_iter().filter(|other| *other != kind).flat_map(Kind::fields) {
        let Some(Entry { key, key_span, value }) = reader.find(node, key) else { continue };
        if value.as_str().is_some_and(|text| !text.is_empty()) || !value.items().is_empty() {
            let label = format!("this is a check of the kind `{}`", kind.as_str());
            reader.report(
                Problem::warning(format!("`{key}` has no effect"))
                    .at(reader.place(key_span), label)
                    .help("split it into two checks"),
            );
        }
    }
}

/// The position of the key that determines the check's kind.
fn key_place(reader: &Reader<'_>, node: &Node, kind: Kind) -> Location {
    let entry = kind.fields().iter().find_map(|key| reader.find(node, key));
    reader.place(&entry.map_or_else(|| head(node), |entry| entry.key_span.clone()))
}

/// The position of a field's value, or of the check's first key if the field is absent.
fn place(reader: &Reader<'_>, node: &Node, field: &str) -> Location {
    let entry = reader.find(node, field);
    reader.place(&entry.map_or_else(|| head(node), |entry| entry.value.span.clone()))
}

fn warn_of_interval(reader: &mut Reader<'_>, node: &Node, check: &CheckDefinition) {
    let Some(interval) = check.interval.filter(|interval| !interval.is_zero()) else { return };
    if interval.0 < CheckDefinition::MIN_INTERVAL {
        let place = place(reader, node, "interval");
        reader.report(
            Problem::warning("an interval below 1s is raised to 1s")
                .at(place, Period::from(interval.0).to_string())
                .help("Consul does the same; checks in rollcall's own format can be faster"),
        );
    }
}

/// Warns about denied destinations, and about settings that are ignored or rarely intended.
fn validate(reader: &mut Reader<'_>, node: &Node, check: &CheckDefinition, check_spec: &CheckSpec) {
    let definition = &check_spec.definition;
    if let Some(endpoint) = &check_spec.endpoint {
        let place = place(reader, node, definition.probe.probe_type().as_str());
        reader
            .leniently(NEVER_PASSES, |reader| destination::validate(reader, &endpoint.host, place));
    }
    if check.deregister_after().is_some() {
        let place = place(reader, node, "deregister_critical_service_after");
        reader.report(
            Problem::warning("services from files are not deregistered for being critical")
                .at(place, "has no effect"),
        );
    }
    if definition.probe.pushed().is_some() {
        return;
    }
    let (schedule, thresholds) = (&definition.schedule, &definition.thresholds);
    warn::settings(reader, node, &definition.probe.to_spec(), schedule, thresholds);
}
