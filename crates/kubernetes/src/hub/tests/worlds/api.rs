//! The objects of a world, and two hubs that must agree: one judges only what has changed, and one judges everything.

use std::{collections::BTreeMap, ops::Range};

use rollcall_model::hash;
use rollcall_monitor::node_report::ANNOTATION;

use super::super::*;
use crate::{
    hub::{node_leases::NodeLease, services::Service},
    namespaces::{Namespace, Namespaces},
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    Creating,
    Unscheduled,
    NoImage,
    Ready,
    Unready,
    /// Again and again, with this code.
    Exited(i32),
}

/// Each pod has a node of the same name.
#[derive(Default)]
pub(super) struct Api {
    dice: u64,
    now: Millis,
    log: Vec<String>,
    deployments: BTreeMap<String, (Value, Arc<Owner>)>,
    pods: BTreeMap<String, (Phase, Value)>,
    summaries: Vec<Arc<Owned>>,
    nodes: BTreeMap<String, Arc<Machine>>,
    leases: BTreeMap<String, Arc<NodeLease>>,
    service: Option<Arc<Service>>,
    namespace: Option<Arc<Namespace>>,
    has_changed: bool,
    is_behind: bool,
    inbox: Inbox,
    hubs: [Verdicts; 2],
    reports: Reports,
}

fn parsed<K: DeserializeOwned>(value: Value) -> K {
    serde_json::from_value(value).unwrap()
}

