//! Fits comparisons and operations into one etcd transaction, and reads its result.
//!
//! By default etcd allows 128 comparisons and 128 operations, fewer than a Consul transaction of
//! 128 operations needs. It also allows nested transactions, each with what its parent has left of
//! the 128. A large write is therefore made of groups of 64. A group of comparisons cannot stop its
//! siblings by failing, so it then asks to update a key that does not exist, for which etcd rejects
//! the whole transaction before applying any of it.

use prost::Message as _;

use rollcall_outbound::etcd::{self, op, pb};

use super::{Failure, Fence, index, keys::Keys};
use crate::Index;

/// The default of etcd's `--max-txn-ops`.
const MAX_OPS: usize = 128;

/// The size of nested transactions, and their greatest number.
const GROUP: usize = MAX_OPS / 2;

/// More comparisons and operations than this never fit.
pub(super) const MAX_ITEMS: usize = GROUP * GROUP;

/// The default of etcd's `--max-request-bytes`, less what etcd adds to a request.
const MAX_BYTES: usize = (1536 - 1) << 10;

/// What has become of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Committed(Index),
    /// Something that it has read has changed.
    Conflict,
    FenceLost,
}

/// A transaction for etcd.
#[derive(Debug)]
pub(super) struct Request {
    txn: pb::TxnRequest,
    is_nested: bool,
}

/// The failure of a write with more than [`MAX_ITEMS`].
pub(super) fn too_many() -> Failure {
    Failure::TooLarge("at most about 4,000 rows can be read and written together".to_owned())
}

impl Request {
    pub(super) fn new(
        keys: &Keys,
        fence: &Fence,
        mut compares: Vec<pb::Compare>,
        mut ops: Vec<pb::RequestOp>,
    ) -> Result<Self, Failure> {
        ops.extend_from_slice(&fence.ops);
        let fenced = || pb::TxnRequest { compare: fence.compares.clone(), ..Default::default() };
        let longest = ops.len().max(compares.len() + fence.compares.len());
        let is_nested = longest + fence.compares.len() > MAX_OPS;
        let txn = if is_nested {
            let success = groups(keys, &compares, ops);
            if success.len() > GROUP {
                return Err(too_many());
            }
            pb::TxnRequest { success, ..fenced() }
        } else {
            compares.extend_from_slice(&fence.compares);
            let failure = (!fence.compares.is_empty()).then(|| op::txn(fenced()));
            pb::TxnRequest { compare: compares, success: ops, failure: Vec::from_iter(failure) }
        };
        let size = txn.encoded_len();
        if size > MAX_BYTES {
            let text = format!("it takes {size} bytes as stored, and the limit is 1.5 MiB");
            return Err(Failure::TooLarge(text));
        }
        Ok(Self { txn, is_nested })
    }

    pub(super) async fn send(self, client: &etcd::Client) -> Result<Verdict, Failure> {
        match client.txn(self.txn).await {
            Ok(response) if response.succeeded => {
                Ok(Verdict::Committed(index(response.revision())))
            }
            Ok(_) if self.is_nested => Ok(Verdict::FenceLost),
            Ok(response) => {
                let first = response.responses.into_iter().next().and_then(|op| op.response);
                let is_lost = matches!(
                    first,
                    Some(pb::response_op::Response::ResponseTxn(fence)) if !fence.succeeded
                );
                Ok(if is_lost { Verdict::FenceLost } else { Verdict::Conflict })
            }
            Err(etcd::Error::Refused(why)) if self.is_nested && why.contains("key not found") => {
                Ok(Verdict::Conflict)
            }
            Err(error) => Err(error.into()),
        }
    }
}

fn groups(keys: &Keys, compares: &[pb::Compare], ops: Vec<pb::RequestOp>) -> Vec<pb::RequestOp> {
    let conditions = compares.chunks(GROUP).enumerate().map(|(number, group)| {
        let key = keys.absent(number).into();
        let update = pb::PutRequest { key, ignore_value: true, ..Default::default() };
        let request = Some(pb::request_op::Request::RequestPut(update));
        let failure = vec![pb::RequestOp { request }];
        op::txn(pb::TxnRequest { compare: group.to_vec(), success: Vec::new(), failure })
    });
    let mut all: Vec<_> = conditions.collect();
    let mut ops = ops.into_iter().peekable();
    // The head stays outside: etcd enforces its quota only for puts that are not nested.
    all.extend(ops.next());
    while ops.peek().is_some() {
        let success = ops.by_ref().take(GROUP).collect();
        all.push(op::txn(pb::TxnRequest { success, ..Default::default() }));
    }
    all
}
