//! Claims free slots, and hands over those that are another daemon's to own.
//!
//! Nobody takes a claim from its holder: it ends with the holder's lease, or the holder rewrites it for
//! the heir, with the heir's lease and the streaks of its checks. Either changes the fencing token.

use std::time::Duration;

use rollcall_outbound::etcd::{compare, op, pb};

use super::{Owner, Request};
use crate::shared::{
    board::{Board, Claim, Progress, encode},
    slots::Slot,
};

/// Most slots and streaks in one transaction, well within etcd's defaults.
const MAX_SLOTS: usize = 100;
const MAX_STREAKS: usize = 10_000;

const RETRY: Duration = Duration::from_millis(100);

impl Owner {
    pub(super) fn request_claims(&mut self, board: &Board) {
        // Until the board shows the last transaction, the next one would repeat it.
        if self.claiming.is_free()
            && self.claims_due.take_if(|revision| board.revision >= *revision).is_some()
            && let Some(request) = self.take_free(board).or_else(|| self.hand_over(board))
        {
            self.claiming.is_taken = true;
            self.requests.push(Request::Claims(request));
        }
    }

    pub(super) fn claimed(&mut self, revision: Option<i64>) {
        self.claims_due = Some(revision.unwrap_or(0));
        self.claiming.end(revision.is_none().then_some(self.now + RETRY));
    }

    fn take_free(&self, board: &Board) -> Option<pb::TxnRequest> {
        let own = self.link.incarnation.as_ref()?;
        let claim = encode(&Claim { daemon: self.context.name.clone(), ..Claim::default() });
        let mut request = pb::TxnRequest { compare: vec![own.fence()], ..Default::default() };
        let is_free = |slot: &Slot| board.slot(*slot).claim.is_none();
        let free = self.all_slots().filter(is_free).filter(|slot| self.may_take(board, *slot));
        for slot in free.take(MAX_SLOTS) {
            let key = self.context.keys.claim(slot);
            request.compare.push(compare::mod_revision(key.as_str(), 0));
            request.success.push(op::put_leased(key, claim.clone(), own.lease));
        }
        (!request.success.is_empty()).then_some(request)
    }

    /// Gives slots to one heir, provided that it has not begun to stop meanwhile.
    fn hand_over(&self, board: &Board) -> Option<pb::TxnRequest> {
        let keys = &self.context.keys;
        let moving = self.all_slots().filter_map(|slot| {
            let token = self.token(board, slot)?;
            let heir = board.assignment.heir(slot).filter(|heir| **heir != self.context.name)?;
            Some((slot, token, heir))
        });
        let mut moving = moving.peekable();
        let name = moving.peek()?.2;
        let heir = board.daemons.get(name)?;
        let compare = vec![compare::mod_revision(keys.daemon(name), heir.revision)];
        let (mut request, mut count) = (pb::TxnRequest { compare, ..Default::default() }, 0);
        for (slot, token, _) in moving.filter(|(.., to)| *to == name).take(MAX_SLOTS) {
            let claim =
                Claim { daemon: name.clone(), streaks: self.progress(slot), ..Claim::default() };
            request.compare.push(compare::mod_revision(keys.claim(slot), token));
            request.success.push(op::put_leased(keys.claim(slot), encode(&claim), heir.lease));
            count += claim.streaks.len();
            if count >= MAX_STREAKS {
                break;
            }
        }
        Some(request)
    }

    fn progress(&self, slot: Slot) -> Vec<Progress> {
        let cases = self.slots[slot.index()].instances.values().flat_map(|known| &known.cases);
        let progress = cases.filter_map(|case| {
            let stats = case.check.slot.read_numbers();
            let last = stats.last_conclusive?.millis();
            Some((case.check.stable_hash(), stats.streak.since_gap().signed(), last))
        });
        progress.take(MAX_STREAKS).collect()
    }
}
