//! etcd's messages, generated from `etcd.proto`.

pub use self::generated::*;

#[allow(
    clippy::all,
    clippy::pedantic,
    clippy::restriction,
    dead_code,
    unreachable_pub,
    unused_qualifications,
    reason = "generated"
)]
mod generated {
    include!(concat!(env!("OUT_DIR"), "/etcdserverpb.rs"));
}

impl RangeResponse {
    /// etcd's revision when it answered.
    pub(crate) fn revision(&self) -> i64 {
        self.header.as_ref().map_or(0, |header| header.revision)
    }
}

impl TxnResponse {
    /// The revision of the transaction; if it changed nothing, the one that it saw.
    pub fn revision(&self) -> i64 {
        self.header.as_ref().map_or(0, |header| header.revision)
    }
}

impl Event {
    pub fn is_delete(&self) -> bool {
        self.r#type() == event::EventType::Delete
    }

    pub(crate) fn revision(&self) -> i64 {
        self.kv.as_ref().map_or(0, |kv| kv.mod_revision)
    }
}
