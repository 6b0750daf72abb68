//! Receivers of a running daemon, and `rollcall notify test`.

use std::{
    fs,
    net::{SocketAddr, TcpListener},
    sync::{Arc, Mutex},
};

use axum::{Json, Router, extract::State};
use http::{HeaderMap, StatusCode, Uri};
use rollcall::model::clock;
use serde_json::Value;
use tokio::runtime::Runtime;

use crate::support::{
    daemon::{Daemon, Launcher, program, temporary_folder, unused_address},
    wait::wait_for,
};

mod coverage;
mod parts;
mod teams;

/// The path, the header `X-Key` and the body of each post.
type Posts = Arc<Mutex<Vec<(String, String, Value)>>>;

/// Accepts all but posts to `/refusing` and the ends of tests at `/never-ending`. Repeats the header in its answer.
struct Inbox {
    address: SocketAddr,
    posts: Posts,
    _runtime: Runtime,
}

impl Inbox {
    fn start() -> Self {
        let take = |State(posts): State<Posts>,
                    uri: Uri,
                    headers: HeaderMap,
                    Json(body): Json<Value>| async move {
            let key = headers
                .get("x-key")
                .or(headers.get("authorization"))
                .map_or("", |key| key.to_str().unwrap())
                .to_owned();
            let is_refused = uri.path() == "/refusing"
                || (uri.path() == "/never-ending" && body.to_string().contains("has ended"));
            posts.lock().unwrap().push((uri.path().to_owned(), key.clone(), body));
            let status = if is_refused { StatusCode::FORBIDDEN } else { StatusCode::OK };
            (status, format!("thanks {key}"))
        };
        let (posts, runtime) = (Posts::default(), Runtime::new().unwrap());
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        listener.set_nonblocking(true).unwrap();
        let app = Router::new().fallback(take).with_state(Arc::clone(&posts));
        runtime
            .spawn(async { axum::serve(tokio::net::TcpListener::from_std(listener)?, app).await });
        Self { address, posts, _runtime: runtime }
    }

    fn at(&self, path: &str) -> Vec<(String, Value)> {
        let posts = self.posts.lock().unwrap();
        posts.iter().filter(|it| it.0 == path).map(|it| (it.1.clone(), it.2.clone())).collect()
    }

    fn titles(&self, path: &str) -> Vec<String> {
        self.at(path).iter().map(|(_, body)| body["text"].as_str().unwrap().to_owned()).collect()
    }

    /// The latest page, if there is one.
    fn page(&self) -> Option<Value> {
        let mut alerts = self
            .at("/api/v2/alerts")
            .into_iter()
            .flat_map(|(_, all)| all.as_array().unwrap().clone());
        alerts.rfind(|alert| alert["labels"]["alertname"] == "RollcallCheckDown")
    }
}

#[test]
fn receivers_and_windows_change_by_reload_and_nothing_is_told_twice() {
    let (folder, inbox, dead) =
        (temporary_folder().unwrap(), Inbox::start(), unused_address().unwrap());
    let (file, to) = (folder.path().join("rollcall.yml"), inbox.address);
    let write = |more: &str| {
        let service =
            format!("services: [{{ name: db, checks: [{{ tcp: '{dead}', interval: 1s }}] }}]");
        fs::write(&file, format!("{service}\n{more}")).unwrap();
    };
    let receivers = |paths: &[&str]| {
        let hooks: Vec<_> =
            paths.iter().map(|it| format!("{{ url: 'http://{to}{it}', format: slack }}")).collect();
        format!("webhooks: [{}]\nalertmanagers: ['http://{to}']\n", hooks.join(", "))
    };
    let start = &clock::now().to_string()[11..16];
    let window = format!("name: w, start: '{start}', duration: 2h, time_zone: UTC, services: [db]");
    write(&format!("{}maintenance_windows: [{{ {window}, mute_only: true }}]", receivers(&["/a"])));
    let daemon = Daemon::start(folder.path(), Some(&file));
    let reload = |more: &str| {
        write(more);
        let output =
            program().args(["reload", "--http-addr", &daemon.http.to_string()]).output().unwrap();
        assert!(
            output.status.success()
                && !String::from_utf8(output.stdout).unwrap().contains("restart")
        );
    };
    let muted = "rollcall_service_muted{service_name=\"db\"}";
    wait_for("it is muted", || daemon.metric(muted) == Some(1.0));
    assert_eq!(daemon.json("/v1/rollcall/incidents")["incidents"][0]["status"], "open");
    assert!(inbox.at("/a").is_empty() && inbox.page().is_none());

    reload(&receivers(&["/a"]));
    let told = ["db is down: connection refused"];
    wait_for("both are told", || inbox.titles("/a") == told && inbox.page().is_some());
    assert_eq!(daemon.metric(muted), None);
    let id = &daemon.json("/v1/rollcall/incidents")["incidents"][0]["id"];
    let incident = format!("/v1/rollcall/incidents/{}", id.as_str().unwrap());
    wait_for("the incident records who has been told", || {
        let log = daemon.json(&incident)["log"].to_string();
        log.contains("Alertmanager got the page") && log.contains("webhook 1 (slack) got the page")
    });

    reload(&format!(
        "{}alerting: {{ external_url: 'https://r.example' }}",
        receivers(&["/b", "/a"])
    ));
    wait_for("the new one is told", || inbox.titles("/b") == told);
    let link = "https://r.example/ui/service?name=db";
    wait_for("the page has a link", || inbox.page().unwrap()["annotations"]["link"] == link);
    let cause = "the only instance of db fails (connection refused)";
    assert_eq!(inbox.page().unwrap()["annotations"]["cause"], cause);

    reload("");
    let delivered = format!("rollcall_notifications_sent_total{{alertmanager=\"http://{to}\"}}");
    wait_for("they are gone", || daemon.metric(&delivered).is_none());
    let is_farewell = |text: &str| text.contains("a reload has removed all receivers of rollcall");
    wait_for("they are told of that", || {
        let alerts = inbox.at("/api/v2/alerts");
        inbox.titles("/a").iter().any(|it| is_farewell(it))
            && alerts.iter().any(|(_, body)| is_farewell(&body.to_string()))
    });
    assert_eq!(inbox.titles("/a").len(), 2);
}

