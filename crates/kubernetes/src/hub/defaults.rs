//! Leaves out the objects of the namespaces that are not selected, and gives the others their Namespace's defaults.

use std::{collections::HashSet, sync::Arc};

use rollcall_source::kubernetes::Config;

use super::{objects::Objects, summary::Key};
use crate::service::Shared;

impl Objects {
    /// Copies only the summaries that this changes. Their profiles are put together when they are judged.
    pub(super) fn apply_namespaces(&mut self, config: &Config) {
        let Self { pods, owners, services, shared, namespaces, .. } = self;
        // A controller that opts in undoes the opt-out of its Namespace, also for its pods.
        let opted_in = owners.iter().filter(|owner| owner.opts_in);
        let opted_in: HashSet<Key> = opted_in.map(|owner| owner.key.clone()).collect();
        let probe = |default: Option<bool>, owner: &Key| {
            default.filter(|is_on| *is_on || !opted_in.contains(owner))
        };
        owners.retain_mut(|owner| {
            let Some(defaults) = namespaces.defaults(&owner.key.namespace) else { return false };
            let is_watched = config.watches(owner.probe.or(probe(defaults.probe, &owner.key)));
            if is_watched != owner.is_watched {
                Arc::make_mut(owner).is_watched = is_watched;
            }
            true
        });
        pods.retain_mut(|pod| {
            let Some(defaults) = namespaces.defaults(&pod.owner.namespace) else { return false };
            let is_watched = config.watches(pod.probe.or(probe(defaults.probe, &pod.owner)));
            if let Some(changed) = pod.within(defaults, is_watched) {
                *pod = Arc::new(changed);
            }
            true
        });
        services.retain_mut(|service| {
            let Some(defaults) = namespaces.defaults(&service.namespace) else { return false };
            if service.is_watched && !service.opts_in && defaults.probe == Some(false) {
                Arc::make_mut(service).is_watched = false;
            }
            true
        });
        *shared = shared.iter().filter_map(|target| Shared::within(target, namespaces)).collect();
    }
}
