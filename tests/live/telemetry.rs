//! Traces reach a receiver built on the official protobuf package, and a real Prometheus stores
//! exemplars and native histograms and discovers through `http_sd`.

use std::{fs, path::Path, process::Command, time::Duration};

use serde_json::{Value, json};

use crate::{
    http::{accepts, encode, get_json},
    monitoring,
    rig::{empty_folder, free_ports, own_python, run, wait_for, words},
    support::{
        daemon::{Daemon, Launcher, program},
        process::Process,
    },
};

const SOON: Duration = Duration::from_secs(40);

/// The receiver with its two targets.
pub(crate) struct Receiver {
    process: Process,
    pub(crate) otlp: [u16; 2],
    targets: [u16; 3],
}

impl Receiver {
    pub(crate) fn start(folder: &Path) -> Self {
        let [otlp_grpc, otlp_http, grpc, http, closed] = free_ports();
        let mut command = Command::new(own_python());
        command.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/live/otlp.py"));
        command.args([otlp_grpc, otlp_http, grpc, http].map(|port| port.to_string()));
        let mut process = Process::start(folder, "otlp", &command);
        process.wait_ready(|| accepts(http));
        Self { process, otlp: [otlp_grpc, otlp_http], targets: [grpc, http, closed] }
    }

    /// A daemon that probes the targets, and a closed port.
    fn daemon(&self, folder: &Path, settings: &str, variables: &[(&str, &str)]) -> Daemon {
        let [grpc, http, closed] = self.targets;
        let config = format!(
            "listen: {{ http: '127.0.0.1:0', grpc: '127.0.0.1:0', dns: off }}
log: {{ format: json }}
check_defaults: {{ interval: 1s, timeout: 900ms, tripwire: false }}
services:
- {{ name: rpc, checks: [{{ grpc: '127.0.0.1:{grpc}' }}] }}
- {{ name: web, tags: [a], meta: {{ app.tier: front }}, checks: [{{ http: 'http://127.0.0.1:{http}/' }}] }}
- {{ name: gone, instances: [{{ id: gone, address: 127.0.0.1, port: {closed} }}], checks: [{{ tcp: {{}} }}] }}
{settings}"
        );
        let mut command = program();
        command.envs(variables.iter().copied());
        Launcher::of(command).files_in(folder, &config).unwrap().ready()
    }

    fn lines(&self) -> Vec<Value> {
        self.process.log().lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
    }

    /// Waits for a span or a header with these fields.
    #[track_caller]
    pub(crate) fn find(&self, fields: &Value) -> Value {
        let fits = |line: &Value| fields.as_object().unwrap().iter().all(|(k, v)| line[k] == *v);
        wait_for(&fields.to_string(), SOON, || {
            self.lines().into_iter().find(fits).ok_or_else(|| self.process.log())
        })
    }
}

/// Scrapes the daemon twice: by OpenMetrics or protobuf, whichever it offers, and as a target that
/// its own `http_sd` lists.
fn start_prometheus(folder: &Path, port: u16, daemon: &Daemon) -> Process {
    let address = daemon.http;
    let config = format!(
        "global: {{ scrape_interval: 1s }}
scrape_configs:
- {{ job_name: rollcall, static_configs: [{{ targets: ['{address}'] }}] }}
- job_name: found
  http_sd_configs: [{{ url: 'http://{address}/v1/rollcall/sd?tag=a&health=passing', refresh_interval: 1s }}]"
    );
    fs::write(folder.join("prometheus.yml"), config).unwrap();
    let args = [
        "--config.file=prometheus.yml",
        "--storage.tsdb.path=prometheus",
        "--enable-feature=exemplar-storage,native-histograms",
    ];
    monitoring::start(folder, "prometheus", port, "/-/ready", &args)
}

/// The trace that an exemplar of `web` names is one whose span the target has seen.
fn follow_an_exemplar(prometheus: u16, receiver: &Receiver, series: &str, transport: &str) {
    let query = encode(&format!("{series}{{service_name='web'}}"));
    let trace = wait_for("Prometheus has an exemplar", SOON, || {
        let answer = get_json(prometheus, &format!("/api/v1/query_exemplars?query={query}"));
        let trace = answer["data"][0]["exemplars"][0]["labels"]["trace_id"].as_str();
        trace.map(str::to_owned).ok_or_else(|| answer.to_string())
    });
    let span =
        receiver.find(&json!({ "trace": trace, "name": "probe http", "transport": transport }));
    let header = format!("00-{trace}-{}-01", span["span"].as_str().unwrap());
    receiver.find(&json!({ "target": "http", "traceparent": header }));
    receiver.find(&json!({ "trace": trace, "parent": span["span"], "name": "connect" }));
    assert_eq!(span["attributes"]["http.response.status_code"], 200);
}

