//! Starts the sinks that the configuration asks for.

use std::sync::Arc;

use tokio_util::sync::CancellationToken;
use tracing::warn;

use rollcall_api::Readiness;
use rollcall_monitor::{blind_spots, cluster::ClusterChecks, recording};
use rollcall_outbound::traces;
use rollcall_runtime::tasks::Tasks;
use rollcall_sink::observed::Observed;

use super::{
    Fault, Reloader,
    core::Core,
    filters,
    receivers::{self, Receivers},
};
use crate::daemon::config::Settings;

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
    let (check_table, file) =
        (Arc::clone(&core.check_table), recording::file::at(&config.data_dir));
    recording::file::load(check_table.recorder(), &file);
    tasks.spawn("recording", recording::file::keep(check_table, file, stop.clone()));
    let watching = filters::Watcher::new(core).run(reloader.filters(), core.readiness.subscribe());
    tasks.spawn_until(stop, "filters", watching);
    let mut receivers = Receivers::new(core, config, observe(core, stop, tasks), stop.clone());
    receivers.apply(receivers::of(config).map_err(Fault::of("notifications"))?).await;
    tasks.spawn("notifications", receivers.run(reloader.receivers()));
    Ok(())
}

/// The present state for all receivers, which is complete once the daemon is ready and knows what
/// its sources have.
fn observe(core: &Core, stop: &CancellationToken, tasks: &mut Tasks) -> Arc<Observed> {
    let network = core.network.clone();
    let watch = blind_spots::Watch {
        check_table: Arc::clone(&core.check_table),
        self_health: core.self_health.clone(),
        resolver: move || network.resolver_outage(),
        gauges: core.metrics.blind_spots.clone(),
    };
    tasks.spawn_until(stop, "blind spots", watch.run());
    let cluster = core.shared.clone().map(|shared| shared as Arc<dyn ClusterChecks>);
    let observed = Observed::new(Arc::clone(&core.check_table), cluster)
        .with_authority(core.hub.clone().map(|hub| Arc::new(hub) as _));
    let observed = Arc::new(observed.publishing(core.notices.clone()));
    let (own, mut readiness) = (Arc::clone(&observed), core.readiness.subscribe());
    let unread = core.unread_sources.clone();
    tasks.spawn_until(stop, "completion", async move {
        if readiness.wait_for(|state| *state == Readiness::Ready).await.is_ok() {
            unread.close();
            unread.wait().await;
            own.complete();
        }
        std::future::pending::<()>().await;
    });
    observed
}
