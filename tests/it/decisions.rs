//! The release gate, replays and tag expiry, with a daemon, its commands and servers on loopback.

use std::{
    fmt::Write as _,
    fs,
    process::{Output, Stdio},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    thread,
    time::Duration,
};

use serde_json::{Value, json};
use tokio::{net::TcpStream, time::sleep};

use crate::{
    fixture::write_config,
    support::{
        daemon::{Daemon, program, temporary_folder, unused_address},
        responder::web::Web,
        responder::{Idle, OK_AND_CLOSE, Responder, listen_on_ports, read_request, respond},
        wait::wait_for,
    },
};

const BROKEN: &[u8] = b"HTTP/1.1 500 So\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";

/// Runs a command line, whose words have no spaces, against a daemon.
fn run(daemon: &Daemon, line: &str) -> Output {
    let address = daemon.http.to_string();
    program().args(line.split(' ')).args(["--http-addr", &address]).output().unwrap()
}

fn code_and_text(output: &Output) -> (Option<i32>, String) {
    (output.status.code(), String::from_utf8([&*output.stdout, &*output.stderr].concat()).unwrap())
}

fn json_of(daemon: &Daemon, line: &str) -> Value {
    let output = run(daemon, &format!("{line} --json"));
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"))
}

/// Three servers of each version. `same` is like `old`, `slow` takes twice as long, and `flaky` fails
/// one request in twenty.
fn versions() -> (Responder, String) {
    const VERSIONS: [&str; 4] = ["old", "same", "slow", "flaky"];
    let responder = Responder::start(listen_on_ports(12).unwrap(), Idle::Sleep, |n| {
        let (version, requests) = (VERSIONS[n / 3], Arc::new(AtomicUsize::new(n * 7)));
        // Equal instances are not quite equal.
        let millis = [38, 40, 43][n % 3] * if version == "slow" { 2 } else { 1 };
        move |mut stream: TcpStream| {
            let fails = version == "flaky" && requests.fetch_add(1, Relaxed).is_multiple_of(20);
            async move {
                read_request(&mut stream).await?;
                sleep(Duration::from_millis(millis)).await;
                respond(&mut stream, if fails { BROKEN } else { OK_AND_CLOSE }).await
            }
        }
    });
    let responder = responder.unwrap();
    let mut config = String::from(
        "services:\n  - name: web\n    checks:\n      - { http: {}, interval: 125ms, timeout: 5s, \
         allow_fast_interval: true }\n    instances:\n",
    );
    for (n, address) in responder.addresses.iter().enumerate() {
        let (port, meta) = (address.port(), format!("{{ version: {} }}", VERSIONS[n / 3]));
        writeln!(config, "      - {{ id: w{n}, address: 127.0.0.1, port: {port}, meta: {meta} }}")
            .unwrap();
    }
    (responder, config)
}

fn gate(version: &str, more: &str) -> String {
    format!("gate --service web --baseline version=old --canary version={version} {more}")
}

