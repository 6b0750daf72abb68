//! Whether an agent's own node is cut off from the network.

use crate::{
    model::{Outcome, Reason},
    monitor::checks::{
        CheckTable,
        discovered::{PEER_NODE, SHARED_INSTANCES},
    },
};

/// One silent peer may be the node of the API server.
const MIN_PEERS: usize = 2;

/// Whether peers that used to answer have fallen silent, and nothing outside the node answers.
///
/// Only peers and configured instances are sure to be outside: a Service may lead to a pod on this node.
pub(super) fn is_cut_off(check_table: &CheckTable) -> bool {
    let (mut lost_peers, mut is_answered, mut visit) = (0, false, check_table.visit());
    while visit.advance(|instance| {
        let is_peer = instance.meta().contains_key(PEER_NODE);
        if !is_peer && !instance.meta().contains_key(SHARED_INSTANCES) {
            return;
        }
        for check in instance.checks() {
            let stats = check.slot.read_numbers();
            match stats.last_outcome {
                Some(Outcome::Failure(reason)) if is_silence(reason) => {
                    lost_peers += usize::from(is_peer && stats.last_success.is_some());
                }
                Some(Outcome::Success | Outcome::Warning(_) | Outcome::Failure(_)) => {
                    is_answered = true;
                }
                Some(Outcome::Inconclusive(_)) | None => {}
            }
        }
    }) {}
    lost_peers >= MIN_PEERS && !is_answered
}

const fn is_silence(reason: Reason) -> bool {
    use Reason::{Dns, TimeoutConnect, TimeoutResponse, TimeoutTls, Unreachable};
    matches!(reason, Dns | Unreachable | TimeoutConnect | TimeoutTls | TimeoutResponse)
}
