//! Daemons in several data centres answer for each other.

use std::{
    fs,
    net::{SocketAddr, UdpSocket},
    path::Path,
    process::Command,
    thread,
    time::Duration,
};

use hickory_proto::{
    op::{Message, Query, ResponseCode},
    rr::{Name, RecordType},
};
use serde_json::json;

use crate::support::{
    daemon::{Addresses, Daemon, Launcher, program, temporary_folder, unused_address},
    http::{Client, Request},
    pki::Authority,
    wait::{TIMEOUT, wait_for},
};

fn start(folder: &Path, name: &str, http: SocketAddr, settings: &str) -> Daemon {
    let folder = folder.join(name);
    fs::create_dir_all(&folder).unwrap();
    let config = format!("node_name: in-{name}\ndatacenter: {name}\n{settings}");
    let launcher = Launcher::new().files_in(&folder, &config).unwrap();
    launcher.listen(Addresses { http, ..Addresses::ANY }).args(["--log-format", "json"]).ready()
}

/// The code and the records of the answer to a query.
fn resolve(daemon: &Daemon, name: &str, kind: RecordType) -> (ResponseCode, String) {
    let mut query = Message::query();
    query.add_query(Query::query(Name::from_ascii(name).unwrap(), kind));
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    socket.send_to(&query.to_vec().unwrap(), daemon.dns.unwrap()).unwrap();
    let mut buffer = [0; 4096];
    let size = socket.recv(&mut buffer).unwrap();
    let answer = Message::from_vec(&buffer[..size]).unwrap();
    assert_eq!((answer.metadata.id, &answer.queries), (query.metadata.id, &query.queries));
    let records: Vec<_> = answer.answers.iter().map(|record| record.data.to_string()).collect();
    (answer.metadata.response_code, records.join(", "))
}

fn said(daemon: &Daemon, method: &str, path: &str) -> (u16, String) {
    let response = daemon.request(method, path);
    (response.status, response.text())
}

#[test]
fn two_data_centres_answer_for_each_other() {
    let folder = temporary_folder().unwrap();
    let [at_east, at_west, dead] = [(); 3].map(|()| unused_address().unwrap());
    // Each takes the other for `north`.
    let all = |other| {
        format!(
            "datacenters:\n  east: {{ urls: ['http://{at_east}'] }}\n  \
             west: {{ urls: ['http://{dead}', 'http://{at_west}'] }}\n  \
             north: {{ urls: ['http://{other}'] }}\n"
        )
    };
    let east = start(folder.path(), "east", at_east, &all(at_west));
    let west = start(folder.path(), "west", at_west, &all(at_east));
    east.register(&json!({ "Name": "web", "Address": "10.1.0.1", "Port": 81 }));
    west.register(&json!({ "Name": "web", "Address": "10.2.0.1", "Port": 82, "Tags": ["blue"] }));
    west.register(&json!({ "Name": "alias", "Address": "web.service.consul" }));
    west.register(&json!({ "Name": "down", "Check": { "TTL": "1h" } }));
    assert_eq!(said(&east, "PUT", "/v1/kv/a%2Fb?dc=west&flags=7"), (200, "true".into()));
    assert_eq!(
        (west.json("/v1/kv/a/b")[0]["Flags"].as_u64(), east.get("/v1/kv/a/b").status),
        (Some(7), 404)
    );
    assert_eq!(west.json("/v1/catalog/datacenters"), json!(["west", "east", "north"]));
    assert_eq!(west.json("/v1/agent/self?dc=east")["Config"]["Datacenter"], "west");
    for (daemon, name, port) in [(&east, "west", 82), (&west, "east", 81), (&west, "west", 82)] {
        let entry = &daemon.json(&format!("/v1/health/service/web?dc={name}"))[0];
        assert_eq!(
            (&entry["Node"]["Datacenter"], &entry["Service"]["Port"]),
            (&json!(name), &json!(port))
        );
    }
    let node = json!({ "Datacenter": "west", "Node": "db", "Address": "10.2.0.9" }).to_string();
    assert_eq!(east.send("PUT", "/v1/catalog/register", &node).status, 200);
    assert!(east.json("/v1/catalog/node/db").is_null());
    for unknown in ["south", "north"] {
        let path = format!("/v1/catalog/nodes?dc={unknown}");
        assert_eq!(said(&east, "GET", &path), (500, "No path to datacenter".into()));
    }

    resolves_names(&east);

    let index = east.index("/v1/kv/a/b?dc=west");
    thread::scope(|scope| {
        let path = format!("/v1/kv/a/b?dc=west&raw&index={index}");
        let blocked = scope.spawn(move || {
            Client::connect(at_east, TIMEOUT).unwrap().send_once(Request::get(&path)).unwrap()
        });
        wait_for("the query blocks", || west.metric("rollcall_blocking_queries") == Some(1.0));
        west.send("PUT", "/v1/kv/a/b", "new");
        let answer = blocked.join().unwrap();
        assert!(answer.text() == "new" && answer.index > Some(index), "{answer:?}");
    });

    drop(west);
    let away = (500, "Remote DC has no server currently reachable".into());
    assert_eq!(said(&east, "GET", "/v1/health/service/web?dc=west"), away);
    assert_eq!(resolve(&east, "web.service.west.consul.", RecordType::A).0, ResponseCode::ServFail);
    let _west = start(folder.path(), "west", at_west, "");
    assert_eq!(resolve(&east, "web.service.west.consul.", RecordType::A).1, "10.2.0.1");
}

