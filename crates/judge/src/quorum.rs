//! Decides the status of a shared check from the votes of several daemons. Pure.
//!
//! The owner of a check asks for votes only while it sees the check fail, or cannot probe it at all.
//! A success of the owner needs no confirmation: no fault of a network path makes a target answer.

use serde::{Deserialize, Serialize};

use rollcall_model::closed_set;

use super::Verdict;

closed_set! {
    /// What one daemon says about a check.
    #[derive(Default, Serialize, Deserialize)]
    #[serde(rename_all = "lowercase")]
    pub Vote {
        Passing = "passing",
        Warning = "warning",
        Critical = "critical",
        /// Its probes say nothing about the target.
        Abstain = "abstain",
        /// It has not voted yet.
        #[default]
        Pending = "pending",
    }
}

impl Vote {
    pub const fn of(verdict: Verdict) -> Self {
        match verdict {
            Verdict::Unknown => Self::Pending,
            Verdict::Passing => Self::Passing,
            Verdict::Warning => Self::Warning,
            Verdict::Critical => Self::Critical,
        }
    }

    /// Whether it contradicts a verdict on whether the target is usable.
    pub fn dissents(self, verdict: Verdict) -> bool {
        match self {
            Self::Passing | Self::Warning => verdict == Verdict::Critical,
            Self::Critical => matches!(verdict, Verdict::Passing | Verdict::Warning),
            Self::Abstain | Self::Pending => false,
        }
    }
}

/// The verdict if `agree` votes make a check critical; `None` while pending votes could change it, or
/// if all abstain. With fewer voters than `agree`, all of them must agree.
pub fn decide(agree: usize, votes: &[Vote]) -> Option<Verdict> {
    let count = |wanted| votes.iter().filter(|vote| **vote == wanted).count();
    let needed = agree.min(votes.len() - count(Vote::Abstain));
    let critical = count(Vote::Critical);
    if needed > 0 && critical >= needed {
        Some(Verdict::Critical)
    } else if critical + count(Vote::Pending) >= needed {
        None
    } else if count(Vote::Passing) > 0 {
        Some(Verdict::Passing)
    } else {
        Some(Verdict::Warning)
    }
}

/// Like [`decide`], when the pending votes are not waited for any longer.
pub fn decide_without_pending(agree: usize, votes: &[Vote]) -> Option<Verdict> {
    let cast: Vec<_> = votes.iter().copied().filter(|vote| *vote != Vote::Pending).collect();
    decide(agree, &cast)
}

/// What the owner of a check holds true, what the catalog has, and what has been reported. A
/// transition is reported by the daemon that commits it, and so only once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Agreement {
    /// The verdict that metrics and alerts show.
    pub agreed: Verdict,
    /// The verdict that the last event led to, whichever daemon reported it.
    reported: Verdict,
    /// The verdict last seen in the catalog.
    stored: Verdict,
    write: Write,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Write {
    None,
    InFlight,
    /// A write of this verdict may have been applied.
    Unsure(Verdict),
}

impl Agreement {
    /// Continues from the verdict in the catalog.
    pub const fn new(stored: Verdict) -> Self {
        Self { agreed: stored, reported: stored, stored, write: Write::None }
    }

    /// Takes note of the verdict in the catalog. Returns whether another daemon has changed it, which
    /// has then reported that, too.
    pub fn follow(&mut self, stored: Verdict, has_claim: bool) -> bool {
        if self.write == Write::InFlight || stored == self.stored {
            return false;
        }
        let is_own = self.write == Write::Unsure(stored) && has_claim;
        (self.stored, self.write) = (stored, Write::None);
        let is_foreign = !is_own && stored != Verdict::Unknown;
        if is_foreign {
            (self.agreed, self.reported) = (stored, stored);
        }
        is_foreign
    }

    /// The verdict from which a transition to the agreed one is to be reported now: the catalog has
    /// it, or that `is_overdue`.
    pub fn take_report(&mut self, is_overdue: bool) -> Option<Verdict> {
        let is_due = self.write != Write::InFlight && (self.stored == self.agreed || is_overdue);
        (is_due && self.reported != self.agreed)
            .then(|| std::mem::replace(&mut self.reported, self.agreed))
    }

    /// Has the agreed verdict reported as if there had been none, unless a write is in flight.
    /// Returns whether it will be.
    pub fn report_afresh(&mut self) -> bool {
        let is_possible = self.write != Write::InFlight;
        if is_possible {
            self.reported = Verdict::Unknown;
        }
        is_possible
    }

    /// Whether the catalog has the agreed verdict.
    pub fn is_stored(self) -> bool {
        self.stored == self.agreed
    }

    /// Starts a write. Returns the verdict from which it is a transition.
    pub const fn begin_write(&mut self) -> Verdict {
        self.write = Write::InFlight;
        self.reported
    }

