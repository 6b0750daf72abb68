//! A daemon takes its services from a document that a second daemon keeps in a key.

use std::{fs, net::TcpListener, path::Path};

use crate::support::{
    daemon::{Daemon, Launcher, QUIET, program, temporary_folder},
    wait::wait_for,
};

const GAUGE: &str = "rollcall_config_last_reload_successful";
const REFUSALS: &str = r#"rollcall_discovery_refreshes_total{result="failure",source="config"}"#;
const FAILURES: &str =
    r#"rollcall_discovery_refreshes_total{result="failure",source="remote-config"}"#;

fn defining(service: &str) -> String {
    format!("services: [{{ name: {service}, instances: [{{ address: 127.0.0.1, port: 1 }}] }}]\n")
}

/// Its services, but for its own.
fn services(daemon: &Daemon) -> Vec<String> {
    let all = daemon.json("/v1/catalog/services");
    let names = all.as_object().unwrap().keys().cloned();
    names.filter(|name| !["consul", "rollcall"].contains(&name.as_str())).collect()
}

/// Runs `rollcall config` in a folder; its output if it succeeds, else its errors.
fn config(folder: &Path, arguments: &str) -> Result<String, String> {
    let ran = program().current_dir(folder).arg("config").args(arguments.split(' ')).output();
    let ran = ran.unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    if ran.status.success() { Ok(text(ran.stdout)) } else { Err(text(ran.stderr)) }
}

fn sign(folder: &Path, text: &str) -> String {
    fs::write(folder.join("remote.yml"), text).unwrap();
    config(folder, "sign remote.yml --key signing.key").unwrap()
}

fn start(folder: &Path, remote: &str) -> Daemon {
    let config = format!("{QUIET}remote_config: {{ {remote} }}\n{}", defining("local"));
    Launcher::new().files_in(folder, &config).unwrap().ready()
}

fn publish(server: &Daemon, text: &str) {
    assert_eq!(server.send("PUT", "/v1/kv/my%20app/config", text).status, 200);
}

#[test]
fn only_a_well_signed_newer_version_is_applied_and_the_copy_outlasts_the_remote() {
    let folder = temporary_folder().unwrap();
    let folder = folder.path();
    let key = config(folder, "keygen signing.key").unwrap();
    let [first, second] = ["first", "second"].map(|name| sign(folder, &defining(name)));
    let server = Daemon::temporary("").unwrap();
    let remote = format!(
        "consul: 'http://{}', key: my app/config, refresh: 10m, public_keys: ['{}']",
        server.http,
        key.trim()
    );
    publish(&server, &first);
    let daemon = start(folder, &remote);
    wait_for("the first version is applied", || services(&daemon) == ["first"]);
    publish(&server, &second);
    wait_for("the second version is applied", || services(&daemon) == ["second"]);

    for (bad, said) in [
        (second.replace("second", "tampered"), "signature is invalid"),
        (defining("unsigned"), "not signed"),
        (sign(folder, "services: [{ nmae: invalid }]"), "nmae"),
        (first.clone(), "is not above"),
    ] {
        let before = daemon.metric(REFUSALS);
        publish(&server, &bad);
        wait_for(said, || daemon.metric(REFUSALS) > before && daemon.process.log().contains(said));
        let reloaded = daemon.request("PUT", "/-/reload").text();
        assert!(reloaded.contains(said), "{reloaded}");
        assert_eq!((services(&daemon), daemon.metric(GAUGE)), (vec!["second".into()], Some(0.0)));
    }

    daemon.stop();
    let daemon = start(folder, &remote);
    wait_for("the old version is still refused", || daemon.metric(GAUGE) == Some(0.0));
    assert_eq!(services(&daemon), ["second"]);
    publish(&server, &second);
    wait_for("the alert ends", || daemon.metric(GAUGE) == Some(1.0));

    drop(server);
    daemon.stop();
    let daemon = start(folder, &remote);
    assert_eq!(services(&daemon), ["second"]);
    wait_for("the remote is missed", || daemon.metric(FAILURES).is_some());

    daemon.stop();
    fs::write(folder.join("data/remote-config.yml"), second.replace("second", "edited")).unwrap();
    let daemon = start(folder, &remote);
    assert_eq!(services(&daemon), ["local", "second"], "the registry keeps what it has");
    assert_eq!(daemon.metric(GAUGE), Some(0.0));
}

