//! The probe budget: what the checks of a configuration need from this host, and whether it has it.
//!
//! The impossible is an error that says what to change: more probes in flight than files may be
//! open, or more ports in `TIME_WAIT` to one address than exist. What is merely tight is a warning.
//! All figures assume the worst case, in which every probe runs into its timeout.

use std::{fs, ops::AddAssign};

use serde::Serialize;

use rollcall_monitor::checks::Registration;
use rollcall_probe::{Endpoint, Host, ProbeType, ephemeral_ports};
use rollcall_scheduler as scheduler;

use super::{
    HashMap,
    diagnostic::{Location, Problem},
    read::Reader,
    service::Roll,
    setting::Setting,
    tree::Node,
};

#[cfg(test)]
mod tests;

/// How long Linux keeps a port in `TIME_WAIT`, in seconds (`TCP_TIMEWAIT_LEN`).
const TIME_WAIT: f64 = 60.0;

/// The same if the kernel reuses such ports for new connections to the same address
/// (`tcp_tw_reuse`), which it does after one second.
const TIME_WAIT_REUSED: f64 = 1.0;

/// Using more than this share of a resource is reported as tight.
const TIGHT: f64 = 0.5;

/// File descriptors that the daemon needs besides those of probes: for listeners, clients, the log
/// and the state.
const OWN_FILES: u64 = 64;

/// The resources of this host. Unknown limits count as unlimited.
#[derive(Debug, Clone, PartialEq)]
pub struct Means {
    /// The maximum number of open files. The daemon raises its own limit to this value.
    pub files: u64,
    /// Number of ephemeral ports for outgoing connections.
    pub ports: f64,
    /// Which ports in `TIME_WAIT` the kernel reuses.
    pub reuse: Reuse,
    /// Limits of the kernel's connection tracking, if it is in use.
    pub tracked: Option<Tracked>,
}

/// Which ports in `TIME_WAIT` are reused for new connections: `net.ipv4.tcp_tw_reuse`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reuse {
    /// No ports.
    Never,
    /// Only those of loopback connections.
    Loopback,
    /// All.
    Always,
}

/// The limits of the kernel's connection tracking (`nf_conntrack`).
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Tracked {
    /// Maximum number of tracked connections; packets of further ones are dropped.
    pub most: f64,
    /// How long a reset connection stays tracked, in seconds.
    pub reset: f64,
    /// How long a normally closed connection stays tracked, in seconds.
    pub closed: f64,
    /// How long an exchange of datagrams stays tracked, in seconds.
    pub datagram: f64,
}

impl Means {
    /// Reads the limits from the kernel.
    pub fn read() -> Self {
        let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile).maximum;
        Self {
            files: limit.unwrap_or(u64::MAX),
            ports: ephemeral_ports()
                .map_or(f64::INFINITY, |ports| f64::from(ports.end() - ports.start()) + 1.0),
            reuse: match text("net/ipv4/tcp_tw_reuse").as_deref() {
                Some("1") => Reuse::Always,
                Some("2") => Reuse::Loopback,
                Some(_) | None => Reuse::Never,
            },
            tracked: Tracked::read(),
        }
    }
}

impl Tracked {
    /// Returns `None` if nothing is tracked: no firewall rule needs it, or it happens in another
    /// network namespace.
    fn read() -> Option<Self> {
        let number = |name| text(&format!("net/netfilter/nf_conntrack_{name}"))?.parse().ok();
        number("count").filter(|count: &f64| *count > 0.0)?;
        Some(Self {
            most: number("max")?,
            reset: number("tcp_timeout_close").unwrap_or(10.0),
            closed: number("tcp_timeout_time_wait").unwrap_or(120.0),
            datagram: number("udp_timeout").unwrap_or(30.0),
        })
    }
}

fn text(name: &str) -> Option<String> {
    let text = fs::read_to_string(format!("/proc/sys/{name}")).ok()?;
    Some(text.trim().to_owned())
}

/// What the checks need from the host.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Budget {
    /// Probes a second.
    pub probes_per_second: f64,
    /// New connections and datagram exchanges a second.
    pub connections_per_second: f64,
    /// Number of probes in flight if every probe runs into its timeout.
    pub hung: f64,
    /// Maximum number of probes in flight.
    pub max_in_flight: usize,
    /// Maximum number of open files.
    pub open_files: u64,
    /// Maximum number of ports in `TIME_WAIT`.
    pub time_wait: f64,
    /// The address and port with the most ports in use.
    pub busiest: Option<Busiest>,
    /// Number of ports available per destination address and port; `None` if unknown.
    pub ports: Option<f64>,
    /// Number of connections tracked by the kernel's firewall, if it tracks any.
    pub tracked: Option<f64>,
    /// Maximum number of connections that it can track.
    pub max_tracked: Option<f64>,
    /// Index of the first registration that probes the busiest destination.
    #[serde(skip)]
    first: Option<usize>,
}

