//! How a service is doing: by the numbers of its instances in each [`State`], unless its [`Health`] is stated.
//!
//! Pages, badges, availability and incidents all read this one [`Verdict`], and `docs/reference/verdicts.md` has the table. The
//! shipped rules repeat [`Counts::pages`] for the services that no daemon sees whole.

use serde::{Deserialize, Serialize};

mod health;

use rollcall_model::{Status, closed_set};

pub use self::health::Health;

closed_set! {
    /// What a check or an instance contributes to the verdict. An instance has the last of its checks' states.
    #[derive(Default)]
    pub State {
        #[default]
        Passing = "passing",
        Warning = "warning",
        /// Its first verdict is on its way. Failures show sooner than successes, so it may well serve.
        Pending = "pending",
        /// A pod that is starting, or has never been reached. That is no news, but it is not known to serve.
        Starting = "starting",
        /// It served, and results have stopped. That is more often the daemon's fault than its own.
        Stale = "stale",
        /// Its probes have never said anything. It must not keep an outage from paging for ever.
        Inconclusive = "inconclusive",
        /// One of its checks is critical, or a check of its node: clients are not given it either way.
        Critical = "critical",
        Maintenance = "maintenance",
    }
}

impl State {
    /// That of a check, which `is_silent` if it has long been without a result. A critical one stays so,
    /// because no outage may end for lack of results.
    pub const fn of(status: Status, is_silent: bool) -> Self {
        match (status, is_silent) {
            (Status::Passing, false) => Self::Passing,
            (Status::Warning, false) => Self::Warning,
            (Status::Passing | Status::Warning, true) => Self::Stale,
            (Status::Unknown, false) => Self::Pending,
            (Status::Unknown, true) => Self::Inconclusive,
            (Status::Critical, _) => Self::Critical,
            (Status::Maintenance, _) => Self::Maintenance,
        }
    }

    /// Of the parts of one instance, the greatest by this stands for it. One that is in maintenance, or has long been
    /// without a result, hides neither the failure nor the recovery of another.
    pub fn as_part(self) -> (bool, bool, Self) {
        let is_silent = matches!(self, Self::Stale | Self::Inconclusive);
        (self != Self::Maintenance, !is_silent, self)
    }
}

closed_set! {
    /// A service as a whole, most urgent first. The status page's history stores these names.
    #[derive(Default, Serialize, Deserialize)]
    #[serde(rename_all = "lowercase")]
    pub Condition {
        Down = "down",
        Degraded = "degraded",
        #[default]
        Unknown = "unknown",
        Maintenance = "maintenance",
        Up = "up",
    }
}

impl Condition {
    /// `None` if time in this condition counts neither as up nor as down.
    pub const fn is_available(self) -> Option<bool> {
        match self {
            Self::Up | Self::Degraded => Some(true),
            Self::Down => Some(false),
            Self::Unknown | Self::Maintenance => None,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Verdict {
    pub condition: Condition,
    /// Whether somebody is to be woken. A service that is down always pages.
    pub pages: bool,
    /// The percentage of instances that should pass and do not, rounded down, or that of the probes that fail.
    pub(crate) impaired: u8,
}

impl Verdict {
    /// The condition for those who read "degraded" only from this percentage on.
    pub fn condition_from(self, degraded_percent: u8) -> Condition {
        let is_slight = self.condition == Condition::Degraded && self.impaired < degraded_percent;
        if is_slight { Condition::Up } else { self.condition }
    }
}

/// Numbers of instances by their state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Counts {
    states: [u32; State::COUNT],
    errors: Share,
}

/// The errors of a service, as `error_rate` has measured them. The default is that it has none.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Share {
    /// The percentage of its probes that fail, at all instances.
    pub percent: u8,
    /// How many instances err and serve at the moment. They count as failing.
    pub serving: usize,
}

impl Counts {
    /// Of `total` instances, those that are not `failing` pass.
    pub fn failing_of(failing: usize, total: usize) -> Self {
        let (mut counts, small) = (Self::default(), |n| u32::try_from(n).unwrap_or(u32::MAX));
        counts.states[State::Critical as usize] = small(failing);
        counts.states[State::Passing as usize] = small(total.saturating_sub(failing));
        counts
    }

    /// One instance.
    pub fn of(state: State) -> Self {
        let mut counts = Self::default();
        counts.count(state);
        counts
    }

    pub const fn count(&mut self, state: State) {
        self.states[state as usize] += 1;
    }

    pub const fn with_errors(self, errors: Share) -> Self {
        Self { errors, ..self }
    }

    /// The percentage of probes that fail, if instances err. That says more than how many are critical at the moment.
    pub const fn errors(&self) -> Option<u8> {
        if self.errors.percent > 0 { Some(self.errors.percent) } else { None }
    }

    pub fn serving(&self) -> usize {
        self.sum(&[State::Passing, State::Warning])
    }

    /// Those that serve, and those of which that is likely.
    pub fn may_serve(&self) -> usize {
        self.serving() + self.sum(&[State::Pending, State::Stale])
    }

