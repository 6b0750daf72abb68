//! What clients and listeners read from files: certificates, keys and authorities.

pub mod pem;
pub mod roots;
pub mod watched;
