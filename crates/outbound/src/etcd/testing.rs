//! Real etcd members for unit tests.

pub use rollcall_testing::{etcd::Etcd, pki};

use super::{Client, Config};

/// A client of all members.
pub fn client(etcd: &Etcd) -> Client {
    Client::new(&Config { endpoints: etcd.endpoints(), ..Config::default() }).unwrap()
}
