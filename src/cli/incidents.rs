//! `rollcall incidents`: outages and their causes.

use std::{io::Write, num::NonZeroU32};

use anyhow::bail;
use http::StatusCode;

use rollcall_api::native::{
    acknowledgement::{Acknowledgement, Draft},
    incidents::{Incident, PATH, Report},
};
use rollcall_judge::incident;
use rollcall_runtime::printable;

use super::{
    Exit,
    ack::login,
    client::{Call, Client, escape, path_with},
    columns::{cut, table, time},
    print_json,
};

/// Most services that a row of the list names.
const MAX_NAMED: usize = 3;

/// Most characters of a cause in the list, and of a detail.
const MAX_CELL: usize = 120;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    client: Client,
    /// Show this incident with all its evidence, its services and its timeline. The name of a
    /// service stands for its open incident, or else its last one.
    #[arg(value_name = "ID|SERVICE", conflicts_with_all = ["service", "open", "limit"])]
    id: Option<String>,
    /// Add this line to the timeline of the incident, also after its end.
    #[arg(long, value_name = "TEXT", requires = "id")]
    note: Option<String>,
    /// List only the incidents of this service.
    #[arg(long, value_name = "NAME")]
    service: Option<String>,
    /// List only the incidents that have not ended.
    #[arg(long)]
    open: bool,
    /// List at most this many.
    #[arg(long, value_name = "N", default_value = "20")]
    limit: NonZeroU32,
    /// Print JSON.
    #[arg(long)]
    json: bool,
}

pub(super) async fn run(args: Args, out: &mut impl Write) -> anyhow::Result<Exit> {
    if let Some(id) = &args.id {
        let (path, mut incident) = find(&args.client, id).await?;
        if let Some(note) = args.note {
            let draft = serde_json::to_vec(&Draft { by: login(), note: Some(note) })?;
            args.client.call(&Call::post(&format!("{path}/notes"), draft)).await?.success()?;
            incident = args.client.call(&Call::get(&path)).await?.json()?;
        }
        return if args.json { print_json(out, &incident) } else { show(incident, out) };
    }
    let (open, limit) = (args.open.then(|| true.to_string()), Some(args.limit.to_string()));
    let path = path_with(PATH, [("service", args.service), ("open", open), ("limit", limit)]);
    let report: Report = args.client.call(&Call::get(&path)).await?.json()?;
    if args.json { print_json(out, &report) } else { list(&report, out) }
}

/// The incident with this id, or else the first that is listed for the service of this name. Returns it with its path.
async fn find(client: &Client, name: &str) -> anyhow::Result<(String, Incident)> {
    let mut path = format!("{PATH}/{}", escape(name));
    let mut answer = client.call(&Call::get(&path)).await?;
    if answer.status == StatusCode::NOT_FOUND {
        let query = [("service", Some(name.to_owned())), ("limit", Some(1.to_string()))];
        let report: Report = client.call(&Call::get(&path_with(PATH, query))).await?.json()?;
        let Some(first) = report.incidents.first() else {
            bail!("unknown incident {name:?}, and no service of that name has had one");
        };
        path = format!("{PATH}/{}", escape(&first.id));
        answer = client.call(&Call::get(&path)).await?;
    }
    Ok((path, answer.json()?))
}

fn list(report: &Report, out: &mut impl Write) -> anyhow::Result<Exit> {
    if report.incidents.is_empty() {
        writeln!(out, "no incidents")?;
    } else {
        let header = ["ID", "STATUS", "BEGAN", "LASTED", "SERVICES", "CAUSE"];
        write!(out, "{}", table(header, report.incidents.iter().map(row)))?;
    }
    if report.more > 0 {
        writeln!(out, "and {} more; raise --limit to see them", report.more)?;
    }
    for incident in &report.incidents {
        for given in acknowledgements(incident) {
            writeln!(out, "{} is {}", incident.id, cut(acknowledged(given), MAX_CELL))?;
        }
    }
    if report.stale {
        writeln!(
            out,
            "warning: etcd is away or full, so what other daemons have found may be missing"
        )?;
    }
    for problem in &report.dependency_problems {
        writeln!(out, "warning: {}", printable::line(&problem.text))?;
    }
    Ok(Exit::Ok)
}

fn row(incident: &Incident) -> [String; 6] {
    let named: Vec<_> = incident.services.iter().take(MAX_NAMED).map(|it| &*it.name).collect();
    let services = match incident.services.len() - named.len() + incident.more_services {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    };
    let cause = incident.cause.first().map(|it| cut(it.text.clone(), MAX_CELL)).unwrap_or_default();
    let (id, status) = (incident.id.clone(), incident.status.clone());
    [id, status, seconds(&incident.began), lasted(incident), services, cause]
}

