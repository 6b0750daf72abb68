//! Creates metrics from their families in the catalogue, and registers them.

use prometheus::{
    Gauge, GaugeVec, Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge,
    IntGaugeVec, Opts, core::Collector,
};

use super::catalogue::Family;

/// The registered metrics. Adding a family twice panics.
#[derive(Debug, Clone, Default)]
pub(super) struct Registry(pub(super) prometheus::Registry);

impl Registry {
    pub(super) fn counter(&self, family: &Family) -> IntCounter {
        self.add(IntCounter::with_opts(opts(family)))
    }

    pub(super) fn counters(&self, family: &Family) -> IntCounterVec {
        self.add(IntCounterVec::new(opts(family), family.labels))
    }

    pub(super) fn gauge(&self, family: &Family) -> IntGauge {
        self.add(IntGauge::with_opts(opts(family)))
    }

    pub(super) fn gauges(&self, family: &Family) -> IntGaugeVec {
        self.add(IntGaugeVec::new(opts(family), family.labels))
    }

    pub(super) fn float_gauge(&self, family: &Family) -> Gauge {
        self.add(Gauge::with_opts(opts(family)))
    }

    pub(super) fn float_gauges(&self, family: &Family) -> GaugeVec {
        self.add(GaugeVec::new(opts(family), family.labels))
    }

    pub(super) fn histogram(&self, family: &Family, bounds: &[f64]) -> Histogram {
        self.add(Histogram::with_opts(buckets(family, bounds)))
    }

    pub(super) fn histograms(&self, family: &Family, bounds: &[f64]) -> HistogramVec {
        self.add(HistogramVec::new(buckets(family, bounds), family.labels))
    }

    fn add<C: Collector + Clone + 'static>(&self, made: prometheus::Result<C>) -> C {
        let added = made.and_then(|made| self.0.register(Box::new(made.clone())).map(|()| made));
        added.expect("the catalogue's names are valid and unique")
    }
}

fn opts(family: &Family) -> Opts {
    Opts::new(family.name, family.help)
}

fn buckets(family: &Family, bounds: &[f64]) -> HistogramOpts {
    HistogramOpts::new(family.name, family.help).buckets(bounds.to_vec())
}
