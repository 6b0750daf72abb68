//! Which namespaces are selected, and the defaults that each has for its objects.
//!
//! The summary of an object does not depend on its Namespace. Readers put the two together, so a change of a Namespace
//! takes effect without another list of its objects. The API server applies `namespace_selector`.

use std::{collections::HashMap, sync::Arc, time::Duration};

use arcstr::ArcStr;
use k8s_openapi::api::core::v1 as core;
use kube::{Api, Client, ResourceExt as _, runtime::watcher};
use tokio::sync::watch;

use rollcall_monitor::profiles::Profile;
use rollcall_runtime::metrics::{Daemon, kubernetes::Kubernetes as Metrics};
use rollcall_source::{SourceId, kubernetes::Config};

use super::{
    annotations::{Annotations, Kind, Tuning},
    events::Problems,
    profile::PartialProfile,
    watch::{Cache, Watch},
};

/// A watch that has metrics like a source.
const NAMESPACES: SourceId = SourceId("kubernetes-namespaces");

#[derive(Debug, PartialEq)]
pub(super) struct Namespace {
    pub(super) name: ArcStr,
    pub(super) is_deleted: bool,
    /// `None` if it has none, as most have.
    defaults: Option<Box<Defaults>>,
    pub(super) problems: Option<Problems>,
}

/// What holds for the objects of a namespace, unless they say otherwise.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Defaults {
    /// Whether its pods are watched. It makes no target of a Service, and lets no pod without an owner page.
    pub(super) probe: Option<bool>,
    pub(super) tuning: Tuning,
    pub(super) startup_grace: Option<Duration>,
    pub(super) maintenance_until: Option<jiff::Timestamp>,
    pub(super) profile: PartialProfile,
}

/// The Namespaces at one moment.
#[derive(Debug, Default)]
pub(super) struct Namespaces {
    /// Empty if they may not be listed.
    known: HashMap<ArcStr, Arc<Namespace>>,
    /// Whether only these are selected.
    is_selection: bool,
    no_defaults: Defaults,
}

impl Namespace {
    /// `None` for one that makes no difference.
    pub(super) fn of(it: &core::Namespace, config: &Config) -> Option<Self> {
        let name = it.metadata.name.as_deref().filter(|it| config.selects(it))?;
        let read = Annotations::read(Kind::Namespace, it.annotations());
        let profile = PartialProfile::of(&it.metadata, &read, config);
        let Annotations { probe, tuning, startup_grace, maintenance_until, problems, .. } = read;
        let defaults = Defaults { probe, tuning, startup_grace, maintenance_until, profile };
        Some(Self {
            name: name.into(),
            is_deleted: it.metadata.deletion_timestamp.is_some(),
            defaults: (defaults != Defaults::default()).then(|| Box::new(defaults)),
            problems: Problems::of(it, Kind::Namespace, problems),
        })
    }
}

impl Namespaces {
    pub(super) fn new(all: impl IntoIterator<Item = Arc<Namespace>>, config: &Config) -> Self {
        Self {
            known: all.into_iter().map(|it| (it.name.clone(), it)).collect(),
            is_selection: config.has_namespace_selector(),
            no_defaults: Defaults::default(),
        }
    }

    /// `None` until they have been read, or have been refused to a daemon that can do without them.
    pub(super) fn of(cache: &Cache<Namespace>, config: &Config) -> Option<Self> {
        Some(Self::new(cache.list()?, config))
    }

    /// `None` if `namespace_selector` leaves it out.
    pub(super) fn defaults(&self, namespace: &str) -> Option<&Defaults> {
        match self.known.get(namespace) {
            Some(known) => Some(known.defaults.as_deref().unwrap_or(&self.no_defaults)),
            None => (!self.is_selection).then_some(&self.no_defaults),
        }
    }

    /// An object's profile, with what its Namespace adds.
    pub(super) fn profile(&self, namespace: &str, own: &PartialProfile) -> Profile {
        own.or(&self.defaults(namespace).unwrap_or(&self.no_defaults).profile).complete()
    }

    /// In no particular order.
    pub(super) fn all(&self) -> impl Iterator<Item = &Namespace> {
        self.known.values().map(Arc::as_ref)
    }
}

/// The metrics for an agent's watch. Without a selector, a role that the user has written need not allow it, and so
/// they are exported nowhere.
pub(super) fn metrics_of_agent(config: &Config, exported: &Metrics) -> Metrics {
    if config.has_namespace_selector() {
        exported.clone()
    } else {
        Metrics::register(&Daemon::new())
    }
}

/// Also returns what keeps the cache up to date.
pub(super) fn follow<'a>(
    config: &'a Config,
    client: &'a Client,
    metrics: &'a Metrics,
) -> (watch::Receiver<Cache<Namespace>>, impl Future<Output = ()> + Send + 'a) {
    // A hub tells from an empty list that it is refused.
    let keeps_all = config.is_hub() || config.has_namespace_selector();
    let summarise = move |it: &core::Namespace| {
        Namespace::of(it, config)
            .filter(|it| keeps_all || it.defaults.is_some() || it.problems.is_some())
    };
    // They are small enough for large pages.
    let (reader, watch) = Watch::of_hub(NAMESPACES, summarise, metrics);
    let watch = if config.has_namespace_selector() { watch } else { watch.optional() };
    let selected = watcher::Config::default().labels(&config.namespace_selector);
    (reader, async move { watch.run(client, Api::all, selected).await })
}