impl Api {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            dice: seed << 32,
            now: NOW,
            log: vec![format!("WORLD_SEED={seed}")],
            ..Self::default()
        }
    }

    pub(super) const fn roll(&mut self, range: Range<u64>) -> u64 {
        self.dice += 1;
        range.start + hash::mix(self.dice) % (range.end - range.start)
    }

    fn time(&self) -> String {
        Timestamp::from_millis(self.now).to_string()
    }

    fn note(&mut self, what: &str) {
        self.has_changed = true;
        self.log.push(format!("{} s: {what}", (self.now - NOW) / 1000));
    }

    pub(super) fn story(&self) -> String {
        let outputs = self.reports.values().flatten().filter(|it| it.node.is_none());
        let outputs: Vec<_> = outputs.map(|it| (it.subject.id.as_str(), it.output())).collect();
        format!("{}\n{} s: {outputs:?}", self.log.join("\n"), (self.now - NOW) / 1000)
    }

    fn metadata(&self, name: &str) -> Value {
        json!({ "name": name, "uid": name, "namespace": "shop", "creationTimestamp": self.time() })
    }

    pub(super) fn deploy(&mut self, name: &str, replicas: u64, patch: &Value) {
        let container = json!({ "name": "app", "readinessProbe": { "httpGet": { "port": 80 } } });
        let labels = json!({ "app": name, "pod-template-hash": "5d" });
        let template: Value = object(
            json!({ "metadata": { "labels": labels }, "spec": { "containers": [container] } }),
            patch,
        );
        let mut metadata = self.metadata(name);
        if name.ends_with("-primary") {
            metadata["ownerReferences"] = owned_by("Canary", "web");
        }
        let spec = json!({ "replicas": replicas, "selector": {}, "template": template });
        let owner = Owner::of_deployment(
            &parsed(json!({ "metadata": metadata, "spec": spec })),
            &Config::default(),
        );
        self.deployments.insert(name.into(), (template, owner.unwrap().into()));
        self.note(&format!("{name} wants {replicas}"));
    }

    pub(super) fn select(&mut self, app: &str) {
        let service =
            json!({ "metadata": self.metadata("web"), "spec": { "selector": { "app": app } } });
        self.service = Service::of(&parsed(service), &Config::default()).map(Arc::new);
        self.note(&format!("the Service selects {app}"));
    }

    pub(super) fn create(&mut self, app: &str) -> String {
        let name = format!("{app}-{}", self.log.len());
        let mut metadata = self.metadata(&name);
        metadata["ownerReferences"] = owned_by("ReplicaSet", &format!("{app}-5d"));
        let own = json!({ "metadata": metadata, "spec": { "nodeName": name }, "status": { "startTime": self.time() } });
        self.pods
            .insert(name.clone(), (Phase::Creating, object(self.deployments[app].0.clone(), &own)));
        self.put_node(&name, &json!([{ "type": "Ready", "status": "True" }]));
        self.set(std::slice::from_ref(&name), Phase::Creating);
        name
    }

    fn put_node(&mut self, name: &str, conditions: &Value) {
        let node = json!({ "metadata": { "name": name }, "status": { "conditions": conditions } });
        self.nodes.insert(name.into(), summary::node(&parsed(node), &[]).unwrap().into());
    }

    pub(super) fn preempt(&mut self, node: &str, ready: &str) {
        let notice = json!({ "type": "PreemptionScheduled", "status": "True" });
        self.put_node(node, &json!([{ "type": "Ready", "status": ready }, notice]));
        self.note(&format!("the node of {node} is preempted, and ready is {ready}"));
    }

    pub(super) fn having(&self, app: &str, phase: Phase) -> Vec<String> {
        let found = self
            .pods
            .iter()
            .filter(|(_, it)| it.0 == phase && it.1["metadata"]["labels"]["app"] == app);
        found.map(|it| it.0.clone()).collect()
    }

    pub(super) fn set(&mut self, pods: &[String], phase: Phase) {
        let (now, is_ready) = (self.time(), phase == Phase::Ready);
        for name in pods {
            let (known, pod) = self.pods.get_mut(name).unwrap();
            let (status, truth) = (&mut pod["status"], if is_ready { "True" } else { "False" });
            let ready = status.pointer("/conditions/0").cloned().filter(|it| it["status"] == truth);
            let ready = ready.unwrap_or_else(
                || json!({ "type": "Ready", "status": truth, "lastTransitionTime": now }),
            );
            let scheduled = if phase == Phase::Unscheduled { "False" } else { "True" };
            status["conditions"] = json!([ready, { "type": "PodScheduled", "status": scheduled }]);
            let (state, restarts) = match phase {
                Phase::Unscheduled => (Value::Null, 0),
                Phase::Creating => (json!({ "waiting": { "reason": "ContainerCreating" } }), 0),
                Phase::NoImage => (json!({ "waiting": { "reason": "ErrImagePull" } }), 0),
                Phase::Ready | Phase::Unready => (json!({ "running": {} }), 0),
                Phase::Exited(code) => {
                    (json!({ "terminated": { "exitCode": code, "finishedAt": now } }), 3)
                }
            };
            status["containerStatuses"] = json!([{ "name": "app", "ready": is_ready, "state": state, "restartCount": restarts }]);
            *known = phase;
            if is_ready {
                self.leases.remove(name);
            }
        }
        self.note(&format!("{pods:?} are {phase:?}"));
    }

    /// Their agents report kubelet's probe, until they are next made ready or the reports expire.
    pub(super) fn report(&mut self, pods: &[String], reason: &str) {
        for name in pods {
            let entry = json!({ "uid": name, "check": "app", "since": self.now, "reason": reason, "has_passed": true });
            let text = json!({ "at": self.now, "critical": [entry] }).to_string();
            let lease =
                json!({ "metadata": { "name": name, "annotations": { ANNOTATION: text } } });
            self.leases.insert(name.clone(), NodeLease::of(&parsed(lease), "").unwrap().into());
        }
        self.note(&format!("{pods:?} are reported with {reason}"));
    }

    pub(super) fn terminate(&mut self, pods: &[String]) {
        for name in pods {
            self.pods.get_mut(name).unwrap().1["metadata"]["deletionTimestamp"] =
                self.time().into();
        }
        self.note(&format!("{pods:?} are being deleted"));
    }

    pub(super) fn remove(&mut self, pods: &[String]) {
        self.pods.retain(|name, _| !pods.contains(name));
        self.nodes.retain(|name, _| !pods.contains(name));
        self.leases.retain(|name, _| !pods.contains(name));
        self.note(&format!("{pods:?} are gone"));
    }

    /// If the hub may not list namespaces, one pod is slow to stop.
    pub(super) fn delete_namespace(&mut self) {
        let (pods, is_listed): (Vec<_>, _) =
            (self.pods.keys().cloned().collect(), self.roll(0..2) == 0);
        let namespace = json!({ "metadata": { "name": "shop", "deletionTimestamp": self.time() } });
        self.namespace = Namespace::of(&parsed(namespace), &Config::default())
            .filter(|_| is_listed)
            .map(Arc::new);
        self.terminate(&pods);
        self.remove(&pods[usize::from(!is_listed)..]);
    }

    pub(super) fn fail_over(&mut self) {
        for hub in &mut self.hubs {
            let state = State::new(std::mem::take(hub).open(), Arc::default(), [].into());
            hub.adopt(State::unpack(&state.pack(1 << 20)).unwrap().verdicts);
        }
        self.note("a new hub takes over");
    }

    pub(super) fn is_fine(&self) -> bool {
        self.reports.values().flatten().all(|it| it.verdict.condition == Condition::Fine)
    }

    /// What is down a second later. At times the hub sees the changes of two seconds together.
    pub(super) fn tick(&mut self) -> Vec<String> {
        self.now += 1000;
        self.is_behind = !self.is_behind && self.roll(0..2) == 0;
        if !self.is_behind {
            self.judge();
        }
        let down =
            self.reports.values().flatten().filter(|it| it.verdict.condition == Condition::Down);
        down.map(|it| it.subject.service.to_string()).collect()
    }

    fn judge(&mut self) {
        let (has_changed, context) = (std::mem::take(&mut self.has_changed), context(self.now));
        if has_changed {
            let summary = |pod: &Value| Owned::of(&parsed(pod.clone()), &Config::default());
            self.summaries = self.pods.values().map(|it| summary(&it.1).unwrap().into()).collect();
        }
        let mut objects = Objects {
            pods: self.summaries.clone(),
            owners: self.deployments.values().map(|it| Arc::clone(&it.1)).collect(),
            nodes: self.nodes.values().cloned().collect(),
            leases: self.leases.values().cloned().collect(),
            services: self.service.iter().cloned().collect(),
            namespaces: Namespaces::new(self.namespace.clone(), &Config::default()),
            ..Objects::default()
        };
        let [lazy, eager] = &mut self.hubs;
        let is_due = has_changed || !lazy.is_settled() || !self.inbox.is_settled();
        self.inbox.deliver(&mut objects, context);
        if is_due {
            self.reports = lazy.judge(&objects, context);
        }
        eager.unsettle();
        assert_eq!(eager.judge(&objects, context), self.reports, "{}", self.story());
    }
}
