//! The client against real etcd members.
