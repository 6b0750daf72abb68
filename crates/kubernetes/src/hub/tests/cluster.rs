//! A cluster of three nodes with agents, whose objects the hub judges once a second.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
};

use arcstr::ArcStr;
use futures_util::FutureExt as _;
use tokio::sync::oneshot;

use rollcall_judge::workload::warning::Inquiry;
use rollcall_monitor::{hub::Report, node_report::ANNOTATION};
use rollcall_source::{kubernetes::REPORT_LEASE, sharding::slot_of};

use super::*;
use crate::{
    agents::Agent,
    hub::{node_leases::NodeLease, services::Service},
    namespaces::{Namespace, Namespaces},
    service::Shared,
    tests::annotated,
    work,
};

pub(super) const NODES: [&str; 3] = ["node0", "node1", "node2"];

/// Objects are JSON, by name, which is also their UID.
pub(super) struct Cluster {
    pub(super) now: Millis,
    pub(super) config: Config,
    /// The Namespace `shop`, if the hub has it.
    pub(super) namespace: Option<Value>,
    pub(super) pods: BTreeMap<String, Value>,
    pub(super) deployments: BTreeMap<String, Value>,
    pub(super) stateful_sets: BTreeMap<String, Value>,
    pub(super) services: BTreeMap<String, Value>,
    pub(super) ingresses: BTreeMap<String, Value>,
    /// The UID of the ready agent of each node.
    pub(super) agents: BTreeMap<&'static str, &'static str>,
    /// What each node's agent reports and renews; and texts that stay as they are.
    pub(super) entries: BTreeMap<String, Vec<Value>>,
    pub(super) texts: BTreeMap<&'static str, String>,
    /// When a further node was lost, if one has been.
    pub(super) node_lost: Option<Millis>,
    /// When each of the [`NODES`] was lost that has been.
    pub(super) silent_nodes: BTreeMap<&'static str, Millis>,
    pub(super) outage_ended: Option<Millis>,
    pub(super) flaws: Vec<Flaw>,
    pub(super) verdicts: Verdicts,
    pub(super) quotes: bool,
    pub(super) events: Vec<core::Event>,
    pub(super) may_list_events: bool,
    /// How long a list of Events takes.
    pub(super) events_take: Millis,
    /// When each list that is under way is due. Dropping its sender ends it.
    slow_answers: Vec<(Millis, oneshot::Sender<()>)>,
    /// How often the hub has asked for Events.
    pub(super) requests: usize,
    warnings: Warnings,
    inbox: Inbox,
    planner: Planner,
    written: Plan,
    pub(super) is_writer_stuck: bool,
    /// The nodes of each target, by its UID.
    probers: BTreeMap<String, Vec<String>>,
    pub(super) reports: Reports,
}

fn metadata(name: &str, uid: &str) -> Value {
    json!({ "name": name, "namespace": "shop", "uid": uid, "creationTimestamp": ago(86_400) })
}

fn parsed<K: DeserializeOwned>(value: &Value) -> K {
    object(value.clone(), &json!({}))
}

impl Cluster {
    /// With the Deployment `web`, whose pods have the annotated check `deep`.
    pub(super) fn of(replicas: usize) -> Self {
        let mut cluster = Self {
            now: NOW,
            config: Config::default(),
            namespace: None,
            pods: BTreeMap::new(),
            deployments: BTreeMap::new(),
            stateful_sets: BTreeMap::new(),
            services: BTreeMap::new(),
            ingresses: BTreeMap::new(),
            agents: NODES.map(|it| (it, it)).into(),
            entries: BTreeMap::new(),
            texts: BTreeMap::new(),
            node_lost: None,
            silent_nodes: BTreeMap::new(),
            outage_ended: None,
            flaws: Vec::new(),
            verdicts: Verdicts::default(),
            quotes: true,
            events: Vec::new(),
            may_list_events: true,
            events_take: 0,
            slow_answers: Vec::new(),
            requests: 0,
            warnings: Warnings::default(),
            inbox: Inbox::default(),
            planner: Planner::new(&Config::default()),
            written: Plan::new(),
            is_writer_stuck: false,
            probers: BTreeMap::new(),
            reports: Reports::new(),
        };
        cluster.deploy("web", replicas).wait(1);
        cluster
    }

