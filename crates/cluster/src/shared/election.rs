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

/// For this long without knowing who leads, a candidate goes by what it has last seen.
const PATIENCE: Duration = Duration::from_secs(5);

/// The elections in which this daemon is a candidate. Receivers are told when these change.
pub(super) type Campaigns = watch::Sender<State>;

#[derive(Debug, Default)]
pub(super) struct State {
    by_name: BTreeMap<ArcStr, Campaign>,
    next_ticket: u64,
    /// Since when the daemon has been trying in vain to read and write the board as a member.
    cut_off: Option<Instant>,
}

#[derive(Debug, Default)]
struct Campaign {
    /// The daemon's candidacies, the oldest first. They share one key.
    tickets: BTreeSet<u64>,
    /// Whether that key was the oldest when the board was last seen.
    is_elected: bool,
    /// Since when it is not known who leads.
    in_doubt: Option<Instant>,
    /// What the oldest candidacy proclaims, and what another daemon does that leads.
    own: Map<String, Value>,
    leaders: Option<Arc<Value>>,
}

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
            let new = Campaign { in_doubt: state.cut_off, ..Campaign::default() };
            state.by_name.entry(ticket.name.clone()).or_insert(new).tickets.insert(ticket.number);
        });
        Box::new(ticket)
    }
}

impl Candidacy for Ticket {
    fn leads(&self) -> bool {
        self.campaigns.borrow().by_name.get(&self.name).is_some_and(|campaign| {
            let is_alone = campaign.in_doubt.is_some_and(|since| since.elapsed() > PATIENCE);
            campaign.tickets.first() == Some(&self.number) && (campaign.is_elected || is_alone)
        })
    }

    fn proclaim(&self, value: Value) {
        let Value::Object(value) = value else { return };
        self.campaigns.send_if_modified(|state| match state.by_name.get_mut(&self.name) {
            Some(it) if it.tickets.first() == Some(&self.number) && it.own != value => {
                it.own = value;
                true
            }
            Some(_) | None => false,
        });
    }

    fn proclamation(&self) -> Option<Arc<Value>> {
        self.campaigns.borrow().by_name.get(&self.name)?.leaders.clone()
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
        let (mut board, mut campaigns) = (self.board.subscribe(), self.campaigns.subscribe());
        let (mut incarnation, mut is_full) = (members.incarnation(), self.client.is_full());
        let mut last_lease = None;
        loop {
            let lease = incarnation.borrow_and_update().as_ref().map(|own| own.lease);
            last_lease = lease.or(last_lease);
            let can_write = lease.is_some() && !*is_full.borrow_and_update();
            self.campaigns.send_if_modified(|state| {
                self.count_candidates(state, last_lease, can_write);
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
        let (board, now) = (self.board.borrow(), Instant::now());
        let is_linked = can_write && board.is_current;
        state.cut_off = (!is_linked).then(|| state.cut_off.unwrap_or(now));
        let key = |name: &str| self.context.keys.candidate(name, &self.context.name);
        let own = board.candidates.iter().filter(|(_, it)| Some(it.lease) == lease);
        let written: BTreeSet<_> =
            own.filter_map(|(key, _)| Some(key.split_once('/')?.0)).collect();
        state.by_name.retain(|name, campaign| {
            let is_wanted = !campaign.tickets.is_empty();
            self.announcer.set(key(name), is_wanted.then(|| encode(&campaign.own)));
            let leader = board.leader(name);
            campaign.is_elected = leader.is_some_and(|leader| Some(leader.lease) == lease);
            let other = leader.filter(|_| board.is_current && !campaign.is_elected);
            campaign.leaders = other.map(|leader| Arc::clone(&leader.proclamation));
            let is_known = is_linked && leader.is_some();
            campaign.in_doubt = (!is_known).then(|| campaign.in_doubt.unwrap_or(now));
            is_wanted
        });
        // A backup brings keys back under a living lease, and lacks later ones.
        let wanted: BTreeSet<_> = state.by_name.keys().map(ArcStr::as_str).collect();
        for name in wanted.symmetric_difference(&written).filter(|_| is_linked) {
            self.announcer.repeat(key(name));
        }
    }
}
