//! Rejects the same definitions as Consul, with the same messages.

use rollcall_definition::{
    CheckDefinition, Kind, Naming, Programs, ServiceDefinition, Weights, validate_meta,
};
use rollcall_model::limits::{self, Exceeded, MAX_ALIASES, MAX_CHECKS};
use rollcall_monitor::checks::CheckSpec;
use rollcall_probe::{Host, egress::Policy};
use rollcall_store::{
    Tables,
    row::{Check, Service},
};

use super::{
    ALIVE, CONSUL, NODE_MAINTENANCE, SERVICE_MAINTENANCE, refused::Refused, rows::NODE_INSTANCE,
};

pub(super) fn service(definition: &ServiceDefinition) -> Result<(), Refused> {
    let refuse = |text: String| Err(Refused::Invalid(text));
    if definition.name.is_none() {
        return refuse("Missing service name".to_owned());
    }
    let id = definition.instance_id();
    if let Some(id) = id.filter(|id| [CONSUL, NODE_INSTANCE].contains(&id.as_str())) {
        return refuse(format!(
            "Invalid service ID: {:?} is reserved for the daemon itself",
            id.as_str()
        ));
    }
    if let Some(Host::Ip(ip)) = &definition.address
        && ip.is_unspecified()
    {
        return refuse("Invalid service address".to_owned());
    }
    if let Some(weights) = &definition.weights {
        validate_weights(weights)
            .map_err(|text| Refused::Invalid(format!("Invalid Weights: {text}")))?;
    }
    validate_meta(&definition.meta)
        .map_err(|text| Refused::Invalid(format!("Invalid Service Meta: {text}")))
}

fn validate_weights(weights: &Weights) -> Result<(), &'static str> {
    match (weights.passing, weights.warning) {
        (..1, _) => Err("Passing must be greater than 0"),
        (_, ..0) => Err("Warning must be greater or equal than 0"),
        (..=65_535, ..=65_535) => Ok(()),
        _ => Err("DNS Weight must be between 0 and 65535"),
    }
}

pub(super) fn check(
    definition: &CheckDefinition,
    id: &str,
    programs: Programs,
) -> Result<(), Refused> {
    let refuse = |text: String| Err(Refused::Invalid(format!("Invalid check: {text}")));
    if let Err(error) = definition.validate() {
        return refuse(error.to_string());
    }
    if let Some(Kind::Script | Kind::Docker) = definition.kind()
        && programs == Programs::Refused
    {
        return Err(Refused::Scripts);
    }
    if [ALIVE, NODE_MAINTENANCE].contains(&id) || id.starts_with(SERVICE_MAINTENANCE) {
        return refuse(format!("the id {id:?} is reserved for the daemon itself"));
    }
    let headers = definition.header.iter();
    let headers = headers.flat_map(|(name, values)| values.iter().map(move |value| (name, value)));
    limits::map("headers", headers)?;
    Ok(limits::list("arguments", &definition.args)?)
}

/// Rejects an alias that would be one too many for its instance or node.
pub(super) fn alias(tables: &Tables, row: &Check) -> Result<(), Exceeded> {
    let kind = Kind::Alias.as_str();
    if row.kind != kind {
        return Ok(());
    }
    let mut found = 1;
    for other in tables.checks_of(&row.node, &row.service).filter(|other| other.kind == kind) {
        if *other.id() == *row.id {
            return Ok(());
        }
        found += 1;
    }
    limits::count("aliases of one instance or node", found, MAX_ALIASES)
}

/// The checks of a definition with their ids and names. Fails if one of them is rejected.
pub(super) fn checks<'a>(
    definition: &'a ServiceDefinition,
    row: &Service,
    programs: Programs,
) -> Result<Vec<(&'a CheckDefinition, Naming)>, Refused> {
    let count = definition.all_checks().count();
    limits::count("checks of one instance", count, MAX_CHECKS)?;
    let mut checks = Vec::with_capacity(count);
    for (index, given) in definition.all_checks().enumerate() {
        let (Ok(id), Ok(name)) = (row.id.parse(), row.name.parse()) else { continue };
        let mut naming = Naming::within(&id, &name, index, count);
        if let Some(id) = &given.id {
            naming.id = id.to_string();
        }
        if let Some(name) = &given.name {
            naming.name.clone_from(name);
        }
        check(given, &naming.id, programs)?;
        checks.push((given, naming));
    }
    Ok(checks)
}

/// Rejects a check if all its probes would be denied because of their destination or their content.
/// A destination that is a name is only judged once the name is resolved.
pub(super) fn destination(check_spec: &CheckSpec, egress: Option<&Policy>) -> Result<(), Refused> {
    let probe = &check_spec.definition.probe;
    egress.map_or(Ok(()), |egress| probe.is_proper(egress)).map_err(Refused::Improper)?;
    let destination = check_spec.endpoint.as_ref().and_then(|at| probe.destination(at));
    match (destination.map(|at| &at.host), egress) {
        (Some(Host::Ip(ip)), Some(egress)) => egress.validate(*ip).map_err(Refused::Denied),
        (Some(Host::Ip(_) | Host::Name(_)) | None, _) => Ok(()),
    }
}
