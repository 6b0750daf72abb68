//! `rollcall snapshot`: backs up the registry of a running daemon, and restores it.

use std::{
    fs,
    io::{self, IsTerminal as _, Read as _, Write},
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context as _, bail};

use rollcall_api::native;
use rollcall_store::backup::{Backup, Header};

use super::{
    Exit,
    client::{Call, Client},
    file, many,
};
use crate::daemon::restore::{Replaced, restore};

/// How long the daemon may take to encode its registry.
const PATIENCE: Duration = Duration::from_secs(600);

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// Save the registry of a running daemon: registrations, statuses, keys and sessions.
    Save(Save),
    /// Check that a snapshot is intact, and show what it holds.
    Inspect {
        /// The snapshot, or `-` for standard input.
        file: PathBuf,
    },
    /// Put a snapshot into the data directory of a stopped daemon.
    Restore(Restore),
}

#[derive(Debug, clap::Args)]
pub(super) struct Save {
    #[command(flatten)]
    client: Client,
    /// The file to write, or `-` for standard output.
    file: PathBuf,
    /// Replace the file if it exists.
    #[arg(long)]
    force: bool,
}

#[derive(Debug, clap::Args)]
pub(super) struct Restore {
    /// The snapshot, or `-` for standard input.
    file: PathBuf,
    /// The daemon's data directory; created if it does not exist.
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Replace the data that is there. It is kept in a folder within the data directory.
    #[arg(long)]
    force: bool,
}

impl Command {
    /// Whether the output is a snapshot.
    pub(super) fn prints_data(&self) -> bool {
        matches!(self, Self::Save(save) if file::is_standard(&save.file))
    }
}

/// Runs the subcommand.
pub(super) async fn run(command: Command, out: &mut impl Write) -> anyhow::Result<Exit> {
    match command {
        Command::Save(save) => save.run(out).await,
        Command::Inspect { file } => with_backup(&file, |backup| {
            Ok(writeln!(out, "{} is intact: {}", file.display(), summary(&backup.header))?)
        }),
        Command::Restore(restore) => with_backup(&restore.file, |backup| restore.run(backup, out)),
    }
}

impl Save {
    async fn run(self, out: &mut impl Write) -> anyhow::Result<Exit> {
        let Self { client, file: path, force } = self;
        if !file::is_standard(&path) {
            file::ensure_free(&path, force)?;
        } else if io::stdout().is_terminal() {
            bail!("a snapshot is not text; name a file, or redirect the output");
        }
        let bytes = client.call(&Call::get(native::SNAPSHOT).patient(PATIENCE)).await?.success()?;
        let backup =
            Backup::verify(&bytes).with_context(|| format!("cannot use what {client} sent"))?;
        if file::is_standard(&path) {
            out.write_all(&bytes)?;
        } else {
            file::write(&path, &bytes, file::PRIVATE, force)?;
            writeln!(out, "saved {}: {}", path.display(), summary(&backup.header))?;
        }
        Ok(Exit::Ok)
    }
}

impl Restore {
    fn run(&self, backup: &Backup<'_>, out: &mut impl Write) -> anyhow::Result<()> {
        let replaced = restore(backup, &self.data_dir, self.force)?;
        writeln!(out, "restored to {}: {}", self.data_dir.display(), summary(&backup.header))?;
        if let Some(Replaced { folder, was_readable }) = replaced {
            writeln!(out, "the former data is in {}", folder.display())?;
            if !was_readable {
                eprintln!(
                    "rollcall: the former registry cannot be read, so the index, and with it the \
                     fencing tokens of locks, may have gone back"
                );
            }
        }
        Ok(())
    }
}

/// Reads a snapshot, and does something with it if it is intact.
fn with_backup(
    path: &Path,
    action: impl FnOnce(&Backup<'_>) -> anyhow::Result<()>,
) -> anyhow::Result<Exit> {
    let mut bytes = Vec::new();
    let read = if file::is_standard(path) {
        io::stdin().read_to_end(&mut bytes)
    } else {
        fs::File::open(path).and_then(|mut file| file.read_to_end(&mut bytes))
    };
    match read.map_err(anyhow::Error::from).and_then(|_| Ok(Backup::verify(&bytes)?)) {
        Ok(backup) => action(&backup).map(|()| Exit::Ok),
        Err(error) => {
            eprintln!("rollcall: cannot use {}: {error:#}", path.display());
            Ok(Exit::Usage)
        }
    }
}

fn summary(header: &Header) -> String {
    let counts = [
        many(header.instances, "instance"),
        many(header.checks, "check"),
        many(header.keys, "key"),
        many(header.sessions, "session"),
    ];
    format!("{} at index {}, taken {}", counts.join(", "), header.index, header.taken)
}

#[cfg(test)]
mod tests {
    use crate::cli::testing::run;

    #[tokio::test]
    async fn a_response_that_is_no_snapshot_replaces_nothing() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "yesterday's").unwrap();
        let arguments = ["snapshot", "save", "--force", file.path().to_str().unwrap()];
        let (exit, ..) = run(&arguments, &[(200, "<html>")]).await;
        let said = "cannot use what rollcall at ADDRESS sent: it is not a snapshot of rollcall";
        assert_eq!(exit, Err(said.to_owned()));
        assert_eq!(std::fs::read_to_string(&file).unwrap(), "yesterday's");
    }
}