    pub(super) fn deploy(&mut self, name: &str, replicas: usize) -> &mut Self {
        let template = json!({ "metadata": { "labels": { "app": name } } });
        let spec = json!({ "replicas": replicas, "selector": {}, "template": template });
        self.deployments
            .insert(name.into(), json!({ "metadata": metadata(name, name), "spec": spec }));
        for (nth, node) in NODES.iter().enumerate().take(replicas) {
            let pod = format!("{name}-{nth}");
            let mut metadata = metadata(&pod, &pod);
            metadata["labels"] = json!({ "app": name, "pod-template-hash": "5d" });
            metadata["annotations"] = json!({ "rollcall.dev/probe.http.deep": ":80/deep" });
            metadata["ownerReferences"] = owned_by("ReplicaSet", &format!("{name}-5d"));
            let probe = json!({ "httpGet": { "port": 80 } });
            let container = json!({ "name": "web", "image": "web:1.7", "readinessProbe": probe });
            let ready =
                json!({ "type": "Ready", "status": "True", "lastTransitionTime": ago(86_000) });
            let spec = json!({ "nodeName": node, "containers": [container] });
            let status = json!({ "startTime": ago(86_400), "conditions": [ready] });
            self.pods.insert(pod, json!({ "metadata": metadata, "spec": spec, "status": status }));
        }
        self
    }

    /// Adds a probed Service for a Deployment, and a probed Ingress for that.
    pub(super) fn expose(&mut self, name: &str, app: &str) -> &mut Self {
        let with = |suffix: &str, spec: Value| {
            let mut metadata = metadata(name, &format!("{name}.{suffix}"));
            metadata["annotations"] = json!({ "rollcall.dev/probe": "true" });
            json!({ "metadata": metadata, "spec": spec })
        };
        let ports = json!([{ "name": "http", "port": 80 }]);
        let spec = json!({ "clusterIP": "10.96.0.7", "selector": { "app": app }, "ports": ports });
        self.services.insert(name.into(), with("svc", spec));
        let backend = json!({ "service": { "name": name } });
        let spec = json!({ "defaultBackend": backend, "rules": [{ "host": "a.test" }] });
        self.ingresses.insert(name.into(), with("ing", spec));
        self
    }

    /// Gives the Namespace these labels, and these annotations, which lack their prefix.
    pub(super) fn set_namespace(
        &mut self,
        labels: &Value,
        annotations: &[(&str, &str)],
    ) -> &mut Self {
        let plain = json!({ "metadata": { "name": "shop", "labels": labels } });
        self.namespace = Some(object(plain, &annotated(annotations)));
        self
    }

    /// The targets that agents have been given.
    pub(super) fn work(&self) -> Vec<Arc<work::Target>> {
        self.written.values().flat_map(|it| work::Work::unpack(&it.text).unwrap().targets).collect()
    }

    pub(super) fn pod(&mut self, name: &str) -> &mut Value {
        self.pods.get_mut(name).unwrap()
    }

    pub(super) fn set_ready(&mut self, pod: &str, is_so: bool) -> &mut Self {
        let since = Timestamp::from_millis(self.now).to_string();
        let status = if is_so { "True" } else { "False" };
        self.pod(pod)["status"]["conditions"] =
            json!([{ "type": "Ready", "status": status, "lastTransitionTime": since }]);
        self
    }

    /// A check that has begun to fail now, with status 503 unless the patch says otherwise.
    pub(super) fn entry(&self, uid: &str, check: &str, patch: &Value) -> Value {
        let usual = json!({
            "uid": uid, "check": check, "since": self.now, "reason": "status", "code": 503, "has_passed": true,
        });
        object(usual, patch)
    }

    pub(super) fn claim(&mut self, node: &str, uid: &str, check: &str, patch: &Value) -> &mut Self {
        let entry = self.entry(uid, check, patch);
        self.entries.entry(node.into()).or_default().push(entry);
        self
    }

