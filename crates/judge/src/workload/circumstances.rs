//! What happened shortly before a workload failed: a rollout of it, or the outage of something that it needs.
//!
//! Both add to the cause, and such an outage shares its incident. Neither changes a verdict, or withholds an alert.

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use super::{Link, MINUTE, Millis, pod::Pod};
use crate::page::timing::RELAPSE;

/// How long before a failure a rollout is mentioned, and an outage.
const ROLLOUT_WITHIN: Millis = 30 * MINUTE;
const OUTAGE_WITHIN: Millis = 10 * MINUTE;

/// How long after it an outage may be noticed that has caused it.
const NOTICED_WITHIN: Millis = 15_000;

/// Times that differ by less are not told apart.
const SAME_TIME: Millis = 1000;

/// A successor of the hub reads it: a new field needs a default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Circumstances {
    /// Those of the pods that it had last, and the images of the newest by container.
    releases: Vec<u64>,
    images: Vec<(ArcStr, ArcStr)>,
    pub(super) rollout: Option<Rollout>,
    /// When its condition last became worse, unless it is fine.
    began: Option<Millis>,
    /// What is said of that moment.
    need: Option<String>,
    change: Option<String>,
    #[serde(default)]
    pub(super) link: Option<Link>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Rollout {
    at: Millis,
    release: u64,
    what: String,
}

/// How a workload that has just failed is connected to the rest of its cluster.
#[derive(Debug, Default)]
pub struct Ties {
    pub needs: Vec<Need>,
    /// The [`Link::group`] of its own outage, if it may yet turn out to be one with others.
    pub group: Option<ArcStr>,
}

/// Something that a workload needs, and that is out: a Service that it names, DNS, or the path through Services.
#[derive(Debug, Clone)]
pub struct Need {
    /// Such as `its REDIS_URL names redis.shop, which went down`.
    pub statement: String,
    pub link: Link,
    pub out_since: Millis,
}

impl Circumstances {
    /// Notes a rollout if a pod is of a release that no pod was before.
    pub(super) fn follow_pods(&mut self, pods: &[&Pod], now: Millis) {
        self.rollout.take_if(|it| (now - it.at).abs() > ROLLOUT_WITHIN);
        let live = || pods.iter().filter(|it| !it.is_ending);
        let Some(newest) = live().max_by_key(|it| it.created) else { return };
        if self.releases.is_empty() {
            if let Some(old) = live().find(|it| it.release != newest.release) {
                let first = live().filter(|it| it.release == newest.release);
                let at = first.map(|it| it.created).min().unwrap_or(now);
                self.rollout = Some(Rollout::new(&old.images, newest, at));
            }
        } else if let Some(new) = live().find(|it| !self.releases.contains(&it.release)) {
            self.rollout = Some(Rollout::new(&self.images, new, now));
        }
        self.releases.clear();
        for pod in live() {
            if !self.releases.contains(&pod.release) {
                self.releases.push(pod.release);
            }
        }
        // It has been taken back.
        self.rollout.take_if(|it| !self.releases.contains(&it.release));
        self.images.clone_from(&newest.images);
    }

    pub(super) fn worsen(&mut self, at: Millis) {
        self.began = Some(at);
        let recent =
            self.rollout.as_ref().filter(|it| (0..=ROLLOUT_WITHIN).contains(&(at - it.at)));
        if let Some(Rollout { what, at: then, .. }) = recent {
            self.change = Some(format!("{what} {}", earlier(at - then)));
        }
    }

    pub(super) fn recover(&mut self) {
        (self.began, self.need, self.change, self.link) = (None, None, None, None);
    }

    pub(super) fn awaits_needs(&self, now: Millis) -> bool {
        self.began.is_some_and(|it| (now - it).abs() <= NOTICED_WITHIN)
    }

    /// Takes the first of the needs that went down around the failure.
    pub(super) fn add_ties(&mut self, Ties { needs, group }: Ties) {
        let Some(began) = self.began else { return };
        self.link = self.link.take().or(group.map(|group| Link { group, summary: None }));
        let recent = needs.into_iter().filter(|it| began - it.out_since <= OUTAGE_WITHIN);
        if let Some(Need { statement, link, out_since }) = recent.min_by_key(|it| it.out_since) {
            self.need = Some(format!("{statement} {}", earlier(began - out_since)));
            if began - out_since <= RELAPSE {
                self.link = Some(link);
            }
        }
    }

    /// After a failed fix, the rollout that began the outage would read as that of the fix.
    pub(super) fn statements(&self, has_failed_fix: bool) -> impl Iterator<Item = &String> {
        self.need.iter().chain(self.change.as_ref().filter(|_| !has_failed_fix))
    }
}

impl Rollout {
    fn new(before: &[(ArcStr, ArcStr)], pod: &Pod, at: Millis) -> Self {
        let replaced = pod.images.iter().find_map(|(container, image)| {
            let (_, old) = before.iter().find(|(name, old)| name == container && old != image)?;
            Some(format!("image {image} replaced {old}"))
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
