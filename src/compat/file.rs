//! The released forms of the configuration. Their fields are the keys in `docs/reference/configuration.md`.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    num::{NonZeroU16, NonZeroU32},
    path::{Path, PathBuf},
    time::Duration,
};

use rollcall_agent::{FileDefinitions, upkeep::tag_expiry};
use rollcall_api::{self as api, dns};
use rollcall_cluster as cluster;
use rollcall_definition::CheckTls;
use rollcall_judge::policy;
use rollcall_model::{CheckId, duration::Period, front};
use rollcall_monitor::{checks::Registration, recording, state};
use rollcall_outbound::{datacenters, traces};
use rollcall_probe::{
    self as probe,
    egress::{self, Policy},
    exec,
    http::Auth,
    tls,
};
use rollcall_runtime::{log, metrics};
use rollcall_scheduler::{self as scheduler, canary};
use rollcall_sink::{AlertingConfig, WebhookConfig};
use rollcall_source::{self as source, kubernetes, sd};

use crate::daemon::{
    BindError, Daemon, Reloader,
    config::{
        Accepted, ConfigFile, Inputs, Overrides, Rejected, RemoteConfig, Settings,
        check::CheckEntry,
        diagnostic::Report,
        discovery::DiscoveryEntry,
        scalar::{Address, Id, InstanceIdText, Jitter, Objective, ServiceNameText},
        service::{InstanceEntry, ServiceEntry},
    },
};

front! {
    /// The configuration file. Every key has a default.
    #[derive(Debug, Clone)]
    pub struct File {
        pub node_name: Option<String>,
        pub datacenter: String,
        pub datacenters: BTreeMap<String, datacenters::Config>,
        pub consul: Option<source::consul::Config>,
        pub data_dir: PathBuf,
        pub listen: api::Listen,
        pub tls: Option<api::tls::Config>,
        pub insecure: bool,
        pub auth: Option<api::auth::Config>,
        pub allowed_hosts: Vec<api::auth::AllowedHost>,
        pub limits: api::Limits,
        pub dns: dns::Config,
        pub cluster: Option<cluster::Config>,
        pub log: log::Config,
        pub scheduler: scheduler::Config,
        pub self_health: canary::Config,
        pub egress: egress::Config,
        pub checks: exec::Config,
        pub consul_check_tls: CheckTls,
        pub guard: policy::guard::Config,
        pub damping: policy::damping::Config,
        pub metrics: metrics::Config = one,
        pub status_page: api::StatusPage,
        pub blackbox: api::blackbox::Settings,
        pub grace_period: Period,
        pub event_history: usize,
        pub explain_attempts: state::Kept,
        pub recording: recording::Config,
        pub tag_expiry: tag_expiry::Config,
        pub kubernetes: kubernetes::Config,
        pub watch_files: Option<bool>,
        pub remote_config: Option<RemoteConfig>,
        pub service_files: Vec<String>,
        pub check_defaults: Option<Check> = option,
        pub services: Vec<Service> = list,
        pub discovery: Vec<Discovery>,
        pub alertmanagers: Vec<String> = list,
        pub alerting: Alerting = one,
        pub webhooks: Vec<Webhook> = list,
        pub traces: traces::Config,
    }
    from ConfigFile: Default, Deserialize
}

front! {
    /// The validated configuration.
    #[derive(Debug, Clone, PartialEq)]
    pub struct Config {
        pub node_name: String,
        pub datacenter: String,
        pub datacenters: BTreeMap<String, datacenters::Config>,
        pub consul: Option<source::consul::Config>,
        pub data_dir: PathBuf,
        pub listen: api::Listen,
        pub tls: Option<api::tls::Config>,
        pub insecure: bool,
        pub auth: Option<api::auth::Policy>,
        pub allowed_hosts: Vec<api::auth::AllowedHost>,
        pub limits: api::Limits,
        pub dns: dns::Config,
        pub cluster: Option<cluster::Config>,
        pub log: log::Config,
        pub scheduler: scheduler::Config,
        pub self_health: canary::Config,
        pub egress: egress::Config,
        pub checks: exec::Config,
        pub consul_check_tls: CheckTls,
        pub guard: policy::guard::Config,
        pub damping: policy::damping::Config,
        pub metrics: metrics::Config = one,
        pub status_page: api::StatusPage,
        pub blackbox: api::blackbox::Config,
        pub grace_period: Duration,
        pub event_history: usize,
        pub explain_attempts: state::Kept,
        pub recording: recording::Config,
        pub tag_expiry: tag_expiry::Config,
        pub kubernetes: kubernetes::Config,
        pub watch_files: bool,
        pub remote_config: Option<RemoteConfig>,
        pub discovery: Vec<sd::List>,
        pub alertmanagers: Vec<String> = list,
        pub alerting: Alerting = one,
        pub traces: traces::Config,
        pub webhooks: Vec<Webhook> = list,
        pub registrations: Vec<Registration>,
        pub file_definitions: FileDefinitions,
    }
    from Settings: Into
}

