//! Determines what a check means here: its definition, endpoint and schedule.

use std::{num::NonZeroU32, sync::Arc, time::Duration};

use rollcall_judge::{Thresholds, Verdict};
use rollcall_model::{
    CheckId, InstanceId, MAX_ID_LEN, Pace, Schedule, ServiceName, Tripwire, duration::Period,
    share::Share,
};
use rollcall_monitor::checks::{CheckSpec, Definition};
use rollcall_probe::{Alias, ProbeSpec, egress::Origin};

use super::{
    CheckDefinition, CheckTls, Context, Invalid, Kind, UniqueIds, ask, check::set, prepared,
};

/// Consul's default timeout; ours is shorter.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);

/// Consul's default timeout for checks that run a program.
const DEFAULT_TIMEOUT_OF_PROGRAMS: Duration = Duration::from_secs(30);

/// The interval of an alias check. Aliases follow other checks immediately, so this only says how
/// long one may go without a result.
const ALIAS_INTERVAL: Duration = Duration::from_secs(60);

/// With more jitter than this, a run could overtake the one before it.
const MAX_JITTER: Share = Share::percent(50);

/// Maximum TTL: 100 years.
const LONGEST_TTL: Duration = Duration::from_secs(100 * 365 * 86_400);

/// Whether a check may run a program. This gives whoever defines the check the daemon's privileges,
/// so the code that accepts the definition must decide.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Programs {
    /// Checks that run a program are rejected.
    Refused,
    /// They are known but do not run any more: they were accepted when they were allowed.
    Stopped,
    /// Checks may run programs.
    Allowed,
}

/// The id and name of a check that has none of its own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Naming {
    /// Its id in the Consul API.
    pub id: String,
    /// Its name.
    pub name: String,
}

impl Naming {
    /// Consul's default id and name for the check at position `index` among `count` checks of an
    /// instance.
    pub fn within(id: &InstanceId, service: &ServiceName, index: usize, count: usize) -> Self {
        let id = match count {
            1 => format!("service:{id}"),
            _ => format!("service:{id}:{}", index + 1),
        };
        Self { id, name: format!("Service '{service}' check") }
    }
}

impl CheckDefinition {
    /// Consul raises shorter intervals to this.
    pub const MIN_INTERVAL: Duration = Duration::from_secs(1);

    /// Determines what is probed, where, how often, and how many consecutive results decide.
    ///
    /// Reads no files, but sets up TLS if the check needs it.
    pub fn assigned(&self, naming: &Naming, programs: Programs) -> Result<CheckSpec, Invalid> {
        self.assigned_by(Origin::Configuration, naming, programs)
    }

    /// Like [`assigned`](Self::assigned), for a check that was defined by `origin`.
    pub fn assigned_by(
        &self,
        origin: Origin,
        naming: &Naming,
        programs: Programs,
    ) -> Result<CheckSpec, Invalid> {
        self.assigned_in(Context { origin, programs, tls: CheckTls::NONE }, naming)
    }

    /// Like [`assigned_by`](Self::assigned_by), with the daemon's files for TLS, which it may read.
    pub fn assigned_in(&self, context: Context<'_>, naming: &Naming) -> Result<CheckSpec, Invalid> {
        let Context { origin, programs, .. } = context;
        let kind = self.runnable(programs)?;
        let schedule = self.schedule(kind)?;
        let thresholds = self.thresholds(kind)?;
        let (spec, endpoint) = match ask::asked(self, kind, context)? {
            Some(asked) => asked,
            None => (self.told(kind, &schedule), None),
        };
        let probe = prepared::probe(spec, origin)
            .map_err(|error| Invalid::new("", error.with_causes(), "cannot be set up"))?;
        let named = || self.name.as_ref()?.parse().ok();
        let id: CheckId = self.id.clone().or_else(named).map_or_else(
            || {
                let word = probe.probe_type().as_str();
                word.parse().map_err(|_| Invalid::new("id", "a check needs an id", ""))
            },
            Ok,
        )?;
        let definition = Definition {
            id,
            name: Some(self.name.as_deref().unwrap_or(&naming.name).into()),
            notes: self.notes.as_deref().map(Into::into),
            probe,
            schedule,
            thresholds,
            initial: self.status.map_or(Verdict::Unknown, Verdict::from),
            slo_objective: Definition::DEFAULT_OBJECTIVE,
        };
        let consul_id = self.id.as_ref().map_or(naming.id.as_str(), CheckId::as_str);
        Ok(CheckSpec {
            definition: Arc::new(definition),
            endpoint,
            consul_id: Some(consul_id.into()),
        })
    }

    /// The check's kind, if such checks can be run.
    fn runnable(&self, programs: Programs) -> Result<Kind, Invalid> {
        const NONE: &str = "a check needs one of `http`, `tcp`, `udp`, `grpc`, `args`, `h2ping`, \
                            `ttl`, `alias_service` and `alias_node`";
        let kind = self.kind().ok_or_else(|| Invalid::new("", NONE, "has none of them"))?;
        if kind == Kind::Script && programs == Programs::Refused {
            return Err(Invalid::new(
                kind.fields()[0],
                "checks that run programs are not allowed",
                "would run with the daemon's privileges",
            ));
        }
        if matches!(kind, Kind::Docker | Kind::OsService) {
            return Err(Invalid::new(
                kind.fields()[0],
                format!("{} checks are not supported", kind.as_str()),
                "this check is ignored",
            ));
        }
        Ok(kind)
    }

