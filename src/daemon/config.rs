//! The configuration: parsing, validation and error reporting.
//!
//! [`load`] reads one YAML file and the Consul service definitions it refers to, and reports all
//! problems at once, each with its position. [`File`] is the file format; its sections are defined
//! in the modules that they configure. [`Config`] is the validated result. To reload, the daemon
//! calls [`load`] again, and keeps its current configuration if the result is [`Rejected`].

pub mod diagnostic;
pub mod reference;
pub mod scalar;
pub mod schema;
pub mod tree;

mod auth;
mod blackbox;
pub mod budget;
pub mod check;
mod cluster;
mod consul;
mod crowd;
mod decisions;
mod destination;
pub mod detection_time;
pub mod discovery;
mod expand;
mod exposure;
pub(crate) mod files;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod holds;
mod ids;
mod inputs;
mod limits;
mod neighbours;
mod program;
mod read;
pub(crate) mod remote;
mod self_health;
mod series;
pub mod service;
mod setting;
mod sinks;
mod text;
mod urls;
mod validate;

use std::{
    collections::BTreeMap,
    fmt,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use schemars::JsonSchema;
use serde::Deserialize;

#[doc(hidden)]
pub use self::detection_time as noticed;
pub use self::remote::RemoteConfig;
use self::{
    check::{Check, CheckDefaults, Common},
    diagnostic::{Problem, Report, Severity, Source},
    read::{Dialect, May, Reader},
    service::{Roll, Service},
    tree::{Node, Value},
};
pub(crate) use self::{consul::Requests, inputs::Inputs};
use crate::{
    agent::{ClusterConfig, FileDefinitions},
    api::{self, dns},
    definition::CheckTls,
    judge::policy,
    model::duration::Period,
    monitor::checks::Registration,
    outbound::{
        datacenters::{self, DATACENTER},
        traces,
    },
    probe::{
        egress::{self, Policy},
        exec,
    },
    runtime::{log, metrics},
    scheduler::{self, canary as own},
    sink,
    source::{kubernetes, sd},
};

/// Hash collections for the contents of the file, which may have a hundred thousand entries.
type HashMap<K, V> = std::collections::HashMap<K, V, foldhash::fast::RandomState>;
type HashSet<T> = std::collections::HashSet<T, foldhash::fast::RandomState>;

/// The configuration file. Every key has a default.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(title = "The configuration of rollcall")]
pub struct File {
    /// The name of this node in the API. Default: the host name.
    pub node_name: Option<String>,
    /// The name of this data centre, of lower-case letters, digits, `-` and `_`.
    pub datacenter: String,
    /// Other data centres by their names, to which `?dc=` and DNS names such as
    /// `web.service.dc2.consul` lead. An entry for this one is ignored.
    pub datacenters: BTreeMap<String, datacenters::Config>,
    /// A Consul whose external nodes are probed, in place of consul-esm. Default: none.
    pub consul: Option<crate::source::consul::Config>,
    /// The folder for data that must survive a restart. Created if it does not exist.
    pub data_dir: PathBuf,
    /// The addresses that the daemon listens on.
    pub listen: api::Listen,
    /// TLS on the listeners. Default: none.
    pub tls: Option<api::tls::Config>,
    /// Allows listening on addresses other than loopback without `tls` or without `auth`. Without
    /// `auth`, anyone who can reach the port can read and change everything.
    pub insecure: bool,
    /// Access control by tokens, client certificates and roles. Default: off, so that whoever
    /// reaches a port may do everything.
    pub auth: Option<api::auth::Config>,
    /// Host names under which browsers may use the HTTP API and the page, besides IP addresses,
    /// `localhost` and `node_name`. `*.example.com` stands for all names below that domain. Other
    /// programs may use any name.
    #[schemars(with = "Vec<String>")]
    pub allowed_hosts: Vec<api::auth::AllowedHost>,
    /// Limits for connections and requests.
    pub limits: api::Limits,
    /// How DNS answers queries for services and nodes.
    pub dns: dns::Config,
    /// The cluster in etcd that this daemon is a member of. Default: none.
    pub cluster: Option<ClusterConfig>,
    /// The daemon's own log.
    pub log: log::Config,
    /// How probes are scheduled.
    pub scheduler: scheduler::Config,
    /// How the daemon monitors itself.
    pub self_health: own::Config,
    /// The networks and addresses that probes may connect to.
    pub egress: egress::Config,
    /// What checks may do besides probing over the network.
    pub checks: exec::Config,
    /// The authorities and the client certificate of checks in Consul's form.
    pub consul_check_tls: CheckTls,
    /// How many instances may be published as critical at once.
    pub guard: policy::guard::Config,
    /// How flapping checks are published.
    pub damping: policy::damping::Config,
    /// What `/metrics` exports.
    pub metrics: metrics::Config,
    /// The public status page.
    pub status_page: api::StatusPage,
    /// The modules of `blackbox_exporter`, and its `/probe` endpoint.
    pub blackbox: api::blackbox::Settings,
    /// How long the daemon may take to shut down. It uses the time to finish pending requests and
    /// to save its state. At most 1h.
    pub grace_period: Period,
    /// How many status changes the API remembers; at most 1,000,000.
    #[schemars(range(max = 1_000_000))]
    pub event_history: usize,
    /// How many of the latest attempts of each check to keep for `rollcall explain`. At most 32; 0
    /// keeps none.
    pub explain_attempts: crate::monitor::state::Kept,
    /// The services whose results are kept for `rollcall replay` and `rollcall gate --last`.
    pub recording: crate::monitor::recording::Config,
    /// Which tags and metadata expire.
    pub tag_expiry: crate::agent::upkeep::tag_expiry::Config,
    /// What to discover in a Kubernetes cluster.
    pub kubernetes: kubernetes::Config,
    /// Whether to reload by itself within five seconds when this file, one of `service_files`, or a
    /// file that a check names (a token, a certificate) has changed. Default: true if
    /// `kubernetes.enabled` is, otherwise false.
    pub watch_files: Option<bool>,
    /// Where `services` and some other keys are fetched from. Default: none.
    pub remote_config: Option<RemoteConfig>,
    /// Files with Consul service definitions (JSON or HCL), or directories of them, to read in
    /// addition to this file. Paths are relative to this file's folder. Those of files may contain
    /// the wildcards `*`, `?`, `[]` and `**`, which do not match hidden names.
    pub service_files: Vec<String>,
    /// Settings that all checks below share: any key of a check except `id`, `name`, `notes`,
    /// `address`, `port` and the protocol. Does not apply to checks from `service_files`. Default: none.
    #[schemars(with = "CheckDefaults")]
    pub check_defaults: Option<Check>,
    /// The services, their instances and their checks.
    pub services: Vec<Service>,
    /// Lists of targets in files or at URLs, and their checks.
    pub discovery: Vec<discovery::Discovery>,
    /// The URLs of all Alertmanagers that the daemon itself sends alerts to, such as
    /// `http://alertmanager:9093`; not that of a load balancer.
    pub alertmanagers: Vec<String>,
    /// How alerts are sent to `alertmanagers`.
    pub alerting: sink::Alerting,
    /// URLs that every change of status is posted to.
    pub webhooks: Vec<sink::Webhook>,
    /// Where traces are sent, and how many.
    pub traces: traces::Config,
}

impl Default for File {
    fn default() -> Self {
        Self {
            node_name: None,
            datacenter: DATACENTER.to_owned(),
            datacenters: BTreeMap::new(),
            consul: None,
            data_dir: PathBuf::from("./rollcall-data"),
            listen: api::Listen::default(),
            tls: None,
            insecure: false,
            auth: None,
            allowed_hosts: Vec::new(),
            limits: api::Limits::default(),
            dns: dns::Config::default(),
            cluster: None,
            log: log::Config::default(),
            scheduler: scheduler::Config::default(),
            self_health: own::Config::default(),
            egress: egress::Config::default(),
            checks: exec::Config::default(),
            consul_check_tls: CheckTls::default(),
            guard: policy::guard::Config::default(),
            damping: policy::damping::Config::default(),
            metrics: metrics::Config::default(),
            status_page: api::StatusPage::default(),
            blackbox: api::blackbox::Settings::default(),
            grace_period: Period::from_secs(10),
            event_history: 1000,
            explain_attempts: crate::monitor::state::Kept::default(),
            recording: crate::monitor::recording::Config::default(),
            tag_expiry: crate::agent::upkeep::tag_expiry::Config::default(),
            kubernetes: kubernetes::Config::default(),
            watch_files: None,
            remote_config: None,
            service_files: Vec::new(),
            check_defaults: None,
            services: Vec::new(),
            discovery: Vec::new(),
            alertmanagers: Vec::new(),
            alerting: sink::Alerting::default(),
            webhooks: Vec::new(),
            traces: traces::Config::default(),
        }
    }
}

/// The validated configuration.
#[derive(Debug, Clone, PartialEq)]
pub struct Config {
    /// The name of this node.
    pub node_name: String,
    /// The name of this data centre.
    pub datacenter: String,
    /// The other data centres.
    pub datacenters: BTreeMap<String, datacenters::Config>,
    /// The Consul whose external nodes are probed.
    pub consul: Option<crate::source::consul::Config>,
    /// The folder for data that must survive a restart.
    pub data_dir: PathBuf,
    /// The addresses that the daemon listens on.
    pub listen: api::Listen,
    /// TLS on the listeners.
    pub tls: Option<api::tls::Config>,
    /// Whether open listeners beyond loopback are allowed.
    pub insecure: bool,
    /// Who may do what; `None` if everybody may do everything.
    pub auth: Option<api::auth::Policy>,
    /// Further host names that browsers may use.
    pub allowed_hosts: Vec<api::auth::AllowedHost>,
    /// Limits for connections and requests.
    pub limits: api::Limits,
    /// How DNS answers queries for services and nodes.
    pub dns: dns::Config,
    /// The cluster in etcd that this daemon is a member of. Default: none.
    pub cluster: Option<ClusterConfig>,
    /// The daemon's own log.
    pub log: log::Config,
    /// How probes are scheduled.
    pub scheduler: scheduler::Config,
    /// How the daemon monitors itself.
    pub self_health: own::Config,
    /// The networks and addresses that probes may connect to.
    pub egress: egress::Config,
    /// What checks may do besides probing over the network.
    pub checks: exec::Config,
    /// The authorities and the client certificate of checks in Consul's form.
    pub consul_check_tls: CheckTls,
    /// How many instances may be published as critical at once.
    pub guard: policy::guard::Config,
    /// How flapping checks are published.
    pub damping: policy::damping::Config,
    /// What `/metrics` exports.
    pub metrics: metrics::Config,
    /// The public status page.
    pub status_page: api::StatusPage,
    /// The modules of `blackbox_exporter`, and where `/probe` is served.
    pub blackbox: api::blackbox::Config,
    /// How long the daemon may take to shut down.
    pub grace_period: Duration,
    /// How many status changes are kept.
    pub event_history: usize,
    /// How many attempts of each check are kept.
    pub explain_attempts: crate::monitor::state::Kept,
    /// The services whose results are kept for `rollcall replay` and `rollcall gate --last`.
    pub recording: crate::monitor::recording::Config,
    /// Which tags and metadata expire.
    pub tag_expiry: crate::agent::upkeep::tag_expiry::Config,
    /// What to discover in a Kubernetes cluster.
    pub kubernetes: kubernetes::Config,
    /// Whether to reload when a file of the configuration has changed.
    pub watch_files: bool,
    /// Where a part of the configuration is fetched from.
    pub remote_config: Option<RemoteConfig>,
    /// Lists of targets to follow.
    pub discovery: Vec<sd::List>,
    /// The URLs of Alertmanagers.
    pub alertmanagers: Vec<String>,
    /// How alerts are sent to them.
    pub alerting: sink::Alerting,
    /// Where traces are sent.
    pub traces: traces::Config,
    /// Where changes of status are posted.
    pub webhooks: Vec<sink::Webhook>,
    /// The instances and their checks, in file order, with unique ids.
    pub registrations: Vec<Registration>,
    /// What service files define beyond that, such as weights and checks of the node.
    pub file_definitions: FileDefinitions,
}

impl Config {
    /// The address that represents this node: `cluster.advertise`, else that of the HTTP API, or
    /// loopback if the API listens on all addresses.
    pub fn node_address(&self) -> IpAddr {
        node_address(self.listen.http, self.cluster.as_ref())
    }

    /// Where checks registered through the API may go.
    pub fn api_egress(&self) -> Policy {
        // Whoever writes to a Consul that is followed may be on any host.
        let is_local = self.listen.http.ip().is_loopback() && self.consul.is_none();
        let policy = if is_local { Policy::for_local_api } else { Policy::for_api };
        policy(&self.egress)
    }
}

/// Settings from the command line, which take precedence over the file.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Overrides {
    /// Replaces `node_name`.
    pub node_name: Option<String>,
    /// Replaces `data_dir`.
    pub data_dir: Option<PathBuf>,
    /// Replaces `listen.http`.
    pub http: Option<SocketAddr>,
    /// Replaces `listen.grpc`.
    pub grpc: Option<SocketAddr>,
    /// Replaces `listen.dns`.
    pub dns: Option<api::Binding>,
    /// Replaces `insecure`.
    pub insecure: Option<bool>,
    /// Replaces `log.format`.
    pub log_format: Option<log::Format>,
    /// Replaces `log.filter`.
    pub log_filter: Option<String>,
}

