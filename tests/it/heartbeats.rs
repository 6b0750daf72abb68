//! Scheduled jobs that report with curl. `crates/agent/src/tests/jobs.rs` tests their timing.

use std::{fs, io::Write as _, net::TcpStream, path::Path, process::Command};

use serde_json::Value;

use crate::support::{
    daemon::{Daemon, program, temporary_folder},
    wait::wait_for,
};

const TOKEN: &str = "0123456789abcdef-backup";

/// `printf abc | sha256sum`
const ABC: &str = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";

/// The status of the response, and its body.
fn curl(url: &str, options: &[&str]) -> (u16, String) {
    let mut curl = Command::new("curl");
    curl.args(["-q", "-sS", "--noproxy", "*", "-w", "%{http_code}", url]).args(options);
    let text = String::from_utf8(curl.output().unwrap().stdout).unwrap();
    let (body, status) = text.split_at(text.len() - 3);
    (status.parse().unwrap(), body.to_owned())
}

/// The status and the output of a job.
fn said(daemon: &Daemon, job: &str) -> String {
    let check = &daemon.json("/v1/agent/checks")[format!("{job}:heartbeat")];
    let [status, output] = ["Status", "Output"].map(|key| check[key].as_str().unwrap());
    format!("{status} {output}").trim_end().to_owned()
}

fn start(folder: &Path, config: &str) -> Daemon {
    fs::write(folder.join("backup.token"), format!("{TOKEN}\n")).unwrap();
    fs::write(folder.join("rollcall.yml"), config).unwrap();
    Daemon::start(folder, Some(&folder.join("rollcall.yml")))
}

/// The last report is a failure.
fn report_in_every_way(daemon: &Daemon, job: &str) {
    let url = format!("http://{}/heartbeat/{job}/{TOKEN}", daemon.http);
    assert_eq!(said(daemon, job), "passing");
    for (end, options, expected) in [
        ("/fail", &[][..], "critical the job has failed"),
        ("", &[], "passing the job has succeeded"),
        ("?status=down&msg=no+space&ping=", &[], "critical the job has failed: no space"),
        ("?status=up&msg=OK&ping=", &[], "passing the job has succeeded: OK"),
        ("?success=false&error=timeout", &["-X", "POST"], "critical the job has failed: timeout"),
        ("?success=true", &["-X", "POST"], "passing the job has succeeded"),
        ("/fail?status=up", &[], "critical the job has failed"),
        ("/0", &["-d", "12 files\n"], "passing the job has succeeded: 12 files"),
        ("/3", &["-d", "disk full"], "critical the job has failed with exit status 3: disk full"),
    ] {
        assert_eq!(curl(&format!("{url}{end}"), options), (200, "OK\n".to_owned()));
        assert_eq!(said(daemon, job), expected);
    }
    assert_eq!(curl(&format!("{url}/end"), &[]).0, 400);
    assert_eq!(curl(&format!("{url}x"), &[]), curl(&url.replacen(job, "other", 1), &[]));
}

#[test]
fn a_job_reports_success_and_failure_and_both_outlast_a_reload_and_a_kill() {
    if !rollcall_testing::is_installed(&["curl"]) {
        return;
    }
    let folder = temporary_folder().unwrap();
    let config = "heartbeats:
  - { name: backup, cron: '30 2 * * *', time_zone: Europe/Berlin, grace: 1h, token_file: backup.token }
  - { name: sync, ttl: 1h, token_file: backup.token }
";
    let daemon = start(folder.path(), config);
    for job in ["backup", "sync"] {
        report_in_every_way(&daemon, job);
    }
    let failed = "critical the job has failed with exit status 3: disk full";
    fs::write(folder.path().join("backup.token"), "another-token-than-before").unwrap();
    assert_eq!(daemon.request("POST", "/-/reload").status, 200);
    assert_eq!(curl(&format!("http://{}/heartbeat/sync/{TOKEN}", daemon.http), &[]).0, 404);
    assert_eq!([said(&daemon, "backup"), said(&daemon, "sync")], [failed; 2]);
    drop(daemon);
    let daemon = start(folder.path(), config);
    assert_eq!([said(&daemon, "backup"), said(&daemon, "sync")], [failed; 2]);
    assert_eq!(curl(&format!("http://{}/heartbeat/backup/{TOKEN}", daemon.http), &[]).0, 200);
    assert_eq!(said(&daemon, "backup"), "passing the job has succeeded");
    assert!(!(daemon.process.log() + &daemon.get("/metrics").text()).contains(TOKEN));
}

