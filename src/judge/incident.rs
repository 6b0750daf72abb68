//! Incidents: outages as a person sees them, derived from samples of all statuses.
//!
//! A [`Sample`] says what fails now. [`History::observe`] sorts the failing services into
//! [`Incident`]s, and [`Incident::cause`] words the evidence.

mod acknowledgement;
mod cause;
pub(crate) mod dependencies;
mod firing;
mod grouping;
mod history;
mod impact;
mod outages;
mod pages;
mod place;
mod record;
pub(crate) mod sample;
mod standing;
#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;
pub(crate) mod why;

pub(crate) use self::{
    acknowledgement::Acknowledgement,
    cause::{Fact, Kind as FactKind, list},
    history::History,
    pages::{Pages, ServicePage},
    record::{Entry, Incident, Member, Step},
    sample::Sample,
    standing::{FailingService, FailingServices},
};
pub(crate) use crate::model::Millis;
