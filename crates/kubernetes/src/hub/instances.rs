//! The workloads, nodes and probed targets as a source of instances.

use std::{
    net::{IpAddr, Ipv4Addr},
    sync::Arc,
};

use tokio::sync::watch;

use rollcall_judge::{Verdict, incident::dependencies};
use rollcall_monitor::{
    checks::{
        CheckSpec, Definition, Instance, Registration,
        discovered::{KIND, NAMESPACE, NODE, SOURCE, WORKLOAD, WORKLOAD_KIND},
    },
    hub::{self, Subject},
    services::NOTIFY_AFTER,
};
use rollcall_probe::{Endpoint, Host};
use rollcall_source::{
    Discovered,
    feed::{Reading, Source},
};

#[derive(Debug)]
pub struct Instances {
    subjects: watch::Receiver<Vec<Arc<Subject>>>,
    definition: Arc<Definition>,
}

impl Instances {
    pub(super) fn new(subjects: watch::Receiver<Vec<Arc<Subject>>>) -> Self {
        let name = "Available according to Kubernetes".into();
        let shown = [super::TICK; 2];
        // A verdict stands while the API server is away.
        let definition =
            Definition::of_ttl(hub::CHECK, name, Definition::ENDLESS, shown, Verdict::Unknown);
        Self { subjects, definition: Arc::new(definition) }
    }

    fn instance(&self, subject: &Subject) -> Discovered {
        let Subject { id, service, kind, namespace, name, depends_on, notify_after, tags, .. } =
            subject;
        let mut meta = vec![(SOURCE, hub::SOURCE), (KIND, kind)];
        if !namespace.is_empty() {
            meta.extend([(NAMESPACE, &**namespace), (WORKLOAD, name), (WORKLOAD_KIND, kind)]);
        } else if !subject.is_target {
            meta.push((NODE, name));
        }
        if let Some(delay) = notify_after.as_deref() {
            meta.push((NOTIFY_AFTER, delay));
        }
        if let Some(names) = depends_on.as_deref() {
            meta.push((dependencies::KEY, names));
        }
        let instance = Instance {
            id: id.clone(),
            service: service.clone(),
            endpoint: Endpoint::new(Host::Ip(IpAddr::V4(Ipv4Addr::UNSPECIFIED)), 0),
            tags: tags.iter().cloned().collect(),
            meta: Arc::new(
                meta.into_iter()
                    .map(|(key, value)| (key.into(), value.into()))
                    .chain(subject.profile.to_meta())
                    .collect(),
            ),
        };
        let check =
            CheckSpec { definition: Arc::clone(&self.definition), endpoint: None, consul_id: None };
        let registration = Registration { instance, checks: vec![check] };
        Discovered { registration, graces: Vec::new(), revision: 0 }
    }
}

impl Source for Instances {
    /// The watches hold them, and the API server is their copy.
    type Contents = ();

    async fn changed(&mut self) {
        if self.subjects.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    async fn read(&mut self, (): &mut ()) -> Reading {
        Reading { is_new: false, is_due: true, problem: None }
    }

    fn instances(&mut self, (): &()) -> Vec<Discovered> {
        let subjects = self.subjects.borrow_and_update().clone();
        subjects.iter().map(|subject| self.instance(subject)).collect()
    }
}