#[test]
fn a_report_counts_whatever_becomes_of_its_log() {
    if !rollcall_testing::is_installed(&["curl"]) {
        return;
    }
    let folder = temporary_folder().unwrap();
    let daemon =
        start(folder.path(), "heartbeats: [{ name: job, ttl: 1h, token_file: backup.token }]");
    let (url, log) =
        (format!("http://{}/heartbeat/job/{TOKEN}", daemon.http), folder.path().join("log"));
    fs::write(&log, "copied one more file\n".repeat(4_000_000)).unwrap();
    let data = format!("@{}", log.display());
    for (code, header) in
        [(1, "Expect:"), (2, "Transfer-Encoding: chunked"), (3, "Idempotency-Key: a")]
    {
        let answer = curl(&format!("{url}/{code}"), &["--data-binary", &data, "-H", header]);
        assert_eq!(answer, (200, "OK\n".to_owned()));
        let said = said(&daemon, "job");
        assert!(
            said.starts_with(&format!(
                "critical the job has failed with exit status {code}: copied"
            ))
        );
        assert!(said.ends_with('…') && said.len() == "critical ".len() + 4096, "{}", said.len());
    }
    let mut stream = TcpStream::connect(daemon.http).unwrap();
    write!(stream, "POST /heartbeat/job/{TOKEN} HTTP/1.1\r\nhost: localhost\r\ncontent-length: 999999\r\n\r\nfine").unwrap();
    wait_for("half a log counts", || said(&daemon, "job") == "passing the job has succeeded: fine");
}

/// The first block of a language in a section of the recipes.
fn recipe(heading: &str, language: &str) -> String {
    let recipes = include_str!("../../docs/recipes.md");
    let (_, section) = recipes.split_once(heading).unwrap();
    let (_, block) = section.split_once(&format!("```{language}\n")).unwrap();
    block.split_once("```").unwrap().0.to_owned()
}

#[test]
fn the_recipe_for_a_job_shows_and_exports_how_long_it_takes() {
    if !rollcall_testing::is_installed(&["curl"]) {
        return;
    }
    let folder = temporary_folder().unwrap();
    let config = recipe("## [A scheduled job]", "yaml").replace("/etc/rollcall/", "");
    let daemon = start(folder.path(), &config.replace("sync.token", "backup.token"));
    let script =
        recipe("## [A scheduled job]", "sh").replace("127.0.0.1:8500", &daemon.http.to_string());
    let job = "backup() { until [ -e done ]; do sleep 0.05; done; return 3; }\n";
    let mut shell = Command::new("sh");
    shell.args(["-c", &(job.to_owned() + &script.replace("backup.sh", "backup"))]);
    let mut shell =
        shell.current_dir(folder.path()).env("TOKEN", TOKEN).env("no_proxy", "*").spawn().unwrap();
    let metric =
        |name| daemon.metric(&format!("rollcall_job_{name}_seconds{{service_name=\"backup\"}}"));
    let page = || daemon.get("/ui/instance?id=backup").text();
    wait_for("it has begun", || metric("start_timestamp").is_some());
    assert!(page().contains("a run began"));
    assert_eq!((said(&daemon, "backup").as_str(), metric("duration")), ("passing", None));
    fs::write(folder.path().join("done"), "").unwrap();
    assert!(shell.wait().unwrap().success());
    assert!(
        said(&daemon, "backup")
            .starts_with("critical the job has failed with exit status 3 after ")
    );
    assert!(metric("duration") > Some(0.0) && metric("start_timestamp").is_none());
    assert!(page().contains("Last run took") && !page().contains("a run began"));
}

#[test]
fn the_recipe_for_a_cron_job_has_the_days_of_kubernetes_and_warns_without_its_dialect() {
    let folder = temporary_folder().unwrap();
    let config =
        recipe("## A Kubernetes CronJob", "yaml").replace("/etc/rollcall/report", "backup");
    // The daemon shows the usual time between the first runs of 1970: on 1, 3, 5 and 7 January.
    // In a crontab they are on 5 and 19 January, and on 9 and 23 February.
    for (dialect, days) in
        [("cron_dialect: kubernetes", 2.0), ("cron_dialect: crontab", 14.0), ("", 14.0)]
    {
        let daemon = start(folder.path(), &config.replace("cron_dialect: kubernetes", dialect));
        let metrics = daemon.get("/metrics");
        let metrics = metrics.text();
        let line = metrics.lines().find(|it| {
            it.starts_with(
                "rollcall_check_interval_seconds{check=\"heartbeat\",service_name=\"report\"",
            )
        });
        assert_eq!(line.unwrap().rsplit(' ').next().unwrap().parse(), Ok(days * 86_400.0));
        let output = program()
            .current_dir(folder.path())
            .args(["validate", "rollcall.yml"])
            .output()
            .unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(output.status.success(), "{text}");
        assert_eq!(text.contains("start this job on different days"), dialect.is_empty(), "{text}");
    }
}

