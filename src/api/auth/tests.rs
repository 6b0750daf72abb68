//! Roles and tokens.
