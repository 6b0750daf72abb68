//! Finds the verdict that the daemons agree on, from the owner's results and the votes it calls for.
//!
//! That verdict is the status in metrics, alerts and on the page. Without etcd there are no votes, and
//! the owner decides alone once it has reason to think that its network works.
//!
//! A verdict that comes from the catalog is *inherited* until results here have led to one. It may be
//! out of date, since the former owner may have seen and told of a change that it could not store.

use std::{collections::BTreeMap, mem, sync::Arc, time::Duration};

use arcstr::ArcStr;
use tokio::time::Instant;

use rollcall_agent::{publish::holds::status, survey, upkeep::maintenance::Plan};
use rollcall_judge::{
    Verdict,
    policy::Evidence,
    quorum::{self, Agreement, Vote},
    service::State,
};
use rollcall_model::{Cause, Observation, Outcome, Reason, Status, Transition, clock};
use rollcall_monitor::{checks::Check, cluster::CONFIRMATION, state::Stats};
use rollcall_runtime::metrics::set_count;
use rollcall_store::{CheckRef, Tables, row::Health};

use super::{CHUNK, Owner, Request};
use crate::shared::{
    board::{self, Board, Calls, encode},
    slots::{Holder, Slot},
    subject::{self, Subject},
};

/// How long, beyond the timeout of the check, the vote of a daemon that has its lease is waited for.
const PATIENCE: Duration = Duration::from_secs(30);

/// After this long without etcd, a transition is reported although it is not committed, and a failure
/// counts although no other target shows that the network works.
const OVERDUE: Duration = Duration::from_secs(60);

/// The time of surveys at the start. Results that were handed over are older.
const PAST: Duration = Duration::from_secs(86_400);

/// A check that is probed here.
#[derive(Debug)]
pub(super) struct Case {
    pub(super) check: Arc<Check>,
    pub(super) agreement: Agreement,
    pub(super) call: Option<Box<Call>>,
    /// The number of its results that are older than the agreed verdict, or about another target.
    outdated_results: u64,
    /// Since when the agreed verdict is inherited.
    inherited: Option<Instant>,
    /// Whether nothing is to do until its own verdict changes.
    is_calm: bool,
    /// Whether neither the owner nor its voters have had a result for long; `None` until it has probed.
    pub(super) is_silent: Option<bool>,
    pub(super) duty: Duty,
}

/// Whether the agreed verdict of a check is its status. It is kept up to date in any case.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Duty {
    InService,
    Maintenance,
    /// Its maintenance has ended, and no new results have decided yet.
    Returning,
}

/// A call for votes.
#[derive(Debug)]
pub(super) struct Call {
    round: u64,
    since: Instant,
    own: Vote,
    reason: Option<Reason>,
    /// What the votes have decided last.
    decided: Option<Verdict>,
    /// The number of the owner's results when they turned against the target; one more must follow.
    results_before: Option<u64>,
    /// Whether they still decide, and are current.
    is_confirmed: bool,
    /// The daemons whose votes differ from that.
    dissenters: Vec<ArcStr>,
    /// How many votes are critical, and of how many.
    pub(super) tally: (usize, usize),
}

/// What an instance is judged by.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sources<'a> {
    pub(super) board: &'a Board,
    pub(super) tables: &'a Tables,
    pub(super) subject: &'a Subject,
    pub(super) plan: &'a Plan<'a>,
}

const fn results(stats: &Stats) -> u64 {
    stats.probes - stats.inconclusive
}

impl Case {
    /// Continues from the row of the check.
    pub(super) fn new(
        check: Arc<Check>,
        row: Option<CheckRef<'_>>,
        is_out: bool,
        now: Instant,
    ) -> Self {
        let stored = row.map_or(Verdict::Unknown, subject::agreed);
        let duty = if is_out {
            Duty::Maintenance
        } else if stored == Verdict::Critical && row.is_some_and(|row| !row.judged) {
            Duty::Returning
        } else {
            Duty::InService
        };
        let agreement = Agreement::new(stored);
        let inherited = (stored != Verdict::Unknown).then_some(now);
        let case = Self {
            check,
            agreement,
            call: None,
            outdated_results: 0,
            inherited,
            is_calm: false,
            is_silent: None,
            duty,
        };
        case.show();
        case
    }

    /// Has the check table show the status.
    fn show(&self) {
        self.check.slot.agree_as(self.status(), self.inherited.is_some());
    }

