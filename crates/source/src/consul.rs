//! Follows the external nodes in the catalog of another Consul, and their checks.
//!
//! An instance is called `consul:NODE/SERVICE_ID`, and a node is `consul:NODE` of the service
//! `external-nodes`. Checks with gRPC, UDP, H2PING, `DisableRedirects` or `TCPUseTLS` are left
//! alone, because Consul can drop these from a definition when a status is written.
//! It also drops `Type` and `OutputMaxSize`.

use std::sync::Arc;

use futures_util::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use tokio::sync::watch;

mod config;
mod list;
#[cfg(test)]
mod tests;

use rollcall_definition::CheckTls;
use rollcall_model::clock;
use rollcall_outbound::consul::Api;

use self::list::{Converter, Listing};
pub use self::list::{Followed, HealthCheck};
use crate::{
    Discovered, SourceId,
    feed::{Reading, Source},
};
pub use config::Config;

pub const SOURCE: SourceId = SourceId("consul");

/// The source of Consul's external nodes.
pub struct Catalog {
    name: String,
    updates: BoxStream<'static, Update>,
    /// The one that has arrived and has not been read.
    update: Option<Update>,
    nodes: Progress,
    checks: Progress,
    converter: Converter,
    /// The checks of the last instances, until those are stored.
    pending: Vec<Followed>,
    /// The checks that are probed, as Consul has shown them last; none until it has.
    pub followed: watch::Sender<Arc<[Followed]>>,
}

/// The answer to one of the two blocking queries.
enum Update {
    Nodes(Result<Vec<list::Node>, String>),
    Checks(Result<Vec<HealthCheck>, String>),
}

/// What is known about one of them.
#[derive(Debug, Default)]
struct Progress {
    has_answered: bool,
    problem: Option<String>,
}

impl Progress {
    /// Returns whether the answer is a list.
    fn take<T>(&mut self, answer: Result<T, String>, list: &mut T) -> bool {
        self.problem = answer.map(|new| *list = new).err();
        self.has_answered |= self.problem.is_none();
        self.problem.is_none()
    }
}

impl Catalog {
    /// `selection` is the query that selects the nodes.
    pub fn new(api: &Arc<Api>, selection: &str, tls: CheckTls) -> Self {
        let nodes = Arc::clone(api).follow(format!("/v1/catalog/nodes?{selection}"));
        let checks = Arc::clone(api).follow(format!("/v1/health/state/any?{selection}"));
        Self {
            name: api.name().to_owned(),
            updates: stream::select(nodes.map(Update::Nodes), checks.map(Update::Checks)).boxed(),
            update: None,
            nodes: Progress::default(),
            checks: Progress::default(),
            converter: Converter::new(tls),
            pending: Vec::new(),
            followed: watch::Sender::default(),
        }
    }

    /// Until both queries have answered, a part of the listing is that of the copy, or missing.
    const fn is_live(&self) -> bool {
        self.nodes.has_answered && self.checks.has_answered
    }
}

impl Source for Catalog {
    type Contents = Listing;

    const WHAT: &str = "Consul's catalog";
    const IS_VOLATILE: bool = true;

    async fn changed(&mut self) {
        self.update = self.updates.next().await;
    }

    async fn read(&mut self, listing: &mut Listing) -> Reading {
        let is_list = match self.update.take() {
            Some(Update::Nodes(nodes)) => self.nodes.take(nodes, &mut listing.nodes),
            Some(Update::Checks(checks)) => self.checks.take(checks, &mut listing.checks),
            None => false,
        };
        let problem = self.nodes.problem.as_ref().or(self.checks.problem.as_ref());
        let problem = problem.map(|problem| format!("{}: {problem}", self.name));
        Reading { is_new: is_list && self.is_live(), is_due: false, problem }
    }

    fn instances(&mut self, listing: &Listing) -> Vec<Discovered> {
        let (found, followed) = self.converter.convert(listing, clock::now());
        self.pending = followed;
        found
    }

    fn applied(&mut self, is_stored: bool) {
        if is_stored && self.is_live() {
            self.followed.send_replace(std::mem::take(&mut self.pending).into());
        }
    }
}
