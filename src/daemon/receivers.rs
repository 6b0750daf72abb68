//! Runs a task for each receiver of notifications, and follows reloads.
//!
//! A receiver whose settings have changed is stopped and started again. It goes on from its file in the
//! data directory, as after a restart; the others are not disturbed.

use std::{
    panic::resume_unwind,
    path::PathBuf,
    slice,
    sync::{Arc, OnceLock},
    time::Duration,
};

use futures_util::future::{BoxFuture, FutureExt as _, select_all};
use tokio::{
    sync::watch,
    task::{JoinError, JoinSet},
    time::sleep,
};
use tokio_util::sync::CancellationToken;

use rollcall_api::native;
use rollcall_model::{clock, hash};
use rollcall_monitor::{
    election::Elections,
    events::{self, Event},
    incidents::Incidents,
};
use rollcall_outbound::{
    Outbound,
    http::{Client, Destination, Fence, Handle},
};
use rollcall_runtime::tasks::blocking;
use rollcall_scheduler::Pulse;
use rollcall_sink::{
    AlertingConfig, Hook,
    alertmanager::{Alerter, Place, Rules},
    dead_mans_switch::DeadMansSwitch,
    links::Links,
    messages::{Announcer, Audience, Format, Messenger, Severity, Standby},
    observed::Observed,
    outboxes::{self, Address},
    samples::Samples,
    selection::Selection,
    webhook::Poster,
};
use rollcall_source::kubernetes;

use super::{config::Settings, core::Core};

/// Everything that the task of one receiver is made from.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Receiver {
    Transitions(Box<Hook>, Address),
    Messages(Box<Hook>, Address, Format, Box<Surroundings>),
    Alertmanagers(Vec<Destination>, Box<AlertingConfig>),
    /// Finds the checks without a result, and the notices.
    Survey,
    DeadMansSwitch(Box<Destination>),
    /// Looks up the others' addresses before they are needed. It also runs at a standby.
    Lookups(Vec<Destination>),
}

/// What the rest of the configuration means for a webhook with a format.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Surroundings {
    /// The number of earlier ones like it.
    nth: usize,
    /// Such as `webhook 2 (slack)`.
    name: String,
    selection: Selection,
    leaves_blind_spots: bool,
    links: Links,
    site: Option<String>,
    sees_all: bool,
}

/// The receivers of a configuration. Reads their files.
pub(super) fn of(config: &Settings) -> Result<Vec<Receiver>, String> {
    let (alerting, mut hooks) = (&config.alerting, Vec::<Hook>::new());
    let mut all = Vec::new();
    for (webhook, recipient) in config.webhooks.iter().zip(config.recipients().webhooks) {
        let hook = webhook.read()?;
        let address = Address::of(&hook, &hooks);
        let is_alike = |it: &&Hook| {
            (&it.url, &it.config.routing_key_file, it.format.is_some())
                == (&hook.url, &webhook.routing_key_file, true)
        };
        all.push(match hook.format.clone() {
            None => Receiver::Transitions(hook.clone().into(), address),
            Some(format) => {
                let around = Surroundings {
                    nth: hooks.iter().filter(is_alike).count(),
                    name: recipient.to_string(),
                    selection: Selection::of(webhook, &config.webhooks),
                    leaves_blind_spots: Selection::has_general_peer(webhook, &config.webhooks),
                    links: alerting.links(),
                    site: alerting.site(&config.datacenter),
                    sees_all: config.sees_all(),
                };
                Receiver::Messages(hook.clone().into(), address, format, around.into())
            }
        });
        hooks.push(hook);
    }
    if !config.alertmanagers.is_empty() {
        let each = config.alertmanagers.iter().map(|entry| alerting.destination(entry));
        all.push(Receiver::Alertmanagers(each.collect::<Result<_, _>>()?, alerting.clone().into()));
    }
    // Without any receiver, Prometheus' rules still need the warnings that it finds.
    all.push(Receiver::Survey);
    // An agent would hide the death of its hub.
    if let Some(switch) = alerting.dead_mans_switch.as_ref().filter(|_| !config.kubernetes.has_hub)
    {
        all.push(Receiver::DeadMansSwitch(switch.destination()?.into()));
    }
    all.push(Receiver::Lookups(all.iter().flat_map(Receiver::destinations).cloned().collect()));
    Ok(all)
}

