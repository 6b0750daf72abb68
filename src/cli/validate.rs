//! `rollcall validate`: shows the problems of a configuration or of service files, or what they would
//! run, what that needs from this host, and how fast it detects failures.

use std::{collections::BTreeMap, io::Write, path::PathBuf, sync::Arc, time::Duration};

use arcstr::ArcStr;
use serde::Serialize;

use rollcall_judge::incident::list;
use rollcall_model::duration::Period;
use rollcall_monitor::checks::{Definition, Part};

use super::{Exit, columns::aligned, many, print_json, run::FileArgs, show};
use crate::daemon::config::{
    Accepted, Inputs, Settings,
    budget::{Budget, Busiest, Means},
    detection_time::{self, Manner, Overlap},
    diagnostic::{Location, Problem, Report, Severity},
    is_guess,
};

/// Maximum number of rows in the table; the totals below it count all checks.
const MAX_ROWS: usize = 50;

/// Maximum number of ports of one host that are named.
const MAX_PARTS: usize = 5;

/// What stands in place of a service for the checks of the node.
const NODE: &str = rollcall_monitor::checks::NODE_INSTANCE;

/// The share of probes assumed to fail by chance when estimating false alarms.
const BY_CHANCE: f64 = 0.01;

#[derive(Debug, Clone, clap::Args)]
#[command(group = clap::ArgGroup::new("what").required(true).multiple(true).args([
    "file", "config", "config_dir",
]))]
pub(super) struct Args {
    /// A configuration file, a file with Consul service definitions, or a directory of those.
    #[arg(value_name = "PATH")]
    file: Option<PathBuf>,
    #[command(flatten)]
    files: FileArgs,
    /// Print JSON with the problems, checks and resource budget.
    #[arg(long)]
    json: bool,
}

/// Prints the problems, and what would run if the file is valid. With `strict`, a file with
/// warnings is not.
pub(super) fn run(args: &Args, out: &mut impl Write) -> anyhow::Result<Exit> {
    let mut inputs = Inputs::from(args.files.clone());
    match args.file.clone() {
        Some(path) if Inputs::is_service_path(&path) => inputs.service_paths.push(path),
        Some(path) => {
            let of_environment = std::env::var_os("ROLLCALL_CONFIG").map(Into::into);
            let other = inputs.path.replace(path);
            let is_alone = other.is_none() || other == inputs.path || other == of_environment;
            anyhow::ensure!(is_alone, "give one configuration: either PATH or --config");
        }
        None => {}
    }
    // There are more warnings here than at a start.
    let strict = std::mem::take(&mut inputs.strict);
    let (config, problems) = match inputs.load() {
        Ok(Accepted { config, warnings }) => {
            let lacking = lacking(&config, |definition| definition.probe.obstacle());
            let problems = Report::new([warnings.problems(), lacking.as_slice()].concat());
            (Some(config), problems)
        }
        Err(rejected) => (None, rejected.problems),
    };
    let usable = config.filter(|_| !strict || problems.problems().iter().all(is_guess));
    let plan = usable.as_ref().map(Plan::of);
    if args.json {
        print_json(out, &Answer::new(plan.as_ref(), &problems))?;
    } else {
        show(&problems)?;
        if let Some(plan) = &plan {
            out.write_all(plan.summary().as_bytes())?;
        }
    }
    Ok(if plan.is_some() { Exit::Ok } else { Exit::Usage })
}

/// What a configuration would run.
struct Plan<'a> {
    services: usize,
    instances: usize,
    rows: Vec<Row<'a>>,
    /// The instances that count as one, by their service and their whole.
    parts: BTreeMap<(&'a str, u64), Vec<ArcStr>>,
    budget: Budget,
}

/// A problem for the first check that cannot run on this host with the current permissions.
fn lacking(config: &Settings, obstacle: impl Fn(&Definition) -> Option<String>) -> Option<Problem> {
    let rows = rows(config);
    let (row, obstacle) = rows.iter().find_map(|row| Some((row, obstacle(row.definition)?)))?;
    let (check, service) = (&row.definition.id, row.service);
    let message = format!("the check `{check}` of `{service}` cannot run on this host: {obstacle}");
    let help =
        "this applies to the user running this command; the daemon may have other privileges";
    Some(Problem::warning(message).help(help))
}

/// A check of a service, with the number of instances it applies to.
struct Row<'a> {
    service: &'a str,
    definition: &'a Arc<Definition>,
    instances: u32,
}

