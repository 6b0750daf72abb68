//! What the program makes of URLs, service files and variables.

use std::{
    fs,
    io::{Read as _, Write as _},
    net::{SocketAddr, TcpListener},
    process::Command,
    thread,
};

use rustix::process::Signal;
use serde_json::{Value, json};

use super::Folder;
use crate::support::{
    daemon::{BINARY, Daemon, Launcher, program, unused_address},
    responder::web::Web,
    wait::wait_for,
};

fn start(folder: &Folder, args: &[&str]) -> Daemon {
    Daemon::start_by(Launcher::new().args(args), &folder.path(""), None)
}

fn status(daemon: &Daemon, check: &str) -> Value {
    daemon.json("/v1/agent/checks")[check]["Status"].clone()
}

/// The exit code of a command in a folder, and all that it prints.
fn output(folder: &Folder, args: &[&str], variables: &[(&str, &str)]) -> (Option<i32>, String) {
    let mut command = program();
    command.current_dir(folder.path("")).args(args).envs(variables.iter().copied());
    let output = command.output().unwrap();
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

/// Starts a server that redirects every request.
fn redirect_to(target: SocketAddr) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let response = format!(
        "HTTP/1.1 302 Found\r\nLocation: http://{target}/\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
    );
    thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            stream.read(&mut [0; 4096]).and_then(|_| stream.write_all(response.as_bytes())).ok();
        }
    });
    address
}

#[test]
fn urls_on_the_command_line_are_watched_also_after_a_reload() {
    let (web, closed) = (Web::start(), unused_address().unwrap());
    let folder = Folder::new(&[]);
    let moved = redirect_to(web.address);
    let daemon = start(&folder, &[&format!("http://{moved}/"), &format!("tcp://{closed}")]);
    let up = format!("127.0.0.1-{} http", moved.port());
    let down = format!("127.0.0.1-{} tcp", closed.port());
    for transition in [format!("{up} unknown passing"), format!("{down} unknown critical")] {
        wait_for(&transition, || {
            daemon.transitions().iter().any(|one| one.starts_with(&transition))
        });
    }
    assert_eq!(daemon.request("PUT", "/-/reload").status, 200);
    assert_eq!(daemon.json("/v1/catalog/service/127.0.0.1").as_array().unwrap().len(), 2);

    let (code, said) = output(&folder, &["run", "rollcall.yml"], &[]);
    assert_eq!(code, Some(2));
    assert!(said.contains("expected a URL") && said.contains("`--config`"), "{said}");
}

#[test]
fn a_check_goes_to_its_own_port_and_an_hourly_one_fails_at_once() {
    let (web, closed) = (Web::start(), unused_address().unwrap());
    let config = format!(
        "log: {{ filter: 'warning,rollcall::daemon=info,rollcall::daemon::config=warning' }}
services:
- name: unused
- name: site
  instances: [{{ id: s, address: 127.0.0.1, port: {} }}]
  checks: [{{ certificate: {{}}, interval: 1h }}, {{ http: /, port: {}, interval: 1s }}]",
        closed.port(),
        web.address.port(),
    );
    let folder = Folder::new(&[("c.yml", &config)]);
    let daemon = start(&folder, &["--config", "c.yml"]);
    for transition in ["s certificate unknown critical", "s http unknown passing"] {
        wait_for(transition, || daemon.transitions().iter().any(|one| one.starts_with(transition)));
    }
    wait_for("warnings are logged", || daemon.process.log().contains("`unused` has no instances"));
}

/// What Consul's API shows of all services and checks, without indexes and times.
fn rows(daemon: &Daemon) -> Value {
    fn strip(value: &mut Value) {
        if let Some(items) = value.as_array_mut() {
            items.iter_mut().for_each(strip);
        } else if let Some(members) = value.as_object_mut() {
            members.retain(|key, _| !key.ends_with("Index"));
            members.values_mut().for_each(strip);
        }
    }
    let mut all = json!([daemon.json("/v1/agent/services"), daemon.json("/v1/health/state/any")]);
    strip(&mut all);
    all
}