/// The destination that uses the most local ports.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Busiest {
    /// Address and port.
    pub destination: String,
    /// Number of ports in `TIME_WAIT` or in use by hanging probes.
    pub ports: f64,
}

/// The load on one address and port from probes that leave ports in `TIME_WAIT`.
#[derive(Debug, Default)]
struct Ports {
    first: usize,
    rate: f64,
    hung: f64,
}

/// The total load of all checks.
#[derive(Debug, Default)]
struct Sum {
    probes: f64,
    connections: f64,
    hung: f64,
    /// Hanging probes by host; the number in flight per host is limited.
    hosts: HashMap<Host, f64>,
    /// Total tracking time of the connections opened in one second, in seconds.
    tracked: f64,
}

impl Budget {
    /// Calculates what these registrations need, with the limits of a given host.
    pub fn of(
        registrations: &[Registration],
        scheduler: &scheduler::Config,
        means: &Means,
    ) -> Self {
        let per_host = scheduler.per_host_limit_of(means.files);
        let per_host = u32::try_from(per_host).map_or(f64::INFINITY, f64::from);
        let mut sum = Sum::default();
        let mut ports: HashMap<&Endpoint, Ports> = HashMap::default();
        for (index, registration) in registrations.iter().enumerate() {
            for check in &registration.checks {
                let probe = &check.definition.probe;
                if probe.pushed().is_some() {
                    continue;
                }
                let schedule = &check.definition.schedule;
                let rate = 1.0 / schedule.interval.as_secs_f64();
                // With a timeout longer than the interval, a check still has only one probe in
                // flight.
                let hung = (schedule.timeout.as_secs_f64() * rate).min(1.0);
                sum.probes += rate;
                let endpoint = check.endpoint.as_ref().unwrap_or(&registration.instance.endpoint);
                let Some(destination) = probe.destination(endpoint) else {
                    sum.hung += hung;
                    continue;
                };
                sum.hosts.entry(destination.host.clone()).or_default().add_assign(hung);
                if probe.keeps_connections() {
                    continue;
                }
                sum.connections += rate;
                sum.tracked += rate * kept(probe.probe_type(), probe.leaves_ports(), means);
                if probe.leaves_ports() {
                    let held = ports
                        .entry(destination)
                        .or_insert_with(|| Ports { first: index, ..Ports::default() });
                    held.rate += rate;
                    held.hung += hung;
                }
            }
        }
        sum.hung += sum.hosts.values().map(|hung| hung.min(per_host)).sum::<f64>();
        Self::put_together(&sum, &ports, (scheduler, means))
    }

    fn put_together(
        sum: &Sum,
        ports: &HashMap<&Endpoint, Ports>,
        (scheduler, means): (&scheduler::Config, &Means),
    ) -> Self {
        let waiting = |endpoint: &Endpoint, held: &Ports| held.rate * waits(endpoint, means.reuse);
        let taken = |endpoint: &Endpoint, held: &Ports| waiting(endpoint, held) + held.hung;
        let busiest = ports.iter().map(|(to, held)| (*to, held, taken(to, held)));
        // Ties are resolved in favour of the first registration, to keep the result stable.
        let busiest =
            busiest.max_by(|a, b| a.2.total_cmp(&b.2).then_with(|| b.1.first.cmp(&a.1.first)));
        Self {
            probes_per_second: sum.probes,
            connections_per_second: sum.connections,
            hung: whole(sum.hung),
            max_in_flight: scheduler.in_flight_limit_of(means.files),
            open_files: means.files,
            time_wait: whole(ports.iter().map(|(to, held)| waiting(to, held)).sum()),
            ports: means.ports.is_finite().then_some(means.ports),
            first: busiest.as_ref().map(|(_, held, _)| held.first),
            busiest: busiest
                .map(|(to, _, taken)| Busiest { destination: to.to_string(), ports: whole(taken) }),
            tracked: means.tracked.map(|_| whole(sum.tracked)),
            max_tracked: means.tracked.map(|tracked| tracked.most),
        }
    }

    /// Errors for what is impossible, and warnings for what is tight.
    fn findings(&self, scheduler: &scheduler::Config, places: &[Location]) -> Vec<Problem> {
        let mut findings = Vec::new();
        self.judge_files(scheduler, &mut findings);
        self.judge_ports(places, &mut findings);
        self.judge_tracked(&mut findings);
        findings
    }

