//! `rollcall maint`: puts an instance or the node into maintenance, and ends it.

use std::io::Write;

use anyhow::Context as _;

use super::{
    Exit,
    client::{Client, escape, path_with},
    register::put,
};

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// Put an instance or the whole node into maintenance, so that clients stop using it.
    On {
        #[command(flatten)]
        target: Target,
        /// The reason, shown with its health status.
        #[arg(long, value_name = "TEXT")]
        reason: Option<String>,
    },
    /// End the maintenance.
    Off {
        #[command(flatten)]
        target: Target,
    },
}

#[derive(Debug, clap::Args)]
pub(super) struct Target {
    #[command(flatten)]
    client: Client,
    #[command(flatten)]
    what: What,
}

#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
struct What {
    /// The id of an instance (not the name of its service).
    #[arg(value_name = "ID")]
    id: Option<String>,
    /// The whole node instead of one instance.
    #[arg(long)]
    node: bool,
}

/// Starts or ends the maintenance and prints the new state.
pub(super) async fn run(command: Command, out: &mut impl Write) -> anyhow::Result<Exit> {
    let (target, state) = match &command {
        Command::On { target, .. } => (target, "in maintenance"),
        Command::Off { target } => (target, "in service"),
    };
    let name = target.what.id.as_deref().unwrap_or("the node");
    put(&target.client, &command.path())
        .await
        .with_context(|| format!("cannot change the maintenance mode of {name}"))?;
    writeln!(out, "{name} is {state}")?;
    Ok(Exit::Ok)
}

impl Command {
    fn path(&self) -> String {
        let (target, enable, reason) = match self {
            Self::On { target, reason } => (target, true, reason.clone()),
            Self::Off { target } => (target, false, None),
        };
        let path = match &target.what.id {
            Some(id) => format!("/v1/agent/service/maintenance/{}", escape(id)),
            None => "/v1/agent/maintenance".to_owned(),
        };
        path_with(&path, [("enable", Some(enable.to_string())), ("reason", reason)])
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    #[derive(Debug, clap::Parser)]
    struct Cli {
        #[command(subcommand)]
        command: Command,
    }

    #[track_caller]
    fn asks(arguments: &[&str], path: &str) {
        let cli = Cli::try_parse_from([&["maint"], arguments].concat()).unwrap();
        assert_eq!(cli.command.path(), path);
    }

    #[test]
    fn an_instance_or_the_node_is_named_in_the_path() {
        asks(
            &["on", "web/1 a", "--reason", "disk & fan"],
            "/v1/agent/service/maintenance/web%2F1%20a?enable=true&reason=disk+%26+fan",
        );
        asks(&["off", "web-1"], "/v1/agent/service/maintenance/web-1?enable=false");
        asks(&["on", "--node"], "/v1/agent/maintenance?enable=true");
    }

    #[test]
    fn one_of_both_must_be_said() {
        for wrong in [&["maint", "on"][..], &["maint", "off", "web-1", "--node"]] {
            Cli::try_parse_from(wrong).unwrap_err();
        }
    }
}
