//! `rollcall token create`: makes a token, and the entry that makes a daemon accept it.

use std::{
    fs::OpenOptions,
    io::Write,
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use serde_json::json;

use rollcall_api::auth::{Digest, token, validate_name};

use super::Exit;

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// Make a random token, and print the entry for `auth.tokens` in the configuration.
    ///
    /// The entry holds only a hash of the token. No daemon is contacted: one accepts the token once
    /// it has loaded the entry.
    Create(Create),
}

#[derive(Debug, clap::Args)]
pub(super) struct Create {
    /// Who will hold the token; the daemon's log shows this name.
    #[arg(value_parser = name)]
    name: String,
    /// Its role: `reader`, `admin`, or one of `auth.roles`.
    #[arg(long, value_parser = name)]
    role: String,
    /// Write the token to this new file, which only you can read, instead of printing it.
    #[arg(long, value_name = "PATH")]
    file: Option<PathBuf>,
}

fn name(text: &str) -> Result<String, String> {
    validate_name(text).map(|()| text.to_owned())
}

pub(super) fn run(command: &Command, out: &mut impl Write) -> anyhow::Result<Exit> {
    let Command::Create(Create { name, role, file }) = command;
    let token = token::create()?;
    if let Some(path) = file {
        save(path, &token).with_context(|| format!("cannot create {}", path.display()))?;
    } else {
        writeln!(out, "The token, which cannot be shown again:\n\n{token}\n")?;
        writeln!(out, "Add this to `auth.tokens` in the configuration, and reload:\n")?;
    }
    // Strings in JSON are strings in YAML, whatever they contain.
    let (name, role, hash) = (json!(name), json!(role), Digest::of(token.as_bytes()));
    writeln!(out, "- {{ name: {name}, role: {role}, sha256: \"{hash}\" }}")?;
    Ok(Exit::Ok)
}

fn save(path: &Path, token: &str) -> std::io::Result<()> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    writeln!(file, "{token}")?;
    file.sync_all()
}
