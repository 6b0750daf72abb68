//! The instances that a template makes of groups of targets.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use rollcall_model::{ServiceName, compact::Pairs, hash, limits};
use rollcall_monitor::checks::{CheckSpec, Definition, Instance, Registration, discovered};
use rollcall_probe::{Endpoint, Host, HttpUrl, listed};
use rollcall_store::row::Service;

use super::format::Group;
use crate::SourceId;

/// Most bytes of metadata of a list, counted for each target.
const MAX_METADATA: usize = 64 << 20;

/// Most checks of a list, counted for each target.
const MAX_CHECKS: usize = 1_000_000;

/// Further problems of a list are not worded.
const MAX_PROBLEMS: usize = 1000;

/// The metadata that has the URL of a target, unless that holds a credential.
const URL: &str = "rollcall_url";

/// What every target of a list gets.
#[derive(Debug, Clone, PartialEq)]
pub struct Template {
    /// The name of the list, and the service of targets that have no `service_label`.
    pub name: ServiceName,
    pub service_label: String,
    /// The port of targets that name none.
    pub port: Option<u16>,
    pub checks: Vec<CheckSpec>,
}

/// The instances of a list so far.
#[derive(Debug, Default)]
struct Listing {
    found: Vec<Registration>,
    problems: Vec<String>,
    metadata: usize,
    /// The checks for URLs, by what the URLs say beside their address.
    checks: HashMap<String, Vec<CheckSpec>>,
}

impl Listing {
    fn complain(&mut self, problem: impl FnOnce() -> String) {
        if self.problems.len() < MAX_PROBLEMS {
            self.problems.push(problem());
        }
    }

    /// The metadata of a group's targets. Too many labels cost them their labels, not their checks.
    fn metadata(&mut self, source: SourceId, group: &Group, number: usize) -> Arc<Pairs> {
        let labels = group.labels.iter().filter(|(name, _)| is_metadata(name));
        let labels = labels.map(|(name, value)| (name.as_str(), value.as_str()));
        let size: usize = labels.clone().map(|(name, value)| name.len() + value.len()).sum();
        let total = self.metadata.saturating_add(size.saturating_mul(group.targets.len()));
        let fits = limits::map("labels", labels.clone())
            .and_then(|()| limits::size("the labels of all targets", total, MAX_METADATA));
        match &fits {
            Ok(()) => self.metadata = total,
            Err(error) => self.complain(|| format!("group {number} loses its labels: {error}")),
        }
        let meta = labels.filter(|_| fits.is_ok()).chain([(discovered::SOURCE, source.0)]);
        Arc::new(meta.map(|(name, value)| (name.into(), value.into())).collect())
    }
}

