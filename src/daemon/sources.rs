//! What the daemon needs to know of its sources of instances.

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::{Fault, core::Core};
use crate::{
    api::Readiness, daemon::config::Config, runtime::tasks::Tasks, source::sharding::Sharding,
};

/// The running sources; none by default.
#[derive(Debug, Default)]
pub(super) struct Sources {
    /// This daemon's share of the configured instances, if it shares them with others.
    pub(super) sharding: Option<watch::Receiver<Option<Sharding>>>,
    /// Turns true once every source has listed.
    pub(super) listed: Option<watch::Receiver<bool>>,
}

impl Sources {
    /// Starts the configured sources. Other daemons answer at the same `metrics_port` as this one.
    #[cfg_attr(
        not(feature = "kubernetes"),
        expect(unused, clippy::unused_async, reason = "there is no source")
    )]
    pub(super) async fn start(
        core: &Core,
        config: &Config,
        metrics_port: Option<u16>,
        stop: &CancellationToken,
        tasks: &mut Tasks,
    ) -> Result<Self, Fault> {
        core.agent.expect_sources(config.kubernetes.sources());
        #[cfg(feature = "kubernetes")]
        if config.kubernetes.enabled {
            return Box::pin(super::kubernetes::start(core, config, metrics_port, stop, tasks))
                .await;
        }
        Ok(Self::default())
    }

    /// Reports the daemon as ready, now or when every source has listed.
    pub(super) fn await_lists(self, core: &Core, stop: CancellationToken, tasks: &mut Tasks) {
        let readiness = core.readiness.clone();
        let Some(mut listed) = self.listed else {
            readiness.send_replace(Readiness::Ready);
            return;
        };
        tasks.spawn("readiness", async move {
            if listed.wait_for(|is_listed| *is_listed).await.is_ok() {
                readiness.send_modify(|state| {
                    if *state == Readiness::Starting {
                        *state = Readiness::Ready;
                    }
                });
            }
            stop.cancelled().await;
        });
    }
}
