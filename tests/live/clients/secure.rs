//! The clients over mutual TLS with tokens, while the daemon gets a certificate from another
//! authority. Those that trust only the old one go on only if their connections stay.

use std::{
    fs,
    process::{Command, Stdio},
};

use serde_json::json;

use super::{Clients, discovery::Prometheus};
use crate::{
    daemon::Daemon,
    rig::{SOON, run, wait_for, wait_until, words},
    support::{
        pki::{Authority, expiry},
        process::Process,
    },
};

const ADMIN: &str = "the-token-of-the-admin";
const READER: &str = "the-token-of-the-reader";

const SETTINGS: &str = "
tls: { cert_file: server.pem, key_file: server.key, client_ca_file: old.pem }
auth:
  tokens:
    - { name: admin, token_file: admin.token, role: admin }
    - { name: reader, token_file: reader.token, role: reader }";

/// A daemon with a certificate from the authority `old`, in a folder of its own.
struct Secured {
    clients: Clients,
    daemon: Daemon,
    new: Authority,
}

impl Secured {
    fn start(clients: &Clients, name: &str) -> Self {
        let folder = clients.folder.join(format!("secure-{name}"));
        fs::create_dir(&folder).unwrap();
        let [old, new] = ["old", "new"].map(|name| Authority::new(&folder, name));
        old.issue("server", 2100);
        old.issue("client", 2100);
        let both = old.pem() + &new.pem();
        for (file, text) in [("both.pem", &*both), ("admin.token", ADMIN), ("reader.token", READER)]
        {
            fs::write(folder.join(file), text).unwrap();
        }
        let daemon = Daemon::named(&folder, "daemon", SETTINGS, "");
        Self { clients: Clients { folder, ..clients.clone() }, daemon, new }
    }

    /// Gives the daemon a certificate from the authority `new`.
    fn rotate(&self) {
        self.new.issue("server", 2150);
        wait_until("the new certificate is presented", SOON, || {
            run(&mut self.curl("new.pem", "/v1/catalog/nodes")).status.success()
        });
    }

    fn command(&self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        let mut command = Command::new(program);
        command.current_dir(&self.clients.folder).env_clear().stdin(Stdio::null());
        command.envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
        command
    }

    fn curl(&self, authority: &str, path: &str) -> Command {
        let mut curl = self.command("curl");
        curl.args(["-sS", "--fail", "--cert", "client.pem", "--key", "client.key"]);
        curl.args(["--cacert", authority, "--oauth2-bearer", ADMIN]);
        curl.arg(format!("https://127.0.0.1:{}{path}", self.daemon.http.port()));
        curl
    }

    fn put(&self, path: &str, body: &str) {
        self.clients.run("curl", self.curl("both.pem", path).args(["-X", "PUT", "-d", body]));
    }

    /// Registers a passing service whose address is the daemon's own.
    fn register(&self, name: &str) {
        let check = json!({ "TTL": "10m", "Status": "passing" });
        let port = self.daemon.http.port();
        let service = json!({ "Name": name, "Address": "127.0.0.1", "Port": port, "Check": check });
        self.put("/v1/agent/service/register", &service.to_string());
    }

    /// Starts a client, and waits until it has said something.
    fn spawn(&self, name: &str, command: &mut Command, said: &str) -> Process {
        let mut process = Process::spawn_logged(name, command, &self.clients.log(name)).unwrap();
        let log = self.clients.log(name);
        process.wait_ready(|| fs::read_to_string(&log).unwrap().contains(said));
        process
    }
}

#[track_caller]
fn ends_well(mut process: Process) {
    assert!(process.wait_end(SOON).success(), "{}", process.log());
}

pub(super) fn python(clients: &Clients) {
    let secured = Secured::start(clients, "python");
    let mut command = secured.command(&clients.python);
    command.arg(Clients::source("pyconsul/secure.py"));
    let client = secured.spawn(
        "py",
        command.args([&secured.daemon.http.port().to_string(), ADMIN]),
        "waiting\n",
    );
    secured.rotate();
    secured.put("/v1/kv/rotated", "yes");
    ends_well(client);
}

