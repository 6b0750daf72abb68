//! `rollcall init`: writes a commented configuration to start from.

use std::{io::Write, path::PathBuf};

use super::{Exit, file};

const TEMPLATE: &str = include_str!("init.yaml");

/// Arguments of `rollcall init`.
#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The file to write, or `-` for standard output.
    #[arg(default_value = "rollcall.yml")]
    file: PathBuf,
    /// Replace the file if it exists.
    #[arg(long)]
    force: bool,
}

/// Writes the file, and says what to do next.
pub(super) fn run(args: &Args, out: &mut impl Write) -> anyhow::Result<Exit> {
    if file::is_standard(&args.file) {
        out.write_all(TEMPLATE.as_bytes())?;
    } else {
        file::write(&args.file, TEMPLATE.as_bytes(), file::PUBLIC, args.force)?;
        let path = args.file.display();
        writeln!(out, "wrote {path}; add your services, then: rollcall run --config {path}")?;
    }
    Ok(Exit::Ok)
}
