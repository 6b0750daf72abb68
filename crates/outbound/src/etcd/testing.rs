//! Real etcd members for unit tests, by the means of the integration tests.

#![allow(dead_code, reason = "unit tests use a part of these")]

#[path = "../../../tests/support/etcd.rs"]
mod etcd;
#[path = "../../../tests/support/pki.rs"]
pub(crate) mod pki;
#[path = "../../../tests/support/ports.rs"]
mod ports;
#[path = "../../../tests/support/process.rs"]
mod process;
#[path = "../../../tests/support/wait.rs"]
mod wait;

pub(crate) use self::etcd::Etcd;
use super::{Client, Config};

type Failure = Box<dyn std::error::Error + Send + Sync>;

/// A client of all members.
pub(crate) fn client(etcd: &Etcd) -> Client {
    Client::new(&Config { endpoints: etcd.endpoints(), ..Config::default() }).unwrap()
}
