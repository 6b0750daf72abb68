//! Brings a mirror up to date on request, and tells whether it is stale.
//!
//! One task reads the head from etcd and waits until the mirror has reached it: for all who have
//! asked in the meantime, and once a second if nobody has. The mirror is stale while that takes too
//! long.

use std::{future::pending, pin::pin, time::Duration};

use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, sleep, timeout},
};
use tracing::{info, warn};

use rollcall_outbound::etcd::{self, op, pb};

use super::{CATCH_UP_DEPTH, Failure, Mirror, index};
use crate::{Index, Store, WriteError};

/// How often the head is read if nobody asks.
const HEARTBEAT: Duration = Duration::from_secs(1);

/// How long catching up may take before the mirror is stale: enough for etcd to elect a leader.
const STALE_AFTER: Duration = Duration::from_secs(2);

/// The pause after a request to etcd has failed.
const RETRY: Duration = Duration::from_millis(100);

/// Answered once the mirror has caught up.
pub(super) type Request = oneshot::Sender<()>;

/// How a mirror stands with etcd.
#[derive(Debug, Clone, Default)]
pub(super) struct Status {
    pub(super) stage: Stage,
    pub(super) is_fresh: bool,
    /// When it last caught up.
    contact: Option<Instant>,
    /// How old its rows were at that time, if they are a saved copy.
    copy_age: Duration,
    /// The last error of a request to etcd since then.
    error: Option<etcd::Error>,
}

/// How far a mirror has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Stage {
    #[default]
    Empty,
    /// It has the rows that an earlier process has saved.
    Saved,
    /// It has all rows, but its topics may have other indexes than at other daemons.
    Listed,
    /// It has seen an epoch begin since it listed the rows.
    Aligned,
}

impl Stage {
    const fn is_listed(self) -> bool {
        matches!(self, Self::Listed | Self::Aligned)
    }
}

impl Status {
    /// Takes note of new rows that have this age.
    pub(super) fn replaced(&mut self, stage: Stage, age: Duration) {
        (self.stage, self.contact, self.copy_age) = (stage, Some(Instant::now()), age);
    }

    /// How long ago the rows were last known to be current.
    fn age(&self) -> Duration {
        self.contact.map_or(Duration::ZERO, |at| at.elapsed()) + self.copy_age
    }

    fn reason(&self) -> String {
        match &self.error {
            Some(etcd::Error::Unavailable(why)) => why.clone(),
            Some(error) => error.to_string(),
            None if !self.stage.is_listed() => "the catalog has not been read yet".to_owned(),
            None => "it does not answer in time".to_owned(),
        }
    }
}

impl Mirror {
    pub(super) fn require_fresh(&self) -> Result<(), Failure> {
        let status = self.status.borrow();
        if status.is_fresh { Ok(()) } else { Err(Failure::Unavailable(status.reason())) }
    }

    /// The age of the rows; `None` unless this process has read them from etcd.
    pub(super) fn age_of_listed(&self) -> Option<Duration> {
        let status = self.status.borrow();
        status.stage.is_listed().then(|| status.age())
    }

    /// Waits until the mirror is stale, and tells why.
    pub(super) async fn lost(&self) -> Failure {
        let mut status = self.status.subscribe();
        let reason = status.wait_for(|status| !status.is_fresh).await.map(|status| status.reason());
        Failure::Unavailable(reason.unwrap_or_default())
    }

    pub(super) async fn catch_up(&self) -> Result<(), Failure> {
        let (request, answer) = oneshot::channel();
        let asked = async {
            self.catch_ups.send(request).await.ok()?;
            answer.await.ok()
        };
        let stopping = || Failure::Unavailable("the daemon is stopping".to_owned());
        tokio::select! {
            biased;
            failure = self.lost() => Err(failure),
            answer = asked => answer.ok_or_else(stopping),
        }
    }

    /// Notes why etcd cannot be used, without waking anybody.
    pub(super) fn note_error(&self, error: etcd::Error) {
        self.status.send_if_modified(|status| {
            status.error = Some(error);
            false
        });
    }

    /// The index that the mirror must reach to be current. After a list, this begins an epoch.
    async fn head(&self) -> Result<Index, etcd::Error> {
        if self.status.borrow().stage == Stage::Aligned {
            let (head, _) = self.client.get(self.keys.head.clone()).await?;
            return Ok(head.map_or(0, |head| index(head.mod_revision)));
        }
        let success = [&self.keys.head, &self.keys.epoch].map(|key| op::put(key.clone(), ""));
        let txn = pb::TxnRequest { success: success.into(), ..Default::default() };
        Ok(index(self.client.txn(txn).await?.revision()))
    }
}

