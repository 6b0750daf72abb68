//! The daemon sends alerts to a real pair of Alertmanagers, beside a real Prometheus with the
//! shipped rules, and changes of status to a webhook.

use std::{fs, net::TcpListener, path::Path, thread, time::Duration};

use serde_json::Value;

use crate::{
    dashboards,
    http::{encode, get_json},
    monitoring::{self, rewrite, shipped},
    rig::{PAGE_HOLD, empty_folder, free_ports, wait_for, wait_until},
    sink::Sink,
    support::{
        daemon::{Daemon, Launcher},
        process::Process,
    },
};

const SOON: Duration = Duration::from_secs(40);

/// Longer than the shortened rules take to fire and Alertmanager takes to pass that on.
const QUIET: Duration = Duration::from_secs(10);

/// Two Alertmanagers with the shipped routes and no wait for pages, which gossip with each other.
fn start_pair(folder: &Path, ports: [u16; 2], sink: u16) -> [Process; 2] {
    let config = rewrite(&shipped("alertmanager.yml"), |key, old| match key {
        "group_wait" if old == "2s" => Some("0s"),
        "group_wait" => Some("2s"),
        "group_interval" => Some("3s"),
        _ => None,
    });
    let config = config.replace("127.0.0.1:9099", &format!("127.0.0.1:{sink}"));
    fs::write(folder.join("alertmanager.yml"), config).unwrap();
    let gossip: [u16; 2] = free_ports();
    let pair = [0, 1].map(|n| {
        let args = [
            "--config.file=alertmanager.yml".to_owned(),
            format!("--storage.path=alertmanager-{n}"),
            format!("--cluster.listen-address=127.0.0.1:{}", gossip[n]),
            format!("--cluster.peer=127.0.0.1:{}", gossip[0]),
            "--cluster.peer-timeout=2s".to_owned(),
            "--cluster.gossip-interval=50ms".to_owned(),
        ];
        let args = args.each_ref().map(String::as_str);
        monitoring::start(folder, "prometheus-alertmanager", ports[n], "/-/ready", &args)
    });
    wait_until("the Alertmanagers have met", SOON, || {
        ports.iter().all(|port| {
            let cluster = &get_json(*port, "/api/v2/status")["cluster"];
            cluster["status"] == "ready" && cluster["peers"].as_array().unwrap().len() == 2
        })
    });
    pair
}

fn start_prometheus(folder: &Path, port: u16, daemon: u16, [a, b]: [u16; 2]) -> Process {
    monitoring::write_rules(folder);
    let config = format!(
        "global: {{ scrape_interval: 1s, evaluation_interval: 1s, external_labels: {{ replica: a }} }}
rule_files: [rollcall.rules.yml, rollcall.alerts.yml]
alerting: {{ alertmanagers: [{{ static_configs: [{{ targets: ['127.0.0.1:{a}', '127.0.0.1:{b}'] }}] }}] }}
scrape_configs: [{{ job_name: rollcall, static_configs: [{{ targets: ['127.0.0.1:{daemon}'] }}] }}]"
    );
    fs::write(folder.join("prometheus.yml"), config).unwrap();
    let args = ["--config.file=prometheus.yml", "--storage.tsdb.path=prometheus"];
    monitoring::start(folder, "prometheus", port, "/-/ready", &args)
}

/// The notifications about outages so far, as `receiver status alert service`.
fn outages(sink: &Sink) -> Vec<String> {
    let about_outages = sink.heard().into_iter().filter(|heard| {
        ["RollcallCheckDown", "RollcallTargetDown"].contains(&heard.label("alertname"))
    });
    about_outages
        .map(|it| {
            let (name, service) = (it.label("alertname"), it.label("service_name"));
            format!("{} {} {name} {service}", it.receiver, it.status())
        })
        .collect()
}