#[test]
fn the_gate_rolls_back_errors_and_latency_and_lets_an_equal_canary_go() {
    let ((_servers, config), folder) = (versions(), temporary_folder().unwrap());
    let file = folder.path().join("rollcall.yml");
    fs::write(&file, config + "recording: { services: [web] }\n").unwrap();
    let daemon = Daemon::start(folder.path(), Some(&file));
    let cases = [
        ("same", 0, "go: the canary is within the tolerances"),
        ("slow", 1, "roll back: the canary has a higher latency (http)"),
        ("flaky", 1, "roll back: the canary has a higher error rate (http)"),
        ("none", 3, "too little evidence: no instance that matches the canary was probed"),
    ];
    let address = &daemon.http.to_string();
    thread::scope(|scope| {
        for (version, code, headline) in cases {
            scope.spawn(move || {
                let line = gate(version, &format!("--for 15s --http-addr {address}"));
                let (exit, text) =
                    code_and_text(&program().args(line.split(' ')).output().unwrap());
                println!("{text}");
                assert_eq!((exit, text.lines().next()), (Some(code), Some(headline)), "{text}");
            });
        }
    });
    let report = json_of(&daemon, &gate("flaky", "--last 1m"));
    let rate = report["checks"][0]["canary"]["error_rate"].as_f64().unwrap();
    assert!(report["verdict"] == "rollback" && (0.04..0.06).contains(&rate), "{report}");
    let tolerant = run(&daemon, &gate("slow", "--last 1m --latency-tolerance 150%"));
    assert_eq!(tolerant.status.code(), Some(0), "{tolerant:?}");

    for (version, verdict) in [("same", "go"), ("slow", "rollback"), ("none", "inconclusive")] {
        // Argo Rollouts needs 200 whatever the verdict.
        let query = format!("service=web&baseline=version=old&canary=version={version}&last=1m");
        assert_eq!(daemon.json(&format!("/v1/rollcall/gate?{query}"))["verdict"], verdict);
        // Flagger sees only the status.
        for expect in [None, Some("rollback")] {
            let canary = format!("version={version}");
            let mut metadata = json!({"canary": canary, "baseline": "version=old", "last": "1m"});
            if let Some(expect) = expect {
                metadata["expect"] = expect.into();
            }
            let body = json!({"name": "web", "namespace": "shop", "phase": "Progressing",
                "checksum": "85d557f47b", "metadata": metadata});
            let response = daemon.send("POST", "/v1/rollcall/gate", &body.to_string());
            let status = if expect.unwrap_or("go") == verdict { 200 } else { 412 };
            assert_eq!(response.status, status, "{body}: {}", response.text());
        }
    }
}

#[test]
fn flagger_judges_a_revision_by_its_own_probes() {
    let is_up = Arc::new(std::sync::atomic::AtomicBool::new(false));
    let is_canary_up = Arc::clone(&is_up);
    let servers = Responder::start(listen_on_ports(2).unwrap(), Idle::Sleep, move |n| {
        let is_up = Arc::clone(&is_canary_up);
        move |mut stream: TcpStream| {
            let passes = n == 0 || is_up.load(Relaxed);
            async move {
                read_request(&mut stream).await?;
                respond(&mut stream, if passes { OK_AND_CLOSE } else { BROKEN }).await
            }
        }
    });
    let servers = servers.unwrap();
    let instances = ["primary", "canary"].iter().zip(&servers.addresses).map(|(track, at)| {
        json!({"id": track, "address": "127.0.0.1", "port": at.port(), "meta": {"track": track}})
    });
    let check =
        json!({"http": {}, "interval": "125ms", "timeout": "20s", "allow_fast_interval": true});
    let service =
        json!({"name": "web", "checks": [check], "instances": instances.collect::<Vec<_>>()});
    let daemon =
        Daemon::temporary(&format!("recording: {{ services: [web] }}\nservices: [{service}]"))
            .unwrap();
    let ask = |checksum: &str| {
        let metadata = json!({"canary": "track=canary", "baseline": "track=primary", "last": "5m"});
        let body = json!({"name": "web", "checksum": checksum, "metadata": metadata}).to_string();
        let report: Value =
            serde_json::from_str(&daemon.send("POST", "/v1/rollcall/gate", &body).text()).unwrap();
        report["checks"][0]["canary"]["error_rate"].as_f64()
    };
    let canary_is = |status: &str| {
        wait_for(status, || daemon.json("/v1/agent/checks")["canary:http"]["Status"] == status);
    };
    let query = "service=web&canary=track=canary&baseline=track=primary&last=5m";
    wait_for("the canary has failed for a while", || {
        let report = daemon.json(&format!("/v1/rollcall/gate?{query}"));
        report["checks"][0]["canary"]["probes"].as_u64() > Some(5)
    });
    is_up.store(true, Relaxed);
    canary_is("passing");
    wait_for("the time without pods does not count", || ask("a") == Some(0.0));
    is_up.store(false, Relaxed);
    canary_is("critical");
    assert!(ask("a") > Some(0.0), "its own failures count");
    is_up.store(true, Relaxed);
    canary_is("passing");
    wait_for("those of the revision before do not", || ask("b") == Some(0.0));
}

