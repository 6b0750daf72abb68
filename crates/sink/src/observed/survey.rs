//! The walk over all checks that finds what has no event: a long lack of results, and the notices.

use std::{collections::HashMap, sync::Arc, time::Duration};

use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use rollcall_model::{CheckKey, Outcome, Status, clock};
use rollcall_monitor::{
    blind_spots::Cause, checks::Check, notices::Notices, services::STARTUP, state::Stats,
};
use rollcall_runtime::{cpu::Stopwatch, housekeeping};

use super::{
    Observed, SURVEY_EVERY, Survey, Surveyed, lacks_result,
    notices::{self, Silence},
    warnings::Watch,
};

/// How long a check may be unknown or stale before that is told.
const MAX_SILENCE: Duration = Duration::from_secs(60);

/// A survey uses at most one part in this many of a CPU.
const SHARE: u32 = 100;

/// The gaps that a survey has found, each with when it was first seen.
type Gaps = HashMap<Gap, Instant>;

/// A stretch of time in which a check has no result.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Gap {
    check: CheckKey,
    /// The number of results before it, since one may come and go stale between two surveys.
    results: u64,
}

impl Observed {
    /// Surveys all checks until `stop`, and then withdraws the notices. Receivers that start later, as those of a hub
    /// that leads again, would tell of them although they may be over.
    pub async fn survey_until(&self, stop: &CancellationToken) {
        stop.run_until_cancelled(self.survey()).await;
        self.notices.send_replace(None);
    }

    /// Surveys all checks again and again. Never returns.
    pub(crate) async fn survey(&self) {
        let mut gaps = Gaps::new();
        let mut warnings = Watch::new();
        loop {
            let mut survey = Survey::new();
            let gaps_before = std::mem::take(&mut gaps);
            let mut found = Notices::default();
            let is_complete = *self.is_complete.borrow();
            let mut stopwatch = Stopwatch::start();
            let now = clock::now();
            let cut_off = self.check_table.uplink().unchecked();
            for part in self.check_table.walk() {
                for check in part {
                    let stats = check.slot.read_numbers();
                    let throttling = warnings.look_at(&check, &stats);
                    let mut silence =
                        self.silence(&check, &stats, &gaps_before, &mut gaps).or(throttling);
                    let is_overdue = silence == Some(Silence::Overdue);
                    // The services that the daemon is cut off from share one notice, and get none of their own.
                    if is_overdue && cut_off.contains(check.service.as_str()) {
                        silence = Some(Silence::Tolerated);
                    }
                    notices::add(&mut found, &check, &stats, silence, now);
                    if is_overdue || !matches!(stats.status, Status::Passing | Status::Unknown) {
                        let service = check.service.clone();
                        survey.insert(check.key(), Surveyed { service, is_overdue });
                    }
                }
                stopwatch.rest(SHARE).await;
                stopwatch = Stopwatch::start();
            }
            notices::add_cut(&mut found, cut_off);
            warnings.conclude(&mut found, |service| self.warns_in_cluster(service));
            self.check_table.set_warnings(found.warnings());
            // Readers take another pointer for a change.
            if **self.survey.borrow() != survey {
                self.survey.send_replace(Arc::new(survey));
            }
            self.publish_notices(found, is_complete);
            housekeeping::tick(SURVEY_EVERY).await;
        }
    }

    /// How a check lacks a result, if it does. Its gap is then added to `gaps`, and goes on if it is among `before`.
    fn silence(
        &self,
        check: &Check,
        stats: &Stats,
        before: &Gaps,
        gaps: &mut Gaps,
    ) -> Option<Silence> {
        let limit = self.max_silence(check, stats)?;
        let gap = Gap { check: check.key(), results: stats.probes - stats.inconclusive };
        let since = before.get(&gap).copied().unwrap_or_else(Instant::now);
        gaps.insert(gap, since);
        Some(if since.elapsed() >= limit { Silence::Overdue } else { Silence::Tolerated })
    }

    /// Publishes the authority's notices if there is one, and otherwise those that a survey of all checks has `found`.
    fn publish_notices(&self, found: Notices, is_complete: bool) {
        let found = match &self.authority {
            Some(authority) => authority.notices().as_deref().cloned(),
            None => is_complete.then_some(found),
        };
        let found = self.with_blind_spots(found).map(Arc::new);
        if *self.notices.borrow() != found {
            self.notices.send_replace(found);
        }
    }

    /// Adds the blind spots. They do not wait until all checks are known, and may be the reason why those are not.
    fn with_blind_spots(&self, found: Option<Notices>) -> Option<Notices> {
        let is_known = found.is_some();
        let mut notices = found.unwrap_or(Notices { is_incomplete: true, ..Notices::default() });
        self.check_table.blind_spots().add_to(&mut notices);
        // One that was told before a restart takes a moment to show again. The daemons that an authority speaks for
        // have not restarted with it.
        if self.started.elapsed() < STARTUP && self.authority.is_none() {
            notices.lasting.extend([Cause::Abstaining, Cause::Resolver]);
        }
        (is_known || !notices.due.is_empty() || self.notices.borrow().is_some()).then_some(notices)
    }

    /// How long a check may go on without a result; `None` if it has one, or none can be expected.
    fn max_silence(&self, check: &Check, stats: &Stats) -> Option<Duration> {
        // The pods with a grace have alerts of their own.
        if !lacks_result(stats) || self.check_table.graces().has(check) {
            return None;
        }
        // A first heartbeat has its own deadline. After maintenance that begins anew, which must not
        // hide for long that the last one was missed.
        if check.definition.probe.pushed().is_some() {
            return (!stats.streak.is_empty()).then_some(MAX_SILENCE);
        }
        let schedule = &check.definition.schedule;
        Some(match stats.last_outcome {
            Some(Outcome::Inconclusive(_)) => MAX_SILENCE,
            // Probes that say something are on their way to a verdict.
            Some(_) if stats.status == Status::Unknown => return None,
            // Its first probe may be an interval away, also after a restart.
            _ if stats.probes == 0 => {
                MAX_SILENCE + schedule.initial_delay + schedule.interval + schedule.timeout
            }
            Some(_) | None => MAX_SILENCE,
        })
    }
}
