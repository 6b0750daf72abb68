//! Incidents: outages as a person sees them, derived from samples of all statuses.
//!
//! A [`Sample`] says what fails now. [`History::observe`] sorts the failing services into
//! [`Incident`]s, and [`Incident::cause`] words the evidence.

mod acknowledgement;
mod awaited;
mod bursts;
mod cause;
mod common_cause;
pub mod dependencies;
mod firing;
mod foundation;
mod grouping;
mod history;
mod impact;
mod outages;
mod pages;
mod place;
mod published;
mod record;
mod roots;
pub mod sample;
mod stated;
mod surroundings;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
pub mod why;

pub use self::{
    acknowledgement::{ANONYMOUS, Acknowledgement, Coverage},
    awaited::Awaited,
    cause::{Fact, Kind as FactKind, list},
    firing::Agreement,
    foundation::{Foundation, Reliance, Role},
    history::History,
    impact::sort_worst_first,
    place::{Place, Symptom, Trace},
    published::{Outline, ServiceFailure, ServiceState, ServiceStates},
    record::{Entry, Incident, Member, Step},
    sample::Sample,
    stated::{StatedCause, StatedFailure, StatedVerdict},
    surroundings::{Neighbour, PlaceReport},
};
pub use rollcall_model::Millis;
