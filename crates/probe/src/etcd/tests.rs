//! etcd probes: against members that answer as their script says.

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use serde_json::{Value, json};
use tokio::net::TcpStream;

use rollcall_model::Observation;

use super::*;
use crate::{
    Network, ProbeSpec as AnySpec, Prober, Target, egress, parse_short,
    testing::{
        self, PATIENCE, Server, ask, ask_within, closed_port, dns::Resolver, hold, target, verdict,
    },
};

/// What a member says; it may change.
#[derive(Debug, Clone)]
struct Says {
    status: Value,
    list: Value,
    metrics: String,
    is_healthy: bool,
    /// Shared by the members, if they demand authentication.
    users: Option<Arc<Mutex<Users>>>,
}

#[derive(Debug, Default)]
struct Users {
    password: &'static str,
    logins: u32,
    token: Option<String>,
}

impl Says {
    /// The status and body of a response that is an error or about authentication, as in etcd 3.6.
    fn intercept(&self, path: &str, request: &str) -> Option<(u16, Value)> {
        let error =
            |status, text| Some((status, json!({ "message": format!("etcdserver: {text}") })));
        let is_learner = self.status["isLearner"] == true;
        match path {
            "/metrics" => return None,
            "/health" => return Some((if self.is_healthy { 200 } else { 503 }, json!({}))),
            "/v3/maintenance/status" => {}
            _ if is_learner => return error(503, "rpc not supported for learner"),
            _ => {}
        }
        let users = &mut *self.users.as_ref()?.lock().unwrap();
        if path == "/v3/auth/authenticate" {
            let sent: Value = serde_json::from_str(request.split_once("\r\n\r\n")?.1).unwrap();
            if sent != json!({ "name": "probe", "password": users.password }) {
                return error(400, "authentication failed, invalid user ID or password");
            }
            users.logins += 1;
            let token = users.token.get_or_insert(format!("token.{}", users.logins));
            return Some((200, json!({ "token": token })));
        }
        match request.lines().find_map(|line| line.strip_prefix("Authorization: ")) {
            None => error(400, "user name is empty"),
            Some(token) if Some(token) == users.token.as_deref() => None,
            Some(_) => error(401, "invalid auth token"),
        }
    }
}

/// A member of three that is well, as etcd 3.4 writes it.
fn status(n: u64) -> Value {
    json!({
        "header": { "cluster_id": "15118495548433857066", "member_id": n.to_string(), "raft_term": "2" },
        "version": "3.4.23", "dbSize": "20480", "leader": "1", "raftTerm": "2",
    })
}

/// A member, and what it says from now on.
struct Fake {
    server: Server,
    says: Arc<Mutex<Says>>,
    /// How often its status was asked for.
    asked: Arc<AtomicU64>,
}

impl Fake {
    async fn start(n: u64) -> Self {
        let says = Says {
            status: status(n),
            list: json!({}),
            metrics: "etcd_server_quota_backend_bytes 2.147483648e+09\n".to_owned(),
            is_healthy: true,
            users: None,
        };
        let says = Arc::new(Mutex::new(says));
        let asked = Arc::new(AtomicU64::new(0));
        let shared = (Arc::clone(&says), Arc::clone(&asked));
        let server = Server::start(move |stream| serve(stream, shared.clone())).await;
        Self { server, says, asked }
    }

    fn change(&self, change: impl FnOnce(&mut Says)) {
        change(&mut self.says.lock().unwrap());
    }
}

async fn serve(mut stream: TcpStream, (says, asked): (Arc<Mutex<Says>>, Arc<AtomicU64>)) {
    let request = testing::read_request(&mut stream).await;
    let path = request.split(' ').nth(1).unwrap();
    let intercepted = says.lock().unwrap().intercept(path, &request);
    if let Some((status, body)) = intercepted {
        let response = format!("HTTP/1.1 {status} x\r\n\r\n{body}");
        return testing::say_and_close(&mut stream, response.as_bytes()).await;
    }
    let body = {
        let says = says.lock().unwrap();
        match path {
            "/v3/cluster/member/list" => says.list.to_string(),
            "/metrics" => says.metrics.clone(),
            "/v3/maintenance/status" => {
                asked.fetch_add(1, Ordering::Relaxed);
                says.status.to_string()
            }
            other => panic!("{other}"),
        }
    };
    let head = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", body.len());
    testing::say_and_close(&mut stream, (head + &body).as_bytes()).await;
}

