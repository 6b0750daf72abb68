//! Tells Prometheus how the failing services stand, so that its rules name the same cause as the daemon,
//! and withhold the same alerts.

use std::collections::BTreeMap;

use prometheus::IntGaugeVec;

use super::links::Links;
use crate::{monitor::incidents::Incidents, runtime::metrics::incidents::IncidentMetrics};

/// Most services whose cause is exported, and most characters of it.
const MAX_CAUSES: usize = 1000;
const MAX_CAUSE: usize = 500;

/// Most services whose alerts the rules withhold. The rest notify, which is better than a loss.
const MAX_WITHHELD: usize = 10_000;

/// The series of one family, which are removed when this is dropped.
#[derive(Debug)]
struct Series {
    family: IntGaugeVec,
    shown: BTreeMap<Vec<String>, i64>,
}

/// Never returns.
pub(crate) async fn export(incidents: Incidents, metrics: IncidentMetrics, links: Links) {
    let [mut failing, mut follows, mut muted] = [metrics.failing, metrics.follows, metrics.muted]
        .map(|family| Series { family, shown: BTreeMap::new() });
    let mut changes = incidents.changes();
    changes.mark_changed();
    while changes.changed().await.is_ok() {
        let present = incidents.present();
        let all = || present.standings.iter();
        let told = all().filter(|(_, it)| it.follows.is_none());
        let first = told.chain(all().filter(|(_, it)| it.follows.is_some())).take(MAX_CAUSES);
        failing.show(first.map(|(name, it)| {
            let cause = it.gist.chars().take(MAX_CAUSE).collect();
            let link = links.service(name).unwrap_or_default();
            (vec![name.to_string(), it.incident.clone(), cause, link], it.since / 1000)
        }));
        let pairs = all().filter_map(|(name, it)| Some([name, it.follows.as_ref()?]));
        follows
            .show(pairs.take(MAX_WITHHELD).map(|pair| (pair.map(ToString::to_string).into(), 1)));
        let names = all().filter(|(_, it)| it.is_muted).take(MAX_WITHHELD);
        muted.show(names.map(|(name, _)| (vec![name.to_string()], 1)));
    }
}

impl Series {
    /// Replaces all. Those that stay are never missing from a scrape.
    fn show(&mut self, series: impl Iterator<Item = (Vec<String>, i64)>) {
        let before = std::mem::replace(&mut self.shown, series.collect());
        for (labels, value) in &self.shown {
            self.family.with_label_values(labels).set(*value);
        }
        for labels in before.keys().filter(|labels| !self.shown.contains_key(*labels)) {
            drop(self.family.remove_label_values(labels));
        }
    }
}

impl Drop for Series {
    fn drop(&mut self) {
        self.family.reset();
    }
}
