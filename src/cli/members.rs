//! `rollcall members`: lists the daemons of the cluster.

use std::{collections::BTreeMap, io::Write};

use serde::Deserialize;

use rollcall_model::verbatim::Verbatim;
use rollcall_runtime::printable;

use super::{Exit, client::Client, columns::aligned};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    client: Client,
    /// Print the daemon's response as JSON.
    #[arg(long)]
    json: bool,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Member {
    name: String,
    addr: String,
    status: u8,
    tags: BTreeMap<String, String>,
}

pub(super) async fn run(args: Args, out: &mut impl Write) -> anyhow::Result<Exit> {
    const PATH: &str = "/v1/agent/members";
    if args.json {
        writeln!(out, "{:#}", args.client.json::<Verbatim>(PATH).await?.0)?;
        return Ok(Exit::Ok);
    }
    let mut rows = Vec::new();
    for member in args.client.json::<Vec<Member>>(PATH).await? {
        let statuses = ["unknown", "alive", "leaving", "left", "failed"];
        let status = statuses.get(usize::from(member.status)).unwrap_or(&statuses[0]);
        let tag = |name: &str| {
            member.tags.get(name).filter(|it| !it.is_empty()).map_or("-", String::as_str)
        };
        let cells = [&*member.name, &*member.addr, *status, tag("zone"), tag("rollcall")];
        rows.push(cells.map(|cell| printable::line(cell).to_string()));
    }
    for line in aligned(["NODE", "ADDRESS", "STATUS", "ZONE", "VERSION"], rows, 0..0).lines() {
        writeln!(out, "{}", line.trim_start())?;
    }
    Ok(Exit::Ok)
}

#[cfg(test)]
mod tests {
    use crate::cli::{Exit, testing::run};

    #[tokio::test]
    async fn each_member_has_a_line() {
        let members = r#"[
            {"Name":"a","Addr":"10.0.0.1","Status":1,"Tags":{"zone":"eu-1","rollcall":"0.2.0"}},
            {"Name":"b\nc","Addr":"10.0.0.2","Status":4,"Tags":{"zone":""}}]"#;
        let (exit, out, asked) = run(&["members"], &[(200, members)]).await;
        assert_eq!(exit, Ok(Exit::Ok));
        assert_eq!(asked, ["GET /v1/agent/members"]);
        let lines: Vec<Vec<_>> =
            out.lines().map(|line| line.split_whitespace().collect()).collect();
        assert_eq!(lines.len(), 3, "{out}");
        assert_eq!(lines[1], ["a", "10.0.0.1", "alive", "eu-1", "0.2.0"]);
        assert!(lines[2].ends_with(&["10.0.0.2", "failed", "-", "-"]), "{out}");
    }
}