#[test]
fn each_alertmanager_gets_its_own_headers_and_their_values_are_shown_nowhere() {
    let (folder, inbox) = (temporary_folder().unwrap(), Inbox::start());
    let (file, to) = (folder.path().join("c.yml"), inbox.address);
    let (dead, key) = (unused_address().unwrap(), folder.path().join("key"));
    fs::write(&key, "secret-of-b\n").unwrap();
    let config = format!(
        "services: [{{ name: db, checks: [{{ tcp: '{dead}', interval: 1s }}] }}]
alertmanagers:
  - {{ url: 'http://{to}/a', headers: {{ X-Key: secret-of-a }} }}
  - {{ url: 'http://{to}/b', headers: {{ X-Key: {{ file: '{}' }} }} }}
  - 'http://{to}/c'
",
        key.display()
    );
    fs::write(&file, config).unwrap();
    let daemon = Daemon::start(folder.path(), Some(&file));
    for (path, expected) in [("a", "secret-of-a"), ("b", "secret-of-b"), ("c", "")] {
        let posts = || inbox.at(&format!("/{path}/api/v2/alerts"));
        wait_for("it has the page", || {
            posts().iter().any(|(_, body)| body.to_string().contains("db is down"))
        });
        assert!(posts().iter().all(|(key, _)| key == expected), "{:?}", posts());
    }
    // The inbox repeats the header in its answer, which the command prints.
    let sample = program().args(["notify", "test", "--config"]).arg(&file).output().unwrap();
    let printed = String::from_utf8(sample.stdout).unwrap();
    assert!(printed.matches("thanks").count() == 3 && !printed.contains("secret-of"), "{printed}");
    assert!(!daemon.json("/v1/agent/self").to_string().contains("secret-of"));
}

#[test]
fn a_daemon_starts_on_a_full_disk_and_pages() {
    let (folder, inbox) = (temporary_folder().unwrap(), Inbox::start());
    let (file, target) = (folder.path().join("c.yml"), TcpListener::bind("127.0.0.1:0").unwrap());
    let check = format!("{{ tcp: '{}', interval: 1s }}", target.local_addr().unwrap());
    let chat = format!("{{ url: 'http://{}/chat', format: slack }}", inbox.address);
    fs::write(&file, format!("services: [{{ name: db, checks: [{check}] }}]\nwebhooks: [{chat}]"))
        .unwrap();
    let before = Daemon::start(folder.path(), Some(&file));
    wait_for("it passes", || before.json("/v1/health/checks/db")[0]["Status"] == "passing");
    before.stop();
    // A limit on the size of files stands in for the disk. Without the trap it would be killed for trying.
    fs::write(folder.path().join("rollcall-data/results"), "\n".repeat(100_000)).unwrap();
    let mut limited = std::process::Command::new("sh");
    limited.args(["-c", r#"trap "" XFSZ; ulimit -f 64; exec "$0" "$@""#]);
    let _daemon = Daemon::start_by(Launcher::through(limited), folder.path(), Some(&file));
    drop(target);
    wait_for("it is told", || inbox.titles("/chat") == ["db is down: connection refused"]);
}

#[test]
fn a_sample_goes_to_each_receiver_and_no_secret_is_printed() {
    let (folder, inbox) = (temporary_folder().unwrap(), Inbox::start());
    let to = inbox.address;
    fs::write(folder.path().join("url"), format!("http://{to}/chat\n")).unwrap();
    fs::write(folder.path().join("key"), "a-secret-key\n").unwrap();
    let config = format!(
        "alertmanagers: ['http://{to}']
webhooks:
  - {{ url_file: url, format: slack, headers: {{ X-Key: {{ file: key }} }} }}
  - {{ url: 'http://{to}/pager', format: pagerduty, routing_key_file: key }}
  - {{ url: 'http://{to}/refusing', auth: {{ bearer_file: key }} }}
"
    );
    fs::write(folder.path().join("a.yml"), config).unwrap();
    let run = |more: &[&str]| {
        let mut command = program();
        let output = command
            .current_dir(&folder)
            .args(["notify", "test", "-c", "a.yml"])
            .args(more)
            .output()
            .unwrap();
        (output.status.code().unwrap(), String::from_utf8(output.stdout).unwrap())
    };
    let expected = format!(
        "webhook 1 (slack) at {to} accepted: 200 OK: thanks [hidden]
webhook 2 (pagerduty) at {to} accepted: 200 OK: thanks
webhook 3 (transitions) at {to} failed: the server answered 403 Forbidden: thanks Bearer [hidden]
Alertmanager 1 at {to} accepted: 200 OK: thanks
"
    );
    assert_eq!(run(&[]), (1, expected));
    assert_eq!(inbox.at("/chat")[0].0, "a-secret-key");
    let actions: Vec<_> =
        inbox.at("/pager").iter().map(|it| it.1["event_action"].clone()).collect();
    assert_eq!(actions, ["trigger", "resolve"]);
    assert_eq!((run(&["--webhook", "1"]).0, run(&["--webhook", "4"]).0), (0, 2));
    assert_eq!((inbox.at("/chat").len(), inbox.at("/pager").len()), (2, 2));
}