#[test]
fn the_daemon_alerts_once_per_outage_through_a_pair_of_alertmanagers() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let folder = empty_folder("direct");
    let [http, prometheus, hook, first, second, web, db] = free_ports();
    let sink = Sink::start(hook);
    let [mut lost, _kept] = start_pair(&folder, [first, second], hook);
    let start = |services: &[(&str, u16)]| -> Daemon {
        let services = services.iter().map(|(name, port)| {
            format!("- {{ name: {name}, checks: [{{ tcp: '127.0.0.1:{port}' }}] }}\n")
        });
        let config = format!(
            "listen: {{ http: '127.0.0.1:{http}', grpc: '127.0.0.1:0', dns: off }}
log: {{ format: json }}
alertmanagers: ['http://127.0.0.1:{first}', 'http://127.0.0.1:{second}']
alerting: {{ resend_interval: 5s }}
webhooks: [{{ url: 'http://127.0.0.1:{hook}/changes', services: [web] }}]
check_defaults: {{ interval: 1s, timeout: 500ms, tripwire: false }}
services:\n{}",
            services.collect::<String>()
        );
        Launcher::new().files_in(&folder, &config).unwrap().ready()
    };
    let serve = |port| TcpListener::bind(("127.0.0.1", port)).unwrap();
    let (web_server, db_server) = (serve(web), serve(db));
    let daemon = start(&[("web", web), ("db", db)]);
    let _prometheus = start_prometheus(&folder, prometheus, http, [first, second]);
    let query = |expr: &str| -> Vec<Value> {
        let answer = get_json(prometheus, &format!("/api/v1/query?query={}", encode(expr)));
        answer["data"]["result"].as_array().unwrap().clone()
    };
    wait_until("Prometheus scrapes", SOON, || query("rollcall_alerts_direct == 1").len() == 2);
    let mut expected = Vec::new();
    let mut hear_within = |line: &str, limit| {
        expected.push(line.to_owned());
        wait_for(line, limit, || {
            let heard = outages(&sink);
            if heard.len() >= expected.len() { Ok(()) } else { Err(format!("{heard:?}")) }
        });
        expected.clone()
    };

    drop(web_server);
    let so_far = hear_within("page firing RollcallCheckDown web", SOON);
    let page = sink.heard().into_iter().find(|it| it.label("service_name") == "web").unwrap();
    assert_eq!(page.annotation("reason"), "connection_refused");
    assert_eq!(page.annotation("address"), format!("127.0.0.1:{web}"));
    thread::sleep(QUIET);
    assert_eq!(outages(&sink), so_far, "neither the peer nor the rules repeat it");
    let panels = dashboards::queries().into_iter();
    for panel in panels.filter(|it| it.title.starts_with("Notif") || it.title == "Open circuits") {
        assert_eq!(query(&panel.expr).len(), 3, "{}: one series for each receiver", panel.title);
    }

    lost.kill();
    drop(db_server);
    hear_within("page firing RollcallCheckDown db", SOON);
    // One outage ends, and the other goes on, while the daemon is down.
    daemon.stop();
    let daemon = start(&[("web", web)]);
    // A service that is missing after a restart counts as removed only after a minute.
    hear_within("page resolved RollcallCheckDown db", Duration::from_secs(60) + PAGE_HOLD + SOON);
    let _web_server = serve(web);
    let all = hear_within("page resolved RollcallCheckDown web", PAGE_HOLD + SOON);
    thread::sleep(QUIET);
    assert_eq!(outages(&sink), all);

    let changes = sink.posts("changes").into_iter();
    let changes: Vec<_> = changes.map(|it| format!("{} {}", it["service"], it["to"])).collect();
    assert_eq!(changes, [r#""web" "critical""#, r#""web" "passing""#]);
    let circuit =
        format!("rollcall_outbound_circuit_open{{destination=\"http://127.0.0.1:{first}\"}}");
    assert_eq!(daemon.metric(&circuit), Some(1.0));
}
