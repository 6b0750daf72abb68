//! What is said of a service that is slow or warns, and when that is withheld.

use std::collections::BTreeMap;

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use super::{Notice, Notices, Topic};
use crate::incidents::Incidents;

/// The services whose warning may go on, each with its symptom while that is due.
pub type Warnings = BTreeMap<ArcStr, Option<Symptom>>;

/// What is wrong with a service that still serves. It is stored in Leases.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Symptom {
    pub is_slow: bool,
    /// How long a probe takes, such as "1.2 s, where 300 ms is expected", or else what it has put out.
    pub evidence: String,
}

impl Symptom {
    /// Such as "login is slow: 1.2 s, where 300 ms is expected".
    pub fn sentence(&self, service: &str) -> String {
        let predicate = if self.is_slow { "is slow" } else { "warns" };
        let colon = if self.evidence.is_empty() { "" } else { ": " };
        format!("{service} {predicate}{colon}{}", self.evidence)
    }

    /// The same without the words of a target.
    #[must_use]
    pub fn without_output(&self) -> Self {
        if self.is_slow { self.clone() } else { Self::default() }
    }
}

impl Notice {
    /// `example` names a check that shows the symptom.
    pub fn of_warning(service: ArcStr, symptom: Symptom, example: String) -> Self {
        let notice = Self::new(Topic::Warning(service.clone()), [service].into(), example);
        Self { symptom: Some(symptom), ..notice }
    }
}

impl Notices {
    pub fn warnings(&self) -> Warnings {
        let unsettled = self.unsettled.iter().map(|service| (service.clone(), None));
        let due = self
            .due
            .values()
            .filter_map(|notice| Some((notice.topic.warned()?.clone(), notice.symptom.clone())));
        unsettled.chain(due).collect()
    }
}

impl Incidents {
    /// Whether the warning of a service neither begins nor ends: a window mutes it, or a page says more.
    #[doc(hidden)]
    pub fn withholds_warning(&self, service: &str) -> bool {
        let present = self.present();
        let state = present.services.get(service);
        self.mutes.cover(service)
            || state.is_some_and(|state| state.page.is_firing() || state.is_covered)
    }
}
