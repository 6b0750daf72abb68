//! The command line: arguments, and one file per subcommand.
//!
//! All subcommands share the same exit codes, see [`Exit`].

#![expect(clippy::print_stderr, reason = "errors of a command line tool go to standard error")]

use std::{
    io::{self, IsTerminal, Write},
    process::ExitCode,
};

use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};

/// Replaces the standard macro in all subcommands: errors quote what others have written.
macro_rules! eprintln {
    ($($argument:tt)*) => { $crate::cli::print_error(&format!($($argument)*)) };
}

mod ack;
mod blackbox;
mod client;
mod cluster;
mod columns;
mod config;
mod doctor;
mod explain;
mod file;
mod gate;
mod help;
mod import;
mod incidents;
mod init;
mod kv;
mod lock;
mod ls;
mod maint;
mod manual;
mod members;
mod notify;
mod probe;
mod recheck;
mod register;
mod reload;
mod replay;
mod report;
mod run;
mod schema;
mod snapshot;
mod status_page;
mod tag_expiry;
#[cfg(test)]
mod testing;
mod text;
mod token;
mod validate;
mod watch;

use rollcall_runtime::printable::{self, Escaping, Keep};

use crate::daemon::config::diagnostic::{Paint, Report};

/// Health checks, service registry and RED metrics in one daemon.
#[derive(Debug, Parser)]
#[command(name = "rollcall", version, propagate_version = true, max_term_width = 100)]
pub struct Cli {
    #[command(subcommand)]
    command: Command,
}

// Only the chosen command is built, which keeps the code of the others out of a daemon's memory. A doc
// comment on the type of its arguments would replace its description, so those types have none.
#[derive(Debug, Subcommand)]
#[command(defer = true)]
enum Command {
    /// Run the daemon.
    Run(run::Args),
    /// Serve `/probe` in place of Prometheus's blackbox exporter, with its options and its file.
    ///
    /// The word `blackbox` may be left out before these options.
    Blackbox(Box<blackbox::Args>),
    /// Check a configuration file and show what it would run.
    Validate(validate::Args),
    /// Write a commented configuration file to start from.
    Init(init::Args),
    /// Convert another program's configuration, and list what could not be converted.
    Import(import::Args),
    /// Check that the daemon can start on this host, and say what to change.
    ///
    /// Takes the options of `run`. Run it as the user that the daemon runs as.
    Doctor(doctor::Args),
    /// Let the daemon read its configuration again, and count the instances that have changed.
    Reload(reload::Args),
    /// Sign a remote configuration, or make a key for that.
    #[command(subcommand)]
    Config(config::Command),
    /// Print the JSON Schema of the configuration file.
    Schema,
    /// Probe a target once and show how long each phase took.
    ///
    /// The probe is sent from this process, so the `egress` settings of a daemon do not apply. With
    /// `--check` the daemon sends it, and they do.
    Probe(probe::Args),
    /// List services, instances and checks with their statuses.
    Ls(ls::Args),
    /// Explain why a check has its status, and what would change it.
    Explain(explain::Args),
    /// List outages with their causes, show one of them, or add a note to it.
    Incidents(incidents::Args),
    /// Acknowledge an incident, which stops its reminders until it gets worse.
    Ack(ack::Args),
    /// Show each service's availability, downtime and outages in a month.
    Report(report::Args),
    /// Try the receivers of alerts and messages.
    #[command(subcommand)]
    Notify(notify::Command),
    /// Write messages on the public status page.
    #[command(subcommand)]
    StatusPage(status_page::Command),
    /// Show status changes as they happen.
    Watch(watch::Args),
    /// Compare a canary's error rate and latency with its baseline's, and decide about the release.
    ///
    /// The exit code is 0 for go, 1 for roll back and 3 for too little evidence. It is 2 if the
    /// question is invalid, and 69 if the daemon has not answered it.
    Gate(gate::Args),
    /// Show the status changes that other thresholds would have made of recorded results.
    Replay(replay::Args),
    /// List the tags and metadata that expire, and when. Removes nothing.
    TagExpiry(tag_expiry::Args),
    /// Register an instance of a service, from a file or from options.
    ///
    /// An instance with the same id is replaced; its checks keep their statuses.
    Register(register::Args),
    /// Deregister instances, or all of a service.
    Deregister(register::Deregistration),
    /// Restore the instances that the daemon deregistered automatically.
    Undo(register::Undo),
    /// Probe targets now instead of waiting for their schedule. The results count.
    Recheck(recheck::Args),
    /// Put an instance, a service or the node into maintenance, or end it.
    #[command(subcommand)]
    Maint(maint::Command),
    /// Read and write the key-value store.
    #[command(subcommand)]
    Kv(kv::Command),
    /// Run a command while holding a lock.
    ///
    /// The command gets `ROLLCALL_LOCK_KEY`, `ROLLCALL_LOCK_SESSION` and `ROLLCALL_LOCK_INDEX` in
    /// its environment. The index is a fencing token: it grows with every holder of the lock, so
    /// systems that the command writes to can reject earlier holders.
    ///
    /// The exit code is that of the command, or 128 plus the signal number if a signal ended it. It
    /// is 69 if the lock was not free in time, and 75 if the lock was lost and the command was
    /// stopped.
    Lock(lock::Args),
    /// List the daemons of the cluster.
    Members(members::Args),
    /// Bring a single daemon's data into a cluster.
    #[command(subcommand)]
    Cluster(cluster::Command),
    /// Make tokens for access control.
    #[command(subcommand)]
    Token(token::Command),
    /// Back up the registry of a running daemon, or restore it.
    #[command(subcommand)]
    Snapshot(snapshot::Command),
    /// Print the script that completes commands and options in a shell.
    Completions(manual::Completions),
    /// Print the manual page, or write the pages of all commands to a folder.
    Man(manual::Man),
    #[command(hide = true, name = "lock-exec")]
    LockExec(lock::exec::Args),
}

