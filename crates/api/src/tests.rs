//! The API over a registry whose probes the tests make up.

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    num::NonZeroU32,
    sync::Arc,
    time::Duration,
};

use axum::{Router, body::Body};
use futures_util::FutureExt as _;
use http::{Method, Request, StatusCode};
use http_body_util::BodyExt as _;
use serde_json::Value;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt as _;

use rollcall_agent::{Agent, passive::Engine};
use rollcall_judge::{
    Machine, Maintenance, Streak, Thresholds, Verdict, policy, self_health::SelfHealth,
};
use rollcall_model::{
    Answer, Observation, Outcome, Pace, Phase, Phases, Reason, Schedule, Serving, clock::Timestamp,
};
use rollcall_monitor::{
    Monitor,
    checks::{
        Check, CheckSpec, CheckTable, Command, CommandSenders, Definition, Instance, Registration,
        checkpoint::Checkpoint,
    },
    incidents::Incidents,
    services::Local,
};
use rollcall_probe::{self as probe, Probe};
use rollcall_runtime::{log::Streams, tasks::Tasks};
use rollcall_store::{Store, WriteError, row::Note};

use self::backend::Member;
use super::{compat::view::View, *};

mod accepted;
mod access;
mod acknowledgement;
mod agent;
mod backend;
mod catalog;
mod cluster;
mod consul;
mod events;
mod explain;
mod filter;
mod fired;
mod grpc;
mod idempotency;
mod incidents;
mod index;
mod kv;
mod limits;
mod maintenance;
mod metrics;
mod mistyped;
mod page;
mod probing;
mod public;
mod record;
mod register;
mod routes;
mod serve;
mod session;
mod status_outages;
mod status_page;
mod strange;
mod txn;
mod web;

/// A view whose other ends the test holds.
struct Rig {
    view: DaemonView,
    monitor: Monitor,
    orders: mpsc::Receiver<Vec<Command>>,
    readiness: watch::Sender<Readiness>,
    reloads: ReloadRequests,
    keeper: Option<rollcall_store::expiry::Expirer>,
    limits: Limits,
    stop: CancellationToken,
    _tasks: Tasks,
    /// Present if the catalog is in etcd.
    shared: Option<Member>,
}

/// An answer with its body read.
struct Answered {
    status: StatusCode,
    headers: http::HeaderMap,
    body: String,
}

impl Rig {
    /// `service instance check url` each.
    async fn new(instances: &[&str]) -> Self {
        Self::bare().started(instances).await
    }

    async fn started(mut self, instances: &[&str]) -> Self {
        self.view.agent.start(Ipv4Addr::LOCALHOST.into()).await.unwrap();
        self.view.agent.resume().await;
        self.join();
        self.register(instances).await;
        self
    }

    /// Over a store without anything, not even our own node.
    fn bare() -> Self {
        Self::on(Member::if_asked())
    }