    /// Ends the inheritance if results here have led to a `verdict`, or have had their time. Returns
    /// whether it has.
    fn confirm(&mut self, verdict: Option<Verdict>, stats: &Stats, now: Instant) -> bool {
        // A failing verdict outlives the first successes of a recovery, which do not confirm it.
        let is_recovering = stats.last_outcome == Some(Outcome::Success);
        let is_decided = verdict.is_some_and(|it| it == Verdict::Passing || !is_recovering);
        self.inherited.take_if(|since| is_decided || now - *since >= CONFIRMATION).is_some()
    }

    fn status(&self) -> Status {
        match self.duty {
            Duty::InService => status(self.agreement.agreed),
            Duty::Maintenance => Status::Maintenance,
            Duty::Returning => Status::Unknown,
        }
    }

    /// Whether its row is to count for the alerts and incidents of all daemons.
    pub(super) fn is_judged(&self) -> bool {
        self.duty == Duty::InService || self.agreement.agreed != Verdict::Critical
    }

    /// Begins maintenance with a reason, or ends it. Returns the transition, if that is one.
    pub(super) fn maintain(&mut self, reason: Option<&ArcStr>) -> Option<Transition> {
        if reason.is_some() == (self.duty == Duty::Maintenance) {
            return None;
        }
        let (from, at) = (self.status(), clock::now());
        self.duty = if reason.is_some() { Duty::Maintenance } else { Duty::Returning };
        if reason.is_none() {
            (self.call, self.outdated_results) = (None, results(&self.check.slot.read_numbers()));
        }
        self.show();
        self.check.slot.changed(at);
        let reason = reason.cloned().unwrap_or_else(|| "maintenance ended".into());
        let (service, key) = (self.check.service.clone(), self.check.key());
        Some(Transition {
            service,
            key,
            from,
            to: self.status(),
            at,
            cause: Cause::Operator { reason },
        })
    }

    /// The case of the check that has taken the place of this one's.
    pub(super) fn continued_by(self, check: Arc<Check>) -> Self {
        if check.asks_the_same_as(&self.check) {
            return Self { check, ..self };
        }
        let outdated_results = results(&check.slot.read_numbers());
        Self { check, call: None, outdated_results, is_calm: false, ..self }
    }

    /// Whether its probes have long said nothing about the target.
    fn is_blind(&self, stats: &Stats) -> bool {
        let schedule = &self.check.definition.schedule;
        let is_old = |last| clock::now().since(last) > schedule.interval * 2 + schedule.timeout;
        matches!(stats.last_outcome, Some(Outcome::Inconclusive(_)))
            && stats.last_conclusive.map_or(stats.inconclusive > 1, is_old)
    }

    fn own_vote(&self, stats: &Stats) -> Vote {
        if self.is_blind(stats) {
            Vote::Abstain
        } else if results(stats) > self.outdated_results {
            Vote::of(stats.verdict)
        } else {
            Vote::Pending
        }
    }

    /// Whether the agreed verdict may go to the catalog: it rests on results of this daemon's, and
    /// if it is a new failure, on current votes.
    pub(super) fn is_writable(&self) -> bool {
        let Agreement { agreed, .. } = self.agreement;
        let is_stored = self.agreement.is_stored();
        agreed != Verdict::Unknown
            && match &self.call {
                Some(call) => call.is_confirmed || is_stored,
                None => {
                    self.own_vote(&self.check.slot.read_numbers()) != Vote::Pending
                        && (agreed != Verdict::Critical || is_stored)
                }
            }
    }

    /// The transition to the agreed verdict, with the owner's last result if that supports it.
    pub(super) fn transition(&self, from: Verdict) -> Transition {
        let (stats, to) = (self.check.slot.read(), self.agreement.agreed);
        let outcome = match (to, stats.last_outcome) {
            (_, Some(outcome)) if stats.verdict == to => outcome,
            (Verdict::Critical, last) => {
                Outcome::Failure(last.and_then(Outcome::reason).unwrap_or(Reason::Internal))
            }
            (Verdict::Warning, _) => Outcome::Warning(Reason::Status),
            (Verdict::Unknown | Verdict::Passing, _) => Outcome::Success,
        };
        let at = clock::now();
        let last = self.check.slot.attempts().pop().filter(|last| last.outcome == outcome);
        let observation = last.unwrap_or_else(|| Observation {
            detail: Some(self.output(&stats).into()),
            ..Observation::new(at, Duration::ZERO, outcome)
        });
        let consecutive = if stats.verdict == to { stats.streak.len() } else { 1 };
        Transition {
            service: self.check.service.clone(),
            key: self.check.key(),
            from: status(from),
            to: status(to),
            at,
            cause: Cause::Probe { observation: Box::new(observation), consecutive },
        }
    }

