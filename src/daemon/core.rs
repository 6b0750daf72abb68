//! The state shared by the daemon's parts, and the start of the parts that use it.

use std::{
    path::Path,
    sync::{Arc, OnceLock},
};

use tokio::sync::{mpsc, watch};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use rollcall_agent::{
    Admission, Agent, LocalNode, Setup,
    jobs::Jobs,
    passive::{Engine, Heartbeat},
    upkeep::{Reaper, Sweeper, TagExpiry, maintenance::Planner},
};
use rollcall_api::{DaemonView, Listeners, OnDemand, Readiness, ReloadHandle, auth::Access};
use rollcall_cluster::{Cluster, Connection, shared::SharedChecks};
use rollcall_judge::self_health::SelfHealth;
use rollcall_model::clock;
use rollcall_monitor::{
    Monitor,
    checks::{CheckTable, Command, CommandSenders},
    events,
    incidents::Incidents,
    notices,
    services::Services,
};
use rollcall_outbound::{Outbound, datacenters::Datacenters, http::Destination};
use rollcall_probe::{Network, Prober as _, blackbox::Exporter, egress::Policy};
use rollcall_runtime::{
    log::Streams,
    metrics,
    tasks::{Tasks, step_ahead},
};
use rollcall_scheduler::{
    Pulse, Scheduler,
    canary::{Canary, Lookout},
};
use rollcall_store::{
    Store, Writer,
    etcd::Follower,
    expiry::{self, Renewer},
};

use super::{
    COMMAND_DEPTH, Fault, receivers::Switch, reload::Reloaded, sources, state, stops::Stops,
};
use crate::daemon::config::Settings;

/// The receiving ends of the check table's channels.
#[derive(Debug)]
pub(super) struct Receivers {
    pub(super) probed: mpsc::Receiver<Vec<Command>>,
    pub(super) pushed: mpsc::Receiver<Vec<Command>>,
    pub(super) heartbeats: mpsc::Receiver<Heartbeat>,
    pub(super) sessions: expiry::Expirer,
}

/// The shared state.
#[derive(Debug)]
pub(super) struct Core {
    pub(super) store: Arc<Store>,
    /// What clients read: the mirror of etcd in a cluster, otherwise `store`.
    pub(super) catalog: Arc<Store>,
    /// Until the daemon has joined its cluster.
    pub(super) connection: Option<(Connection, Follower)>,
    /// From then on.
    pub(super) cluster: Option<Cluster>,
    pub(super) shared: Option<Arc<SharedChecks>>,
    /// Present if the daemon is a Kubernetes hub.
    pub(super) hub: Option<rollcall_monitor::hub::Handle>,
    pub(super) agent: Arc<Agent>,
    tag_expiry: Arc<TagExpiry>,
    pub(super) maintenance: Arc<Planner>,
    jobs: Arc<Jobs>,
    pub(super) datacenters: Arc<Datacenters>,
    pub(super) leases: Renewer,
    pub(super) check_table: Arc<CheckTable>,
    pub(super) events: events::Log,
    pub(super) incidents: Incidents,
    pub(super) receivers: Switch,
    /// Where the receivers are.
    pub(super) destinations: watch::Sender<Vec<Destination>>,
    /// Is set once the scheduler runs.
    pub(super) pulse: Arc<OnceLock<Pulse>>,
    pub(super) notices: watch::Sender<notices::Latest>,
    pub(super) services: Arc<Services>,
    pub(super) metrics: metrics::Daemon,
    pub(super) outbound: Outbound,
    pub(super) self_health: SelfHealth,
    pub(super) readiness: watch::Sender<Readiness>,
    /// Has a token for each source whose instances are in the registry, but cannot be probed until
    /// it has been read.
    pub(super) unread_sources: TaskTracker,
    /// Cancelled by the API to stop the daemon.
    pub(super) leave: CancellationToken,
    pub(super) access: Access,
    attempts: rollcall_monitor::state::Kept,
    native_histograms: bool,
    pub(super) tracer: Option<rollcall_outbound::traces::Tracer>,
    pub(super) network: Network,
}