/// Three members that know each other; the first is the leader.
async fn cluster() -> [Fake; 3] {
    let members = [Fake::start(1).await, Fake::start(2).await, Fake::start(3).await];
    let listed: Vec<_> = members
        .iter()
        .zip(1..)
        .map(|(member, n)| {
            let url = format!("http://{}", member.server.address);
            json!({ "ID": n.to_string(), "name": format!("etcd-{n}"), "clientURLs": [url] })
        })
        .collect();
    for member in &members {
        member.change(|says| says.list = json!({ "members": listed }));
    }
    members
}

fn etcd(spec: Value, entry: &Fake) -> Target {
    target(&AnySpec::Etcd(testing::spec(spec)), entry.server.endpoint())
}

#[track_caller]
fn check(found: &Observation, expected: &str, text: &str) {
    assert_eq!(verdict(found), expected, "{found:?}");
    let detail = found.detail.as_deref().unwrap_or_default();
    assert!(detail.contains(text), "{detail}");
}

#[tokio::test]
async fn every_member_that_is_named_by_one_is_asked() {
    let members = cluster().await;
    let found = ask(&etcd(json!({}), &members[1])).await;
    check(&found, "success", "");
    assert_eq!(found.peer, Some(members[1].server.address));
    for member in &members {
        assert_eq!(member.asked.load(Ordering::Relaxed), 1);
        assert!(member.server.connections() >= 2, "status and metrics");
    }
    // Without need, no metrics.
    let before = members[2].server.connections();
    check(&ask(&etcd(json!({ "db_quota": 1 << 30 }), &members[1])).await, "success", "");
    assert_eq!(members[2].server.connections(), before + 1);
}

#[tokio::test]
async fn the_others_are_asked_also_when_the_one_that_lists_them_is_down() {
    let [first, second, third] = cluster().await;
    let target = etcd(json!({}), &first);
    check(&ask(&target).await, "success", "");
    drop(first);
    check(&ask(&target).await, "warning connection_refused", "etcd-1");
    drop((second, third));
    check(&ask(&target).await, "failure connection_refused", "only 0 of 3 members");
}

#[tokio::test]
async fn a_member_that_advertises_its_own_machine_is_asked_where_it_is() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let members = cluster().await;
    let port = |n: usize| members[n].server.address.port();
    members[0].change(|says| {
        says.list["header"] = json!({ "member_id": "1" });
        says.list["members"][0]["clientURLs"] = json!(["http://0.0.0.0:1"]);
        says.list["members"][1]["clientURLs"] = json!([format!("http://0.0.0.0:{}", port(1))]);
        says.list["members"][2]["clientURLs"] = json!([format!("http://[::]:{}", port(2))]);
        says.list["members"][2]["peerURLs"] = json!(["http://127.0.0.1:2380"]);
    });
    check(&ask(&etcd(json!({}), &members[0])).await, "success", "");
}

#[tokio::test]
async fn a_member_that_is_down_is_named_and_a_majority_that_is_down_is_a_failure() {
    let members = cluster().await;
    let gone = |n: u64| {
        json!({ "ID": "9", "name": format!("gone-{n}"),
                "clientURLs": [format!("http://{}", closed_port())] })
    };
    let add = |member: Value| {
        members[0].change(|says| says.list["members"].as_array_mut().unwrap().push(member));
    };
    add(gone(1));
    let found = ask(&etcd(json!({}), &members[0])).await;
    check(&found, "warning connection_refused", ": gone-1 (127.0.0.1:");
    let found = ask(&etcd(json!({ "sick_member": "failure" }), &members[0])).await;
    check(&found, "failure connection_refused", ": gone-1 (127.0.0.1:");
    // One that has never started says nothing of where it listens.
    add(json!({ "ID": "255" }));
    add(gone(2));
    let found = ask(&etcd(json!({}), &members[0])).await;
    check(
        &found,
        "failure \
                   connection_refused",
        "only 3 of 6 members are healthy and agree; gone-1 (",
    );
    let found = ask(&etcd(json!({ "sick_member": "failure" }), &members[0])).await;
    assert!(found.detail.as_deref().is_some_and(|text| text.contains("member ff: ")), "{found:?}");
}