#[test]
fn a_silent_job_turns_critical_and_opens_an_incident() {
    if !rollcall_testing::is_installed(&["curl"]) {
        return;
    }
    let folder = temporary_folder().unwrap();
    let config = format!(
        "heartbeats:
  - {{ name: often, cron: '* * * * * *', time_zone: UTC, grace: 1s, sha256: {ABC} }}
  - {{ name: sync, ttl: 1s, sha256: {ABC} }}
"
    );
    let daemon = start(folder.path(), &config);
    wait_for("a run is missed", || said(&daemon, "often").contains("has not reported within 1s"));
    wait_for("the time is over", || said(&daemon, "sync") == "critical TTL expired");
    wait_for("an incident tells of it", || {
        daemon.get("/v1/rollcall/incidents?open").text().contains("has not reported within 1s")
    });
    assert_eq!(curl(&format!("http://{}/heartbeat/often/abc", daemon.http), &[]).0, 200);
    let events = daemon.get("/v1/rollcall/events");
    assert!(events.text().contains("the job has succeeded"), "{}", events.text());
}

#[test]
fn the_listener_for_jobs_serves_nothing_else_and_needs_no_role() {
    if !rollcall_testing::is_installed(&["curl"]) {
        return;
    }
    let folder = temporary_folder().unwrap();
    let config = "heartbeat_listen: 127.0.0.1:0
auth: { anonymous_role: reader }
heartbeats: [{ name: backup, ttl: 1h, token_file: backup.token }]
";
    let daemon = start(folder.path(), config);
    let address = || {
        let log = daemon.process.log();
        let line = log.lines().find(|line| line.contains("\"Listening\""))?;
        let line: Value = serde_json::from_str(line).ok()?;
        Some(line["heartbeats"].as_str()?.to_owned())
    };
    wait_for("the log has the address", || address().is_some());
    let base = format!("http://{}", address().unwrap());
    for path in ["/", "/metrics", "/v1/agent/checks", "/ui/status", "/heartbeat/backup/abc"] {
        assert_eq!(curl(&format!("{base}{path}"), &[]).0, 404, "{path}");
    }
    assert_eq!(curl(&format!("{base}/heartbeat/backup/{TOKEN}/fail"), &[]).0, 200);
    assert_eq!(said(&daemon, "backup"), "critical the job has failed");
}

#[test]
fn what_is_wrong_with_a_job_is_named() {
    let folder = temporary_folder().unwrap();
    let (token, cron) = (format!("sha256: {ABC}"), "time_zone: UTC, grace: 1m, cron");
    let cases = [
        (token.clone(), "exactly one of `ttl` and `cron`"),
        ("ttl: 1h".to_owned(), "exactly one of `token_file`, `sha256` and `token`"),
        ("ttl: 1h, token: short".to_owned(), "`token` must have 16 to 4096 characters"),
        ("ttl: 1h, token_file: absent".to_owned(), "cannot read `absent`"),
        (format!("{token}, ttl: 0s"), "`ttl` must be between 1s and 400d"),
        (format!("{token}, ttl: 1h, grace: 1m"), "`grace` needs `cron`"),
        (format!("{token}, cron: '@daily', grace: 1m"), "`cron` needs `time_zone`"),
        (format!("{token}, cron: '@daily', time_zone: UTC"), "`cron` needs `grace`"),
        (format!("{token}, {cron}: '61 * * * *'"), "invalid cron expression"),
        (format!("{token}, {cron}: '@every 0s'"), "it is too short"),
        (format!("{token}, {cron}: 'CRON_TZ=Asia/Tokyo @daily'"), "is not the zone in `cron`"),
        (format!("{token}, ttl: 1h, cron_dialect: crontab"), "`cron_dialect` needs `cron`"),
        (format!("{token}, {cron}: '0 0 30 2 *'"), "matches no date"),
        (format!("{token}, {cron}: '{}0 * * * *'", "1,".repeat(200)), "at most 256 bytes"),
        (format!("{token}, ttl: 1h"), "the service `taken` is defined twice"),
    ];
    let jobs = cases.iter().map(|(keys, _)| format!("  - {{ name: taken, {keys} }}\n"));
    let config = "heartbeat_listen: 0.0.0.0:8510\nservices: [{ name: taken }]\nheartbeats:\n";
    let file = folder.path().join("rollcall.yml");
    fs::write(&file, config.to_owned() + &jobs.collect::<String>()).unwrap();
    let output = program().current_dir(folder.path()).arg("validate").arg(file).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(!output.status.success());
    let open = "`heartbeat_listen` would be open to other hosts, without TLS";
    for expected in cases.iter().map(|(_, expected)| *expected).chain([open]) {
        assert!(text.contains(expected), "{expected}\n{text}");
    }
}
