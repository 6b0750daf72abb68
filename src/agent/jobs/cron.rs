//! Cron schedules in a time zone.

use std::{cmp::Ordering, fmt, time::Duration};

use croner::{
    CivilDateTime, CronDateTime, CronError, Resolution, Weekday,
    parser::{CronParser, FixedTimeRule, Year},
};
use jiff::{SignedDuration, Zoned, civil, tz::AmbiguousOffset};
use serde::Deserialize;

use crate::{
    agent::upkeep::maintenance::Zone,
    model::{clock::Timestamp, duration::Period},
};

/// Most bytes of an expression.
const MAX_LENGTH: usize = 256;

/// The time of a run that never comes.
const NEVER: Timestamp = Timestamp::from_millis(i64::MAX);

/// A cron expression that matches at some time.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Cron {
    text: String,
    parsed: croner::Cron,
}

/// When a job runs, and how long it may take to report.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Timetable {
    pub(crate) cron: Cron,
    pub(crate) zone: Zone,
    pub(crate) grace: Duration,
}

/// A moment for `croner`, whose own support is for another version of `jiff`.
#[derive(Debug, Clone)]
struct Moment(Zoned);

impl TryFrom<String> for Cron {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        if text.len() > MAX_LENGTH {
            return Err(format!("a cron expression must have at most {MAX_LENGTH} bytes"));
        }
        // Daylight saving as in Vixie cron, and `5/10` as Kubernetes reads it.
        let parser = CronParser::builder().fixed_time_rule(FixedTimeRule::NoWildcard);
        let parsed = parser.year(Year::Disallowed).sloppy_ranges(true).build().parse(&text);
        let parsed = parsed.map_err(|error| {
            format!("invalid cron expression, unlike `30 2 * * *` or `@daily`: {error}")
        })?;
        let epoch = Moment(jiff::Timestamp::UNIX_EPOCH.to_zoned(jiff::tz::TimeZone::UTC));
        if parsed.find_next_occurrence(&epoch, false).is_err() {
            return Err("the cron expression matches no date".to_owned());
        }
        Ok(Self { text: text.split_whitespace().collect::<Vec<_>>().join(" "), parsed })
    }
}

impl Timetable {
    /// The first run after a moment.
    pub(super) fn next(&self, after: Timestamp) -> Timestamp {
        let after = jiff::Timestamp::from_second(after.millis().div_euclid(1000)).ok();
        let after = after.map(|after| Moment(after.to_zoned(self.zone.0.clone())));
        let next = after.and_then(|at| self.cron.parsed.find_next_occurrence(&at, false).ok());
        next.map_or(NEVER, |next| Timestamp::from_millis(next.0.timestamp().as_millisecond()))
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

    pub(super) fn has_runs_of(&self, other: &Self) -> bool {
        self.cron == other.cron && self.zone == other.zone
    }

    /// Says that a run has not been reported.
    pub(super) fn missing(&self, run: Timestamp) -> String {
        let at = jiff::Timestamp::from_millisecond(run.millis()).unwrap_or_default();
        let at = at.to_zoned(self.zone.0.clone());
        let (at, grace) = (at.strftime("%Y-%m-%d %H:%M:%S %Z"), Period::from(self.grace));
        format!("the run of {at} has not reported within {grace}")
    }
}

/// The expression and the zone.
impl fmt::Display for Timetable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.cron.text, self.zone.0.iana_name().unwrap_or("UTC"))
    }
}

impl CronDateTime for Moment {
    fn to_civil(&self) -> CivilDateTime {
        let at = &self.0;
        let [month, day, hour, minute, second] =
            [at.month(), at.day(), at.hour(), at.minute(), at.second()]
                .map(|part| u32::from(part.unsigned_abs()));
        CivilDateTime::from_ymd_hms_opt(at.year().into(), month, day, hour, minute, second)
            .expect("both libraries have the same calendar")
    }

    fn civil_weekday(&self) -> Weekday {
        let days = self.0.weekday().to_sunday_zero_offset();
        Weekday::from_days_from_sunday(days.unsigned_abs().into())
    }

    fn resolve_civil(&self, at: CivilDateTime) -> Result<Resolution<Self>, CronError> {
        // What does not fit is out of range as a date, too.
        let year = i16::try_from(at.year()).unwrap_or(i16::MAX);
        let [month, day, hour, minute, second] =
            [at.month(), at.day(), at.hour(), at.minute(), at.second()]
                .map(|part| i8::try_from(part).unwrap_or(i8::MAX));
        let resolve = || -> Result<_, jiff::Error> {
            let local = civil::DateTime::new(year, month, day, hour, minute, second, 0)?;
            let found = self.0.time_zone().to_ambiguous_zoned(local);
            Ok(match found.offset() {
                AmbiguousOffset::Unambiguous { .. } => Resolution::Single(Self(found.earlier()?)),
                AmbiguousOffset::Fold { .. } => {
                    Resolution::Ambiguous(Self(found.clone().earlier()?), Self(found.later()?))
                }
                AmbiguousOffset::Gap { .. } => Resolution::Gap,
            })
        };
        resolve().map_err(|_| CronError::InvalidDate)
    }

    fn checked_add_seconds(&self, seconds: i64) -> Option<Self> {
        self.0.checked_add(SignedDuration::from_secs(seconds)).ok().map(Self)
    }

    fn cmp_instant(&self, other: &Self) -> Ordering {
        self.0.timestamp().cmp(&other.0.timestamp())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The next three runs in Berlin. All times are in UTC, in 2026.
    fn runs(cron: &str, after: &str) -> String {
        let (cron, zone) = (cron.to_owned().try_into(), "Europe/Berlin".to_owned().try_into());
        let timetable =
            Timetable { cron: cron.unwrap(), zone: zone.unwrap(), grace: Duration::ZERO };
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
            // Either kind of day is enough.
            ("0 9 10 * 7", "06-04T12:00", "06-07T07:00 06-10T07:00 06-14T07:00"),
            ("@monthly", "06-04T12:00", "06-30T22:00 07-31T22:00 08-31T22:00"),
            ("5/20 * * * *", "06-04T12:00", "06-04T12:05 06-04T12:25 06-04T12:45"),
            // There is no 02:30 on 29 March, and there are two on 25 October.
            ("30 2 * * *", "03-28T00:00", "03-28T01:30 03-29T01:00 03-30T00:30"),
            ("30 2,14 * * *", "10-24T22:00", "10-25T00:30 10-25T13:30 10-26T01:30"),
            ("30 * * * *", "10-25T00:00", "10-25T00:30 10-25T01:30 10-25T02:30"),
        ] {
            assert_eq!(runs(cron, after), expected, "{cron}");
        }
    }
}
