//! The release gate, which compares latencies and needs enough probes within its time.

#[path = "../it/decisions/rig.rs"]
mod rig;

use std::{
    fmt::Write as _,
    fs,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    thread,
    time::Duration,
};

use serde_json::json;
use tokio::{net::TcpStream, time::sleep};

use self::rig::{BROKEN, code_and_text, gate, json_of, run};
use crate::support::{
    daemon::{Daemon, program, temporary_folder},
    responder::{Idle, OK_AND_CLOSE, Responder, listen_on_ports, read_request, respond, web::Web},
    wait::wait_for,
};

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
