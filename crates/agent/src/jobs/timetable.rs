//! When a job runs, and how long it may take to report.

use std::{fmt, time::Duration};

use rollcall_model::clock::Timestamp;

use super::cron::{Cron, Dialect, Runs};
use crate::upkeep::maintenance::Zone;

/// The time of a run that never comes.
const NEVER: Timestamp = Timestamp::from_millis(i64::MAX);

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Timetable {
    cron: Cron,
    runs: Runs,
    zone: Zone,
    pub grace: Duration,
}

impl Timetable {
    pub fn new(
        cron: &Cron,
        dialect: Option<Dialect>,
        zone: Zone,
        grace: Duration,
    ) -> Result<Self, String> {
        Ok(Self { cron: cron.clone(), runs: cron.runs(dialect)?, zone, grace })
    }

    /// The first run after a moment; with `@every`, the latest time for it.
    pub(super) fn next(&self, after: Timestamp) -> Timestamp {
        let calendar = match &self.runs {
            Runs::Every(period) => return after.after(*period),
            Runs::Calendar(calendar) => calendar,
        };
        let after = jiff::Timestamp::from_second(after.millis().div_euclid(1000)).ok();
        let next = after.and_then(|after| calendar.next(after.to_zoned(self.zone.0.clone())));
        next.map_or(NEVER, |next| Timestamp::from_millis(next.timestamp().as_millisecond()))
    }

    /// Whether the times of its runs are known. With `@every` they are not.
    pub(super) const fn is_fixed(&self) -> bool {
        matches!(self.runs, Runs::Calendar(_))
    }

    /// The usual time from one run to the next, for display.
    pub(crate) fn interval(&self) -> Duration {
        let first = self.next(Timestamp::default());
        let runs = std::iter::successors(Some(first), |run| Some(self.next(*run)));
        let runs: Vec<_> = runs.take(4).collect();
        let mut gaps: Vec<_> = runs.windows(2).map(|two| two[1].since(two[0])).collect();
        gaps.sort_unstable();
        gaps[1]
    }

    /// Whether both have the same expression and zone, whatever their dialects.
    pub(super) fn is_written_as(&self, other: &Self) -> bool {
        self.cron == other.cron && self.zone == other.zone
    }

    /// A moment in its zone, for people.
    pub(super) fn local(&self, at: Timestamp) -> String {
        let at = jiff::Timestamp::from_millisecond(at.millis()).unwrap_or_default();
        at.to_zoned(self.zone.0.clone()).strftime("%Y-%m-%d %H:%M:%S %Z").to_string()
    }
}

/// The expression and the zone.
impl fmt::Display for Timetable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.cron, self.zone.0.iana_name().unwrap_or("UTC"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The next three runs in Berlin. All times are in UTC, in 2026.
    fn runs(cron: &str, dialect: Option<Dialect>, after: &str) -> String {
        let (cron, zone) = (cron.to_owned().try_into(), "Europe/Berlin".to_owned().try_into());
        let timetable =
            Timetable::new(&cron.unwrap(), dialect, zone.unwrap(), Duration::ZERO).unwrap();
        let after: jiff::Timestamp = format!("2026-{after}Z").parse().unwrap();
        let mut at = Timestamp::from_millis(after.as_millisecond());
        let next = |()| {
            at = timetable.next(at);
            at.to_string()[5..16].to_owned()
        };
        [(); 3].map(next).join(" ")
    }

    #[test]
    fn runs_are_those_of_cron_also_when_the_clocks_change() {
        for (cron, after, expected) in [
            ("30 2 * * *", "06-01T00:30:00.5", "06-02T00:30 06-03T00:30 06-04T00:30"),
            ("0 9 * * mon-fri", "06-04T12:00", "06-05T07:00 06-08T07:00 06-09T07:00"),
            ("0 9 * June Friday-SUNDAY", "06-04T12:00", "06-05T07:00 06-06T07:00 06-07T07:00"),
            // Either kind of day is enough.
            ("0 9 10 * 7", "06-04T12:00", "06-07T07:00 06-10T07:00 06-14T07:00"),
            ("@monthly", "06-04T12:00", "06-30T22:00 07-31T22:00 08-31T22:00"),
            ("@every 1h30m", "06-04T12:10", "06-04T13:40 06-04T15:10 06-04T16:40"),
            ("5/20 * * * *", "06-04T12:00", "06-04T12:05 06-04T12:25 06-04T12:45"),
            // There is no 02:30 on 29 March, and there are two on 25 October.
            ("30 2 * * *", "03-28T00:00", "03-28T01:30 03-29T01:00 03-30T00:30"),
            ("30 2,14 * * *", "10-24T22:00", "10-25T00:30 10-25T13:30 10-26T01:30"),
            ("30 * * * *", "10-25T00:00", "10-25T00:30 10-25T01:30 10-25T02:30"),
        ] {
            assert_eq!(runs(cron, None, after), expected, "{cron}");
        }
    }

    #[test]
    fn where_the_dialects_differ_only_common_days_count_until_one_is_chosen() {
        let first_sundays = "06-07T07:00 07-05T07:00 08-02T07:00";
        let mondays = "06-08T07:00 06-15T07:00 06-22T07:00";
        let (odd_mondays, odd_days) =
            ("06-15T07:00 06-29T07:00 07-13T07:00", "06-05T07:00 06-07T07:00 06-09T07:00");
        for (cron, crontab, kubernetes) in [
            ("0 9 1-7 * */7", first_sundays, "06-05T07:00 06-06T07:00 06-07T07:00"),
            ("0 0 9 */2 * mon", odd_mondays, "06-05T07:00 06-07T07:00 06-08T07:00"),
            ("0 9 */1 * mon", mondays, mondays),
            ("0 9 */2 * *", odd_days, odd_days),
            ("0 9 1-7 * +sun", first_sundays, first_sundays),
        ] {
            let runs = |dialect| runs(cron, dialect, "06-04T12:00");
            let found = [None, Some(Dialect::Crontab), Some(Dialect::Kubernetes)].map(runs);
            assert_eq!(found, [crontab, crontab, kubernetes], "{cron}");
            let is_ambiguous = Cron::try_from(cron.to_owned()).unwrap().is_ambiguous();
            assert_eq!(is_ambiguous, crontab != kubernetes, "{cron}");
        }
    }

    #[test]
    fn kubernetes_leaves_out_a_run_whose_time_the_clocks_skip() {
        let found = runs("30 2 * * *", Some(Dialect::Kubernetes), "03-28T00:00");
        assert_eq!(found, "03-28T01:30 03-30T00:30 03-31T00:30");
    }
}
