//! Which run of a job is awaited, and when it is overdue. Time is passed in.

use std::time::Duration;

use rollcall_judge::incident::why::MAY_BE_LOST;
use rollcall_model::{clock::Timestamp, duration::Period};

use super::Timetable;

/// A report that comes this long before a run counts for it, since the job's clock may be ahead.
pub(super) const EARLY: Duration = Duration::from_secs(120);

/// So early it may come even if it could as well be a late report of the run before.
const ALWAYS_EARLY: Duration = Duration::from_secs(10);

/// A clock that is set by more was wrong, and so is the awaited run.
const WRONG_CLOCK: Duration = Duration::from_secs(300);

/// For how long after the beginning of its run a job is expected to repeat a report that does not arrive.
const REPEATED_FOR: Duration = Duration::from_secs(300);

/// How long a repeated report is waited for when the daemon is back, unless the grace time is shorter.
const REPEATED_WITHIN: Duration = Duration::from_secs(60);

/// How the stored text ends if a report may have been lost.
const WAS_AWAY: &str = " away";

/// The oldest run of a job that has been neither reported nor missed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Awaited {
    pub(super) run: Timestamp,
    /// Whether the daemon was away for a part of its time to report.
    was_away: bool,
    /// When the daemon came back, if it has been away.
    resumed: Option<Timestamp>,
}

impl Awaited {
    /// Earlier runs are not awaited: they may have had nobody to report to.
    pub(super) fn new(timetable: &Timetable, now: Timestamp) -> Self {
        Self { run: timetable.next(now), was_away: false, resumed: None }
    }

    pub(super) fn encode(&self, timetable: &Timetable) -> String {
        format!("{} {timetable}{}", self.run.millis(), if self.was_away { WAS_AWAY } else { "" })
    }

    /// `None` if the text is about another schedule.
    pub(super) fn decode(timetable: &Timetable, text: &str) -> Option<Self> {
        let (text, was_away) = text.strip_suffix(WAS_AWAY).map_or((text, false), |it| (it, true));
        let (run, _) = text.split_once(' ').filter(|(_, of)| *of == timetable.to_string())?;
        let run = Timestamp::from_millis(run.parse().ok()?);
        Some(Self { run, was_away, resumed: None })
    }

    /// Takes into account that the dialect, and so the days of the runs, may have changed at `now`.
    pub(super) fn adapt(&mut self, timetable: &Timetable, now: Timestamp) {
        if !timetable.is_fixed() {
            return;
        }
        if timetable.next(before(self.run, Duration::from_secs(1))) != self.run {
            self.run = timetable.next(now);
        }
        // A run that begins sooner may have been reported already.
        self.run = self.run.min(timetable.next(now.after(EARLY)));
    }

    /// A report stands for all runs that have begun.
    pub(super) fn reported(&mut self, timetable: &Timetable, now: Timestamp) {
        if !timetable.is_fixed() {
            *self = Self::new(timetable, now);
        } else if self.is_near(timetable, now) {
            *self = Self::new(timetable, self.run.max(now));
        }
    }

    /// Whether the run has begun, if only by a clock that is ahead. A report that is nearer to the deadline
    /// of the run before is a late one of that.
    fn is_near(&self, timetable: &Timetable, now: Timestamp) -> bool {
        let early = self.run.since(now);
        early <= ALWAYS_EARLY
            || early <= EARLY && timetable.next(before(now, early + timetable.grace)) >= self.run
    }

    /// By when the run has to be reported.
    pub(super) fn deadline(&self, timetable: &Timetable) -> Timestamp {
        self.run.after(timetable.grace)
    }

    pub(super) fn is_overdue(&self, timetable: &Timetable, now: Timestamp) -> bool {
        let wait = timetable.grace.min(REPEATED_WITHIN);
        let may_repeat = self.resumed.is_some_and(|at| now < at.after(wait));
        self.deadline(timetable) <= now && !may_repeat
    }

    /// Says that the run has not been reported. `started` is when the job last said that it begins.
    pub(super) fn missing(&self, timetable: &Timetable, started: Option<Timestamp>) -> String {
        let (run, grace) = (timetable.local(self.run), Period::from(timetable.grace));
        let started = started.filter(|at| *at >= self.earliest_report(timetable));
        let remarks = [
            started.map(|at| format!("it began at {}", timetable.local(at))),
            self.was_away.then(|| MAY_BE_LOST.to_owned()),
        ];
        let text = format!("the run of {run} has not reported within {grace}");
        remarks.into_iter().flatten().fold(text, |text, remark| text + "; " + &remark)
    }

    fn earliest_report(&self, timetable: &Timetable) -> Timestamp {
        // With `@every`, the run is reckoned from the end of the last one, and so begins earlier.
        before(self.run, if timetable.is_fixed() { EARLY } else { EARLY + timetable.grace })
    }

    /// Gives up on all runs whose grace time is over.
    pub(super) fn missed(&mut self, timetable: &Timetable, now: Timestamp) {
        let resumed = self.resumed;
        self.run = self.first_open(timetable, timetable.grace, now);
        self.was_away &= resumed.is_some_and(|at| at >= self.earliest_report(timetable));
    }

    /// The first later run that may still report, if each has so much time.
    fn first_open(&self, timetable: &Timetable, time: Duration, now: Timestamp) -> Timestamp {
        let from = if timetable.is_fixed() { before(now, time) } else { now };
        timetable.next(self.run.max(from))
    }

    /// Takes into account that the clock has been set from `since` to `now`. Runs in between have reported by
    /// the wrong clock.
    pub(super) fn set_clock(&mut self, timetable: &Timetable, since: Timestamp, now: Timestamp) {
        if since.since(now) > WRONG_CLOCK {
            self.run = timetable.next(now);
        } else if now.since(since) > WRONG_CLOCK {
            self.run = self.run.max(timetable.next(before(now, WRONG_CLOCK)));
        }
        self.resumed = Some(now);
    }

    /// Takes into account that no report could arrive from `since` until `now`. Only a run whose whole time
    /// to report, with that for repeating it, lies between them is no longer awaited.
    pub(super) fn resume(&mut self, timetable: &Timetable, since: Timestamp, now: Timestamp) {
        if now < since {
            return self.set_clock(timetable, since, now);
        }
        let was_open = since <= self.deadline(timetable);
        let time = timetable.grace.max(REPEATED_FOR);
        if since < self.run && self.run.after(time) <= now {
            (self.run, self.was_away) = (self.first_open(timetable, time, now), false);
        }
        self.was_away |= was_open && self.earliest_report(timetable) <= now;
        self.resumed = Some(now);
    }
}

pub(super) fn before(moment: Timestamp, time: Duration) -> Timestamp {
    let millis = i64::try_from(time.as_millis()).unwrap_or(i64::MAX);
    Timestamp::from_millis(moment.millis().saturating_sub(millis))
}