    pub fn failing(&self) -> usize {
        self.sum(&[State::Critical])
    }

    pub(crate) fn without_result(&self) -> usize {
        self.sum(&[State::Pending, State::Starting, State::Stale, State::Inconclusive])
    }

    /// All but those in maintenance.
    pub fn in_service(&self) -> usize {
        self.serving() + self.failing() + self.without_result()
    }

    /// Whether more instances are critical or err than serve well or may serve.
    pub fn pages(&self) -> bool {
        self.pages_without(0)
    }

    /// Whether it would page if the pending instances failed. Lack of news is no recovery.
    pub fn may_page(&self) -> bool {
        let mut worst = *self;
        worst.states[State::Critical as usize] +=
            std::mem::take(&mut worst.states[State::Pending as usize]);
        worst.pages()
    }

    /// Whether it would page if so many of the failing instances served.
    pub(crate) fn pages_without(&self, recovered: usize) -> bool {
        let erring = self.errors.serving.min(self.may_serve());
        self.failing().saturating_sub(recovered) + erring > self.may_serve() - erring + recovered
    }

    pub fn verdict(&self) -> Verdict {
        let bad = self.sum(&[State::Warning, State::Stale, State::Inconclusive, State::Critical]);
        let (serves, pages) = (self.serving() > 0, self.pages());
        let condition = match (serves, pages) {
            (true, false) if bad == 0 && self.errors().is_none() => Condition::Up,
            (true, _) => Condition::Degraded,
            (false, true) => Condition::Down,
            _ if self.in_service() == 0 && self.sum(&[State::Maintenance]) > 0 => {
                Condition::Maintenance
            }
            // Some may fail, but the public is not told of an outage that nobody is woken for.
            (false, false) => Condition::Unknown,
        };
        let impaired = bad * 100 / (bad + self.sum(&[State::Passing])).max(1);
        let impaired = u8::try_from(impaired).unwrap_or(100).max(self.errors.percent);
        Verdict { condition, pages, impaired }
    }

    pub fn sum(&self, states: &[State]) -> usize {
        states.iter().map(|state| self.states[*state as usize] as usize).sum()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{
        Condition::{Degraded, Down, Maintenance, Unknown, Up},
        *,
    };

    /// Such as `passing critical critical`.
    fn counts(states: &str) -> Counts {
        let mut counts = Counts::default();
        for word in states.split_whitespace() {
            counts.count(State::named(word).unwrap());
        }
        counts
    }

    #[test]
    fn every_row_of_the_table() {
        for (states, condition, pages, impaired) in [
            ("passing passing", Up, false, 0),
            ("passing pending starting maintenance", Up, false, 0),
            ("warning", Degraded, false, 100),
            ("passing passing stale", Degraded, false, 33),
            ("passing inconclusive", Degraded, false, 50),
            ("passing critical", Degraded, false, 50),
            ("passing critical critical pending", Degraded, false, 66),
            ("warning critical critical", Degraded, true, 100),
            ("passing critical critical maintenance", Degraded, true, 66),
            ("critical", Down, true, 100),
            ("critical maintenance maintenance", Down, true, 100),
            ("critical critical pending", Down, true, 100),
            ("critical critical stale", Down, true, 100),
            ("critical starting starting", Down, true, 100),
            ("critical inconclusive inconclusive", Down, true, 100),
            ("critical pending", Unknown, false, 100),
            ("critical stale stale", Unknown, false, 100),
            ("stale inconclusive", Unknown, false, 100),
            ("pending maintenance", Unknown, false, 0),
            ("", Unknown, false, 0),
            ("maintenance maintenance", Maintenance, false, 0),
        ] {
            assert_eq!(
                counts(states).verdict(),
                Verdict { condition, pages, impaired },
                "{states}"
            );
        }
    }

    #[test]
    fn an_instance_that_errs_counts_like_a_critical_one_and_is_no_downtime() {
        for (states, serving, pages) in [
            ("passing passing passing", 3, true),
            ("passing passing passing", 2, true),
            ("passing passing passing", 1, false),
            ("passing passing critical", 1, true),
            ("passing passing", 1, false),
        ] {
            let verdict = counts(states).with_errors(Share { percent: 40, serving }).verdict();
            assert_eq!(verdict, Verdict { condition: Degraded, pages, impaired: 40 }, "{states}");
        }
    }

    #[test]
    fn a_window_over_the_instances_that_serve_does_not_take_the_service_down() {
        let public = counts("maintenance maintenance critical");
        let reads = |states| Health::from(counts(states)).public_verdict(public.into()).condition;
        assert_eq!(reads("passing passing critical"), Degraded);
        assert_eq!(reads("critical critical critical"), Down);
    }

    proptest! {
        #[test]
        fn what_the_public_reads_as_down_pages(own: [u8; 8], public: [u8; 8]) {
            let [own, public] = [own, public].map(|all| Counts { states: all.map(|n| u32::from(n % 3)), ..Counts::default() });
            let verdict = Health::from(own).public_verdict(public.into());
            prop_assert!(verdict.condition != Down || own.verdict().pages);
        }
    }
}
