//! `rollcall doctor` finds what would stop a start, and nothing else.

use std::{
    fs,
    net::{TcpListener, UdpSocket},
};

use super::{finish, run};
use crate::support::{
    daemon::{Daemon, program, unused_address},
    responder::web::Web,
};

const DOCTOR: &str = "doctor --http 127.0.0.1:0 --grpc 127.0.0.1:0 --dns off";

#[test]
fn ports_that_are_taken_are_named() {
    let folder = tempfile::tempdir().unwrap();
    run(folder.path(), DOCTOR).says(0, "the daemon can start").says(0, "can be created");
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0, "it changes nothing");
    let (tcp, udp) =
        (TcpListener::bind("127.0.0.1:0").unwrap(), UdpSocket::bind("127.0.0.1:0").unwrap());
    let (tcp, udp) = (tcp.local_addr().unwrap(), udp.local_addr().unwrap());
    run(folder.path(), &format!("doctor --http {tcp} --grpc 127.0.0.1:0 --dns {udp}"))
        .says(1, &format!("error    listen.http     {tcp} is in use"))
        .says(1, &format!("error    listen.dns      {udp} is in use"))
        .says(1, "or change `listen.dns`")
        .says(1, "2 errors");
}

#[test]
fn the_file_of_init_draws_no_warning_of_its_target() {
    let folder = tempfile::tempdir().unwrap();
    let own = unused_address().unwrap().to_string();
    let file = run(folder.path(), "init -").out.replace("127.0.0.1:8500", &own);
    fs::write(folder.path().join("c.yml"), file).unwrap();
    let ran = run(folder.path(), "doctor -c c.yml --grpc 127.0.0.1:0 --dns off");
    assert!(!ran.says(0, "with 1 instance").out.contains("refused"), "{}", ran.out);
}

#[test]
fn a_data_directory_that_cannot_be_used_is_named() {
    let folder = tempfile::tempdir().unwrap();
    let daemon = Daemon::start(folder.path(), None);
    run(folder.path(), DOCTOR).says(1, "a running daemon is using ./rollcall-data");
    run(folder.path(), &format!("doctor --http {} --grpc 127.0.0.1:0 --dns off", daemon.http))
        .says(1, "ok       blind spots     the running daemon has none");
    drop(daemon);
    run(folder.path(), DOCTOR).says(0, "./rollcall-data is writable");
    fs::write(folder.path().join("file"), "services: 1").unwrap();
    run(folder.path(), &format!("{DOCTOR} --data-dir file/data"))
        .says(1, "file is not a directory");
    run(folder.path(), &format!("{DOCTOR} --config file")).says(2, "services");
}

#[test]
fn a_low_limit_of_open_files_is_a_warning() {
    let folder = tempfile::tempdir().unwrap();
    let mut shell = std::process::Command::new("sh");
    shell
        .args(["-c", &format!("ulimit -n 256 && exec \"$0\" {DOCTOR}")])
        .arg(program().get_program());
    finish(shell.current_dir(&folder)).says(0, "warning  open files      256 are allowed");
}

#[test]
fn targets_and_the_resolver_are_tried_unless_it_is_offline() {
    let folder = tempfile::tempdir().unwrap();
    let (web, closed) = (Web::start(), unused_address().unwrap());
    let daemon = Daemon::start(folder.path(), None);
    let (up, down, resolver) = (web.address.port(), closed.port(), daemon.dns.unwrap());
    let config = format!(
        "data_dir: other
checks: {{ exec: files }}
check_defaults: {{ timeout: 8s }}
self_health: {{ anchors: ['tcp://{closed}'] }}
alertmanagers: ['http://127.0.0.1:{up}']
webhooks: [url: 'http://{closed}/secret']
services:
  - {{ name: up, instances: [{{ address: 127.0.0.1, port: {up} }}], checks: [http: {{}}] }}
  - {{ name: down, instances: [{{ address: 127.0.0.1, port: {down} }}], checks: [tcp: {{}}] }}
  - name: nameless
    instances: [{{ address: none.service.consul, port: 80 }}]
    checks: [{{ tcp: {{}}, dial: {{ resolver: '{resolver}' }} }}, exec: {{ args: [touch, ran] }}]
"
    );
    fs::write(folder.path().join("c.yml"), config).unwrap();
    let ran = run(folder.path(), &format!("{DOCTOR} -c c.yml"));
    ran.says(0, "1 healthy of 3 probed");
    let (closed, name) = (closed.to_string(), "none.service.consul".to_owned());
    for (subject, target) in
        [("resolver", &name), ("targets", &closed), ("anchors", &closed), ("back ends", &closed)]
    {
        let start = format!("warning  {subject}");
        let lines: Vec<_> = ran.out.lines().filter(|line| line.starts_with(&start)).collect();
        assert!(lines.len() == 1 && lines[0].contains(target), "{}", ran.out);
    }
    assert!(!ran.out.contains("secret"), "{}", ran.out);
    assert!(!folder.path().join("ran").exists(), "programs are not run");
    let offline = run(folder.path(), &format!("{DOCTOR} -c c.yml --offline"));
    assert!(!offline.says(0, "can start").out.contains(&closed), "{}", offline.out);
}

#[test]
fn an_etcd_that_does_not_answer_and_a_misspelt_shared_service_are_named() {
    let (folder, closed) = (tempfile::tempdir().unwrap(), unused_address().unwrap());
    let config = format!(
        "cluster: {{ etcd: {{ endpoints: ['{closed}'] }}, shared_services: [apii, 'we*'] }}
services:
- {{ name: api, checks: [{{ tcp: '{closed}' }}] }}
- {{ name: web, checks: [{{ tcp: '{closed}' }}] }}"
    );
    fs::write(folder.path().join("c.yml"), config).unwrap();
    run(folder.path(), &format!("{DOCTOR} -c c.yml"))
        .says(1, &format!("error    etcd            etcd is unavailable: {closed}"));
    let offline = run(folder.path(), &format!("{DOCTOR} -c c.yml --offline"));
    offline.says(0, "`apii` in `cluster.shared_services`").says(0, "did you mean `api`?");
    assert!(!offline.out.contains("we*"), "{}", offline.out);
}

#[cfg(feature = "kubernetes")]
#[test]
fn a_cluster_that_does_not_answer_is_an_error() {
    let folder = tempfile::tempdir().unwrap();
    let kubeconfig = serde_json::json!({
        "current-context": "c",
        "contexts": [{ "name": "c", "context": { "cluster": "c" } }],
        "clusters": [{ "name": "c", "cluster": { "server": format!("http://{}", unused_address().unwrap()) } }],
    });
    fs::write(folder.path().join("kubeconfig"), kubeconfig.to_string()).unwrap();
    fs::write(folder.path().join("c.yml"), "kubernetes: { enabled: true }").unwrap();
    let mut doctor = program();
    doctor
        .env_clear()
        .env("KUBECONFIG", "kubeconfig")
        .args(DOCTOR.split(' '))
        .args(["-c", "c.yml"]);
    finish(doctor.current_dir(&folder))
        .says(1, "error    kubernetes      cannot use the API server");
}
