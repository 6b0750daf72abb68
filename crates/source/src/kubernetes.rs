//! The `kubernetes` section of the configuration. It is here because a build without Kubernetes reads it too.

use std::{num::NonZeroU8, time::Duration};

use schemars::JsonSchema;
use serde::Deserialize;

use rollcall_model::{
    duration::Period,
    pattern,
    section::{Flaw, Section, flaws},
};
use rollcall_monitor::{hub, profiles::LabelKeys};

use crate::SourceId;

pub const PODS: SourceId = SourceId("kubernetes-pods");
pub const SERVICES: SourceId = SourceId("kubernetes-services");
pub const INGRESSES: SourceId = SourceId("kubernetes-ingresses");
pub const HTTP_ROUTES: SourceId = SourceId("kubernetes-httproutes");
pub const GRPC_ROUTES: SourceId = SourceId("kubernetes-grpcroutes");
pub const AGENTS: SourceId = SourceId("kubernetes-agents");

/// Watches that have metrics like a source, but no instances.
pub const SLICES: SourceId = SourceId("kubernetes-endpointslices");
pub const GATEWAYS: SourceId = SourceId("kubernetes-gateways");

/// The variable that names an agent's Lease. By it, the hub knows the agents that read their work.
pub const REPORT_LEASE: &str = "ROLLCALL_REPORT_LEASE";

/// The service of the other agents. The shipped rules know it by this name.
pub const PEERS: &str = "rollcall-peers";

/// What the daemon probes as the agent of a Kubernetes node, which `node_name` must name. See
/// [Kubernetes](../kubernetes.md).
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Kubernetes")]
// Tests in other crates write it as a literal.
#[cfg_attr(not(feature = "testing"), non_exhaustive)]
#[expect(clippy::struct_excessive_bools, reason = "independent switches of a file")]
pub struct Config {
    /// Whether to follow a cluster: that of `KUBECONFIG` or `~/.kube/config` if there is one, else
    /// the one that the daemon runs in.
    pub enabled: bool,
    /// The only namespaces whose objects are probed, as names or patterns such as `shop-*`. Default: all.
    pub namespaces: Vec<String>,
    /// Namespaces whose objects are not probed, as names or patterns.
    pub exclude_namespaces: Vec<String>,
    /// Only the objects of Namespaces with these labels are probed, such as `env in (prod, staging),!legacy`.
    /// Default: all.
    #[doc(hidden)]
    pub namespace_selector: String,
    /// Only pods, Services, Ingresses and routes with these labels are seen, such as
    /// `team=shop,tier!=batch`. A pod that is not seen does not get its readiness gate set. Default: all.
    pub label_selector: String,
    /// Which pods of the node are probed: `all` that do not opt out, those that are `annotated` to
    /// opt in, or none (`off`).
    pub pods: Pods,
    /// Whether annotated Services are probed.
    pub services: bool,
    /// Whether annotated Ingresses are probed.
    pub ingresses: bool,
    /// Whether annotated HTTP and gRPC routes of the Gateway API are probed, where the cluster has
    /// them. Default: as `ingresses`.
    pub routes: Option<bool>,
    /// For how long after a container's first start its failures do not count, unless a probe has
    /// succeeded.
    pub startup_grace: Period,
    /// The labels of the agents' pods, in this agent's namespace.
    pub agent_selector: String,
    /// How many agents probe each Service, Ingress and route, and each instance of `services`. Where they
    /// report to a hub, at least two probe each of these.
    pub agents_per_target: NonZeroU8,
    /// How many other agents this one probes, at the port of its own `listen.metrics`; 0 for none.
    pub peers: u8,
    /// Whether to set the condition `rollcall.dev/ready` of pods that have it as a readiness gate.
    pub readiness_gate: bool,
    /// Makes this daemon the [hub](hub.md) instead of an agent. The other keys should be those of its
    /// agents, and `node_name` must be the name of its pod. Default: none.
    #[doc(hidden)]
    pub hub: Option<HubConfig>,
    /// Whether a hub tells people of kubelet's probes; see [`Config::read_environment`].
    #[serde(skip)]
    #[doc(hidden)]
    pub has_hub: bool,
    /// The name of the Lease through which an agent reports to it and gets its work, if it does.
    #[serde(skip)]
    #[doc(hidden)]
    pub report_lease: Option<String>,
    /// The name of the Lease that its hub renews.
    #[serde(skip)]
    #[doc(hidden)]
    pub hub_lease: Option<String>,
    /// The Service that leads back to it, as `NAME.NAMESPACE`, by which it checks that Services work.
    /// Without it, the agent does not check DNS either.
    #[serde(skip)]
    #[doc(hidden)]
    pub local_service: Option<String>,
    /// Whether such an agent's loopback is its node's. Any other sees that in its pod.
    #[serde(skip)]
    #[doc(hidden)]
    pub has_host_network: bool,
    /// Those of `alerting.service_labels`.
    #[serde(skip)]
    #[doc(hidden)]
    pub label_keys: LabelKeys,
}

