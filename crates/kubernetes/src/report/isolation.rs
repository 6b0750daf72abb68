//! Whether an agent's own node is cut off from the network.

use rollcall_model::{Outcome, Reason};
use rollcall_monitor::checks::{
    CheckTable,
    discovered::{PEER_NODE, SHARED_INSTANCES},
};

/// One silent peer may be the node of the API server.
const MIN_PEERS: usize = 2;

/// What answers outside the node. Only peers and configured instances are sure to be there: a Service may lead to a
/// pod on this node.
#[derive(Debug, Default)]
pub(super) struct Outside {
    /// The peers that used to answer, and have fallen silent.
    lost_peers: usize,
    has_peer: bool,
    has_other: bool,
}

impl Outside {
    pub(super) fn of(check_table: &CheckTable) -> Self {
        let (mut found, mut visit) = (Self::default(), check_table.visit());
        while visit.advance(|instance| {
            let is_peer = instance.meta().contains_key(PEER_NODE);
            if !is_peer && !instance.meta().contains_key(SHARED_INSTANCES) {
                return;
            }
            for check in instance.checks() {
                let stats = check.slot.read_numbers();
                match stats.last_outcome {
                    Some(Outcome::Failure(reason)) if is_silence(reason) => {
                        found.lost_peers += usize::from(is_peer && stats.last_success.is_some());
                    }
                    Some(Outcome::Success | Outcome::Warning(_) | Outcome::Failure(_)) => {
                        found.has_peer |= is_peer;
                        found.has_other |= !is_peer;
                    }
                    Some(Outcome::Inconclusive(_)) | None => {}
                }
            }
        }) {}
        found
    }

    pub(super) const fn is_cut_off(&self) -> bool {
        self.lost_peers >= MIN_PEERS && !self.has_peer && !self.has_other
    }

    /// Whether pods on other nodes do not answer even at their own addresses.
    pub(super) const fn has_lost_all_peers(&self) -> bool {
        self.lost_peers > 0 && !self.has_peer
    }
}

pub(super) const fn is_silence(reason: Reason) -> bool {
    use Reason::{Dns, TimeoutConnect, TimeoutResponse, TimeoutTls, Unreachable};
    matches!(reason, Dns | Unreachable | TimeoutConnect | TimeoutTls | TimeoutResponse)
}