/// The result of a command, which determines the exit code.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    /// Success; for `probe`, the target is healthy.
    Ok,
    /// Failure; for `probe`, the target answered with a warning.
    Failure,
    /// The command line or the configuration is invalid; for `probe`, the target is not healthy.
    Usage,
    /// Stopped immediately by a second signal.
    Interrupted,
    /// For `lock`: the lock was not free in time, and the command was not run. For `gate`: no answer.
    Unavailable,
    /// For `lock`: the lock was lost, and the command was stopped.
    Lost,
    /// For `lock`: the exit code of the command.
    Code(u8),
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(match exit {
            Exit::Ok => 0,
            Exit::Failure => 1,
            Exit::Usage => 2,
            Exit::Interrupted => 130,
            // `EX_UNAVAILABLE` and `EX_TEMPFAIL` from sysexits.h.
            Exit::Unavailable => 69,
            Exit::Lost => 75,
            Exit::Code(code) => code,
        })
    }
}

/// Parses the command line and runs the subcommand.
pub fn main() -> ExitCode {
    let cli = parse();
    match cli.command.execute() {
        Ok(exit) => exit.into(),
        // The reader of our output is gone, as with `| head`.
        Err(error) if is_broken_pipe(&error) => Exit::Ok.into(),
        Err(error) => {
            eprintln!("rollcall: {error:#}");
            Exit::Failure.into()
        }
    }
}

fn parse() -> Cli {
    let arguments = blackbox::complete(std::env::args_os());
    // The help is laid out only if something is to be printed.
    let matches = Cli::command()
        .try_get_matches_from(&arguments)
        .unwrap_or_else(|_| help::grouped(Cli::command()).get_matches_from(&arguments));
    Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit())
}

