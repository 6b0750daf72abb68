//! `rollcall schema`: prints the JSON Schema of the configuration file, for editors.

use std::io::Write;

use super::{Exit, print_json};
use crate::daemon::config;

/// Writes the schema (draft 2020-12) as indented JSON.
pub(super) fn run(out: &mut impl Write) -> anyhow::Result<Exit> {
    print_json(out, &config::schema::schema())
}