#[tokio::test]
async fn a_member_that_is_stuck_leaves_time_to_say_so() {
    let members = cluster().await;
    let stuck = Server::start(|mut stream| async move { hold(&mut stream).await }).await;
    let addresses = [members[0].server.address, stuck.address, members[2].server.address];
    let target = etcd(json!({ "members": addresses.map(|a| a.to_string()) }), &members[0]);
    let found = ask_within(&target, Duration::from_millis(400)).await;
    let text =
        format!("etcd {}: {}: no response within ", members[0].server.address, stuck.address);
    check(&found, "warning timeout_response", &text);
    assert!(found.duration < Duration::from_millis(400), "{found:?}");
}

#[tokio::test]
async fn an_election_is_given_time_and_then_told() {
    let members = cluster().await;
    members[2].change(|says| says.status["raftTerm"] = json!("3"));
    members[2].change(|says| drop(says.status.as_object_mut().unwrap().remove("leader")));
    let timeout = Duration::from_millis(600);
    let found = ask_within(&etcd(json!({}), &members[0]), timeout).await;
    check(&found, "warning status", ": etcd-3: has no leader (term 3)");
    assert_eq!(members[2].asked.load(Ordering::Relaxed), 2, "asked once more, and no more");

    let elected = async {
        while members[2].asked.load(Ordering::Relaxed) < 3 {
            tokio::task::yield_now().await;
        }
        members[2].change(|says| says.status = status(3));
    };
    let target = etcd(json!({}), &members[0]);
    let (found, ()) = tokio::join!(ask_within(&target, timeout), elected);
    check(&found, "success", "");
}

#[tokio::test]
async fn alarms_room_and_latency_are_looked_at() {
    let members = cluster().await;
    let target = |spec| etcd(spec, &members[0]);
    members[1].change(|says| says.status["errors"] = json!(["memberID:2 alarm:NOSPACE "]));
    check(&ask(&target(json!({}))).await, "failure status", ": etcd-2: alarm NOSPACE");
    members[1].change(|says| says.status = status(2));
    // From the metrics, from the status as etcd 3.6 has it, and from the configuration.
    members[2].change(|says| says.metrics = "etcd_server_quota_backend_bytes 21000\n".to_owned());
    let text = ": etcd-3: the database uses 97% of its quota";
    check(&ask(&target(json!({}))).await, "failure status", text);
    members[2].change(|says| says.status["dbSizeQuota"] = json!("22000"));
    let text = ": etcd-3: the database uses 93% of its quota";
    check(&ask(&target(json!({}))).await, "warning status", text);
    check(&ask(&target(json!({ "db_quota": 1 << 30 }))).await, "success", "");

    let slow = |count: u32| {
        format!("etcd_disk_wal_fsync_duration_seconds_bucket{{le=\"0.512\"}} {count}\n")
    };
    let limited = target(json!({ "db_quota": 1 << 30, "max_fsync_latency": "10ms" }));
    members[1].change(|says| says.metrics = slow(100));
    check(&ask(&limited).await, "success", "");
    members[1].change(|says| says.metrics = slow(200));
    let text = ": etcd-2: fsyncs take 506.88ms (99th percentile), limit 10ms";
    check(&ask(&limited).await, "warning status", text);
}

