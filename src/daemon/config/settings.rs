//! The keys of the configuration file. A new section is one entry of the list at the end, from which the
//! parser, the schema, the reference, validation and reloads know it.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::PathBuf,
    time::Duration,
};

use schemars::JsonSchema;
use serde::Deserialize;

use rollcall_agent::{
    FileDefinitions,
    jobs::Job,
    upkeep::{maintenance, tag_expiry},
};
use rollcall_api::{self as api, dns};
use rollcall_cluster as cluster;
use rollcall_definition::CheckTls;
use rollcall_judge::policy;
use rollcall_model::{
    duration::Period,
    section::{Flaw, Section},
};
use rollcall_monitor::{checks::Registration, recording, state};
use rollcall_outbound::{
    datacenters::{self, DATACENTER},
    proxy, traces,
};
use rollcall_probe::{
    TestZone,
    egress::{self, Policy},
    exec,
};
use rollcall_runtime::{log, metrics};
use rollcall_scheduler::{self as scheduler, canary};
use rollcall_sink::{self as sink, recipients::Recipients};
use rollcall_source::{self as source, kubernetes, sd};

use super::{
    Overrides, RemoteConfig,
    check::{CheckDefaults, CheckEntry},
    discovery,
    service::{ServiceEntry, heartbeat},
};

/// When a change of a key takes effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Applied {
    /// `Reloader::take_over` passes it on.
    Reload,
    Restart,
    /// Some of it at each; see [`Settings::needing_restart`].
    Partly,
}

macro_rules! or_default {
    () => {
        Default::default()
    };
    ($default:expr) => {
        $default
    };
}

/// Keys that a reload applies are not compared, and need not be among the settings.
macro_rules! needs_restart {
    (Restart, $differs:expr) => {
        $differs
    };
    ($applied:ident, $differs:expr) => {
        false
    };
}

