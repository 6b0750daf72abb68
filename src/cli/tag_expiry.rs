//! `rollcall tag-expiry`: the tags and metadata that expire, and when.

use std::io::Write;

use rollcall_api::native::tag_expiry::{PATH, Report};

use super::{
    Exit,
    client::{Call, Client, path_with},
    columns::{percent, table, time},
    print_json,
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    client: Client,
    /// Show only the instances of this service.
    #[arg(long, value_name = "NAME")]
    service: Option<String>,
    /// Print JSON.
    #[arg(long)]
    json: bool,
}

pub(super) async fn run(args: Args, out: &mut impl Write) -> anyhow::Result<Exit> {
    let path = path_with(PATH, [("service", args.service)]);
    let report: Report = args.client.call(&Call::get(&path)).await?.json()?;
    if args.json {
        print_json(out, &report)?;
    } else if !report.enabled {
        writeln!(out, "nothing expires: `tag_expiry` has no `operational` or `temporary` tier")?;
    } else if report.items.is_empty() {
        writeln!(out, "no instance that was registered through the API has anything that expires")?;
    } else {
        let now = if report.dry_run { "now (dry run)" } else { "now" };
        let rows = report.items.into_iter().map(|item| {
            let goes = format!("in {}", time(item.remaining_seconds.ceil()));
            let goes = if item.expired { now.to_owned() } else { goes };
            let (rate, ttl) = (percent(item.failure_rate), time(item.ttl_seconds));
            [item.instance, item.kind, item.name, item.tier, rate, ttl, goes]
        });
        let header = ["INSTANCE", "KIND", "NAME", "TIER", "FAILURES", "TTL", "GOES"];
        write!(out, "{}", table(header, rows))?;
    }
    Ok(Exit::Ok)
}