    /// The same with its catalog in etcd, or in its own store.
    fn on(shared: Option<Member>) -> Self {
        let (sender, orders) = mpsc::channel(1000);
        let (pushed, told) = mpsc::channel(1000);
        let (reload, reloads) = reload_channel();
        let registry = Arc::new(CheckTable::new(
            Checkpoint::default(),
            CommandSenders { probed: sender, pushed },
        ));
        let (readiness, ready) = watch::channel(Readiness::Ready);
        let store = Arc::new(Store::in_memory());
        let put = store.write(|tx| Ok::<_, WriteError>(tx.put(node_id())));
        put.now_or_never().unwrap().unwrap();
        let metrics = rollcall_runtime::metrics::Daemon::new();
        let events = rollcall_monitor::events::Log::new(100);
        let (agent, heard) = Agent::new(
            "node-1".into(),
            Arc::clone(&store),
            Arc::clone(&registry),
            (metrics.clone(), events.clone()),
        );
        // What is published is what is observed, and nothing is told beside that.
        let off = policy::guard::Config { enabled: false, ..Default::default() };
        let never = policy::damping::Config { suppress: u32::MAX, ..Default::default() };
        agent.configure_holds(off, never);
        let agent = Arc::new(agent);
        let catalog = shared.as_ref().map_or(&store, |shared| &shared.replica.store);
        let (leases, keeper) = rollcall_store::expiry::leases(Arc::clone(catalog), metrics.clone());
        let view = View {
            agent: Arc::clone(&agent),
            store,
            leases,
            node_name: "node-1".into(),
            node_address: IpAddr::V4(Ipv4Addr::LOCALHOST),
            registry: Arc::clone(&registry),
            events,
            log: Streams::default(),
            metrics,
            doubt: SelfHealth::default(),
            asking: OnDemand::new(|_, _| Box::pin(std::future::pending())),
            metrics_config: rollcall_runtime::metrics::Config::default(),
            readiness: ready,
            leave: CancellationToken::new(),
            reload,
            access: auth::Access::default(),
            tracer: None,
            started: Timestamp::from_seconds(1_795_183_200),
        };
        let view = DaemonView::from(view);
        let monitor = Monitor::new(registry, view.events.clone(), view.metrics.clone());
        let mut tasks = Tasks::default();
        let stop = CancellationToken::new();
        let engine = Engine::new(Arc::clone(&view.agent), monitor.clone());
        tasks.spawn("heartbeats", engine.run(told, heard, stop.clone()));
        Self {
            monitor,
            _tasks: tasks,
            shared,
            view,
            orders,
            readiness,
            reloads,
            keeper: Some(keeper),
            limits: Limits::default(),
            stop,
        }
    }

    async fn register(&self, instances: &[&str]) {
        let registrations = instances.iter().map(|text| registration(text)).collect();
        self.view.agent.configure(registrations).await;
        self.settle();
    }

    fn router(&self) -> Router {
        self.settle();
        self.holding_time(router::router(self.view.clone(), &self.limits, self.stop.clone()))
    }

    async fn ask(&self, method: Method, uri: &str) -> Answered {
        let request = Request::builder().method(method).uri(uri);
        answered(self.router(), request.body(Body::empty()).unwrap()).await
    }

    async fn get(&self, uri: &str) -> Answered {
        self.ask(Method::GET, uri).await
    }

    async fn put(&self, uri: &str, body: impl AsRef<[u8]>) -> Answered {
        let request = Request::put(uri).body(Body::from(body.as_ref().to_owned()));
        answered(self.router(), request.unwrap()).await
    }

    /// Registers with the catalog what must be taken.
    async fn catalog(&self, body: Value) {
        let answer = self.put("/v1/catalog/register", &body.to_string()).await;
        assert_eq!((answer.status.as_u16(), &*answer.body), (200, "true"));
    }

    /// The index of the last change.
    fn index(&self) -> u64 {
        self.settle();
        self.view.catalog().read().index()
    }

    fn check(&self, instance: &str) -> Arc<Check> {
        Arc::clone(&self.view.check_table.instance(instance).unwrap().checks[0])
    }

    /// Lets a probe of the first check of an instance end like this, and publishes the result.
    fn observe(&self, instance: &str, outcome: Outcome, answer: Answer) {
        self.probed(instance, outcome, answer);
        self.publish();
    }

    /// Lets a probe of the first check of an instance end like this.
    fn probed(&self, instance: &str, outcome: Outcome, answer: Answer) {
        let check = self.check(instance);
        let stats = check.slot.read();
        let mut machine = Machine::restore(stats.verdict, stats.streak, Maintenance::Off);
        self.monitor.observe(&check, &mut machine, observation(outcome, answer));
    }

    fn publish(&self) {
        let dirty = self.view.check_table.dirty();
        self.view.agent.publish_now(dirty.take_changed()).now_or_never().unwrap().unwrap();
        dirty.done();
        self.settle();
    }