#[tokio::test]
async fn a_quota_that_is_not_found_is_told() {
    let members = cluster().await;
    let target = |spec| etcd(spec, &members[0]);
    members[1].change(|says| says.metrics = "# none\n".to_owned());
    let text =
        ": etcd-2: no metrics: the part that was read does not contain the quota; set `db_quota`";
    check(&ask(&target(json!({}))).await, "warning status", text);
    check(&ask(&target(json!({ "db_quota": 1 << 30 }))).await, "success", "");
    // There is none.
    members[1].change(|says| says.metrics = "etcd_server_quota_backend_bytes -1\n".to_owned());
    check(&ask(&target(json!({}))).await, "success", "");
}

#[tokio::test]
async fn each_address_of_a_name_is_asked_by_itself() {
    let member = Fake::start(1).await;
    let port = member.server.address.port();
    // The member is on the first address; nobody listens on the second.
    let resolver = Resolver::knowing(&["127.0.0.1", "127.0.0.2"]).await;
    let listed = json!({ "ID": "1", "name": "etcd-1",
                         "clientURLs": [format!("http://etcd.example:{port}")] });
    member.change(|says| says.list = json!({ "members": [listed] }));
    let endpoint = Endpoint::new("etcd.example".parse().unwrap(), port);
    for spec in [json!({}), json!({ "members": [format!("etcd.example:{port}")] })] {
        let spec = AnySpec::Etcd(testing::spec(spec));
        let dial = json!({ "addresses": "each", "resolver": resolver.address });
        let before = resolver.asked();
        let target = testing::target_dialing(&spec, endpoint.clone(), dial);
        let found = Network::default().probe(&target, PATIENCE).await;
        check(&found, "failure connection_refused", "1 of 2 addresses are healthy, expected 2");
        assert_eq!(resolver.asked() - before, 2, "once for each family");
    }
}

#[tokio::test]
async fn a_member_may_only_be_asked_where_probes_may_go() {
    let members = cluster().await;
    let tripwire = Server::answering("").await;
    let denied = format!("http://127.0.0.2:{}", tripwire.address.port());
    members[0].change(|says| says.list["members"][2]["clientURLs"] = json!([denied]));
    let deny =
        egress::Config { deny: vec!["127.0.0.2".parse().unwrap()], ..egress::Config::default() };
    let network = Network::new(egress::Policy::new(&deny));
    let found = network.probe(&etcd(json!({}), &members[0]), PATIENCE).await;
    check(&found, "warning denied", "etcd-3 (127.0.0.2:");
}

#[tokio::test]
async fn what_is_no_cluster_is_a_failure() {
    let members = cluster().await;
    let target = etcd(json!({}), &members[0]);
    let listed = json!({ "ID": "1", "name": "x", "clientURLs": ["http://127.0.0.1:1"] });
    members[0].change(|says| says.list = json!({ "members": vec![listed; 17] }));
    check(&ask(&target).await, "failure protocol", "17 members; at most 16 are supported");
    members[0].change(|says| says.list = json!({ "members": [] }));
    check(&ask(&target).await, "failure protocol", "the member reports an empty member list");
    members[0].change(|says| says.list = json!("hello"));
    check(&ask(&target).await, "failure protocol", "the response is not from etcd: ");
    let old = Server::answering("HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n").await;
    let (spec, endpoint) = parse_short(&format!("etcd://{}", old.address)).unwrap();
    check(&ask(&testing::target(&spec, endpoint)).await, "failure status", "404 Not Found");
    // Who asks for TLS is not told anything without.
    let plain = Server::start(|mut stream| async move {
        testing::say_and_close(&mut stream, b"HTTP/1.1 400 Bad Request\r\n\r\n").await;
    })
    .await;
    let (spec, endpoint) = parse_short(&format!("etcds://{}", plain.address)).unwrap();
    check(&ask(&testing::target(&spec, endpoint)).await, "failure tls_other", "");
    let (spec, endpoint) = parse_short(&format!("etcd://{}", closed_port())).unwrap();
    check(&ask(&testing::target(&spec, endpoint)).await, "failure connection_refused", "");
}

