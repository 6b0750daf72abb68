//! `rollcall init`: writes a commented configuration to start from.

use std::{
    io::Write,
    path::{Path, PathBuf},
};

use super::{Exit, file};
use crate::daemon::config::Inputs;

const TEMPLATE: &str = include_str!("init.yaml");

const FILE: &str = "rollcall.yml";

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The file to write, or `-` for standard output.
    #[arg(default_value = FILE)]
    file: PathBuf,
    /// Replace the file if it exists.
    #[arg(long)]
    force: bool,
}

/// A configuration in the working directory, if no file is given: its author expects it to be read.
pub(super) fn ignored_file(inputs: &Inputs) -> Option<&'static str> {
    [FILE, "rollcall.yaml"]
        .into_iter()
        .find(|name| inputs.path.is_none() && Path::new(name).is_file())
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
