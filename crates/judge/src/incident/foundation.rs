//! What services rest on without having declared it, and what each kind of such a thing can explain.
//!
//! Every failing service has one list of [`Reliance`]s, whether probes have found them or a verdict states them.
//! `common_cause` groups the services by that list, and asks here whatever differs between the kinds.

use std::cmp::Reverse;

use arcstr::ArcStr;

use rollcall_model::Millis;

use super::{
    likeness::{IS_SUSPECT, Likeness},
    phrase::{MAX_NAMED, list},
    place::{MANY, Place},
    sample::Sample,
};
use crate::page::timing::{RELAPSE, TOGETHER};

/// Something that several services may rest on, so that its loss takes them down together.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Foundation {
    /// A Kubernetes node that is lost, by its name. The node's own service is its provider.
    Node(ArcStr),
    /// What nodes share, such as a rack or a zone. Kubernetes notices such a loss node by node.
    Nodes,
    /// A service that others have been found to use. Its name may also be one that no service has, such as that of the
    /// cluster's network.
    Service(ArcStr),
    /// What probes have met, such as a host, a domain or a certificate.
    Place(Place),
    /// Something unknown, at which only the way of failing hints.
    Likeness(Likeness),
}

/// An entry in the list of what a failing service rests on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reliance {
    pub foundation: Foundation,
    pub role: Role,
}

/// What a service is to a foundation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Role {
    /// It is the foundation, or a part of it. So whatever explains its failure explains that of the users too.
    Provider,
    /// It is known to use the foundation, which is known to be lost.
    User {
        /// What to say of it in the user's cause, such as `redis.shop went down`, unless that says so already.
        summary: Option<ArcStr>,
    },
    /// The way in which its probes fail only hints at the foundation.
    Suspect {
        /// How many instances have to fail there before that is believed.
        threshold: usize,
    },
}

/// Services that rest on one foundation, and whose failures have followed each other closely.
#[derive(Debug)]
pub(super) struct Wave<'a> {
    pub(super) foundation: &'a Foundation,
    /// In the order of their names.
    pub(super) casualties: Vec<Casualty<'a>>,
    /// The highest [`Role::Suspect::threshold`] of all that rest on the foundation.
    pub(super) threshold: usize,
    /// Whether no other wave has followed it there.
    pub(super) is_latest: bool,
}

/// A service in a wave.
#[derive(Debug, Clone, Copy)]
pub(super) struct Casualty<'a> {
    pub(super) service: &'a ArcStr,
    /// When it began to fail.
    pub(super) since: Millis,
    /// How long after the one before it that may be, in the same wave.
    pub(super) window: Millis,
    pub(super) role: &'a Role,
}

impl Foundation {
    /// How far apart two failures may begin, and still be in one wave.
    pub(super) const fn window(&self) -> Millis {
        if self.spreads_slowly() { RELAPSE } else { TOGETHER }
    }

    /// Whether further users may be found to fail after the page of the first has opened.
    pub(super) const fn has_latecomers(&self) -> bool {
        self.spreads_slowly() || self.is_likeness() || matches!(self, Self::Nodes)
    }

    pub(super) const fn is_likeness(&self) -> bool {
        matches!(self, Self::Likeness(_))
    }

    /// Whether its users may go on serving for minutes, on open connections or cached answers.
    const fn spreads_slowly(&self) -> bool {
        match self {
            Self::Node(_) | Self::Nodes | Self::Likeness(_) => false,
            Self::Service(_) => true,
            Self::Place(place) => place.is_cached(),
        }
    }

    /// Whether its users fail at the very moment at which its provider does, however late that is found. A workload
    /// that loses a few pods with a node is only called degraded a minute later.
    pub(super) const fn takes_users_at_once(&self) -> bool {
        matches!(self, Self::Node(_))
    }

    /// The name of a service that provides it, even if that service does not say so.
    pub(super) const fn namesake(&self) -> Option<&ArcStr> {
        match self {
            Self::Service(name) => Some(name),
            Self::Node(_) | Self::Nodes | Self::Place(_) | Self::Likeness(_) => None,
        }
    }

    pub(super) const fn place(&self) -> Option<&Place> {
        match self {
            Self::Place(place) => Some(place),
            Self::Node(_) | Self::Nodes | Self::Service(_) | Self::Likeness(_) => None,
        }
    }

    /// Whether there is evidence of its loss. A verdict names only what is lost, while a place may be cleared by probes
    /// that pass there.
    pub(super) fn is_lost(&self, sample: &Sample) -> bool {
        match self {
            Self::Node(_) | Self::Nodes | Self::Service(_) | Self::Likeness(_) => true,
            Self::Place(place) => sample.surroundings.is_lost(place),
        }
    }
}

