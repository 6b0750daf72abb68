//! Sets the readiness gate of pods from their published status.
//!
//! Conditions are written on transitions only, and stay as they are while nothing is known: after
//! a start, and while the agent or the API server is away.
//!
//! The last ready pod of a workload is never taken out, although agents do not talk to each other
//! and its pods often fail together. An agent first marks its pod as withdrawing, then lists the
//! others, and goes on only if one is ready and not marked. Of two agents that do so at once, at
//! least one sees the other's mark. It takes its own back and tries again later.

mod api;
#[cfg(test)]
mod tests;

use std::{collections::HashMap, convert::Infallible, sync::Arc, time::Duration};

use arcstr::ArcStr;
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};
use tracing::{info, warn};

use rollcall_model::InstanceId;
use rollcall_monitor::checks::{CheckTable, discovered::UID};
use rollcall_runtime::metrics::{kubernetes::Kubernetes as Metrics, set_count};
use rollcall_store::{Store, Topic, folded, row::Health};

use self::api::{Error, Pods};
use crate::gate::{Checks, Condition, Gated};

/// How often pods are looked at whose gate is not settled. No request is made for that.
const POLL: Duration = Duration::from_secs(1);

/// The wait in milliseconds before a failed update is repeated, or a last ready pod is looked at
/// again. It is random so that two agents that have backed off do not meet again.
const RETRY_MILLIS: std::ops::Range<u64> = 5_000..15_000;

/// Maximum length of a condition's message in characters.
const MAX_MESSAGE: usize = 256;

/// Writes to a pod that are remembered until the watch shows them, which it may never do.
const MAX_ECHOES: usize = 16;

/// The readiness gates of one node.
pub struct ReadinessGate<P> {
    pub pods: P,
    pub node: ArcStr,
    pub store: Arc<Store>,
    pub check_table: Arc<CheckTable>,
    pub metrics: Metrics,
}

/// What is known about a pod beyond what the watch says, by its UID.
type Memory = HashMap<String, Progress>;

#[derive(Debug, Default)]
struct Progress {
    /// The condition that the watch has shown last.
    observed: Option<Condition>,
    /// The same, or what has been written since.
    current: Option<Condition>,
    /// What has been written and not come back through the watch yet, oldest first.
    echoes: Vec<Condition>,
    /// Whether this agent has itself found the pod critical.
    was_critical: bool,
    retry_at: Option<Instant>,
}

impl Progress {
    /// Takes what the watch shows. The late echo of an earlier write must not undo a later one.
    fn observe(&mut self, condition: Option<Condition>) {
        if std::mem::replace(&mut self.observed, condition) == condition {
            return;
        }
        if let Some(at) = self.echoes.iter().position(|echo| Some(*echo) == condition) {
            self.echoes.drain(..=at);
        } else {
            self.echoes.clear();
            self.current = condition;
        }
    }

    /// A pod that an earlier agent has taken out has to answer before it is let in again: this one
    /// has never reached it, but perhaps because it is down.
    fn may_become(&self, wanted: Condition) -> bool {
        let is_inherited = self.current == Some(Condition::Critical) && !self.was_critical;
        !(is_inherited && wanted == Condition::Unreachable)
    }

    fn wrote(&mut self, condition: Condition) {
        self.current = Some(condition);
        if self.echoes.len() == MAX_ECHOES {
            self.echoes.remove(0);
        }
        self.echoes.push(condition);
    }
}

impl<P: Pods> ReadinessGate<P> {
    /// Runs for ever.
    pub async fn run(self, mut gated: watch::Receiver<Vec<Gated>>) -> Infallible {
        for result in ["success", "failure"] {
            self.metrics.gate_updates.with_label_values(&[result]);
        }
        let mut memory = Memory::new();
        let mut published = self.store.listen(&[Topic::NodeChecks(folded(&self.node).into())]);
        loop {
            let pods = gated.borrow_and_update().clone();
            memory.retain(|uid, _| pods.iter().any(|pod| pod.uid == *uid));
            let mut is_settled = true;
            for pod in &pods {
                is_settled &= self.reconcile(pod, memory.entry(pod.uid.clone()).or_default()).await;
            }
            self.count(&memory);
            tokio::select! {
                Ok(()) = gated.changed() => {}
                () = published.changed() => {}
                () = sleep(POLL), if !is_settled => {}
            }
        }
    }

