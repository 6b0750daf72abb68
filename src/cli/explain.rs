//! `rollcall explain`: why a check has its status, to be understood in ten seconds.
//!
//! It shows the verdict in one sentence, then what is published, what holds it back and what comes
//! next, and finally the evidence, newest last.

use std::io::Write;

use anyhow::bail;
use http::StatusCode;

use rollcall_api::native::{self, Explained, Explanation, Workload};
use rollcall_model::{
    clock::{self, Timestamp},
    duration::Period,
};
use rollcall_runtime::printable;

use super::{
    Exit,
    client::{Call, Client, escape},
    print_json,
    text::{self, age, millis, paint},
};

mod table;
#[cfg(test)]
mod tests;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    client: Client,
    /// A check as `instance:check` or by its id in Consul's API, or an instance or a service for its
    /// checks.
    #[arg(value_name = "ID")]
    id: String,
    /// Print JSON.
    #[arg(long)]
    json: bool,
}

/// Fetches and prints the explanations.
pub(super) async fn run(args: Args, out: &mut impl Write) -> anyhow::Result<Exit> {
    let explained = ask(&args.client, &args.id).await?;
    if args.json {
        return print_json(out, &explained);
    }
    let colour = super::colour(&std::io::stdout());
    if explained.is_empty() {
        writeln!(out, "{} has no checks, so it counts as passing", args.id)?;
    }
    if let Some(page) = explained.first().and_then(|it| it.page.as_ref()) {
        for text in page.blind_spots.iter().chain([&page.text]) {
            writeln!(out, "{}", printable::line(text))?;
        }
        if let Some(told) = &page.told {
            writeln!(out, "{}", printable::line(&told.text))?;
        }
        writeln!(out)?;
    }
    for (at, Explained { check, workload, .. }) in explained.iter().enumerate() {
        let gap = if at == 0 { "" } else { "\n" };
        let (check, now) = (printable::strings(check)?, clock::now());
        let text = match workload {
            Some(workload) => show_workload(&check, &printable::strings(workload)?, now, colour),
            None => show(&check, now, colour),
        };
        write!(out, "{gap}{text}")?;
    }
    let is_service = explained.iter().any(|it| it.check.instance != args.id);
    if is_service && explained.len() == native::MAX_EXPLAINED {
        writeln!(
            out,
            "\nonly the worst {} checks are shown; `rollcall ls` lists all",
            explained.len()
        )?;
    }
    Ok(Exit::Ok)
}

/// Fetches the explanation of the check with this id, or of all checks of an instance.
pub(super) async fn ask(client: &Client, id: &str) -> anyhow::Result<Vec<Explained>> {
    let path = format!("{}{}", native::EXPLAIN, escape(id));
    let answer = client.call(&Call::get(&path)).await?;
    if answer.status == StatusCode::NOT_FOUND {
        bail!("{}", String::from_utf8_lossy(&answer.body).trim());
    }
    answer.json()
}

fn show(explained: &Explanation, now: Timestamp, colour: bool) -> String {
    let holding =
        explained.holding.iter().filter(|h| !["owner", "quorum", "vote"].contains(&&*h.source));
    let is_here = holds_of(explained, "owner").next().is_none();
    let stats = [
        ("probe", vec![asked(explained)]),
        ("published", vec![published(explained, now)]),
        ("votes", holds_of(explained, "vote").map(str::to_owned).collect()),
        ("held by", holding.map(|h| format!("{}: {}", h.source, h.text)).collect()),
        ("next", is_here.then(|| next(explained)).into_iter().collect()),
        ("certificate", certificate(explained, now)),
        ("totals", is_here.then(|| counted(explained)).into_iter().collect()),
    ];
    with_facts(&verdict(explained, now, colour), &stats)
        + &table::attempts(explained, now)
        + &table::transitions(explained, now)
}

/// What a hub has found. It makes no probes, so there is nothing to say of these.
fn show_workload(
    explained: &Explanation,
    workload: &Workload,
    now: Timestamp,
    colour: bool,
) -> String {
    let colon = if workload.cause.is_empty() { "" } else { ": " };
    let verdict = format!(
        "{} is {}{colon}{}",
        explained.instance,
        status(explained, now, colour),
        workload.cause
    );
    let facts = [
        ("kind", vec![workload.kind.clone()]),
        ("pods", workload.count().into_iter().collect()),
        ("not serving", workload.failing_pods()),
        ("held by", holds_of(explained, "maintenance").map(str::to_owned).collect()),
        ("see", workload.command.iter().cloned().collect()),
    ];
    with_facts(&verdict, &facts) + &table::earlier_verdicts(explained, now)
}

