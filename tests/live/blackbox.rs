//! Debian's `blackbox_exporter` and `rollcall blackbox` get one file and probe the same servers. They
//! must report the same series with the same values, but for timings and for the differences in
//! `docs/blackbox.md`.

mod records;
mod servers;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
    fs,
    process::Command,
};

use regex::Regex;
use serde_json::json;

use self::servers::{Servers, fill};
use crate::{
    applications,
    http::{encode, get},
    monitoring,
    rig::{empty_folder, free_ports},
    support::{daemon::BINARY, process::Process},
};

/// Metrics that later versions of the exporter have added.
const NEWER: [&str; 4] = [
    "probe_timeout_seconds",
    "probe_tls_cipher_info",
    "probe_failed_due_to_bytes",
    "probe_dns_query_succeeded",
];

const EARLIEST_EXPIRY: &str = "probe_ssl_earliest_cert_expiry";
const SERIAL: &str = "probe_dns_serial";

/// Values by series, and help texts by metric.
#[derive(Debug)]
struct Scrape {
    values: BTreeMap<String, f64>,
    help: BTreeMap<String, String>,
}

impl Scrape {
    fn of(port: u16, query: &str) -> Self {
        let response = get(port, &format!("/probe?{query}"));
        let text = response.text();
        assert_eq!(response.status, 200, "{query}: {text}");
        let samples = text.lines().filter(|line| !line.starts_with('#'));
        let samples = samples.map(|line| line.rsplit_once(' ').unwrap());
        let help = text.lines().filter_map(|line| line.strip_prefix("# HELP ")?.split_once(' '));
        Self {
            values: samples
                .map(|(series, value)| (series.into(), value.parse().unwrap()))
                .collect(),
            help: help.map(|(name, help)| (name.into(), help.into())).collect(),
        }
    }

    fn has(&self, name: &str) -> bool {
        self.values.keys().any(|series| name_of(series) == name)
    }

    fn is_success(&self) -> bool {
        self.values["probe_success"] > 0.0
    }

    /// The series with their values, unless these are times that differ from probe to probe.
    fn lines(&self) -> BTreeSet<String> {
        let line = |(series, value): (&String, &f64)| {
            let name = name_of(series);
            let is_timing = name.ends_with("duration_seconds") || name.ends_with("time_seconds");
            if is_timing { series.clone() } else { format!("{series} {value}") }
        };
        self.values.iter().map(line).collect()
    }
}

fn name_of(series: &str) -> &str {
    series.split('{').next().unwrap()
}

/// Removes the documented differences.
fn align(theirs: &mut Scrape, ours: &mut Scrape) {
    // They give an expiry that they do not know as the year 1, or as 0.
    theirs.values.retain(|series, value| !series.contains("_expiry") || *value > 0.0);
    // We also give the expiry of a certificate whose probe has failed, and of a DNS server's.
    let is_ours_alone = !theirs.is_success() || theirs.has("probe_dns_answer_rrs");
    if is_ours_alone && !theirs.has(EARLIEST_EXPIRY) {
        ours.values.remove(EARLIEST_EXPIRY);
    }
    ours.values.remove("probe_ssl_earliest_cert_lifetime_seconds");
    ours.values
        .retain(|series, _| !NEWER.contains(&name_of(series)) || theirs.has(name_of(series)));
    if !theirs.values.keys().any(|series| series.contains("serialnumber=")) {
        let label = Regex::new("serialnumber=\"[0-9a-f]+\",").unwrap();
        let without =
            |(series, value): (&String, &f64)| (label.replace(series, "").into_owned(), *value);
        ours.values = ours.values.iter().map(without).collect();
    }
}

