//! Instances from lists in the formats of Prometheus' `file_sd` and `http_sd`, and from etcd.
//!
//! Labels that are empty or begin with `__` do not become metadata. The id of a target that is a
//! URL has a hash of its path. A host without a port gets the list's `port`, or else 80 or 443 for
//! HTTP checks.

use std::{collections::BTreeMap, time::Duration};

use tokio::time::{Interval, MissedTickBehavior, interval};
use tracing::warn;

pub mod etcd;
mod format;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod group;
mod read;
#[cfg(test)]
mod tests;

use rollcall_outbound::{Outbound, http::Destination};
use rollcall_store::row::Service;

pub use self::group::Template;
use self::{format::Group, read::Reader};
use super::{
    Discovered, SourceId,
    feed::{Reading, Source},
};

/// The groups of targets by the file or key that they are from; those from a URL have an empty key.
type Contents = BTreeMap<String, Vec<Group>>;

/// The key of the targets that were taken from the registry for want of a copy. They stay until
/// every part of the list has been read, and sort last, so that what has been read comes first.
const RECOVERED: &str = "\u{10ffff}registry";

/// A validated entry of `discovery`.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct List {
    #[doc(hidden)]
    pub origin: Origin,
    #[doc(hidden)]
    pub refresh: Duration,
    #[doc(hidden)]
    pub template: Template,
}

/// Where a list comes from.
#[derive(Debug, Clone, PartialEq)]
pub enum Origin {
    /// Paths, which may have wildcards.
    Files(Vec<String>),
    Url(Box<Destination>),
    Etcd(Box<etcd::Prefix>),
}

impl List {
    #[doc(hidden)]
    pub const fn new(origin: Origin, refresh: Duration, template: Template) -> Self {
        Self { origin, refresh, template }
    }

    /// Makes the id of its source, which lives as long as the process: call it only at startup.
    #[doc(hidden)]
    pub fn source(&self) -> SourceId {
        SourceId(format!("sd-{}", self.template.name).leak())
    }
}

/// The source of one list.
#[derive(Debug)]
pub struct Targets {
    id: SourceId,
    template: Template,
    reader: Reader,
    ticks: Interval,
    has_listed: bool,
}

impl Targets {
    pub fn new(id: SourceId, list: &List, outbound: &Outbound) -> Self {
        let (reader, mut ticks) = (Reader::new(list, outbound), interval(list.refresh));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self { id, template: list.template.clone(), reader, ticks, has_listed: false }
    }
}

impl Source for Targets {
    type Contents = Contents;

    async fn changed(&mut self) {
        tokio::select! {
            _ = self.ticks.tick() => {}
            () = self.reader.changed() => {}
        }
    }

    async fn read(&mut self, contents: &mut Contents) -> Reading {
        let (new, problem) = self.reader.read(contents).await;
        let is_new = new != *contents;
        *contents = new;
        // Even an empty first list replaces what the registry has; a failure does not.
        Reading { is_new, is_due: !self.has_listed && problem.is_none(), problem }
    }

    fn recover(&self, rows: &[Service]) -> Option<Contents> {
        let groups = rows.iter().map(|row| self.template.group_of(self.id, row));
        Some(Contents::from([(RECOVERED.to_owned(), groups.collect::<Option<_>>()?)]))
    }

    fn instances(&mut self, contents: &Contents) -> Vec<Discovered> {
        self.has_listed = true;
        let (all, problems) = self.template.apply(self.id, contents.values().flatten());
        if let Some(first) = problems.first() {
            warn!(
                source = self.id.0,
                count = problems.len(),
                first,
                "Invalid targets or labels are left out"
            );
        }
        let found = |registration| Discovered { registration, graces: Vec::new(), revision: 0 };
        all.into_iter().map(found).collect()
    }
}
