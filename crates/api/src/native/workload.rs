//! A hub's verdict as its screens show it: `ls`, `explain` and the web page.

use serde::{Deserialize, Serialize};

use rollcall_judge::{
    incident::why::{in_words, without_count},
    workload::{Condition, Tally},
};
use rollcall_monitor::hub::{Report, Subject};

use crate::view::DaemonView;

/// A workload, a node, or something that agents probe.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Workload {
    pub instance: String,
    pub kind: String,
    /// How many pods serve, and how many are wanted; absent unless it has pods that are meant to serve.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pods: Option<Pods>,
    /// Without these numbers. It is empty if they say all.
    pub cause: String,
    /// The first of the pods that do not serve.
    pub(crate) not_serving: Vec<Pod>,
    /// The `kubectl` line that shows more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pods {
    pub serving: usize,
    pub wanted: usize,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Pod {
    name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    node: Option<String>,
}

impl Workload {
    /// `None` unless this daemon is a hub, and has judged that instance.
    pub(crate) fn find(view: &DaemonView, service: &str, instance: &str) -> Option<Self> {
        let hub = view.hub()?;
        hub.of(service).iter().find(|it| it.subject.id.as_str() == instance).map(Self::of)
    }

    pub(crate) fn of(report: &Report) -> Self {
        let Report { subject, verdict, node, .. } = report;
        let (Tally { serving, wanted, .. }, evidence) = (verdict.pods, &verdict.evidence);
        let is_batch = ["Job", "CronJob"].contains(&&*subject.kind);
        let has_pods = node.is_none() && !subject.is_target && !is_batch && wanted > 0;
        let cause = match verdict.condition {
            Condition::Fine if has_pods => evidence.cause.clone(),
            Condition::Fine => report.output(),
            _ if verdict.is_recovering => {
                format!("recovering from: {}", without_count(&evidence.cause))
            }
            Condition::Degraded | Condition::Down => without_count(&evidence.cause).to_owned(),
        };
        let pods = evidence.pods.iter().filter(|_| !verdict.is_recovering).map(|name| Pod {
            name: name.to_string(),
            node: evidence.nodes.get(name).map(ToString::to_string),
        });
        let is_configured = subject.is_target && subject.kind == Subject::CONFIGURED;
        Self {
            instance: subject.id.to_string(),
            kind: if is_configured { "Configured service" } else { &subject.kind }.to_owned(),
            pods: has_pods.then_some(Pods { serving, wanted }),
            cause: in_words(&cause),
            not_serving: pods.collect(),
            command: report.command(),
        }
    }

    /// Such as `1 of 3 pods serves`.
    pub fn count(&self) -> Option<String> {
        self.pods.map(|Pods { serving, wanted }| match (serving, wanted) {
            (0, 1) => "the only pod does not serve".to_owned(),
            (_, 1) => "the only pod serves".to_owned(),
            (1, _) => format!("1 of {wanted} pods serves"),
            _ => format!("{serving} of {wanted} pods serve"),
        })
    }

    /// Such as `web-1 on node1`, for each pod that is named as not serving; and how many more there are.
    pub fn failing_pods(&self) -> Vec<String> {
        let named = self.not_serving.iter().map(|Pod { name, node }| {
            node.as_ref().map_or_else(|| name.clone(), |node| format!("{name} on {node}"))
        });
        let short = self.pods.map_or(0, |it| it.wanted.saturating_sub(it.serving));
        let more = short.saturating_sub(self.not_serving.len());
        let more = (more > 0 && !self.not_serving.is_empty()).then(|| format!("and {more} more"));
        named.chain(more).collect()
    }
}