impl Core {
    pub(super) async fn new(
        config: &Settings,
        store: Arc<Store>,
    ) -> Result<(Self, Receivers), Fault> {
        let remembered = state::needed_at_once(&store, &config.data_dir).await?;
        let (probed, commands) = mpsc::channel(COMMAND_DEPTH);
        let (pushed, passive) = mpsc::channel(COMMAND_DEPTH);
        let check_table = Arc::new(CheckTable::new(remembered, CommandSenders { probed, pushed }));
        let hub = config
            .kubernetes
            .is_hub()
            .then(|| rollcall_monitor::hub::Handle::new(Arc::clone(&check_table)));
        let (metrics, events) = (metrics::Daemon::new(), events::Log::new(config.event_history));
        let outbound = Outbound::new(&config.outbound, &metrics).map_err(Fault::of("outbound"))?;
        let node = config.node_name.as_str().into();
        let local = LocalNode { node, store, check_table, metrics, events };
        let connection = config.cluster.clone().map(|it| Connection::open(it, &outbound.proxies));
        let connection = connection.transpose().map_err(Fault::of("cluster"))?;
        let mut setup = agent_setup(config);
        let shared =
            connection.as_ref().map(|(to, _)| Arc::new(SharedChecks::new(to, &local, &setup)));
        setup.delegate = shared.clone().map(|shared| shared as _);
        let self_health = setup.self_health.clone();
        let (agent, heartbeats) = Agent::of(local.clone(), setup);
        agent.publisher.configure_holds(&config.guard, &config.damping);
        agent.publisher.holds.set_local_clients(config.listen.http.ip().is_loopback());
        let LocalNode { store, check_table, metrics, events, .. } = local;
        let datacenters = Datacenters::new(&config.datacenter, &config.datacenters, &outbound);
        let catalog = Arc::clone(connection.as_ref().map_or(&store, |(to, _)| &to.catalog));
        let (leases, sessions) = expiry::leases(Arc::clone(&catalog), metrics.clone());
        let (windows, has_pods) = (config.maintenance_windows.clone(), config.kubernetes.enabled);
        let maintenance = Arc::new(Planner::new(&agent, windows, has_pods));
        let agent = Arc::new(agent);
        let core = Self {
            hub,
            services: Arc::default(),
            pulse: Arc::default(),
            notices: watch::Sender::default(),
            receivers: Switch::new(!config.kubernetes.is_hub()),
            destinations: watch::Sender::default(),
            incidents: Incidents::new(
                maintenance.mutes.clone(),
                has_pods && !config.kubernetes.is_hub(),
            ),
            maintenance,
            tag_expiry: Arc::new(TagExpiry::new(&agent, config.tag_expiry.clone())),
            jobs: Arc::new(Jobs::new(&agent, &config.heartbeats)),
            agent,
            datacenters: Arc::new(datacenters.map_err(Fault::of("datacenters"))?),

            cluster: None,
            unread_sources: TaskTracker::new(),
            shared,
            store,
            catalog,
            connection,
            leases,
            check_table,
            events,
            outbound,
            metrics,
            self_health,
            readiness: watch::Sender::new(Readiness::Recalling),
            leave: CancellationToken::new(),
            access: Access::new(config.auth.as_ref(), &config.browser_hosts()),
            attempts: config.explain_attempts,
            tracer: None,
            native_histograms: config.metrics.native_histograms,
            network: network(config),
        };
        Ok((core, Receivers { probed: commands, pushed: passive, heartbeats, sessions }))
    }

    pub(super) fn monitor(&self) -> Monitor {
        Monitor::new(Arc::clone(&self.check_table), self.events.clone(), self.metrics.clone())
            .keeping(self.attempts)
            .with_native_histograms(self.native_histograms)
            .with_tracer(self.tracer.clone())
    }

    pub(super) fn start_scheduler(
        &self,
        config: &Settings,
        commands: mpsc::Receiver<Vec<Command>>,
        stops: &Stops,
        tasks: &mut Tasks,
    ) -> Result<Pulse, Fault> {
        let (monitor, metrics) = (self.monitor(), self.metrics.clone());
        let doubt = self.self_health.clone();
        Scheduler { prober: self.network.clone(), monitor, metrics, doubt }
            .start_on_network(
                &config.scheduler,
                commands,
                (stops.probing.clone(), &stops.cut),
                tasks,
            )
            .map(|pulse| self.pulse.get_or_init(|| pulse).clone())
            .map_err(Fault::Thread)
    }

    /// Starts the daemon's self-monitoring on its own thread.
    pub(super) fn start_canary(
        &self,
        config: &Settings,
        stop: CancellationToken,
        tasks: &mut Tasks,
    ) -> Result<(), Fault> {
        let canary = Canary {
            own: Network::new(Policy::unrestricted()),
            prober: Network::new(Policy::new(&config.egress)),
            doubt: self.self_health.clone(),
            metrics: self.metrics.clone(),
        };
        let config = config.self_health.clone();
        let (destinations, outbound) = (self.destinations.subscribe(), self.outbound.clone());
        let lookout = Lookout {
            networks: rollcall_monitor::uplink::attached_networks,
            own: canary.own.clone(),
            prober: self.network.clone(),
            receivers: move || -> Vec<_> {
                destinations.borrow().iter().map(|it| it.known_addresses(&outbound)).collect()
            },
            anchors: config.anchors.clone(),
            check_table: Arc::clone(&self.check_table),
            self_health: self.self_health.clone(),
        };
        let watching = move || async move {
            tokio::select! {
                () = Box::pin(canary.run(config, stop)) => {}
                () = lookout.run() => {}
            }
        };
        tasks.spawn_thread("vantage", watching).map_err(Fault::Thread)
    }