impl Store {
    /// Whether this is a mirror that may lack changes because it cannot reach etcd.
    #[doc(hidden)]
    pub fn is_stale(&self) -> bool {
        self.mirror.as_ref().is_some_and(|mirror| !mirror.status.borrow().is_fresh)
    }

    /// Whether this is a mirror that has never had the rows, so that their absence means nothing.
    #[doc(hidden)]
    pub fn is_blank(&self) -> bool {
        self.mirror.as_ref().is_some_and(|mirror| mirror.status.borrow().stage == Stage::Empty)
    }

    /// Why clients are better off with another mirror: this one is blank, or stale because etcd refuses
    /// its user.
    #[doc(hidden)]
    pub fn obstacle(&self) -> Option<String> {
        let status = self.mirror.as_ref()?.status.borrow();
        if status.stage == Stage::Empty {
            return Some(format!("no catalog yet: {}", status.reason()));
        }
        let is_refused = !status.is_fresh && matches!(status.error, Some(etcd::Error::Refused(_)));
        is_refused.then(|| format!("cannot follow the catalog: {}", status.reason()))
    }

    /// How long ago a stale mirror was last current; `None` if it is not stale.
    #[doc(hidden)]
    pub fn staleness(&self) -> Option<Duration> {
        let status = self.mirror.as_ref()?.status.borrow();
        (!status.is_fresh).then(|| status.age())
    }

    /// Returns once the store is not stale.
    #[doc(hidden)]
    pub async fn fresh(&self) {
        if let Some(mirror) = &self.mirror {
            mirror.status.subscribe().wait_for(|status| status.is_fresh).await.ok();
        }
    }

    /// Returns once the store is stale.
    #[doc(hidden)]
    pub async fn stale(&self) {
        match &self.mirror {
            Some(mirror) => drop(mirror.lost().await),
            None => pending().await,
        }
    }

    /// Waits until the store has everything that was committed before the call. Fails if it is
    /// stale, or becomes so.
    #[doc(hidden)]
    pub async fn catch_up(&self) -> Result<(), WriteError> {
        match &self.mirror {
            Some(mirror) => mirror.catch_up().await.map_err(WriteError::of),
            None => Ok(()),
        }
    }

    /// Waits until the store has this index.
    pub(crate) async fn reach(&self, index: Index) {
        self.settled.subscribe().wait_for(|settled| settled.index >= index).await.ok();
    }
}

/// Answers requests to catch up, and keeps the status true.
pub(super) async fn serve(store: &Store, mirror: &Mirror, mut requests: mpsc::Receiver<Request>) {
    let mut waiting: Vec<Request> = Vec::new();
    loop {
        let mut round = pin!(reach_head(store, mirror));
        if timeout(STALE_AFTER, &mut round).await.is_err() {
            mirror.status.send_modify(|status| status.is_fresh = false);
            let reason = mirror.status.borrow().reason();
            warn!(reason, "Cannot follow etcd; the catalog is stale and cannot be written");
            round.await;
            info!("Following etcd again");
        }
        mirror.status.send_if_modified(|status| {
            let was_fresh = status.is_fresh;
            status.is_fresh = status.stage == Stage::Aligned;
            (status.contact, status.error) = (Some(Instant::now()), None);
            status.is_fresh != was_fresh
        });
        for request in waiting.drain(..) {
            // The requester may have stopped waiting.
            request.send(()).ok();
        }
        if !store.is_stale() {
            tokio::select! {
                _ = requests.recv_many(&mut waiting, CATCH_UP_DEPTH) => {}
                _ = mirror.lost() => {}
                () = sleep(HEARTBEAT) => {}
            }
        }
    }
}

/// Returns once the mirror has reached a head that was read after the call.
async fn reach_head(store: &Store, mirror: &Mirror) {
    mirror.status.subscribe().wait_for(|status| status.stage.is_listed()).await.ok();
    loop {
        match mirror.head().await {
            // An etcd that was restored from a backup may never get there again.
            Ok(head) if timeout(STALE_AFTER, store.reach(head)).await.is_ok() => return,
            Ok(_) => {}
            Err(error) => {
                mirror.note_error(error);
                sleep(RETRY).await;
            }
        }
    }
}