/// The same receivers for `rollcall notify test`. Reads their files.
pub(crate) fn samples(config: &Settings, outbound: Outbound) -> Result<Samples, String> {
    let mut samples = Samples {
        recipients: config.recipients(),
        hooks: Vec::new(),
        alertmanagers: Vec::new(),
        dead_mans_switch: None,
        alerting: config.alerting.clone(),
        node_name: config.node_name.clone(),
        site: config.alerting.site(&config.datacenter),
        has_hub: config.kubernetes.has_hub,
        outbound,
        encode,
    };
    for receiver in of(config)? {
        match receiver {
            Receiver::Transitions(hook, _) | Receiver::Messages(hook, ..) => {
                samples.hooks.push(*hook);
            }
            Receiver::Alertmanagers(all, _) => samples.alertmanagers = all,
            Receiver::DeadMansSwitch(switch) => samples.dead_mans_switch = Some(*switch),
            Receiver::Survey | Receiver::Lookups(_) => {}
        }
    }
    Ok(samples)
}

impl Receiver {
    const fn address(&self) -> Option<&Address> {
        match self {
            Self::Transitions(_, address) | Self::Messages(_, address, ..) => Some(address),
            Self::Alertmanagers(..) | Self::Survey | Self::DeadMansSwitch(_) | Self::Lookups(_) => {
                None
            }
        }
    }

    /// Where it sends to.
    fn destinations(&self) -> &[Destination] {
        match self {
            Self::Transitions(hook, _) | Self::Messages(hook, ..) => {
                slice::from_ref(&hook.destination)
            }
            Self::Alertmanagers(all, _) => all,
            Self::DeadMansSwitch(only) => slice::from_ref(only),
            Self::Survey | Self::Lookups(_) => &[],
        }
    }
}

/// Whether the receivers run. Those of a hub do only while it leads.
#[derive(Debug, Clone)]
pub(super) struct Switch {
    /// The fence of their requests; `None` for off.
    wanted: watch::Sender<Option<Fence>>,
    actual: watch::Sender<bool>,
}

impl Switch {
    pub(super) fn new(is_on: bool) -> Self {
        Self {
            wanted: watch::Sender::new(is_on.then(Fence::default)),
            actual: watch::Sender::new(is_on),
        }
    }

    /// Turns it on behind a fence, or off. Returns once all tasks have been started, or have ended and saved their files.
    #[cfg(feature = "kubernetes")]
    pub(super) async fn turn(&self, fence: Option<Fence>) {
        let is_on = fence.is_some();
        self.wanted.send_replace(fence);
        drop(self.actual.subscribe().wait_for(|it| *it == is_on).await);
    }
}

/// The tasks, and what all of them share.
#[derive(Debug)]
pub(super) struct Receivers {
    running: Vec<Running>,
    /// Those of the configuration, which run while the switch is on.
    configured: Vec<Receiver>,
    switch: Switch,
    /// The clients of each task that sends notifications.
    clients: watch::Sender<Vec<Vec<Handle>>>,
    destinations: watch::Sender<Vec<Destination>>,
    pulse: Arc<OnceLock<Pulse>>,
    observed: Arc<Observed>,
    incidents: Incidents,
    events: events::Log,
    /// With the time after which a daemon that has failed leaves them.
    elections: Option<(Arc<dyn Elections>, Duration)>,
    outbound: Outbound,
    data_dir: PathBuf,
    node_name: String,
    scope: Scope,
    /// Whether there are outboxes without a receiver, which are dropped after a while.
    has_orphans: bool,
    stop: CancellationToken,
}

/// What the daemon sees, and so has to tell.
#[derive(Debug)]
struct Scope {
    /// Whether it knows of all instances of its services.
    sees_all: bool,
    /// Whether the targets are its own, and not those of its agents.
    probes_targets: bool,
    /// Whether a hub tells people of its notices.
    reports_to_hub: bool,
}

#[derive(Debug)]
struct Running {
    receiver: Receiver,
    clients: Vec<Handle>,
    stop: CancellationToken,
    /// Holds its one task.
    task: JoinSet<()>,
}

