//! Cron expressions, as a crontab or Kubernetes reads them.

use std::{cmp::Ordering, fmt, time::Duration};

use croner::{
    CivilDateTime, CronDateTime, CronError, Resolution, Weekday,
    parser::{CronParser, FixedTimeRule, Year},
};
use jiff::{SignedDuration, Zoned, civil, tz::AmbiguousOffset};
use schemars::JsonSchema;
use serde::Deserialize;

use rollcall_model::duration::Period;

use crate::upkeep::maintenance::Zone;

/// Most bytes of an expression.
const MAX_LENGTH: usize = 256;

const WHOLE_NAMES: &str = "sunday monday tuesday wednesday thursday friday saturday january february \
    march april june july august september october november december";

/// The program that starts a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub enum Dialect {
    /// The cron of Debian, Red Hat and the BSDs.
    Crontab,
    /// A `CronJob`.
    Kubernetes,
}

/// A schedule as it is written.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct Cron {
    /// Without its zone.
    text: String,
    /// That of `CRON_TZ=`.
    pub zone: Option<Zone>,
}

/// When the runs of a job begin.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Runs {
    Calendar(Box<Calendar>),
    /// So long after each other, from a time that is not known.
    Every(Duration),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Calendar {
    pattern: croner::Cron,
    /// Whether a run is left out if the clocks skip its time, and not made up for.
    skips_gaps: bool,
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
        let mut fields = text.split_whitespace().peekable();
        let zone = fields.next_if(|it| it.starts_with("CRON_TZ=") || it.starts_with("TZ="));
        let zone = zone.and_then(|it| it.split_once('='));
        let zone = zone.map(|(_, name)| name.to_owned().try_into()).transpose()?;
        let cron = Self { text: fields.collect::<Vec<_>>().join(" "), zone };
        // Kubernetes has all the days that a crontab has.
        cron.runs(Some(Dialect::Kubernetes))?;
        Ok(cron)
    }
}

impl Cron {
    /// Without a dialect, only the days that both have count.
    pub(super) fn runs(&self, dialect: Option<Dialect>) -> Result<Runs, String> {
        let invalid = |error: &dyn fmt::Display| {
            format!(
                "invalid cron expression, unlike `30 2 * * *`, `@daily` or `@every 1h`: {error}"
            )
        };
        if let Some(period) = self.period() {
            let period = period.parse::<Period>().map_err(|error| invalid(&error))?.get();
            let is_long = period >= Duration::from_secs(1);
            return is_long
                .then_some(Runs::Every(period))
                .ok_or_else(|| invalid(&"it is too short"));
        }
        let needs_both_days = match dialect {
            Some(dialect) => self.needs_both_days(dialect),
            None => {
                [Dialect::Crontab, Dialect::Kubernetes].iter().any(|it| self.needs_both_days(*it))
            }
        };
        // Daylight saving as in Vixie cron, and `5/10` as Kubernetes reads it.
        let parser = CronParser::builder().fixed_time_rule(FixedTimeRule::NoWildcard);
        let parser = parser.year(Year::Disallowed).sloppy_ranges(true).dom_and_dow(needs_both_days);
        let pattern = parser.build().parse(&abbreviated(&self.text)).map_err(|it| invalid(&it))?;
        let calendar = Calendar { pattern, skips_gaps: dialect == Some(Dialect::Kubernetes) };
        match calendar.next(jiff::Timestamp::UNIX_EPOCH.to_zoned(jiff::tz::TimeZone::UTC)) {
            Some(_) => Ok(Runs::Calendar(calendar.into())),
            None => Err("the cron expression matches no date".to_owned()),
        }
    }

    /// What follows `@every`.
    pub fn period(&self) -> Option<&str> {
        self.text.strip_prefix("@every ")
    }

    /// Whether a crontab and Kubernetes start it on different days.
    pub fn is_ambiguous(&self) -> bool {
        self.needs_both_days(Dialect::Crontab) != self.needs_both_days(Dialect::Kubernetes)
    }

    /// Whether the day of the month and that of the week must both fit. That is so if the dialect takes
    /// one of them for a wildcard; otherwise either is enough.
    fn needs_both_days(&self, dialect: Dialect) -> bool {
        let mut days = self.text.rsplit(' ').step_by(2).take(2);
        days.any(|field| match dialect {
            // `croner`'s own way to ask for both.
            _ if field.starts_with('+') => true,
            Dialect::Crontab => field.starts_with(['*', '?']),
            Dialect::Kubernetes => field.split(',').any(|it| matches!(it, "*" | "*/1" | "?")),
        })
    }
}

/// The expression without its zone.
impl fmt::Display for Cron {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// Cuts the names of days and months to their first three letters.
fn abbreviated(text: &str) -> String {
    let text = text.to_lowercase();
    WHOLE_NAMES.split(' ').fold(text, |text, name| text.replace(name, &name[..3]))
}

impl Calendar {
    /// The first run after a moment.
    pub(super) fn next(&self, after: Zoned) -> Option<Zoned> {
        let next = |after: &Moment| self.pattern.find_next_occurrence(after, false).ok();
        let is_run =
            |at: &Moment| !self.skips_gaps || self.pattern.is_time_matching(at).unwrap_or(false);
        std::iter::successors(next(&Moment(after)), next).find(is_run).map(|it| it.0)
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
