//! `rollcall schema`: prints the JSON Schema of the configuration file, for editors.

use std::io::{self, Write};

use super::Exit;
use crate::daemon::config;

/// Writes the schema (draft 2020-12) as indented JSON.
pub(super) fn run(out: &mut impl Write) -> anyhow::Result<Exit> {
    // Converted to an I/O error, so that a reader who closed the pipe is recognised.
    serde_json::to_writer_pretty(&mut *out, &config::schema::schema()).map_err(io::Error::from)?;
    writeln!(out)?;
    Ok(Exit::Ok)
}