impl<'a> Plan<'a> {
    fn of(config: &'a Settings) -> Self {
        let services: std::collections::HashSet<_> =
            config.registrations.iter().map(|r| &r.instance.service).collect();
        let mut parts = BTreeMap::<_, Vec<_>>::new();
        for instance in config.registrations.iter().map(|it| &it.instance) {
            if let Some(Part { whole, name }) = Part::of_host("", &instance.meta) {
                parts.entry((instance.service.as_str(), whole)).or_default().push(name);
            }
        }
        Self {
            parts,
            services: services.len(),
            instances: config.registrations.len(),
            rows: rows(config),
            budget: Budget::of(&config.registrations, &config.scheduler, &Means::read()),
        }
    }

    /// A table of the checks, followed by the resources that the host must provide.
    fn summary(&self) -> String {
        let header = [
            "SERVICE",
            "CHECK",
            "TYPE",
            "INSTANCES",
            "INTERVAL",
            "TIMEOUT",
            "FAILURES",
            "DETECTION P50",
            "P99",
        ];
        let rows = self.rows.iter().take(MAX_ROWS).map(Row::cells);
        let mut text =
            if self.rows.is_empty() { String::new() } else { aligned(header, rows, 3..9) };
        if self.rows.len() > MAX_ROWS {
            text.extend(["and ", &(self.rows.len() - MAX_ROWS).to_string(), " more\n"]);
        }
        text.extend(self.parts.iter().take(MAX_ROWS).map(|((service, _), names)| {
            format!(
                "{service}: {} count as one instance, which fails if any of them does; \
                 list `instances` if they are replicas\n",
                list(names, MAX_PARTS)
            )
        }));
        text.push_str(&self.totals());
        text
    }

    fn totals(&self) -> String {
        let checks = self.rows.iter().map(|row| row.instances as usize).sum();
        let Budget {
            probes_per_second: probes,
            connections_per_second: connections,
            hung,
            max_in_flight,
            open_files,
            time_wait,
            busiest,
            ..
        } = &self.budget;
        let mut lines = vec![format!(
            "{}, {}, {}: {probes:.1} probes and {connections:.1} new connections per second\n",
            many(self.services, "service"),
            many(self.instances, "instance"),
            many(checks, "check"),
        )];
        if *hung > 0.0 {
            lines.push(format!(
                "if all targets hang: {hung} probes in flight; the limit is {max_in_flight}, with \
                 {open_files} open files\n"
            ));
        }
        if let (Some(Busiest { destination, ports }), Some(most)) = (busiest, self.budget.ports) {
            lines.push(format!(
                "ports in TIME_WAIT: {time_wait}; {destination} takes {ports} of {most}\n"
            ));
        }
        if let (Some(tracked), Some(most)) = (self.budget.tracked, self.budget.max_tracked) {
            lines.push(format!("connections tracked by the firewall: {tracked} of {most}\n"));
        }
        lines.concat()
    }
}

fn rows(config: &Settings) -> Vec<Row<'_>> {
    let mut rows: Vec<Row<'_>> = Vec::new();
    let mut known = std::collections::HashMap::new();
    for registration in &config.registrations {
        let service = registration.instance.service.as_str();
        for check in &registration.checks {
            let key = (service, Arc::as_ptr(&check.definition));
            let index = *known.entry(key).or_insert_with(|| {
                rows.push(Row { service, definition: &check.definition, instances: 0 });
                rows.len() - 1
            });
            rows[index].instances += 1;
        }
    }
    let of_node = config.file_definitions.node_checks().into_iter();
    rows.extend(of_node.map(|one| Row {
        service: NODE,
        definition: &one.definition,
        instances: 1,
    }));
    rows
}

impl Row<'_> {
    fn cells(&self) -> [String; 9] {
        let Definition { id, probe, schedule, thresholds, .. } = &**self.definition;
        let shown = |duration: Duration| Period::from(duration).to_string();
        let [p50, p99] = if probe.pushed().is_some() {
            // Pushed results are not probed.
            [const { String::new() }; 2]
        } else {
            let noticed = |percent| coarse(self.noticed(Manner::Silent, percent));
            [shown(noticed(50)), shown(noticed(99))]
        };
        [
            self.service.to_owned(),
            id.to_string(),
            probe.probe_type().to_string(),
            self.instances.to_string(),
            shown(schedule.interval),
            shown(schedule.timeout),
            thresholds.failures_before_critical().to_string(),
            p50,
            p99,
        ]
    }

    fn noticed(&self, manner: Manner, percent: u8) -> Duration {
        let Definition { probe, schedule, thresholds, .. } = &**self.definition;
        let overlap =
            if probe.probe_type().runs_program() { Overlap::Never } else { Overlap::Allowed };
        detection_time::noticed_by(schedule, thresholds, (manner, overlap), percent)
    }

    /// The expected number for all instances together.
    fn false_alarms(&self) -> f64 {
        let Definition { schedule, thresholds, .. } = &**self.definition;
        f64::from(self.instances) * detection_time::false_alarms(schedule, thresholds, BY_CHANCE)
    }
}

