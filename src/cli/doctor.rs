//! `rollcall doctor`: checks what a start needs on this host, and says what to change.

use std::io::Write;

use rollcall_runtime::printable;

use super::{Exit, init, many, run, show};
use crate::daemon::config::Accepted;

mod cluster;
mod host;
mod network;
mod running;

#[derive(Debug, clap::Args)]
#[group(skip)]
pub(super) struct Args {
    #[command(flatten)]
    run: run::Args,
    /// Send nothing: do not resolve names, probe targets or contact back ends.
    #[arg(long)]
    offline: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Level {
    Ok,
    /// The daemon starts, but something will not work as configured.
    Warning,
    /// The daemon does not start, or does not become ready.
    Error,
}

/// The result of one check.
#[derive(Debug)]
struct Finding {
    level: Level,
    subject: &'static str,
    text: String,
    /// What to change.
    help: Option<String>,
}

impl Finding {
    fn ok(subject: &'static str, text: String) -> Self {
        Self { level: Level::Ok, subject, text, help: None }
    }

    fn warning(subject: &'static str, text: String, help: impl Into<String>) -> Self {
        Self { level: Level::Warning, subject, text, help: Some(help.into()) }
    }

    fn error(subject: &'static str, text: String, help: impl Into<String>) -> Self {
        Self { level: Level::Error, subject, text, help: Some(help.into()) }
    }

    fn print(&self, out: &mut impl Write) -> std::io::Result<()> {
        let level = match self.level {
            Level::Ok => "ok",
            Level::Warning => "warning",
            Level::Error => "error",
        };
        writeln!(out, "{level:<9}{:<16}{}", self.subject, printable::line(&self.text))?;
        self.help.iter().try_for_each(|help| writeln!(out, "{:25}help: {help}", ""))
    }
}

/// Prints a line for each finding. Fails if one of them would stop the daemon.
pub(super) async fn run(args: Args, out: &mut impl Write) -> anyhow::Result<Exit> {
    let inputs = args.run.into_inputs();
    let Some(Accepted { config, warnings }) = run::load(&inputs)? else {
        return Ok(Exit::Usage);
    };
    show(&warnings)?;
    let instances = many(config.registrations.len(), "instance");
    let mut findings = vec![match warnings.problems().len() {
        0 => Finding::ok("configuration", format!("valid, with {instances}")),
        n => {
            let text = format!("valid, with {instances} and {}", many(n, "warning"));
            Finding::warning("configuration", text, "see above")
        }
    }];
    findings.extend(init::ignored_file(&inputs).map(|file| {
        let text = format!("{file} in the working directory is not read");
        Finding::warning("configuration", text, format!("to use it, add `--config {file}`"))
    }));
    findings.extend(cluster::shared_services(&config));
    findings.extend(host::examine(&config));
    findings.iter().try_for_each(|finding| finding.print(out))?;
    if !args.offline {
        out.flush()?;
        let (general, etcd) =
            tokio::join!(Box::pin(network::examine(&config)), Box::pin(cluster::members(&config)));
        let blind_spots = Box::pin(running::blind_spots(&config)).await;
        for finding in general.into_iter().chain(etcd).chain(blind_spots) {
            finding.print(out)?;
            findings.push(finding);
        }
    }
    let count = |level| findings.iter().filter(|finding| finding.level == level).count();
    let (errors, warnings) = (count(Level::Error), count(Level::Warning));
    let verdict = if errors == 0 { "the daemon can start" } else { "the daemon cannot start" };
    writeln!(out, "\n{}, {}: {verdict}", many(errors, "error"), many(warnings, "warning"))?;
    Ok(if errors == 0 { Exit::Ok } else { Exit::Failure })
}
