//! Whether the page of a service is due: its delay has passed, and it rests on present evidence.
//!
//! An instance stays critical until its next probe, so in a rolling restart those that are back count
//! together with the one that is away. When a verdict first pages, the failing instances are therefore
//! probed again, and the page waits for that.

use serde::{Deserialize, Serialize};

use super::{Member, Millis, sample::Failing};
use crate::judge::service::{Condition, Counts};

/// The longest wait for those probes: a default timeout and a second. The catalog does not show that a
/// probe has failed again, so a cluster waits the whole time.
const WAIT: Millis = 3000;

/// The same if no instance serves. One that is back answers sooner, and silent ones must not delay the page.
const WAIT_IF_DOWN: Millis = 1000;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Page {
    #[default]
    NotDue,
    /// The verdict has not paged for as long as the user demands.
    Delayed,
    /// It has waited `since` then for each failing instance to fail a probe that starts `after` this.
    Verifying { since: Millis, after: Millis },
    /// It stays so for as long as the verdict pages.
    Due,
}

impl Page {
    pub(crate) const fn is_verifying(self) -> bool {
        matches!(self, Self::Verifying { .. })
    }
}

impl Member {
    /// Applies a sample to its page. Call it before [`Self::update`].
    pub(super) fn follow_page(&mut self, failing: &Failing, counts: Counts, now: Millis) {
        // Errors take minutes to be found over, and must not begin a page meanwhile.
        let is_fading = failing.errors.as_ref().is_some_and(|it| !it.is_recent);
        let present = if is_fading { counts.with_errors(0) } else { counts };
        let pages = present.pages_without(failing.recovering);
        if pages {
            self.follow_worsening(failing, counts, now);
        }
        let is_delayed = self.downtime.follow(pages, now) < self.delay;
        let page = match self.page {
            Page::Due if counts.pages() => Page::Due,
            _ if failing.is_muted() || !pages => Page::NotDue,
            _ if is_delayed => Page::Delayed,
            _ if present.errors().is_some() => Page::Due,
            Page::NotDue | Page::Delayed | Page::Verifying { .. } | Page::Due => {
                self.verified(failing, counts, now)
            }
        };
        self.set_page(page, now);
        let is_confirmed = failing.unconfirmed < failing.count || failing.errors.is_some();
        self.downtime.is_confirmed |= page == Page::Due && is_confirmed;
    }

    pub(super) fn set_page(&mut self, page: Page, now: Millis) {
        match (self.page == Page::Due, page == Page::Due) {
            (false, true) => self.downtime.begin_page(now),
            (true, false) => self.downtime.end_page(now),
            _ => {}
        }
        self.page = page;
    }