/// A valid configuration.
#[derive(Debug, Clone, PartialEq)]
pub struct Loaded {
    /// The configuration.
    pub config: Config,
    /// Problems that do not prevent its use.
    pub warnings: Report,
}

/// An invalid configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rejected {
    /// All problems, including warnings; at least one is an error.
    pub problems: Report,
}

/// Formats the whole report as plain text.
impl fmt::Display for Rejected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.problems.fmt(f)
    }
}

impl std::error::Error for Rejected {}

/// Reads the file, if given, and everything it refers to. Without a file, all settings have their
/// defaults. Blocks while reading files and the host name; opens no socket and writes nothing.
pub fn load(path: Option<&Path>, overrides: &Overrides) -> Result<Loaded, Rejected> {
    let (path, overrides) = (path.map(Path::to_owned), overrides.clone());
    Inputs { path, overrides, ..Inputs::default() }.load()
}

fn assemble(source: &Arc<Source>, inputs: &Inputs, problems: &mut Vec<Problem>) -> Option<Config> {
    let overrides = &inputs.overrides;
    let mut root = inputs.tree(source, problems)?;
    // Everything is allowed until the settings that restrict checks have been read.
    let open = Policy::unrestricted();
    let may = May { egress: &open, exec: exec::Allowed::Api, tls: CheckTls::NONE };
    let mut reader = Reader { source, dialect: Dialect::Strict, may, problems };
    let mut roll = Roll::default();
    let services = reader.take_list(&mut root, "services");
    let lists = reader.take_list(&mut root, "discovery");
    let defaults = check::defaults(&mut reader, &mut root);
    let patterns = root.get("service_files").cloned();
    let mut file = reader.read::<File>(root.clone()).map(|reading| reading.value);
    let remote = file.as_mut().and_then(|file| remote::overlay(&mut reader, &root, inputs, file));
    let egress = file.as_ref().map_or(open.clone(), |file| Policy::new(&file.egress));
    let exec = file.as_ref().map_or(exec::Allowed::Api, |file| file.checks.exec);
    // Files that cannot be used are reported once, not for every check.
    let tls = file.as_ref().map(|file| &file.consul_check_tls).filter(|tls| tls.validate().is_ok());
    reader.may = May { egress: &egress, exec, tls: tls.unwrap_or(CheckTls::NONE) };
    let tick =
        file.as_ref().map(|file| file.scheduler.tick.get()).filter(|t| validate::TICKS.contains(t));
    let blackbox = file.as_ref().and_then(|it| blackbox::read(&mut reader, &root, it, overrides));
    let modules = blackbox.as_ref().map(|it| &it.modules);
    let common = Common { defaults: &[&defaults], tick, modules };
    for node in services {
        service::service(&mut reader, &mut roll, node, common);
    }
    // The file's own services have been validated, since the next start may need them.
    roll = remote.map_or(roll, |services| services.read(&mut reader, common));
    let discovery = discovery::read_all(&mut reader, lists, common, inputs.folder());
    urls::read(&mut reader, &mut roll, &inputs.urls, common);
    if let Some(file) = &file {
        validate::file(&mut reader, &root, file, overrides);
        let paths = consul::paths::of(&mut reader, inputs, patterns.as_ref());
        let node_address =
            node_address(overrides.http.unwrap_or(file.listen.http), file.cluster.as_ref());
        let context = consul::Context { expand_env: inputs.expand_env, node_address };
        consul::read_all(&mut reader, &mut roll, &paths, context);
        limits::validate(&mut reader, &roll);
        let means = budget::Means::read();
        crowd::warn(&mut reader, &roll, file.scheduler.per_host_limit_of(means.files));
        budget::judge(&mut reader, &root, &roll, (&file.scheduler, &means));
        // Parts of the file that could not be read must not be reported as missing.
        if reader.problems.iter().all(|problem| problem.severity == Severity::Warning) {
            crowd::warn_unasked(&mut reader, &roll);
        }
        destination::warn(&mut reader, &root);
    }
    let auth = file.as_ref().and_then(|file| auth::policy(&mut reader, &root, file));
    let blackbox = blackbox.unwrap_or_default();
    file.map(|file| Config { auth, blackbox, discovery, ..mean(file, overrides, roll) })
}

