//! `rollcall ls`: services, instances and checks with their statuses.

use std::{collections::BTreeMap, io::Write};

use clap::ValueEnum as _;

use rollcall_api::native::{self, Check, Instance, Listed, Service};
use rollcall_model::clock;
use rollcall_probe::http::components_first;
use rollcall_runtime::printable;

use super::{
    Exit,
    client::{Client, path_with},
    columns::{aligned, cut, or_dash},
    many, print_json,
    text::{age, millis, paint},
};

mod workloads;

/// Maximum length of the last column, in characters; `--json` shows the full text.
const MAX_DETAIL: usize = 100;

/// Likewise for the path after the id of a check.
const MAX_PATH: usize = 40;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    client: Client,
    /// Show only this service.
    #[arg(value_name = "SERVICE")]
    service: Option<String>,
    /// Show only checks with this status; can be repeated.
    #[arg(long, value_enum, value_name = "STATUS")]
    status: Vec<Status>,
    /// Print JSON.
    #[arg(long)]
    json: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Status {
    Unknown,
    Passing,
    Warning,
    Critical,
    Maintenance,
}

/// Lists the daemon's services.
pub(super) async fn run(args: Args, out: &mut impl Write) -> anyhow::Result<Exit> {
    let path = match &args.service {
        Some(name) => path_with(native::SERVICES, [("service", Some(name.clone()))]),
        None => native::SERVICES.to_owned(),
    };
    let mut listed: Vec<Listed> = args.client.json(&path).await?;
    if let (Some(name), true) = (&args.service, listed.is_empty()) {
        anyhow::bail!("{} has no service {name:?}", args.client);
    }
    listed.retain_mut(|it| keep(&mut it.service, &args.status));
    if args.json {
        print_json(out, &listed)?;
    } else {
        write!(out, "{}", tables(listed, clock::now(), super::colour(&std::io::stdout())))?;
    }
    Ok(Exit::Ok)
}

/// Keeps only checks with the wanted statuses, and the instances that match. Returns whether any does.
fn keep(service: &mut Service, wanted: &[Status]) -> bool {
    if wanted.is_empty() {
        return true;
    }
    let is_wanted =
        |status: &str| Status::from_str(status, false).is_ok_and(|it| wanted.contains(&it));
    for instance in &mut service.instances {
        instance.checks.retain(|check| is_wanted(current(check)));
    }
    service.instances.retain(|i| !i.checks.is_empty() || is_wanted(&i.status));
    !service.instances.is_empty()
}

/// What a hub has judged, and then all other instances.
fn tables(listed: Vec<Listed>, now: clock::Timestamp, colour: bool) -> String {
    let (mut judged, mut others) = (Vec::new(), Vec::new());
    for Listed { mut service, workloads } in listed {
        for workload in workloads {
            let own = service.instances.extract_if(.., |it| it.id == workload.instance).next();
            judged.extend(own.map(|it| (it, workload)));
        }
        others.extend(Some(service).filter(|it| !it.instances.is_empty()));
    }
    match (judged.is_empty(), others.is_empty()) {
        (true, _) => table(&others, now, colour),
        (false, true) => workloads::table(judged, now, colour),
        (false, false) => {
            workloads::table(judged, now, colour) + "\n" + &table(&others, now, colour)
        }
    }
}

/// One line per check, starting with its status, and a summary below.
fn table(services: &[Service], now: clock::Timestamp, colour: bool) -> String {
    let header = ["STATUS", "SERVICE", "INSTANCE", "CHECK", "SINCE", "LATENCY", "REASON"];
    let mut all = Vec::new();
    let (mut statuses, mut instances, mut checks) = (Vec::new(), 0, Vec::new());
    for service in services {
        instances += service.instances.len();
        for instance in &service.instances {
            checks.extend(instance.checks.iter().map(current));
            for cells in rows(service, instance, now) {
                statuses.push(cells[0].split(' ').next().unwrap_or_default().to_owned());
                all.push(cells.map(|cell| printable::line(&cell).into_owned()));
            }
        }
    }
    if statuses.is_empty() {
        return "nothing to show\n".to_owned();
    }
    let painted = painted(&aligned(header, all, 5..6), &statuses, colour);
    format!("{painted}\n{}\n", summary(services.len(), instances, &checks))
}