    fn verified(&self, failing: &Failing, counts: Counts, now: Millis) -> Page {
        let (since, after) = match self.page {
            Page::Delayed => (now, now),
            Page::Verifying { since, after } => (since, after),
            // The failure that has tipped the verdict needs no further probe.
            _ if failing.count > self.failing => (now, failing.latest.max(self.since)),
            // A window has ended, or an instance that served has left.
            Page::NotDue | Page::Due => (now, now),
        };
        let wait = if counts.verdict().condition == Condition::Down { WAIT_IF_DOWN } else { WAIT };
        // A clock that is set back must not prolong the wait.
        if failing.oldest_evidence >= after || (now - since).abs() >= wait {
            Page::Due
        } else {
            Page::Verifying { since, after }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::judge::incident::{Unsteady, sample::Failure, testing::World};

    /// `web-1` fails, and no instance has been probed for five seconds.
    fn with_an_old_failure(instances: usize) -> World {
        let mut world = World::of(&["web-1", "web-2", "web-3"][..instances]);
        world.probed = Some(world.now);
        world.fail("web-1").wait(5);
        world
    }

    fn page(world: &World) -> Page {
        world.standings["web"].page
    }

    #[test]
    fn a_page_waits_for_a_new_probe_of_the_earlier_failures() {
        let mut world = with_an_old_failure(3);
        assert!(page(world.fail("web-2").wait(1)).is_verifying());
        assert_eq!(page(world.clone().heal("web-1").wait(9)), Page::NotDue);
        world.probed = Some(world.now);
        assert_eq!(page(world.wait(1)), Page::Due);
        assert_eq!(page(world.fail("web-3").wait(1)), Page::Due, "it is verified once");
    }

    #[test]
    fn probes_without_a_result_delay_it_by_three_seconds_and_a_total_outage_by_one() {
        for (instances, seconds) in [(3, 3), (2, 1)] {
            let mut world = with_an_old_failure(instances);
            assert!(page(world.fail("web-2").wait(seconds)).is_verifying());
            assert_eq!(page(world.clone().skip(-60_000)), Page::Due);
            assert_eq!(page(world.wait(1)), Page::Due);
        }
    }

    #[test]
    fn the_only_instance_pages_at_once() {
        let mut world = World::of(&["web-1"]);
        world.probed = Some(world.now - 2000);
        assert_eq!(page(world.fail("web").wait(1)), Page::Due);
    }

    #[test]
    fn it_is_verified_when_an_instance_that_serves_leaves_or_a_window_ends() {
        let mut world = with_an_old_failure(2);
        world.instances.remove("web-2");
        assert!(page(world.wait(1)).is_verifying());

        let mut world = World::of(&["web-1"]);
        world.probed = Some(world.now);
        world.fail_as("web", &Failure { is_muted: true, ..Failure::default() }).wait(60);
        world.each("web", |_, it| it.failure.as_mut().unwrap().is_muted = false);
        assert!(page(world.wait(1)).is_verifying());
    }

    #[test]
    fn a_delay_counts_from_the_verdict_and_ends_with_a_new_probe() {
        let mut world = World::of(&["web-1", "web-2", "web-3"]);
        world.delay = 30_000;
        assert!(world.fail("web-1").wait(29).standings["web"].is_delayed);
        assert!(!world.wait(600).standings["web"].is_delayed);
        world.probed = Some(world.now);
        assert_eq!(page(world.fail("web-2").wait(30)), Page::Delayed);
        assert!(page(world.wait(1)).is_verifying());
        world.probed = None;
        assert_eq!(page(world.wait(1)), Page::Due);
    }

    #[test]
    fn the_crashes_of_a_loop_add_up_to_the_delay_and_distant_ones_do_not() {
        for (pause, pages) in [(35, true), (301, false)] {
            let mut world = World::of(&["web-1", "web-2", "web-3"]);
            world.delay = 30_000;
            world.fail("web-1");
            for _ in 0..2 {
                assert_eq!(page(world.fail("web-2").wait(12)), Page::Delayed);
                world.heal("web-2").wait(pause);
            }
            assert_eq!(page(world.fail("web-2").wait(12)) == Page::Due, pages);
        }
    }

    #[test]
    fn the_third_page_of_a_crash_loop_is_intermittent_until_it_has_served_for_90_seconds() {
        let mut world = World::of(&["web-1"]);
        let crash = |world: &mut World| {
            world
                .fail("web")
                .wait(10)
                .heal("web")
                .wait(35)
                .unsteady
                .intermittent
                .contains_key("web")
        };
        assert_eq!([0; 3].map(|_| crash(&mut world)), [false, false, true]);
        assert!(world.wait(50).unsteady.paged.contains("web"));
        assert_eq!(world.wait(10).unsteady, Unsteady::default());
    }

    #[test]
    fn a_relapse_is_verified_again() {
        let mut world = with_an_old_failure(2);
        world.fail("web-2").wait(5).heal("web").wait(5).fail("web-1").now += 100;
        assert!(page(world.fail("web-2").wait(1)).is_verifying());
    }

    #[test]
    fn a_critical_instance_whose_last_probe_passed_is_no_reason_to_page() {
        let mut world = with_an_old_failure(3);
        world.each("web-1", |_, it| it.failure.as_mut().unwrap().is_recovering = true);
        assert_eq!(page(world.fail("web-2").wait(9)), Page::NotDue);
        world.each("web-1", |_, it| it.failure.as_mut().unwrap().is_recovering = false).probed =
            None;
        assert_eq!(page(world.wait(1)), Page::Due, "it has failed again");
    }
}
