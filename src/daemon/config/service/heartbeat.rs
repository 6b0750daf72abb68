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

use rollcall_agent::{
    jobs::{Cron, Dialect, Due, Job, Timetable},
    upkeep::maintenance::Zone,
};
use rollcall_api::{
    Binding,
    auth::{Digest, token},
};
use rollcall_model::{duration::Period, limits};
use rollcall_monitor::checks::{CheckSpec, Instance, Registration};
use rollcall_probe::{Endpoint, Host};

use super::{Roll, ServiceEntry};
use crate::daemon::config::{
    check::head,
    diagnostic::Problem,
    read::{Fidelity, Reader, Reading},
    scalar::ServiceNameText,
    tree::Node,
};

/// Most jobs in a configuration. Those with a schedule are looked at every second.
const MAX_JOBS: usize = 10_000;

/// The longest `ttl` and `grace`.
const MAX_DAYS: u64 = 400;

/// A scheduled job that reports to `/heartbeat/NAME/TOKEN` after each run; see the
/// [recipe](../recipes.md#a-scheduled-job). It needs either `ttl` or `cron`, and one of `token_file`,
/// `sha256` and `token`.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Heartbeat")]
pub(crate) struct Entry {
    /// The name of its service, which no other may have, and the id of that service's instance. Required.
    name: ServiceNameText,
    /// The longest time without a report, 1s to 400d. Default: none.
    ttl: Option<Period>,
    /// When its runs begin, as in a crontab or a `CronJob`: `30 2 * * *`, `@daily` or `@every 90m`.
    /// It may begin with `CRON_TZ=ZONE`. With six fields, seconds come first. Default: none.
    #[schemars(with = "Option<String>")]
    cron: Option<Cron>,
    /// What starts the job, `crontab` or `kubernetes`, for the [schedules that they read
    /// differently](other-checks.md#schedules). Default: none, and such a job is expected only on
    /// the days on which both start it.
    cron_dialect: Option<Dialect>,
    /// The time zone of `cron`, such as `Europe/Berlin` or `UTC`. Required with `cron`, unless that
    /// has `CRON_TZ=` or `@every`.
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
    /// What it does, in at most 300 characters, for [its messages](../teams.md#a-description-and-a-runbook). Default: none.
    description: Option<String>,
    /// A link for its messages, to what to do when it fails. Default: none.
    runbook_url: Option<String>,
    /// Tags of its instance.
    #[serde(default)]
    tags: Vec<String>,
    /// Metadata of its instance.
    #[serde(default)]
    meta: BTreeMap<String, String>,
    /// The names of the services that it needs. While one of them is down, its failures belong to
    /// that service's [incident](../incidents.md#dependencies).
    #[serde(default)]
    depends_on: Vec<ServiceNameText>,
}

/// The value of `heartbeat_listen` and of `web_listen`.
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
    let job = match entry.job() {
        Ok(job) => job,
        Err((key, message)) => {
            reader.report(Problem::error(message).at(reader.place(&span(key)), "here"));
            return None;
        }
    };
    if entry.cron_dialect.is_none() && entry.cron.as_ref().is_some_and(Cron::is_ambiguous) {
        let problem = Problem::warning("a crontab and Kubernetes start this job on different days")
            .at(reader.place(&span("cron")), "it is expected only when both fields of days fit")
            .help("set `cron_dialect` to `crontab` or `kubernetes`");
        reader.report(problem);
    }
    let (place, declared) = (reader.place(&span("name")), reader.place(&span("depends_on")));
    let Entry { name, description, runbook_url, tags, meta, depends_on, .. } = entry;
    let (instances, checks) = (Vec::new(), Vec::new());
    let mut service = ServiceEntry {
        name,
        description,
        runbook_url,
        tags,
        meta,
        depends_on,
        notify_after: None,
        instances,
        checks,
        check_defaults: None,
    };
    roll.dependencies.read(reader, &mut service, declared);
    let places = super::IN_METADATA.map(|key| Some(reader.place(&span(key))));
    super::move_to_metadata(reader, &mut service, places);
    roll.claim(reader, service.name.get(), place.clone());
    let instance = Instance {
        id: job.name.parse().ok()?,
        service: service.name.get().clone(),
        endpoint: Endpoint { host: Host::Ip(IpAddr::V4(Ipv4Addr::UNSPECIFIED)), port: 0 },
        tags: roll.interner.tags(&service.tags).into(),
        meta: Arc::new(roll.interner.meta(&service.meta).into()),
    };
    let check =
        CheckSpec { definition: Arc::new(job.definition()), endpoint: None, consul_id: None };
    roll.add(reader, Registration { instance, checks: vec![check] }, place).then_some(job)
}

impl Entry {
    fn job(&self) -> Result<Job, Mistake> {
        let due = match (self.ttl, &self.cron) {
            (Some(ttl), None) => {
                let stray = [
                    ("grace", self.grace.is_some()),
                    ("time_zone", self.time_zone.is_some()),
                    ("cron_dialect", self.cron_dialect.is_some()),
                ];
                if let Some((key, _)) = stray.into_iter().find(|(_, is_set)| *is_set) {
                    return Err((key, format!("`{key}` needs `cron`; `ttl` is the whole time")));
                }
                Due::Within(bounded("ttl", ttl)?)
            }
            (None, Some(cron)) => Due::After(self.timetable(cron)?),
            (None, None) | (Some(_), Some(_)) => {
                return Err(("cron", "a heartbeat needs exactly one of `ttl` and `cron`".into()));
            }
        };
        Ok(Job { name: self.name.get().shared(), digest: self.digest()?.to_string(), due })
    }

    fn timetable(&self, cron: &Cron) -> Result<Timetable, Mistake> {
        let needs = |what| ("cron", format!("`cron` needs {what}"));
        let zone = match (&self.time_zone, &cron.zone) {
            (Some(one), Some(other)) if one != other => {
                return Err(("time_zone", "`time_zone` is not the zone in `cron`".into()));
            }
            (Some(zone), _) | (None, Some(zone)) => zone.clone(),
            (None, None) if cron.period().is_some() => Zone(jiff::tz::TimeZone::UTC),
            (None, None) => return Err(needs("`time_zone`, such as `UTC`")),
        };
        let grace = self.grace.ok_or_else(|| needs("`grace`: how long a run may take"))?;
        Timetable::new(cron, self.cron_dialect, zone, bounded("grace", grace)?)
            .map_err(|why| ("cron", why))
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
