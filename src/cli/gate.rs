//! `rollcall gate`: compares a canary with its baseline, and answers by the exit code.

use std::{fmt::Write as _, io::Write};

use http::StatusCode;

use rollcall_api::native::gate::{Comparison, PATH, Report, Test, Verdict};
use rollcall_model::duration::Period;

use super::{
    Exit,
    client::{Call, Client, path_with},
    columns::{or_dash, percent, table, time},
    text::millis,
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    client: Client,
    /// The service whose instances are compared.
    #[arg(long, value_name = "NAME")]
    service: String,
    /// The new instances: a tag or `KEY=VALUE` of their metadata, or several with commas. `*` matches
    /// any text.
    #[arg(long, value_name = "SELECTOR")]
    canary: String,
    /// The instances to compare them with.
    #[arg(long, value_name = "SELECTOR")]
    baseline: String,
    /// How long to watch the probes.
    #[arg(long = "for", value_name = "TIME", default_value = "5m")]
    time: Period,
    /// Answer at once, from the recorded probes of this time.
    #[arg(long, value_name = "TIME", conflicts_with = "time")]
    last: Option<Period>,
    /// Compare only the check with this id.
    #[arg(long, value_name = "ID")]
    check: Option<String>,
    /// By how many points the canary's error rate may be higher [default: 2%].
    #[arg(long, value_name = "SHARE")]
    error_tolerance: Option<String>,
    /// By how much its latency may be higher [default: 40%].
    #[arg(long, value_name = "SHARE")]
    latency_tolerance: Option<String>,
    /// More latency that is tolerated however fast the baseline is [default: 1ms].
    #[arg(long, value_name = "TIME")]
    latency_floor: Option<Period>,
    /// Print JSON.
    #[arg(long)]
    json: bool,
}

/// Never fails: the usual exit codes for an error or a closed output would be taken for verdicts.
pub(super) fn run(args: &Args, out: &mut impl Write) -> Exit {
    super::asynchronously(ask(args, out)).unwrap_or_else(|error| {
        eprintln!("rollcall: {error:#}");
        Exit::Unavailable
    })
}

async fn ask(args: &Args, out: &mut impl Write) -> anyhow::Result<Exit> {
    let watch = args.last.is_none().then_some(args.time);
    let text = |time: Option<Period>| time.map(|time| time.to_string());
    let path = path_with(
        PATH,
        [
            ("service", Some(args.service.clone())),
            ("canary", Some(args.canary.clone())),
            ("baseline", Some(args.baseline.clone())),
            ("for", text(watch)),
            ("last", text(args.last)),
            ("check", args.check.clone()),
            ("error_tolerance", args.error_tolerance.clone()),
            ("latency_tolerance", args.latency_tolerance.clone()),
            ("latency_floor", text(args.latency_floor)),
        ],
    );
    let wait = watch.map(|time| time.min(Period::from_secs(7 * 86_400)).get());
    let answer = args.client.call(&Call::get(&path).patient(wait.unwrap_or_default())).await?;
    if matches!(answer.status, StatusCode::BAD_REQUEST | StatusCode::NOT_FOUND) {
        eprintln!("rollcall: {}", answer.text());
        return Ok(Exit::Usage);
    }
    let report: Report = answer.json()?;
    let text =
        if args.json { serde_json::to_string_pretty(&report)? + "\n" } else { show(&report)? };
    if let Err(error) = out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        eprintln!("rollcall: cannot print the figures: {error}");
    }
    Ok(match report.verdict {
        Verdict::Go => Exit::Ok,
        Verdict::Rollback => Exit::Failure,
        Verdict::Inconclusive => Exit::Code(3),
    })
}

const fn words(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Go => "go",
        Verdict::Inconclusive => "too little evidence",
        Verdict::Rollback => "roll back",
    }
}

fn show(report: &Report) -> Result<String, std::fmt::Error> {
    let mut text = format!("{}: {}\n", words(report.verdict), report.reason);
    for one in &report.checks {
        let Comparison { check, canary, baseline, .. } = one;
        writeln!(text, "\n{}, check {check}, over {}", report.service, time(report.seconds))?;
        let row = |name: &str, [canary, baseline]: [String; 2], tested: [String; 4]| {
            let [change, interval, tolerated, verdict] = tested;
            [name.to_owned(), canary, baseline, change, interval, tolerated, verdict]
        };
        let groups = [canary, baseline];
        let rows = [
            row("instances", groups.map(|of| of.instances.to_string()), <[String; 4]>::default()),
            row("probes", groups.map(|of| of.probes.to_string()), <[String; 4]>::default()),
            row(
                "errors",
                groups.map(|of| or_dash(of.error_rate, percent)),
                cells(one.error_difference, |share| format!("{:+.1}%", share * 100.0)),
            ),
            row(
                "latency",
                groups.map(|of| or_dash(of.latency_seconds, millis)),
                cells(one.latency_ratio, |ratio| format!("{ratio:.2}x")),
            ),
        ];
        text += &table(["", "CANARY", "BASELINE", "CHANGE", "INTERVAL", "TOLERATED", ""], rows);
    }
    Ok(text)
}

fn cells(test: Option<Test>, show: fn(f64) -> String) -> [String; 4] {
    [
        or_dash(test, |test| show(test.estimate)),
        or_dash(test, |test| test.interval.map(show).join(" to ")),
        or_dash(test, |test| show(test.tolerated)),
        words(test.map_or(Verdict::Inconclusive, |test| test.verdict)).to_owned(),
    ]
}
