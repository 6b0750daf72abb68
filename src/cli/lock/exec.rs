//! `rollcall lock-exec`: replaces itself with the command, which dies with the lock's holder.
//!
//! A holder that is killed cannot stop its command, although the lock becomes free when the TTL
//! ends. The kernel can: on request, it kills a process when its parent dies. The request survives
//! `exec`, so it is made before the command replaces this process.

use std::{
    ffi::OsString,
    io,
    os::unix::process::CommandExt as _,
    path::PathBuf,
    process::{self, Command},
};

use super::Exit;

/// Exit codes that a shell uses for a missing command and for one that cannot be executed.
const NOT_FOUND: u8 = 127;
const NOT_EXECUTABLE: u8 = 126;

#[derive(Debug, clap::Args)]
pub(in crate::cli) struct Args {
    /// The process id of the lock's holder.
    #[arg(long)]
    holder: u32,
    #[arg(required = true, last = true)]
    command: Vec<OsString>,
}

/// Builds a command that is killed when this process, or the thread that starts it, dies.
pub(super) fn command(words: &[OsString]) -> Command {
    // The running binary, even if its file has been replaced or deleted.
    let program = if cfg!(target_os = "linux") {
        Ok(PathBuf::from("/proc/self/exe"))
    } else {
        std::env::current_exe()
    };
    let mut command = Command::new(program.unwrap_or_else(|_| "rollcall".into()));
    command.arg0("rollcall");
    command.args(["lock-exec", "--holder", &process::id().to_string(), "--"]).args(words);
    command
}

/// Replaces this process with the command. Returns only if the command cannot be run.
pub(in crate::cli) fn run(args: &Args) -> anyhow::Result<Exit> {
    #[cfg(target_os = "linux")]
    rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))?;
    // The holder may have died before the request.
    if std::os::unix::process::parent_id() != args.holder {
        anyhow::bail!("the lock holder is gone");
    }
    let error = Command::new(&args.command[0]).args(&args.command[1..]).exec();
    eprintln!("rollcall: cannot run {}: {error}", args.command[0].display());
    let found = error.kind() != io::ErrorKind::NotFound;
    Ok(Exit::Code(if found { NOT_EXECUTABLE } else { NOT_FOUND }))
}
