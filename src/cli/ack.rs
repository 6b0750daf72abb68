//! `rollcall ack`: says that somebody is dealing with an incident.

use std::io::Write;

use super::{
    Exit,
    client::{Call, Client, escape},
};
use crate::{
    api::native::{
        acknowledgement::{Acknowledgement, Draft},
        incidents::PATH,
    },
    runtime::printable,
};

/// Arguments of `rollcall ack`.
#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    client: Client,
    /// The incident, as `rollcall incidents` lists it.
    id: String,
    /// One line for the others, such as what you are doing about it.
    #[arg(long, value_name = "TEXT")]
    note: Option<String>,
    /// Who acknowledges it; your login by default. With access control, it is the name of your token
    /// or certificate instead.
    #[arg(long, value_name = "NAME")]
    by: Option<String>,
    /// Withdraw the acknowledgement.
    #[arg(long, conflicts_with_all = ["note", "by"])]
    undo: bool,
}

pub(super) async fn run(args: Args, out: &mut impl Write) -> anyhow::Result<Exit> {
    let Args { client, id, note, by, undo } = args;
    let path = format!("{PATH}/{}/acknowledgement", escape(&id));
    if undo {
        client.call(&Call::delete(&path)).await?.success()?;
        writeln!(out, "incident {id} is not acknowledged")?;
    } else {
        let draft = serde_json::to_vec(&Draft { by: by.or_else(login), note })?;
        let given: Acknowledgement = client.call(&Call::put(&path, draft)).await?.json()?;
        writeln!(out, "incident {id} is acknowledged by {}", printable::line(&given.by))?;
    }
    Ok(Exit::Ok)
}

fn login() -> Option<String> {
    let names = ["SUDO_USER", "USER", "LOGNAME"].into_iter();
    names.filter_map(|name| std::env::var(name).ok()).find(|login| !login.is_empty())
}