    /// Derives the verdicts, the incidents and the status page from the statuses as they are.
    fn sample(&self) {
        self.sample_into(&self.view.incidents);
    }

    fn sample_without_incidents(&self) {
        self.sample_into(&Incidents::default());
    }

    fn sample_into(&self, incidents: &Incidents) {
        let DaemonView { services, check_table, metrics, .. } = &self.view;
        services.sample(&Local::new(Arc::clone(check_table)), incidents, false, &metrics.incidents);
        services.record(incidents, rollcall_model::clock::now());
    }

    fn pass(&self, instance: &str) {
        self.observe(instance, Outcome::Success, Answer::Http(200));
    }

    fn fail(&self, instance: &str) {
        self.observe(instance, Outcome::Failure(Reason::ConnectionRefused), Answer::None);
    }

    /// Does what the scheduler does with the operators' words.
    fn obey(&mut self) {
        while let Ok(orders) = self.orders.try_recv() {
            for order in orders {
                if let Command::Maintain { key, maintenance, reason } = order {
                    let check = self.check(key.instance.as_str());
                    let stats = check.slot.read();
                    let before = if stats.status == rollcall_model::Status::Maintenance {
                        Maintenance::On
                    } else {
                        Maintenance::Off
                    };
                    let mut machine = Machine::restore(stats.verdict, stats.streak, before);
                    self.monitor.maintain(&check, &mut machine, maintenance, reason);
                }
            }
        }
    }
}

impl Answered {
    #[track_caller]
    fn json(&self) -> Value {
        assert_eq!(self.status, StatusCode::OK, "{}", self.body);
        serde_json::from_str(&self.body).unwrap()
    }

    fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }
}

/// The note by which our node has the same id in every test.
fn node_id() -> Note {
    let text = "e696ecc2-2078-89c3-9b08-af0eece84688".into();
    Note { name: "node-id".into(), text, ..Note::default() }
}

async fn answered(router: Router, request: Request<Body>) -> Answered {
    let response = router.oneshot(request).await.unwrap();
    let (head, body) = response.into_parts();
    let body = body.collect().await.unwrap().to_bytes();
    let body = String::from_utf8(body.to_vec()).unwrap();
    Answered { status: head.status, headers: head.headers, body }
}

fn registration(text: &str) -> Registration {
    let words: Vec<_> = text.split(' ').collect();
    let [service, id, check, url] = words[..] else { panic!("{text}") };
    let (spec, endpoint) = probe::parse_short(url).unwrap();
    let one = NonZeroU32::MIN;
    let definition = Definition {
        id: check.parse().unwrap(),
        name: None,
        notes: Some("a note".into()),
        probe: Arc::new(Probe::new(&spec).unwrap()),
        schedule: Schedule {
            interval: Duration::from_secs(90),
            timeout: Duration::from_millis(500),
            jitter: 0.0,
            initial_delay: Duration::ZERO,
            pace: Pace::default(),
        },
        thresholds: Thresholds::new(one, one, one).unwrap(),
        initial: Verdict::Unknown,
        slo_objective: 0.99,
    };
    Registration {
        instance: Instance {
            id: id.parse().unwrap(),
            service: service.parse().unwrap(),
            endpoint,
            tags: ["Blue".into()].into(),
            meta: Arc::new([("team".into(), "shop".into())].into()),
        },
        checks: vec![CheckSpec { definition: definition.into(), endpoint: None, consul_id: None }],
    }
}

fn observation(outcome: Outcome, answer: Answer) -> Observation {
    let mut phases = Phases::default();
    phases.add(Phase::Connect, Duration::from_millis(2));
    let started = Timestamp::from_seconds(1_795_183_201);
    Observation {
        phases,
        answer,
        peer: Some(SocketAddr::from(([10, 0, 0, 1], 80))),
        detail: outcome.reason().map(|reason| format!("GET it: {reason}").into()),
        ..Observation::new(started, Duration::from_millis(12), outcome)
    }
}
