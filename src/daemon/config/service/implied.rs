//! The instances of a service that lists none: the hosts and ports that its checks name.

use std::sync::Arc;

use arcstr::ArcStr;

use rollcall_monitor::checks::{Instance, Part, Registration};
use rollcall_probe::Endpoint;

use super::{Meta, Roll, Template, aim, define, derived_id, hidden};
use crate::daemon::config::{HashMap, check::Defined, ids::Ids, read::Reader};

/// Adds an instance for each destination of these checks. It gets the checks that go there, and
/// those of the service that name no host. The ports of one host are parts of it, not replicas.
pub(super) fn instances(
    reader: &mut Reader<'_>,
    roll: &mut Roll,
    template: &Template<'_>,
    aimed: Vec<Defined>,
) {
    let Some(service) = &template.name else { return };
    let named = aimed.iter().filter(|defined| defined.is_named).cloned().collect();
    let named = define(reader, &template.checks, named);
    let (destinations, mut ports) = (by_destination(aimed), HashMap::<_, usize>::default());
    for (endpoint, _) in &destinations {
        *ports.entry(endpoint.host.clone()).or_default() += 1;
    }
    let first_host = destinations.first().map(|(endpoint, _)| &endpoint.host);
    if let Some((_, checks)) = destinations.iter().find(|(at, _)| Some(&at.host) != first_host) {
        let mut hosts: Vec<ArcStr> = ports.keys().map(|host| host.to_string().into()).collect();
        hosts.sort_unstable();
        roll.advice.push(hidden::replicas(service, &hosts, checks[0].place.clone()));
    }
    for (endpoint, mut own) in destinations {
        let mut ids = Ids::default();
        for defined in own.iter_mut().filter(|defined| !defined.is_named) {
            let is_reserved = |id: &_| named.get(id).or(template.checks.get(id)).is_some();
            ids.assign(&mut defined.definition, is_reserved);
        }
        let location = own[0].place.clone();
        let is_named_after_host = service.as_str() == endpoint.host.to_string();
        let prefix = if is_named_after_host { String::new() } else { format!("{service}-") };
        let Some(id) = derived_id(reader, &prefix, &endpoint, &location) else { continue };
        let all = own.iter().chain(&template.checks.all);
        let Some(checks) = aim(reader, all, &endpoint, &location) else { continue };
        let (tags, mut meta) = (Arc::clone(&template.tags), Arc::clone(&template.meta));
        if ports[&endpoint.host] > 1 {
            let mut pairs: Meta = meta.iter().map(|(key, it)| (key.clone(), it.clone())).collect();
            pairs.insert(Part::KEY.into(), endpoint.to_string().into());
            meta = Arc::new(pairs.into());
        }
        let instance = Instance { id, service: service.clone(), endpoint, tags, meta };
        roll.add(reader, Registration { instance, checks }, location);
    }
}

/// Groups checks by host and port, in the order of the file. One without a port, a ping, joins the
/// others of its host: by itself it would be an instance that keeps a dead service available.
fn by_destination(aimed: Vec<Defined>) -> Vec<(Endpoint, Vec<Defined>)> {
    let mut groups: Vec<(Endpoint, Vec<Defined>)> = Vec::new();
    let mut known = HashMap::default();
    for defined in aimed {
        let Some(host) = defined.target.host.clone() else { continue };
        let endpoint = Endpoint { host, port: defined.target.port.unwrap_or(0) };
        let index = *known.entry(endpoint.clone()).or_insert_with(|| {
            groups.push((endpoint, Vec::new()));
            groups.len() - 1
        });
        groups[index].1.push(defined);
    }
    let with_port = groups.iter().filter(|(at, _)| at.port != 0);
    let hosts: crate::daemon::config::HashSet<_> =
        with_port.map(|(at, _)| at.host.clone()).collect();
    let joining = groups.extract_if(.., |(at, _)| at.port == 0 && hosts.contains(&at.host));
    let joining: HashMap<_, _> = joining.map(|(at, checks)| (at.host, checks)).collect();
    for (at, checks) in &mut groups {
        checks.extend(joining.get(&at.host).into_iter().flatten().cloned());
    }
    groups
}