#[test]
fn a_lost_copy_costs_no_instance_and_a_failed_save_is_retried() {
    let (folder, server) = (temporary_folder().unwrap(), Daemon::temporary("").unwrap());
    let remote = format!("url: 'http://{}/v1/kv/my%20app/config?raw', refresh: 1s", server.http);
    publish(&server, &defining("web"));
    let daemon = start(folder.path(), &remote);
    wait_for("it is applied", || services(&daemon) == ["web"]);
    daemon.stop();
    server.request("DELETE", "/v1/kv/my%20app/config");
    let copy = folder.path().join("data/remote-config.yml");
    fs::remove_file(&copy).unwrap();
    // No file can replace a folder.
    fs::create_dir(&copy).unwrap();

    let daemon = start(folder.path(), &remote);
    assert_eq!(services(&daemon), ["local", "web"]);
    publish(&server, &defining("db"));
    wait_for("the next version replaces both", || services(&daemon) == ["db"]);
    fs::remove_dir(&copy).unwrap();
    wait_for("it is saved", || fs::read_to_string(&copy).is_ok_and(|text| text == defining("db")));
}

#[test]
fn a_url_is_polled_and_a_missing_document_changes_nothing() {
    let (folder, server) = (temporary_folder().unwrap(), Daemon::temporary("").unwrap());
    let remote = format!("url: 'http://{}/v1/kv/my%20app/config?raw', refresh: 1s", server.http);
    let daemon = start(folder.path(), &remote);
    assert_eq!(services(&daemon), ["local"]);
    publish(&server, &defining("web"));
    wait_for("it is applied", || services(&daemon) == ["web"]);
    // The next start may have `public_keys`.
    config(folder.path(), "keygen signing.key").unwrap();
    let signed = sign(folder.path(), &defining("web"));
    publish(&server, &signed);
    let copy = folder.path().join("data/remote-config.yml");
    wait_for("the copy is signed", || fs::read_to_string(&copy).is_ok_and(|text| text == signed));
    let before = daemon.metric(FAILURES);
    server.request("DELETE", "/v1/kv/my%20app/config");
    wait_for("it is missed", || daemon.metric(FAILURES) > before);
    assert_eq!((services(&daemon), daemon.metric(GAUGE)), (vec!["web".into()], Some(1.0)));
}

#[test]
fn a_start_does_not_wait_for_a_remote_that_hangs() {
    let (folder, silent) = (temporary_folder().unwrap(), TcpListener::bind("127.0.0.1:0").unwrap());
    // Such a query may take ten minutes.
    let remote = format!("consul: 'http://{}', key: k, refresh: 10m", silent.local_addr().unwrap());
    assert_eq!(services(&start(folder.path(), &remote)), ["local"]);
}

#[test]
fn signing_refuses_what_no_daemon_would_take_and_no_key_is_replaced() {
    let folder = temporary_folder().unwrap();
    let folder = folder.path();
    config(folder, "keygen signing.key").unwrap();
    assert!(config(folder, "keygen signing.key").unwrap_err().contains("already exists"));
    fs::write(folder.join("a.yml"), "listen: {}").unwrap();
    let refusal = config(folder, "sign a.yml --key signing.key").unwrap_err();
    assert!(refusal.contains("cannot set `listen`"), "{refusal}");
    assert!(config(folder, "sign a.yml --key a.yml").unwrap_err().contains("Ed25519"));

    fs::write(folder.join("a.yml"), defining("web")).unwrap();
    config(folder, "sign a.yml --key signing.key --serial 7 -o a.yml").unwrap();
    let signed = fs::read_to_string(folder.join("a.yml")).unwrap();
    assert!(signed.starts_with("# rollcall-signature: v1 7 "), "{signed}");
    assert!(program().arg("validate").arg(folder.join("a.yml")).output().unwrap().status.success());
}
