//! `rollcall cluster join`: moves the data of a single daemon to a cluster.

use std::io::Write;

use rollcall_cluster::join::Keep;
use rollcall_store::Key;

use super::{Exit, file, many, run};
use crate::daemon;

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// Move the keys, sessions and catalog entries of a stopped daemon to its cluster.
    ///
    /// Takes the options of `run`, with `cluster` in the configuration. Leaves a snapshot in the data
    /// directory first. Start the daemon within a minute, or its sessions end.
    Join(Join),
}

#[derive(Debug, clap::Args)]
pub(super) struct Join {
    #[command(flatten)]
    run: run::Args,
    /// Which stays where both have an entry with different contents [default: change nothing].
    #[arg(long, value_enum, value_name = "SIDE")]
    keep: Option<Keep>,
}

pub(super) async fn run(command: Command, out: &mut impl Write) -> anyhow::Result<Exit> {
    let Command::Join(Join { run, keep }) = command;
    let Some(loaded) = run::load(&run.into_inputs())? else { return Ok(Exit::Usage) };
    let config = loaded.config;
    let path = |index: u64| config.data_dir.join(format!("before-join-{index}.snapshot"));
    let save =
        |snapshot: &[u8], index: u64| file::write(&path(index), snapshot, file::PRIVATE, true);
    let joined = Box::pin(daemon::cluster::join_data(&config, keep, save)).await?;
    let Some((moved, former)) = joined else {
        writeln!(out, "nothing to move; the daemon can be started")?;
        return Ok(Exit::Ok);
    };
    let count =
        |what, is: fn(&Key) -> bool| many(moved.keys.iter().filter(|key| is(key)).count(), what);
    let counts = [
        count("node", |key| matches!(key, Key::Node(_))),
        count("instance", |key| matches!(key, Key::Service(..))),
        count("check", |key| matches!(key, Key::Check(..))),
        count("key", |key| matches!(key, Key::Pair(_))),
        count("session", |key| matches!(key, Key::Session(_))),
    ];
    writeln!(out, "moved {}; start the daemon now", counts.join(", "))?;
    if moved.conflicts > 0 {
        let side = if keep == Some(Keep::Local) { "data directory's" } else { "cluster's" };
        writeln!(out, "kept the {side} contents in {}", many(moved.conflicts, "conflict"))?;
    }
    writeln!(out, "the former data is in {}", path(former).display())?;
    if moved.index < former {
        eprintln!(
            "rollcall: the index goes back from {former} to {}, and with it the fencing tokens of locks",
            moved.index
        );
    }
    Ok(Exit::Ok)
}
