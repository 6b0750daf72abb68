//! What happened shortly before a workload failed: a rollout of it, or the outage of something that it needs.
//!
//! Both add to the cause, and such an outage shares its incident. Neither changes a verdict, or withholds an alert.

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use rollcall_model::Millis;

use super::{
    pod::{Image, Pod},
    timing::MINUTE,
    verdict::Link,
};
use crate::page::timing::RELAPSE;

/// How long before a failure a rollout is mentioned, and an outage.
const ROLLOUT_WITHIN: Millis = 30 * MINUTE;
const OUTAGE_WITHIN: Millis = 10 * MINUTE;

/// How long after it an outage may be noticed that has caused it. kubelet needs three probes for a pod, and Kubernetes
/// almost a minute for a dead node.
const POD_NOTICED_WITHIN: Millis = 40_000;
const NOTICED_WITHIN: Millis = 75_000;

/// Times that differ by less are not told apart.
const SAME_TIME: Millis = 1000;

/// The recent past of a workload. A successor of the hub reads it: a new field needs a default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Circumstances {
    /// The releases of the pods that it had last.
    releases: Vec<u64>,
    /// The images of the newest of these pods.
    images: Vec<Image>,
    pub(super) rollout: Option<Rollout>,
    /// When its condition last became worse, unless it is fine.
    began: Option<Millis>,
    /// For how long that had been withheld.
    #[serde(default)]
    withheld: Millis,
    /// What the cause says of an outage around that moment.
    need: Option<String>,
    /// What the cause says of a rollout before that moment.
    change: Option<String>,
    #[serde(default)]
    pub(super) link: Option<Link>,
}

/// The appearance of a new release.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Rollout {
    at: Millis,
    release: u64,
    /// The change in words, such as `image web:1.8 replaced web:1.7`.
    what: String,
}

/// How a workload that has just failed is connected to the rest of its cluster.
#[derive(Debug, Default)]
pub struct Ties {
    pub needs: Vec<Need>,
    /// The [`Link::group`] of its own outage, if it may yet turn out to be one with others.
    pub group: Option<ArcStr>,
}

/// Something that a workload needs, and that is out: a Service or a host that it names, DNS, or the path through
/// Services.
#[derive(Debug, Clone)]
pub struct Need {
    /// Such as `its REDIS_URL names redis.shop, which went down`.
    pub statement: String,
    pub link: Link,
    pub out_since: Millis,
    /// Whether it has gone with a node.
    pub is_of_node: bool,
}

impl Need {
    /// Whether it is one outage with a failure at that time. An older one is only worth a mention.
    pub const fn explains(&self, failed_at: Millis) -> bool {
        failed_at - self.out_since <= RELAPSE && !self.is_later_than(failed_at)
    }

    /// Whether it is too late to have caused a failure at that time. It may be a restart that was meant as a remedy.
    const fn is_later_than(&self, failed_at: Millis) -> bool {
        let lag = if self.is_of_node { NOTICED_WITHIN } else { POD_NOTICED_WITHIN };
        self.out_since - failed_at > lag
    }
}

impl Circumstances {
    /// Notes a rollout if a pod is of a release that no pod was before.
    pub(super) fn follow_pods(&mut self, pods: &[&Pod], now: Millis) {
        if self.rollout.as_ref().is_some_and(|rollout| (now - rollout.at).abs() > ROLLOUT_WITHIN) {
            self.rollout = None;
        }
        let live = || pods.iter().filter(|pod| !pod.is_ending);
        let Some(newest) = live().max_by_key(|pod| pod.created) else { return };
        if self.releases.is_empty() {
            // When a workload is first seen, only pods of two releases show a rollout.
            if let Some(old) = live().find(|pod| pod.release != newest.release) {
                let of_newest = live().filter(|pod| pod.release == newest.release);
                let at = of_newest.map(|pod| pod.created).min().unwrap_or(now);
                self.rollout = Some(Rollout::new(&old.images, newest, at));
            }
        } else if let Some(new) = live().find(|pod| !self.releases.contains(&pod.release)) {
            self.rollout = Some(Rollout::new(&self.images, new, now));
        }
        self.releases.clear();
        for pod in live() {
            if !self.releases.contains(&pod.release) {
                self.releases.push(pod.release);
            }
        }
        // A rollout of which no pod is left has been taken back.
        if self.rollout.as_ref().is_some_and(|rollout| !self.releases.contains(&rollout.release)) {
            self.rollout = None;
        }
        self.images.clone_from(&newest.images);
    }

    /// Notes that the condition has become worse, and words the rollout that came shortly before the failure.
    pub(super) fn worsen(&mut self, at: Millis, failed_at: Millis) {
        self.began = Some(at);
        self.withheld = at - failed_at;
        let Some(rollout) = &self.rollout else { return };
        let age = failed_at - rollout.at;
        if (0..=ROLLOUT_WITHIN).contains(&age) {
            self.change = Some(format!("{} {}", rollout.what, earlier(age)));
        }
    }

    pub(super) fn recover(&mut self) {
        self.began = None;
        self.withheld = 0;
        self.need = None;
        self.change = None;
        self.link = None;
    }

    /// When its condition was first due to become what it is, unless it is fine.
    pub(super) fn failed_at(&self) -> Option<Millis> {
        Some(self.began? - self.withheld)
    }

    /// Whether a failure at that time has closely followed a rollout, or has been tied to a known outage.
    pub(super) fn explain(&self, failed_at: Millis) -> bool {
        self.rollout.as_ref().is_some_and(|rollout| failed_at - rollout.at <= RELAPSE)
            || self.link.as_ref().is_some_and(Link::follows_known_outage)
    }

    pub(super) fn awaits_needs(&self, now: Millis) -> bool {
        self.began.is_some_and(|began| (now - began).abs() <= NOTICED_WITHIN)
    }

    /// Takes the first of the needs that went down around the failure.
    pub(super) fn add_ties(&mut self, Ties { needs, group }: Ties) {
        let Some(began) = self.failed_at() else { return };
        if self.link.is_none() {
            self.link = group.map(|group| Link { group, summary: None });
        }
        let recent = needs
            .into_iter()
            .filter(|need| began - need.out_since <= OUTAGE_WITHIN && !need.is_later_than(began));
        let first = recent.min_by_key(|need| (!need.explains(began), need.out_since));
        let Some(first) = first else { return };
        let age = began - first.out_since;
        self.need = Some(format!("{} {}", first.statement, earlier(age)));
        if first.explains(began) {
            self.link = Some(first.link);
        }
    }

    /// What is added to the cause.
    pub(super) fn statements(&self, has_failed_fix: bool) -> impl Iterator<Item = &String> {
        // After a failed fix, the rollout that began the outage would read as that of the fix.
        let change = if has_failed_fix { None } else { self.change.as_ref() };
        self.need.iter().chain(change)
    }
}

impl Rollout {
    fn new(before: &[Image], pod: &Pod, at: Millis) -> Self {
        let replaced = pod.images.iter().find_map(|new| {
            let old =
                before.iter().find(|old| old.container == new.container && old.name != new.name)?;
            Some(format!("image {} replaced {}", new.name, old.name))
        });
        let what = replaced.unwrap_or_else(|| "a new revision was rolled out".to_owned());
        Self { at, release: pod.release, what }
    }
}

fn earlier(time: Millis) -> String {
    match time {
        ..SAME_TIME => "at about the same time".to_owned(),
        _ if time < 2 * MINUTE => format!("{} s earlier", time / 1000),
        _ => format!("{} minutes earlier", time / MINUTE),
    }
}
