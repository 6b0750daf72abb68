//! What the Kubernetes hub has found: a verdict on every workload, node and probed target.
//!
//! Each is an instance of the check table, with the one check [`CHECK`]. That gives it a place in the registry, and
//! lets it be put into maintenance. Metrics and the web page read the verdict itself, which says more, and `handover`
//! passes it on to incidents and alerts.

use std::{collections::BTreeMap, sync::Arc};

use arcstr::ArcStr;

mod handover;

use rollcall_judge::workload::{Condition, Example, Log, Tally, Verdict, node};
use rollcall_model::{InstanceId, ServiceName, sync::Mutex};

pub use self::handover::Workloads;
use super::{
    checks::{CheckTable, discovered},
    notices::Latest,
    profiles::Profile,
};

/// The source of these instances, and the id of their check.
pub const SOURCE: &str = discovered::STATED_SOURCE;
pub const CHECK: &str = discovered::STATED_CHECK;

/// The verdicts by service, each with the worst first. Workloads of different kinds may have the same name.
pub type Reports = BTreeMap<ArcStr, Vec<Report>>;

/// Where a hub keeps its present state. Clones share it.
#[derive(Debug, Clone)]
pub struct Handle {
    present: Arc<Mutex<Arc<Hub>>>,
    check_table: Arc<CheckTable>,
}

/// A hub at one moment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Hub {
    /// The id that all its replicas and their successors share. A hub of another cluster has another.
    pub id: ArcStr,
    /// The verdicts; `None` until it has judged the cluster.
    pub reports: Option<Arc<Reports>>,
    /// The notices of all agents, from then on.
    pub notices: Latest,
    /// Whether it has long been unable to renew its verdicts.
    pub is_outdated: bool,
    pub role: Role,
    /// What the API server says when it refuses a watch or the Lease.
    pub refusal: Option<String>,
    /// What the API server says when it refuses the `ConfigMap` of the state.
    pub state_refusal: Option<String>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Role {
    #[default]
    Standby,
    Leader,
    /// A leader that has lost the API server, or cannot judge. It repeats its alerts until another replica leads.
    LastLeader,
}

/// What a report is about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Subject {
    pub id: InstanceId,
    pub service: ServiceName,
    pub kind: ArcStr,
    /// Empty for a node, a network, and a configured service.
    pub namespace: ArcStr,
    pub name: ArcStr,
    /// Whether it is a Service, an Ingress, a route, a network or a configured service.
    pub is_target: bool,
    pub depends_on: Option<String>,
    /// Empty for a node and a network.
    pub profile: Profile,
    /// Only a configured service has these.
    pub tags: Vec<ArcStr>,
    pub notify_after: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    pub subject: Arc<Subject>,
    pub verdict: Verdict,
    /// For a node, its finer condition.
    pub node: Option<node::Condition>,
    /// For a target, the services behind it whose outages explain its own.
    pub follows: Vec<ArcStr>,
}

impl Handle {
    /// `check_table` has the hub's instances.
    pub fn new(check_table: Arc<CheckTable>) -> Self {
        Self { present: Arc::default(), check_table }
    }

    pub fn present(&self) -> Arc<Hub> {
        Arc::clone(&self.present.lock())
    }

    pub fn change(&self, change: impl FnOnce(&mut Hub)) {
        let mut present = self.present.lock();
        let mut next = Hub::clone(&present);
        change(&mut next);
        if **present != next {
            *present = Arc::new(next);
            // A verdict is the status of its instance, so those who follow the check table have to look again.
            self.check_table.touch();
        }
    }
}

impl Hub {
    /// How the leader's answer at `/-/ready` ends. A replica that has lost the API server looks for it.
    pub const LEADS: &str = ", and leads";

    /// Why it cannot work.
    pub fn obstacle(&self) -> Option<&str> {
        self.refusal.as_deref().or(self.state_refusal.as_deref())
    }

    pub fn all(&self) -> impl Iterator<Item = &Report> {
        self.reports.iter().flat_map(|all| all.values().flatten())
    }

    pub fn of(&self, service: &str) -> &[Report] {
        self.reports.as_ref().and_then(|all| all.get(service)).map_or(&[], Vec::as_slice)
    }
}

impl Subject {
    /// The kind of one of the `services` in the agents' configuration.
    pub const CONFIGURED: &str = "Configured";

    /// The kind of what agents find of DNS and Services: on the node of its name, or else in the whole cluster.
    pub const NETWORK: &str = "Network";
    pub const CLUSTER_DNS: &str = "dns.cluster";
    pub const CLUSTER_SERVICES: &str = "services.cluster";