    /// The spec of a check whose results are reported instead of probed.
    fn told(&self, kind: Kind, schedule: &Schedule) -> ProbeSpec {
        if kind == Kind::Ttl {
            return ProbeSpec::Ttl(schedule.interval);
        }
        ProbeSpec::Alias(Alias {
            node: self.alias_node.as_deref().map(Into::into),
            service: self.alias_service.clone(),
        })
    }

    fn schedule(&self, kind: Kind) -> Result<Schedule, Invalid> {
        let fixed = |interval| Schedule {
            interval,
            timeout: DEFAULT_TIMEOUT.min(interval),
            jitter: 0.0,
            initial_delay: Duration::ZERO,
            pace: Pace::STEADY,
        };
        match (kind, set(self.ttl)) {
            (Kind::Ttl, Some(ttl)) if ttl > LONGEST_TTL => {
                Err(Invalid::new("ttl", "`ttl` must be at most 100 years", ""))
            }
            (Kind::Ttl, Some(ttl)) => Ok(fixed(ttl)),
            (Kind::Alias, _) => Ok(fixed(ALIAS_INTERVAL)),
            _ => self.active_schedule(kind),
        }
    }

    fn active_schedule(&self, kind: Kind) -> Result<Schedule, Invalid> {
        let none =
            || Invalid::new("interval", "a check needs an `interval` above zero", "has none");
        let interval = set(self.interval).ok_or_else(none)?.max(Self::MIN_INTERVAL);
        let timeout = set(self.timeout).unwrap_or(if kind == Kind::Script {
            DEFAULT_TIMEOUT_OF_PROGRAMS
        } else {
            DEFAULT_TIMEOUT
        });
        for (field, value) in [("interval", interval), ("timeout", timeout)] {
            Schedule::validate(value).map_err(|rule| Invalid {
                note: format!("set to {}", Period::from(value)).into(),
                ..Invalid::new(field, format!("`{field}` {rule}"), "")
            })?;
        }
        Ok(Schedule {
            interval,
            timeout,
            jitter: self.jitter()?,
            initial_delay: Duration::ZERO,
            pace: self.pace()?,
        })
    }

    fn jitter(&self) -> Result<f64, Invalid> {
        match self.jitter {
            None => Ok(Schedule::DEFAULT_JITTER),
            Some(share) if share <= MAX_JITTER => Ok(share.fraction()),
            Some(share) => Err(Invalid {
                note: format!("set to {share}").into(),
                ..Invalid::new("jitter", format!("`jitter` must be at most {MAX_JITTER}"), "")
            }),
        }
    }

    /// Consul's thresholds count runs that are an interval apart. So do ours, unless the check says
    /// otherwise.
    fn pace(&self) -> Result<Pace, Invalid> {
        const MOST: u8 = Pace::MOST_CONFIRM_PROBES;
        let confirm_probes = u8::try_from(self.confirm_probes).ok().filter(|n| *n <= MOST);
        let confirm_probes = confirm_probes.ok_or_else(|| {
            let rule = format!("`confirm_probes` must be at most {MOST}");
            Invalid {
                note: format!("set to {}", self.confirm_probes).into(),
                ..Invalid::new("confirm_probes", rule, "")
            }
        })?;
        let tripwire = if self.tripwire { Tripwire::On } else { Tripwire::Off };
        Ok(Pace { confirm_probes, tripwire, fixed_delay: true, ..Pace::STEADY })
    }

    /// Consul counts from zero where we count from one: 0 and 1 both mean "at once". Pushed results
    /// always take effect at once.
    fn thresholds(&self, kind: Kind) -> Result<Thresholds, Invalid> {
        let counted = |n: u32| if kind.is_pushed() { 1 } else { n };
        let at_least_one = |n| NonZeroU32::new(counted(n)).unwrap_or(NonZeroU32::MIN);
        let critical = at_least_one(self.failures_before_critical);
        let warning = match self.failures_before_warning {
            0 => critical,
            n => at_least_one(n),
        };
        let passing = at_least_one(self.success_before_passing);
        Thresholds::new(passing, warning, critical)
            .map(Thresholds::as_in_consul)
            .map_err(|error| Invalid::new("failures_before_warning", error.to_string(), ""))
    }
}

/// Adds a check, changing its id if the instance already has one with that id. Consul's ids need
/// not be unique if they are derived from names, but ours are metric labels.
pub fn add(all: &mut Vec<CheckSpec>, check_spec: CheckSpec) {
    all.push(UniqueIds::of(all).assign(check_spec));
}

/// Appends a number to an id, truncated to the maximum length of an id.
pub fn numbered(base: &str, n: usize) -> String {
    let suffix = format!("-{n}");
    let most = (MAX_ID_LEN - suffix.len()).min(base.len());
    let end = (0..=most).rev().find(|&at| base.is_char_boundary(at)).unwrap_or_default();
    format!("{}{suffix}", &base[..end])
}
