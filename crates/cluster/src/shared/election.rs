//! Elections on etcd: a candidate is a key with its daemon's lease, and the oldest key leads.
//!
//! The keys are on the board and written by the announcer, so an election needs no request at rest.
//! A key's value is what its candidate proclaims.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use arcstr::ArcStr;
use serde_json::{Map, Value};
use tokio::{sync::watch, time::Instant};

use rollcall_monitor::election::{Candidacy, Elections};

use super::{SharedChecks, board::encode};
use crate::member::Membership;

#[cfg(test)]
mod tests;

/// For this long without knowing who leads, a candidate goes by what it has last seen. Then it leads.
const MAX_DOUBT: Duration = Duration::from_secs(5);

/// The elections in which this daemon is a candidate. Receivers are told when these change.
pub(super) type Campaigns = watch::Sender<State>;

#[derive(Debug, Default)]
pub(super) struct State {
    by_name: BTreeMap<ArcStr, Campaign>,
    next_ticket: u64,
    /// Since when the daemon has been trying in vain to read and write the board as a member.
    cut_off_since: Option<Instant>,
}

#[derive(Debug, Default)]
struct Campaign {
    /// The daemon's candidacies, the oldest first. They share one key.
    tickets: BTreeSet<u64>,
    /// Whether that key was the oldest when the board was last seen.
    is_elected: bool,
    /// Since when it is not known who leads.
    in_doubt_since: Option<Instant>,
    /// What the oldest candidacy proclaims.
    own_proclamation: Map<String, Value>,
    /// What the leader proclaims, if that is known to be another daemon.
    leaders_proclamation: Option<Arc<Value>>,
}

/// One candidacy of this daemon. Dropping it withdraws it.
#[derive(Debug)]
struct Ticket {
    campaigns: Campaigns,
    name: ArcStr,
    number: u64,
}

impl Elections for SharedChecks {
    fn campaign(&self, name: &str) -> Box<dyn Candidacy> {
        let mut ticket = Ticket { campaigns: self.campaigns.clone(), name: name.into(), number: 0 };
        self.campaigns.send_modify(|state| {
            ticket.number = state.next_ticket;
            state.next_ticket += 1;
            // A daemon that is cut off has waited already, so a new candidate need not wait again.
            let new = Campaign { in_doubt_since: state.cut_off_since, ..Campaign::default() };
            state.by_name.entry(ticket.name.clone()).or_insert(new).tickets.insert(ticket.number);
        });
        Box::new(ticket)
    }
}

impl Ticket {
    /// Whether this is the candidacy that speaks for the daemon.
    fn is_oldest_in(&self, campaign: &Campaign) -> bool {
        campaign.tickets.first() == Some(&self.number)
    }
}

impl Candidacy for Ticket {
    fn leads(&self) -> bool {
        self.campaigns.borrow().by_name.get(&self.name).is_some_and(|campaign| {
            // Work that is done twice is better than none.
            let has_doubted_too_long =
                campaign.in_doubt_since.is_some_and(|since| since.elapsed() > MAX_DOUBT);
            self.is_oldest_in(campaign) && (campaign.is_elected || has_doubted_too_long)
        })
    }

    fn proclaim(&self, value: Value) {
        let Value::Object(value) = value else { return };
        self.campaigns.send_if_modified(|state| {
            let Some(campaign) = state.by_name.get_mut(&self.name) else { return false };
            let is_change = self.is_oldest_in(campaign) && campaign.own_proclamation != value;
            if is_change {
                campaign.own_proclamation = value;
            }
            is_change
        });
    }

    fn proclamation(&self) -> Option<Arc<Value>> {
        self.campaigns.borrow().by_name.get(&self.name)?.leaders_proclamation.clone()
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.campaigns.send_modify(|state| {
            if let Some(campaign) = state.by_name.get_mut(&self.name) {
                campaign.tickets.remove(&self.number);
            }
        });
    }
}

impl SharedChecks {
    /// Keeps this daemon's keys as its candidacies are, and tells these who leads. Never returns.
    pub(super) async fn run_elections(&self, members: &Membership) {
        let mut board = self.board.subscribe();
        let mut campaigns = self.campaigns.subscribe();
        let mut incarnation = members.incarnation();
        let mut is_full = self.client.is_full();
        let mut last_lease = None;
        loop {
            let lease = incarnation.borrow_and_update().as_ref().map(|own| own.lease);
            // The board may still show keys of a lease that has ended, and a candidate goes by what it has last seen.
            last_lease = lease.or(last_lease);
            let can_write = lease.is_some() && !*is_full.borrow_and_update();
            self.campaigns.send_if_modified(|state| {
                self.count_candidates(state, last_lease, can_write);
                // This loop waits for changes of the campaigns, and must not wake itself.
                false
            });
            tokio::select! {
                Ok(()) = board.changed() => {}
                Ok(()) = campaigns.changed() => {}
                Ok(()) = incarnation.changed() => {}
                Ok(()) = is_full.changed() => {}
            }
        }
    }

    /// Keys are known by their `lease`, since a daemon that cannot join may have another's name.
    fn count_candidates(&self, state: &mut State, lease: Option<i64>, can_write: bool) {
        let board = self.board.borrow();
        let now = Instant::now();
        let is_linked = can_write && board.is_current;
        state.cut_off_since = if is_linked { None } else { state.cut_off_since.or(Some(now)) };
        let key = |name: &str| self.context.keys.candidate(name, &self.context.name);
        let own = board.candidates.iter().filter(|(_, candidate)| Some(candidate.lease) == lease);
        let written: BTreeSet<_> =
            own.filter_map(|(key, _)| key.split_once('/').map(|(election, _)| election)).collect();
        state.by_name.retain(|name, campaign| {
            let is_wanted = !campaign.tickets.is_empty();
            self.announcer.set(key(name), is_wanted.then(|| encode(&campaign.own_proclamation)));
            let leader = board.leader(name);
            campaign.is_elected = leader.is_some_and(|leader| Some(leader.lease) == lease);
            let other = leader.filter(|_| board.is_current && !campaign.is_elected);
            campaign.leaders_proclamation = other.map(|leader| Arc::clone(&leader.proclamation));
            let is_known = is_linked && leader.is_some();
            campaign.in_doubt_since =
                if is_known { None } else { campaign.in_doubt_since.or(Some(now)) };
            is_wanted
        });
        if is_linked {
            // A backup brings keys back under a living lease, and lacks later ones.
            let wanted: BTreeSet<_> = state.by_name.keys().map(ArcStr::as_str).collect();
            for name in wanted.symmetric_difference(&written) {
                self.announcer.repeat(key(name));
            }
        }
    }
}
