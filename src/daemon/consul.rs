//! Starts the parts of a daemon that works beside a Consul.

use std::sync::Arc;

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::{Fault, core::Core};
use crate::{
    daemon::config::Config,
    runtime::tasks::Tasks,
    sink::consul::Writer,
    source::consul::{Api, Follower, SOURCE},
};

/// Follows the Consul of the configuration, if there is one. The result turns true once it has listed.
pub(super) fn start(
    core: &Core,
    config: &Config,
    stop: &CancellationToken,
    tasks: &mut Tasks,
) -> Result<Option<watch::Receiver<bool>>, Fault> {
    let Some(consul) = &config.consul else { return Ok(None) };
    let destination =
        consul.destination().map_err(|said| Fault::Failed { name: "consul", said })?;
    let api = Arc::new(Api::new(destination, &core.outbound));
    let follower = Follower {
        api: Arc::clone(&api),
        selection: consul.selection(),
        tls: config.consul_check_tls.clone(),
        cache: config.data_dir.join("consul.json"),
        listed: watch::Sender::default(),
        followed: watch::Sender::default(),
        metrics: core.metrics.clone(),
    };
    if consul.write {
        let writer = Writer {
            metrics: core.outbound.notifications(api.name()),
            api,
            lock_key: consul.lock_key(),
            node: core.agent.node().clone(),
            store: Arc::clone(&core.store),
            check_table: Arc::clone(&core.check_table),
        };
        tasks.spawn(
            "consul writer",
            Box::pin(writer.run(follower.followed.subscribe(), stop.clone())),
        );
    }
    let (listed, agent) = (follower.listed.subscribe(), Arc::clone(&core.agent));
    let following = Box::pin(follower.run(move |change| {
        let agent = Arc::clone(&agent);
        async move { agent.apply(SOURCE, change).await.is_ok() }
    }));
    let following = stop.clone().run_until_cancelled_owned(following);
    tasks.spawn("consul", async { _ = following.await });
    Ok(Some(listed))
}
