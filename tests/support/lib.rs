//! What the tests and the benchmarks share: they start a [`daemon`], talk to it over [`http`],
//! answer its probes with a [`responder`], and drop them with a [`firewall`].
//!
//! Each includes this file as its module `support`, by `#[path]`.

#![allow(dead_code, unused_imports, reason = "each test and benchmark uses a part of this")]

pub(crate) mod daemon;
pub(crate) mod firewall;
pub(crate) mod http;
pub(crate) mod responder;

pub(crate) use rollcall_testing::{Failure, etcd, pki, ports, process, wait};
