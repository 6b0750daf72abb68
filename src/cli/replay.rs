//! `rollcall replay`: what other thresholds would have made of a service's recorded results.

use std::{io::Write, num::NonZeroU32};

use rollcall_api::native::replay::{PATH, Report, Run};

use super::{
    Exit,
    client::{Call, Client, path_with},
    columns::{or_dash, table, time},
    many, print_json,
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    client: Client,
    /// A service that is listed in `recording.services`.
    #[arg(long, value_name = "NAME")]
    service: String,
    /// Replay only the instance with this id.
    #[arg(long, value_name = "ID")]
    instance: Option<String>,
    /// Replay only the checks with this id.
    #[arg(long, value_name = "ID")]
    check: Option<String>,
    /// Failures in a row before a check is critical [default: the real number].
    #[arg(long, value_name = "N")]
    failures_before_critical: Option<NonZeroU32>,
    /// Failures in a row before it is warning [default: the real number].
    #[arg(long, value_name = "N")]
    failures_before_warning: Option<NonZeroU32>,
    /// Successes in a row before it is passing [default: the real number].
    #[arg(long, value_name = "N")]
    success_before_passing: Option<NonZeroU32>,
    /// Print JSON.
    #[arg(long)]
    json: bool,
}

pub(super) async fn run(args: Args, out: &mut impl Write) -> anyhow::Result<Exit> {
    let text = |number: Option<NonZeroU32>| number.map(|number| number.to_string());
    let path = path_with(
        PATH,
        [
            ("service", Some(args.service)),
            ("instance", args.instance),
            ("check", args.check),
            ("failures_before_critical", text(args.failures_before_critical)),
            ("failures_before_warning", text(args.failures_before_warning)),
            ("success_before_passing", text(args.success_before_passing)),
        ],
    );
    let report: Report = args.client.call(&Call::get(&path)).await?.json()?;
    if args.json {
        return print_json(out, &report);
    }
    let Report { service, results, since, real, replayed } = report;
    let Some(since) = since else {
        writeln!(out, "{service}: no such results have been recorded")?;
        return Ok(Exit::Ok);
    };
    writeln!(out, "{service}: {} since {since}\n", many(results, "result"))?;
    let header = ["", "TRANSITIONS", "OUTAGES", "CRITICAL FOR", "MEDIAN DETECTION", "SLOWEST"];
    write!(out, "{}", table(header, [summary("real", &real), summary("replayed", &replayed)]))?;
    if replayed.transitions.len() < replayed.transition_count {
        writeln!(out, "\nOnly the latest {} transitions are listed.", replayed.transitions.len())?;
    }
    if !replayed.transitions.is_empty() {
        let rows = replayed.transitions.into_iter().map(|one| {
            let check = format!("{}:{}", one.instance, one.check);
            [one.at, check, one.from, one.to, one.reason, or_dash(one.detection_seconds, time)]
        });
        write!(out, "\n{}", table(["AT", "CHECK", "FROM", "TO", "REASON", "DETECTION"], rows))?;
    }
    Ok(Exit::Ok)
}

fn summary(name: &str, run: &Run) -> [String; 6] {
    [
        name.to_owned(),
        run.transition_count.to_string(),
        run.outages.to_string(),
        time(run.critical_seconds),
        or_dash(run.median_detection_seconds, time),
        or_dash(run.max_detection_seconds, time),
    ]
}