    /// The output that goes with the agreed verdict.
    pub(super) fn output(&self, stats: &Stats) -> String {
        let own =
            self.check.current_output(stats).or_else(|| stats.detail.as_deref().map(Into::into));
        let own = own.filter(|_| stats.verdict == self.agreement.agreed).unwrap_or_default();
        match self.call.as_ref().map(|call| call.tally).filter(|(_, of)| *of > 1) {
            Some(tally) => rollcall_judge::tally::with_tally(&own, tally),
            None => own,
        }
    }
}

impl Owner {
    pub(super) fn judge_some(&mut self, board: &Board, tables: &Tables) {
        self.surveyor.begin();
        let windows = Arc::clone(&self.open_windows);
        let plan = Plan::new(&windows, false, clock::now());
        for _ in 0..CHUNK {
            let Some(subject) = self.unjudged.pop_first() else { break };
            let sources = Sources { board, tables, subject: &subject, plan: &plan };
            if self.slots[subject.slot.index()].is_probed {
                self.follow_maintenance(sources);
            }
            let needs_write = self.with_cases(&subject, |owner, cases| {
                cases.iter_mut().fold(false, |needs, case| owner.judge(case, sources) | needs)
            });
            let share = &self.slots[subject.slot.index()];
            let has_other_rows = share.is_probed && !self.other_rows(sources, true).is_empty();
            if let Some(known) = self.slots[subject.slot.index()].instances.get_mut(&subject.id) {
                known.has_other_rows = has_other_rows;
            }
            if needs_write == Some(true) || has_other_rows {
                self.unwritten.insert(subject);
            }
        }
    }

    /// Lends out the cases of an instance, if it is probed here.
    pub(super) fn with_cases<T>(
        &mut self,
        subject: &Subject,
        work: impl FnOnce(&mut Self, &mut [Case]) -> T,
    ) -> Option<T> {
        let share = &mut self.slots[subject.slot.index()];
        let mut cases = mem::take(&mut share.instances.get_mut(&subject.id)?.cases);
        let result = work(self, &mut cases);
        self.slots[subject.slot.index()].instances.get_mut(&subject.id)?.cases = cases;
        Some(result)
    }

    /// Returns whether its row may have to be written.
    pub(super) fn judge(&mut self, case: &mut Case, sources: Sources<'_>) -> bool {
        let Sources { board, tables, subject, .. } = sources;
        let stats = case.check.slot.read_numbers();
        let row = subject.status_row(tables, &case.check.public_id());
        let before = case.status();
        let has_claim = board.slot(subject.slot).holder(&self.context.name) == Holder::This;
        if case.agreement.follow(row.map_or(Verdict::Unknown, subject::agreed), has_claim) {
            (case.outdated_results, case.inherited) = (results(&stats), Some(self.now));
            let is_failing = case.agreement.agreed != Verdict::Passing;
            self.rechecks.extend(is_failing.then(|| case.check.key()));
        }
        let own = case.own_vote(&stats);
        self.call(case, own, &stats, subject.slot);
        let verdict = match own {
            Vote::Critical | Vote::Abstain => self.count_votes(case, &stats, sources),
            Vote::Pending => None,
            // Failures on their way to critical prove no recovery.
            Vote::Passing | Vote::Warning => (stats.streak.failures() == 0
                || (own == Vote::Warning && case.agreement.agreed != Verdict::Critical))
                .then_some(stats.verdict),
        };
        let agreed = verdict.unwrap_or(case.agreement.agreed);
        case.agreement.agreed = agreed;
        if case.duty == Duty::Returning && verdict.is_some() && case.agreement.report_afresh() {
            case.duty = Duty::InService;
        }
        let (shown, now) = (case.status(), clock::now());
        let is_confirmed = case.confirm(verdict, &stats, self.now);
        case.show();
        if shown != before {
            case.check.slot.changed(now);
        }
        if shown != before || is_confirmed {
            self.context.check_table.touch();
        }
        if shown != before || (is_confirmed && shown != Status::Passing) {
            self.requests.push(Request::Touch(case.check.service.shared()));
        }
        let is_overdue =
            shown == before && stats.changed.is_some_and(|at| now.since(at) >= OVERDUE);
        if let Some(from) = case.agreement.take_report(is_overdue)
            && case.duty == Duty::InService
        {
            self.requests.push(Request::Report(case.transition(from)));
        }
        let needs_write = !case.agreement.is_stored()
            || row.is_some_and(|row| {
                // A certificate that was about to expire may have done so, without a new verdict.
                let is_outdated = row.status != Health::Passing
                    && row.remarks().forecast != case.check.slot.is_forecast();
                row.remarks().held
                    || (agreed != Verdict::Unknown
                        && (is_outdated || row.judged != case.is_judged()))
            });
        let is_old =
            matches!(case.check.slot.contribution(true), State::Stale | State::Inconclusive);
        case.is_silent =
            (own != Vote::Pending).then_some(own == Vote::Abstain && verdict.is_none() && is_old);
        let needs_remark =
            row.zip(case.is_silent).is_some_and(|(row, it)| row.remarks().stale != it);
        case.is_calm = !needs_write
            && !needs_remark
            && case.call.is_none()
            && case.inherited.is_none()
            && own != Vote::Pending
            && case.duty != Duty::Returning;
        needs_remark || (needs_write && case.is_writable())
    }

