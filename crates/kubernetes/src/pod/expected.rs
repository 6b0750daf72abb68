//! The checks that a pod's agent makes, as far as a hub has to know them.

use std::time::Duration;

use arcstr::ArcStr;
use k8s_openapi::api::core::v1::PodSpec;

use rollcall_judge::{incident::Millis, workload::probe::Role};

use super::{probes::Inherited, spec_containers};
use crate::{
    annotations::{Annotations, Family, Tuning},
    check::Timing,
};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Expected {
    pub(crate) id: ArcStr,
    pub(crate) role: Role,
    pub(crate) interval: Millis,
}

impl Expected {
    pub(crate) fn all(spec: &PodSpec, annotations: &Annotations) -> Vec<Self> {
        let Tuning { interval, expected_status, body_contains, .. } = &annotations.tuning;
        // Then it asks something else than kubelet does.
        let is_tuned = expected_status.is_some()
            || body_contains.is_some()
            || matches!(annotations.family, Family::Ipv4 | Family::Ipv6);
        let new = |id: &str, role, usual: Duration| Self {
            id: id.into(),
            role: if is_tuned { Role::Other } else { role },
            interval: interval.unwrap_or(usual).as_millis().try_into().unwrap_or(Millis::MAX),
        };
        let containers = spec_containers(spec).filter(|_| annotations.inherit != Some(false));
        let inherited = containers.filter_map(Inherited::of);
        let inherited = inherited.map(|it| new(&it.draft.id, it.role, it.draft.timing.interval));
        let annotated = annotations.checks.iter();
        inherited
            .chain(annotated.map(|it| new(&it.id, Role::Other, Timing::default().interval)))
            .collect()
    }

    /// The role and the interval of the check with this id. One at a second address is not kubelet's.
    pub(crate) fn find(all: &[Self], id: &str) -> Option<(Role, Millis)> {
        let named = |id: &str| all.iter().find(|it| it.id == id);
        named(id).map(|it| (it.role, it.interval)).or_else(|| {
            let first = id.strip_suffix("-ipv4").or(id.strip_suffix("-ipv6"))?;
            Some((Role::Other, named(first)?.interval))
        })
    }
}
