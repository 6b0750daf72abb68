//! Build information about this binary.

/// The version of the crate.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The commit it was built from, or `unknown` unless `ROLLCALL_REVISION` was set during the build.
pub const REVISION: &str = match option_env!("ROLLCALL_REVISION") {
    Some(revision) => revision,
    None => "unknown",
};

/// The minimum supported Rust version.
pub const RUST_VERSION: &str = env!("CARGO_PKG_RUST_VERSION");

/// Version, revision and Rust version, as `rollcall_build_info` shows them.
pub const LABELS: [&str; 3] = [VERSION, REVISION, RUST_VERSION];