    /// Starts the agent: the registry can be read.
    pub(super) async fn start_agent(
        &self,
        config: &Settings,
        (pushed, heartbeats): (mpsc::Receiver<Vec<Command>>, mpsc::Receiver<Heartbeat>),
        store_writer: &mut Writer,
        (stops, tasks): (&Stops, &mut Tasks),
    ) -> Result<(), Fault> {
        let end = || stops.listening.clone();
        let agent = &self.agent;
        tasks.spawn_until(&end(), "store", store_writer.ended());
        self.agent.recall(&self.events);
        let (kept, capacity) = (self.events.last(), config.event_history);
        tasks.spawn("history", Arc::clone(&agent.history).run(kept, capacity, end()));
        let (engine, stop) = (Engine::new(Arc::clone(agent), self.monitor()), end());
        let beating = move || {
            // Heartbeats are due to the millisecond, whatever the requests cost.
            step_ahead();
            engine.run(pushed, heartbeats, stop)
        };
        tasks.spawn_thread("heartbeats", beating).map_err(Fault::Thread)?;
        tasks.spawn("publisher", Arc::clone(&agent.publisher).run(end()));
        self.agent.start(config.node_address()).await.map_err(Fault::Store)
    }

    /// Probes again what was registered before, from its state in the data directory, then starts
    /// what depends on that.
    pub(super) async fn resume(
        &self,
        data_dir: &Path,
        (stops, tasks): (&Stops, &mut Tasks),
    ) -> Result<(), Fault> {
        let (agent, end) = (&self.agent, &stops.listening);
        self.check_table.continue_from(state::load(data_dir).await?);
        self.readiness.send_replace(Readiness::Resuming);
        agent.reconciler.resume().await;
        let sweeper = Sweeper { node: agent.node().clone(), catalog: Arc::clone(&self.catalog) };
        tasks.spawn("uptime", Arc::clone(&agent.ttl_clock).run(end.clone()));
        tasks.spawn_until(end, "sweeper", sweeper.run());
        tasks.spawn("reaper", Reaper::new(agent, Arc::clone(&self.catalog)).run(end.clone()));
        tasks.spawn_until(end, "tags", Arc::clone(&self.tag_expiry).run());
        tasks.spawn_until(end, "maintenance", Arc::clone(&self.maintenance).run_when_configured());
        tasks.spawn_until(end, "jobs", Arc::clone(&self.jobs).run());
        tasks.spawn_until(end, "stale", Arc::clone(&agent.stale).run());
        self.readiness.send_replace(Readiness::Starting);
        Ok(())
    }

    /// Lets the API probe a target, with the same egress policy and limits as regular probes.
    fn on_demand(&self) -> OnDemand {
        let network = self.network.clone();
        OnDemand::new(move |target, timeout| {
            let network = network.clone();
            Box::pin(async move { network.probe(&target, timeout).await })
        })
    }

    /// The parts that a reload changes.
    pub(super) fn reloaded(&self) -> Reloaded {
        Reloaded {
            unread_sources: self.unread_sources.clone(),
            hub: self.hub.clone(),
            agent: Arc::clone(&self.agent),
            tag_expiry: Arc::clone(&self.tag_expiry),
            maintenance: Arc::clone(&self.maintenance),
            jobs: Arc::clone(&self.jobs),
        }
    }

    pub(super) fn view(
        &self,
        config: &Settings,
        log: Streams,
        reload: ReloadHandle,
        listeners: Option<Listeners>,
    ) -> DaemonView {
        DaemonView {
            listeners,
            datacenters: Arc::clone(&self.datacenters),
            cluster: self.cluster.clone(),
            shared: self.shared.clone(),
            hub: self.hub.clone(),
            tag_expiry: Arc::clone(&self.tag_expiry),
            maintenance: Arc::clone(&self.maintenance),
            jobs: Arc::clone(&self.jobs),
            node_name: config.node_name.as_str().into(),
            node_address: config.node_address(),
            agent: Arc::clone(&self.agent),
            store: Arc::clone(&self.store),
            leases: self.leases.clone(),
            check_table: Arc::clone(&self.check_table),
            events: self.events.clone(),
            incidents: self.incidents.clone(),
            services: Arc::clone(&self.services),
            log,
            metrics: self.metrics.clone(),
            self_health: self.self_health.clone(),
            on_demand: self.on_demand().with_exporters(
                Exporter::new(config.api_egress()),
                Exporter::new(config.metrics_egress()),
            ),
            metrics_config: config.metrics.clone(),
            readiness: self.readiness.subscribe(),
            leave: self.leave.clone(),
            reload,
            access: self.access.clone(),
            tracer: self.tracer.clone(),
            started: clock::now(),
        }
    }
}

fn network(config: &Settings) -> Network {
    Network::testing_resolvers(Policy::new(&config.egress), config.resolver_test_zone.clone())
        .with_api_egress(config.api_egress())
        .with_kubernetes_egress(&config.egress)
        .reusing_sockets(config.scheduler.reuse_sockets)
}

fn agent_setup(config: &Settings) -> Setup {
    let (programs, tls) = (config.checks.exec.allows_api(), config.consul_check_tls.clone());
    Setup {
        admission: Arc::new(Admission::new(programs, tls, config.api_egress())),
        self_health: SelfHealth::new(config.self_health.abstain_at),
        sources: sources::ids(config),
        stale_after: Some(config.scheduler.stale_after),
        delegate: None,
    }
}