/// What is wrong with one line of `cases.txt`.
fn compare(case: &str, [exporter, rollcall]: [u16; 2]) -> Vec<String> {
    let words: Vec<_> = case.split(' ').collect();
    let query = format!("module={}&target={}{}", words[1], encode(words[2]), words[3..].concat());
    let (mut theirs, mut ours) = (Scrape::of(exporter, &query), Scrape::of(rollcall, &query));
    let mut wrong = Vec::new();
    if theirs.is_success() != (words[0] == "1") {
        let log = get(exporter, &format!("/probe?{query}&debug=true")).text();
        if words[1].starts_with("icmp") && log.contains("not permitted") {
            println!("NOT TRIED: {case}: this user may not ping");
            return wrong;
        }
        wrong.push(format!("the case does not mean what it says: {log}"));
    }
    // The serial of the catalog's zone is the time, so ours must lie between two of theirs.
    if let (Some(before), Some(own)) = (theirs.values.get_mut(SERIAL), ours.values.get(SERIAL))
        && (*before..=Scrape::of(exporter, &query).values[SERIAL]).contains(own)
    {
        *before = *own;
    }
    align(&mut theirs, &mut ours);
    let (their_lines, our_lines) = (theirs.lines(), ours.lines());
    wrong.extend(their_lines.difference(&our_lines).map(|line| format!("only theirs: {line}")));
    wrong.extend(our_lines.difference(&their_lines).map(|line| format!("only ours:   {line}")));
    for (name, help) in &ours.help {
        // These texts differ between versions of the exporter.
        let is_fixed = !name.starts_with("probe_ssl_") && !name.starts_with("probe_tls_");
        if is_fixed && theirs.help.get(name).is_some_and(|theirs| theirs != help) {
            wrong.push(format!("help of {name}: {help}, not {}", theirs.help[name]));
        }
    }
    wrong
}

#[test]
fn rollcall_reports_what_blackbox_exporter_does() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let folder = empty_folder("blackbox");
    let servers = Servers::start(&folder);
    let mut modules = fill(include_str!("blackbox/modules.yml"), &servers.ports);
    let mut cases = include_str!("blackbox/cases.txt").to_owned();
    for (name, module) in records::modules() {
        writeln!(modules, "  {name}: {module}").unwrap();
        writeln!(cases, "1 {name} 127.0.0.1:RECORDS").unwrap();
    }
    fs::write(folder.join("blackbox.yml"), modules + "---\nonly: the first document counts\n")
        .unwrap();
    let ports: [u16; 2] = free_ports();
    let _both =
        [("prometheus-blackbox-exporter", ports[0]), (BINARY, ports[1])].map(|(program, port)| {
            monitoring::start(&folder, program, port, "/-/healthy", &["--config.file=blackbox.yml"])
        });
    let cases = fill(&cases, &servers.ports);
    let cases: Vec<_> = cases.lines().filter(|line| line.starts_with(['0', '1'])).collect();
    let wrong: Vec<_> = cases
        .iter()
        .flat_map(|case| {
            compare(case, ports).into_iter().map(move |line| format!("{case}: {line}"))
        })
        .collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    println!("{} probes agree", cases.len());

    for path in [
        "/probe?module=none",
        "/probe?module=tcp",
        "/probe?module=post&target=127.0.0.1&hostname=a",
        "/-/healthy",
        "/-/reload",
    ] {
        let [theirs, ours] = ports.map(|port| get(port, path)).map(|it| (it.status, it.text()));
        assert_eq!(ours, theirs, "{path}");
    }
    // Unlike this version of the exporter, we keep credentials from unrelated hosts.
    let away = "module=login&target=shop.invalid/go?to=http://myshop.invalid/guarded";
    assert_eq!(Scrape::of(ports[1], away).values["probe_http_status_code"].to_string(), "401");
    let expired = fill("module=tls&target=127.0.0.1:EXPIRED", &servers.ports);
    assert_eq!(Scrape::of(ports[1], &expired).values[EARLIEST_EXPIRY].to_string(), "1577836800");
    let cbc = fill("module=https&target=https://127.0.0.1:CBC", &servers.ports);
    let cipher = r#"probe_tls_cipher_info{cipher="TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA"}"#;
    assert!(Scrape::of(ports[1], &cbc).values.contains_key(cipher));
}

