//! Starts the sinks that the configuration asks for.

use std::sync::Arc;

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::{Fault, core::Core};
use crate::{
    api::{Readiness, native},
    daemon::config::Config,
    monitor::{cluster::ClusterChecks, events::Event, recording},
    runtime::{
        outbound::{Client, Destination},
        tasks::Tasks,
        traces,
    },
    sink::{
        alertmanager::{Alerter, Rules},
        webhook::Poster,
    },
    source::kubernetes,
};

/// The file of firing alerts within the data directory.
const ALERTS: &str = "alerts.json";

/// Call it before the first probe, so that no transition is missed.
pub(super) fn start(
    core: &mut Core,
    config: &Config,
    stop: &CancellationToken,
    tasks: &mut Tasks,
) -> Result<(), Fault> {
    let start = |settings| traces::start(&settings, &config.node_name, &core.outbound);
    match config.traces.settings().and_then(|settings| settings.map(start).transpose()) {
        Ok(None) => {}
        Ok(Some((tracer, exporter))) => {
            core.tracer = Some(tracer);
            tasks.spawn("traces", Box::pin(exporter.run(stop.clone())));
        }
        // The variables may have been meant for another program.
        Err(error) => warn!(error, "Nothing is traced: the OTEL_ variables cannot be used"),
    }
    core.agent.configure_recording(&config.recording);
    recording::file::load(core.check_table.recorder(), &config.data_dir);
    let (check_table, folder) = (Arc::clone(&core.check_table), config.data_dir.clone());
    tasks.spawn("recording", recording::file::keep(check_table, folder, stop.clone()));
    notify(core, config, stop, tasks)
}

fn notify(
    core: &Core,
    config: &Config,
    stop: &CancellationToken,
    tasks: &mut Tasks,
) -> Result<(), Fault> {
    let client = |destination: Result<Destination, String>| match destination {
        Ok(destination) => Ok(Client::new(destination, &core.outbound)),
        Err(said) => Err(Fault::Failed { name: "notifications", said }),
    };
    let subscribe = || core.events.follow(u64::MAX).1;
    for webhook in &config.webhooks {
        let encode = |event: &Event| {
            serde_json::to_vec(&native::Event::of(event)).expect("an event is JSON")
        };
        let (client, services) = (client(webhook.destination())?, webhook.services.clone());
        let poster = Poster { client, services, encode };
        tasks.spawn("webhook", poster.run(subscribe(), core.outbound.clone(), stop.clone()));
    }
    if config.alertmanagers.is_empty() {
        return Ok(());
    }
    let clients = config.alertmanagers.iter().map(|url| client(config.alerting.destination(url)));
    let clients = clients.collect::<Result<_, _>>()?;
    let (complete, is_complete) = watch::channel(false);
    let alerter = Alerter {
        rules: Rules::new(&config.alerting, !config.kubernetes.enabled, kubernetes::PEERS),
        check_table: Arc::clone(&core.check_table),
        cluster: config
            .cluster
            .is_some()
            .then(|| Arc::clone(&core.agent) as Arc<dyn ClusterChecks>),
        resend_interval: config.alerting.resend_interval.get(),
        file: config.data_dir.join(ALERTS),
        is_complete,
        metrics: core.outbound.clone(),
    };
    let (mut readiness, stop) = (core.readiness.subscribe(), stop.clone());
    let running = Box::pin(alerter.run(clients, subscribe(), stop.clone()));
    tasks.spawn("alerts", async move {
        let completing = stop.run_until_cancelled(async {
            let is_ready = readiness.wait_for(|state| *state == Readiness::Ready).await.is_ok();
            complete.send_replace(is_ready);
        });
        tokio::join!(running, completing);
    });
    Ok(())
}
