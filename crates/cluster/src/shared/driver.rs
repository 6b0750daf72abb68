//! The task that does the I/O of the [`Owner`]: it passes on what happens, and carries out requests.
//!
//! It never waits for etcd, so that probing follows the board whatever becomes of a write.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures_util::{FutureExt as _, StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use tokio::{
    sync::watch,
    task::yield_now,
    time::{Instant, sleep_until},
};
use tracing::{debug, info};

use rollcall_agent::{LocalNode, Reconciler, upkeep::maintenance::Planner};
use rollcall_model::Transition;
use rollcall_outbound::etcd::{op, pb};
use rollcall_store::{
    Compacted, Deltas, Subscription,
    etcd::{Failure, Fence, Fenced},
};

use super::{
    SharedChecks,
    last_share::LastShare,
    owner::{
        Event, Owner, Request,
        write::{Batch, Outcome},
    },
    slots::Slot,
    unposted::{Entry, Unposted},
};
use crate::member::{Membership, StopGuard};

/// How often all checks are looked at, for what only time changes.
const REVIEW: Duration = Duration::from_secs(1);
/// That takes at most one part in this many of the time.
const REVIEW_SHARE: u32 = 50;
/// The longest time between two reviews. One that the machine has stalled must not put off the next.
const REVIEW_AT_LATEST: Duration = Duration::from_secs(5);
/// Most writes to the catalog that are passed on at once.
const MAX_DELTAS: usize = 500;

pub(super) struct Driver {
    owner: Owner,
    shared: Arc<SharedChecks>,
    members: Membership,
    local: LocalNode,
    /// Has the windows of maintenance.
    planner: Arc<Planner>,
    unposted: Unposted,
    /// Keeps a planned stop waiting until the slots have been handed over.
    stop_guard: Option<StopGuard>,
    in_flight: FuturesUnordered<BoxFuture<'static, Event<'static>>>,
    /// The slots to probe after a start without etcd.
    share: watch::Sender<BTreeSet<Slot>>,
}

impl Driver {
    pub(super) fn new(
        shared: Arc<SharedChecks>,
        members: Membership,
        local: LocalNode,
        planner: Arc<Planner>,
        unposted: Unposted,
    ) -> Self {
        // Other daemons and earlier processes have other rounds; all fit a JSON number.
        let first_round = rand::random_range(0..1 << 52);
        let owner = Owner::new(Arc::clone(&shared.context), Instant::now(), first_round);
        let stop_guard = Some(members.hold_stop());
        Self {
            owner,
            shared,
            members,
            local,
            planner,
            unposted,
            stop_guard,
            in_flight: FuturesUnordered::new(),
            share: watch::Sender::default(),
        }
    }

    /// Never returns.
    pub(super) async fn run(mut self, reconciler: Arc<Reconciler>, file: LastShare) {
        if let Some(slots) = file.load().await {
            self.tell(Event::LastShare(slots));
        }
        reconciler.configured().await;
        let saving = file.keep(self.share.subscribe());
        tokio::join!(saving, self.drive());
    }

    /// Never returns.
    async fn drive(mut self) {
        let (shared, members) = (Arc::clone(&self.shared), self.members.clone());
        let (mut board, mut configured) = (shared.board.subscribe(), shared.configured.subscribe());
        let (mut incarnation, mut is_draining) = (members.incarnation(), false);
        self.tell(Event::Configured(shared.configured()));
        let (mut deltas, mut next_review) = (self.list_catalog(), Instant::now());
        loop {
            let wake = self.owner.next_wake().unwrap_or(next_review).min(next_review);
            tokio::select! {
                Some(answer) = self.in_flight.next() => self.tell(answer),
                next = deltas.next() => self.follow_catalog(next, &mut deltas),
                Ok(()) = board.changed() => self.follow_cluster(),
                Ok(()) = incarnation.changed() => self.follow_cluster(),
                Ok(()) = configured.changed() => self.tell(Event::Configured(shared.configured())),
                () = shared.dirty.wait() => self.tell(Event::Results(shared.dirty.take_changed())),
                () = members.draining(), if !is_draining => {
                    is_draining = true;
                    self.tell(Event::Draining);
                    self.follow_cluster();
                }
                () = sleep_until(wake) => {}
                () = yield_now(), if self.owner.is_busy() => {}
            }
            if next_review <= Instant::now() {
                next_review = self.review();
            }
            self.step().await;
        }
    }

    async fn step(&mut self) {
        let shared = &self.shared;
        let requests =
            self.owner.step(Instant::now(), &shared.board.borrow(), &shared.catalog.read());
        for request in requests {
            self.carry_out(request).await;
        }
    }

    fn tell(&mut self, event: Event<'_>) {
        self.owner.handle(Instant::now(), event);
    }

