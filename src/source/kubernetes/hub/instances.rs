//! The workloads and nodes as a source of instances.

use std::{
    net::{IpAddr, Ipv4Addr},
    num::NonZeroU32,
    sync::Arc,
    time::Duration,
};

use tokio::sync::watch;

use crate::{
    judge::{Thresholds, Verdict, incident::dependencies},
    model::{Pace, Schedule},
    monitor::{
        checks::{
            CheckSpec, Definition, Instance, Registration,
            discovered::{KIND, NAMESPACE, NODE, SOURCE, WORKLOAD, WORKLOAD_KIND},
        },
        hub::{self, Subject},
    },
    probe::{Endpoint, Host, Probe, ProbeSpec},
    source::{
        Discovered,
        feed::{Reading, Source},
    },
};

/// The time to live of their checks. A verdict stands while the API server is away.
const ENDLESS: Duration = Duration::from_secs(100 * 365 * 86_400);

#[derive(Debug)]
pub(crate) struct Instances {
    subjects: watch::Receiver<Vec<Arc<Subject>>>,
    definition: Arc<Definition>,
}

impl Instances {
    pub(super) fn new(subjects: watch::Receiver<Vec<Arc<Subject>>>) -> Self {
        let (one, every) = (NonZeroU32::MIN, super::TICK);
        let definition = Definition {
            id: hub::CHECK.parse().expect("a valid id"),
            name: Some("Available according to Kubernetes".into()),
            notes: None,
            probe: Arc::new(
                Probe::new(&ProbeSpec::Ttl(ENDLESS)).expect("it has nothing to prepare"),
            ),
            schedule: Schedule {
                interval: every,
                timeout: every,
                jitter: 0.0,
                initial_delay: Duration::ZERO,
                pace: Pace::STEADY,
            },
            thresholds: Thresholds::new(one, one, one).expect("they are in order"),
            initial: Verdict::Unknown,
            slo_objective: Definition::DEFAULT_OBJECTIVE,
        };
        Self { subjects, definition: Arc::new(definition) }
    }

    fn instance(&self, subject: &Subject) -> Discovered {
        let Subject { id, service, kind, namespace, name, depends_on } = subject;
        let mut meta = vec![(SOURCE, hub::SOURCE), (KIND, kind)];
        if namespace.is_empty() {
            meta.push((NODE, name));
        } else {
            meta.extend([(NAMESPACE, &**namespace), (WORKLOAD, name), (WORKLOAD_KIND, kind)]);
        }
        meta.extend(depends_on.as_deref().map(|names| (dependencies::KEY, names)));
        let instance = Instance {
            id: id.clone(),
            service: service.clone(),
            endpoint: Endpoint::new(Host::Ip(IpAddr::V4(Ipv4Addr::UNSPECIFIED)), 0),
            tags: Arc::default(),
            meta: Arc::new(
                meta.into_iter().map(|(key, value)| (key.into(), value.into())).collect(),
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
        subjects.iter().map(|it| self.instance(it)).collect()
    }
}