    /// Brings one pod's condition in line. Returns whether nothing is left to do or to wait for.
    async fn reconcile(&self, pod: &Gated, progress: &mut Progress) -> bool {
        progress.observe(pod.condition);
        let (wanted, message) = match &pod.checks {
            Checks::Pending => return true,
            Checks::None => (Condition::NoChecks, "rollcall has no check for this pod".to_owned()),
            Checks::Running(instance) => match self.verdict(instance, &pod.uid) {
                Some(verdict) => verdict,
                None => return false,
            },
        };
        progress.was_critical |= wanted == Condition::Critical;
        if progress.current == Some(wanted) || !progress.may_become(wanted) {
            progress.retry_at = None;
            return true;
        }
        if progress.retry_at.is_some_and(|at| Instant::now() < at) {
            return false;
        }
        let result = if wanted.is_true() || !progress.current.is_some_and(Condition::is_true) {
            self.set(pod, progress, wanted, &message).await
        } else {
            self.withdraw(pod, progress, &message).await
        };
        if let Err(error) = result {
            self.metrics.gate_updates.with_label_values(&["failure"]).inc();
            warn!(namespace = pod.namespace, pod = pod.name, %error, "Cannot update readiness gate");
        }
        let is_done = progress.current == Some(wanted);
        let wait = Duration::from_millis(rand::random_range(RETRY_MILLIS));
        progress.retry_at = (!is_done).then(|| Instant::now() + wait);
        is_done
    }

    /// What the published status calls for, with a message; `None` while it is unknown.
    fn verdict(&self, instance: &InstanceId, uid: &str) -> Option<(Condition, String)> {
        let listed = self.check_table.instance(instance.as_str())?;
        let graces = self.check_table.graces();
        let unreachable = listed.checks.iter().filter(|check| graces.is_unreachable(check));
        let unreachable: Vec<_> = unreachable.map(|check| check.definition.id.as_str()).collect();
        let tables = self.store.read();
        let row = tables.instance(&self.node, instance.as_str())?;
        row.meta.get(UID).filter(|own| *own == uid)?;
        let checks: Vec<_> = tables.instance_checks(&self.node, instance.as_str()).collect();
        if let Some(check) = checks.iter().find(|row| row.judged && row.status == Health::Critical)
        {
            let message = format!("{} is critical: {}", check.id(), check.output());
            return Some((Condition::Critical, message.chars().take(MAX_MESSAGE).collect()));
        }
        if checks.iter().any(|row| !row.judged && !unreachable.contains(&&*row.run)) {
            None
        } else if unreachable.is_empty() {
            Some((Condition::Passing, "no check is critical".to_owned()))
        } else {
            let message = format!("rollcall cannot reach {}", unreachable.join(", "));
            Some((Condition::Unreachable, message))
        }
    }

    /// Takes a pod out, unless it is the last ready one.
    async fn withdraw(
        &self,
        pod: &Gated,
        progress: &mut Progress,
        message: &str,
    ) -> Result<(), Error> {
        if progress.current == Some(Condition::LastReadyPod) && !self.pods.has_stand_in(pod).await?
        {
            return Ok(());
        }
        self.set(pod, progress, Condition::Withdrawing, message).await?;
        let has_stand_in = self.pods.has_stand_in(pod).await?;
        let condition = if has_stand_in { Condition::Critical } else { Condition::LastReadyPod };
        self.set(pod, progress, condition, message).await
    }

    async fn set(
        &self,
        pod: &Gated,
        progress: &mut Progress,
        condition: Condition,
        message: &str,
    ) -> Result<(), Error> {
        let is_transition = progress.current.map(Condition::is_true) != Some(condition.is_true());
        self.pods.set_condition(pod, condition, message, is_transition).await?;
        progress.wrote(condition);
        self.metrics.gate_updates.with_label_values(&["success"]).inc();
        let (namespace, reason) = (&pod.namespace, condition.as_str());
        info!(namespace, pod = pod.name, ready = condition.is_true(), reason, "Readiness gate set");
        Ok(())
    }

    fn count(&self, memory: &Memory) {
        let state = |progress: &Progress| match progress.current {
            Some(Condition::LastReadyPod) => "last_ready",
            Some(condition) if condition.is_true() => "ready",
            Some(_) | None => "unready",
        };
        for name in ["ready", "unready", "last_ready"] {
            let count = memory.values().filter(|progress| state(progress) == name).count();
            set_count(&self.metrics.gate_pods.with_label_values(&[name]), count);
        }
    }
}
