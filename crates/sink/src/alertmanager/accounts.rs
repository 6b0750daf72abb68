//! The words for each open incident, which all its pages carry. Whichever of them a template shows, it names the root.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
};

use rollcall_model::ServiceName;
use rollcall_monitor::incidents::IncidentState;

use crate::messages::Account;

#[derive(Debug, Default)]
pub(super) struct Accounts {
    /// The incidents from which they were written.
    source: Arc<IncidentState>,
    by_incident: HashMap<String, Account>,
    /// The services whose alerts have the former words. Their own state need not have changed.
    outdated: BTreeSet<ServiceName>,
}

impl Accounts {
    /// Writes them anew, unless they are of the `present` incidents already.
    pub(super) fn follow(&mut self, present: &Arc<IncidentState>) {
        if Arc::ptr_eq(&self.source, present) {
            return;
        }
        let before = std::mem::take(&mut self.by_incident);
        for incident in present.history.incidents().filter(|incident| incident.ended.is_none()) {
            let account = Account::of(incident, &present.services);
            if before.get(&incident.id).is_some_and(|known| *known != account) {
                self.outdated.extend(incident.services.keys().filter_map(|name| name.parse().ok()));
            }
            self.by_incident.insert(incident.id.clone(), account);
        }
        self.source = Arc::clone(present);
    }

    pub(super) fn of(&self, incident: &str) -> Option<&Account> {
        self.by_incident.get(incident)
    }

    pub(super) fn take_outdated(&mut self) -> BTreeSet<ServiceName> {
        std::mem::take(&mut self.outdated)
    }
}