/// The address that represents a node whose HTTP API listens at `http`.
fn node_address(http: SocketAddr, cluster: Option<&ClusterConfig>) -> IpAddr {
    match cluster.and_then(|cluster| cluster.advertise).unwrap_or(http.ip()) {
        ip if ip.is_unspecified() => IpAddr::V4(Ipv4Addr::LOCALHOST),
        ip => ip,
    }
}

/// Applies the command line's settings to the file's.
fn mean(mut file: File, overrides: &Overrides, roll: Roll) -> Config {
    let over = overrides.clone();
    if file.kubernetes.enabled {
        // Nobody consumes their status, and a node that is cut off must not hold back a pod's.
        file.guard.exempt_services.push(kubernetes::PEERS.to_owned());
    }
    Config {
        node_name: over.node_name.or(file.node_name).unwrap_or_else(host_name),
        datacenter: file.datacenter,
        datacenters: file.datacenters,
        consul: file.consul,
        data_dir: over.data_dir.unwrap_or(file.data_dir),
        listen: api::Listen {
            http: over.http.unwrap_or(file.listen.http),
            grpc: over.grpc.unwrap_or(file.listen.grpc),
            dns: over.dns.unwrap_or(file.listen.dns),
            metrics: file.listen.metrics,
        },
        tls: file.tls,
        insecure: over.insecure.unwrap_or(file.insecure),
        auth: None,
        allowed_hosts: file.allowed_hosts,
        limits: file.limits,
        dns: file.dns,
        cluster: file.cluster,
        log: log::Config {
            format: over.log_format.unwrap_or(file.log.format),
            filter: over.log_filter.unwrap_or(file.log.filter),
        },
        scheduler: file.scheduler,
        self_health: file.self_health,
        egress: file.egress,
        checks: file.checks,
        consul_check_tls: file.consul_check_tls,
        guard: file.guard,
        damping: file.damping,
        metrics: file.metrics,
        status_page: file.status_page,
        blackbox: api::blackbox::Config::default(),
        grace_period: file.grace_period.get(),
        event_history: file.event_history,
        explain_attempts: file.explain_attempts,
        recording: file.recording,
        tag_expiry: file.tag_expiry,
        watch_files: file.watch_files.unwrap_or(file.kubernetes.enabled),
        kubernetes: file.kubernetes,
        remote_config: file.remote_config,
        discovery: Vec::new(),
        alertmanagers: file.alertmanagers,
        alerting: file.alerting,
        webhooks: file.webhooks,
        traces: file.traces,
        registrations: roll.registrations,
        file_definitions: roll.definitions,
    }
}

fn host_name() -> String {
    let uname = rustix::system::uname();
    let name = uname.nodename().to_string_lossy();
    if name.is_empty() { "localhost".to_owned() } else { name.into_owned() }
}

/// Whether a node is a mapping or null.
fn is_mapping(node: &Node) -> bool {
    matches!(node.value, Value::Map(_) | Value::Null)
}
