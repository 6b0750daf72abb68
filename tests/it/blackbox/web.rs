//! `--web.config.file` and `--web.systemd-socket`.

use std::{
    fs,
    net::TcpListener,
    os::fd::OwnedFd,
    process::{Command, Stdio},
};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::json;

use super::{MODULES, ask, response, start};
use crate::support::{
    daemon::{BINARY, temporary_folder},
    pki::Authority,
    process::Process,
    wait::wait_for,
};

/// Of `secret`, by `crypt(3)` with the least cost.
const HASH: &str = "$2b$04$xueoUrk4tvmJHWQC1VU3k.Df5f78eOfYdYngAhTGtlFt883iTXpHS";

fn login(pair: &str) -> String {
    format!("Authorization: Basic {}\r\n", BASE64_STANDARD.encode(pair))
}

#[test]
fn every_path_needs_a_password_and_users_follow_the_file() {
    let folder = temporary_folder().unwrap();
    let write = |user: &str| {
        let text = format!(
            "basic_auth_users: {{ {user}: '{HASH}' }}\n\
             http_server_config: {{ http2: true, headers: {{ X-Frame-Options: deny }} }}"
        );
        fs::write(folder.path().join("new.yml"), text).unwrap();
        fs::rename(folder.path().join("new.yml"), folder.path().join("web.yml")).unwrap();
    };
    write("alice");
    let (process, address) = start(folder.path(), &["--web.config.file=web.yml"]);
    let probe = format!("GET /probe?module=connect&target={address}");
    for request in [probe.as_str(), "GET /", "GET /metrics", "GET /-/healthy", "POST /-/reload"] {
        assert_eq!(ask(address, request, &login("alice:secret")).0, 200, "{request}");
        for wrong in ["alice:wrong", "alice:", "bob:secret", "alice"].map(login) {
            assert_eq!(ask(address, request, &wrong).0, 401, "{request} {wrong}");
        }
        let text = response(address, request, "").unwrap();
        for part in [" 401 ", "www-authenticate: Basic\r\n", "x-frame-options: deny\r\n"] {
            assert!(text.contains(part), "{part} in {text}");
        }
    }
    write("bob");
    wait_for("the new user is admitted", || ask(address, "GET /", &login("bob:secret")).0 == 200);
    assert_eq!(ask(address, "GET /", &login("alice:secret")).0, 401);

    write("[");
    wait_for("the invalid file is noticed", || {
        assert_eq!(ask(address, "GET /", "").0, 401);
        process.log().contains("cannot use changed files")
    });
    assert_eq!(ask(address, "GET /", &login("bob:secret")).0, 200);
    assert!(!process.log().contains(HASH), "{}", process.log());
}

#[test]
fn requests_beyond_the_rate_limit_are_refused() {
    let folder = temporary_folder().unwrap();
    fs::write(folder.path().join("web.yml"), "rate_limit: { interval: 24h, burst: 2 }").unwrap();
    let (_process, address) = start(folder.path(), &["--web.config.file=web.yml"]);
    assert_eq!([(); 3].map(|()| ask(address, "GET /", "").0), [200, 200, 429]);
}

#[test]
fn tls_admits_only_the_allowed_versions_and_clients() {
    let folder = temporary_folder().unwrap();
    let authority = Authority::new(folder.path(), "ca");
    let server = authority.issue("server", 2100);
    authority.issue("client", 2100);
    let client = |version: &str| {
        let tls = json!({ "ca_file": "ca.pem", "cert_file": "client.pem", "key_file": "client.key",
                          "max_version": version });
        json!({ "prober": "http", "http": { "tls_config": tls } })
    };
    let modules = json!({ "modules": { "old": client("TLS12"), "new": client("TLS13") } });
    let (_prober, prober) = start(folder.path(), &[]);
    fs::write(folder.path().join("blackbox.yml"), modules.to_string()).unwrap();
    assert_eq!(ask(prober, "POST /-/reload", "").0, 200);
    // The client's common name does not count.
    for (name, is_allowed) in [("127.0.0.1", true), ("client", false)] {
        let tls = json!({
            "cert": fs::read_to_string(&server.cert).unwrap(),
            "key": fs::read_to_string(&server.key).unwrap(),
            "client_ca": authority.pem(),
            "client_auth_type": "RequireAndVerifyClientCert",
            "client_allowed_sans": [name],
            "min_version": "TLS13",
        });
        let text = json!({ "tls_server_config": tls }).to_string();
        fs::write(folder.path().join("web.yml"), text).unwrap();
        let (_process, address) = start(folder.path(), &["--web.config.file=web.yml"]);
        let reaches = |module: &str| {
            let request = format!("GET /probe?module={module}&target=https://{address}/metrics");
            ask(prober, &request, "").1.contains("\nprobe_success 1\n")
        };
        assert_eq!([reaches("new"), reaches("old")], [is_allowed, false], "{name}");
    }
}

#[test]
fn the_socket_that_systemd_passes_is_served() {
    let folder = temporary_folder().unwrap();
    fs::write(folder.path().join("blackbox.yml"), MODULES).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let script = "LISTEN_PID=$$ LISTEN_FDS=1 exec \"$0\" --web.systemd-socket 3<&0 </dev/null";
    let mut command = Command::new("sh");
    command.current_dir(folder.path()).args(["-c", script, BINARY]);
    command.stdin(Stdio::from(OwnedFd::from(listener)));
    let _process =
        Process::spawn_logged("blackbox", &mut command, &folder.path().join("log")).unwrap();
    // It holds a copy of the listener.
    drop(command);
    assert_eq!(ask(address, "GET /-/healthy", ""), (200, "Healthy".to_owned()));
}
