//! The verdict on a service, wherever it comes from, with the numbers behind it.

use super::{Condition, Counts, Share, State, Verdict};

/// How a service is doing. Everything that acts on a service asks this, and so need not know who has judged it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Health {
    /// The verdict follows from the states of its instances.
    Counted(Counts),
    /// It fails, and whoever knows more than the numbers has decided whether that pages. A workload that nobody relies
    /// on does not, for example, even if no pod serves.
    Stated { pages: bool, counts: Counts },
}

impl Default for Health {
    fn default() -> Self {
        Self::Counted(Counts::default())
    }
}

impl From<Counts> for Health {
    fn from(counts: Counts) -> Self {
        Self::Counted(counts)
    }
}

impl Health {
    /// The numbers, for showing them. Whether the service pages is for [`Self::pages`] to say.
    pub const fn counts(self) -> Counts {
        match self {
            Self::Counted(counts) | Self::Stated { counts, .. } => counts,
        }
    }

    const fn counts_mut(&mut self) -> &mut Counts {
        match self {
            Self::Counted(counts) | Self::Stated { counts, .. } => counts,
        }
    }

    /// Adds an instance.
    pub const fn count(&mut self, state: State) {
        self.counts_mut().count(state);
    }

    pub const fn with_errors(mut self, errors: Share) -> Self {
        self.counts_mut().errors = errors;
        self
    }

    /// The health by the statuses alone.
    pub fn without_errors(self) -> Self {
        self.with_errors(Share::default())
    }

    pub fn verdict(self) -> Verdict {
        let counted = self.counts().verdict();
        let Self::Stated { pages, counts } = self else { return counted };
        let is_down = pages && counts.serving() == 0;
        let condition = if is_down { Condition::Down } else { Condition::Degraded };
        Verdict { condition, pages, ..counted }
    }

    /// The verdict for the public, whose view of the same instances is `public`.
    pub fn public_verdict(self, public: Self) -> Verdict {
        let Verdict { condition, impaired, .. } = public.verdict();
        let own = self.verdict();
        // An announced window may hide from the public the instances that serve.
        let is_overstated = condition == Condition::Down && own.condition != Condition::Down;
        if is_overstated { own } else { Verdict { condition, impaired, ..own } }
    }

    /// Whether the verdict pages.
    pub fn pages(self) -> bool {
        self.pages_without(0)
    }

    /// Whether it would page if so many of the failing instances served.
    pub(crate) fn pages_without(self, recovered: usize) -> bool {
        match self {
            Self::Counted(counts) => counts.pages_without(recovered),
            Self::Stated { pages, .. } => pages,
        }
    }

    /// Whether it would page if the pending instances failed. Lack of news is no recovery.
    pub fn may_page(self) -> bool {
        match self {
            Self::Counted(counts) => counts.may_page(),
            Self::Stated { pages, .. } => pages,
        }
    }

    /// Whether none of it serves, and not merely for a moment of its errors.
    pub fn is_down(self) -> bool {
        self.verdict().condition == Condition::Down && self.errors().is_none()
    }

    /// The percentage of its probes that fail, whether instances err or are dead.
    pub fn failing_percent(self) -> u8 {
        let of_instances = self.failing() * 100 / (self.failing() + self.serving()).max(1);
        self.errors().unwrap_or_else(|| u8::try_from(of_instances).unwrap_or(100))
    }

    /// See [`Counts::errors`].
    pub const fn errors(self) -> Option<u8> {
        self.counts().errors()
    }

    pub fn serving(self) -> usize {
        self.counts().serving()
    }

    pub fn failing(self) -> usize {
        self.counts().failing()
    }

    /// The number of instances that are not in maintenance.
    pub fn in_service(self) -> usize {
        self.counts().in_service()
    }

    pub(crate) fn without_result(self) -> usize {
        self.counts().without_result()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stated_verdict_holds_whatever_the_numbers_are() {
        for (pages, failing, condition) in [
            (true, 3, Condition::Down),
            (true, 1, Condition::Degraded),
            (false, 3, Condition::Degraded),
        ] {
            let health = Health::Stated { pages, counts: Counts::failing_of(failing, 3) };
            assert_eq!((health.verdict().condition, health.verdict().pages), (condition, pages));
            assert_eq!([health.pages(), health.may_page()], [pages; 2]);
        }
    }
}