impl Receivers {
    pub(super) fn new(
        core: &Core,
        config: &Settings,
        observed: Arc<Observed>,
        stop: CancellationToken,
    ) -> Self {
        Self {
            running: Vec::new(),
            configured: Vec::new(),
            switch: core.receivers.clone(),
            clients: watch::Sender::default(),
            destinations: core.destinations.clone(),
            pulse: Arc::clone(&core.pulse),
            observed,
            incidents: core.incidents.clone(),
            events: core.events.clone(),
            elections: core
                .shared
                .clone()
                .zip(config.cluster.as_ref())
                .map(|(shared, cluster)| (shared as _, cluster.lease.get())),
            outbound: core.outbound.clone(),
            data_dir: config.data_dir.clone(),
            node_name: config.node_name.clone(),
            scope: Scope {
                sees_all: !config.kubernetes.enabled || config.kubernetes.is_hub(),
                probes_targets: !config.kubernetes.is_hub(),
                reports_to_hub: config.kubernetes.report_lease.is_some(),
            },
            has_orphans: false,
            stop,
        }
    }

    /// Applies every new list until the daemon stops, and then waits for all tasks.
    pub(super) async fn run(mut self, mut wanted: watch::Receiver<Vec<Receiver>>) {
        let mut turns = self.switch.wanted.subscribe();
        turns.mark_changed();
        loop {
            let ended = self.running.iter_mut().map(|it| it.task.join_next().boxed());
            let ended = select_all(ended.chain([std::future::pending().boxed()]));
            let ended = tokio::select! {
                biased;
                () = self.stop.cancelled() => break,
                Ok(()) = wanted.changed() => {
                    self.configured.clone_from(&wanted.borrow_and_update());
                    None
                }
                Ok(()) = turns.changed() => None,
                () = sleep(outboxes::KEPT / 10), if self.has_orphans => None,
                (ended, index, _) = ended => Some((ended, index)),
            };
            // Ending this task stops the daemon: it must not run on without a receiver.
            if let Some((ended, index)) = ended {
                self.running.remove(index);
                pass_on_panic(ended);
                if self.stop.is_cancelled() {
                    break;
                }
                return;
            }
            self.apply(self.configured.clone()).await;
        }
        for mut running in self.running {
            pass_on_panic(running.task.join_next().await);
        }
    }

    /// The tasks follow the events from the moment that this returns.
    pub(super) async fn apply(&mut self, configured: Vec<Receiver>) {
        let fence = self.switch.wanted.borrow().clone();
        let (is_on, fence, mut wanted) =
            (fence.is_some(), fence.unwrap_or_default(), configured.clone());
        wanted.retain(|it| is_on || matches!(it, Receiver::Lookups(_)));
        self.configured = configured;
        let gone: Vec<_> =
            self.running.extract_if(.., |it| !wanted.contains(&it.receiver)).collect();
        for running in &gone {
            running.stop.cancel();
        }
        for Running { mut task, clients, .. } in gone {
            pass_on_panic(task.join_next().await);
            for client in &clients {
                self.outbound.release(client.name());
            }
        }
        let addresses: Vec<_> = wanted.iter().filter_map(Receiver::address).cloned().collect();
        let (folder, metrics) = (self.data_dir.clone(), self.outbound.metrics.clone());
        let assign = move || outboxes::assign(&folder, &addresses, &metrics, clock::now().millis());
        self.has_orphans = is_on && blocking(assign).await;
        wanted.retain(|receiver| self.running.iter().all(|it| it.receiver != *receiver));
        for receiver in wanted {
            let (stop, mut clients) = (self.stop.child_token(), Vec::new());
            let mut task = JoinSet::new();
            task.spawn(self.task(receiver.clone(), &fence, &mut clients, stop.clone()));
            self.running.push(Running { receiver, clients, stop, task });
        }
        let sending =
            self.running.iter().filter(|it| !matches!(it.receiver, Receiver::DeadMansSwitch(_)));
        self.clients.send_replace(sending.map(|it| it.clients.clone()).collect());
        self.switch.actual.send_replace(is_on);
    }

