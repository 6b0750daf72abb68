//! Consul's definitions of services and checks, and what they mean here.
//!
//! The same definitions come from service files, request bodies and the store. A
//! [`ServiceDefinition`] or [`CheckDefinition`] contains what was written, without defaults. It
//! serialises to compact JSON with only the fields that are set, so that definitions can be
//! compared and stored. [`CheckDefinition::assigned`] determines what a check means. An [`Invalid`]
//! names the offending field, which callers turn into a position in a file or an API error.
//!
//! Field names are in snake case. Readers of definitions accept keys in any case, with or without
//! underscores ([`same_key`]), ignore unknown keys, and treat `null` as absent; [`decode_json`]
//! does so for request bodies.
//!
//! This crate is internal to `rollcall`, and promises nothing to other programs.

mod ask;
mod assign;
pub mod check;
pub mod compat;
pub mod external;
mod json;
pub mod mesh;
mod meta;
mod node;
pub mod prepared;
mod scalar;
mod service;
mod sidecar;
#[cfg(test)]
mod tests;
mod unique;
mod unknown;

use std::borrow::Cow;

pub use self::{
    ask::{CheckTls, Context},
    assign::{Naming, Programs, add, numbered},
    check::{CheckDefinition, InvalidCheck, Kind, Status, consul_type},
    json::{DecodeError, Decoded, decode_json, same_key},
    meta::validate as validate_meta,
    scalar::Time,
    service::{ServiceAddress, ServiceDefinition, Weights},
    sidecar::sidecar_id,
    unique::UniqueIds,
    unknown::UnknownKey,
};

/// A definition that cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Invalid {
    /// The offending field; empty if it is the definition as a whole.
    pub field: &'static str,
    /// The rule that is violated.
    pub message: String,
    /// How the field violates it, in a few words; may be empty.
    pub note: Cow<'static, str>,
}

impl Invalid {
    fn new(field: &'static str, message: impl Into<String>, note: &'static str) -> Self {
        Self { field, message: message.into(), note: note.into() }
    }
}