/// A table whose rows begin with these statuses.
fn painted(table: &str, statuses: &[String], colour: bool) -> String {
    table
        .lines()
        .enumerate()
        .map(|(index, line)| {
            let status = index.checked_sub(1).and_then(|row| statuses.get(row));
            match status.and_then(|status| Some((status, line.strip_prefix(status.as_str())?))) {
                Some((status, rest)) if colour && !status.is_empty() => {
                    format!("{}{status}\u{1b}[0m{rest}\n", paint(status))
                }
                Some(_) | None => format!("{line}\n"),
            }
        })
        .collect()
}

fn rows(service: &Service, instance: &Instance, now: clock::Timestamp) -> Vec<[String; 7]> {
    let row = |status: &str, [check, since, latency, reason]: [String; 4]| {
        let (service, instance) = (service.name.clone(), instance.id.clone());
        [status.to_owned(), service, instance, check, since, latency, reason]
    };
    if instance.checks.is_empty() {
        let reason = instance.maintenance.clone().unwrap_or_default();
        let dash = || "-".to_owned();
        return vec![row(&instance.status, [dash(), dash(), dash(), reason])];
    }
    let are_numbered = instance.checks.iter().any(|check| http_number(check) > Some(1));
    let of_check = |check: &Check| {
        let since = check.since.as_deref().filter(|_| current(check) == check.status);
        let since = or_dash(since.and_then(|at| age(at, now)), String::from);
        let latency = or_dash(check.latency_seconds, millis);
        row(&marked(check), [name(check, are_numbered), since, latency, reason(check, instance)])
    };
    instance.checks.iter().map(of_check).collect()
}

/// The id of a check. Checks of an instance that are told apart only by a number also get their paths.
fn name(check: &Check, are_numbered: bool) -> String {
    let rest = check.target.split_once("://").map_or("", |(_, rest)| rest);
    match rest.find('/').filter(|_| are_numbered && http_number(check).is_some()) {
        Some(at) => format!("{} {}", check.id, cut(rest[at..].to_owned(), MAX_PATH)),
        None => check.id.clone(),
    }
}

/// The number of an HTTP check that has no id of its own: 1 for `http`, 2 for `http-2`.
fn http_number(check: &Check) -> Option<usize> {
    match check.id.strip_prefix("http").filter(|_| check.protocol == "http")? {
        "" => Some(1),
        suffix => suffix.strip_prefix('-')?.parse().ok(),
    }
}

/// The status of a check; unknown if it is healthy only by a stale result.
fn current(check: &Check) -> &str {
    match check.status.as_str() {
        "passing" | "warning" if check.stale => "unknown",
        status => status,
    }
}

/// The status, with markers such as `stale` and `flapping`.
fn marked(check: &Check) -> String {
    let published = check.published.as_ref().map(|status| format!("published {status}"));
    let marks: Vec<String> = [
        check.stale.then(|| "stale".to_owned()),
        check.flapping.then(|| "flapping".to_owned()),
        published,
    ]
    .into_iter()
    .flatten()
    .collect();
    if marks.is_empty() {
        return current(check).to_owned();
    }
    format!("{} ({})", current(check), marks.join(", "))
}

fn reason(check: &Check, instance: &Instance) -> String {
    let text = match (&check.reason, &check.detail, &instance.maintenance) {
        (Some(reason), _, Some(operator)) => format!("probes: {reason}; {operator}"),
        (None, _, Some(operator)) => operator.clone(),
        (Some(reason), Some(detail), None) => {
            format!("{reason}: {}", components_first(&check.protocol, detail)).replace('\n', " ")
        }
        (Some(reason), None, None) => reason.clone(),
        (None, _, None) => String::new(),
    };
    cut(text, MAX_DETAIL)
}