/// A sentence, and below it lines under their headings.
fn with_facts(sentence: &str, facts: &[(&str, Vec<String>)]) -> String {
    let mut text = format!("{sentence}\n\n");
    for (name, lines) in facts {
        for (at, line) in lines.iter().filter(|line| !line.is_empty()).enumerate() {
            let name = if at == 0 { *name } else { "" };
            text.extend([format!("  {name:<12} {line}\n")]);
        }
    }
    text
}

/// The verdict in one sentence.
fn verdict(explained: &Explanation, now: Timestamp, colour: bool) -> String {
    format!("{} is {}: {}", explained.id, status(explained, now, colour), because(explained))
}

/// Formats as `CRITICAL since 14:02:11Z (3m20s)`.
fn status(explained: &Explanation, now: Timestamp, colour: bool) -> String {
    let observed = &explained.observed;
    let word = observed.status.to_uppercase();
    let paint = if colour { (paint(&observed.status), "\u{1b}[0m") } else { ("", "") };
    let word = format!("{}{word}{}", paint.0, paint.1);
    let since = observed.since.as_deref().map(|at| format!(" since {}", moment(at, now)));
    let stale = if observed.stale { " (stale)" } else { "" };
    let since = since.unwrap_or_default();
    format!("{word}{stale}{since}")
}

/// What one source of holds says.
fn holds_of<'a>(explained: &'a Explanation, source: &'a str) -> impl Iterator<Item = &'a str> {
    explained.holding.iter().filter(move |h| h.source == source).map(|h| h.text.as_str())
}

fn because(explained: &Explanation) -> String {
    let shared: Vec<_> =
        holds_of(explained, "quorum").chain(holds_of(explained, "owner")).collect();
    if !shared.is_empty() {
        return shared.join("; ");
    }
    let observed = &explained.observed;
    match &*observed.status {
        "maintenance" => {
            let is_planned =
                holds_of(explained, "maintenance").any(|it| !it.starts_with("an operator"));
            let how = if is_planned { "as planned" } else { "by an operator" };
            format!("put into maintenance {how}; its probes say {}", observed.verdict)
        }
        "critical" => match observed.consecutive_successes {
            0 => row_of_failures(explained),
            _ => recovering(explained),
        },
        "warning" => match (observed.consecutive_failures, &observed.reason) {
            (0, Some(_)) => format!("its probes return warnings{}", last(explained)),
            (0, None) => recovering(explained),
            (_, _) => row_of_failures(explained),
        },
        "passing" => match observed.consecutive_failures {
            0 => format!(
                "{}{}",
                in_a_row(observed.consecutive_successes, "success"),
                took(explained)
            ),
            _ => row_of_failures(explained),
        },
        _ => match (observed.consecutive_failures, observed.consecutive_successes) {
            (0, 0) => format!("no result yet{}", last(explained)),
            (0, _) => recovering(explained),
            (_, _) => row_of_failures(explained),
        },
    }
}

/// Formats as `5 failures in a row (threshold 3), last: …` or `2 of 3 failures in a row, last: …`.
fn row_of_failures(explained: &Explanation) -> String {
    let (held, thresholds) = (explained.observed.consecutive_failures, &explained.thresholds);
    let critical = thresholds.failures_before_critical;
    let needed = match &*explained.observed.status {
        "warning" if held < critical => thresholds.failures_before_warning,
        "critical" | "warning" => critical,
        _ => thresholds.failures_before_warning.max(held + 1).min(critical),
    };
    let is_critical = explained.observed.status == "critical";
    let row = match held < needed {
        true if is_critical => in_a_row(held, "failure"),
        true => format!("{held} of {needed} failures in a row"),
        false => format!("{} (threshold {needed})", in_a_row(held, "failure")),
    };
    row + &last(explained)
}

/// Formats as `1 of 2 successes in a row`.
fn recovering(explained: &Explanation) -> String {
    let held = explained.observed.consecutive_successes;
    let needed = explained.thresholds.success_before_passing;
    format!("{held} of {needed} successes in a row{}", last(explained))
}

fn in_a_row(n: u32, what: &str) -> String {
    let ending = match (n, what) {
        (1, _) => "",
        (_, "success") => "es",
        (_, _) => "s",
    };
    format!("{n} {what}{ending} in a row")
}

/// The reason why the last probe failed.
fn last(explained: &Explanation) -> String {
    let observed = &explained.observed;
    let Some(reason) = &observed.reason else { return String::new() };
    let detail = observed.detail.as_deref().map(|detail| message(detail, &explained.target));
    let attempt = explained.attempts.last().filter(|last| last.reason.as_ref() == Some(reason));
    let peer = attempt.and_then(|last| last.probe.peer.as_deref());
    let by = peer.map(|peer| format!(" ({peer})")).unwrap_or_default();
    format!(", last: {}{by}", detail.unwrap_or_else(|| reason.clone()))
}

