//! Counts what each client holds, such as connections or blocking queries.

use std::{collections::HashMap, hash::Hash, net::IpAddr, sync::Arc};

use rollcall_model::sync::Mutex;

/// How many of something each client holds. Clones share the counts.
#[derive(Debug, Clone)]
pub(super) struct Clients<K = IpAddr>(Arc<Mutex<Counts<K>>>);

#[derive(Debug)]
struct Counts<K> {
    all: u32,
    each: HashMap<K, u32, foldhash::fast::RandomState>,
}

/// One of them, held until dropped.
#[derive(Debug)]
pub(super) struct Slot<K: Eq + Hash = IpAddr> {
    clients: Clients<K>,
    client: K,
}

impl<K> Default for Clients<K> {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(Counts { all: 0, each: HashMap::default() })))
    }
}

impl<K: Clone + Eq + Hash> Clients<K> {
    /// Gives one more to a client, unless `validate` refuses, given how many all clients and this one
    /// hold.
    pub(super) fn give<E>(
        &self,
        client: K,
        validate: impl FnOnce(u32, u32) -> Result<(), E>,
    ) -> Result<Slot<K>, E> {
        let mut counts = self.0.lock();
        validate(counts.all, counts.each.get(&client).copied().unwrap_or_default())?;
        *counts.each.entry(client.clone()).or_default() += 1;
        counts.all += 1;
        Ok(Slot { clients: self.clone(), client })
    }
}

impl<K: Eq + Hash> Drop for Slot<K> {
    fn drop(&mut self) {
        let mut counts = self.clients.0.lock();
        counts.all -= 1;
        if let Some(own) = counts.each.get_mut(&self.client) {
            *own -= 1;
            if *own == 0 {
                counts.each.remove(&self.client);
            }
        }
    }
}
