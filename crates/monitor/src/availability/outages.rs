//! The outages behind the downtime of each service, with their causes.
//!
//! An outage is a time that counts against one service, so the outages of a service add up to its downtime. They are kept
//! here for as long as the ledger reaches back, and from then on in the `archive`.

use std::{collections::BTreeMap, ops::Range};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use rollcall_judge::{
    incident::{History, Incident, Member, Millis, ServiceFailure, Step},
    page::timing::{RELAPSE, has_passed},
};

/// Most outages that have ended. The shortest are dropped.
const MAX_ENDED: usize = 5000;

/// A time that counts against the availability of a service. It is stored: a new field needs a default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outage {
    pub service: ArcStr,
    pub began: Millis,
    /// `None` while it goes on.
    pub ended: Option<Millis>,
    /// The seconds that it has cost, which are fewer than it has lasted if only a share has failed.
    pub down: u32,
    /// The id of its incident. It is empty if there was none, as for a workload whose pods were back in time.
    pub incident: ArcStr,
    pub cause: ArcStr,
    /// The dependency whose outage it has followed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub follows: Option<ArcStr>,
    /// The total downtime of the service when it began.
    down_before: u32,
    /// Present during a relapse, which its incident may yet find to be another outage.
    #[serde(skip)]
    relapse: Option<Box<Relapse>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Relapse {
    /// The outage as it had ended.
    earlier: Outage,
    /// The relapse as an outage of its own.
    own: Outage,
}

/// The outages by service, each oldest first.
#[derive(Debug, Default)]
pub(super) struct Outages {
    by_service: BTreeMap<ArcStr, Vec<Outage>>,
}

/// A service that is losing availability.
#[derive(Debug, Clone, Copy)]
pub(super) struct Losing<'a> {
    /// When the present share of the loss began to count, and the service's total downtime then.
    pub(super) since: Millis,
    pub(super) down_before: u32,
    pub(super) failure: Option<&'a ServiceFailure>,
}

impl Outage {
    pub(super) fn overlaps(&self, period: &Range<Millis>) -> bool {
        self.began < period.end && self.ended.is_none_or(|ended| ended > period.start)
    }

    /// Whether it had ended before the incident of a further loss began.
    fn precedes_incident_of(&self, losing: &Losing<'_>) -> bool {
        let began = losing.failure.map(|failure| failure.incident_began);
        self.ended.is_some() && began >= self.ended
    }

    /// Whether it goes on with a further loss.
    fn is_continued_by(&self, losing: &Losing<'_>) -> bool {
        let is_recent = |ended| !has_passed(ended, RELAPSE, losing.since);
        self.ended.is_none_or(is_recent) && !self.precedes_incident_of(losing)
    }

    /// Goes on with a loss, which `new` is as an outage of its own. Returns the relapse if that has turned out to be one.
    fn go_on(&mut self, new: Self, losing: &Losing<'_>) -> Option<Self> {
        if self.ended.is_some() {
            self.relapse = Some(Box::new(Relapse { earlier: self.clone(), own: new }));
            self.ended = None;
            // One that was carried over from an incident knows no totals.
            self.down_before = losing.down_before.saturating_sub(self.down);
            return None;
        }
        let relapse =
            self.relapse.take_if(|relapse| relapse.earlier.precedes_incident_of(losing))?;
        *self = relapse.earlier;
        Some(relapse.own)
    }

    /// The outage of a service in an incident that has ended, as far as that tells.
    fn of_member(incident: &Incident, service: &ArcStr, member: &Member) -> Option<Self> {
        let health = member.description.health();
        let ended = member.ended.filter(|_| health.pages())?;
        let steps: Vec<_> =
            incident.timeline.iter().filter(|entry| entry.service == *service).collect();
        let spells = steps.windows(2).filter(|pair| pair[0].step == Step::Failed);
        let lasted: Millis = spells.map(|pair| pair[1].at - pair[0].at).sum();
        let lasted = lasted.max(ended - member.since);
        let down = lasted * Millis::from(health.failing_percent()) / 100 / 1000;
        Some(Self {
            service: service.clone(),
            began: steps.first().map_or(member.since, |entry| entry.at),
            ended: Some(ended),
            down: u32::try_from(down).unwrap_or(0),
            incident: incident.id.as_str().into(),
            cause: member.cause_in_short().into(),
            follows: incident.chain_of(service).last().cloned(),
            ..Self::default()
        })
    }
}