#[test]
fn each_option_of_the_exporter_works_or_is_named_as_lacking() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let folder = empty_folder("blackbox-options");
    let (mut servers, more) =
        (Servers::start(&folder), applications::Servers::start("blackbox-more"));
    servers.ports.extend([
        ("API", more.web),
        ("SECURE_API", more.secure_web),
        ("SECURE_WS", more.secure_ws),
    ]);
    fs::copy(more.folder.join("ca.pem"), folder.join("applications.pem")).unwrap();
    fs::write(folder.join("client-secret"), applications::SECRET).unwrap();
    let mut text = fill(include_str!("blackbox/every_option.yml"), &servers.ports);
    for name in ["root.pem", "good.pem", "good.key", "client-secret"] {
        let pem = fs::read_to_string(folder.join(name)).unwrap();
        text = text.replace(&format!("<{name}>"), &format!("{pem:?}"));
    }
    fs::write(folder.join("blackbox.yml"), &text).unwrap();
    fs::write(folder.join("secret"), "secret").unwrap();
    fs::write(folder.join("deflated"), b"\x01\x02\0\xfd\xffok").unwrap();
    let [port] = free_ports();
    let mut command = Command::new("env");
    command.current_dir(&folder).arg(fill("HTTP_PROXY=http://127.0.0.1:CLOSED", &servers.ports));
    command.args([BINARY, &format!("--web.listen-address=127.0.0.1:{port}")]);
    let mut process = Process::start(&folder, "rollcall-blackbox", &command);
    // The warnings come before this line.
    let log = folder.join("rollcall-blackbox.log");
    process.wait_ready(|| fs::read_to_string(&log).unwrap().contains("Listening"));
    let checked = command.arg("--config.check").output().unwrap();
    assert!(checked.status.success(), "{checked:?}");
    let checked = String::from_utf8(checked.stdout).unwrap();

    assert!(!get(port, "/config").text().contains(applications::SECRET));

    let modules = Regex::new(r"(?m)^  (\w+):(?: # (works with|lacks) (.*))?").unwrap();
    for module in modules.captures_iter(&text) {
        let (name, works, what) = (&module[1], &module[2] == "works with", &module[3]);
        let target = encode(if works { what } else { "127.0.0.1" });
        let log = get(port, &format!("/probe?module={name}&target={target}&debug=true")).text();
        if name == "icmp" && log.contains("ping_group_range") {
            println!("NOT TRIED: this user may not ping");
            continue;
        }
        assert!(log.contains(&format!("\nprobe_success {}\n", u8::from(works))), "{log}");
        let warning = format!("probes of module `{name}` will fail");
        let says = |text: &str, start: &str| {
            text.lines().any(|line| line.split_once(start).is_some_and(|it| it.1.contains(what)))
        };
        if works {
            assert!(!checked.contains(&warning), "{checked}");
        } else {
            assert!(
                says(&checked, &warning) && says(&process.log(), &warning),
                "{name}: {checked}"
            );
            assert!(says(&log, "Probe failed"), "{log}");
        }
    }
}

#[test]
fn modules_tell_broken_websockets_and_token_servers_from_working_ones() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let servers = applications::Servers::start("blackbox-applications");
    let api = |client| json!({ "prober": "http", "http": { "oauth2": servers.oauth2(client) } });
    let modules = json!({ "modules": {
        "api": api("api"),
        "late": api("late"),
        "ws": { "prober": "websocket" },
        "private": { "prober": "websocket", "websocket": { "http_config": { "oauth2": servers.oauth2("ws") } } },
        "ping": { "prober": "websocket", "websocket": { "query_response": [{ "send": "ping" }, { "expect": "pong" }] } },
    } });
    fs::write(servers.folder.join("blackbox.yml"), modules.to_string()).unwrap();
    let [port] = free_ports();
    let _process = monitoring::start(&servers.folder, BINARY, port, "/-/healthy", &[]);
    let room = |path: &str| format!("ws://127.0.0.1:{}{path}", servers.ws);
    // Success, status, upgraded, and failed due to an expression.
    for (module, target, expected) in [
        ("ws", room("/"), "1 101 1 0"),
        ("ws", room("/gone"), "0 404 0 0"),
        ("ws", room("/private"), "0 401 0 0"),
        ("ws", format!("127.0.0.1:{port}/-/healthy"), "0 200 0 0"),
        ("private", room("/private"), "1 101 1 0"),
        ("ping", room("/"), "0 101 1 1"),
        ("ping", room("/crash"), "0 101 1 1"),
    ] {
        let values = Scrape::of(port, &format!("module={module}&target={target}")).values;
        let own = ["status_code", "connection_upgraded", "failed_due_to_regex"]
            .map(|name| values[&format!("probe_websocket_{name}")].to_string());
        let found = format!("{} {}", values["probe_success"], own.join(" "));
        assert_eq!(found, expected, "{module} {target}");
    }

    let query = |module: &str| format!("module={module}&target={}", servers.url("/api"));
    let works = || Scrape::of(port, &query("api")).is_success();
    assert!(works() && works());
    assert_eq!(servers.count("tokens api"), 1);
    servers.send("PUT", "/revoke");
    assert!(works());
    assert_eq!(servers.count("tokens api"), 2);
    servers.send("PUT", "/break/token");
    assert!(works());
    let log = get(port, &format!("/probe?{}&debug=true", query("late"))).text();
    let cause = format!("the OAuth2 token server {} fails", servers.url("/token"));
    assert!(log.contains(&cause) && log.contains("\nprobe_success 0\n"), "{log}");
}
