//! The state shared by the daemon's parts, and the start of the parts that use it.

use std::{path::Path, sync::Arc};

use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use super::{COMMAND_DEPTH, Fault, cluster, state, stops::Stops};
use crate::{
    agent::{
        Agent,
        passive::{Engine, Heartbeat},
    },
    api::{OnDemand, Readiness, ReloadHandle, View, auth::Access},
    daemon::config::Config,
    judge::self_health::SelfHealth,
    model::clock,
    monitor::{
        Monitor,
        checks::{CheckTable, Command, CommandSenders},
        events,
    },
    outbound::datacenters::Datacenters,
    probe::{Network, Prober as _, blackbox::Exporter, egress::Policy},
    runtime::{
        log::Streams,
        metrics,
        tasks::{Tasks, step_ahead},
    },
    scheduler::{Pulse, Scheduler, canary::Canary},
    store::{
        Store, Writer,
        expiry::{self, Renewer},
    },
};

/// The receiving ends of the check table's channels.
#[derive(Debug)]
pub(super) struct Receivers {
    pub(super) probed: mpsc::Receiver<Vec<Command>>,
    pub(super) pushed: mpsc::Receiver<Vec<Command>>,
    pub(super) heard: mpsc::Receiver<Heartbeat>,
    pub(super) sessions: expiry::Expirer,
}

/// The shared state.
#[derive(Debug)]
pub(super) struct Core {
    pub(super) store: Arc<Store>,
    /// What clients read: the mirror of etcd in a cluster, otherwise `store`.
    pub(super) catalog: Arc<Store>,
    /// Until the daemon has joined its cluster.
    pub(super) connection: Option<cluster::Connection>,
    pub(super) agent: Arc<Agent>,
    pub(super) leases: Renewer,
    pub(super) check_table: Arc<CheckTable>,
    pub(super) events: events::Log,
    pub(super) metrics: metrics::Daemon,
    pub(super) outbound: metrics::outbound::Outbound,
    pub(super) doubt: SelfHealth,
    pub(super) readiness: watch::Sender<Readiness>,
    /// Cancelled by the API to stop the daemon.
    pub(super) leave: CancellationToken,
    pub(super) access: Access,
    attempts: crate::monitor::state::Kept,
    native_histograms: bool,
    pub(super) tracer: Option<crate::outbound::traces::Tracer>,
    pub(super) network: Network,
}

impl Core {
    pub(super) async fn new(
        config: &Config,
        store: Arc<Store>,
    ) -> Result<(Self, Receivers), Fault> {
        let remembered = state::needed_at_once(&store, &config.data_dir).await?;
        let (probed, commands) = mpsc::channel(COMMAND_DEPTH);
        let (pushed, told) = mpsc::channel(COMMAND_DEPTH);
        let check_table = Arc::new(CheckTable::new(remembered, CommandSenders { probed, pushed }));
        let node = config.node_name.as_str().into();
        let metrics = metrics::Daemon::new();
        let events = events::Log::new(config.event_history);
        let doubt = SelfHealth::new(config.self_health.abstain_at);
        let (agent, heard) = Agent::new(
            node,
            Arc::clone(&store),
            Arc::clone(&check_table),
            (metrics.clone(), events.clone()),
        );
        let agent = agent.trusting(doubt.clone()).with_check_tls(config.consul_check_tls.clone());
        let outbound = metrics::outbound::Outbound::register(&metrics);
        let known = Datacenters::new(&config.datacenter, &config.datacenters, &outbound);
        let agent =
            agent.within(known.map_err(|said| Fault::Failed { name: "datacenters", said })?);
        agent.configure_holds(config.guard.clone(), config.damping.clone());
        agent.configure_tag_expiry(&config.tag_expiry);
        agent.set_local_clients(config.listen.http.ip().is_loopback());
        let (catalog, connection) = cluster::catalog(config, &store)?;
        let (leases, sessions) = expiry::leases(Arc::clone(&catalog), metrics.clone());
        let network = Network::new(Policy::new(&config.egress))
            .with_api_egress(config.api_egress())
            .with_kubernetes_egress(&config.egress)
            .reusing_sockets(config.scheduler.reuse_sockets);
        let core = Self {
            agent: Arc::new(agent),
            store,
            catalog,
            connection,
            leases,
            check_table,
            events,
            outbound,
            metrics,
            doubt,
            readiness: watch::Sender::new(Readiness::Recalling),
            leave: CancellationToken::new(),
            access: Access::new(config.auth.as_ref(), &config.allowed_hosts),
            attempts: config.explain_attempts,
            tracer: None,
            native_histograms: config.metrics.native_histograms,
            network,
        };
        Ok((core, Receivers { probed: commands, pushed: told, heard, sessions }))
    }

