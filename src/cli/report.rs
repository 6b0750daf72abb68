//! `rollcall report`: the availability and the outages of each service in a month.

use std::{io::Write, time::Duration};

use clap::ValueEnum;

use rollcall_api::native::report::{Outage, PATH, Report, Service, to_the_minute};
use rollcall_model::duration::Period;
use rollcall_runtime::printable;

use super::{
    Exit,
    client::{Call, Client},
    columns::{or_dash, table},
    print_json,
};

const SERVICES: [&str; 6] =
    ["Service", "Availability", "Objective", "Downtime", "Not observed", "Outages"];
const OUTAGES: [&str; 6] = ["Service", "Began", "Ended", "Downtime", "Incident", "Cause"];

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    client: Client,
    /// The month, such as 2027-03; the present one by default.
    #[arg(long, value_name = "YYYY-MM")]
    month: Option<String>,
    /// The time zone in which the month begins and ends, such as Europe/Berlin; UTC by default.
    #[arg(long, value_name = "NAME")]
    time_zone: Option<String>,
    /// Report only the services with this label, such as team=shop. May be repeated.
    #[arg(long, value_name = "NAME=VALUE")]
    label: Vec<String>,
    /// How to print the report.
    #[arg(long, value_enum, default_value_t)]
    format: Format,
    /// The same as `--format json`.
    #[arg(long, conflicts_with = "format")]
    json: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
enum Format {
    #[default]
    Table,
    Markdown,
    Json,
}

pub(super) async fn run(args: Args, out: &mut impl Write) -> anyhow::Result<Exit> {
    let Args { client, month, time_zone, label, format, json } = args;
    let mut query = url::form_urlencoded::Serializer::new(String::new());
    query.extend_pairs(month.iter().map(|month| ("month", month)));
    query.extend_pairs(time_zone.iter().map(|zone| ("time_zone", zone)));
    query.extend_pairs(label.iter().map(|label| ("label", label)));
    let path = format!("{PATH}?{}", query.finish());
    let report: Report = client.call(&Call::get(&path)).await?.json()?;
    if json || format == Format::Json {
        return print_json(out, &report);
    }
    print(&report, format, out)?;
    Ok(Exit::Ok)
}

fn print(report: &Report, format: Format, out: &mut impl Write) -> anyhow::Result<()> {
    let is_markdown = format == Format::Markdown;
    let heading = if is_markdown { "# " } else { "" };
    let title = format!("Availability in {} ({})", report.month, report.time_zone);
    writeln!(out, "{heading}{}", printable::line(&title))?;
    for sentence in report.coverage().iter().chain(&report.warnings) {
        writeln!(out, "\n{}", printable::line(sentence))?;
    }
    if report.services.is_empty() {
        return Ok(writeln!(out, "\nNo service was observed in this month.")?);
    }
    let columns = |header: [&str; 6], rows: Vec<[String; 6]>| {
        if is_markdown {
            return markdown_table(header, &rows);
        }
        table(header.map(str::to_uppercase).each_ref().map(String::as_str), rows)
    };
    write!(out, "\n{}", columns(SERVICES, report.services.iter().map(service_row).collect()))?;
    let each = report.services.iter();
    let mut outages: Vec<_> = each
        .flat_map(|service| service.outages.iter().map(move |outage| (service, outage)))
        .collect();
    outages.sort_by_key(|(_, outage)| &outage.began);
    if !outages.is_empty() {
        let rows = outages.into_iter().map(|(service, outage)| outage_row(service, outage));
        let heading = if is_markdown { "\n## Outages\n" } else { "" };
        write!(out, "{heading}\n{}", columns(OUTAGES, rows.collect()))?;
    }
    Ok(())
}

fn service_row(service: &Service) -> [String; 6] {
    let missed = if service.misses_objective() { " (missed)" } else { "" };
    [
        service.name.to_string(),
        service.percent(),
        or_dash(service.objective_percent(), |objective| objective + missed),
        span(service.downtime_seconds),
        span(service.unobserved_seconds),
        service.outages.len().to_string(),
    ]
}

fn outage_row(service: &Service, outage: &Outage) -> [String; 6] {
    [
        service.name.to_string(),
        to_the_minute(&outage.began),
        or_dash(outage.ended.as_deref(), to_the_minute),
        span(outage.downtime_seconds),
        or_dash(outage.incident.as_ref(), ToString::to_string),
        outage.explanation(),
    ]
}

/// A time such as `4m12s`. From an hour on, it has no seconds.
fn span(seconds: u64) -> String {
    let shown = if seconds < 3600 { seconds } else { seconds - seconds % 60 };
    Period::from(Duration::from_secs(shown)).to_string()
}

fn markdown_table<const N: usize>(header: [&str; N], rows: &[[String; N]]) -> String {
    let line = |cells: [String; N]| format!("| {} |\n", cells.join(" | "));
    let head = [header.map(str::to_owned), header.map(|_| "---".to_owned())];
    let body = rows.iter().map(|row| row.each_ref().map(|cell| without_markup(cell)));
    head.into_iter().chain(body).map(line).collect()
}

/// A text that Markdown shows as it is. A cause has what a target has written.
fn without_markup(text: &str) -> String {
    let mut plain = String::new();
    for character in printable::line(text).chars() {
        if "\\`*_[]<>|&~".contains(character) {
            plain.push('\\');
        }
        plain.push(character);
    }
    plain
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::cli::testing::run;

    fn march() -> String {
        let outage = json!({
            "began": "2027-03-02T13:00:05+01:00", "ended": "2027-03-02T14:10:00+01:00", "downtime_seconds": 4195,
            "incident": "5be1c07a94", "cause": "503: a|b <i>", "follows": "db",
        });
        let shop = json!({
            "name": "shop", "labels": {}, "availability": 0.998_43, "objective": 0.999, "observed_seconds": 2_674_500,
            "downtime_seconds": 4195, "unobserved_seconds": 300, "outages": [outage],
        });
        json!({
            "month": "2027-03", "time_zone": "Europe/Berlin", "from": "", "to": "",
            "counted_since": "2027-03-01T00:05:00+01:00", "warnings": [], "services": [shop],
        })
        .to_string()
    }

    #[tokio::test]
    async fn a_report_is_a_table_or_markdown_without_the_markup_of_a_target() {
        let (_, out, _) = run(&["report", "--month", "2027-03"], &[(200, &march())]).await;
        let expected = "\
Availability in 2027-03 (Europe/Berlin)

This daemon has counted since 2027-03-01 00:05. The time before is not observed.

SERVICE  AVAILABILITY  OBJECTIVE       DOWNTIME  NOT OBSERVED  OUTAGES
shop     99.843%       99.9% (missed)  1h9m      5m            1

SERVICE  BEGAN             ENDED             DOWNTIME  INCIDENT    CAUSE
shop     2027-03-02 13:00  2027-03-02 14:10  1h9m      5be1c07a94  it failed with db: 503: a|b <i>
";
        assert_eq!(out, expected);
        let (_, out, _) = run(&["report", "--format", "markdown"], &[(200, &march())]).await;
        assert!(out.starts_with("# Availability in 2027-03"), "{out}");
        assert!(out.contains("| shop | 99.843% | 99.9% (missed) | 1h9m | 5m | 1 |\n"), "{out}");
        assert!(out.ends_with("| it failed with db: 503: a\\|b \\<i\\> |\n"), "{out}");
    }
}
