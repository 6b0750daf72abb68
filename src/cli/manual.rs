//! `rollcall completions` and `rollcall man`, both made from the definition of the command line.

use std::{fs, io::Write, path::PathBuf};

use anyhow::Context as _;
use clap::CommandFactory as _;
use clap_complete::Shell;

use super::{Cli, Exit};

#[derive(Debug, clap::Args)]
pub(super) struct Completions {
    /// The shell.
    shell: Shell,
}

#[derive(Debug, clap::Args)]
pub(super) struct Man {
    /// Write rollcall.1 and a page for each command to this folder, such as
    /// /usr/local/share/man/man1.
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
}

impl Completions {
    pub(super) fn run(self, out: &mut impl Write) -> anyhow::Result<Exit> {
        // The generator offers hidden commands too, and panics if it cannot write.
        let all = Cli::command();
        let shown = all.get_subcommands().filter(|command| !command.is_hide_set()).cloned();
        let bare = clap::Command::new("rollcall").version(env!("CARGO_PKG_VERSION"));
        let mut script = Vec::new();
        clap_complete::generate(self.shell, &mut bare.subcommands(shown), "rollcall", &mut script);
        out.write_all(&script)?;
        Ok(Exit::Ok)
    }
}

impl Man {
    pub(super) fn run(self, out: &mut impl Write) -> anyhow::Result<Exit> {
        let command = Cli::command().disable_help_subcommand(true);
        match self.dir {
            None => clap_mangen::Man::new(command).render(out)?,
            Some(folder) => fs::create_dir_all(&folder)
                .and_then(|()| clap_mangen::generate_to(command, &folder))
                .with_context(|| format!("cannot write to {}", folder.display()))?,
        }
        Ok(Exit::Ok)
    }
}
