//! What one object says of the [`Profile`] of a service. Other objects fill in what it leaves open.

use arcstr::ArcStr;
use kube::api::ObjectMeta;

use rollcall_model::compact::Pairs;
use rollcall_monitor::profiles::Profile;
use rollcall_source::kubernetes::Config;

use super::annotations::Annotations;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct PartialProfile {
    /// Only those that the user has chosen, by their names.
    pub(super) labels: Pairs,
    pub(super) description: Option<ArcStr>,
    pub(super) runbook_url: Option<ArcStr>,
    pub(super) never_pages: Option<bool>,
}

impl PartialProfile {
    pub(super) fn of(meta: &ObjectMeta, annotations: &Annotations, config: &Config) -> Self {
        Self { labels: labels(meta, config), ..annotations.profile.clone() }
    }

    /// Takes from the other what this one lacks, label by label.
    pub(super) fn or(&self, other: &Self) -> Self {
        let labels = other.labels.iter().chain(&self.labels);
        Self {
            labels: labels.map(|(name, value)| (name.clone(), value.clone())).collect(),
            description: self.description.clone().or_else(|| other.description.clone()),
            runbook_url: self.runbook_url.clone().or_else(|| other.runbook_url.clone()),
            never_pages: self.never_pages.or(other.never_pages),
        }
    }

    pub(super) fn complete(self) -> Profile {
        let Self { labels, description, runbook_url, never_pages } = self;
        Profile { labels, description, runbook_url, never_pages: never_pages == Some(true) }
    }
}

/// The chosen labels of an object.
pub(super) fn labels(meta: &ObjectMeta, config: &Config) -> Pairs {
    config.label_keys.read(|key| meta.labels.as_ref()?.get(key).map(String::as_str))
}
