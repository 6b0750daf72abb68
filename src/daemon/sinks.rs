//! Starts the sinks that the configuration asks for.

use std::sync::Arc;

use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::{Fault, Reloader, core::Core, filters};
use crate::{
    api::{Readiness, native},
    daemon::config::Settings,
    monitor::{cluster::ClusterChecks, events::Event, recording},
    outbound::{
        http::{Client, Destination},
        traces,
    },
    runtime::tasks::Tasks,
    sink::{
        alertmanager::{Alerter, Place, Rules},
        observed::Observed,
        webhook::Poster,
    },
    source::kubernetes,
};

/// Call it before the first probe, so that no transition is missed.
pub(super) async fn start(
    core: &mut Core,
    config: &Settings,
    reloader: &Reloader,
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
    core.check_table.record(&config.recording);
    recording::file::load(core.check_table.recorder(), &config.data_dir);
    let (check_table, folder) = (Arc::clone(&core.check_table), config.data_dir.clone());
    tasks.spawn("recording", recording::file::keep(check_table, folder, stop.clone()));
    let parts = (Arc::clone(&core.catalog), Arc::clone(&core.check_table));
    let watching = filters::watch(reloader.filters(), core.readiness.subscribe(), parts);
    tasks.spawn_until(stop, "filters", watching);
    if config.webhooks.is_empty() && config.alertmanagers.is_empty() {
        return Ok(());
    }
    notify(core, config, stop, tasks).await
}

async fn notify(
    core: &Core,
    config: &Settings,
    stop: &CancellationToken,
    tasks: &mut Tasks,
) -> Result<(), Fault> {
    let client = |destination: Result<Destination, String>| match destination {
        Ok(destination) => Ok(Client::for_notifications(destination, &core.outbound)),
        Err(said) => Err(Fault::Failed { name: "notifications", said }),
    };
    let subscribe = || core.events.follow(u64::MAX).1;
    let observed = observe(core, stop, tasks);
    for (number, webhook) in config.webhooks.iter().enumerate() {
        let encode = |event: &Event| {
            serde_json::to_value(native::Event::of(event)).expect("an event is JSON")
        };
        let client = client(webhook.destination())?;
        let poster = Poster::open(
            (webhook, &config.webhooks[..number]),
            (client.name(), &core.outbound),
            &config.data_dir,
            Arc::clone(&observed),
            encode,
        );
        let poster = poster.await;
        tasks.spawn("webhook", Box::pin(poster.run(client, subscribe(), stop.clone())));
    }
    if config.alertmanagers.is_empty() {
        return Ok(());
    }
    let clients = config.alertmanagers.iter().map(|url| client(config.alerting.destination(url)));
    let clients = clients.collect::<Result<_, _>>()?;
    let place = Place {
        node_name: &config.node_name,
        sees_all: !config.kubernetes.enabled,
        is_in_cluster: config.cluster.is_some(),
        exempt: kubernetes::PEERS,
    };
    let alerter = Alerter {
        rules: Rules::new(&config.alerting, place),
        observed,
        resend_interval: config.alerting.resend_interval.get(),
        folder: config.data_dir.clone(),
        metrics: core.outbound.metrics.clone(),
    };
    tasks.spawn("alerts", Box::pin(alerter.run(clients, subscribe(), stop.clone())));
    Ok(())
}

/// Starts the task that keeps the present state up to date for all receivers.
fn observe(core: &Core, stop: &CancellationToken, tasks: &mut Tasks) -> Arc<Observed> {
    let cluster = core.shared.clone().map(|shared| shared as Arc<dyn ClusterChecks>);
    let observed = Arc::new(Observed::new(Arc::clone(&core.check_table), cluster));
    let (own, mut readiness) = (Arc::clone(&observed), core.readiness.subscribe());
    tasks.spawn_until(stop, "survey", async move {
        let completing = async {
            if readiness.wait_for(|state| *state == Readiness::Ready).await.is_ok() {
                own.complete();
            }
        };
        tokio::join!(completing, own.survey())
    });
    observed
}