pub(super) fn go(clients: &Clients) {
    let secured = Secured::start(clients, "go");
    let client = |authority, token| {
        let mut command = secured.command(crate::rig::installed(super::GO));
        command.arg(format!("127.0.0.1:{}", secured.daemon.http.port())).envs([
            ("CONSUL_HTTP_SSL", "true"),
            ("CONSUL_CACERT", authority),
            ("CONSUL_CLIENT_CERT", "client.pem"),
            ("CONSUL_CLIENT_KEY", "client.key"),
            ("CONSUL_HTTP_TOKEN", token),
        ]);
        command
    };
    let refused = words(&run(client("old.pem", READER).arg("hold")));
    assert!(refused.contains("403"), "{refused}");
    // It gives the lock back when its input ends.
    let (input, end) = std::io::pipe().unwrap();
    let holder =
        secured.spawn("holder", client("both.pem", ADMIN).arg("hold").stdin(input), "held");
    secured.rotate();
    let lock = secured.clients.run("curl", &mut secured.curl("new.pem", "/v1/kv/go/lock"));
    assert!(lock.contains("\"Session\""), "{lock}");
    drop(end);
    ends_well(holder);
    let said = secured.clients.run("round", &mut client("new.pem", ADMIN));
    assert!(said.starts_with("ok "), "{said}");
}

pub(super) fn prometheus(clients: &Clients) {
    let secured = Secured::start(clients, "prometheus");
    secured.register("before");
    let (port, tls) = (
        secured.daemon.http.port(),
        "{ ca_file: both.pem, cert_file: client.pem, key_file: client.key }",
    );
    let config = format!(
        "global: {{ scrape_interval: 2s }}
scrape_configs:
  - job_name: found
    scheme: https
    tls_config: {tls}
    authorization: {{ credentials_file: reader.token }}
    consul_sd_configs:
      - {{ server: '127.0.0.1:{port}', scheme: https, tls_config: {tls}, token: {READER}, refresh_interval: 1s }}
    relabel_configs:
      - {{ source_labels: [__meta_consul_service], regex: before|after, action: keep }}
      - {{ source_labels: [__meta_consul_service], target_label: service }}
"
    );
    let prometheus = Prometheus::with_config(&secured.clients, &config);
    let shows = |query: &str, wanted: i64| {
        let encoded: String = url::form_urlencoded::byte_serialize(query.as_bytes()).collect();
        wait_for(&format!("{query} is {wanted}"), SOON, || {
            let found = prometheus.ask(&format!("query?query={encoded}"));
            let value = found["result"][0]["value"][1].as_str().and_then(|text| text.parse().ok());
            if value == Some(wanted) { Ok(()) } else { Err(found.to_string()) }
        });
    };
    let expiry_at = |service: &str| {
        format!(
            "rollcall_tls_cert_expiry_timestamp_seconds{{file='cert_file',service='{service}'}}"
        )
    };
    shows(&expiry_at("before"), expiry(2100));
    secured.rotate();
    secured.register("after");
    shows(&expiry_at("before"), expiry(2150));
    shows(&expiry_at("after"), expiry(2150));
    shows("min(min_over_time(up[10m]))", 1);
}

pub(super) fn grpcurl(clients: &Clients) {
    let secured = Secured::start(clients, "grpcurl");
    secured.register("web");
    // gRPC calls a check unknown until it has a result.
    secured.put("/v1/agent/check/pass/service:web", "");
    let call = |authority: &str, token: &str, method: &str| {
        let mut command = secured.command(crate::rig::installed(super::GRPCURL));
        command.args(["-cacert", authority, "-cert", "client.pem", "-key", "client.key"]);
        command.args(["-d", r#"{"service": "web"}"#]);
        command.args(["-H", &format!("authorization: Bearer {token}")]);
        command.arg(format!("127.0.0.1:{}", secured.daemon.grpc.port()));
        command.arg(format!("grpc.health.v1.Health/{method}"));
        command
    };
    let refused = words(&run(&mut call("old.pem", "a-token-that-nobody-has", "Check")));
    assert!(refused.contains("Unauthenticated"), "{refused}");
    let watch = secured.spawn("watch", &mut call("old.pem", READER, "Watch"), "\"SERVING\"");
    secured.rotate();
    secured.put("/v1/agent/service/maintenance/web?enable=true", "");
    wait_until("the watch goes on", SOON, || watch.log().contains("NOT_SERVING"));
    let said = secured.clients.run("check", &mut call("new.pem", READER, "Check"));
    assert!(said.contains("NOT_SERVING"), "{said}");
}