#[test]
fn the_daemon_sends_traces_by_http_and_exemplars_by_open_metrics() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let folder = empty_folder("open-metrics");
    let receiver = Receiver::start(&folder);
    let settings = format!(
        "traces: {{ endpoint: 'http://127.0.0.1:{}', sample: 100%, max_per_second: 1000 }}",
        receiver.otlp[1]
    );
    let daemon = receiver.daemon(&folder, &settings, &[]);
    let [prometheus] = free_ports();
    let _prometheus = start_prometheus(&folder, prometheus, &daemon);
    follow_an_exemplar(prometheus, &receiver, "rollcall_probe_duration_seconds_bucket", "http");

    let span = receiver.find(&json!({ "name": "probe grpc", "service": "rollcall" }));
    let ids = ["trace", "span"].map(|id| span[id].as_str().unwrap());
    receiver.find(&json!({ "target": "grpc", "traceparent": format!("00-{}-01", ids.join("-")) }));

    let (trace, parent) = ("ab".repeat(16), "cd".repeat(8));
    let header = format!("traceparent: 00-{trace}-{parent}-01");
    run(Command::new("curl").args(["-H", &header, &format!("{}/v1/kv/secret", daemon.http)]));
    receiver.find(&json!({ "trace": trace, "parent": parent, "name": "GET /v1/kv/{key}" }));

    let found = wait_for("Prometheus discovers", SOON, || {
        let answer = get_json(prometheus, "/api/v1/targets");
        let all = answer["data"]["activeTargets"].as_array().unwrap().iter();
        let found: Vec<_> = all.filter(|it| it["scrapePool"] == "found").cloned().collect();
        <[_; 1]>::try_from(found).map_err(|found| format!("{found:?}"))
    });
    let labels = &found[0]["discoveredLabels"];
    assert_eq!(labels["__address__"], format!("127.0.0.1:{}", receiver.targets[1]));
    let ours = ["service", "health", "tags", "metadata_app_tier"];
    let ours = ours.map(|name| labels[format!("__meta_rollcall_{name}")].as_str().unwrap());
    assert_eq!(ours, ["web", "passing", ",a,", "front"]);
}

#[test]
fn the_daemon_sends_traces_by_grpc_and_native_histograms_by_protobuf() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let folder = empty_folder("protobuf");
    let receiver = Receiver::start(&folder);
    let endpoint = format!("http://127.0.0.1:{}", receiver.otlp[0]);
    let variables = [
        ("OTEL_EXPORTER_OTLP_ENDPOINT", endpoint.as_str()),
        ("OTEL_EXPORTER_OTLP_PROTOCOL", "grpc"),
        ("OTEL_EXPORTER_OTLP_HEADERS", "x-key=open"),
        ("OTEL_TRACES_SAMPLER", "always_on"),
        ("OTEL_SERVICE_NAME", "checker"),
    ];
    let daemon = receiver.daemon(&folder, "metrics: { native_histograms: true }", &variables);
    let [prometheus] = free_ports();
    let _prometheus = start_prometheus(&folder, prometheus, &daemon);
    let value = |expr: &str| -> f64 {
        wait_for(expr, SOON, || {
            let answer = get_json(prometheus, &format!("/api/v1/query?query={}", encode(expr)));
            let value = answer["data"]["result"][0]["value"][1].as_str();
            value.map(|value| value.parse().unwrap()).ok_or_else(|| answer.to_string())
        })
    };
    let histogram = "rollcall_probe_duration_seconds{service_name='web'}";
    assert!(value(&format!("histogram_count({histogram}) > 2")) > 2.0);
    // No duration is outside of the buckets, so neither is their mean.
    let mean = format!("histogram_sum({histogram}) / histogram_count({histogram})");
    let [low, high] = [0, 1].map(|q| format!("histogram_quantile({q}, {histogram})"));
    value(&format!("{mean} >= {low} <= {high}"));
    value("rollcall_target_healthy{target='gone'} == 0");
    value("rollcall_probes_total{service_name='rpc'} > 0");
    receiver.find(&json!({ "name": "probe http", "service": "checker", "key": "open" }));
}

#[test]
fn the_daemon_traces_failures_whatever_the_share() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let folder = empty_folder("failures");
    let receiver = Receiver::start(&folder);
    let settings =
        format!("traces: {{ endpoint: 'http://127.0.0.1:{}', sample: 0% }}", receiver.otlp[1]);
    let daemon = receiver.daemon(&folder, &settings, &[]);
    let trace_in = |text: &str| Some(text.split_once("; trace ")?.1.get(..32)?.to_owned());
    let logged = wait_for("the log has a trace id", SOON, || {
        trace_in(&daemon.process.log()).ok_or_else(|| daemon.process.log())
    });
    let address = daemon.http.to_string();
    let explained =
        words(&run(program().args(["explain", "gone"]).env("CONSUL_HTTP_ADDR", address)));
    for trace in [logged, trace_in(&explained).expect(&explained)] {
        let span = receiver.find(&json!({ "trace": trace, "name": "probe tcp" }));
        assert_eq!(span["attributes"]["error.type"], "connection_refused");
        assert!(span["error"].as_str().unwrap().contains("refused"), "{span}");
    }
    receiver.find(&json!({ "target": "http", "traceparent": null }));
    assert!(receiver.lines().iter().all(|line| line["name"] != "probe http"));
}