    pub(super) fn monitor(&self) -> Monitor {
        Monitor::new(Arc::clone(&self.check_table), self.events.clone(), self.metrics.clone())
            .keeping(self.attempts)
            .with_native_histograms(self.native_histograms)
            .with_tracer(self.tracer.clone())
    }

    pub(super) fn start_scheduler(
        &self,
        config: &Config,
        commands: mpsc::Receiver<Vec<Command>>,
        stops: &Stops,
        tasks: &mut Tasks,
    ) -> Result<Pulse, Fault> {
        let (monitor, metrics) = (self.monitor(), self.metrics.clone());
        let doubt = self.doubt.clone();
        Scheduler { prober: self.network.clone(), monitor, metrics, doubt }
            .start(&config.scheduler, commands, (stops.probing.clone(), &stops.cut), tasks)
            .map_err(Fault::Thread)
    }

    /// Starts the daemon's self-monitoring on its own thread.
    pub(super) fn start_canary(
        &self,
        config: &Config,
        stop: CancellationToken,
        tasks: &mut Tasks,
    ) -> Result<(), Fault> {
        let canary = Canary {
            own: Network::new(Policy::unrestricted()),
            prober: Network::new(Policy::new(&config.egress)),
            doubt: self.doubt.clone(),
            metrics: self.metrics.clone(),
        };
        let config = config.self_health.clone();
        tasks.spawn_thread("vantage", move || canary.run(config, stop)).map_err(Fault::Thread)
    }

    /// Starts the agent: the registry can be read.
    pub(super) async fn start_agent(
        &self,
        config: &Config,
        (pushed, heard): (mpsc::Receiver<Vec<Command>>, mpsc::Receiver<Heartbeat>),
        store_writer: &mut Writer,
        (stops, tasks): (&Stops, &mut Tasks),
    ) -> Result<(), Fault> {
        let end = || stops.listening.clone();
        let agent = || Arc::clone(&self.agent);
        let (ended, stop) = (store_writer.ended(), end());
        tasks.spawn("store", async move {
            tokio::select! {
                () = ended => {}
                () = stop.cancelled() => {}
            }
        });
        self.agent.recall(&self.events);
        let (kept, capacity) = (self.events.last(), config.event_history);
        tasks.spawn("history", agent().keep_history(kept, capacity, end()));
        let (engine, stop) = (Engine::new(agent(), self.monitor()), end());
        let beating = move || {
            // Heartbeats are due to the millisecond, whatever the requests cost.
            step_ahead();
            engine.run(pushed, heard, stop)
        };
        tasks.spawn_thread("heartbeats", beating).map_err(Fault::Thread)?;
        tasks.spawn("publisher", agent().publish(end()));
        self.agent.limit_egress(config.api_egress());
        self.agent.allow_programs(config.checks.exec.allows_api());
        self.agent.stale_after(config.scheduler.stale_after);
        self.agent.start(config.node_address()).await.map_err(Fault::Store)
    }

    /// Probes again what was registered before, from its state in the data directory, then starts
    /// what depends on that.
    pub(super) async fn resume(
        &self,
        data_dir: &Path,
        (stops, tasks): (&Stops, &mut Tasks),
    ) -> Result<(), Fault> {
        let (agent, end) = (|| Arc::clone(&self.agent), || stops.listening.clone());
        self.check_table.continue_from(state::load(data_dir).await?);
        self.readiness.send_replace(Readiness::Resuming);
        self.agent.resume().await;
        tasks.spawn("uptime", agent().keep_uptime(end()));
        tasks.spawn("sweeper", agent().sweep(end()));
        tasks.spawn("reaper", agent().reap(end()));
        tasks.spawn("tags", agent().expire_tags(end()));
        tasks.spawn("stale", agent().mark_stale(end()));
        self.readiness.send_replace(Readiness::Starting);
        Ok(())
    }

    /// Lets the API probe a target, with the same egress policy and limits as regular probes.
    fn asking(&self) -> OnDemand {
        let network = self.network.clone();
        OnDemand::new(move |target, timeout| {
            let network = network.clone();
            Box::pin(async move { network.probe(&target, timeout).await })
        })
    }

    pub(super) fn view(&self, config: &Config, log: Streams, reload: ReloadHandle) -> View {
        View {
            node_name: config.node_name.as_str().into(),
            node_address: config.node_address(),
            agent: Arc::clone(&self.agent),
            store: Arc::clone(&self.store),
            leases: self.leases.clone(),
            registry: Arc::clone(&self.check_table),
            events: self.events.clone(),
            log,
            metrics: self.metrics.clone(),
            doubt: self.doubt.clone(),
            asking: self.asking().with_exporters(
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
