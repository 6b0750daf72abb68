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

/// The version of the compiler that built it.
const COMPILER: &str = env!("ROLLCALL_RUSTC_VERSION");

/// Version, revision and compiler version, as `rollcall_build_info` shows them.
pub const LABELS: [&str; 3] = [VERSION, REVISION, COMPILER];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rust_version_is_a_compilers_and_not_the_minimum() {
        let compiler = regex::Regex::new(r"^1\.\d+\.\d+(-\S+)?$").unwrap();
        assert!(compiler.is_match(LABELS[2]), "{LABELS:?}");
    }
}