impl Template {
    /// The instances, and what is wrong with the targets that give none. A target that occurs twice
    /// in a service counts once.
    pub(super) fn apply<'a>(
        &self,
        source: SourceId,
        groups: impl Iterator<Item = &'a Group>,
    ) -> (Vec<Registration>, Vec<String>) {
        let (mut listing, mut ids) = (Listing::default(), HashSet::new());
        let most = MAX_CHECKS / self.checks.len().max(1);
        for (group, number) in groups.zip(1..) {
            let service = group.labels.get(&self.service_label);
            let Ok(service) = service.map_or_else(|| Ok(self.name.clone()), |it| it.parse()) else {
                let label = &self.service_label;
                listing.complain(|| format!("group {number}: `{label}` is no valid service name"));
                continue;
            };
            let meta = listing.metadata(source, group, number);
            for (target, place) in group.targets.iter().zip(1..) {
                if listing.found.len() >= most {
                    let problem = format!("a list has at most {MAX_CHECKS} checks");
                    listing.problems.insert(0, problem);
                    return (listing.found, listing.problems);
                }
                match self.registration(&service, target, &meta, &mut listing.checks) {
                    Ok(one) if ids.insert(one.instance.id.clone()) => listing.found.push(one),
                    Ok(_) => {}
                    Err(problem) if is_quotable(target) => {
                        listing.complain(|| format!("{target:?}: {problem}"));
                    }
                    Err(_) => listing.complain(|| {
                        format!(
                            "target {place} of group {number} is not `host:port`, nor an http(s) \
                             URL without a user name that suits the checks"
                        )
                    }),
                }
            }
        }
        (listing.found, listing.problems)
    }

    /// The group that gives the instance of this row again, if the row tells enough.
    pub(super) fn group_of(&self, source: SourceId, row: &Service) -> Option<Group> {
        let target = match row.meta.get(URL) {
            Some(url) => url.to_string(),
            None if row.port == 0 => row.address.to_string(),
            None => Endpoint::new(row.address.parse().ok()?, row.port).to_string(),
        };
        let labels = row.meta.iter().filter(|(name, _)| is_metadata(name));
        let mut group = Group {
            targets: vec![target],
            labels: labels.map(|(name, value)| (name.to_string(), value.to_string())).collect(),
        };
        if row.name != self.name.as_str() {
            group.labels.insert(self.service_label.clone(), row.name.to_string());
        }
        let (again, _) = self.apply(source, [&group].into_iter());
        (again.first()?.instance.id.as_str() == row.id.as_str()).then_some(group)
    }

    fn registration(
        &self,
        service: &ServiceName,
        target: &str,
        meta: &Arc<Pairs>,
        known: &mut HashMap<String, Vec<CheckSpec>>,
    ) -> Result<Registration, String> {
        let (mut meta, mut suffix) = (Arc::clone(meta), String::new());
        let (endpoint, checks) = if target.contains('/') {
            let url = listed::url(target).map_err(|error| error.to_string())?;
            if listed::own_path(&url).is_some() {
                suffix = format!("-{:08x}", hash::check(&listed::request(&url), "") >> 32);
            }
            if let Some(text) = listed::without_secret(&url) {
                let others = meta.iter().map(|(name, value)| (name.clone(), value.clone()));
                meta = Arc::new(others.chain([(URL.into(), text.into())]).collect());
            }
            (listed::endpoint(&url), self.checks_at(&url, known)?)
        } else {
            (self.endpoint(target)?, self.checks.clone())
        };
        let id = format!("{service}-{}-{}{suffix}.{}", endpoint.host, endpoint.port, self.name);
        let id = id.parse().map_err(|error| format!("invalid id: {error}"))?;
        let instance =
            Instance { service: service.clone(), id, endpoint, tags: Arc::default(), meta };
        Ok(Registration { instance, checks })
    }

    fn checks_at(
        &self,
        url: &HttpUrl,
        known: &mut HashMap<String, Vec<CheckSpec>>,
    ) -> Result<Vec<CheckSpec>, String> {
        let request = listed::request(url);
        if let Some(checks) = known.get(&request) {
            return Ok(checks.clone());
        }
        let at_url = |check: &CheckSpec| {
            let probe = listed::probe_at(&check.definition.probe, url);
            let Some(probe) = probe.map_err(|error| error.with_causes())? else {
                return Ok(check.clone());
            };
            let Definition {
                id, name, notes, schedule, thresholds, initial, slo_objective, ..
            } = &*check.definition;
            let definition = Definition {
                id: id.clone(),
                name: name.clone(),
                notes: notes.clone(),
                probe: Arc::new(probe),
                schedule: *schedule,
                thresholds: *thresholds,
                initial: *initial,
                slo_objective: *slo_objective,
            };
            Ok(CheckSpec { definition: Arc::new(definition), ..check.clone() })
        };
        let checks: Vec<_> = self.checks.iter().map(at_url).collect::<Result<_, String>>()?;
        known.insert(request, checks.clone());
        Ok(checks)
    }

    /// The endpoint of a target that is written as `host:port` or `host`.
    pub(super) fn endpoint(&self, target: &str) -> Result<Endpoint, String> {
        let (host, port) = match target.rsplit_once(':') {
            Some((host, port)) if !host.contains(':') || host.ends_with(']') => {
                let port = port.parse().ok().filter(|port| *port != 0);
                (host, port.ok_or("the port must be a number from 1 to 65535")?)
            }
            Some(_) | None => {
                let probes = self.checks.iter().map(|check| &*check.definition.probe);
                let port = self.port.or_else(|| listed::usual_port(probes));
                (target, port.ok_or("it has no port, and `port` is not set")?)
            }
        };
        let host = host.strip_prefix('[').and_then(|it| it.strip_suffix(']')).unwrap_or(host);
        Ok(Endpoint::new(host.parse::<Host>().map_err(|error| error.to_string())?, port))
    }
}

/// Whether a target can hold no credential, and is short enough for the log.
fn is_quotable(target: &str) -> bool {
    target.len() <= 300 && !target.contains(['/', '@', '?'])
}

/// Labels become metadata, except Prometheus' internal ones and those that mean something to us.
fn is_metadata(name: &str) -> bool {
    !name.starts_with("__")
        && ![discovered::SOURCE, discovered::UID, URL].contains(&name)
        && !discovered::CLASS_LABELS.contains(&name)
}
