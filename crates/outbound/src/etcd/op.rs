//! The operations of a transaction.

use super::pb::{self, request_op::Request};

pub fn put(key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) -> pb::RequestOp {
    put_leased(key, value, 0)
}

/// Puts a key that is deleted when the lease ends.
pub fn put_leased(key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>, lease: i64) -> pb::RequestOp {
    let put = pb::PutRequest { key: key.into(), value: value.into(), lease, ..Default::default() };
    of(Request::RequestPut(put))
}

pub fn delete(key: impl Into<Vec<u8>>) -> pb::RequestOp {
    of(Request::RequestDeleteRange(pb::DeleteRangeRequest {
        key: key.into(),
        ..Default::default()
    }))
}

/// A transaction within the transaction.
pub fn txn(request: pb::TxnRequest) -> pb::RequestOp {
    of(Request::RequestTxn(request))
}

fn of(request: Request) -> pb::RequestOp {
    pb::RequestOp { request: Some(request) }
}