fn resolves_names(east: &Daemon) {
    let (found, missing) = (ResponseCode::NoError, ResponseCode::NXDomain);
    for (name, kind, code, records) in [
        ("web.service.consul.", RecordType::A, found, "10.1.0.1"),
        ("blue.WEB.service.west.dc.consul.", RecordType::A, found, "10.2.0.1"),
        ("web.service.west.consul.", RecordType::SRV, found, "1 1 82 0a020001.addr.west.consul."),
        ("0a020001.addr.west.consul.", RecordType::A, found, "10.2.0.1"),
        ("db.node.west.consul.", RecordType::A, found, "10.2.0.9"),
        ("alias.service.west.consul.", RecordType::A, found, "web.service.consul., 10.2.0.1"),
        ("down.service.west.consul.", RecordType::A, missing, ""),
        ("none.node.west.consul.", RecordType::A, missing, ""),
        ("web.service.south.consul.", RecordType::A, missing, ""),
        ("web.service.north.consul.", RecordType::A, ResponseCode::ServFail, ""),
    ] {
        assert_eq!(resolve(east, name, kind), (code, records.into()), "{name}");
    }
}

#[test]
fn forwarding_raises_nobodys_rights() {
    const TOKEN: &str = "a-token-of-some-length";
    let folder = temporary_folder().unwrap();
    let (top, authority) = (folder.path().display(), Authority::new(folder.path(), "ca"));
    for name in ["east", "west"] {
        authority.issue(name, 2100);
    }
    fs::write(folder.path().join("token"), TOKEN).unwrap();
    let [at_east, at_west, at_open] = [(); 3].map(|()| unused_address().unwrap());
    // There, the certificate of the daemon in the east may do everything, and the token may read.
    let strict = format!(
        "tls: {{ cert_file: {top}/west.pem, key_file: {top}/west.key, client_ca_file: {top}/ca.pem }}
auth:
  certificates: [{{ name: east, role: admin }}]
  tokens: [{{ name: ann, role: reader, token_file: {top}/token }}]"
    );
    let _west = start(folder.path(), "west", at_west, &strict);
    let open = start(folder.path(), "open", at_open, "");
    for name in ["web", "secret"] {
        open.register(&json!({ "Name": name, "Address": "10.3.0.1" }));
    }
    let settings = format!(
        "auth:
  anonymous_role: reader
  dns_role: names
  roles: {{ names: {{ services: {{ web: read }}, nodes: read }} }}
  tokens: [{{ name: ann, role: admin, token_file: {top}/token }}]
datacenters:
  open: {{ urls: ['http://{at_open}'] }}
  west:
    urls: ['https://{at_west}']
    tls: {{ ca_file: {top}/ca.pem, cert_file: {top}/east.pem, key_file: {top}/east.key }}
    dns_token_file: {top}/token"
    );
    let east = start(folder.path(), "east", at_east, &settings);
    for (method, path, token, status) in [
        ("GET", "/v1/catalog/nodes?dc=west", Some(TOKEN), 200),
        ("GET", "/v1/catalog/nodes?dc=west", None, 403),
        ("PUT", "/v1/kv/a?dc=west", Some(TOKEN), 403),
        ("PUT", "/v1/kv/a?dc=open", None, 403),
        ("GET", "/v1/catalog/nodes?dc=open", None, 403),
    ] {
        let request = Request::new(method, path).token(token);
        let answer = Client::connect(at_east, TIMEOUT).unwrap().send_once(request).unwrap();
        assert_eq!(answer.status, status, "{method} {path}: {}", answer.text());
    }
    let address = |name| resolve(&east, name, RecordType::A);
    assert_eq!(address("in-west.node.west.consul.").1, "127.0.0.1");
    assert_eq!(address("web.service.open.consul.").1, "10.3.0.1");
    assert_eq!(address("secret.service.open.consul.").0, ResponseCode::NXDomain);
}

