//! Reads one check of a service file and reports problems with their positions.

use crate::{
    daemon::config::{
        check::{head, warn},
        destination,
        diagnostic::{Location, Problem},
        program,
        read::{Fidelity, Reader, Reading},
        tree::{Entry, Node},
    },
    model::duration::Period,
    monitor::checks::CheckSpec,
    probe::egress::Origin,
    source::consul::{CheckDefinition, Context, Kind, Naming, Programs},
};

/// The key and the kind of a check that is a shell script, which Consul supported before 1.1.
const SHELL: &str = "script";

/// Reads one check; returns `None` if it is invalid or of an unsupported kind.
pub(super) fn check(
    reader: &mut Reader<'_>,
    node: &Node,
    naming: &Naming,
) -> Option<(CheckDefinition, CheckSpec)> {
    let Reading { value: check, fidelity } = reader.read::<CheckDefinition>(node.clone())?;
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
    if let Some(kind) = check.kind() {
        validate_kind(reader, node, &check, kind)?;
    }
    let context =
        Context { origin: Origin::Configuration, programs: Programs::Allowed, tls: reader.may.tls };
    let check_spec = match check.assigned_in(context, naming) {
        Ok(check_spec) => check_spec,
        Err(invalid) => {
            let place = place(reader, node, invalid.field);
            reader.report(Problem::error(invalid.message).at(place, invalid.note));
            return None;
        }
    };
    validate(reader, node, &check, &check_spec);
    Some((check, check_spec))
}

/// The key that gives a check an unsupported kind, and the name of that kind.
fn not_run<'n>(
    reader: &Reader<'_>,
    node: &'n Node,
    kind: Option<Kind>,
) -> Option<(&'n Entry, &'static str)> {
    let (name, keys) = match kind {
        Some(
            Kind::Ttl
            | Kind::Http
            | Kind::Tcp
            | Kind::Udp
            | Kind::Grpc
            | Kind::Script
            | Kind::H2ping
            | Kind::Alias,
        ) => return None,
        Some(kind @ Kind::Docker) => ("Docker", kind.fields()),
        Some(kind @ Kind::OsService) => ("OS service", kind.fields()),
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
    if kind == Kind::Script {
        let location = key_place(reader, node, kind);
        program::validate(reader, location)?;
    }
    if !kind.is_pushed() {
        warn_of_interval(reader, node, check);
    } else if let Err(invalid) = check.validate() {
        let location = key_place(reader, node, kind);
        reader.report(Problem::error(invalid.to_string()).at(location, ""));
        return None;
    }
    Some(())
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

/// Rejects denied destinations, and warns about settings that are ignored or rarely intended.
fn validate(reader: &mut Reader<'_>, node: &Node, check: &CheckDefinition, check_spec: &CheckSpec) {
    let definition = &check_spec.definition;
    if let Some(endpoint) = &check_spec.endpoint {
        let place = place(reader, node, definition.probe.protocol().as_str());
        destination::validate(reader, &endpoint.host, place);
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
    warn::settings(reader, node, &definition.probe.spec(), schedule, thresholds);
}