/// A detail on one line, without the target, which is shown elsewhere.
fn message(detail: &str, target: &str) -> String {
    let what = detail.split_once(&format!("{target}: ")).map_or(detail, |(_, what)| what);
    what.replace('\n', " ")
}

fn took(explained: &Explanation) -> String {
    let last = explained.attempts.last().map(|attempt| attempt.probe.duration_seconds);
    last.map_or_else(String::new, |seconds| format!(", the last took {}", millis(seconds)))
}

/// Formats as `14:02:11Z (3m20s)`, with the date unless it is today.
fn moment(at: &str, now: Timestamp) -> String {
    let ago = age(at, now).map(|ago| format!(" ({ago})")).unwrap_or_default();
    format!("{}{ago}", short(at, now))
}

/// A time of day in seconds, with the date unless it is today.
fn short(at: &str, now: Timestamp) -> String {
    let (day, time) = at.split_once('T').unwrap_or(("", at));
    let time = time.split('.').next().unwrap_or(time).trim_end_matches('Z');
    let day = if now.to_string().starts_with(day) { "" } else { day };
    format!("{day} {time}Z").trim_start().to_owned()
}

fn asked(explained: &Explanation) -> String {
    let period = |seconds: f64| {
        // Durations in a response may be out of range.
        let time = std::time::Duration::try_from_secs_f64(seconds).unwrap_or_default();
        Period::from(time).to_string()
    };
    let (interval, timeout) =
        (period(explained.interval_seconds), period(explained.timeout_seconds));
    let what = format!("{} {}", explained.protocol, explained.target);
    format!("{what}, every {interval}, timeout {timeout}; service {}", explained.service)
}

fn published(explained: &Explanation, now: Timestamp) -> String {
    match &explained.published {
        Some(published) if explained.observed.status == "maintenance" => {
            format!("critical during the maintenance, then {}", published.status)
        }
        Some(published) if published.judged => {
            format!("{} since {}", published.status, moment(&published.since, now))
        }
        Some(published) => {
            format!("{} (initial status) since {}", published.status, moment(&published.since, now))
        }
        None => "nothing".to_owned(),
    }
}

/// Formats as `critical after 1 more failure, passing after 2 more successes; next probe in 1.2s`.
fn next(explained: &Explanation) -> String {
    let ahead = explained.ahead.iter().map(|ahead| {
        let row = in_a_row(ahead.more, &ahead.result);
        let row = row.replacen(' ', " more ", 1);
        let row = if ahead.more == 1 { row.trim_end_matches(" in a row") } else { &row };
        format!("{} after {row}", ahead.status)
    });
    let ahead = ahead.collect::<Vec<_>>().join(", ");
    let why = match explained.next_probe_reason.as_deref() {
        None | Some("schedule") => "",
        Some("confirm") => " to confirm the failure",
        Some("back_off") => ", less often than its interval",
        Some("asked") => ", as requested by the target",
        Some("tripwire") => ", because the target signalled a change",
        Some("operator") => ", as requested by an operator",
        Some(_) => ", outside its schedule",
    };
    let when =
        explained.next_probe_seconds.map(|seconds| format!("next probe in {seconds:.1}s{why}"));
    [Some(ahead).filter(|text| !text.is_empty()), when]
        .into_iter()
        .flatten()
        .collect::<Vec<_>>()
        .join("; ")
}

/// The certificate seen by the latest attempt that has one, or only its expiry if that attempt is
/// no longer kept.
fn certificate(explained: &Explanation, now: Timestamp) -> Vec<String> {
    let mut seen = explained.attempts.iter().rev().map(|attempt| &attempt.probe);
    if let Some(probe) = seen.find(|probe| probe.certificate_expiry.is_some()) {
        return text::certificate(probe, now);
    }
    let expiry = explained.observed.certificate_expiry.as_deref();
    let expiry = expiry.and_then(Timestamp::parse);
    expiry.map(|expiry| text::expires(expiry, now)).into_iter().collect()
}

fn counted(explained: &Explanation) -> String {
    let observed = &explained.observed;
    let count = |n: u64, what: &str| format!("{n} {what}{}", if n == 1 { "" } else { "s" });
    let inconclusive = match observed.inconclusive {
        0 => String::new(),
        n => format!(", {n} inconclusive"),
    };
    let probes = count(observed.probes, "probe");
    let changes = count(observed.changes.into(), "status change");
    format!("{probes}, {} failed{inconclusive}; {changes}", observed.failures)
}
