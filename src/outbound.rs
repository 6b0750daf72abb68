//! The daemon's own calls to other systems. Probes do not go through here.

pub(crate) mod consul;
pub(crate) mod datacenters;
pub(crate) mod etcd;
pub(crate) mod http;
pub(crate) mod traces;