#[test]
fn no_failure_of_the_gate_passes_for_a_verdict() {
    let (web, folder) = (Web::start(), temporary_folder().unwrap());
    let file = write_config(folder.path(), &[("web-1", web.address)], "");
    let daemon = Daemon::start(folder.path(), Some(&file));
    wait_for("it is probed", || !daemon.transitions().is_empty());
    for (line, said) in [
        (gate("2", "--last 1m"), "is not recorded"),
        (gate("old", "--for 1m"), "are the same"),
        (gate("2", "--for 2d"), "at most 1d"),
        (gate("2", "--error-tolerance 5"), "such as 2%"),
        (gate("2", "--for 1m").replace("web", "wbe"), "no service \"wbe\""),
    ] {
        let (code, text) = code_and_text(&run(&daemon, &line));
        assert!(code == Some(2) && text.contains(said), "{line}: {code:?} {text}");
    }
    let start = |more: &str| {
        let mut command = program();
        command.args(gate("2", more).split(' ')).stdout(Stdio::piped()).stderr(Stdio::null());
        command.spawn().unwrap()
    };
    let mut unread = start(&format!("--for 500ms --http-addr {}", daemon.http));
    let mut cut_off = start(&format!("--for 10m --http-addr {}", daemon.http));
    drop(unread.stdout.take());
    assert_eq!(unread.wait().unwrap().code(), Some(3));
    daemon.stop();
    assert_eq!(cut_off.wait().unwrap().code(), Some(69));
    let mut alone = start(&format!("--http-addr {}", unused_address().unwrap()));
    assert_eq!(alone.wait().unwrap().code(), Some(69));
}

#[test]
fn the_gate_watches_a_service_that_is_not_recorded() {
    let (old, new, daemon) = (Web::start(), Web::start(), Daemon::temporary("").unwrap());
    new.answers(500);
    for (version, web) in [("old", &old), ("new", &new)] {
        let check = json!({"HTTP": format!("http://{}/", web.address), "Interval": "1s"});
        let tags = [format!("version={version}")];
        daemon.register(&json!({"ID": version, "Name": "web", "Tags": tags, "Check": check}));
    }
    wait_for("both are probed", || daemon.transitions().len() >= 2);
    let (code, text) = code_and_text(&run(&daemon, &gate("new", "--for 10s")));
    assert_eq!(code, Some(1), "{text}");
}

/// The transitions of a run, as [`Daemon::transitions`] has them.
fn transitions(run: &Value) -> Vec<String> {
    let keys = ["instance", "check", "from", "to", "reason"];
    let line = |one: &Value| keys.map(|key| one[key].as_str().unwrap()).join(" ");
    run["transitions"].as_array().unwrap().iter().map(line).collect()
}

#[test]
fn a_replay_with_the_real_thresholds_gives_the_real_transitions_across_a_restart() {
    let (web, folder) = (Web::start(), temporary_folder().unwrap());
    let settings = "recording: { services: [web] }\ndamping: { suppress: 50000, half_life: 10s }\n";
    let file = write_config(folder.path(), &[("web-1", web.address)], settings);
    let turn = |daemon: &Daemon, code, status: &str| {
        web.answers(code);
        wait_for(status, || daemon.json("/v1/rollcall/services")[0]["status"] == status);
    };
    let daemon = Daemon::start(folder.path(), Some(&file));
    for (code, status) in [(200, "passing"), (500, "critical"), (429, "warning"), (200, "passing")]
    {
        turn(&daemon, code, status);
    }
    assert!(run(&daemon, "maint on web-1").status.success());
    turn(&daemon, 200, "maintenance");
    assert!(run(&daemon, "maint off web-1").status.success());
    turn(&daemon, 500, "critical");
    daemon.stop();
    let daemon = Daemon::start(folder.path(), Some(&file));
    turn(&daemon, 200, "passing");

    let report = json_of(&daemon, "replay --service web");
    assert_eq!(transitions(&report["replayed"]), daemon.transitions());
    assert!(daemon.transitions().len() >= 8, "{report}");
    let report = json_of(&daemon, "replay --service web --failures-before-critical 1");
    assert_eq!(transitions(&report["real"]), daemon.transitions());
    let median = |run: &str| report[run]["median_detection_seconds"].as_f64().unwrap();
    assert!(median("replayed") < median("real"), "{report}");
    let report = json_of(&daemon, "replay --service web --failures-before-critical 9999");
    assert_eq!(report["replayed"]["outages"], 0);
    let (_, text) = code_and_text(&run(&daemon, "replay --service web"));
    println!("{text}");
    assert!(text.contains("web-1:http  passing      critical"), "{text}");
    for (line, said) in [
        ("replay --service db", "add it to `recording.services`"),
        ("replay --service web --failures-before-warning 4", "is higher than"),
    ] {
        let (code, text) = code_and_text(&run(&daemon, line));
        assert!(code == Some(1) && text.contains(said), "{text}");
    }

    let bounded = settings.replace("[web]", "[web], max_results: 5");
    write_config(folder.path(), &[("web-1", web.address)], &bounded);
    assert!(run(&daemon, "reload").status.success());
    assert_eq!(json_of(&daemon, "replay --service web")["results"], 5);
}