impl Outages {
    /// The outages in the incidents of a release that has kept none of its own.
    pub(super) fn of_incidents(history: &History) -> Self {
        let mut all = Vec::new();
        for incident in history.incidents() {
            let members = incident.services.iter();
            all.extend(
                members.filter_map(|(name, member)| Outage::of_member(incident, name, member)),
            );
        }
        all.sort_by_key(|outage| outage.began);
        all.into()
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Outage> {
        self.by_service.values().flatten()
    }

    /// Begins the outage of a service, or goes on with it.
    pub(super) fn follow(&mut self, service: ArcStr, losing: Losing<'_>) {
        let outages = self.by_service.entry(service.clone()).or_default();
        let Losing { since: began, down_before, .. } = losing;
        let new = Outage { service, began, down_before, ..Outage::default() };
        let further = match outages.last_mut().filter(|last| last.is_continued_by(&losing)) {
            Some(last) => last.go_on(new, &losing),
            None => Some(new),
        };
        if let Some(further) = further {
            outages.reserve_exact(1);
            outages.push(further);
        }
        let Some(outage) = outages.last_mut() else { return };
        if let Some(failure) = losing.failure {
            assign(&mut outage.incident, &failure.outline.incident);
            assign(&mut outage.cause, &failure.short_cause);
            outage.follows.clone_from(&failure.follows);
        }
    }

    /// Brings those that go on up to date. `look` gives the total downtime of a service, and whether that still grows.
    pub(super) fn update(&mut self, now: Millis, look: impl Fn(&str) -> Option<(u32, bool)>) {
        let latest = self.by_service.values_mut().filter_map(|outages| outages.last_mut());
        let mut has_ended = false;
        for outage in latest.filter(|outage| outage.ended.is_none()) {
            let (down, is_growing) = look(&outage.service).unwrap_or_default();
            outage.down = outage.down.max(down.saturating_sub(outage.down_before));
            if !is_growing {
                outage.ended = Some(now.max(outage.began));
                outage.relapse = None;
                has_ended = true;
            }
        }
        if has_ended {
            self.drop_surplus();
        }
    }

    /// Drops those that had ended by then.
    pub(super) fn forget_before(&mut self, oldest: Millis) {
        self.retain(|outage| outage.ended.is_none_or(|ended| ended > oldest));
    }

    fn drop_surplus(&mut self) {
        let rank = |outage: &Outage| (outage.down, outage.began, outage.service.clone());
        let ended = || self.all().filter(|outage| outage.ended.is_some());
        let Some(surplus) = ended().count().checked_sub(MAX_ENDED + 1) else { return };
        let mut ranks: Vec<_> = ended().map(rank).collect();
        let (_, last_dropped, _) = ranks.select_nth_unstable(surplus);
        self.retain(|outage| outage.ended.is_none() || rank(outage) > *last_dropped);
    }

    fn retain(&mut self, keeps: impl Fn(&Outage) -> bool) {
        self.by_service.retain(|_, outages| {
            outages.retain(&keeps);
            !outages.is_empty()
        });
    }
}

impl From<Vec<Outage>> for Outages {
    fn from(all: Vec<Outage>) -> Self {
        let mut by_service = BTreeMap::<_, Vec<_>>::new();
        for outage in all {
            by_service.entry(outage.service.clone()).or_default().push(outage);
        }
        Self { by_service }
    }
}

/// Replaces a text without an allocation if it is the same.
fn assign(text: &mut ArcStr, new: &str) {
    if *text != new {
        *text = new.into();
    }
}