    fn judge_files(&self, scheduler: &scheduler::Config, findings: &mut Vec<Problem>) {
        let Self { hung, max_in_flight, open_files, .. } = self;
        let most = open_files.saturating_sub(OWN_FILES);
        let is_meant = scheduler.max_in_flight.is_some();
        if *hung > float(most) && !is_meant {
            findings.push(
                Problem::error(format!(
                    "if all targets hang, {hung} probes are in flight, but only {open_files} files \
                     may be open"
                ))
                .help(format!(
                    "raise the open-files limit to {} (`LimitNOFILE=` in the unit, `ulimit -Hn`), \
                     lengthen intervals or shorten timeouts",
                    files_for(*hung)
                ))
                .help(
                    "or set `scheduler.max_in_flight` to accept that runs are skipped while so \
                     many targets hang",
                ),
            );
        } else if *hung > float(*max_in_flight as u64) {
            findings.push(
                Problem::warning(format!(
                    "if all targets hang, {hung} probes are due at once, but only {max_in_flight} \
                     may be in flight"
                ))
                .help("further runs are skipped, starting with checks that are already failing")
                .help(format!(
                    "raise `scheduler.max_in_flight` or, for a higher default, the open-files \
                     limit to {} (`LimitNOFILE=` in the unit); or lengthen intervals or shorten \
                     timeouts",
                    files_for(*hung)
                )),
            );
        }
    }

    fn judge_ports(&self, places: &[Location], findings: &mut Vec<Problem>) {
        let (Some(busiest), Some(ports)) = (&self.busiest, self.ports) else { return };
        let Busiest { destination, ports: taken } = busiest;
        let message = format!(
            "probes to `{destination}` need {taken} local ports (TIME_WAIT); {ports} are \
             available"
        );
        let problem = if *taken > ports {
            Problem::error(message)
        } else if *taken > ports * TIGHT {
            Problem::warning(message)
        } else {
            return;
        };
        let location = self.first.and_then(|first| places.get(first)).cloned();
        let problem = match location {
            Some(location) => {
                problem.at(location, "the first of these checks belongs to this instance")
            }
            None => problem,
        };
        findings.push(
            problem
                .help("use `close: reset`, the default, which leaves no port in TIME_WAIT")
                .help("or lengthen intervals, or widen `net.ipv4.ip_local_port_range`"),
        );
    }

    fn judge_tracked(&self, findings: &mut Vec<Problem>) {
        let (Some(tracked), Some(most)) = (self.tracked, self.max_tracked) else { return };
        if tracked > most * TIGHT {
            findings.push(
                Problem::warning(format!(
                    "the firewall has to track {tracked} probe connections; its table holds \
                     {most}"
                ))
                .help("when the table is full, this host drops packets of all programs")
                .help(
                    "raise `net.netfilter.nf_conntrack_max`, exempt probes from tracking (NOTRACK) \
                     or lengthen intervals",
                ),
            );
        }
    }
}

/// How long the firewall tracks the connection of one probe, in seconds.
fn kept(protocol: ProbeType, closes: bool, means: &Means) -> f64 {
    let Some(tracked) = means.tracked else { return 0.0 };
    if protocol.uses_datagrams() {
        tracked.datagram
    } else if closes {
        tracked.closed
    } else {
        tracked.reset
    }
}

/// How long a local port of a connection to this endpoint stays in `TIME_WAIT`, in seconds.
fn waits(endpoint: &Endpoint, reuse: Reuse) -> f64 {
    let is_loopback = matches!(&endpoint.host, Host::Ip(ip) if ip.is_loopback());
    match reuse {
        Reuse::Always => TIME_WAIT_REUSED,
        Reuse::Loopback if is_loopback => TIME_WAIT_REUSED,
        Reuse::Never | Reuse::Loopback => TIME_WAIT,
    }
}

/// The open-files limit at which the default settings allow `hung` probes in flight.
fn files_for(hung: f64) -> f64 {
    2.0f64.mul_add(hung, float(OWN_FILES)).ceil()
}

/// Rounds up to a whole number, ignoring the rounding errors of many additions.
fn whole(sum: f64) -> f64 {
    (sum - 1e-6).max(0.0).ceil()
}

#[expect(clippy::cast_precision_loss, reason = "numbers of files are far below 2^53")]
fn float(n: u64) -> f64 {
    n as f64
}

/// Reports what is impossible or tight on this host.
pub(super) fn judge(
    reader: &mut Reader<'_>,
    root: &Node,
    roll: &Roll,
    (scheduler, means): (&scheduler::Config, &Means),
) {
    let budget = Budget::of(&roll.registrations, scheduler, means);
    if let Some(most) = scheduler.max_in_flight
        && u64::from(most.get()).saturating_add(OWN_FILES) > means.files
    {
        let problem = Problem::error(format!(
            "only {} files may be open, too few for that many probes in flight",
            means.files
        ))
        .help(
            "each probe takes a file descriptor; raise the limit (`LimitNOFILE=` in the unit, \
             `ulimit -Hn`)",
        );
        let setting = Setting { root, path: ["scheduler", "max_in_flight"], flag: false };
        setting.blame(reader, problem, "set here");
    }
    for finding in budget.findings(scheduler, &roll.places) {
        reader.report(finding);
    }
}
