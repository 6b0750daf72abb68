//! The `heartbeats` of the file. Each job becomes a service with one instance and a TTL check.

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr},
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use schemars::JsonSchema;
use serde::Deserialize;

use super::{Roll, ServiceEntry};
use crate::{
    agent::{
        jobs::{self, Cron, Job, Timetable},
        upkeep::maintenance::Zone,
    },
    api::{
        Binding,
        auth::{Digest, token},
    },
    daemon::config::{
        check::head,
        diagnostic::Problem,
        read::{Fidelity, Reader, Reading},
        scalar::ServiceNameText,
        tree::Node,
    },
    judge::Verdict,
    model::{duration::Period, limits},
    monitor::checks::{CheckSpec, Definition, Instance, Registration},
    probe::{Endpoint, Host},
};

/// Most jobs in a configuration. Those with a schedule are looked at every second.
const MAX_JOBS: usize = 10_000;

/// The longest `ttl` and `grace`.
const MAX_DAYS: u64 = 400;

/// A scheduled job that reports to `/heartbeat/NAME/TOKEN` after each run; see the
/// [recipe](recipes.md#a-scheduled-job). It needs either `ttl` or `cron`, and one of `token_file`,
/// `sha256` and `token`.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Heartbeat")]
pub(crate) struct Entry {
    /// The name of its service, which no other may have, and the id of that service's instance. Required.
    name: ServiceNameText,
    /// The longest time without a report, 1s to 400d. Default: none.
    ttl: Option<Period>,
    /// When its runs begin, as in a crontab: `30 2 * * *` or `@daily`. With six fields, seconds
    /// come first. Default: none.
    #[schemars(with = "Option<String>")]
    cron: Option<Cron>,
    /// The time zone of `cron`, such as `Europe/Berlin` or `UTC`. Required with `cron`.
    #[schemars(with = "Option<String>")]
    time_zone: Option<Zone>,
    /// How long after its beginning a run may report, 1s to 400d. Required with `cron`.
    grace: Option<Period>,
    /// File with the token: at least 16 printable ASCII characters. Read at startup and on reload.
    /// Default: none.
    #[schemars(with = "Option<String>")]
    token_file: Option<PathBuf>,
    /// The SHA-256 hash of the token, as 64 hexadecimal digits. Default: none.
    #[schemars(with = "Option<String>")]
    sha256: Option<Digest>,
    /// The token itself, best as an [environment variable](#environment-variables). Default: none.
    token: Option<String>,
    /// Tags of its instance.
    #[serde(default)]
    tags: Vec<String>,
    /// Metadata of its instance.
    #[serde(default)]
    meta: BTreeMap<String, String>,
    /// The names of the services that it needs. While one of them is down, its failures belong to
    /// that service's [incident](incidents.md#dependencies).
    #[serde(default)]
    depends_on: Vec<ServiceNameText>,
}

/// The value of `heartbeat_listen`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, serde::Serialize, JsonSchema)]
#[serde(transparent)]
#[schemars(inline)]
pub(crate) struct Listen(pub(crate) Binding);

impl Default for Listen {
    fn default() -> Self {
        Self(Binding::Off)
    }
}