    /// Opens, updates or closes the call for votes.
    fn call(&mut self, case: &mut Case, own: Vote, stats: &Stats, slot: Slot) {
        let is_needed = matches!(own, Vote::Critical | Vote::Abstain);
        if case.call.as_ref().map(|call| call.own) == is_needed.then_some(own) {
            return;
        }
        self.unannounced.insert(slot);
        let reason = stats.last_outcome.and_then(Outcome::reason);
        match &mut case.call {
            Some(call) if is_needed => (call.own, call.reason) = (own, reason),
            Some(_) => case.call = None,
            None => {
                self.next_round += 1;
                case.call = Some(Box::new(Call {
                    round: self.next_round,
                    since: self.now,
                    own,
                    reason,
                    decided: None,
                    results_before: None,
                    is_confirmed: false,
                    dissenters: Vec::new(),
                    tally: (0, 0),
                }));
            }
        }
    }

    fn voters(&self, board: &Board, slot: Slot) -> Vec<ArcStr> {
        let config = &self.context.config;
        let others = usize::from(config.quorum.of) - 1;
        board.assignment.voters(slot, &self.context.name, &config.zone, others)
    }

    fn count_votes(
        &mut self,
        case: &mut Case,
        stats: &Stats,
        sources: Sources<'_>,
    ) -> Option<Verdict> {
        let (call, slot) = (case.call.as_mut()?, sources.subject.slot);
        let quorum = self.context.config.quorum;
        let agree = usize::from(quorum.agree);
        let asked = self.voters(sources.board, slot);
        let ballots = asked.iter().map(|voter| sources.board.slot(slot).ballot(voter, call.round));
        let others = ballots.map(|ballot| ballot.map_or(Vote::Pending, |ballot| ballot.vote));
        let mut votes: Vec<_> = [call.own].into_iter().chain(others).collect();
        let is_linked = self.link.incarnation.is_some();
        let critical = votes.iter().filter(|vote| **vote == Vote::Critical).count();
        call.tally = (critical, votes.len());
        // Just after a start or an outage, daemons that are missing may only be late.
        if !is_linked || self.now - self.link.since < self.lease_time() {
            votes.resize(quorum.of.into(), Vote::Pending);
        }
        let is_overdue = if is_linked {
            let since = call.since.max(self.link.since).max(self.link.daemons_changed);
            self.now - since > PATIENCE + case.check.definition.schedule.timeout
        } else {
            let is_outvoted = call.decided.is_some_and(|verdict| verdict != Verdict::Critical);
            self.now - call.since > self.lease_time() && !is_outvoted
        };
        let mut verdict = quorum::decide(agree, &votes);
        if verdict.is_none() && is_overdue && self.is_credible(&case.check, stats, call.since) {
            verdict = quorum::decide_without_pending(agree, &votes);
        }
        // An owner that has long been outvoted may have backed off, and its path may work again.
        let overturns = verdict == Some(Verdict::Critical)
            && call.decided.is_some_and(|before| before != Verdict::Critical);
        if !overturns || call.own != Vote::Critical {
            call.results_before = None;
        } else if call.results_before.is_none_or(|before| results(stats) <= before) {
            if call.results_before.replace(results(stats)).is_none() {
                self.rechecks.push_back(case.check.key());
            }
            verdict = None;
        }
        call.is_confirmed = verdict.is_some() && is_linked;
        call.decided = verdict.or(call.decided);
        let named = [&self.context.name].into_iter().chain(&asked).zip(&votes);
        let dissenters = named.filter(|(_, vote)| verdict.is_some_and(|it| vote.dissents(it)));
        call.dissenters = dissenters.map(|(name, _)| name.clone()).collect();
        verdict
    }

