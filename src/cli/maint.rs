//! `rollcall maint`: puts an instance, a service or the node into maintenance, ends it, and lists it.

use std::io::Write;

use anyhow::Context as _;
use http::StatusCode;

use rollcall_agent::upkeep::maintenance::Zone;
use rollcall_api::native::{
    maintenance::{Entry, PATH, Report, WindowEntry},
    mutes,
};
use rollcall_model::duration::Period;
use rollcall_runtime::printable;

use super::{
    Exit,
    client::{Call, Client, escape, path_with},
    columns::aligned,
    print_json,
};

const NODE: &str = "the node";

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// Put an instance, a service or the whole node into maintenance, so that clients stop using it.
    On {
        #[command(flatten)]
        target: Target,
        /// The reason, shown with its health status.
        #[arg(long, value_name = "TEXT")]
        reason: Option<String>,
        /// End it after this time, such as `2h`. Default: only `rollcall maint off` ends it.
        #[arg(long = "for", value_name = "DURATION")]
        time: Option<Period>,
        /// Only hold back the alerts and messages about a service. Clients go on using it.
        #[arg(long, conflicts_with = "node")]
        mute_only: bool,
    },
    /// End the maintenance or the mute, also the maintenance of a window which is still open.
    Off {
        #[command(flatten)]
        target: Target,
    },
    /// List what is in maintenance or muted and until when, and the next time of each window.
    Ls {
        #[command(flatten)]
        client: Client,
        /// Print JSON.
        #[arg(long)]
        json: bool,
    },
}

#[derive(Debug, clap::Args)]
pub(super) struct Target {
    #[command(flatten)]
    client: Client,
    #[command(flatten)]
    what: What,
}

#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
struct What {
    /// The id of an instance, or else the name of a service, for its shared instances and those
    /// of this daemon.
    #[arg(value_name = "ID")]
    id: Option<String>,
    /// A service, even if an instance has its name as id.
    #[arg(long, value_name = "NAME")]
    service: Option<String>,
    /// The whole node instead of one instance.
    #[arg(long)]
    node: bool,
}

/// A request to begin or end maintenance.
#[derive(Debug)]
struct Change {
    target: Target,
    enable: bool,
    reason: Option<String>,
    time: Option<Period>,
}

/// Starts or ends the maintenance and prints the new state, or prints the list.
pub(super) async fn run(command: Command, out: &mut impl Write) -> anyhow::Result<Exit> {
    let change = match command {
        Command::On { target, reason, time, mute_only } => {
            let change = Change { target, enable: true, reason, time };
            if mute_only {
                return change.mute(out).await;
            }
            change
        }
        Command::Off { target } => Change { target, enable: false, reason: None, time: None },
        Command::Ls { client, json } => return list(&client, json, out).await,
    };
    // A mute is kept in etcd, and an instance must be able to return to service while that is down.
    let unmuted = if change.enable { Ok(false) } else { change.unmute(out).await };
    let was_muted = matches!(unmuted, Ok(true));
    let name = change.name().unwrap_or(NODE);
    let changed = change.send(was_muted).await;
    let changed =
        changed.with_context(|| format!("cannot change the maintenance mode of {name}"))?;
    let state = if change.enable { "in maintenance" } else { "in service" };
    for (name, until) in changed {
        let until = until.map(|end| format!(" until {end}")).unwrap_or_default();
        writeln!(out, "{}", printable::line(&format!("{name} is {state}{until}")))?;
    }
    unmuted.map(|_| Exit::Ok)
}

impl Change {
    fn name(&self) -> Option<&str> {
        self.target.what.id.as_deref().or(self.target.what.service.as_deref())
    }

    async fn mute(&self, out: &mut impl Write) -> anyhow::Result<Exit> {
        let name = self.name().context("only a service can be muted")?;
        let query =
            [("reason", self.reason.clone()), ("for", self.time.map(|time| time.to_string()))];
        let path = path_with(&format!("{}/{}", mutes::PATH, escape(name)), query);
        let answer = self.target.client.call(&Call::put(&path, "")).await?;
        let entry: Entry = answer.json().with_context(|| format!("cannot mute {name}"))?;
        let until = entry.until.map(|end| format!(" until {end}")).unwrap_or_default();
        writeln!(out, "{}", printable::line(&format!("{name} is muted{until}")))?;
        Ok(Exit::Ok)
    }