    fn follow_cluster(&mut self) {
        let incarnation = self.members.incarnation().borrow().clone();
        let incarnation = incarnation.filter(|_| !self.shared.is_etcd_full());
        self.owner.handle(Instant::now(), Event::Cluster(&self.shared.board.borrow(), incarnation));
    }

    /// Returns a subscription to what changes afterwards.
    fn list_catalog(&mut self) -> Subscription {
        let deltas = self.shared.catalog.subscribe_now();
        self.owner.handle(Instant::now(), Event::Listed(&self.shared.catalog.read()));
        deltas
    }

    fn follow_catalog(&mut self, next: Result<Deltas, Compacted>, more: &mut Subscription) {
        let arrived = std::iter::from_fn(|| more.next().now_or_never()).take(MAX_DELTAS);
        match [next].into_iter().chain(arrived).collect::<Result<Vec<_>, _>>() {
            Ok(all) => {
                self.owner
                    .handle(Instant::now(), Event::Changed(&self.shared.catalog.read(), &all));
            }
            Err(_) => *more = self.list_catalog(),
        }
    }

    /// Returns when the next review is due.
    fn review(&mut self) -> Instant {
        let began = Instant::now();
        self.follow_cluster();
        self.offer_share();
        // Apart, so that the mirror need not wait while all checks are looked at.
        self.owner.handle(began, Event::ReviewChecks(&self.shared.board.borrow()));
        self.owner.handle(began, Event::ReviewMaintenance(&self.planner.windows()));
        self.owner.handle(began, Event::ReviewHolds(&self.shared.catalog.read()));
        Instant::now() + (began.elapsed() * REVIEW_SHARE).clamp(REVIEW, REVIEW_AT_LATEST)
    }

    fn offer_share(&self) {
        let share = self.owner.share(&self.shared.board.borrow());
        if let Some(share) = share.filter(|share| *share != *self.share.borrow()) {
            self.share.send_replace(share);
        }
    }

    async fn carry_out(&mut self, request: Request) {
        let shared = || Arc::clone(&self.shared);
        match request {
            Request::Announce(key, value) => self.shared.announcer.set(key, value),
            Request::Claims(request) => self.in_flight.push(claim(shared(), request).boxed()),
            Request::Write(batch, fence) => {
                self.in_flight.push(write(shared(), self.unposted.clone(), batch, fence).boxed());
            }
            Request::Report(transition) => self.report(transition),
            Request::Touch(service) => self.shared.touch(&service),
            Request::Flush => self.local.check_table.flush().await,
            Request::Release => self.stop_guard = None,
        }
    }

    /// Reports a transition as the monitor does for other checks.
    fn report(&self, transition: Transition) {
        self.local.metrics.transition(transition.from, transition.to);
        let event = self.local.events.push(transition);
        self.local.check_table.touch();
        let Transition { service, key, from, to, cause, .. } = &event.transition;
        info!(%service, check = %key, %from, %to, reason = cause.word(), detail = cause.detail(),
              "Status changed");
    }
}

async fn claim(shared: Arc<SharedChecks>, request: pb::TxnRequest) -> Event<'static> {
    let response = shared.client.txn(request).await;
    let response = response.inspect_err(|error| debug!(%error, "Claims not written")).ok();
    Event::Claimed(response.filter(|it| it.succeeded).map(|it| it.revision()))
}

async fn write(
    shared: Arc<SharedChecks>,
    unposted: Unposted,
    batch: Batch,
    mut fence: Fence,
) -> Event<'static> {
    let key = shared.context.keys.receipt(&shared.context.name);
    let receipt = uuid::Uuid::new_v4().to_string();
    fence.ops.push(op::put(key.as_str(), receipt.as_str()));
    let entry = unposted.prepare(&receipt, batch.transitions());
    fence.ops.extend(entry.as_ref().map(Entry::put));
    let outcome = match shared.catalog.transact_fenced(&fence, |tx| batch.apply(tx)).await {
        Ok(Fenced::Held { .. }) => Outcome::Committed,
        Ok(Fenced::Lost) => Outcome::Overtaken,
        Err(outcome) => outcome,
    };
    // Its transitions are this daemon's to report, even if the slots have moved by then.
    let is_unsure = matches!(&outcome, Outcome::Failed(error) if matches!(error.failure(), Some(Failure::Unknown(_))));
    let is_applied = is_unsure && shared.has_value(&key, receipt.as_bytes()).await;
    let outcome = if is_applied { Outcome::Committed } else { outcome };
    if let (Some(entry), Outcome::Committed) = (entry, &outcome) {
        unposted.committed(entry, is_unsure).await;
    }
    Event::Written(batch, outcome)
}
