//! Services that begin to page together and in the same way, although nothing is known that they share.
//!
//! A [`Likeness`] is a foundation that stands for whatever that is. If the services declare the same dependency, or their
//! answers name a service, that is the *suspect*, whatever its own checks say: a database that has run out of
//! connections still has its port open. If the service that an answer names pages too, one such answer is enough to join them.

use arcstr::ArcStr;

use rollcall_model::{Millis, Reason};

use super::{
    foundation::{Foundation, Reliance, Role},
    place::Symptom,
    sample::{Failing, Sample},
    why::{Why, own_words},
};
use crate::page::timing::{SCHEDULED_PROBE, TOGETHER};

/// What follows the name of a suspect in the summary of a common cause.
pub(crate) const IS_SUSPECT: &str = " is the likely cause";

/// A way of failing that is no coincidence if several services begin with it at once.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Likeness {
    /// No answer comes in time.
    Silence,
    /// The answers have these words.
    Words(String),
    /// The probes find this, such as a bare status. That says too little unless the services declare the same dependency.
    Finding { finding: String, dependency: ArcStr },
}

impl Sample {
    /// Adds how it fails to what each service that pages rests on. Call it once the dependencies are vetted.
    pub(super) fn add_likenesses(&mut self) {
        let paging = self.failing.iter().filter(|(name, _)| self.health_of(name).pages());
        // A stated verdict says itself what its service rests on.
        let counted = paging.filter(|(_, failing)| failing.stated_cause.is_none());
        let found: Vec<_> =
            counted.map(|(name, failing)| (name.clone(), self.reliances(name, failing))).collect();
        for (name, reliances) in found {
            if let Some(failing) = self.failing.get_mut(&name) {
                failing.rests_on.extend(reliances);
            }
        }
    }

    fn reliances(&self, service: &ArcStr, failing: &Failing) -> Vec<Reliance> {
        let mut all = Vec::new();
        for likeness in self.likenesses(service, failing) {
            if let Some(name) =
                likeness.named(self).find(|name| *name != service && self.pages(name))
            {
                let role = Role::User { summary: Some(arcstr::format!("{name} fails")) };
                all.push(Reliance { foundation: Foundation::Service(name.clone()), role });
            }
            let role = Role::User { summary: None };
            all.push(Reliance { foundation: Foundation::Likeness(likeness), role });
        }
        all
    }

    fn likenesses(&self, service: &str, failing: &Failing) -> Vec<Likeness> {
        if is_silent(failing) {
            return vec![Likeness::Silence];
        }
        if let Some(words) = own_words(failing) {
            return vec![Likeness::Words(words)];
        }
        let finding = match (&failing.errors, Why::of(failing)) {
            (Some(errors), _) => errors.reason.to_string(),
            (None, Some(Why::Finding(finding))) => finding,
            (None, Some(Why::Predicate(_)) | None) => return Vec::new(),
        };
        let behind = |dependency: &ArcStr| Likeness::Finding {
            finding: finding.clone(),
            dependency: dependency.clone(),
        };
        self.declared.get(service).into_iter().flatten().map(behind).collect()
    }
}

fn is_silent(failing: &Failing) -> bool {
    let reason =
        failing.errors.as_ref().map_or(failing.reason, |errors| Reason::named(&errors.reason));
    match reason {
        Some(reason) => {
            matches!(reason, Reason::TimeoutConnect | Reason::TimeoutTls | Reason::TimeoutResponse)
        }
        // Of another daemon's instances, only the trace says how they fail.
        None => {
            failing.has_trace
                && matches!(failing.symptom, Some(Symptom::Unreachable | Symptom::NoAnswer))
        }
    }
}

/// How long after another failure that of a service may be noticed, if both have begun at once: its interval.
pub(super) fn lag_of(failing: &Failing) -> Millis {
    if failing.errors.is_some() {
        return TOGETHER;
    }
    let unseen = failing.last_passed.map_or(0, |passed| failing.latest - passed);
    unseen.clamp(SCHEDULED_PROBE, TOGETHER)
}

/// The words of an answer that may name another service. "This site is under maintenance" names none.
fn possible_names(answer: &str) -> impl Iterator<Item = &str> {
    let is_in_name = |letter: char| letter.is_alphanumeric() || matches!(letter, '-' | '_');
    let words = answer.split(move |letter| !is_in_name(letter));
    let is_reflexive = |word: &str| ["this", "our"].iter().any(|it| word.eq_ignore_ascii_case(it));
    let previous = [""].into_iter().chain(words.clone());
    words.zip(previous).filter(move |(_, before)| !is_reflexive(before)).map(|(word, _)| word)
}

impl Likeness {
    /// The services that its words name.
    fn named<'a>(&self, sample: &'a Sample) -> impl Iterator<Item = &'a ArcStr> {
        let words = match self {
            Self::Words(words) => words.as_str(),
            Self::Silence | Self::Finding { .. } => "",
        };
        possible_names(words).filter_map(|word| {
            let known = |name: &str| sample.services.get_key_value(name).map(|(name, _)| name);
            known(word).or_else(|| known(&word.to_lowercase()))
        })
    }

    /// The service to blame for the failures of these `services`, which are in the order of their names: the one that their
    /// answers name, or else the only dependency that all declare.
    pub(super) fn suspect<'a>(
        &self,
        services: &[&ArcStr],
        sample: &'a Sample,
    ) -> Option<&'a ArcStr> {
        let declared = |service: &ArcStr| sample.declared.get(service);
        let is_common = |dependency: &&ArcStr| {
            services
                .iter()
                .all(|service| declared(service).is_some_and(|own| own.contains(*dependency)))
        };
        let common: Vec<_> =
            declared(services.first()?).into_iter().flatten().filter(is_common).collect();
        let named = self
            .named(sample)
            .filter(|name| services.binary_search(name).is_err())
            .min_by_key(|name| !common.contains(name));
        match common[..] {
            [only] => named.or(Some(only)),
            _ => named,
        }
    }
}