    /// Has the agent of a pod's node report a check of it.
    pub(super) fn fail(&mut self, pod: &str, check: &str, patch: &Value) -> &mut Self {
        let node = self.pods[pod]["spec"]["nodeName"].as_str().unwrap().to_owned();
        self.claim(&node, pod, check, patch)
    }

    /// Has all agents of a Service or an Ingress report it.
    pub(super) fn fail_target(&mut self, uid: &str) -> &mut Self {
        let check = if uid.split('.').next_back() == Some("svc") { "http" } else { "a.test" };
        for node in self.probers(uid) {
            self.claim(&node, uid, check, &json!({}));
        }
        self
    }

    pub(super) fn mend(&mut self, uid: &str) -> &mut Self {
        self.entries.values_mut().for_each(|all| all.retain(|it| it["uid"] != uid));
        self
    }

    pub(super) fn probers(&self, uid: &str) -> Vec<String> {
        self.probers[uid].clone()
    }

    /// The nodes whose work has a configured instance.
    pub(super) fn agents_of(&self, id: &str) -> [ArcStr; 2] {
        let slot = slot_of(&id.parse().unwrap());
        let has = |text: &str| work::Work::unpack(text).unwrap().reported_slots.contains(&slot);
        let nodes = self.written.iter().filter(|it| has(&it.1.text)).map(|it| it.0.clone());
        nodes.collect::<Vec<_>>().try_into().unwrap()
    }

    pub(super) fn reports_of(&self, service: &str) -> usize {
        self.reports.get(service).map_or(0, Vec::len)
    }

    fn objects(&self) -> Objects {
        fn each<K: DeserializeOwned, T>(
            all: impl IntoIterator<Item = Value>,
            summarise: impl Fn(&K) -> Option<T>,
        ) -> Vec<Arc<T>> {
            all.into_iter().filter_map(|it| summarise(&parsed(&it))).map(Arc::new).collect()
        }
        let config = &self.config;
        let ready = json!({ "conditions": [{ "type": "Ready", "status": "True" }] });
        let lost_node = |name: &str, at: Millis| {
            let since = Timestamp::from_millis(at).to_string();
            let silent =
                json!({ "type": "Ready", "status": "Unknown", "lastTransitionTime": since });
            json!({ "metadata": metadata(name, name), "status": { "conditions": [silent] } })
        };
        let nodes = NODES.map(|name| match self.silent_nodes.get(name) {
            Some(at) => lost_node(name, *at),
            None => json!({ "metadata": metadata(name, name), "status": ready }),
        });
        let lost = self.node_lost.map(|at| lost_node(&format!("lost{at}"), at));
        let agents = self.agents.iter().map(|(node, uid)| {
            let container = json!({ "name": "agent", "env": [{ "name": REPORT_LEASE }] });
            let spec = json!({ "nodeName": node, "containers": [container] });
            json!({ "metadata": metadata(node, uid), "spec": spec, "status": ready })
        });
        let leases = NODES.map(|node| {
            let renewed =
                self.entries.get(node).map(|it| json!({ "at": self.now, "critical": it }));
            let text = self.texts.get(node).cloned().or(renewed.map(|it| it.to_string()));
            let work = self.written.get(node).map(|it| (work::ANNOTATION, it.text.to_string()));
            let both = text.map(|it| (ANNOTATION, it)).into_iter().chain(work);
            let annotations: BTreeMap<_, _> = both.collect();
            json!({ "metadata": { "name": format!("node-{node}"), "annotations": annotations } })
        });
        let services = || self.services.values().cloned();
        let targets = each(services(), |it| Shared::of_service(it, &[], config))
            .into_iter()
            .chain(each(self.ingresses.values().cloned(), |it| Shared::of_ingress(it, config)));
        let sets =
            each(self.stateful_sets.values().cloned(), |it| Owner::of_stateful_set(it, config));
        let deployments =
            each(self.deployments.values().cloned(), |it| Owner::of_deployment(it, config));
        let namespaces = each(self.namespace.clone(), |it| Namespace::of(it, config));
        let mut objects = Objects {
            namespaces: Namespaces::new(namespaces, config),
            label_keys: config.label_keys.clone(),
            warnings: self.warnings.all(),
            pods: each(self.pods.values().cloned(), |it| Owned::of(it, config)),
            owners: [deployments, sets].concat(),
            nodes: each(nodes.into_iter().chain(lost), |it| summary::node(it, &[])),
            services: each(services(), |it| Service::of(it, config)),
            shared: targets.collect(),
            agents: each(agents, Agent::of),
            leases: each(leases, |it| NodeLease::of(it, "node-")),
            ..Objects::default()
        };
        objects.apply_namespaces(config);
        objects
    }

