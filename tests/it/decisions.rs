//! The release gate, replays and tag expiry, with a daemon, its commands and servers on loopback.

mod rig;

use std::{
    fs,
    process::Stdio,
    sync::{Arc, atomic::Ordering::Relaxed},
};

use serde_json::{Value, json};
use tokio::net::TcpStream;

use self::rig::{BROKEN, code_and_text, gate, json_of, run};
use crate::{
    fixture::write_config,
    support::{
        daemon::{Daemon, program, temporary_folder, unused_address},
        responder::web::Web,
        responder::{Idle, OK_AND_CLOSE, Responder, listen_on_ports, read_request, respond},
        wait::wait_for,
    },
};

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
        json!({"http": {}, "interval": "125ms", "timeout": "1m", "allow_fast_interval": true});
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
