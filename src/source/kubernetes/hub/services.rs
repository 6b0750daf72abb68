//! Which workloads a Service leads to.

use std::collections::BTreeMap;

use arcstr::ArcStr;
use k8s_openapi::api::core::v1 as core;

use super::references::service_key;
use crate::{model::hash, source::kubernetes::Config};

/// The labels of a pod, or a selector, as hashes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Labels(Box<[u64]>);

/// What is kept of a Service that has a selector.
#[derive(Debug, PartialEq)]
pub(super) struct Service {
    pub(super) namespace: ArcStr,
    pub(super) name: ArcStr,
    selector: Labels,
}

impl Labels {
    pub(super) fn of(labels: Option<&BTreeMap<String, String>>) -> Self {
        Self(labels.into_iter().flatten().map(|(key, value)| hash::check(key, value)).collect())
    }
}

impl Service {
    pub(super) fn of(service: &core::Service, config: &Config) -> Option<Self> {
        let namespace = service.metadata.namespace.as_deref().filter(|it| config.selects(it))?;
        let selector = Labels::of(service.spec.as_ref()?.selector.as_ref());
        let name = service.metadata.name.as_deref().filter(|_| !selector.0.is_empty())?;
        Some(Self { namespace: namespace.into(), name: name.into(), selector })
    }

    pub(super) fn key(&self) -> u64 {
        service_key(&self.namespace, &self.name)
    }

    pub(super) fn selects(&self, labels: &Labels) -> bool {
        self.selector.0.iter().all(|it| labels.0.contains(it))
    }
}