    /// `None` if the id or the service is no valid name.
    pub fn new(
        id: &str,
        service: &str,
        kind: ArcStr,
        namespace: ArcStr,
        name: ArcStr,
    ) -> Option<Self> {
        Some(Self {
            id: id.parse().ok()?,
            service: service.parse().ok()?,
            kind,
            namespace,
            name,
            is_target: false,
            depends_on: None,
            profile: Profile::default(),
            tags: Vec::new(),
            notify_after: None,
        })
    }

    /// The kind alone does not tell, since the owner of a pod may have a kind of the same name.
    pub fn is_network(&self) -> bool {
        self.is_target && self.kind == Self::NETWORK
    }
}

impl Report {
    pub fn new(subject: Arc<Subject>, verdict: Verdict) -> Self {
        let mut report = Self { subject, verdict, node: None, follows: Vec::new() };
        if let Some(command) = report.command() {
            let evidence = &mut report.verdict.evidence;
            evidence.hint = match &evidence.example {
                Some(Example { pod, node: Some(node), .. }) => {
                    format!("Pod {pod} is on {node}. See {command}")
                }
                Some(_) | None => format!("See {command}"),
            };
        }
        report
    }

    /// The `kubectl` line that shows more, unless it is fine.
    pub fn command(&self) -> Option<String> {
        let Subject { kind, namespace, name, service, .. } = &*self.subject;
        let Verdict { condition, evidence, .. } = &self.verdict;
        // People paste it into a shell, and Kubernetes does not check the owner that a pod names.
        let is_name = |text: &str| {
            text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-".contains(&byte))
        };
        if *condition == Condition::Fine || kind == Subject::CONFIGURED {
            return None;
        }
        let arguments = match (&evidence.node, &evidence.example) {
            (Some(node), _) => format!("describe node {node}"),
            _ if self.subject.is_network() => match service.as_str() {
                Subject::CLUSTER_DNS => "-n kube-system get pods -l k8s-app=kube-dns".to_owned(),
                Subject::CLUSTER_SERVICES => "get daemonsets -A".to_owned(),
                _ => format!("get pods -A --field-selector spec.nodeName={name}"),
            },
            (_, Some(Example { pod, log: Some(Log { container, is_previous }), .. })) => {
                let previous = if *is_previous { " --previous" } else { "" };
                format!("-n {namespace} logs {pod} -c {container}{previous}")
            }
            (_, Some(Example { pod, .. })) => format!("-n {namespace} describe pod {pod}"),
            _ if is_name(kind) && is_name(name) => {
                format!("-n {namespace} describe {} {name}", kind.to_ascii_lowercase())
            }
            _ => return None,
        };
        Some(format!("kubectl {arguments}"))
    }

    /// The output of its check.
    pub fn output(&self) -> String {
        match self.verdict.condition {
            Condition::Fine => self.output_if_fine(),
            Condition::Degraded | Condition::Down => self.output_if_failing(),
        }
    }

    fn output_if_fine(&self) -> String {
        let Verdict { evidence, is_scaled_to_zero, pods, .. } = &self.verdict;
        let Tally { wanted, serving, starting, .. } = *pods;
        if let Some(node) = self.node {
            format!("the node is {}", node.as_str())
        } else if self.subject.is_network() {
            "names resolve, and Services answer".to_owned()
        } else if self.subject.kind == Subject::CONFIGURED {
            format!("{serving} of {wanted} instances pass")
        } else if self.subject.is_target {
            if !evidence.cause.is_empty() {
                evidence.cause.clone()
            } else if starting > 0 {
                "it fails, but it or the workload behind it may be starting or going down"
                    .to_owned()
            } else {
                "no check fails for all of its agents".to_owned()
            }
        } else if *is_scaled_to_zero {
            "no pod is wanted".to_owned()
        } else if wanted == 0 {
            "no pod runs".to_owned()
        } else {
            let starting =
                if starting > 0 { format!(", {starting} starting") } else { String::new() };
            let separator = if evidence.cause.is_empty() { "" } else { "; " };
            format!("{serving} of {wanted} pods serve{starting}{separator}{}", evidence.cause)
        }
    }

    fn output_if_failing(&self) -> String {
        let Verdict { evidence, is_recovering, .. } = &self.verdict;
        let earlier = if *is_recovering { "waiting for it to recover from: " } else { "" };
        let who = if evidence.is_reported { "kubelet or the agents" } else { "kubelet" };
        let pods = match &evidence.pods[..] {
            [] => String::new(),
            names => format!(". Not serving, according to {who}: {}", names.join(", ")),
        };
        format!("{earlier}{}{pods}", evidence.cause)
    }
}
