//! What clients and listeners read from files: certificates, keys and authorities.

pub(crate) mod pem;
pub(crate) mod roots;
pub(crate) mod watched;
