//! The `kubernetes` section of the configuration.

use std::num::NonZeroU8;

use schemars::JsonSchema;
use serde::Deserialize;

use crate::{
    model::{
        duration::Period,
        section::{Flaw, Section, flaws},
    },
    source::SourceId,
};

pub(super) const PODS: SourceId = SourceId("kubernetes-pods");
pub(super) const SERVICES: SourceId = SourceId("kubernetes-services");
pub(super) const INGRESSES: SourceId = SourceId("kubernetes-ingresses");
pub(super) const HTTP_ROUTES: SourceId = SourceId("kubernetes-httproutes");
pub(super) const GRPC_ROUTES: SourceId = SourceId("kubernetes-grpcroutes");
pub(super) const AGENTS: SourceId = SourceId("kubernetes-agents");

/// Watches that have metrics like a source, but no instances.
#[cfg(feature = "kubernetes")]
pub(super) const SLICES: SourceId = SourceId("kubernetes-endpointslices");
#[cfg(feature = "kubernetes")]
pub(super) const GATEWAYS: SourceId = SourceId("kubernetes-gateways");

/// The service of the other agents. The shipped rules know it by this name.
pub(crate) const PEERS: &str = "rollcall-peers";

/// What the daemon probes as the agent of a Kubernetes node, which `node_name` must name. See
/// [Kubernetes](kubernetes.md).
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Kubernetes")]
#[non_exhaustive]
#[expect(clippy::struct_excessive_bools, reason = "independent switches of a file")]
pub struct Config {
    /// Whether to follow a cluster: that of `KUBECONFIG` or `~/.kube/config` if there is one, else
    /// the one that the daemon runs in.
    pub enabled: bool,
    /// The only namespaces whose objects are probed. Default: all.
    pub namespaces: Vec<String>,
    /// Namespaces whose objects are not probed.
    pub exclude_namespaces: Vec<String>,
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
    /// How many agents probe each Service, Ingress and route, and each instance of `services`.
    pub agents_per_target: NonZeroU8,
    /// How many other agents this one probes, at the port of its own `listen.metrics`; 0 for none.
    pub peers: u8,
    /// Whether to set the condition `rollcall.dev/ready` of pods that have it as a readiness gate.
    pub readiness_gate: bool,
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
        }
    }
}

impl Config {
    /// The sources that run.
    pub(crate) fn sources(&self) -> Vec<SourceId> {
        let routes = self.routes.unwrap_or(self.ingresses);
        let all = [
            (PODS, self.pods != Pods::Off || self.readiness_gate),
            (SERVICES, self.services),
            (INGRESSES, self.ingresses),
            (HTTP_ROUTES, routes),
            (GRPC_ROUTES, routes),
            (AGENTS, true),
        ];
        all.into_iter().filter(|(_, is_on)| self.enabled && *is_on).map(|(id, _)| id).collect()
    }

    pub(super) fn selects(&self, namespace: &str) -> bool {
        let has = |list: &[String]| list.iter().any(|name| name == namespace);
        (self.namespaces.is_empty() || has(&self.namespaces)) && !has(&self.exclude_namespaces)
    }
}

impl Section for Config {
    fn problems(&self) -> Vec<Flaw> {
        let flaw = Flaw::error("enabled", "this build of rollcall does not include Kubernetes")
            .help("build it with the feature `kubernetes`, which is on by default");
        flaws([(self.enabled && !cfg!(feature = "kubernetes")).then_some(flaw)])
    }
}