/// The key that is to blame, and why.
type Mistake = (&'static str, String);

/// Reads the jobs, and adds their instances to the roll.
pub(in crate::daemon::config) fn read_all(
    reader: &mut Reader<'_>,
    roll: &mut Roll,
    nodes: Vec<Node>,
) -> Vec<Job> {
    if let Err(exceeded) = limits::count("heartbeats", nodes.len(), MAX_JOBS) {
        reader.report(Problem::error(exceeded.to_string()));
        return Vec::new();
    }
    nodes.into_iter().filter_map(|node| read(reader, roll, node)).collect()
}

fn read(reader: &mut Reader<'_>, roll: &mut Roll, mut node: Node) -> Option<Job> {
    node.remove_extensions();
    let Reading { value: entry, fidelity } = reader.read::<Entry>(node.clone())?;
    if fidelity != Fidelity::Whole {
        return None;
    }
    let span = |key| node.entry(key).map_or_else(|| head(&node), |entry| entry.key_span.clone());
    let (job, definition) = match entry.job() {
        Ok(both) => both,
        Err((key, message)) => {
            reader.report(Problem::error(message).at(reader.place(&span(key)), "here"));
            return None;
        }
    };
    let (place, declared) = (reader.place(&span("name")), reader.place(&span("depends_on")));
    let Entry { name, tags, meta, depends_on, .. } = entry;
    let (instances, checks) = (Vec::new(), Vec::new());
    let mut service = ServiceEntry {
        name,
        tags,
        meta,
        depends_on,
        notify_after: None,
        instances,
        checks,
        check_defaults: None,
    };
    roll.dependencies.read(reader, &mut service, declared);
    roll.claim(reader, service.name.get(), place.clone());
    let instance = Instance {
        id: job.name.parse().ok()?,
        service: service.name.get().clone(),
        endpoint: Endpoint { host: Host::Ip(IpAddr::V4(Ipv4Addr::UNSPECIFIED)), port: 0 },
        tags: roll.interner.tags(&service.tags).into(),
        meta: Arc::new(roll.interner.meta(&service.meta).into()),
    };
    let check = CheckSpec { definition: Arc::new(definition), endpoint: None, consul_id: None };
    roll.add(reader, Registration { instance, checks: vec![check] }, place).then_some(job)
}

impl Entry {
    fn job(&self) -> Result<(Job, Definition), Mistake> {
        let (timetable, definition) = match (self.ttl, &self.cron) {
            (Some(ttl), None) => {
                let stray = self.grace.map(|_| "grace");
                if let Some(key) = stray.or(self.time_zone.as_ref().map(|_| "time_zone")) {
                    return Err((key, format!("`{key}` needs `cron`; `ttl` is the whole time")));
                }
                let ttl = bounded("ttl", ttl)?;
                (None, definition(format!("Report within {}", Period::from(ttl)), ttl, [ttl; 2]))
            }
            (None, Some(cron)) => {
                let needs = |what| ("cron", format!("`cron` needs {what}"));
                let zone = self.time_zone.clone();
                let zone = zone.ok_or_else(|| needs("`time_zone`, such as `UTC`"))?;
                let grace = self.grace.ok_or_else(|| needs("`grace`: how long a run may take"))?;
                let grace = bounded("grace", grace)?;
                let timetable = Timetable { cron: cron.clone(), zone, grace };
                let (name, shown) = (format!("Runs at {timetable}"), [timetable.interval(), grace]);
                (Some(timetable), definition(name, jobs::ENDLESS, shown))
            }
            (None, None) | (Some(_), Some(_)) => {
                return Err(("cron", "a heartbeat needs exactly one of `ttl` and `cron`".into()));
            }
        };
        let digest = self.digest()?.to_string();
        Ok((Job { name: self.name.get().shared(), digest, timetable }, definition))
    }

    fn digest(&self) -> Result<Digest, Mistake> {
        match (&self.token_file, self.sha256, &self.token) {
            (Some(file), None, None) => Digest::of_file(file).map_err(|why| ("token_file", why)),
            (None, Some(digest), None) => Ok(digest),
            (None, None, Some(text)) if token::LENGTH.contains(&text.len()) => {
                Ok(Digest::of(text.as_bytes()))
            }
            (None, None, Some(_)) => {
                let (shortest, longest) = token::LENGTH.into_inner();
                Err(("token", format!("`token` must have {shortest} to {longest} characters")))
            }
            _ => {
                let rule = "a heartbeat needs exactly one of `token_file`, `sha256` and `token`";
                Err(("name", rule.to_owned()))
            }
        }
    }
}

fn bounded(key: &'static str, time: Period) -> Result<Duration, Mistake> {
    let allowed = Duration::from_secs(1)..=Duration::from_secs(MAX_DAYS * 86_400);
    let time = Some(time.get()).filter(|time| allowed.contains(time));
    time.ok_or_else(|| (key, format!("`{key}` must be between 1s and {MAX_DAYS}d")))
}

fn definition(name: String, ttl: Duration, shown: [Duration; 2]) -> Definition {
    // Passing for the registry: nothing is overdue yet, and the first run may be a month away.
    Definition::of_ttl(jobs::CHECK, name.into(), ttl, shown, Verdict::Passing)
}