    /// Ends the mute of the service that is named. Returns whether it had one.
    async fn unmute(&self, out: &mut impl Write) -> anyhow::Result<bool> {
        let Some(name) = self.name() else { return Ok(false) };
        let path = format!("{}/{}", mutes::PATH, escape(name));
        let answer = self.target.client.call(&Call::delete(&path)).await?;
        // The name may be an instance's, which need not be valid or permitted as a service's.
        if answer.status.is_client_error() && answer.status != StatusCode::TOO_MANY_REQUESTS {
            return Ok(false);
        }
        answer.success().with_context(|| format!("cannot end the mute of {name}"))?;
        writeln!(out, "{}", printable::line(&format!("{name} is no longer muted")))?;
        Ok(true)
    }

    /// Returns what has changed, each with its end. A service that `was_muted` may have all its instances at other daemons.
    async fn send(&self, was_muted: bool) -> anyhow::Result<Vec<(String, Option<String>)>> {
        let client = &self.target.client;
        // Consul and older daemons know only this route, where they would ignore a duration.
        if self.time.is_none() && self.target.what.service.is_none() {
            let path = match self.name() {
                Some(id) => format!("/v1/agent/service/maintenance/{}", escape(id)),
                None => "/v1/agent/maintenance".to_owned(),
            };
            let answer = client.call(&Call::put(&self.with_query(&path), "")).await?;
            if answer.status != StatusCode::NOT_FOUND {
                answer.success()?;
                return Ok(vec![(self.name().unwrap_or(NODE).to_owned(), None)]);
            }
        }
        let name = self.name().map(|name| format!("/{}", escape(name))).unwrap_or_default();
        let path = self.with_query(&format!("{PATH}{name}"));
        let answer = client.call(&Call::put(&path, "")).await?;
        if was_muted && answer.status == StatusCode::NOT_FOUND {
            return Ok(Vec::new());
        }
        let entries: Vec<Entry> = answer.json()?;
        let named = |entry: Entry| (entry.instance.unwrap_or_else(|| NODE.to_owned()), entry.until);
        Ok(entries.into_iter().map(named).collect())
    }

    fn with_query(&self, path: &str) -> String {
        let query = [
            ("enable", Some(self.enable.to_string())),
            ("reason", self.reason.clone()),
            ("for", self.time.map(|time| time.to_string())),
            ("scope", self.target.what.service.as_ref().map(|_| "service".to_owned())),
        ];
        path_with(path, query)
    }
}

async fn list(client: &Client, json: bool, out: &mut impl Write) -> anyhow::Result<Exit> {
    let report: Report = client.json(PATH).await?;
    if json {
        return print_json(out, &report);
    }
    let Report { current, windows, mutes } = printable::strings(&report)?;
    if current.is_empty() && mutes.is_empty() {
        writeln!(out, "nothing is in maintenance")?;
    }
    if !current.is_empty() {
        let row = |entry: Entry| {
            let instance = entry.instance.or_else(|| Some(NODE.to_owned()));
            // The reason that a window gives is its name.
            let window = entry.reason.as_ref().filter(|_| entry.by.as_deref() == Some("window"));
            let window = windows.iter().find(|it| Some(&it.name) == window);
            let until = entry.until.map(|end| window.and_then(|it| local(it, &end)).unwrap_or(end));
            let cells = [entry.service, instance, until, entry.by, entry.reason];
            cells.map(|cell| cell.unwrap_or_else(|| "-".to_owned()))
        };
        let rows: Vec<_> = current.into_iter().map(row).collect();
        let table = aligned(["SERVICE", "INSTANCE", "UNTIL", "BY", "REASON"], rows, 0..0);
        writeln!(out, "{}", table.trim_end())?;
    }
    for Entry { service, until, reason, .. } in mutes {
        let until = until.map(|end| format!(" until {end}")).unwrap_or_default();
        let reason = reason.map(|text| format!(": {text}")).unwrap_or_default();
        writeln!(out, "{} is muted{until}{reason}", service.unwrap_or_default())?;
    }
    for (at, window) in windows.iter().enumerate() {
        let gap = if at == 0 { "\n" } else { "" };
        let state = if window.open { "is open since" } else { "opens at" };
        let effect = if window.mute_only { "; it only mutes alerts and messages" } else { "" };
        let [start, end] =
            [&window.start, &window.end].map(|at| local(window, at).unwrap_or_else(|| at.clone()));
        let zone = window.time_zone.as_ref().map(|name| format!(" ({name})")).unwrap_or_default();
        writeln!(out, "{gap}window {} {state} {start}, until {end}{zone}{effect}", window.name)?;
    }
    Ok(Exit::Ok)
}