    pub(super) fn wait(&mut self, seconds: u32) -> &mut Self {
        for _ in 0..seconds {
            self.now += 1000;
            let context = Context {
                outage_ended: self.outage_ended,
                quotes: self.quotes,
                ..context(self.now)
            };
            let mut objects = self.objects();
            let plan = self.planner.plan(&mut objects, context);
            if !self.is_writer_stuck {
                self.written = plan;
            }
            for target in &objects.targets {
                let nodes = target.probers.iter().map(ToString::to_string);
                self.probers.insert(target.uid.to_string(), nodes.collect());
            }
            self.flaws.extend(self.inbox.deliver(&mut objects, context));
            self.reports = self.verdicts.judge(&objects, context);
            if self.warnings.follow(&self.reports) | self.fetch_events() {
                objects.warnings = self.warnings.all();
                self.reports = self.verdicts.judge(&objects, context);
            }
        }
        self
    }

    fn fetch_events(&mut self) -> bool {
        let requests = Cell::from_mut(&mut self.requests);
        let slow_answers = RefCell::new(Vec::new());
        let list = |key: Key, inquiry: Inquiry| {
            requests.set(requests.get() + 1);
            let name = inquiry.pod.unwrap_or(key.name).to_string();
            let own =
                self.events.iter().filter(|it| it.involved_object.name.as_ref() == Some(&name));
            let listed = if self.may_list_events {
                Ok(own.cloned().collect())
            } else {
                Err("forbidden".to_owned())
            };
            let (sender, answer) = oneshot::channel();
            slow_answers.borrow_mut().push((self.now + self.events_take, sender));
            answer.map(move |_| listed)
        };
        self.warnings.ask(list, self.now);
        self.slow_answers.extend(slow_answers.take());
        self.slow_answers.retain(|(due, _)| *due > self.now);
        // tokio would have it pause after some answers.
        tokio::task::unconstrained(self.warnings.receive(|| self.now)).now_or_never();
        self.warnings.take_change()
    }

    /// Has a new hub take over from the state.
    pub(super) fn fail_over(&mut self) -> &mut Self {
        let state = State::new(self.verdicts.open(), Arc::default(), [].into());
        (self.verdicts, self.inbox, self.warnings) = Default::default();
        self.planner = Planner::new(&Config::default());
        self.verdicts.adopt(State::unpack(&state.pack(1 << 20)).unwrap().verdicts);
        self
    }

    pub(super) fn report(&self, service: &str) -> &Report {
        &self.reports[service][0]
    }

    pub(super) fn cause(&self, service: &str) -> &str {
        &self.report(service).verdict.evidence.cause
    }

    /// The services that are down and follow no other, without the nodes.
    pub(super) fn pages(&self) -> Vec<&str> {
        let pages = |it: &&Report| {
            it.verdict.condition == Condition::Down && it.follows.is_empty() && it.node.is_none()
        };
        self.reports
            .values()
            .flatten()
            .filter(pages)
            .map(|it| it.subject.service.as_str())
            .collect()
    }

    /// After how many seconds, within so many, exactly these page. Nothing else may meanwhile.
    pub(super) fn until(&mut self, pages: &[&str], most: u32) -> Option<u32> {
        let before: Vec<_> = self.pages().into_iter().map(str::to_owned).collect();
        (1..=most).find(|_| {
            let now = self.wait(1).pages();
            assert!(now == pages || now == before, "{now:?}");
            now == pages
        })
    }

    /// Asserts that exactly these page for so many seconds.
    #[track_caller]
    pub(super) fn stays(&mut self, pages: &[&str], seconds: u32) -> &mut Self {
        for second in 1..=seconds {
            assert_eq!(self.wait(1).pages(), pages, "after {second} s");
        }
        self
    }
}