#[test]
fn tags_expire_by_tier_and_failure_rate_but_not_in_a_dry_run_nor_those_of_a_file() {
    let (web, folder) = (Web::start(), temporary_folder().unwrap());
    let file = folder.path().join("rollcall.yml");
    let config =
        "services: [{ name: db, instances: [{ id: db, address: 127.0.0.1, tags: [tmp-a] }] }]
tag_expiry:
  core: [tmp-keep]
  operational: { patterns: [deploy], ttl: 1h, failing_ttl: 1s }
  temporary: { patterns: ['tmp-*'], ttl: 1s }
  interval: 100ms
";
    fs::write(&file, format!("{config}  dry_run: true\n")).unwrap();
    let daemon = Daemon::start(folder.path(), Some(&file));
    for (id, address) in [("up", web.address), ("down", unused_address().unwrap())] {
        let check = json!({"TCP": address.to_string(), "Interval": "1s"});
        let (tags, meta) = (["tmp-a", "tmp-keep"], json!({"deploy": "7", "version": "2"}));
        daemon.register(&json!({"ID": id, "Name": id, "Tags": tags, "Meta": meta, "Check": check}));
    }
    let expired = |daemon: &Daemon| {
        let report = daemon.json("/v1/rollcall/tag-expiry");
        let items = report["items"].as_array().unwrap().iter().filter(|one| one["expired"] == true);
        items.map(|one| format!("{} {}", one["instance"], one["name"])).collect::<Vec<_>>()
    };
    let labels = |daemon: &Daemon, id: &str| {
        let instance = &daemon.json(&format!("/v1/health/service/{id}"))[0]["Service"];
        format!("{} {}", instance["Tags"], instance["Meta"])
    };
    let due = [r#""down" "tmp-a""#, r#""down" "deploy""#, r#""up" "tmp-a""#];
    wait_for("three are due", || expired(&daemon) == due);
    assert_eq!(labels(&daemon, "up"), r#"["tmp-a","tmp-keep"] {"deploy":"7","version":"2"}"#);
    let (_, text) = code_and_text(&run(&daemon, "tag-expiry"));
    println!("{text}");
    assert_eq!(text.matches("now (dry run)").count(), 3, "{text}");

    drop(daemon);
    let daemon = Daemon::start(folder.path(), Some(&file));
    assert!(expired(&daemon).iter().any(|item| item == due[2]), "the time goes on after a kill");
    let index = daemon.index("/v1/catalog/service/db");
    fs::write(&file, config).unwrap();
    assert!(run(&daemon, "reload").status.success());
    wait_for("they are gone", || labels(&daemon, "down") == r#"["tmp-keep"] {"version":"2"}"#);
    assert_eq!(labels(&daemon, "up"), r#"["tmp-keep"] {"deploy":"7","version":"2"}"#);
    assert!(labels(&daemon, "db").starts_with(r#"["tmp-a"]"#));
    assert_eq!(daemon.index("/v1/catalog/service/db"), index);

    fs::write(&file, config.replace("tmp-*", "tmp-[")).unwrap();
    let (code, text) = code_and_text(&run(&daemon, "reload"));
    assert!(code == Some(1) && text.contains("invalid pattern `tmp-[`"), "{text}");
}
