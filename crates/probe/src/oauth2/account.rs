//! Which checks share a token: those with equal clients, that may go to the same places the same way.
//!
//! A check joins its account when it is prepared. A reload does that while the old checks still run,
//! so tokens outlive it. An account is freed with its last check.

use std::sync::{Arc, Weak};

use rollcall_model::sync::Mutex;

use super::{grant::Client, supply::Supply};
use crate::trace::Trace;

/// The tokens of one client.
pub(super) struct Account {
    /// Only compared: each check asks the server with its own.
    client: Arc<Client>,
    /// One for each way to the server, so that no check gets a token that it could not have fetched.
    supplies: Mutex<Vec<Arc<Supply>>>,
}

impl Account {
    pub(super) fn of(client: &Arc<Client>) -> Arc<Self> {
        static IN_USE: Mutex<Vec<Weak<Account>>> = Mutex::new(Vec::new());
        let mut in_use = IN_USE.lock();
        in_use.retain(|account| account.strong_count() > 0);
        let known = in_use.iter().filter_map(Weak::upgrade).find(|known| known.client == *client);
        known.unwrap_or_else(|| {
            let new = Arc::new(Self { client: Arc::clone(client), supplies: Mutex::default() });
            in_use.push(Arc::downgrade(&new));
            new
        })
    }

    /// The supply for the probe of `trace`.
    pub(super) fn supply(&self, trace: &Trace) -> Arc<Supply> {
        let mut supplies = self.supplies.lock();
        if let Some(known) = supplies.iter().find(|supply| supply.serves(trace)) {
            return Arc::clone(known);
        }
        supplies.retain(|supply| Arc::strong_count(supply) > 1 || supply.is_fresh());
        let new = Arc::new(Supply::new(trace));
        supplies.push(Arc::clone(&new));
        new
    }
}
