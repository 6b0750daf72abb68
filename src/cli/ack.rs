//! `rollcall ack`: says that somebody is dealing with an incident, or with one of its services.

use std::io::Write;

use rollcall_api::native::{
    acknowledgement::{Draft, Receipt},
    incidents::PATH,
};
use rollcall_judge::incident::list;
use rollcall_runtime::printable;

use super::{
    Exit,
    client::{Call, Client, escape},
    incidents::acknowledged,
};

/// Most services that the answer names.
const MAX_NAMED: usize = 10;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    client: Client,
    /// The id in a message, for the services of its receiver; the name of a failing service; or a whole
    /// incident, as `rollcall incidents` lists it.
    #[arg(value_name = "ID|SERVICE")]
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
        writeln!(out, "{} is not acknowledged", subject(&id))?;
    } else {
        let draft = serde_json::to_vec(&Draft { by: by.or_else(login), note })?;
        let Receipt { given, earlier } = client.call(&Call::put(&path, draft)).await?.json()?;
        let what = match &given.services[..] {
            [] => format!("incident {id} is"),
            [only] => format!("{only} is"),
            several => format!("{} are", list(several, MAX_NAMED)),
        };
        writeln!(out, "{}", printable::line(&format!("{what} acknowledged by {}", given.by)))?;
        for other in &earlier {
            writeln!(out, "already {}", acknowledged(other))?;
        }
    }
    Ok(Exit::Ok)
}

/// Such as `incident 5be1c07a94`, or the name of a service.
fn subject(id: &str) -> String {
    let is_incident =
        id.chars().all(|it| it.is_ascii_hexdigit() || it == '_') && id.contains(char::is_numeric);
    if is_incident { format!("incident {id}") } else { id.to_owned() }
}

pub(super) fn login() -> Option<String> {
    let names = ["SUDO_USER", "USER", "LOGNAME"].into_iter();
    names.filter_map(|name| std::env::var(name).ok()).find(|login| !login.is_empty())
}
