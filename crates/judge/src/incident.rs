//! Incidents: outages as a person sees them, derived from samples of all statuses.
//!
//! A [`Sample`] says what fails now. [`History::observe`] sorts the failing services into
//! [`Incident`]s, and [`Incident::cause`] words the evidence.

mod acknowledgement;
mod bursts;
mod cause;
mod common_cause;
pub mod dependencies;
mod firing;
mod grouping;
mod history;
mod impact;
mod outages;
mod pages;
mod place;
mod record;
pub mod sample;
mod standing;
mod surroundings;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
pub mod why;

pub use self::{
    acknowledgement::{ANONYMOUS, Acknowledgement, Coverage},
    cause::{Fact, Kind as FactKind, list},
    firing::Agreement,
    history::History,
    impact::sort_worst_first,
    pages::{Pages, ServicePage},
    place::{Place, Symptom, Trace},
    record::{Entry, Incident, Member, Step},
    sample::Sample,
    standing::{FailingService, FailingServices},
    surroundings::{Neighbour, PlaceReport},
};
pub use rollcall_model::Millis;