#[tokio::test]
async fn a_learner_is_asked_whether_it_reaches_a_majority() {
    let members = cluster().await;
    members[2].change(|says| says.status["isLearner"] = json!(true));
    let target = etcd(json!({}), &members[2]);
    check(&ask(&target).await, "success", "");
    members[2].change(|says| says.metrics = "etcd_server_quota_backend_bytes 25000\n".to_owned());
    check(&ask(&target).await, "warning status", "uses 81% of its quota");
    // It still names its leader.
    members[2].change(|says| says.is_healthy = false);
    check(&ask(&target).await, "failure status", "is a learner, and not healthy: it reaches no");
    // It demands a token and issues none.
    members[2].change(|says| says.users = Some(Arc::default()));
    check(&ask(&target).await, "failure status", "it reaches no majority");
    members[2].change(|says| says.is_healthy = true);
    check(&ask(&target).await, "success", "");
}

#[tokio::test]
async fn a_cluster_that_demands_it_is_logged_in_to_once() {
    let members = cluster().await;
    let users = Arc::new(Mutex::new(Users { password: "first \"one\"", ..Users::default() }));
    for member in &members {
        member.change(|says| says.users = Some(Arc::clone(&users)));
    }
    members[2].change(|says| says.status["isLearner"] = json!(true));
    let found = ask(&etcd(json!({}), &members[0])).await;
    check(&found, "failure status", "etcd demands authentication; set `auth`");

    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), "first \"one\"\n").unwrap();
    let auth = json!({ "username": "probe", "password_file": file.path() });
    let target = etcd(json!({ "auth": auth }), &members[0]);
    for _ in 0..2 {
        check(&ask(&target).await, "success", "");
        assert_eq!(users.lock().unwrap().logins, 1);
    }
    let shown = format!("{target:?}");
    assert!(!shown.contains("first") && !shown.contains("token.1"), "{shown}");
    users.lock().unwrap().token = None;
    check(&ask(&target).await, "success", "");
    assert_eq!(users.lock().unwrap().logins, 2);

    *users.lock().unwrap() = Users { password: "second", ..Users::default() };
    check(&ask(&target).await, "failure status", "rejects the user name or the password");
    std::fs::write(file.path(), "second").unwrap();
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(1)).await;
    tokio::time::resume();
    check(&ask(&target).await, "success", "");

    // The learner is asked before any member has issued a token.
    let addresses = members.each_ref().map(|member| member.server.address.to_string());
    let target = etcd(json!({ "auth": auth, "members": addresses }), &members[0]);
    check(&ask(&target).await, "success", "");
    std::fs::write(file.path(), "\n").unwrap();
    let refused = Probe::prepare(&testing::spec(json!({ "auth": auth }))).unwrap_err();
    assert!(refused.to_string().contains("is empty"), "{refused}");
}

#[test]
fn settings_that_cannot_be_are_refused() {
    let refused = |spec: Value| {
        let spec = AnySpec::Etcd(testing::spec(spec));
        crate::Probe::new(&spec).unwrap_err().to_string()
    };
    assert_eq!(
        refused(json!({ "db_warning": 80 })),
        "`db_warning` and `db_failure` must be above 0 and at most 1"
    );
    assert_eq!(
        refused(json!({ "db_failure": 0.5 })),
        "`db_warning` must not be higher than `db_failure`"
    );
    let many = json!({ "members": vec!["10.0.0.1:2379"; 17] });
    assert_eq!(refused(many), "`members` has more than 16 members");
    for member in ["10.0.0.1:x", "http://10.0.0.1", "10.0.0.1/v3", ""] {
        let spec = serde_json::from_value::<Spec>(json!({ "members": [member] }));
        assert!(spec.is_err(), "{member}: {spec:?}");
    }
    let spec: Spec = testing::spec(json!({ "members": ["etcd-1", "[::1]:2380"] }));
    let members: Vec<_> = spec.members.iter().map(|Address(at)| at.to_string()).collect();
    assert_eq!(members, ["etcd-1:2379", "[::1]:2380"]);
}
