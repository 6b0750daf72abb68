//! The availability and the outages of all services in a period, from the archive and the ledger.

use std::{collections::BTreeMap, ops::Range};

use arcstr::ArcStr;
use tracing::warn;

use rollcall_judge::incident::Millis;

use super::{
    Availability,
    archive::{Day, DayRecord, ServiceInfo, ServiceInfos, ServiceRecord},
    outages::Outage,
};

#[derive(Debug, Default)]
pub struct Report {
    /// When the daemon's record begins, if that is after the beginning of the period.
    pub counted_since: Option<Millis>,
    /// The days whose files cannot be read, such as `2027-03-02`. Their time counts as not observed.
    pub unreadable_days: Vec<String>,
    /// The services that were observed in the period.
    pub services: BTreeMap<ArcStr, ServiceReport>,
}

#[derive(Debug, Default)]
pub struct ServiceReport {
    /// As it was on the last day of the period on which it was known.
    pub info: ServiceInfo,
    /// The seconds in which the service had a verdict, and the part of them that counts against it.
    pub observed: u64,
    pub down: u64,
    /// Those that touch the period, by their beginning. Each has its whole downtime.
    pub outages: BTreeMap<Millis, Outage>,
}

impl Availability {
    /// The report on a month of any time zone. The `present` infos go with the days that have no file yet. Blocks.
    pub fn report(&self, period: &Range<Millis>, present: &ServiceInfos) -> Report {
        let archive = self.0.lock().archive.clone();
        let mut report = Report::default();
        for day in Day::within(period) {
            let of_ledger = {
                let ledger = self.0.lock();
                ledger.has_unarchived_time(day).then(|| ledger.record_of(day, present))
            };
            let record = match (of_ledger, &archive) {
                (None, Some(archive)) => archive.read(day),
                (record, _) => Ok(record),
            };
            match record {
                Ok(Some(record)) => report.add(day, record, period),
                Ok(None) => {}
                Err(error) => {
                    warn!(day = %day.date(), %error, "Cannot read a day of the history");
                    report.unreadable_days.push(day.date().to_string());
                }
            }
        }
        // Only a later day has the end of an outage that has outlasted the period.
        if let Some(Ok(Some(next))) =
            archive.as_ref().map(|archive| archive.read(Day::after(period)))
        {
            report.add_outages(&next.outages, period);
        }
        let first_file = archive.and_then(|archive| archive.days().first().copied());
        let ledger = self.0.lock();
        report.add_outages(ledger.outages.all(), period);
        let began = ledger.began.max(first_file.map(|day| day.period().start));
        report.counted_since = began.filter(|began| *began > period.start);
        report
    }
}

impl Report {
    fn add(&mut self, day: Day, record: DayRecord, period: &Range<Millis>) {
        for ServiceRecord { name, info, sums } in record.services {
            let [observed, down] = part_within(&sums, &day.period(), period);
            if observed == 0 {
                continue;
            }
            let service = self.services.entry(name).or_default();
            service.observed += observed;
            service.down += down;
            // Nothing is known of a service that was removed before the end of the day.
            if info != ServiceInfo::default() {
                service.info = info;
            }
        }
        self.add_outages(&record.outages, period);
    }

    /// Adds outages, in place of what earlier days knew of them.
    fn add_outages<'a>(
        &mut self,
        all: impl IntoIterator<Item = &'a Outage>,
        period: &Range<Millis>,
    ) {
        for outage in all.into_iter().filter(|outage| outage.down > 0 && outage.overlaps(period)) {
            if let Some(service) = self.services.get_mut(&outage.service) {
                service.outages.insert(outage.began, outage.clone());
            }
        }
    }
}

/// The part of the `sums` of a `day` that lies within a period. A sum that it begins or ends in is divided evenly.
fn part_within(sums: &[[u32; 2]], day: &Range<Millis>, period: &Range<Millis>) -> [u64; 2] {
    let count = Millis::try_from(sums.len()).unwrap_or(Millis::MAX).max(1);
    let length = ((day.end - day.start) / count).max(1);
    let mut totals = [0; 2];
    for (nth, sum) in (0..).zip(sums) {
        let start = day.start + nth * length;
        let overlap = (period.end.min(start + length) - period.start.max(start)).max(0);
        for (total, seconds) in totals.iter_mut().zip(sum) {
            *total += (Millis::from(*seconds) * overlap / length).unsigned_abs();
        }
    }
    totals
}