/// The settings of the [hub](hub.md).
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Hub")]
pub struct HubConfig {
    /// The name of the hub's Deployment and of its Lease, in its own namespace. Its state is in the
    /// `ConfigMap` with this name and `-state`.
    pub name: String,
    /// How long pods may take to start, 1s to 1d, unless their startup probe or annotation allows another time.
    pub grace: Period,
    /// The keys of further taints, and the types of further conditions, that announce the removal of a node.
    pub removal_taints: Vec<String>,
    /// Whether a cause quotes the cluster's own words, such as termination messages and Events.
    pub quotes: bool,
    /// Has the hub create a Lease for each node, named by this prefix and the node, through which it gives the agent
    /// its work and reads its reports. Default: none.
    pub lease_prefix: Option<String>,
}

impl Default for HubConfig {
    fn default() -> Self {
        let (name, grace) = ("rollcall-hub".to_owned(), Period::from_secs(300));
        Self { name, grace, removal_taints: Vec::new(), quotes: true, lease_prefix: None }
    }
}

/// Which pods are probed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize, serde::Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Pods {
    /// All that do not opt out.
    #[default]
    All,
    /// Those that opt in.
    Annotated,
    /// None.
    Off,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            enabled: false,
            namespaces: Vec::new(),
            exclude_namespaces: Vec::new(),
            namespace_selector: String::new(),
            label_selector: String::new(),
            pods: Pods::All,
            services: true,
            ingresses: true,
            routes: None,
            startup_grace: Period::from_secs(60),
            agent_selector: "app.kubernetes.io/name=rollcall".to_owned(),
            agents_per_target: NonZeroU8::MIN,
            peers: 3,
            readiness_gate: false,
            hub: None,
            has_hub: false,
            report_lease: None,
            hub_lease: None,
            local_service: None,
            has_host_network: false,
            label_keys: LabelKeys::default(),
        }
    }
}

impl Config {
    /// An agent learns of its hub from its environment. In the file, these keys would be refused by the agents of an
    /// earlier release, which reload it while an upgrade replaces them.
    #[doc(hidden)]
    pub fn read_environment(&mut self) {
        let is_true = |name| std::env::var(name).is_ok_and(|it| it == "true");
        self.has_hub = is_true("ROLLCALL_HAS_HUB");
        self.has_host_network = is_true("ROLLCALL_HOST_NETWORK");
        let text = |name| std::env::var(name).ok().filter(|it| !it.is_empty());
        (self.report_lease, self.hub_lease) = (text(REPORT_LEASE), text("ROLLCALL_HUB_LEASE"));
        self.local_service = text("ROLLCALL_LOCAL_SERVICE");
    }

    #[doc(hidden)]
    pub const fn is_hub(&self) -> bool {
        self.enabled && self.hub.is_some()
    }

    /// Whether a pod is watched, given whether it opts in or out.
    #[doc(hidden)]
    pub fn watches(&self, opts_in: Option<bool>) -> bool {
        self.pods != Pods::Off && opts_in.unwrap_or(self.pods == Pods::All)
    }

    /// The sources that run.
    #[doc(hidden)]
    pub fn sources(&self) -> Vec<SourceId> {
        if self.is_hub() {
            return vec![SourceId(hub::SOURCE)];
        }
        let has_pods = self.pods != Pods::Off || self.readiness_gate;
        let all = has_pods.then_some(PODS).into_iter().chain(self.shared_sources()).chain([AGENTS]);
        all.filter(|_| self.enabled).collect()
    }

    /// Those of the targets that belong to no node.
    #[doc(hidden)]
    pub fn shared_sources(&self) -> impl Iterator<Item = SourceId> + use<> {
        let routes = self.routes.unwrap_or(self.ingresses);
        let all = [
            (SERVICES, self.services),
            (INGRESSES, self.ingresses),
            (HTTP_ROUTES, routes),
            (GRPC_ROUTES, routes),
        ];
        all.into_iter().filter(|(_, is_on)| *is_on).map(|(id, _)| id)
    }

    #[doc(hidden)]
    pub const fn has_namespace_selector(&self) -> bool {
        !self.namespace_selector.is_empty()
    }

    /// Whether a namespace is selected by its name.
    #[doc(hidden)]
    pub fn selects(&self, namespace: &str) -> bool {
        let has = |patterns: &[String]| pattern::any_matches(patterns, namespace);
        (self.namespaces.is_empty() || has(&self.namespaces)) && !has(&self.exclude_namespaces)
    }
}

impl Section for Config {
    fn problems(&self) -> Vec<Flaw> {
        let flaw = Flaw::error("enabled", "this build of rollcall does not include Kubernetes")
            .help("build it with the feature `kubernetes`, which is on by default");
        let graces = Duration::from_secs(1)..=Duration::from_secs(86_400);
        let hub = self.hub.as_ref();
        flaws([
            (self.enabled && !cfg!(feature = "kubernetes")).then_some(flaw),
            hub.filter(|_| !self.enabled)
                .map(|_| Flaw::error("hub", "`hub` needs `enabled: true`")),
            hub.filter(|it| !graces.contains(&it.grace.get()))
                .map(|_| Flaw::error("hub", "`grace` must be between 1s and 1d")),
        ])
    }
}