impl Reliance {
    /// Whether the service is a lost node.
    pub(super) const fn is_own_node(&self) -> bool {
        matches!(self, Self { foundation: Foundation::Node(_), role: Role::Provider })
    }
}

impl Role {
    pub(super) const fn summary(&self) -> Option<&ArcStr> {
        match self {
            Self::User { summary } => summary.as_ref(),
            Self::Provider | Self::Suspect { .. } => None,
        }
    }

    pub(super) const fn threshold(&self) -> usize {
        match self {
            Self::Suspect { threshold } => *threshold,
            Self::Provider | Self::User { .. } => 0,
        }
    }
}

impl Casualty<'_> {
    pub(super) const fn is_provider(&self) -> bool {
        matches!(self.role, Role::Provider)
    }
}

impl Wave<'_> {
    /// Sorts the wave that explains most first. Of equals, that is the one which needs the least evidence, and then the
    /// longest domain, since these say most about where to look.
    pub(super) fn precedence(&self) -> impl Ord + use<> {
        let depth = match self.foundation.place() {
            Some(Place::Domain(name)) => name.len(),
            Some(_) | None => 0,
        };
        (Reverse(self.casualties.len()), self.threshold, Reverse(depth))
    }

    /// Whether its failures are too many to be a coincidence.
    pub(super) fn is_convincing(&self, sample: &Sample) -> bool {
        let services = self.casualties.len();
        match self.foundation {
            // Without the node's own failure, these have begun long before its loss.
            Foundation::Node(_) => {
                services > 1 && self.casualties.iter().any(Casualty::is_provider)
            }
            Foundation::Nodes | Foundation::Service(_) | Foundation::Likeness(_) => services > 1,
            Foundation::Place(place) => {
                let least = if place.is_everywhere() { MANY } else { 2 };
                let all_pass_elsewhere = self
                    .casualties
                    .iter()
                    .all(|casualty| sample.health_of(casualty.service).serving() > 0);
                // Probes show that a place is lost now, which says nothing about earlier failures there.
                self.is_latest
                    && services >= least
                    && (self.instances(sample) >= self.threshold || all_pass_elsewhere)
            }
        }
    }

    /// The sentence about the whole wave in the cause of its incident. There is none where the services' own causes say it.
    pub(super) fn evidence(&self, sample: &Sample) -> Option<String> {
        match self.foundation {
            Foundation::Node(node) => {
                let users = self.casualties.iter().filter(|casualty| !casualty.is_provider());
                let users: Vec<_> = users.map(|casualty| casualty.service.clone()).collect();
                Some(format!(
                    "node {node} is lost, and with it pods of {}",
                    list(&users, MAX_NAMED)
                ))
            }
            Foundation::Nodes | Foundation::Service(_) | Foundation::Likeness(_) => None,
            Foundation::Place(place) => {
                let extent = format!(
                    "{} instances of {} services fail",
                    self.instances(sample),
                    self.casualties.len()
                );
                Some(if place.is_cached() || place.is_everywhere() {
                    format!("{extent}; {}", self.summary_of(place, sample))
                } else {
                    format!("{extent} at {place}; none passes there")
                })
            }
        }
    }

    /// The cause in a few words, for each service whose own cause does not say it.
    pub(super) fn summaries(&self, sample: &Sample) -> impl Iterator<Item = (ArcStr, ArcStr)> {
        let shared = match self.foundation {
            Foundation::Place(place) => Some(ArcStr::from(self.summary_of(place, sample))),
            Foundation::Likeness(likeness) => {
                let services: Vec<_> =
                    self.casualties.iter().map(|casualty| casualty.service).collect();
                likeness
                    .suspect(&services, sample)
                    .map(|name| arcstr::format!("{name}{IS_SUSPECT}"))
            }
            Foundation::Node(_) | Foundation::Nodes | Foundation::Service(_) => None,
        };
        self.casualties.iter().filter_map(move |casualty| {
            let summary = shared.as_ref().or(casualty.role.summary())?;
            Some((casualty.service.clone(), summary.clone()))
        })
    }

    fn summary_of(&self, place: &Place, sample: &Sample) -> String {
        let mut symptoms =
            self.casualties.iter().map(|casualty| sample.failing[casualty.service].symptom);
        let first = symptoms.next().flatten();
        place.summary(first.filter(|_| symptoms.all(|symptom| symptom == first)))
    }

    fn instances(&self, sample: &Sample) -> usize {
        self.casualties.iter().map(|casualty| sample.failing[casualty.service].count).sum()
    }
}