    /// A write of `verdict` has been committed, and its transition reported.
    pub const fn committed(&mut self, verdict: Verdict, stored: Verdict) {
        (self.reported, self.stored, self.write) = (verdict, stored, Write::None);
    }

    /// A write has failed; if it may have been applied nevertheless, with its verdict.
    pub fn failed(&mut self, unsure: Option<Verdict>) {
        self.write = unsure.map_or(Write::None, Write::Unsure);
    }
}

#[cfg(test)]
mod tests {
    use super::{Vote::*, *};

    const UP: Verdict = Verdict::Passing;
    const DOWN: Verdict = Verdict::Critical;

    #[test]
    fn two_of_three_decide() {
        for (votes, verdict) in [
            ([Critical, Pending, Pending], None),
            ([Critical, Passing, Pending], None),
            ([Critical, Critical, Pending], Some(DOWN)),
            ([Critical, Passing, Critical], Some(DOWN)),
            ([Critical, Passing, Passing], Some(UP)),
            ([Critical, Warning, Warning], Some(Verdict::Warning)),
            ([Critical, Warning, Passing], Some(UP)),
        ] {
            assert_eq!(decide(2, &votes), verdict, "{votes:?}");
        }
    }

    #[test]
    fn those_who_do_not_abstain_must_all_agree_if_they_are_too_few() {
        for (votes, verdict) in [
            (&[Critical][..], Some(DOWN)),
            (&[Critical, Passing], Some(UP)),
            (&[Critical, Abstain, Abstain], Some(DOWN)),
            (&[Critical, Abstain, Pending], None),
            (&[Abstain, Critical, Critical], Some(DOWN)),
            (&[Abstain, Critical, Passing], Some(UP)),
            (&[Abstain, Abstain, Abstain], None),
        ] {
            assert_eq!(decide(2, votes), verdict, "{votes:?}");
        }
    }

    #[test]
    fn a_missing_vote_is_never_one_against_the_target() {
        assert_eq!(decide_without_pending(2, &[Critical, Passing, Pending]), Some(UP));
        assert_eq!(decide_without_pending(2, &[Critical, Pending, Pending]), Some(DOWN));
        assert_eq!(decide_without_pending(2, &[Abstain, Pending, Pending]), None);
    }

    #[test]
    fn a_verdict_stands_however_the_pending_vote() {
        let all = [Passing, Critical, Abstain, Pending];
        for (agree, number) in (1..=4).flat_map(|agree| (0..256).map(move |n| (agree, n))) {
            let votes = [0, 2, 4, 6].map(|shift| all[(number >> shift) & 3_usize]);
            let Some(verdict) = decide(agree, &votes) else { continue };
            for late in [Passing, Critical, Abstain] {
                let cast = votes.map(|vote| if vote == Pending { late } else { vote });
                assert_eq!(decide(agree, &cast), Some(verdict), "{agree} of {votes:?}");
            }
        }
    }

    fn failing() -> Agreement {
        Agreement { agreed: DOWN, ..Agreement::new(UP) }
    }

    #[test]
    fn a_transition_is_reported_with_its_commit_and_not_again() {
        let mut case = failing();
        assert_eq!(case.take_report(false), None);
        assert_eq!(case.begin_write(), UP);
        assert!(!case.follow(DOWN, true), "the mirror may be quicker than the answer");
        assert_eq!(case.take_report(true), None);
        case.committed(DOWN, DOWN);
        assert_eq!(case.take_report(true), None);
        // A client registers the check again, with a status of its own.
        assert!(!case.follow(Verdict::Unknown, true));
        assert_eq!((case.is_stored(), case.begin_write()), (false, DOWN));
    }

    #[test]
    fn what_another_daemon_has_written_is_not_reported() {
        for unsure in [None, Some(DOWN)] {
            let mut case = failing();
            case.begin_write();
            case.failed(unsure);
            assert!(case.follow(DOWN, false));
            assert_eq!(case.take_report(true), None);
        }
    }

    #[test]
    fn a_write_without_an_answer_is_reported_once_it_shows() {
        let mut case = failing();
        case.begin_write();
        case.failed(Some(DOWN));
        assert_eq!(case.take_report(false), None);
        assert!(!case.follow(DOWN, true));
        assert_eq!((case.take_report(false), case.take_report(false)), (Some(UP), None));
    }

    #[test]
    fn an_overdue_report_is_not_repeated_but_taken_back() {
        let mut case = failing();
        assert_eq!(case.take_report(true), Some(UP));
        assert_eq!({ case }.begin_write(), DOWN);
        case.agreed = UP;
        assert_eq!(case.take_report(false), Some(DOWN));
    }
}