/// Each entry is `key: Type = default, Applied, problems;`. The default may be left out, and so may
/// `problems` if the type is no [`Section`]. A key is a setting as it is, unless its entry ends in
/// `=> derived`: then it is no field of [`Settings`], and loading makes the `derived` ones from it.
macro_rules! settings {
    (
        keys { $(
            $(#[$meta:meta])*
            $key:ident: $type:ty $(= $default:expr)?, $applied:ident $(, $problems:ident)? $(=> $only_read:ident)?;
        )+ }
        derived { $($(#[$dmeta:meta])* $derived:ident: $dtype:ty,)+ }
    ) => {
        /// The configuration file. Every key has a default.
        #[derive(Debug, Clone, Deserialize, JsonSchema)]
        #[serde(deny_unknown_fields, default)]
        #[schemars(title = "The configuration of rollcall")]
        pub(crate) struct ConfigFile {
            $($(#[$meta])* pub(crate) $key: $type,)+
        }

        impl Default for ConfigFile {
            fn default() -> Self {
                Self { $($key: or_default!($($default)?),)+ }
            }
        }

        /// The validated configuration.
        #[derive(Debug, Clone, PartialEq)]
        pub(crate) struct Settings {
            $($(#[cfg(false)] #[doc = stringify!($only_read)])? pub(crate) $key: $type,)+
            $($(#[$dmeta])* pub(crate) $derived: $dtype,)+
        }

        pub(super) const KEYS: &[(&str, Applied)] = &[$((stringify!($key), Applied::$applied),)+];

        impl ConfigFile {
            /// What each section finds wrong with itself.
            pub(super) fn problems(&self) -> Vec<(&'static str, Vec<Flaw>)> {
                vec![$($((stringify!($key), Section::$problems(&self.$key)),)?)+]
            }
        }

        impl Settings {
            fn copied(file: ConfigFile) -> Self {
                Self {
                    $($(#[cfg(false)] #[doc = stringify!($only_read)])? $key: file.$key,)+
                    $($derived: Default::default(),)+
                }
            }

            /// The keys that differ in the `new` settings, but are only read at startup.
            pub(crate) fn needing_restart(&self, new: &Self) -> Vec<&'static str> {
                let all = [
                    $((stringify!($key), needs_restart!($applied, self.$key != new.$key)),)+
                    ("auth", self.auth.is_some() != new.auth.is_some()),
                    ("log.format", self.log.format != new.log.format),
                ];
                all.into_iter().filter(|(_, differs)| *differs).map(|(key, _)| key).collect()
            }
        }
    };
}

impl Settings {
    /// The file's settings under those of the command line. What takes reading further files, such as
    /// the instances, is left empty.
    pub(crate) fn resolve(mut file: ConfigFile, over: Overrides) -> Self {
        if file.kubernetes.enabled {
            // Nobody consumes their status, and a node that is cut off must not hold back a pod's.
            file.guard.exempt_services.push(kubernetes::PEERS.to_owned());
            file.kubernetes.read_environment();
            file.kubernetes.label_keys = file.alerting.service_labels.clone();
        }
        file.data_dir = over.data_dir.unwrap_or(file.data_dir);
        file.listen.http = over.http.unwrap_or(file.listen.http);
        file.listen.grpc = over.grpc.unwrap_or(file.listen.grpc);
        file.listen.dns = over.dns.unwrap_or(file.listen.dns);
        file.insecure = over.insecure.unwrap_or(file.insecure);
        file.log.format = over.log_format.unwrap_or(file.log.format);
        file.log.filter = over.log_filter.unwrap_or(file.log.filter);
        Self {
            node_name: over.node_name.or(file.node_name.take()).unwrap_or_else(host_name),
            grace_period: file.grace_period.get(),
            watch_files: file.watch_files.unwrap_or(file.kubernetes.enabled),
            ..Self::copied(file)
        }
    }

    /// The host names that browsers may use. Messages link to `external_url`, so its host is one of them.
    pub(crate) fn browser_hosts(&self) -> Vec<api::auth::AllowedHost> {
        let external =
            self.alerting.external_url.as_deref().and_then(api::auth::AllowedHost::of_url);
        self.allowed_hosts.iter().cloned().chain(external).collect()
    }

    /// The address that represents this node: `cluster.advertise`, else that of the HTTP API, or
    /// loopback if the API listens on all addresses.
    pub(crate) fn node_address(&self) -> IpAddr {
        node_address(self.listen.http, self.cluster.as_ref())
    }

    /// Whether the daemon knows all instances of its services, and so can tell that one is down.
    pub(crate) fn sees_all(&self) -> bool {
        let is_agent = self.kubernetes.enabled && !self.kubernetes.is_hub();
        self.alerting.check_down.unwrap_or(!is_agent)
    }

    pub(crate) fn recipients(&self) -> Recipients {
        Recipients::new(&self.webhooks, !self.alertmanagers.is_empty(), self.sees_all())
    }

    /// Where checks registered through the API may go.
    pub(crate) fn api_egress(&self) -> Policy {
        // Whoever writes to a Consul that is followed may be on any host.
        let is_local = self.listen.http.ip().is_loopback() && self.consul.is_none();
        let policy = if is_local { Policy::for_local_api } else { Policy::for_api };
        policy(&self.egress)
    }
}

/// The address that represents a node whose HTTP API listens at `http`.
pub(super) fn node_address(http: SocketAddr, cluster: Option<&cluster::Config>) -> IpAddr {
    match cluster.and_then(|cluster| cluster.advertise).unwrap_or(http.ip()) {
        ip if ip.is_unspecified() => IpAddr::V4(Ipv4Addr::LOCALHOST),
        ip => ip,
    }
}

fn host_name() -> String {
    let uname = rustix::system::uname();
    let name = uname.nodename().to_string_lossy();
    if name.is_empty() { "localhost".to_owned() } else { name.into_owned() }
}

settings! {
    keys {
        /// The name of this node in the API. Default: the host name.
        node_name: Option<String>, Restart => derived;
        /// The name of this data centre, of lower-case letters, digits, `-` and `_`.
        datacenter: String = DATACENTER.to_owned(), Restart;
        /// Other data centres by their names, to which `?dc=` and DNS names such as
        /// `web.service.dc2.consul` lead. An entry for this one is ignored.
        datacenters: BTreeMap<String, datacenters::Config>, Restart, problems;
        /// A Consul whose external nodes are probed, in place of consul-esm. Default: none.
        consul: Option<source::consul::Config>, Restart, problems;
        /// The folder for data that must survive a restart. Created if it does not exist.
        data_dir: PathBuf = PathBuf::from("./rollcall-data"), Restart;
        /// The addresses that the daemon listens on.
        listen: api::Listen, Restart;
        /// TLS on the listeners. Default: none.
        tls: Option<api::tls::Config>, Restart, problems;
        /// Allows listening on addresses other than loopback without `tls` or without `auth`. Without
        /// `auth`, anyone who can reach the port can read and change everything.
        insecure: bool, Reload;
        /// Access control by tokens, client certificates and roles. Default: off, so that whoever
        /// reaches a port may do everything.
        auth: Option<api::auth::Config>, Partly => derived;
        /// Host names under which browsers may use the HTTP API and the page, besides IP addresses,
        /// `localhost`, `node_name` and the host of `alerting.external_url`. `*.example.com` stands for all
        /// names below that domain. Other programs may use any name.
        #[schemars(with = "Vec<String>")]
        allowed_hosts: Vec<api::auth::AllowedHost>, Reload;
        /// Limits for connections and requests.
        limits: api::Limits, Restart;
        /// How DNS answers queries for services and nodes.
        dns: dns::Config, Restart, problems;
        /// The cluster in etcd that this daemon is a member of. Default: none.
        cluster: Option<cluster::Config>, Restart, problems;
        /// The daemon's own log.
        log: log::Config, Partly;
        /// How probes are scheduled.
        scheduler: scheduler::Config, Restart, problems;
        /// How the daemon monitors itself.
        self_health: canary::Config, Restart, problems;
        /// The zone that tests a resolver which fails for all known names, `example.com` by default. If it answers for a
        /// random name there, the targets' zones are broken, and that is their outage. In a closed network, name an
        /// internal zone that holds no target, or `off`.
        resolver_test_zone: TestZone, Restart;
        /// The networks and addresses that probes may connect to.
        egress: egress::Config, Restart;
        /// What checks may do besides probing over the network.
        checks: exec::Config, Reload;
        /// The authorities and the client certificate of checks in Consul's form.
        consul_check_tls: CheckTls, Restart;
        /// How many instances may be published as critical at once.
        guard: policy::guard::Config, Reload, problems;
        /// How flapping checks are published.
        damping: policy::damping::Config, Reload, problems;
        /// What `/metrics` exports.
        metrics: metrics::Settings, Restart, problems;
        /// The public status page.
        status_page: api::StatusPage, Reload, problems;
        /// The modules of `blackbox_exporter`, and its `/probe` endpoint.
        blackbox: api::blackbox::Settings, Reload => derived;
        /// How long the daemon may take to shut down. It uses the time to finish pending requests and
        /// to save its state. At most 1h.
        grace_period: Period = Period::from_secs(10), Restart => derived;
        /// How many status changes the API remembers; at most 1,000,000.
        #[schemars(range(max = 1_000_000))]
        event_history: usize = 1000, Restart;
        /// How many of the latest attempts of each check to keep for `rollcall explain`. At most 32; 0
        /// keeps none.
        explain_attempts: state::Kept, Restart;
        /// The services whose results are kept for `rollcall replay` and `rollcall gate --last`.
        recording: recording::Config, Reload, problems;
        /// Which tags and metadata expire.
        tag_expiry: tag_expiry::Config, Reload, problems;
        /// The times of the week during which instances are in maintenance.
        maintenance_windows: Vec<maintenance::Window>, Reload, problems;
        /// What to discover in a Kubernetes cluster.
        kubernetes: kubernetes::Config, Restart, problems;
        /// Whether to reload by itself within five seconds when this file, one of `service_files`, or a
        /// file that a check names (a token, a certificate) has changed. Default: true if
        /// `kubernetes.enabled` is, otherwise false.
        watch_files: Option<bool>, Restart => derived;
        /// Where `services` and some other keys are fetched from. Default: none.
        remote_config: Option<RemoteConfig>, Restart;
        /// Files with Consul service definitions (JSON or HCL), or directories of them, to read in
        /// addition to this file. Paths are relative to this file's folder. Those of files may contain
        /// the wildcards `*`, `?`, `[]` and `**`, which do not match hidden names.
        service_files: Vec<String>, Reload => derived;
        /// Settings that all checks below share: any key of a check except `id`, `name`, `notes`,
        /// `address`, `port` and the protocol. Does not apply to checks from `service_files`. Default: none.
        #[schemars(with = "CheckDefaults")]
        check_defaults: Option<CheckEntry>, Reload => derived;
        /// The services, their instances and their checks.
        services: Vec<ServiceEntry>, Reload => derived;
        /// Scheduled jobs that report by themselves.
        heartbeats: Vec<heartbeat::Entry>, Reload => derived;
        /// Address and port of a listener that takes only the reports of `heartbeats`, as `listen.http`
        /// does too; or `off`. It uses TLS if `listen.http` does.
        heartbeat_listen: heartbeat::Listen, Restart;
        /// Address and port of a listener that serves only the [web page](../web.md#for-other-hosts), or
        /// `off`. Without `auth` it is read-only. It uses TLS if `listen.http` or `listen.metrics` does.
        web_listen: heartbeat::Listen, Restart;
        /// Lists of targets in files or at URLs, and their checks.
        discovery: Vec<discovery::Discovery>, Restart => derived;
        /// The URLs of all Alertmanagers that the daemon itself sends alerts to, such as
        /// `http://alertmanager:9093`; not that of a load balancer. An entry can also be a mapping with headers.
        alertmanagers: Vec<sink::AlertmanagerConfig>, Reload;
        /// When people are told, how alerts are sent, and the dead man's switch.
        alerting: sink::AlertingConfig, Reload, problems;
        /// URLs that are told of incidents, such as a chat's, or of every change of status.
        webhooks: Vec<sink::WebhookConfig>, Reload, problems;
        /// Where traces are sent, and how many.
        traces: traces::Config, Restart, problems;
        /// The proxy for the daemon's own calls.
        outbound: proxy::Config, Restart, problems;
    }
    derived {
        node_name: String,
        /// Who may do what; `None` if everybody may do everything.
        auth: Option<api::auth::Policy>,
        blackbox: api::blackbox::Config,
        grace_period: Duration,
        watch_files: bool,
        discovery: Vec<sd::List>,
        heartbeats: Vec<Job>,
        /// The instances and their checks, in file order, with unique ids.
        registrations: Vec<Registration>,
        /// What service files define beyond that, such as weights and checks of the node.
        file_definitions: FileDefinitions,
        /// The names of the configuration file and of the service files, unless they are empty.
        filled_files: BTreeSet<String>,
    }
}