/// Rounds to a tenth of a second.
fn coarse(duration: Duration) -> Duration {
    let tenths = duration.saturating_add(Duration::from_millis(50)).as_millis() / 100;
    Duration::from_millis(u64::try_from(tenths).unwrap_or(u64::MAX / 100) * 100)
}

/// The output of `--json`.
#[derive(Serialize)]
struct Answer<'a> {
    problems: Vec<Found<'a>>,
    services: usize,
    instances: usize,
    checks: Vec<Shown<'a>>,
    budget: Option<&'a Budget>,
}

#[derive(Serialize)]
struct Found<'a> {
    severity: &'static str,
    message: &'a str,
    file: Option<&'a str>,
    line: Option<usize>,
    column: Option<usize>,
    label: &'a str,
    help: &'a [String],
}

#[derive(Serialize)]
struct Shown<'a> {
    service: &'a str,
    check: &'a str,
    protocol: &'static str,
    instances: u32,
    interval_seconds: f64,
    timeout_seconds: f64,
    failures_before_critical: u32,
    /// For a target that stops answering, and for one that refuses connections.
    noticed_seconds: Option<Noticed>,
    /// Assuming that one probe in a hundred fails by chance.
    false_alarms_a_year: Option<f64>,
}

#[derive(Serialize)]
struct Noticed {
    silent: Spread,
    refusing: Spread,
}

#[derive(Serialize)]
struct Spread {
    p50: f64,
    p99: f64,
}

impl<'a> Answer<'a> {
    fn new(plan: Option<&'a Plan<'a>>, problems: &'a Report) -> Self {
        Self {
            problems: problems.problems().iter().map(Found::new).collect(),
            services: plan.map_or(0, |plan| plan.services),
            instances: plan.map_or(0, |plan| plan.instances),
            checks: plan.map_or(&[][..], |plan| &plan.rows).iter().map(Shown::new).collect(),
            budget: plan.map(|plan| &plan.budget),
        }
    }
}

impl<'a> Found<'a> {
    fn new(problem: &'a Problem) -> Self {
        let position = problem.place.as_ref().map(Location::position);
        Self {
            severity: match problem.severity {
                Severity::Error => "error",
                Severity::Warning => "warning",
            },
            message: &problem.message,
            file: problem.place.as_ref().map(|place| place.source().name()),
            line: position.map(|(line, _)| line),
            column: position.map(|(_, column)| column),
            label: &problem.label,
            help: &problem.help,
        }
    }
}

impl<'a> Shown<'a> {
    fn new(row: &'a Row<'a>) -> Self {
        let Definition { id, probe, schedule, thresholds, .. } = &**row.definition;
        let is_asked = probe.pushed().is_none();
        let spread = |manner| Spread {
            p50: row.noticed(manner, 50).as_secs_f64(),
            p99: row.noticed(manner, 99).as_secs_f64(),
        };
        Self {
            service: row.service,
            check: id.as_str(),
            protocol: probe.probe_type().as_str(),
            instances: row.instances,
            interval_seconds: schedule.interval.as_secs_f64(),
            timeout_seconds: schedule.timeout.as_secs_f64(),
            failures_before_critical: thresholds.failures_before_critical(),
            noticed_seconds: is_asked.then(|| Noticed {
                silent: spread(Manner::Silent),
                refusing: spread(Manner::Refusing),
            }),
            false_alarms_a_year: is_asked.then(|| row.false_alarms()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_this_host_cannot_ask_is_warned_of_once() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("rollcall.yaml");
        let yaml = "services:\n- name: web\n  checks:\n  - { id: a, icmp: {} }\n  \
                    - { id: b, icmp: {} }\n  instances: [{ address: 10.0.0.1, port: 80 }]\n";
        std::fs::write(&file, yaml).unwrap();
        let Accepted { config, .. } =
            Inputs { path: Some(file), ..Inputs::default() }.load().unwrap();
        let refused = |_: &Definition| Some("no right".to_owned());
        let message = Report::new(lacking(&config, refused).into_iter().collect()).to_string();
        assert!(message.contains("`a` of `web` cannot run on this host: no right"), "{message}");
        assert!(!message.contains("`b`"), "{message}");
        assert_eq!(lacking(&config, |_| None), None);
    }
}
