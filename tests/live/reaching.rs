//! The daemon reaches nginx through tinyproxy, on a Unix socket, and with a client certificate.

use std::{collections::BTreeMap, fs, path::Path, process::Command};

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use serde_json::{Value, json};

use crate::{
    http::{accepts, answers_ok},
    rig::{SOON, free_ports, missing, wait_for},
    support::{
        daemon::{Daemon, QUIET},
        process::Process,
    },
};

/// Writes `ca.pem`, and a certificate and a key for the server and for the client.
pub(crate) fn issue(folder: &Path) {
    let mut params = CertificateParams::new(Vec::new()).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(rcgen::DnType::CommonName, "ca");
    let ca = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    fs::write(folder.join("ca.pem"), ca.pem()).unwrap();
    for name in ["server", "client"] {
        let key = KeyPair::generate().unwrap();
        let params = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
        let certificate = params.signed_by(&key, &ca).unwrap();
        fs::write(folder.join(format!("{name}.pem")), certificate.pem()).unwrap();
        fs::write(folder.join(format!("{name}.key")), key.serialize_pem()).unwrap();
    }
}

/// Its TLS port demands a client certificate.
pub(crate) fn start_nginx(folder: &Path, plain: u16, secure: u16) -> Process {
    let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .map(|module| format!("{module}_temp_path nginx-{module};"))
        .join(" ");
    let config = format!(
        "daemon off; master_process off; pid nginx.pid; events {{}}
        http {{
            log_format short '$request_method $uri $status credentials=$http_proxy_authorization via=$http_via';
            access_log access.log short; {temporary}
            gzip on; gzip_min_length 0; gzip_types *;
            server {{
                listen 127.0.0.1:{plain}; listen unix:nginx.sock;
                location / {{ return 200 'via=$http_via to=$server_addr'; }}
                location /targets {{ return 200 '[{{\"targets\": [\"127.0.0.1:{plain}\"]}}]'; }}
                location /secure {{ return 302 https://127.0.0.1:{secure}/; }}
            }}
            server {{
                listen 127.0.0.1:{secure} ssl http2;
                ssl_certificate server.pem; ssl_certificate_key server.key;
                ssl_client_certificate ca.pem; ssl_verify_client on;
                location / {{ return 200; }}
            }}
        }}\n"
    );
    fs::write(folder.join("nginx.conf"), config).unwrap();
    let mut nginx = Command::new("/usr/sbin/nginx");
    nginx.arg("-p").arg(folder).args(["-e", "stderr", "-c", "nginx.conf"]);
    let mut server = Process::start(folder, "nginx", &nginx);
    server.wait_ready(|| answers_ok(plain, "/"));
    server
}

pub(crate) fn start_tinyproxy(folder: &Path, port: u16) -> Process {
    let config = format!("Port {port}\nListen 127.0.0.1\nMaxClients 50\nBasicAuth ops sesame\n");
    fs::write(folder.join("tinyproxy.conf"), config).unwrap();
    fs::write(folder.join("password"), "sesame\n").unwrap();
    let mut tinyproxy = Command::new("tinyproxy");
    tinyproxy.args(["-d", "-c", "tinyproxy.conf"]);
    let mut server = Process::start(folder, "tinyproxy", &tinyproxy);
    server.wait_ready(|| accepts(port));
    server
}

/// A service with one HTTP check.
fn service(name: &str, port: u16, http: &Value) -> Value {
    let instance = json!({ "id": name, "address": "127.0.0.1", "port": port });
    let check = json!({ "http": http, "interval": "1s", "timeout": "10s" });
    json!({ "name": name, "instances": [instance], "checks": [check] })
}

#[test]
fn the_daemon_reaches_targets_in_every_way() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let missing = missing(&["/usr/sbin/nginx", "tinyproxy"]);
    assert!(missing.is_empty(), "this stage lacks {}; see tests/run.sh", missing.join(", "));
    let temporary = tempfile::tempdir().unwrap();
    let folder = temporary.path();
    let [plain, secure, port] = free_ports();
    issue(folder);
    let _servers = (start_nginx(folder, plain, secure), start_tinyproxy(folder, port));
    let url = format!("http://127.0.0.1:{port}");
    let auth = json!({ "basic": { "username": "ops", "password_file": "password" } });
    let proxy = json!({ "url": url, "auth": auth });
    let tls = json!({ "ca_file": "ca.pem", "cert_file": "client.pem", "key_file": "client.key" });
    let gzip = json!({
        "headers": { "Accept-Encoding": "gzip" }, "body_contains": "to=127.0.0.1",
        "expected_headers": { "Content-Encoding": "gzip" },
    });
    let mut slow = service("slow", plain, &json!({}));
    slow["checks"][0]["warning_latency"] = json!("1ms");
    slow["checks"][0].as_object_mut().unwrap().remove("http");
    slow["checks"][0]["exec"] = json!({ "args": ["sleep", "0.01"] });
    let services = json!([
        service("forwarded", plain, &json!({ "proxy": proxy, "body_matches": "via=.*tinyproxy" })),
        service("tunnelled", secure, &json!({ "proxy": proxy, "tls": tls, "version": 2 })),
        service("anonymous", secure, &json!({ "proxy": url, "tls": tls })),
        service("socket", plain, &json!({ "unix_socket": "nginx.sock", "body_contains": "unix:" })),
        service("gzip", plain, &gzip),
        service("no-h2", plain, &json!({ "version": 2 })),
        slow,
    ]);
    let redirected =
        json!({ "http": format!("http://127.0.0.1:{plain}/secure"), "interval": "1s" });
    let file = json!({ "service": { "name": "from-file", "check": redirected } });
    fs::write(folder.join("service.json"), file.to_string()).unwrap();
    let config = format!(
        "{QUIET}checks: {{ exec: files }}\nconsul_check_tls: {tls}\nservices: {services}\n\
         service_files: [service.json]\n"
    );
    fs::write(folder.join("rollcall.yml"), config).unwrap();
    let daemon = Daemon::start(folder, Some(&folder.join("rollcall.yml")));
    daemon.register(&json!({ "Name": "registered", "Check": redirected }));
    let expected = [
        ("forwarded", "passing", ""),
        ("tunnelled", "passing", ""),
        ("anonymous", "critical", "407 Proxy Authentication Required"),
        ("socket", "passing", ""),
        ("gzip", "passing", ""),
        ("no-h2", "critical", "the target does not speak HTTP/2"),
        ("slow", "warning", "longer than `warning_latency` (1ms)"),
        ("from-file", "passing", ""),
        ("registered", "passing", ""),
    ];
    wait_for("every check has its status", SOON, || {
        let checks = daemon.json("/v1/health/state/any");
        let checks = checks.as_array().unwrap().iter();
        let by_service: BTreeMap<_, _> =
            checks.map(|check| (check["ServiceName"].as_str().unwrap(), check)).collect();
        expected.iter().try_for_each(|(name, status, output)| {
            let check = by_service[name];
            let is_so =
                check["Status"] == *status && check["Output"].as_str().unwrap().contains(output);
            if is_so { Ok(()) } else { Err(check.to_string()) }
        })
    });
}
