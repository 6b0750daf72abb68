//! The messages of a daemon without HTTP, for tests of all that leads to them.

use std::{path::PathBuf, sync::Arc};

use tokio_util::sync::CancellationToken;

use rollcall_monitor::incidents::Incidents;
use rollcall_runtime::metrics::{Daemon, outbound::Outbound as Metrics};

use super::{Announcer, Audience, Message};
use crate::{delivery::Delivery, testing::Fake};

/// Runs a webhook until `stop`, with its outbox in `file`. `post` gets each message as templates do.
pub(crate) async fn run_messages(
    (incidents, audience): (Incidents, Audience),
    file: PathBuf,
    stop: &CancellationToken,
    post: impl Fn(serde_json::Value) + Sync,
) {
    run_announcer(
        Announcer { incidents, observed: None, audience, standby: None },
        file,
        stop,
        post,
    )
    .await;
}

/// Runs any announcer as [`run_messages`] runs its own.
pub(crate) async fn run_announcer(
    mut announcer: Announcer,
    file: PathBuf,
    stop: &CancellationToken,
    post: impl Fn(serde_json::Value) + Sync,
) {
    let metrics = Metrics::register(&Daemon::new()).notifications("test");
    let delivery = Delivery::open("test", file, metrics).await;
    let receiver = Fake::new(|batch: &[Arc<Message>]| {
        for message in batch {
            post(serde_json::json!(**message));
        }
        200
    });
    announcer.deliver(&delivery, &receiver, stop).await;
}
