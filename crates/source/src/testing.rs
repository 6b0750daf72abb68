//! Discovered instances for tests.

#![allow(clippy::unwrap_used, reason = "only tests use this")]

use std::{num::NonZeroU32, sync::Arc, time::Duration};

use rollcall_judge::{Thresholds, Verdict};
use rollcall_model::{Pace, Schedule};
use rollcall_monitor::checks::{
    CheckSpec, Definition, Instance, Registration,
    discovered::{NAMESPACE, POD, SOURCE, UID},
};
use rollcall_probe::{Probe, parse_short};

use super::{Discovered, SourceId};

/// An instance of `web.shop` with the check `tcp`, for which a single result decides.
pub fn discovered(source: SourceId, id: &str, uid: &str) -> Discovered {
    let (spec, endpoint) = parse_short("tcp://127.0.0.1:1").unwrap();
    let one = NonZeroU32::MIN;
    let definition = Definition {
        id: "tcp".parse().unwrap(),
        name: None,
        notes: None,
        probe: Arc::new(Probe::new(&spec).unwrap()),
        schedule: Schedule {
            interval: Duration::from_secs(10),
            timeout: Duration::from_secs(1),
            jitter: 0.0,
            initial_delay: Duration::ZERO,
            pace: Pace::STEADY,
        },
        thresholds: Thresholds::new(one, one, one).unwrap(),
        initial: Verdict::Unknown,
        slo_objective: Definition::DEFAULT_OBJECTIVE,
    };
    let meta = [(SOURCE, source.0), (UID, uid), (NAMESPACE, "shop"), (POD, id)];
    let instance = Instance {
        id: id.parse().unwrap(),
        service: "web.shop".parse().unwrap(),
        endpoint,
        tags: Arc::default(),
        meta: Arc::new(meta.map(|(key, value)| (key.into(), value.into())).into()),
    };
    let check = CheckSpec { definition: Arc::new(definition), endpoint: None, consul_id: None };
    let registration = Registration { instance, checks: vec![check] };
    Discovered { registration, graces: Vec::new(), revision: 0 }
}
