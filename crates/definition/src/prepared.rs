//! A cache of recently prepared probes.
//!
//! Checks that are registered one after another usually run the same probe against different
//! addresses. Preparing a probe is a large part of the cost of a registration, since it may include
//! a TLS client.

use std::{
    cell::RefCell,
    collections::VecDeque,
    sync::{Arc, Weak},
};

use rollcall_probe::{PrepareError, Probe, ProbeSpec, egress::Origin};

/// Number of probes that each thread caches.
const KEPT: usize = 8;

thread_local! {
    /// The cached probes, latest first. Each lives only as long as a check uses it.
    static LATEST: RefCell<VecDeque<(ProbeSpec, Origin, Weak<Probe>)>> = RefCell::default();
}

/// Prepares a probe, or returns an identical one that is in use. A probe follows the changes of
/// its files, so it is never out of date.
pub fn probe(spec: ProbeSpec, origin: Origin) -> Result<Arc<Probe>, PrepareError> {
    LATEST.with_borrow_mut(|latest| {
        let same = latest.iter().position(|(held, by, _)| *by == origin && *held == spec);
        let same = same.and_then(|place| latest.remove(place));
        let live = same.as_ref().and_then(|(_, _, probe)| probe.upgrade());
        let probe = match live {
            Some(probe) => probe,
            None => Arc::new(Probe::new(&spec)?.wanted_by(origin)),
        };
        latest.truncate(KEPT - 1);
        latest.push_front((spec, origin, Arc::downgrade(&probe)));
        Ok(probe)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_probe::parse_short;

    fn spec(path: usize) -> ProbeSpec {
        parse_short(&format!("http://10.0.0.1/{path}")).unwrap().0
    }

    #[test]
    fn a_probe_in_use_is_shared_with_who_asks_the_same_on_the_same_authority() {
        let first = probe(spec(1), Origin::Api).unwrap();
        assert!(Arc::ptr_eq(&first, &probe(spec(1), Origin::Api).unwrap()));
        assert!(!Arc::ptr_eq(&first, &probe(spec(1), Origin::Configuration).unwrap()));
        assert!(!Arc::ptr_eq(&first, &probe(spec(2), Origin::Api).unwrap()));
        let weak = Arc::downgrade(&first);
        drop(first);
        assert!(weak.upgrade().is_none(), "nothing is kept alive");
        assert_eq!(
            *probe(spec(1), Origin::Api).unwrap(),
            Probe::new(&spec(1)).unwrap().wanted_by(Origin::Api)
        );
    }

    #[test]
    fn few_are_looked_through() {
        let probes: Vec<_> = (0..=KEPT).map(|n| probe(spec(n), Origin::Api).unwrap()).collect();
        assert_eq!(LATEST.with_borrow(VecDeque::len), KEPT);
        assert!(Arc::ptr_eq(&probes[1], &probe(spec(1), Origin::Api).unwrap()));
        assert!(!Arc::ptr_eq(&probes[0], &probe(spec(0), Origin::Api).unwrap()));
    }
}