fn summary(services: usize, instances: usize, statuses: &[&str]) -> String {
    let mut counts = BTreeMap::<&str, usize>::new();
    for status in statuses {
        *counts.entry(status).or_default() += 1;
    }
    let counts: Vec<_> = counts.iter().map(|(status, n)| format!("{n} {status}")).collect();
    format!(
        "{}, {}, {}: {}",
        many(services, "service"),
        many(instances, "instance"),
        many(statuses.len(), "check"),
        counts.join(", ")
    )
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    fn check(id: &str, status: &str) -> Check {
        Check {
            id: id.into(),
            protocol: "http".into(),
            target: "http://10.0.0.1/".into(),
            status: status.into(),
            since: Some("2026-11-20T13:56:48.500Z".into()),
            last_probe: Some("2026-11-20T13:59:59.000Z".into()),
            latency_seconds: Some(0.001_234),
            reason: None,
            detail: None,
            code: Some("200".into()),
            consecutive_failures: 0,
            stale: false,
            published: None,
            flapping: false,
            certificate_expiry: None,
            interval_seconds: 10.0,
        }
    }

    fn services() -> Vec<Service> {
        let instance = |id: &str, status: &str, checks| Instance {
            id: id.into(),
            address: "10.0.0.1:80".into(),
            status: status.into(),
            maintenance: None,
            tags: Vec::new(),
            meta: BTreeMap::new(),
            checks,
        };
        let refused = Check {
            reason: Some("connection_refused".into()),
            detail: Some(format!("GET http://10.0.0.1/:\n{}", "refused ".repeat(20))),
            latency_seconds: Some(1.5),
            ..check("http", "critical")
        };
        let old = Check { stale: true, ..check("old", "passing") };
        let published = Check {
            published: Some("passing".to_owned()),
            flapping: true,
            ..check("told", "critical")
        };
        let fresh = Check { since: None, latency_seconds: None, ..check("a-long-name", "unknown") };
        let mut out = instance("web-2", "maintenance", vec![check("http", "maintenance")]);
        out.maintenance = Some("moving house".into());
        let service = |name: &str, instances| Service {
            name: name.into(),
            status: "passing".into(),
            instances,
        };
        vec![
            service("redis", vec![instance("redis-1", "critical", vec![refused, published])]),
            service(
                "web",
                vec![
                    instance("web-1", "passing", vec![fresh, check("http", "passing"), old]),
                    out,
                    instance("web-3", "passing", vec![]),
                ],
            ),
        ]
    }

    fn now() -> clock::Timestamp {
        clock::Timestamp::from_seconds(1_795_183_200)
    }

    #[test]
    fn every_check_is_a_line() {
        expect![[r"
            STATUS                                  SERVICE  INSTANCE  CHECK        SINCE  LATENCY  REASON
            critical                                redis    redis-1   http         3m11s   1500ms  connection_refused: GET http://10.0.0.1/: refused refused refused refused refused refused refused re...
            critical (flapping, published passing)  redis    redis-1   told         3m11s   1.23ms
            unknown                                 web      web-1     a-long-name  -            -
            passing                                 web      web-1     http         3m11s   1.23ms
            unknown (stale)                         web      web-1     old          -       1.23ms
            maintenance                             web      web-2     http         3m11s   1.23ms  moving house
            passing                                 web      web-3     -            -            -

            2 services, 4 instances, 6 checks: 2 critical, 1 maintenance, 1 passing, 2 unknown
        "]].assert_eq(&table(&services(), now(), false));
    }

    #[test]
    fn a_hub_lists_its_failures_first_with_their_pods_and_whole_causes() {
        let listed = |name: &str, status: &str, workload: serde_json::Value| {
            let mut service = services().remove(0);
            (service.instances[0].id, service.instances[0].checks) =
                (name.into(), vec![check("available", status)]);
            Listed { service, workloads: vec![serde_json::from_value(workload).unwrap()] }
        };
        let node = serde_json::json!({
            "instance": "a.node", "kind": "Node", "cause": "the node is ready", "not_serving": [],
        });
        let web = serde_json::json!({
            "instance": "web.shop.deployment", "kind": "Deployment", "pods": { "serving": 0, "wanted": 3 },
            "cause": "no node takes the pod", "not_serving": [{ "name": "web-1", "node": "a" }, { "name": "web-2" }],
        });
        let all =
            vec![listed("a.node", "passing", node), listed("web.shop.deployment", "critical", web)];
        expect![[r"
            STATUS    INSTANCE             KIND        PODS  SINCE  CAUSE
            critical  web.shop.deployment  Deployment  0/3   3m11s  no node takes the pod
                                                                    not serving: web-1 on a, web-2, and 1 more
            passing   a.node               Node        -     3m11s  the node is ready

            1 critical, 1 passing
        "]]
        .assert_eq(&tables(all, now(), false));
    }

    #[test]
    fn a_component_is_in_view() {
        let detail = "GET http://10.0.0.1:8080/actuator/health: 503 Service Unavailable; \
                      expected 200-299; reports: redis: DOWN (Unable to connect to Redis)";
        let (reason, detail) = (Some("status".into()), Some(detail.into()));
        let mut services = services();
        services[0].instances[0].checks =
            vec![Check { reason, detail, ..check("http", "critical") }];
        let text = table(&services, now(), false);
        assert!(text.contains(" status: redis: DOWN (Unable to connect to Redis); GET "), "{text}");
    }

    #[test]
    fn colours_are_all_that_a_terminal_gets_more() {
        let plain = table(&services(), now(), false);
        let mut coloured = table(&services(), now(), true);
        assert!(coloured.contains("\n\u{1b}[31mcritical\u{1b}[0m "), "{coloured}");
        for sequence in ["\u{1b}[31m", "\u{1b}[32m", "\u{1b}[36m", "\u{1b}[2m", "\u{1b}[0m"] {
            assert!(coloured.contains(sequence), "{sequence:?}");
            coloured = coloured.replace(sequence, "");
        }
        assert_eq!(coloured, plain);
    }

    #[test]
    fn other_statuses_are_dropped_with_what_is_left_empty() {
        let mut services = services();
        services.retain_mut(|it| keep(it, &[Status::Critical]));
        assert_eq!(services.len(), 1);
        assert_eq!(services[0].name, "redis");
        services.retain_mut(|it| keep(it, &[Status::Maintenance]));
        assert_eq!(table(&services, now(), false), "nothing to show\n");
    }

    #[test]
    fn a_stale_success_is_selected_as_unknown() {
        let ids = |wanted| {
            let mut services = services();
            services.retain_mut(|it| keep(it, &[wanted]));
            let checks = services.remove(0).instances.remove(0).checks;
            checks.into_iter().map(|check| check.id).collect::<Vec<_>>()
        };
        assert_eq!(ids(Status::Passing), ["http"]);
        assert_eq!(ids(Status::Unknown), ["a-long-name", "old"]);
    }

    #[test]
    fn ages_and_latencies_are_short() {
        let age = |seconds: i64| {
            let at = clock::Timestamp::from_seconds(1_795_183_200 - seconds).to_string();
            age(&at, now()).unwrap()
        };
        assert_eq!((&*age(0), &*age(192), &*age(7384)), ("0s", "3m12s", "2h3m"));
        assert_eq!(age(2 * 86400 + 4 * 3600 + 59), "2d4h");
        assert_eq!(
            (&*millis(0.000_512), &*millis(0.0123), &*millis(1.5)),
            ("0.51ms", "12.3ms", "1500ms")
        );
    }
}
