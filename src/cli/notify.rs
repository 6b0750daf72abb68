//! `rollcall notify test`: tests the receivers of a configuration, or those of one service in a running daemon.

use std::{io::Write, time::Duration};

use anyhow::Context as _;

use rollcall_api::native::notify::{Outcome, PATH, Reply};
use rollcall_outbound::Outbound;
use rollcall_runtime::{metrics::Daemon, printable};

use super::{
    Exit,
    client::{Call, Client, escape},
    run, show,
};
use crate::daemon::{
    config::{Accepted, Inputs},
    receivers,
};

/// How long the daemon may take if a receiver hangs in every attempt at a page and at its end.
const MAX_WAIT: Duration = Duration::from_secs(150);

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// Send a test to receivers, and print their answers.
    ///
    /// With a service, the running daemon or hub sends a page to those who would get a real one, and ends it.
    /// Without, every webhook and Alertmanager gets a sample, and the dead man's switch gets a request. These
    /// are sent from this process if you give a configuration, and otherwise by the running daemon.
    ///
    /// All say that they are tests, but a pager may ring. The exit code is 1 if a receiver has not accepted
    /// its test or holds it back, or if nobody would be told of the service.
    Test(Args),
}

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The service whose routing is tested. The daemon uses the configuration in force, so no file is read.
    #[arg(value_name = "SERVICE")]
    service: Option<String>,
    #[command(flatten)]
    files: run::FileArgs,
    /// Only this one of `webhooks`, counted from 1.
    #[arg(long, value_name = "N", conflicts_with = "service")]
    webhook: Option<usize>,
    #[command(flatten)]
    client: Client,
}

pub(super) async fn run(
    Command::Test(Args { service, files, webhook, client }): Command,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    let inputs = Inputs::from(files);
    if let Some(service) = service {
        let mut outcome = ask(&client, &format!("{PATH}/{}", escape(&service))).await?;
        outcome.notes.extend(inputs.path.map(|path| {
            format!(
                "the daemon has used its configuration in force, and not read {}",
                path.display()
            )
        }));
        if outcome.replies.is_empty() {
            let service = printable::line(&service);
            writeln!(out, "nobody would be told: no chat, pager or Alertmanager covers {service}")?;
        }
        return print(&outcome, out);
    }
    let outcome = if inputs.path.is_some() {
        let Some(outcome) = Box::pin(send(&inputs, webhook)).await? else { return Ok(Exit::Usage) };
        outcome
    } else {
        let query = webhook.map(|number| format!("?webhook={number}")).unwrap_or_default();
        let help = "without --config FILE, the running daemon sends the samples";
        ask(&client, &format!("{PATH}{query}")).await.context(help)?
    };
    if outcome.replies.is_empty() {
        match webhook {
            Some(number) => eprintln!("rollcall: the configuration has no webhook {number}"),
            None => eprintln!(
                "rollcall: no receivers; the configuration needs `webhooks` or `alertmanagers`"
            ),
        }
        return Ok(Exit::Usage);
    }
    print(&outcome, out)
}

async fn ask(client: &Client, path: &str) -> anyhow::Result<Outcome> {
    client.call(&Call::put(path, "").patient(MAX_WAIT)).await?.json()
}

/// Sends the samples from this process. `None` if the configuration is invalid.
async fn send(inputs: &Inputs, only: Option<usize>) -> anyhow::Result<Option<Outcome>> {
    let Some(Accepted { config, warnings }) = run::load(inputs)? else { return Ok(None) };
    show(&warnings)?;
    let outbound = Outbound::new(&config.outbound, &Daemon::new()).map_err(anyhow::Error::msg)?;
    let samples = receivers::samples(&config, outbound).map_err(anyhow::Error::msg)?;
    Ok(Some(samples.send_to_all(only).await.into()))
}

fn print(Outcome { replies, notes }: &Outcome, out: &mut impl Write) -> anyhow::Result<Exit> {
    for Reply { receiver, address, text, .. } in replies {
        writeln!(out, "{}", printable::line(&format!("{receiver} at {address} {text}")))?;
    }
    for note in notes {
        writeln!(out, "note: {}", printable::line(note))?;
    }
    let is_delivered = !replies.is_empty() && replies.iter().all(|reply| reply.delivered);
    Ok(if is_delivered { Exit::Ok } else { Exit::Failure })
}
