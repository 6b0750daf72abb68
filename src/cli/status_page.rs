//! `rollcall status-page`: the messages that operators write for the public.

use std::io::Write;

use rollcall_api::native::status_messages::{Draft, Kind, Message, PATH};
use rollcall_model::{
    clock::{self, Timestamp},
    duration::Period,
};

use super::{
    Exit,
    client::{Call, Client},
    columns::table,
    print_json,
};

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// Publish a notice, an incident or planned maintenance.
    Post {
        #[command(flatten)]
        client: Client,
        /// One line that says what it is about.
        title: String,
        #[command(flatten)]
        content: Content,
    },
    /// Add a text to a message, or correct it.
    Update {
        #[command(flatten)]
        client: Client,
        /// The number of the message.
        id: u64,
        /// Another title.
        #[arg(long, value_name = "TEXT")]
        title: Option<String>,
        #[command(flatten)]
        content: Content,
    },
    /// End a message now, so that it moves to the past incidents. This cancels planned maintenance.
    Resolve {
        #[command(flatten)]
        client: Client,
        /// The number of the message.
        id: u64,
        /// A last text.
        #[arg(long)]
        text: Option<String>,
    },
    /// Remove a message from the page and the feed.
    Rm {
        #[command(flatten)]
        client: Client,
        /// The number of the message.
        id: u64,
    },
    /// List the messages, the latest first.
    Ls {
        #[command(flatten)]
        client: Client,
        /// Print JSON.
        #[arg(long)]
        json: bool,
    },
}

#[derive(Debug, clap::Args)]
pub(super) struct Content {
    /// What the public reads below the title, as plain text.
    #[arg(long)]
    text: Option<String>,
    /// The kind of message; a new one is `info` by default.
    #[arg(long, value_enum)]
    kind: Option<Kind>,
    /// A service of the page that is affected; can be repeated.
    #[arg(long, value_name = "NAME")]
    service: Vec<String>,
    /// When it begins or began, such as 2026-11-20T22:00+01:00; a new one begins now by default.
    #[arg(long, value_name = "TIME", value_parser = time)]
    start: Option<Timestamp>,
    /// When it ends by itself.
    #[arg(long, value_name = "TIME", value_parser = time, conflicts_with = "duration")]
    end: Option<Timestamp>,
    /// End it so long after `--start`, or after now, such as `2h`.
    #[arg(long = "for", value_name = "DURATION")]
    duration: Option<Period>,
}

fn time(text: &str) -> Result<Timestamp, &'static str> {
    let at = text.parse::<jiff::Timestamp>();
    at.map(|at| Timestamp::from_millis(at.as_millisecond()))
        .map_err(|_| "expected a time with its offset, such as 2026-11-20T22:00+01:00")
}

impl Content {
    fn into_draft(self, title: Option<String>) -> Draft {
        let Self { text, kind, service, start, end, duration } = self;
        let end = duration.map(|time| start.unwrap_or_else(clock::now).after(time.get())).or(end);
        let [start, end] = [start, end].map(|at| at.map(|at| at.to_string()));
        let services = Some(service).filter(|all| !all.is_empty());
        Draft { kind, title, text, services, start, end, resolved: false }
    }
}

pub(super) async fn run(command: Command, out: &mut impl Write) -> anyhow::Result<Exit> {
    let of = |id: u64| format!("{PATH}/{id}");
    let (client, path, draft) = match command {
        Command::Post { client, title, content } => {
            (client, PATH.to_owned(), content.into_draft(Some(title)))
        }
        Command::Update { client, id, title, content } => {
            (client, of(id), content.into_draft(title))
        }
        Command::Resolve { client, id, text } => {
            (client, of(id), Draft { text, resolved: true, ..Draft::default() })
        }
        Command::Rm { client, id } => {
            client.call(&Call::delete(&of(id))).await?.success()?;
            writeln!(out, "message {id} is removed")?;
            return Ok(Exit::Ok);
        }
        Command::Ls { client, json } => return list(&client, json, out).await,
    };
    let call = Call::put(&path, serde_json::to_vec(&draft)?);
    let Message { id, status, .. } = client.call(&call).await?.json()?;
    writeln!(out, "message {id} is {status}")?;
    Ok(Exit::Ok)
}

async fn list(client: &Client, json: bool, out: &mut impl Write) -> anyhow::Result<Exit> {
    let messages: Vec<Message> = client.call(&Call::get(PATH)).await?.json()?;
    if json {
        return print_json(out, &messages);
    }
    if messages.is_empty() {
        writeln!(out, "the status page has no messages")?;
        return Ok(Exit::Ok);
    }
    let short = |at: &str| format!("{}Z", at.get(..16).unwrap_or(at));
    let rows = messages.into_iter().map(|it| {
        let end = it.end.as_deref().map_or_else(|| "-".to_owned(), short);
        [it.id.to_string(), it.kind.as_str().to_owned(), it.status, short(&it.start), end, it.title]
    });
    write!(out, "{}", table(["ID", "KIND", "STATUS", "START", "END", "TITLE"], rows))?;
    Ok(Exit::Ok)
}