#[test]
fn a_service_file_gives_the_same_rows_as_the_api() {
    let web = Web::start();
    let url = format!("http://{}/", web.address);
    let service = json!({
        "name": "web", "port": 80, "tags": ["a"], "meta": {"b": "c"}, "enable_tag_override": true,
        "weights": {"passing": 7, "warning": 2}, "locality": {"zone": "z"},
        "tagged_addresses": {"wan": {"address": "127.0.0.9", "port": 9}},
        "connect": {"sidecar_service": {"check": {"ttl": "1h"}}},
        "checks": [
            {"id": "http", "http": url, "interval": "1s", "notes": "n"},
            {"id": "beat", "ttl": "1h", "status": "warning", "output_max_size": 4},
        ],
    });
    let checks = json!([
        {"name": "ssh", "tcp": web.address.to_string(), "interval": "1s"},
        {"name": "backup", "ttl": "1h"},
        {"name": "extra", "service_id": "web", "ttl": "1h"},
    ]);
    let file = json!({"service": service, "checks": checks}).to_string();
    let (with_file, empty) = (Folder::new(&[("d/web.json", &file)]), Folder::new(&[]));
    let (from_file, from_api) = (start(&with_file, &["--config-dir", "d"]), start(&empty, &[]));
    from_api.register(&service);
    for check in checks.as_array().unwrap() {
        assert_eq!(
            from_api.send("PUT", "/v1/agent/check/register", &check.to_string()).status,
            200
        );
    }
    for daemon in [&from_file, &from_api] {
        assert_eq!(daemon.request("PUT", "/v1/agent/check/pass/beat?note=too-long").status, 200);
        assert_eq!(daemon.request("PUT", "/v1/agent/check/pass/backup").status, 200);
        let passing = || daemon.json("/v1/health/state/passing").as_array().unwrap().len();
        wait_for("four checks pass, and serfHealth", || passing() == 5);
    }
    let shown = rows(&from_file);
    assert_eq!(shown[0]["web"]["Weights"], json!({"Passing": 7, "Warning": 2}));
    assert_eq!(shown[0]["web-sidecar-proxy"]["Port"], 21_000);
    assert_eq!(shown, rows(&from_api));
}

#[test]
fn checks_of_the_node_follow_their_file_beside_those_of_the_api() {
    let web = Web::start();
    let file = |target| {
        format!(
            "check {{ name = \"ssh\" tcp = \"{target}\" interval = \"1s\" }}\ncheck {{ name = \"job\" ttl = \"1h\" }}"
        )
    };
    let folder = Folder::new(&[("d/node.hcl", &file(web.address))]);
    let daemon = start(&folder, &["--config-dir", "d"]);
    let own = json!({"id": "own", "name": "ssh", "ttl": "1h"}).to_string();
    assert_eq!(daemon.send("PUT", "/v1/agent/check/register", &own).status, 200);
    assert_eq!(daemon.request("PUT", "/v1/agent/check/pass/job").status, 200);
    wait_for("the check passes", || status(&daemon, "ssh") == "passing");
    daemon.process.signal(Signal::TERM);
    daemon.ended();

    let daemon = start(&folder, &["--config-dir", "d"]);
    assert_eq!(status(&daemon, "job"), "passing");
    fs::write(folder.path("d/node.hcl"), file(unused_address().unwrap())).unwrap();
    assert_eq!(daemon.request("PUT", "/-/reload").status, 200);
    wait_for("the new target is probed", || status(&daemon, "ssh") == "critical");

    fs::remove_file(folder.path("d/node.hcl")).unwrap();
    assert_eq!(daemon.request("PUT", "/-/reload").status, 200);
    let checks = daemon.json("/v1/agent/checks");
    assert_eq!(checks.as_object().unwrap().keys().collect::<Vec<_>>(), ["own"]);
    assert_eq!(daemon.request("PUT", "/v1/agent/check/pass/own").status, 200);
}

