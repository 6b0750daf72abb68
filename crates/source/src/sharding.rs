//! Divides targets among daemons by rendezvous hashing.
//!
//! Every daemon ranks the members for a target by the hash of both names, and the first ones probe
//! it. Daemons that know the same members agree without talking to each other, and a member that
//! comes or goes moves only its own share.

use std::{collections::HashMap, sync::Arc};

use arcstr::ArcStr;

use rollcall_model::{InstanceId, hash};
use rollcall_monitor::checks::{
    Registration,
    discovered::{REPORTED, SHARED_INSTANCES},
};
use rollcall_probe::Host;

/// A hub divides so many slots among its agents, which then need not know each other.
pub const SLOTS: Slot = 1024;

pub type Slot = u16;

/// Which targets one daemon probes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Share {
    All,
    Among(Sharding),
    /// Those in these slots, which are sorted.
    Slots(Vec<Slot>),
    /// The same for a hub that judges the configured instances, each of which has several agents.
    Judged {
        listed: Vec<Slot>,
        configured: Vec<Slot>,
        /// Whether the hub tells people of their failures at the moment.
        is_covered: bool,
    },
}

/// A daemon and those with which it shares targets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sharding {
    /// The name of this daemon. If it is not a member, it probes nothing.
    pub own: ArcStr,
    pub members: Vec<ArcStr>,
    /// How many members probe each target.
    pub replicas: usize,
}

impl Share {
    pub fn has(&self, target: &InstanceId) -> bool {
        match self {
            Self::All => true,
            Self::Among(sharding) => sharding.owns(target),
            Self::Slots(slots) | Self::Judged { listed: slots, .. } => {
                slots.binary_search(&slot_of(target)).is_ok()
            }
        }
    }
}

impl Sharding {
    /// Whether this daemon probes a target.
    pub fn owns(&self, target: &InstanceId) -> bool {
        let own = rank(&self.own, target);
        self.members.contains(&self.own)
            && self.members.iter().filter(|member| rank(member, target) > own).count()
                < self.replicas
    }
}

/// It is the same in every release.
pub fn slot_of(target: &InstanceId) -> Slot {
    Slot::try_from(hash::check(target.as_str(), "") % u64::from(SLOTS)).unwrap_or_default()
}

/// The members with the highest ranks probe a target.
fn rank<'a>(member: &'a str, target: &InstanceId) -> (u64, &'a str) {
    (hash::check(member, target.as_str()), member)
}

/// Whether a daemon probes an instance of a list: it is of its share, if it knows that yet, or is
/// something else on every host.
pub(crate) fn is_own(one: &Registration, share: Option<&Share>) -> bool {
    is_local(one) || share.is_some_and(|it| it.has(&one.instance.id))
}

/// The configured instances that a daemon probes.
pub fn share(all: &[Registration], share: Option<&Share>) -> Vec<Registration> {
    let Some(Share::Judged { configured, is_covered, .. }) = share else {
        return all.iter().filter(|one| is_own(one, share)).cloned().collect();
    };
    let (local, shared): (Vec<_>, Vec<_>) = all.iter().partition(|one| is_local(one));
    let mut sizes = HashMap::<_, u16>::new();
    for one in &shared {
        let size = sizes.entry(&one.instance.service).or_default();
        *size = size.saturating_add(1);
    }
    let marked = |mut one: Registration| {
        let size = (SHARED_INSTANCES.into(), sizes[&one.instance.service].to_string().into());
        let marks = is_covered.then(|| (REPORTED.into(), "true".into())).into_iter().chain([size]);
        let own = one.instance.meta.iter().map(|(key, value)| (key.clone(), value.clone()));
        one.instance.meta = Arc::new(own.chain(marks).collect());
        one
    };
    let own =
        shared.iter().filter(|one| configured.binary_search(&slot_of(&one.instance.id)).is_ok());
    local.into_iter().cloned().chain(own.copied().cloned().map(marked)).collect()
}

/// Whether no check of an instance leaves this host.
fn is_local(registration: &Registration) -> bool {
    let own = &registration.instance.endpoint;
    let mut hosts = registration.checks.iter().filter_map(|check| {
        let endpoint = check.endpoint.as_ref().unwrap_or(own);
        Some(&check.definition.probe.destination(endpoint)?.host)
    });
    hosts.all(|host| match host {
        Host::Ip(ip) => ip.is_loopback(),
        Host::Name(name) => name.eq_ignore_ascii_case("localhost"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{SourceId, testing::discovered};

    /// The members that probe a target.
    fn owners(members: &[&str], replicas: usize, target: usize) -> Vec<String> {
        let target = format!("target-{target}").parse().unwrap();
        let all: Vec<ArcStr> = members.iter().map(|&name| name.into()).collect();
        let of = |own: &str| Sharding { own: own.into(), members: all.clone(), replicas };
        let everybody = ["a", "b", "c", "d"].into_iter();
        everybody.filter(|own| of(own).owns(&target)).map(str::to_owned).collect()
    }

    #[test]
    fn each_target_has_as_many_owners_as_asked_for_and_only_members() {
        for target in 0..200 {
            assert_eq!(owners(&["a", "b", "c"], 1, target).len(), 1);
            assert_eq!(owners(&["a", "b", "c"], 2, target).len(), 2);
            assert_eq!(owners(&["a", "b", "c"], 5, target), ["a", "b", "c"]);
        }
    }

    #[test]
    fn a_member_that_goes_moves_only_its_own_fair_share() {
        let mut moved = 0;
        for target in 0..3000 {
            let before = owners(&["a", "b", "c"], 1, target);
            if before == ["c"] {
                moved += 1;
            } else {
                assert_eq!(owners(&["a", "b"], 1, target), before);
            }
        }
        assert!((900..1100).contains(&moved), "{moved}");
    }

    #[test]
    fn instances_on_loopback_are_everybodys() {
        let local = discovered(SourceId(""), "local", "").registration;
        let mut remote = discovered(SourceId(""), "remote", "").registration;
        remote.instance.endpoint.host = "db.example".parse().unwrap();
        let all = [local, remote];
        let sharding = |own: &str| {
            Share::Among(Sharding { own: own.into(), members: vec!["a".into()], replicas: 1 })
        };
        assert_eq!(share(&all, Some(&sharding("a"))), all);
        assert_eq!(share(&all, Some(&sharding("b"))), all[..1]);
        assert_eq!(share(&all, None), all[..1]);
        assert_eq!(share(&all, Some(&Share::All)), all);
        let slot = slot_of(&all[1].instance.id);
        assert_eq!(share(&all, Some(&Share::Slots(vec![slot]))), all);
        assert_eq!(share(&all, Some(&Share::Slots(vec![slot ^ 1]))), all[..1]);
        for is_covered in [false, true] {
            let judged = Share::Judged { listed: Vec::new(), configured: vec![slot], is_covered };
            let [local, shared] = &share(&all, Some(&judged))[..] else { panic!() };
            let meta = &shared.instance.meta;
            assert_eq!((local, meta.get(SHARED_INSTANCES)), (&all[0], Some(&"1".into())));
            assert_eq!(meta.contains_key(REPORTED), is_covered);
        }
    }
}
