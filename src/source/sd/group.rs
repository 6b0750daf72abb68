//! A group of targets, and the instances that a template makes of it.

use std::{
    collections::{BTreeMap, HashSet},
    sync::Arc,
};

use serde::{Deserialize, Serialize};

use crate::{
    model::{ServiceName, compact::Pairs},
    monitor::checks::{CheckSpec, Instance, Registration, discovered},
    probe::{Endpoint, Host},
    source::SourceId,
};

/// Targets with common labels. Go programs write `null` for an empty list or map.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Group {
    pub(super) targets: Option<Vec<String>>,
    pub(super) labels: Option<BTreeMap<String, String>>,
}

/// What every target of a list gets.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Template {
    /// The name of the list, and the service of targets that have no `service_label`.
    pub(crate) name: ServiceName,
    pub(crate) service_label: String,
    /// The port of targets that name none.
    pub(crate) port: Option<u16>,
    pub(crate) checks: Vec<CheckSpec>,
}

impl Template {
    /// The instances, and what is wrong with the targets that give none. A target that occurs twice
    /// in a service counts once.
    pub(super) fn apply<'a>(
        &self,
        source: SourceId,
        groups: impl Iterator<Item = &'a Group>,
    ) -> (Vec<Registration>, Vec<String>) {
        let (mut found, mut problems, mut ids) = (Vec::new(), Vec::new(), HashSet::new());
        for group in groups {
            let labels = group.labels.iter().flatten();
            let service = labels.clone().find(|(name, _)| **name == self.service_label);
            let service = service.map_or(self.name.as_str(), |(_, value)| value);
            let labels = labels.filter(|(name, _)| is_metadata(name));
            let labels = labels.map(|(name, value)| (name.as_str(), value.as_str()));
            let meta = labels.chain([(discovered::SOURCE, source.0)]);
            let meta = Arc::new(meta.map(|(name, value)| (name.into(), value.into())).collect());
            for target in group.targets.iter().flatten() {
                match self.instance(service, target, &meta) {
                    Ok(instance) if !ids.insert(instance.id.clone()) => {}
                    Ok(instance) => {
                        found.push(Registration { instance, checks: self.checks.clone() });
                    }
                    Err(problem) => {
                        let problem = format!("{target:?}: {problem}");
                        problems.push(crate::model::redact::quotations(&problem, target));
                    }
                }
            }
        }
        (found, problems)
    }

    fn instance(&self, service: &str, target: &str, meta: &Arc<Pairs>) -> Result<Instance, String> {
        let Endpoint { host, port } = self.endpoint(target)?;
        let id = format!("{service}-{host}-{port}.{}", self.name);
        Ok(Instance {
            service: service.parse().map_err(|error| format!("invalid service name: {error}"))?,
            id: id.parse().map_err(|error| format!("invalid id: {error}"))?,
            endpoint: Endpoint { host, port },
            tags: Arc::default(),
            meta: Arc::clone(meta),
        })
    }

    pub(super) fn endpoint(&self, target: &str) -> Result<Endpoint, String> {
        if target.contains('/') {
            return Err("a target is `host:port`; the scheme and path belong in `checks`".into());
        }
        let (host, port) = match target.rsplit_once(':') {
            Some((host, port)) if !host.contains(':') || host.ends_with(']') => {
                let port = port.parse().ok().filter(|port| *port != 0);
                (host, port.ok_or("the port must be a number from 1 to 65535")?)
            }
            Some(_) | None => (target, self.port.ok_or("it has no port, and `port` is not set")?),
        };
        let host = host.strip_prefix('[').and_then(|it| it.strip_suffix(']')).unwrap_or(host);
        Ok(Endpoint::new(host.parse::<Host>().map_err(|error| error.to_string())?, port))
    }
}

/// Labels become metadata, except Prometheus' internal ones and those that mean something to us.
fn is_metadata(name: &str) -> bool {
    !name.starts_with("__")
        && ![discovered::SOURCE, discovered::UID].contains(&name)
        && !discovered::CLASS_LABELS.contains(&name)
}
