//! Applies the limits of [`rollcall_model::limits`] to rows that clients write.

use rollcall_model::{
    MAX_ID_LEN,
    limits::{Exceeded, MAX_CHECKS, MAX_KEY, MAX_NAME, count, list, map, size},
};

use super::{Row, Tables, Tx, row::Check};

impl Tx<'_> {
    /// Like [`Tx::put`], if the row is within the limits.
    #[doc(hidden)]
    pub fn put_limited(&mut self, row: impl Into<Row>) -> Result<(), Exceeded> {
        let row = row.into();
        self.admit(&row)?;
        self.put(row);
        Ok(())
    }
}

impl Tables {
    /// Rejects a row that is beyond a limit, unless the one that it replaces is too: whoever stored
    /// that under a release with other limits can go on updating it.
    #[doc(hidden)]
    pub fn admit(&self, row: &Row) -> Result<(), Exceeded> {
        if let Err(exceeded) = validate(row)
            && self.row(&row.key()).is_none_or(|existing| validate(&existing).is_ok())
        {
            return Err(exceeded);
        }
        if let Row::Check(check) = row { self.admit_another(check) } else { Ok(()) }
    }

    /// Rejects a key that is too long, unless it exists.
    #[doc(hidden)]
    pub fn admit_key(&self, key: &str) -> Result<(), Exceeded> {
        size("the key", key.len(), MAX_KEY).or_else(|error| self.pair(key).map(drop).ok_or(error))
    }

    /// Rejects a check that would be one too many for its instance or node.
    fn admit_another(&self, check: &Check) -> Result<(), Exceeded> {
        let what =
            if check.service.is_empty() { "checks of one node" } else { "checks of one instance" };
        let others = self.checks_of(&check.node, &check.service).len();
        count(what, others + 1, MAX_CHECKS).or_else(|error| {
            let existing = self.check_ref(&check.node, &check.id);
            existing.filter(|existing| *existing.service() == check.service).map(drop).ok_or(error)
        })
    }
}

fn validate(row: &Row) -> Result<(), Exceeded> {
    let id = |what, text: &str| size(what, text.len(), MAX_ID_LEN);
    let name = |what, text: &str| size(what, text.len(), MAX_NAME);
    match row {
        Row::Node(node) => {
            id("the node's name", &node.name)?;
            name("the node's address", &node.address)?;
            map("tagged addresses", node.tagged_addresses.iter().flatten())?;
            map("metadata pairs", node.meta.iter().flatten())
        }
        Row::Service(service) => {
            id("the service's name", &service.name)?;
            id("the instance's id", &service.id)?;
            name("the instance's address", &service.address)?;
            list("tags", &*service.tags)?;
            let Some(extras) = &service.extras else { return Ok(()) };
            name("the service's kind", &extras.kind)?;
            name("the socket path", &extras.socket_path)?;
            let addresses = extras.tagged_addresses.iter();
            map("tagged addresses", addresses.map(|(tag, tagged)| (tag, &tagged.address)))
        }
        Row::Check(check) => {
            name("the check's id", &check.id)?;
            name("the check's name", &check.name)?;
            name("the check's status", &check.word)?;
            name("the check's type", &check.kind)?;
            name("the check's interval", &check.interval)?;
            name("the check's timeout", &check.timeout)
        }
        Row::Session(session) => {
            name("the session's name", &session.name)?;
            name("the session's TTL", &session.ttl)?;
            list("checks of a session", session.all_checks())
        }
        // Keys are admitted before they are rows; the others do not hold what clients can multiply.
        Row::Pair(_) | Row::Tombstone(_) | Row::Note(_) | Row::Coordinate(_) => Ok(()),
    }
}
