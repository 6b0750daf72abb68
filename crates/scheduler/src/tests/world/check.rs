//! What must be true of every history. None of it uses what it checks: it goes by the plan of the
//! world and by what was seen from outside. Clock jumps and reloads excuse nothing.
//!
//! - S1: Statuses follow consecutive valid results exactly. Every result is recorded once, in
//!   order, unless an answer has overtaken it.
//! - S3: A healthy world is never observed critical, and nothing turns critical while the anchors
//!   are gone.
//! - S4: No more are published as critical within a window, or while the daemon is blind, than the
//!   guard's limits or `min_failures` − 1 allow.
//! - S5: Dead targets are observed critical in time, whatever the guard does.
//! - timeout: No probe gets less than its timeout. Probes overlap only to confirm one.
//! - S6: At most `mean + 6 × √mean + 3` probes start within 100 ms; after a stall, also those due
//!   in its last second.
//! - S7: n intervals have at most 2n + 1 + `confirm_probes` probes, and one more if the target
//!   asked. Only long-critical checks skip runs, up to `max_backoff`.
//! - S9: A failure is discarded if and only if something was wrong with the daemon; a success never
//!   is. In doubt, fewer than `min_failures` go out for silence.
//! - S10: Healthy targets are probed on time, whatever the others do.
//! - publication: A status is published as observed, or held as it was. Every hold has a reason and
//!   ends. Only flapping checks have recoveries held.
//! - guard: Holds follow the rules under "Mass failures" in docs/reference/guard.md. When the network is
//!   back, no recovered instance is replaced by another.

use rollcall_model::{Outcome, Reason, Status};

use super::{
    history::{Given, History},
    plan::{Kind, Ms, Subject, World},
};

mod judged;
mod pacing;
mod published;

/// A promise that was broken.
#[derive(Debug)]
pub(super) struct Broken {
    pub(super) promise: &'static str,
    pub(super) port: Option<u16>,
    pub(super) at: Option<Ms>,
    pub(super) how: String,
}

/// What one check of a history finds.
type Finding = Result<(), (Option<u16>, Option<Ms>, String)>;

type Promise = fn(&World, &History) -> Finding;

const PROMISES: &[(&str, Promise)] = &[
    ("every result is written down, once, in its order", judged::all_is_noted),
    ("S9: only our own faults make a failure void, and they do", judged::what_is_void),
    ("S1: statuses follow consecutive results", judged::statuses_follow_results),
    ("S3: a healthy world is never observed critical", judged::no_harm_by_ourselves),
    (
        "S3: nothing turns critical while we have no network and know it",
        judged::no_harm_while_blind,
    ),
    ("S5: who is dead is observed dead in time", judged::the_dead_are_found),
    ("no probe takes longer than is left for it", pacing::probes_have_an_end),
    ("no probe gets less than its timeout", pacing::probes_have_their_timeout),
    ("probes overlap only to confirm a timeout", pacing::only_timeouts_are_overlapped),
    ("S7: the load is bounded", pacing::load_is_bounded),
    ("S7: runs are not left out but for those critical for long", pacing::runs_take_place),
    ("S7: who is critical for long is asked less often", pacing::the_dead_are_asked_less),
    ("S10: nobody is late because of others", pacing::nobody_is_late),
    ("S6: starts are spread", pacing::starts_are_spread),
    ("a status is published as it is, or held as it was", published::held_as_it_was),
    ("every hold ends", published::holds_end),
    ("S4: no more than the share goes out within a window", published::caps_hold),
    ("S4: our own blindness never takes out more than the share", published::blindness_is_capped),
    ("S9: in doubt only a few are taken out for silence", published::doubt_takes_few_out),
    ("nothing is held for nothing", published::nothing_is_held_for_nothing),
    ("few failures are not held while anything answers", published::few_are_not_held),
    ("holds end soon while others answer", published::answers_end_holds),
    ("room is given only to who still fails", published::room_needs_a_failure),
];

/// Checks all of them. Says which was broken first.
pub(super) fn check(world: &World, history: &History) -> Result<(), Broken> {
    for (promise, holds) in PROMISES {
        holds(world, history).map_err(|(port, at, how)| Broken { promise, port, at, how })?;
    }
    Ok(())
}

fn broken<T>(
    subject: &Subject,
    at: Ms,
    how: String,
) -> Result<T, (Option<u16>, Option<Ms>, String)> {
    Err((Some(subject.port), Some(at), how))
}

const fn is_failure(outcome: Outcome) -> bool {
    matches!(outcome, Outcome::Failure(_))
}

const TIMEOUT: Outcome = Outcome::Failure(Reason::TimeoutResponse);

/// Whether another of these probes of a check, in flight together with this one, had a result other
/// than a timeout by then.
fn is_overtaken(probe: &Given, all: &[&Given], by: Ms) -> bool {
    let is_together = |other: &Given| other.began != probe.began && other.ended > probe.began;
    all.iter().any(|other| is_together(other) && other.ended <= by && other.outcome != TIMEOUT)
}

/// Whether the daemon has nothing to hold against itself over this time.
fn is_untroubled(world: &World, from: Ms, until: Ms) -> bool {
    /// A score of eight falls to nothing within eight seconds; what was stretched meanwhile ends.
    const AFTERMATH: Ms = 30_000;
    world.is_calm(from.saturating_sub(AFTERMATH), until)
}
