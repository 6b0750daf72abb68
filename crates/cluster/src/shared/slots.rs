//! Which daemon owns a slot and which ones vote on it, by rendezvous hashing. Pure.
//!
//! An instance belongs to a slot by the hash of its id. Each slot ranks the daemons by the hash of
//! both, so a daemon that comes or goes moves only its own share.

use std::cmp::Reverse;

use arcstr::ArcStr;

use rollcall_model::hash;

/// The number of slots. All daemons of a cluster must agree on it.
pub(super) const SLOTS: u16 = 4096;

/// A part of the shared instances that has one owner at a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Slot(u16);

impl Slot {
    pub(super) fn of(instance: &str) -> Self {
        Self(u16::try_from(hash::check(instance, "") % u64::from(SLOTS)).unwrap_or_default())
    }

    pub(super) fn all() -> impl Iterator<Item = Self> {
        (0..SLOTS).map(Self)
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        u16::from_str_radix(text, 16).ok().filter(|slot| *slot < SLOTS).map(Self)
    }

    pub(super) fn index(self) -> usize {
        self.0.into()
    }
}

impl std::fmt::Display for Slot {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:04x}", self.0)
    }
}

#[derive(Debug)]
struct Candidate {
    name: ArcStr,
    zone: ArcStr,
    seed: u64,
}

impl Candidate {
    fn score(&self, slot: Slot) -> u64 {
        hash::mix(self.seed ^ hash::mix(slot.0.into()))
    }
}

/// The daemons that take slots and vote.
#[derive(Debug, Default)]
pub(super) struct Assignment(Vec<Candidate>);

impl Assignment {
    /// From names and zones.
    pub(super) fn new(daemons: impl IntoIterator<Item = (ArcStr, ArcStr)>) -> Self {
        let candidate =
            |(name, zone): (ArcStr, ArcStr)| Candidate { seed: hash::check(&name, ""), name, zone };
        Self(daemons.into_iter().map(candidate).collect())
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The daemon that is to own a slot.
    pub(super) fn heir(&self, slot: Slot) -> Option<&ArcStr> {
        self.0.iter().max_by_key(|daemon| daemon.score(slot)).map(|daemon| &daemon.name)
    }

    /// At most `count` daemons that vote beside an owner in `zone`. Each comes from the zone that has
    /// the fewest votes so far; rather not from the owner's, whose failure they are to rule out.
    pub(super) fn voters(&self, slot: Slot, owner: &str, zone: &str, count: usize) -> Vec<ArcStr> {
        let mut left: Vec<_> = self.0.iter().filter(|daemon| daemon.name != owner).collect();
        let (mut zones, mut voters) = (vec![zone], Vec::new());
        while voters.len() < count {
            let best = left.iter().enumerate().min_by_key(|(_, daemon)| {
                let crowd = zones.iter().filter(|taken| daemon.zone == **taken).count();
                (crowd, daemon.zone == zone, Reverse(daemon.score(slot)))
            });
            let Some((at, _)) = best else { break };
            let daemon = left.swap_remove(at);
            zones.push(&daemon.zone);
            voters.push(daemon.name.clone());
        }
        voters
    }
}

/// Who has the claim to a slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Holder {
    Nobody,
    This,
    Another,
}

/// Whether a daemon probes a slot. It starts as soon as a slot is free, without waiting for its claim,
/// and stops only once another daemon has it, so that neither a slow etcd nor a lost lease leaves a gap.
pub(super) const fn is_probed(holder: Holder, may_take: bool, was_probed: bool) -> bool {
    match holder {
        Holder::This => true,
        Holder::Another => false,
        Holder::Nobody => may_take || was_probed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cluster(zones: &[&str]) -> Assignment {
        let daemons = zones.iter().enumerate();
        Assignment::new(daemons.map(|(n, zone)| (format!("d{n}").into(), (*zone).into())))
    }

    #[test]
    fn a_join_moves_little_more_than_the_ideal_share_and_only_to_the_newcomer() {
        for size in 2..=20 {
            let (before, after) = (cluster(&vec![""; size - 1]), cluster(&vec![""; size]));
            let moved = Slot::all().filter(|slot| before.heir(*slot) != after.heir(*slot));
            let heirs: Vec<_> = moved.map(|slot| after.heir(slot).unwrap()).collect();
            assert!(heirs.iter().all(|heir| **heir == format!("d{}", size - 1)));
            let percent = heirs.len() * size * 100 / usize::from(SLOTS);
            assert!((75..=125).contains(&percent), "{percent} % with {size} daemons");
        }
    }

    #[test]
    fn an_instance_has_the_same_slot_in_every_version() {
        assert_eq!(Slot::of("ext-1/db-1").to_string(), "0082");
        assert_eq!(Slot::parse("0082"), Some(Slot::of("ext-1/db-1")));
        assert_eq!(Slot::parse("1000"), None);
    }

    #[test]
    fn voters_come_from_other_zones_where_there_are_any() {
        for (zones, expected) in [
            (&["a", "a", "a", "b", "b", "c"][..], &["b", "c"][..]),
            (&["a", "a", "b", "b"], &["b", "b"]),
            (&["a", "a", "b"], &["a", "b"]),
            (&["", "", "", ""], &["", ""]),
            (&["a", "a"], &["a"]),
            (&["a"], &[]),
        ] {
            for slot in Slot::all().take(100) {
                let voters = cluster(zones).voters(slot, "d0", zones[0], 2);
                assert!(
                    !voters.contains(&"d0".into()) && voters.first() != voters.get(1)
                        || voters.is_empty()
                );
                let zone = |name: &ArcStr| zones[name[1..].parse::<usize>().unwrap()];
                let mut found: Vec<_> = voters.iter().map(zone).collect();
                found.sort_unstable();
                assert_eq!(found, expected, "{zones:?}");
            }
        }
    }

    #[test]
    fn probing_ends_only_when_another_daemon_has_the_claim() {
        assert!(is_probed(Holder::Nobody, false, true));
        assert!(is_probed(Holder::Nobody, true, false));
        assert!(!is_probed(Holder::Nobody, false, false));
        assert!(is_probed(Holder::This, false, false));
        assert!(!is_probed(Holder::Another, true, true));
    }
}
