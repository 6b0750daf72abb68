//! Which run of a job is awaited, and when it is overdue. Time is passed in.

use std::time::Duration;

use super::Timetable;
use crate::model::clock::Timestamp;

/// A report that comes this long before a run counts for it, since the job's clock may be ahead.
const EARLY: Duration = Duration::from_secs(10);

/// For how long a job is expected to repeat a report that does not arrive.
const REPEATED_FOR: Duration = Duration::from_secs(300);

/// How long such a report is waited for when the daemon is back, unless the grace time is shorter.
const REPEATED_WITHIN: Duration = Duration::from_secs(60);

/// The oldest run of a job that has been neither reported nor missed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Awaited {
    run: Timestamp,
    /// When the daemon came back, if it has been away.
    resumed: Option<Timestamp>,
}

impl Awaited {
    /// Earlier runs are not awaited: they may have had nobody to report to.
    pub(super) fn new(timetable: &Timetable, now: Timestamp) -> Self {
        Self { run: timetable.next(now), resumed: None }
    }

    pub(super) fn encode(&self, timetable: &Timetable) -> String {
        format!("{} {timetable}", self.run.millis())
    }

    /// `None` if the text is about another schedule.
    pub(super) fn decode(timetable: &Timetable, text: &str) -> Option<Self> {
        let (run, _) = text.split_once(' ').filter(|(_, of)| *of == timetable.to_string())?;
        Some(Self { run: Timestamp::from_millis(run.parse().ok()?), resumed: None })
    }

    /// A report stands for all runs that have begun.
    pub(super) fn reported(&mut self, timetable: &Timetable, now: Timestamp) {
        if self.run <= now.after(EARLY) {
            self.run = timetable.next(self.run.max(now));
        }
    }

    /// By when the run has to be reported.
    pub(super) fn deadline(&self, timetable: &Timetable) -> Timestamp {
        self.run.after(timetable.grace)
    }

    /// The run whose grace time is over, if there is one.
    pub(super) fn overdue(&self, timetable: &Timetable, now: Timestamp) -> Option<Timestamp> {
        let patience = timetable.grace.min(REPEATED_WITHIN);
        let may_repeat = self.resumed.is_some_and(|at| now < at.after(patience));
        (self.deadline(timetable) <= now && !may_repeat).then_some(self.run)
    }

    /// Gives up on all runs whose grace time is over.
    pub(super) fn missed(&mut self, timetable: &Timetable, now: Timestamp) {
        self.run = timetable.next(self.run.max(before(now, timetable.grace)));
    }

    /// Takes into account that no report could arrive from `since` until `now`, or that the clock has
    /// been set by as much. Runs whose reports may be lost for good are no longer awaited.
    pub(super) fn resume(&mut self, timetable: &Timetable, since: Timestamp, now: Timestamp) {
        if now.since(since) > REPEATED_FOR {
            self.run = self.run.max(timetable.next(before(now, REPEATED_FOR)));
        } else if since.since(now) > REPEATED_FOR {
            self.run = timetable.next(now);
        }
        self.resumed = Some(now);
    }
}

fn before(moment: Timestamp, time: Duration) -> Timestamp {
    let millis = i64::try_from(time.as_millis()).unwrap_or(i64::MAX);
    Timestamp::from_millis(moment.millis().saturating_sub(millis))
}
