//! Rejects checks that run a program unless `checks.exec` allows them.

use super::{
    diagnostic::{Location, Problem},
    read::Reader,
};

/// Reports a check that runs a program, unless files may define such checks.
pub(super) fn validate(reader: &mut Reader<'_>, location: Location) -> Option<()> {
    if reader.may.exec.allows_files() {
        return Some(());
    }
    reader.report(
        Problem::error("this check runs a program, which `checks.exec` does not allow")
            .at(location, "would run with the daemon's privileges")
            .help("to allow it, set `checks: { exec: files }` in the configuration")
            .help("otherwise remove the check"),
    );
    None
}
