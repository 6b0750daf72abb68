//! The daemon's own calls go through tinyproxy: to nginx, to etcd and to a receiver of traces.

use std::{fs, path::Path};

use serde_json::{Value, json};

use crate::{
    reaching::{issue, start_nginx, start_tinyproxy},
    rig::{SOON, empty_folder, free_ports, wait_for},
    support::{
        daemon::{Daemon, Launcher, QUIET, program},
        etcd::Etcd,
    },
    telemetry::Receiver,
};

/// A daemon whose only check fails, so that webhooks are called.
fn start(folder: &Path, settings: &Value, variables: &[(&str, &str)]) -> Daemon {
    let [closed] = free_ports();
    let check =
        json!({ "tcp": format!("127.0.0.1:{closed}"), "interval": "1s", "timeout": "900ms" });
    let settings = settings.as_object().unwrap().iter().map(|(key, it)| format!("{key}: {it}\n"));
    let settings = settings.collect::<Vec<_>>().concat();
    let config = format!("{QUIET}{settings}services: [{{ name: gone, checks: [{check}] }}]\n");
    fs::create_dir_all(folder).unwrap();
    let mut command = program();
    command.env("NO_PROXY", "nothing.test").envs(variables.iter().copied());
    Launcher::of(command).files_in(folder, &config).unwrap().ready()
}

#[track_caller]
fn wait_for_text(wanted: &str, text: impl Fn() -> String) {
    wait_for(wanted, SOON, || Some(text()).filter(|it| it.contains(wanted)).ok_or_else(&text));
}

#[test]
fn the_daemons_own_calls_go_through_a_proxy() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let folder = empty_folder("proxied");
    let (receiver, etcd) = (Receiver::start(&folder), Etcd::start(1));
    let [plain, secure, port] = free_ports();
    issue(&folder);
    let (_nginx, tinyproxy) = (start_nginx(&folder, plain, secure), start_tinyproxy(&folder, port));
    etcd.ctl(&["put", "/services/kept/a", &format!("127.0.0.1:{plain}")]);
    let file = |name: &str| folder.join(name);
    let tls = json!({ "ca_file": file("ca.pem"), "cert_file": file("client.pem"), "key_file": file("client.key") });
    let auth = json!({ "basic": { "username": "ops", "password_file": file("password") } });
    let (url, checks) = (format!("http://127.0.0.1:{port}"), json!([{ "tcp": {} }]));
    let hooks = |name: &str| {
        json!([
            { "url": format!("http://127.0.0.1:{plain}/{name}-plain") },
            { "url": format!("https://127.0.0.1:{secure}/{name}-secure"), "tls": tls },
            { "url": format!("http://localhost:{plain}/{name}-exempt") },
        ])
    };
    let proxy = json!({ "url": url, "auth": auth, "no_proxy": ["localhost"], "loopback": true, "etcd": true });
    let traces = format!("127.0.0.1:{}", receiver.otlp[0]);
    let settings = json!({
        "outbound": { "proxy": proxy },
        "webhooks": hooks("file"),
        "traces": { "endpoint": format!("http://{traces}"), "protocol": "grpc" },
        "discovery": [
            { "name": "listed", "url": format!("http://127.0.0.1:{plain}/targets"), "checks": checks },
            { "name": "keys", "etcd": { "endpoints": etcd.endpoints() }, "prefix": "/services", "checks": checks },
        ],
    });
    let daemon = start(&file("file"), &settings, &[]);
    let variable = format!("http://ops:sesame@127.0.0.1:{port}");
    let variables = [("HTTP_PROXY", variable.as_str()), ("HTTPS_PROXY", &url)];
    let proxy = json!({ "from_environment": true, "loopback": true });
    let settings = json!({ "outbound": { "proxy": proxy }, "webhooks": hooks("asked") });
    let asked = start(&file("asked"), &settings, &variables);
    let _unasked = start(&file("unasked"), &json!({ "webhooks": hooks("unasked") }), &variables);

    let served = || fs::read_to_string(file("access.log")).unwrap();
    for forwarded in ["POST /file-plain", "GET /targets", "POST /asked-plain"] {
        wait_for_text(&format!("{forwarded} 200 credentials=- via=1.1 "), served);
    }
    for untouched in ["file-secure", "file-exempt", "unasked-plain", "unasked-secure"] {
        wait_for_text(&format!("POST /{untouched} 200 credentials=- via=-"), served);
    }
    for service in ["listed", "kept"] {
        wait_for_text(service, || daemon.json("/v1/catalog/services").to_string());
    }
    receiver.find(&json!({ "name": "probe tcp", "transport": "grpc" }));
    for address in [traces.as_str(), etcd.endpoints()[0].trim_start_matches("http://")] {
        wait_for_text(&format!("CONNECT {address} "), || tinyproxy.log());
    }
    // Only a tunnel that was let in is logged like this.
    wait_for_text(&format!("opening connection to 127.0.0.1:{secure}"), || tinyproxy.log());
    let refusal = format!("the proxy 127.0.0.1:{port}: tunnel error: proxy authorization required");
    wait_for_text(&refusal, || asked.process.log());
    assert!(!served().contains("/asked-secure"));
    assert!(!asked.process.log().contains("sesame"));
}
