//! Real etcd members for unit tests.

#![allow(clippy::unwrap_used, reason = "only tests use this")]

pub use rollcall_testing::{etcd::Etcd, pki};

use super::{Client, Config};

/// A client of all members.
pub fn client(etcd: &Etcd) -> Client {
    Client::new(&Config { endpoints: etcd.endpoints(), ..Config::default() }).unwrap()
}
