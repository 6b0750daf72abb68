//! Says from a script alone when a job's page must be open, and when it may ring. It uses nothing of the daemon.

use super::{GRACE, Kind, LENGTH, PERIOD, Script, TTL};
use crate::tests::{
    play::{Heard, Page, Receiver},
    script::{MINUTE, Ms, SECOND, Span},
};

/// So long a page may take after a report, a deadline or the end of a window.
const NOTICED: Ms = 10 * SECOND;

fn overlap(one: &Span, other: &Span) -> Ms {
    (one.end.min(other.end) - one.start.max(other.start)).max(0)
}

impl Script {
    fn absences(&self) -> impl Iterator<Item = &Span> {
        self.absences.iter().map(|it| &it.0)
    }

    /// The latest report that has arrived. The beginning of the world counts as a success.
    fn latest(&self, at: Ms) -> (Ms, bool) {
        self.reports().filter(|it| it.0 <= at).last().unwrap_or((0, true))
    }

    /// The times to report that have ended without one since the latest, except for those that the daemon has
    /// missed as a whole.
    fn missed(&self, at: Ms) -> Vec<Span> {
        let (latest, _) = self.latest(at);
        let runs: Vec<_> = match self.kind {
            Kind::Cron => {
                let later = self.runs.iter().filter(|run| run.begins > latest + 2 * MINUTE);
                later.map(|run| run.begins).collect()
            }
            Kind::Every | Kind::Ttl => vec![latest + PERIOD],
        };
        // A job may repeat its report for five minutes.
        let is_excused = |time: &Span| {
            self.absences().any(|it| it.start < time.start && time.start + 5 * MINUTE <= it.end)
        };
        let times = runs.into_iter().map(|begins| begins..begins + GRACE);
        times.filter(|time| time.end <= at && !is_excused(time)).collect()
    }

    /// For how long the daemon has heard nothing while it ran, since the latest report or long absence.
    fn silence(&self, at: Ms) -> Ms {
        let long = self.absences().filter(|it| it.end - it.start >= TTL && it.end <= at);
        let since = long.map(|it| it.end).fold(self.latest(at).0, Ms::max);
        at - since - self.absences().map(|it| overlap(it, &(since..at))).sum::<Ms>()
    }

    fn must_page(&self, at: Ms) -> bool {
        let has_failed = |at| !self.latest(at).1;
        // After a restart, a job gets time to repeat its report.
        let is_calm = |time| self.absences().all(|it| overlap(it, &(at - time - NOTICED..at)) == 0);
        // A kill costs the clock of a time to live up to a minute, and a report is stored a minute ahead.
        let kills = self.absences().filter(|it| it.end <= at).count();
        let is_silent =
            self.silence(at) > TTL + NOTICED + MINUTE * (1 + Ms::try_from(kills).unwrap());
        let has_missed = |at| !self.missed(at).is_empty();
        let is_due = (has_failed(at) && has_failed(at - NOTICED) && is_calm(0))
            || (self.kind == Kind::Ttl && is_silent && is_calm(5 * MINUTE))
            || (self.kind != Kind::Ttl
                && has_missed(at)
                && has_missed(at - NOTICED)
                && is_calm(MINUTE));
        is_due && self.windows.iter().all(|it| overlap(it, &(at - NOTICED..at + SECOND)) == 0)
    }

    fn may_page(&self, at: Ms) -> bool {
        let (latest, is_success) = self.latest(at);
        let is_overdue = match self.kind {
            Kind::Cron => !self.missed(at).is_empty(),
            Kind::Every => at - latest >= TTL,
            Kind::Ttl => {
                at - latest - self.absences().map(|it| overlap(it, &(latest..at))).sum::<Ms>()
                    >= TTL
            }
        };
        (!is_success || is_overdue) && self.windows.iter().all(|it| !it.contains(&at))
    }

    /// Whether it rings only because the daemon was away when the job reported a success.
    fn is_for_a_lost_report(&self, page: &Page) -> bool {
        let (latest, is_success) = self.latest(page.rang);
        let later = self
            .runs
            .iter()
            .filter(|it| (latest + 2 * MINUTE + 1..page.rang - GRACE).contains(&it.begins));
        let mut later = later.peekable();
        is_success && later.peek().is_some() && later.all(|it| it.report.is_some_and(|it| it.1))
    }
}

pub(super) fn check(script: &Script, heard: &Heard) -> Result<(), String> {
    for page in &heard.pages {
        if !(0..=NOTICED / SECOND).any(|ago| script.may_page(page.rang - ago * SECOND)) {
            return Err(format!("a false page: {page:?}"));
        }
        if script.is_for_a_lost_report(page) && !page.cause.contains("may have been lost") {
            return Err(format!("a page that does not mention the lost report: {page:?}"));
        }
    }
    for at in (0..LENGTH / NOTICED).map(|step| step * NOTICED).filter(|at| script.must_page(*at)) {
        for receiver in [Receiver::Pager, Receiver::Alertmanager] {
            let is_open = |it: &&Page| it.rang <= at && it.ended.is_none_or(|ended| ended > at);
            match heard.pages.iter().filter(|it| it.receiver == receiver).filter(is_open).count() {
                1 => {}
                count => return Err(format!("{count} pages are open at {receiver:?} at {at}")),
            }
        }
    }
    Ok(())
}
