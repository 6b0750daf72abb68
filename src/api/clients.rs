//! Counts what each client address holds, such as connections or blocking queries.

use std::{
    collections::HashMap,
    net::IpAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// How many of something each client holds. Clones share the counts.
#[derive(Debug, Clone, Default)]
pub(super) struct Clients(Arc<Mutex<Counts>>);

#[derive(Debug, Default)]
struct Counts {
    all: u32,
    each: HashMap<IpAddr, u32>,
}

/// One of them, held until dropped.
#[derive(Debug)]
pub(super) struct Held {
    clients: Clients,
    client: IpAddr,
}

impl Clients {
    /// Gives one more to a client, unless `validate` refuses, given how many all clients and this one
    /// hold.
    pub(super) fn give<E>(
        &self,
        client: IpAddr,
        validate: impl FnOnce(u32, u32) -> Result<(), E>,
    ) -> Result<Held, E> {
        let mut counts = self.lock();
        validate(counts.all, counts.each.get(&client).copied().unwrap_or_default())?;
        *counts.each.entry(client).or_default() += 1;
        counts.all += 1;
        Ok(Held { clients: self.clone(), client })
    }

    fn lock(&self) -> MutexGuard<'_, Counts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        let mut counts = self.clients.lock();
        counts.all -= 1;
        if let Some(own) = counts.each.get_mut(&self.client) {
            *own -= 1;
            if *own == 0 {
                counts.each.remove(&self.client);
            }
        }
    }
}