fn show(incident: Incident, out: &mut impl Write) -> anyhow::Result<Exit> {
    let Incident { id, status, began, relapses, .. } = &incident;
    write!(
        out,
        "incident {id} is {status}: began {}, lasted {}",
        seconds(began),
        lasted(&incident)
    )?;
    match relapses {
        0 => writeln!(out)?,
        _ => writeln!(out, ", relapses: {relapses}")?,
    }
    for given in acknowledgements(&incident) {
        writeln!(out, "{}", acknowledged(given))?;
    }
    writeln!(out)?;
    for statement in &incident.cause {
        writeln!(out, "  {}", printable::line(&statement.text))?;
    }
    let services = incident.services.into_iter().map(|it| {
        let most = format!("{} of {}", it.most_failing, it.total);
        let follows = it.follows.unwrap_or_else(|| "-".to_owned());
        [it.name, it.failing.to_string(), most, follows, cut(it.detail, MAX_CELL)]
    });
    write!(out, "\n{}", table(["SERVICE", "FAILING", "AT WORST", "FOLLOWS", "DETAIL"], services))?;
    if incident.more_services > 0 {
        writeln!(out, "and {} more", incident.more_services)?;
    }
    // An older daemon has only the timeline.
    let steps = incident.timeline.into_iter().filter(|_| incident.log.is_empty());
    let steps = steps.map(|step| [seconds(&step.at), step.service, step.event, String::new()]);
    let log = incident.log.iter().map(|line| {
        let services = incident::list(&line.services, MAX_NAMED);
        [seconds(&line.at), services, line.event.clone(), line.text.to_string()]
    });
    write!(out, "\n{}", table(["TIME", "SERVICE", "EVENT", "DETAIL"], steps.chain(log)))?;
    Ok(Exit::Ok)
}

/// An older daemon tells of only one.
fn acknowledgements(incident: &Incident) -> impl Iterator<Item = &Acknowledgement> {
    let only = incident.acknowledgement.iter().filter(|_| incident.acknowledgements.is_empty());
    incident.acknowledgements.iter().chain(only)
}

pub(super) fn acknowledged(Acknowledgement { by, note, at, services }: &Acknowledgement) -> String {
    let colon = if note.is_empty() { "" } else { ": " };
    let what = if services.is_empty() {
        String::new()
    } else {
        format!(" for {}", incident::list(services, MAX_NAMED))
    };
    printable::line(&format!("acknowledged{what} by {by} at {}{colon}{note}", seconds(at)))
        .into_owned()
}

fn lasted(incident: &Incident) -> String {
    time(incident.duration_seconds.round())
}

/// A timestamp of the API without its milliseconds.
fn seconds(at: &str) -> String {
    at.split_once('.').map_or_else(|| at.to_owned(), |(whole, _)| format!("{whole}Z"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::cli::testing::run;

    #[tokio::test]
    async fn an_acknowledgement_is_shown_and_an_older_daemon_is_understood() {
        let mut incident = json!({
            "id": "a1", "merged": [], "status": "open", "began": "2026-11-20T14:00:03.120Z",
            "duration_seconds": 42, "relapses": 0, "cause": [], "services": [], "more_services": 0,
            "timeline": [],
        });
        let (_, out, _) = run(&["incidents", "a1"], &[(200, &incident.to_string())]).await;
        assert_eq!(out.lines().nth(1), Some(""), "{out}");
        incident["acknowledgement"] =
            json!({"by": "ada", "note": "failing over", "at": "2026-11-20T14:00:30.500Z"});
        let (_, out, _) = run(&["incidents", "a1"], &[(200, &incident.to_string())]).await;
        let expected = "acknowledged by ada at 2026-11-20T14:00:30Z: failing over";
        assert_eq!(out.lines().nth(1), Some(expected), "{out}");
    }

    #[tokio::test]
    async fn the_name_of_a_service_stands_for_its_incident() {
        let incident = json!({
            "id": "a1", "merged": [], "status": "ended", "began": "2026-11-20T14:00:03.120Z",
            "duration_seconds": 42, "relapses": 0, "cause": [], "services": [], "more_services": 0,
            "timeline": [],
        });
        let listed =
            |all| json!({"incidents": all, "more": 0, "dependency_problems": [], "stale": false});
        let [some, none] = [listed(json!([incident])), listed(json!([]))].map(|it| it.to_string());
        let answers = [(404, ""), (200, &*some), (200, &*incident.to_string())];
        let (_, out, asked) = run(&["incidents", "web"], &answers).await;
        assert!(out.starts_with("incident a1 is ended"), "{out}");
        assert_eq!(asked[1], "GET /v1/rollcall/incidents?service=web&limit=1");
        let (exit, ..) = run(&["incidents", "web"], &[(404, ""), (200, &none)]).await;
        assert!(exit.unwrap_err().contains("no service of that name has had one"));
    }
}
