//! Shares the places for requests that wait, so that one identity cannot hold them all.
//!
//! An identity gets another place only while it holds less than three times what is free. So one alone
//! gets three quarters, and the next three quarters of the rest. Without access control callers cannot
//! be told apart, and only the total is limited.

use rollcall_monitor::recording;
use rollcall_runtime::log;

use super::{
    auth::Caller,
    clients::{Clients, Slot},
    error::ApiError,
    on_demand,
};

/// How many times the free places an identity may hold.
const FACTOR: usize = 3;

/// The places for one kind of request.
#[derive(Debug)]
pub(super) struct Places {
    /// By [`Caller::owner`].
    holders: Clients<Option<u64>>,
    most: usize,
    /// The requests, in the plural.
    what: &'static str,
}

/// One place, held until dropped.
pub(super) type Place = Slot<Option<u64>>;

/// Why there is no place.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Full(String);

/// The places of an HTTP listener, besides those of blocking queries.
#[derive(Debug)]
pub(super) struct HttpPlaces {
    pub(super) gates: Places,
    pub(super) probes: Places,
    pub(super) text_logs: Places,
    pub(super) json_logs: Places,
}

impl Places {
    pub(super) fn new(what: &'static str, most: usize) -> Self {
        Self { holders: Clients::default(), most, what }
    }

    pub(super) fn take(&self, caller: &Caller) -> Result<Place, Full> {
        self.give(caller.owner())
    }

    fn give(&self, identity: Option<u64>) -> Result<Place, Full> {
        let Self { holders, most, what } = self;
        holders.give(identity, |all, own| match most.saturating_sub(all as usize) {
            0 => Err(Full(format!("too many {what}: the limit is {most}"))),
            free if identity.is_some() && own as usize >= free.saturating_mul(FACTOR) => {
                Err(Full(format!("too many {what}: this identity has {own} of {most}")))
            }
            _ => Ok(()),
        })
    }
}

impl Default for HttpPlaces {
    fn default() -> Self {
        Self {
            gates: Places::new("gates", recording::MOST_WATCHES),
            probes: Places::new("probes", on_demand::MOST),
            text_logs: Places::new("streams of the log", log::MOST_LISTENERS),
            json_logs: Places::new("streams of the log", log::MOST_LISTENERS),
        }
    }
}

impl From<Full> for ApiError {
    fn from(Full(reason): Full) -> Self {
        Self::busy(&reason)
    }
}

impl From<Full> for tonic::Status {
    fn from(Full(reason): Full) -> Self {
        Self::resource_exhausted(reason)
    }
}

#[cfg(test)]
mod tests {
    use std::iter::from_fn;

    use super::*;

    #[test]
    fn each_identity_leaves_a_quarter_of_what_it_finds() {
        let places = Places::new("gates", 64);
        let all_of = |identity| from_fn(|| places.give(identity).ok()).collect::<Vec<_>>();
        let held = [1, 2, 3, 4, 5].map(|identity| all_of(Some(identity)));
        assert_eq!(held.each_ref().map(Vec::len), [48, 12, 3, 1, 0]);
        drop(held);
        assert_eq!(all_of(None).len(), 64);
    }
}
