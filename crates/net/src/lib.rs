//! What clients and listeners read from files: certificates, keys and authorities.
//!
//! This crate is internal to `rollcall`, and promises nothing to other programs.

pub mod pem;
pub mod roots;
pub mod watched;