#[test]
fn bad_settings_of_data_centres_are_refused() {
    let folder = temporary_folder().unwrap();
    let file = folder.path().join("rollcall.yml");
    for (settings, problem) in [
        ("datacenter: East.1", "is not the name of a data centre"),
        ("datacenters: { west: { urls: [] } }", "`urls` is empty"),
        ("datacenters: { west: { urls: ['http://a:b@127.0.0.1'] } }", "neither credentials"),
        ("consul: { url: '127.0.0.1:8500' }", "cannot follow Consul"),
    ] {
        fs::write(&file, settings).unwrap();
        let output = program().args(["validate", "--config"]).arg(&file).output().unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && said.contains(problem), "{settings}: {said}");
    }
}

/// One watch is waiting when the host falls silent. The other is sent afterwards, on a kept connection.
#[test]
fn a_watch_moves_on_when_its_host_falls_silent() {
    if !(rollcall_testing::is_installed(&["nft"]) && rollcall_testing::in_own_network()) {
        return;
    }
    let folder = temporary_folder().unwrap();
    let [at_east, at_first, at_second] = [(); 3].map(|()| unused_address().unwrap());
    let first = start(&folder.path().join("first"), "west", at_first, "");
    let second = start(&folder.path().join("second"), "west", at_second, "");
    let urls = format!("['http://{at_first}', 'http://{at_second}']");
    let settings = format!("datacenters: {{ west: {{ urls: {urls} }} }}");
    let east = start(folder.path(), "east", at_east, &settings);
    for daemon in [&first, &second] {
        daemon.send("PUT", "/v1/kv/a", "old");
    }
    let path = format!("/v1/kv/a?dc=west&raw&wait=10m&index={}", first.index("/v1/kv/a"));
    let watch = || {
        // Far less than the wait, after which the watch would move on in any case.
        let client = Client::connect(at_east, Duration::from_secs(180)).unwrap();
        client.send_once(Request::get(&path)).unwrap().text()
    };
    thread::scope(|scope| {
        let waiting = scope.spawn(watch);
        wait_for("the query blocks", || first.metric("rollcall_blocking_queries") == Some(1.0));
        assert_eq!(east.get("/v1/kv/a?dc=west&raw").text(), "old");
        let rules = format!(
            "add table inet t; add chain inet t in {{ type filter hook input priority 0; }}; \
             add rule inet t in tcp dport {port} drop; add rule inet t in tcp sport {port} drop",
            port = at_first.port()
        );
        let nft = rollcall_testing::find("nft").unwrap();
        assert!(Command::new(nft).arg(rules).status().unwrap().success());
        second.send("PUT", "/v1/kv/a", "new");
        assert_eq!([watch(), waiting.join().unwrap()], ["new"; 2]);
    });
}
