//! Which workloads a Service leads to.

use std::collections::BTreeMap;

use arcstr::ArcStr;
use k8s_openapi::api::core::v1 as core;
use kube::ResourceExt as _;

use rollcall_model::hash;
use rollcall_source::kubernetes::Config;

use super::references::service_key;
use crate::{
    annotations::{Annotations, Kind},
    profile::PartialProfile,
};

/// The labels of a pod, or a selector, as hashes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Labels {
    hashes: Box<[u64]>,
}

/// What is kept of a Service that has a selector.
#[derive(Debug, Clone, PartialEq)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(super) struct Service {
    pub(super) namespace: ArcStr,
    pub(super) name: ArcStr,
    selector: Labels,
    /// Whether it is an outage if it loses its pods.
    pub(super) is_watched: bool,
    /// Whether it asks to be probed.
    pub(super) opts_in: bool,
    pub(super) profile: PartialProfile,
    /// Whether it selects by a role that some pod must always have.
    pub(super) selects_primary: bool,
    /// Whether it leads to the cluster's DNS.
    pub(super) is_dns: bool,
    /// The [`address_key`] of each of its addresses with each of its ports.
    pub(super) addresses: Box<[u64]>,
}

/// A digest of an IP address or of the name of a load balancer, with a port.
pub(super) fn address_key(host: &str, port: u16) -> u64 {
    hash::check(host, &port.to_string())
}

fn addresses(service: &core::Service, spec: &core::ServiceSpec) -> Box<[u64]> {
    let balancers = service.status.iter().flat_map(|status| &status.load_balancer);
    let balancers = balancers.flat_map(|balancer| balancer.ingress.iter().flatten());
    let outer = balancers.flat_map(|balancer| balancer.ip.iter().chain(&balancer.hostname));
    // The first of `clusterIPs` is `clusterIP`.
    let inner = spec.cluster_ip.iter().chain(spec.cluster_ips.iter().flatten().skip(1));
    let hosts = inner.chain(spec.external_ips.iter().flatten()).chain(outer);
    let ports = || spec.ports.iter().flatten().filter_map(|port| u16::try_from(port.port).ok());
    hosts.flat_map(|host| ports().map(move |port| address_key(host, port))).collect()
}

impl Labels {
    pub(super) fn of(labels: Option<&BTreeMap<String, String>>) -> Self {
        let pairs = labels.into_iter().flatten();
        Self { hashes: pairs.map(|(key, value)| hash::check(key, value)).collect() }
    }
}

impl Service {
    pub(super) fn of(service: &core::Service, config: &Config) -> Option<Self> {
        let namespace =
            service.metadata.namespace.as_deref().filter(|namespace| config.selects(namespace))?;
        let name = service.metadata.name.as_deref()?;
        let spec = service.spec.as_ref()?;
        let selector = spec.selector.as_ref().filter(|selector| !selector.is_empty())?;
        let annotations = Annotations::read(Kind::Service, service.annotations());
        // With a label selector, it may have pods that the hub does not see.
        let is_watched = config.label_selector.is_empty()
            && service.metadata.deletion_timestamp.is_none()
            && spec.type_.as_deref() != Some("ExternalName")
            && annotations.probe != Some(false);
        let selects_primary = selector
            .values()
            .any(|value| ["primary", "master", "leader"].contains(&value.as_str()));
        let label = service.labels().get("k8s-app").map(String::as_str);
        let is_dns = matches!(
            (namespace, name, label),
            ("kube-system", "kube-dns", _)
                | ("kube-system", _, Some("kube-dns"))
                | ("openshift-dns", "dns-default", _)
        );
        Some(Self {
            namespace: namespace.into(),
            name: name.into(),
            selector: Labels::of(Some(selector)),
            is_watched,
            opts_in: annotations.probe == Some(true),
            profile: PartialProfile::of(&service.metadata, &annotations, config),
            selects_primary,
            is_dns,
            addresses: addresses(service, spec),
        })
    }

    pub(super) fn key(&self) -> u64 {
        service_key(&self.namespace, &self.name)
    }

    /// A digest of its selector.
    pub(super) fn digest(&self) -> u64 {
        self.selector.hashes.iter().copied().fold(0, u64::wrapping_add)
    }

    pub(super) fn selects(&self, labels: &Labels) -> bool {
        self.selector.hashes.iter().all(|label| labels.hashes.contains(label))
    }
}