front! {
    /// A valid configuration, and the problems that do not prevent its use.
    #[derive(Debug, Clone, PartialEq)]
    pub struct Loaded {
        pub config: Config = one,
        pub warnings: Report,
    }
    from Accepted:
}

front! {
    /// A service.
    #[derive(Debug, Clone)]
    pub struct Service {
        pub name: ServiceNameText,
        pub tags: Vec<String>,
        pub meta: BTreeMap<String, String>,
        pub instances: Vec<Endpointed> = list,
        pub checks: Vec<Check> = list,
        pub check_defaults: Option<Check> = option,
    }
    from ServiceEntry: Deserialize
}

front! {
    /// An instance of a service.
    #[derive(Debug, Clone)]
    pub struct Endpointed {
        pub id: Option<InstanceIdText>,
        pub address: Address,
        pub port: NonZeroU16,
        pub tags: Vec<String>,
        pub meta: BTreeMap<String, String>,
        pub checks: Vec<Check> = list,
    }
    from InstanceEntry: Deserialize
}

front! {
    /// How to check an instance.
    #[derive(Debug, Clone)]
    pub struct Check {
        pub id: Option<Id<CheckId>>,
        pub name: Option<String>,
        pub notes: Option<String>,
        pub address: Option<Address>,
        pub port: Option<NonZeroU16>,
        pub http: Option<probe::http::Spec> = option,
        pub tcp: Option<probe::tcp::Spec>,
        pub grpc: Option<probe::grpc::Spec> = option,
        pub udp: Option<probe::udp::Spec>,
        pub h2ping: Option<probe::h2ping::Spec>,
        pub certificate: Option<probe::certificate::Spec>,
        pub dns: Option<probe::dns::Spec>,
        pub etcd: Option<probe::etcd::Spec>,
        pub icmp: Option<probe::icmp::Spec>,
        pub exec: Option<exec::Spec>,
        pub module: Option<String>,
        pub target: Option<String>,
        pub interval: Option<Period>,
        pub timeout: Option<Period>,
        pub warning_latency: Option<Period>,
        pub critical_latency: Option<Period>,
        pub jitter: Option<Jitter>,
        pub initial_delay: Option<Period>,
        pub success_before_passing: Option<NonZeroU32>,
        pub failures_before_warning: Option<NonZeroU32>,
        pub failures_before_critical: Option<NonZeroU32>,
        pub confirm_probes: Option<u8>,
        pub confirm_within: Option<Period>,
        pub max_backoff: Option<u8>,
        pub tripwire: Option<bool>,
        pub slo_objective: Option<Objective>,
        pub allow_fast_interval: Option<bool>,
        pub dial: Option<probe::dial::Spec>,
    }
    from CheckEntry: Default, Deserialize
}

front! {
    /// A list of targets, and their checks.
    #[derive(Debug, Clone)]
    #[non_exhaustive]
    pub struct Discovery {
        pub name: ServiceNameText,
        pub files: Vec<String>,
        pub url: Option<String>,
        pub refresh: Option<Period>,
        pub service_label: String,
        pub port: Option<NonZeroU16>,
        pub checks: Vec<Check> = list,
        pub auth: Option<Auth> = option,
        pub tls: tls::Spec,
    }
    from DiscoveryEntry: Deserialize
}

front! {
    /// A URL that every change of status is posted to.
    #[derive(Debug, Clone, PartialEq)]
    #[non_exhaustive]
    pub struct Webhook {
        pub url: String,
        pub services: Vec<String>,
        pub auth: Option<Auth> = option,
        pub tls: tls::Spec,
    }
    from WebhookConfig: Into, Deserialize
}

front! {
    /// How alerts are sent to Alertmanagers.
    #[derive(Debug, Clone, PartialEq)]
    #[non_exhaustive]
    pub struct Alerting {
        pub labels: BTreeMap<String, String>,
        pub check_down: Option<bool>,
        pub resend_interval: Period,
        pub external_url: Option<String>,
        pub runbook_base: String,
        pub auth: Option<Auth> = option,
        pub tls: tls::Spec,
    }
    from AlertingConfig: Into, Default, Deserialize
}

impl Default for Settings {
    fn default() -> Self {
        Self::resolve(ConfigFile::default(), Overrides::default())
    }
}

impl Config {
    /// The address that represents this node.
    pub fn node_address(&self) -> IpAddr {
        Settings::from(self.clone()).node_address()
    }

    /// Where checks registered through the API may go.
    pub fn api_egress(&self) -> Policy {
        Settings::from(self.clone()).api_egress()
    }
}

impl Daemon {
    /// Opens the data directory and the listeners, and installs signal handlers.
    pub async fn bind(config: Config, reloader: Reloader) -> Result<Self, BindError> {
        Box::pin(Self::open(config.into(), reloader)).await
    }
}

/// Reads the file, if given, and everything it refers to. Without a file, all settings have their
/// defaults. Blocks while reading files and the host name; opens no socket and writes nothing.
pub fn load(path: Option<&Path>, overrides: &Overrides) -> Result<Loaded, Rejected> {
    let (path, overrides) = (path.map(Path::to_owned), overrides.clone());
    Inputs { path, overrides, ..Inputs::default() }.load().map(Loaded::from)
}