impl Command {
    fn execute(self) -> anyhow::Result<Exit> {
        let out = &mut Escaping::new(io::stdout().lock(), self.output());
        let exit = match self {
            Self::Run(args) => run::run(args),
            Self::Blackbox(args) => blackbox::run(*args, out),
            Self::Validate(args) => validate::run(&args, out),
            Self::Init(args) => init::run(&args, out),
            Self::Import(args) => import::run(args, out),
            Self::Doctor(args) => asynchronously(doctor::run(args, out)),
            Self::Reload(args) => asynchronously(reload::run(args, out)),
            Self::Config(args) => config::run(&args, out),
            Self::Schema => schema::run(out),
            Self::Probe(args) => asynchronously(probe::run(args, out)),
            Self::Ls(args) => asynchronously(ls::run(args, out)),
            Self::Explain(args) => asynchronously(explain::run(args, out)),
            Self::Incidents(args) => asynchronously(incidents::run(args, out)),
            Self::Ack(args) => asynchronously(ack::run(args, out)),
            Self::Report(args) => asynchronously(report::run(args, out)),
            Self::Notify(args) => asynchronously(notify::run(args, out)),
            Self::StatusPage(args) => asynchronously(status_page::run(args, out)),
            Self::Watch(args) => asynchronously(watch::run(args, out)),
            Self::Gate(args) => return Ok(gate::run(&args, out)),
            Self::Replay(args) => asynchronously(replay::run(args, out)),
            Self::TagExpiry(args) => asynchronously(tag_expiry::run(args, out)),
            Self::Register(args) => asynchronously(register::run(args, out)),
            Self::Deregister(args) => asynchronously(register::deregister(args, out)),
            Self::Undo(args) => asynchronously(register::undo(args, out)),
            Self::Recheck(args) => asynchronously(recheck::run(args, out)),
            Self::Maint(args) => asynchronously(maint::run(args, out)),
            Self::Kv(args) => asynchronously(kv::run(args, out)),
            Self::Lock(args) => asynchronously(lock::run(args)),
            Self::Members(args) => asynchronously(members::run(args, out)),
            Self::Cluster(args) => asynchronously(cluster::run(args, out)),
            Self::Token(args) => token::run(&args, out),
            Self::Snapshot(args) => asynchronously(snapshot::run(args, out)),
            Self::Completions(args) => args.run(out),
            Self::Man(args) => args.run(out),
            Self::LockExec(args) => lock::exec::run(&args),
        }?;
        out.flush()?;
        Ok(exit)
    }

    /// Which control characters may reach standard output.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the default is the safe one")]
    fn output(&self) -> Keep {
        let is_terminal = io::stdout().is_terminal();
        match self {
            Self::Kv(args) if args.prints_data() && !is_terminal => Keep::Everything,
            Self::Config(args) if args.prints_data() && !is_terminal => Keep::Everything,
            Self::Snapshot(args) if args.prints_data() && !is_terminal => Keep::Everything,
            // These escape what others have written before they add colours.
            Self::Ls(_) | Self::Explain(_) | Self::Watch(_) => Keep::Colours,
            _ => Keep::Layout,
        }
    }
}

/// Prints a message to standard error, with its control characters escaped.
fn print_error(message: &str) {
    std::eprintln!("{}", printable::text(message));
}

/// Prints why the arguments cannot be used.
fn usage(error: &anyhow::Error) -> Exit {
    eprintln!("rollcall: {error:#}");
    Exit::Usage
}

/// Prints a value as indented JSON.
fn print_json(out: &mut impl Write, value: &impl serde::Serialize) -> anyhow::Result<Exit> {
    // Converted to an I/O error, so that a reader who closed the pipe is recognised.
    serde_json::to_writer_pretty(&mut *out, value).map_err(io::Error::from)?;
    writeln!(out)?;
    Ok(Exit::Ok)
}

fn asynchronously(command: impl Future<Output = anyhow::Result<Exit>>) -> anyhow::Result<Exit> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(command)
}

/// Whether to colour output to a stream: on a terminal, unless `NO_COLOR` is set
/// (<https://no-color.org>).
fn colour(stream: &impl IsTerminal) -> bool {
    stream.is_terminal() && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
}

/// Prints the problems of a configuration to standard error.
fn show(report: &Report) -> io::Result<()> {
    let out = io::stderr().lock();
    let paint = if colour(&out) { Paint::Colour } else { Paint::Plain };
    Escaping::new(out, Keep::Colours).write_all(report.render(paint).as_bytes())
}

/// A count with its noun, in the plural where needed.
fn many(n: usize, what: &str) -> String {
    format!("{n} {what}{}", if n == 1 { "" } else { "s" })
}

fn is_broken_pipe(error: &anyhow::Error) -> bool {
    let kind = |cause: &(dyn std::error::Error + 'static)| {
        let own = cause.downcast_ref::<io::Error>().map(io::Error::kind);
        // JSON that could not be written does not name the I/O error as its cause.
        own.or_else(|| cause.downcast_ref::<serde_json::Error>()?.io_error_kind())
    };
    error.chain().any(|cause| kind(cause) == Some(io::ErrorKind::BrokenPipe))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn a_command_keeps_its_description_when_its_arguments_are_built() {
        let descriptions = |command: &clap::Command| {
            [command.get_about(), command.get_long_about()].map(|it| it.map(ToString::to_string))
        };
        for listed in Cli::command().get_subcommands() {
            let mut built = listed.clone();
            built.build();
            assert_eq!(descriptions(&built), descriptions(listed), "{}", listed.get_name());
        }
    }
}