#[test]
fn a_check_that_cannot_run_is_critical_and_the_rest_runs() {
    let web = Web::start();
    let listener = TcpListener::bind("127.0.0.2:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let file = json!({"service": {"name": "web", "checks": [
        {"id": "good", "http": format!("http://{}/", web.address), "interval": "1s"},
        {"id": "odd", "http": format!("{}/health", web.address), "interval": "1s"},
        {"id": "denied", "tcp": listener.local_addr().unwrap().to_string(), "interval": "1s"},
        {"id": "program", "args": ["touch", "ran"], "status": "passing", "interval": "1s"},
    ]}});
    let config = "egress: { deny: [127.0.0.2] }\nservice_files: [web.json]";
    let folder = Folder::new(&[("c.yml", config), ("web.json", &file.to_string())]);
    let daemon = start(&folder, &["--config", "c.yml"]);
    wait_for("the good check passes", || status(&daemon, "good") == "passing");
    for check in ["odd", "denied", "program"] {
        let path = format!("/v1/rollcall/explain/{check}");
        wait_for("it has been tried", || daemon.json(&path)[0]["observed"]["probes"] != 0);
        assert_eq!(status(&daemon, check), "critical");
    }
    assert!(listener.accept().is_err());
    assert!(!folder.path("ran").exists());
}

#[test]
fn variables_are_expanded_on_request_in_all_files() {
    let config = "data_dir: ${DATA:-elsewhere}
service_files: ['${DIR}']
services:
- name: a # ${UNSET}
  tags: ['$${KEPT}', 'x${TEXT}y', '${PORT}']
  instances: [{ address: 127.0.0.1, port: '${PORT}' }]";
    let folder = Folder::new(&[
        ("c.yml", config),
        ("d/b.hcl", r#"service { name = "b" port = "${PORT}" }"#),
    ]);
    let variables = [("DIR", "d"), ("TEXT", "', b: #\n${PORT}"), ("PORT", "81"), ("DATA", "")];
    let mut command = Command::new(BINARY);
    command.envs(variables);
    let launcher = Launcher::of(command).args(["--config", "c.yml", "--expand-env"]);
    let daemon = Daemon::start_by(launcher, &folder.path(""), None);
    assert_eq!(daemon.request("PUT", "/-/reload").status, 200);
    let services = daemon.json("/v1/agent/services");
    assert_eq!(services["a-127.0.0.1-81"]["Tags"], json!(["${KEPT}", "x', b: #\n${PORT}y", "81"]));
    assert_eq!(services["b"]["Port"], 81);
    assert!(folder.path("elsewhere").is_dir());

    let validate = ["validate", "c.yml", "--expand-env"];
    let (code, said) = output(&folder, &validate, &variables[..2]);
    assert_eq!(code, Some(2));
    assert!(said.contains("the environment variable `PORT` is not set"), "{said}");
    let (code, said) =
        output(&folder, &validate, &[variables[0], variables[1], ("PORT", "hunter2")]);
    assert_eq!(code, Some(2));
    assert!(said.contains("expected an integer") && !said.contains("hunter2"), "{said}");
}

#[test]
fn validate_takes_a_configuration_a_service_file_or_a_directory() {
    let folder = Folder::new(&[
        ("c.json", r#"{"services": [{"name": "ours", "checks": [{"tcp": "h:1"}]}]}"#),
        ("d/a.json", r#"{"services": [{"name": "a", "port": 1, "checks": [{"ttl": "5s"}]}]}"#),
        ("d/b.hcl", r#"check { name = "disk" ttl = "5s" }"#),
        ("odd.JSON", r#"{"name": "odd", "prot": 1, "check": {"ttl": "5s"}}"#),
    ]);
    for (args, code, part) in [
        ("validate c.json --strict", 0, "ours "),
        ("validate --config c.json --config-dir d", 0, "2 services, 2 instances, 3 checks"),
        ("validate d/a.json --strict", 0, "1 service, 1 instance, 1 check"),
        ("validate d/b.hcl --strict", 0, "_node "),
        ("validate d --strict", 0, "1 service, 1 instance, 2 checks"),
        ("validate odd.JSON", 0, "did you mean `port`?"),
        ("validate odd.JSON --strict", 2, "did you mean `port`?"),
        ("validate --config d/b.hcl", 2, "pass it with `--config-dir`"),
        ("validate --config-dir nowhere", 2, "cannot read `nowhere`"),
        ("validate", 2, "required"),
        ("run --config-dir odd.JSON --strict --http localhost:0", 2, "must have no warnings"),
    ] {
        let (exit, said) = output(&folder, &args.split(' ').collect::<Vec<_>>(), &[]);
        assert!(exit == Some(code) && said.contains(part), "{args}: {exit:?} {said}");
    }
}