/// A moment as the clocks in a window's time zone show it, with their offset; `None` if the zone is
/// unknown.
fn local(window: &WindowEntry, moment: &str) -> Option<String> {
    let Zone(zone) = Zone::try_from(window.time_zone.clone()?).ok()?;
    let moment: jiff::Timestamp = moment.parse().ok()?;
    Some(moment.display_with_offset(zone.to_offset(moment)).to_string())
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::cli::testing;

    #[derive(Debug, clap::Parser)]
    struct Cli {
        #[command(subcommand)]
        command: Command,
    }

    #[tokio::test]
    async fn an_instance_or_the_node_is_named_in_the_path_that_consul_knows() {
        for (arguments, path) in [
            (
                &["maint", "on", "web/1 a", "--reason", "disk & fan"][..],
                "/v1/agent/service/maintenance/web%2F1%20a?enable=true&reason=disk+%26+fan",
            ),
            (&["maint", "on", "--node"], "/v1/agent/maintenance?enable=true"),
        ] {
            let (exit, _, asked) = testing::run(arguments, &[(200, "")]).await;
            assert_eq!((exit, asked), (Ok(Exit::Ok), vec![format!("PUT {path}")]));
        }
    }

    #[tokio::test]
    async fn ending_maintenance_also_ends_a_mute() {
        let (exit, out, asked) =
            testing::run(&["maint", "off", "web-1"], &[(404, ""), (200, "")]).await;
        assert_eq!((exit, &*out), (Ok(Exit::Ok), "web-1 is in service\n"));
        assert_eq!(asked[1], "PUT /v1/agent/service/maintenance/web-1?enable=false");
        let elsewhere = [(200, "null"), (404, ""), (404, "")];
        let (exit, out, asked) = testing::run(&["maint", "off", "web"], &elsewhere).await;
        assert_eq!((exit, &*out), (Ok(Exit::Ok), "web is no longer muted\n"));
        assert_eq!(asked[0], "DELETE /v1/rollcall/mutes/web");
    }

    #[tokio::test]
    async fn a_mute_that_cannot_be_ended_is_an_error_but_the_maintenance_ends() {
        for status in [429, 503] {
            let (exit, out, _) =
                testing::run(&["maint", "off", "web"], &[(status, ""), (200, "")]).await;
            assert_eq!((exit.is_err(), &*out), (true, "web is in service\n"));
        }
    }

    #[tokio::test]
    async fn a_daemon_that_knows_no_mute_withdraws_nothing() {
        let arguments = ["maint", "on", "web", "--mute-only", "--for", "2h"];
        let (exit, out, asked) = testing::run(&arguments, &[(404, "")]).await;
        assert_eq!((exit.is_err(), &*out), (true, ""));
        assert_eq!(asked, ["PUT /v1/rollcall/mutes/web?for=2h"]);
    }

    #[tokio::test]
    async fn a_daemon_that_knows_no_duration_begins_no_maintenance() {
        let arguments = ["maint", "on", "web-1", "--for", "2h"];
        let (exit, out, asked) = testing::run(&arguments, &[(404, "")]).await;
        assert_eq!((exit.is_err(), &*out), (true, ""));
        assert_eq!(asked, ["PUT /v1/rollcall/maintenance/web-1?enable=true&for=2h"]);
    }

    #[tokio::test]
    async fn a_window_is_listed_in_its_own_time_zone() {
        let report = r#"{
            "current": [
                {"instance": "db-1", "by": "window", "reason": "backup", "until": "2026-10-25T02:30:00Z"},
                {"instance": "db-2", "by": "operator", "reason": "backup", "until": "2026-10-25T04:00:00Z"}],
            "windows": [
                {"name": "backup", "open": true, "time_zone": "Europe/Berlin",
                 "start": "2026-10-24T23:30:00Z", "end": "2026-10-25T02:30:00Z"},
                {"name": "old", "open": false,
                 "start": "2026-10-26T01:00:00Z", "end": "2026-10-26T02:00:00Z"}]}"#;
        let (exit, out, _) = testing::run(&["maint", "ls"], &[(200, report)]).await;
        assert_eq!(exit, Ok(Exit::Ok));
        let words = out.split_whitespace().collect::<Vec<_>>().join(" ");
        for expected in [
            "db-1 2026-10-25T03:30:00+01:00 window",
            "db-2 2026-10-25T04:00:00Z operator",
            "since 2026-10-25T01:30:00+02:00, until 2026-10-25T03:30:00+01:00 (Europe/Berlin)",
            "old opens at 2026-10-26T01:00:00Z, until 2026-10-26T02:00:00Z",
        ] {
            assert!(words.contains(expected), "{expected} in {out}");
        }
    }

    #[test]
    fn exactly_one_target_must_be_named() {
        for wrong in [
            &["maint", "on"][..],
            &["maint", "off", "web-1", "--node"],
            &["maint", "on", "--node", "--mute-only"],
            &["maint", "on", "web-1", "--service", "web"],
        ] {
            Cli::try_parse_from(wrong).unwrap_err();
        }
    }
}
