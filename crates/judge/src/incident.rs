//! Incidents: outages as a person sees them, derived from samples of all statuses.
//!
//! A [`Sample`] says what fails now. [`History::observe`] sorts the failing services into [`Incident`]s, steps their
//! pages, and returns the [`ServiceStates`] that receivers read. To follow a failure through the files, begin there.
//!
//! **What goes in**
//!
//! - `sample`: all services at one moment, summed up from their instances.
//! - `stated`: a verdict that a hub hands to a sample whole.
//! - `dependencies`: the dependencies that services declare, and their cycles.
//! - `place`: what instances can share, such as a host, and which symptoms each such place explains.
//! - `surroundings`: what else passes or fails at a suspected place, and so whether that is lost.
//!
//! **Which failures belong together**
//!
//! - `membership`: the incident in which each service has been so far.
//! - `outages`: when each service was down, and which dependents did without it.
//! - `grouping`: the dependency that each failing service follows, and the groups that result.
//! - `foundation`: what services rest on without having declared it.
//! - `likeness`: the foundation of services that only fail in the same way.
//! - `common_cause`: the rule that joins groups by such a foundation.
//!
//! **What is kept**
//!
//! - `record`: an [`Incident`] and its [`Member`]s, as they are stored.
//! - `journal`: what is added to an incident for the post-mortem.
//! - `history`: all incidents. It assigns groups to them, and closes and forgets them.
//! - `acknowledgement`: who deals with which services, until they get worse.
//!
//! **Who is woken**
//!
//! - `pages`: applies a sample to the page of each member. The page itself is [`crate::page`].
//! - `awaited`: the probes for which a page waits.
//! - `roots`: the service whose page stands for that of a dependent.
//! - `firing`: the group and the checks that an open page keeps.
//! - `bursts`: merges unrelated incidents that would ring too often.
//!
//! **What is said**
//!
//! - `fact`: one statement of a cause.
//! - `description`: the facts about one member.
//! - `cause`: the facts about a whole incident.
//! - `why`: the few words for the first line of a message.
//! - `phrase`: lists of names, and times, within sentences.
//! - `impact`: how bad an incident is.
//! - `published`: the state of each service, for receivers.
//!
//! `testing` plays outages second by second. `docs/reference/incidents.md` has the rules as users see them.

mod acknowledgement;
mod awaited;
mod bursts;
mod cause;
mod common_cause;
pub mod dependencies;
mod description;
mod fact;
mod firing;
mod foundation;
mod grouping;
mod history;
mod impact;
mod journal;
mod likeness;
mod membership;
mod outages;
mod pages;
mod phrase;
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

pub(crate) use self::likeness::IS_SUSPECT;
pub use self::{
    acknowledgement::{ANONYMOUS, Acknowledgement, Coverage},
    awaited::Awaited,
    cause::SharedCause,
    fact::{Fact, Kind as FactKind},
    firing::Agreement,
    foundation::{Foundation, Reliance, Role},
    history::{History, KEPT_DAYS},
    impact::sort_worst_first,
    journal::{Event, EventKind, MAX_REMARKS, RECENT_CHANGE},
    phrase::list,
    place::{Place, Symptom, Trace},
    published::{Loss, Outline, ServiceFailure, ServiceState, ServiceStates},
    record::{Entry, Incident, Member, Remark, Step, Topic},
    sample::{Change, Sample},
    stated::{StatedCause, StatedFailure, StatedVerdict},
    surroundings::{Neighbour, PlaceReport},
};
pub use rollcall_model::Millis;