    fn task(
        &self,
        receiver: Receiver,
        fence: &Fence,
        clients: &mut Vec<Handle>,
        stop: CancellationToken,
    ) -> BoxFuture<'static, ()> {
        let (metrics, folder) = (self.outbound.metrics.clone(), self.data_dir.clone());
        let mut client = |destination: &Destination| {
            let client = Client::for_notifications(destination.clone(), &self.outbound);
            clients.push(client.handle());
            client.behind(fence.clone())
        };
        let (observed, events) = (Arc::clone(&self.observed), || self.events.follow(u64::MAX).1);
        match receiver {
            Receiver::Transitions(hook, address) => {
                let (client, events) = (client(&hook.destination), events());
                Box::pin(async move {
                    let label = (client.name(), &metrics);
                    let poster =
                        Poster::open(&hook, label, address.path(&folder), observed, encode).await;
                    poster.run(client, events, stop).await;
                })
            }
            Receiver::Messages(hook, address, format, around) => {
                let (client, site) = (client(&hook.destination), around.site.clone());
                let announcer = self.announcer(&hook, *around);
                let messenger = Messenger { client, format, urgency: hook.urgency, site };
                Box::pin(async move {
                    announcer.run(messenger, address.path(&folder), &metrics, stop).await;
                })
            }
            Receiver::Alertmanagers(destinations, config) => {
                let clients = destinations.iter().map(client).collect();
                Box::pin(self.alerter(&config).run(clients, events(), stop))
            }
            Receiver::Survey => Box::pin(async move { observed.survey_until(&stop).await }),
            Receiver::DeadMansSwitch(destination) => {
                let switch = DeadMansSwitch {
                    pulse: Arc::clone(&self.pulse),
                    observed,
                    incidents: self.incidents.clone(),
                    receivers: self.clients.subscribe(),
                };
                stop.run_until_cancelled_owned(switch.run(client(&destination))).map(drop).boxed()
            }
            Receiver::Lookups(all) => {
                let hosts = all.iter().map(|it| it.first_hop(&self.outbound.proxies)).collect();
                self.destinations.send_replace(all);
                let names = self.outbound.names.clone();
                Box::pin(async move { _ = stop.run_until_cancelled(names.learn(&hosts)).await })
            }
        }
    }

    fn announcer(&self, hook: &Hook, around: Surroundings) -> Announcer {
        let Surroundings { nth, name, selection, leaves_blind_spots, links, sees_all, .. } = around;
        let is_pager = matches!(hook.format, Some(Format::PagerDuty { .. }));
        let min_severity = hook.config.min_incident_severity(sees_all);
        let keeps_state = hook.format.as_ref().is_some_and(Format::keeps_state);
        let audience = Audience {
            name,
            selection,
            delay: hook.config.delay(),
            exempt: kubernetes::PEERS,
            min_severity,
            min_notice_severity: hook.config.min_notice_severity(),
            remind_every: hook.config.reminders(),
            is_pager: is_pager || (keeps_state && min_severity == Severity::Critical),
            links,
            node: self.node_name.clone(),
            is_partial: !sees_all,
            leaves_blind_spots,
        };
        // Daemons stand in for each other only if they would tell the same people the same.
        let same = serde_json::json!([
            nth,
            hook.destination.credentials(),
            hook.format,
            hook.config.services,
            min_severity
        ]);
        let name = format!("{:016x}", hash::check(&hook.url, &hook.config.identity(same)));
        let elections = self.elections.clone().filter(|_| sees_all);
        let standby = elections.map(|(elections, lease)| Standby::new(elections, name, lease));
        let observed = (!self.scope.reports_to_hub).then(|| Arc::clone(&self.observed));
        Announcer { incidents: self.incidents.clone(), observed, audience, standby }
    }

    fn alerter(&self, config: &AlertingConfig) -> Alerter {
        let place = Place {
            node_name: &self.node_name,
            sees_all: self.scope.sees_all,
            is_in_cluster: self.observed.is_in_cluster(),
            probes_targets: self.scope.probes_targets,
            exempt: kubernetes::PEERS,
        };
        Alerter {
            rules: Rules::new(config, place),
            observed: Arc::clone(&self.observed),
            incidents: self.incidents.clone(),
            reports_to_hub: self.scope.reports_to_hub,
            resend_interval: config.resend_interval.get(),
            lease: self.elections.as_ref().map_or(Duration::ZERO, |(_, lease)| *lease),
            folder: self.data_dir.clone(),
            metrics: self.outbound.metrics.clone(),
        }
    }
}

/// An event as a webhook gets it.
fn encode(event: &Event) -> serde_json::Value {
    serde_json::to_value(native::Event::of(event)).expect("an event is JSON")
}

fn pass_on_panic(ended: Option<Result<(), JoinError>>) {
    if let Some(panic) = ended.and_then(|ended| ended.err()?.try_into_panic().ok()) {
        resume_unwind(panic);
    }
}