    /// Whether a failure that began at `since` is the target's rather than this daemon's network's.
    fn is_credible(&mut self, check: &Check, stats: &Stats, since: Instant) -> bool {
        let now = PAST + (self.now - self.started);
        let survey = self.surveyor.survey(now, &self.context.check_table);
        let response = survey.response(survey::path(check));
        let is_answer =
            Evidence::of_last(stats.last_outcome.and_then(Outcome::reason)) == Evidence::Answer;
        // A firewall may refuse in the target's place, but there may be nobody else to ask.
        let is_only = self.context.check_table.count_instances() == 1;
        response.is_some_and(|at| at + (self.now - since) >= now)
            || (is_answer && is_only)
            || (!survey.spans_addresses() && self.now - since >= OVERDUE)
    }

    /// Has the votes of a slot counted again, and its calls written again if the voters may be others.
    pub(super) fn reconsider_calls(&mut self, slot: Slot, has_other_voters: bool) {
        for known in self.slots[slot.index()].instances.values() {
            if known.cases.iter().any(|case| case.call.is_some()) {
                self.unjudged.insert(known.subject.clone());
                self.unannounced.extend(has_other_voters.then_some(slot));
            }
        }
    }

    pub(super) fn announce_calls(&mut self, board: &Board) {
        for slot in mem::take(&mut self.unannounced) {
            let mut checks = Vec::new();
            for known in self.slots[slot.index()].instances.values() {
                checks.extend(known.cases.iter().filter_map(|case| {
                    let call = case.call.as_ref()?;
                    Some(board::Call {
                        node: known.subject.node().into(),
                        instance: known.subject.instance().into(),
                        check: case.check.public_id().into(),
                        round: call.round,
                        vote: call.own,
                        reason: call.reason.map_or("", Reason::as_str).into(),
                    })
                }));
            }
            let voters = (!checks.is_empty()).then(|| self.voters(board, slot));
            let value =
                voters.filter(|it| !it.is_empty()).map(|voters| encode(&Calls { voters, checks }));
            let key = self.context.keys.calls(slot, &self.context.name);
            self.requests.push(Request::Announce(key, value));
        }
    }

    /// Finds what no change has told of: first and inconclusive results, and votes that are overdue.
    /// Sets the gauges on the way.
    pub(super) fn review_cases(&mut self, board: &Board) {
        // etcd may have been restored to an earlier revision.
        self.claims_due = Some(0);
        let metrics = &self.context.metrics;
        let (mut checks, mut unwritten, mut unprobed) = (0, 0, 0);
        let mut dissent = BTreeMap::<[ArcStr; 5], usize>::new();
        let probed = self.slots.iter().filter(|share| share.is_probed);
        for known in probed.flat_map(|share| share.instances.values()) {
            let mut is_calm = !known.has_other_rows;
            for case in &known.cases {
                let stats = case.check.slot.read_numbers();
                is_calm &= case.is_calm
                    && stats.verdict == case.agreement.agreed
                    && !case.is_blind(&stats);
                unwritten += usize::from(!case.agreement.is_stored());
                // A target that fails now and then makes its owner differ for an interval.
                let lasts =
                    |since: Instant| self.now - since > case.check.definition.schedule.interval * 2;
                for name in case
                    .call
                    .iter()
                    .filter(|call| lasts(call.since))
                    .flat_map(|call| &call.dissenters)
                {
                    let role = if *name == self.context.name { "owner" } else { "voter" };
                    let (service, check) =
                        (case.check.service.shared(), case.check.definition.id.shared());
                    let labels = [check, service, name.clone(), board.zone(name), role.into()];
                    *dissent.entry(labels).or_default() += 1;
                }
            }
            if !is_calm {
                self.unjudged.insert(known.subject.clone());
            }
            checks += known.cases.len();
            unprobed += known.unprobed;
        }
        set_count(
            &metrics.slots,
            self.all_slots().filter_map(|slot| self.token(board, slot)).count(),
        );
        set_count(&metrics.checks, checks);
        set_count(&metrics.unwritten, unwritten);
        set_count(&metrics.unprobed, unprobed);
        let digests = board.daemons.values().map(|daemon| daemon.configured);
        set_count(
            &metrics.configurations,
            digests.collect::<std::collections::BTreeSet<_>>().len(),
        );
        metrics.set_dissent(dissent);
    }
}
