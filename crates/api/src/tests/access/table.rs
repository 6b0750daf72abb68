//! Walks the router's own table: every route and method, with every kind of caller.

use super::*;
use crate::auth::rule::{ADMIN, PUBLIC};

/// What anybody may use. A route that is made public has to be listed here as well.
const OPEN: &[&str] = &[
    "/-/healthy",
    "/-/ready",
    "/heartbeat/{name}/{token}",
    "/heartbeat/{name}/{token}/{result}",
    "/ui/assets/{name}",
    "/ui/status",
    "/ui/status.svg",
    "/ui/status/",
    "/ui/status/api/v2/summary.json",
    "/ui/status/assets/{name}",
    "/ui/status/badge.svg",
    "/ui/status/feed.atom",
    "/ui/status/logo",
    "/v1/agent/token/{*kind}",
    "/v1/status/leader",
    "/v1/status/peers",
];

/// One method of a route, with requests that aim it at the other team.
struct Case {
    route: String,
    method: Method,
    is_for_admins: bool,
    uris: Vec<String>,
    body: Value,
}

fn body(route: &str) -> Value {
    match route {
        "/v1/agent/service/register" | native::REGISTER => json!({"Name": "vault", "ID": "new"}),
        "/v1/agent/check/register" => json!({"Name": "new", "ServiceID": "vault-1", "TTL": "1h"}),
        "/v1/agent/check/update/{*id}" => json!({"Status": "passing"}),
        "/v1/catalog/register" => json!({"Node": "vault-node", "Address": "10.0.0.4"}),
        "/v1/catalog/deregister" => json!({"Node": "vault-node", "ServiceID": "vault-3"}),
        "/v1/coordinate/update" => json!({"Node": "vault-node", "Coord": {"Vec": vec![1; 8]}}),
        "/v1/session/create" => json!({"Node": "vault-node", "NodeChecks": []}),
        "/v1/txn" => json!([{"KV": {"Verb": "delete", "Key": "vault/key"}}]),
        native::gate::PATH => {
            json!({"name": "vault", "metadata": {"canary": "a", "baseline": "b", "last": "1m"}})
        }
        "/ui/recheck" | "/ui/maintenance" | "/ui/acknowledgement" | "/ui/note" => {
            json!("id=vault-2&enable=true")
        }
        _ => Value::Null,
    }
}

impl Guarded {
    /// All routes that are not public.
    fn cases(&self) -> Vec<Case> {
        let (_, rules) = router::routes().into_parts();
        let names = ["vault", "vault-1", "vault-2", "vault-ttl", "vault-node", "vault/key"];
        let names = names.into_iter().chain(["node-1", "any", "vaul", "VAULT", &*self.session]);
        let case = |(route, method, rule): (&str, &Method, _)| {
            let paths: Vec<_> = match route.split_once('{') {
                Some((_, "id}/acknowledgement" | "id}/notes")) => {
                    names.clone().map(|it| route.replace("{id}", &it.replace('/', "%2F"))).collect()
                }
                Some((start, _)) => names.clone().map(|name| format!("{start}{name}")).collect(),
                None => vec![route.to_owned()],
            };
            let queries = [
                "?enable=true",
                "?enable=true&recurse&name=vault&service=vault&id=vault-1",
                "?enable=true&keys",
            ];
            let uris = paths.iter().flat_map(|path| queries.map(|query| format!("{path}{query}")));
            let uris = uris.collect();
            Case {
                route: route.to_owned(),
                method: method.clone(),
                is_for_admins: rule == ADMIN,
                uris,
                body: body(route),
            }
        };
        let cases: Vec<_> = rules.iter().filter(|(.., rule)| *rule != PUBLIC).map(case).collect();
        assert!(cases.len() > 100, "{}", cases.len());
        cases
    }

    /// The status and the body; none if it is a stream.
    async fn attempt(&self, who: &str, case: &Case, uri: &str) -> (u16, String) {
        let mut request = request(who, case.method.as_str(), uri, &case.body);
        if let Some(form) = case.body.as_str() {
            *request.body_mut() = form.to_owned().into();
            request.headers_mut().insert("sec-fetch-site", "same-origin".parse().unwrap());
        }
        let response = self.router.clone().oneshot(request).await.unwrap();
        // A browser is refused with a challenge.
        let is_challenge = response.headers().contains_key("www-authenticate");
        let status = if is_challenge { 403 } else { response.status().as_u16() };
        let body = timeout(Duration::from_secs(1), response.into_body().collect()).await;
        let body = body.map(|body| body.unwrap().to_bytes()).unwrap_or_default();
        (status, String::from_utf8_lossy(&body).into_owned())
    }

    /// What no refused request may change.
    async fn state(&self) -> (u64, Value, bool) {
        let events = self.get("admin", "/v1/event/list").await.json();
        (self.rig.index(), events, self.rig.view.leave.is_cancelled())
    }
}

#[tokio::test]
async fn only_the_listed_routes_are_public() {
    let (_, rules) = router::routes().into_parts();
    let mut open: Vec<_> = rules.iter().filter(|(.., rule)| *rule == PUBLIC).map(|r| r.0).collect();
    open.sort_unstable();
    open.dedup();
    assert_eq!(open, OPEN);
    let guarded = Guarded::new().await;
    for who in ["", "wrong"] {
        for uri in ["/-/healthy", "/-/ready", "/v1/status/leader", "/v1/status/peers"] {
            assert_eq!(guarded.get(who, uri).await.status, 200, "{uri}");
        }
        assert_eq!(guarded.get(who, "/v1/acl/token/self").await.status, 401);
    }
}

/// `Routes` takes no handler without a rule; this keeps routes from being added around it.
#[test]
fn no_route_is_added_without_a_rule() {
    let mut folders = vec![std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("src")];
    while let Some(folder) = folders.pop() {
        for path in std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
            let is_exempt = ["tests", "tests.rs", "route.rs"].iter().any(|end| path.ends_with(end));
            if path.is_dir() && !is_exempt {
                folders.push(path);
            } else if !is_exempt && path.extension().is_some_and(|extension| extension == "rs") {
                let text = std::fs::read_to_string(&path).unwrap().replace("routing::Route,", "");
                // These lead to the guarded router.
                let text = text.replace("route_service(\"/-/", "");
                for word in ["routing", "route_service", "nest_service"] {
                    let uses = |line: &&str| !line.trim().starts_with("//") && line.contains(word);
                    assert_eq!(text.lines().find(uses), None, "{}", path.display());
                }
            }
        }
    }
}

#[tokio::test]
async fn a_route_that_lacks_a_rule_all_the_same_is_for_administrators_only() {
    let Guarded { rig, .. } = Guarded::new().await;
    let rules = auth::rule::Rules::default();
    let app = Arc::new(state::App::new(rig.view.clone(), rules, &rig.limits, rig.stop.clone()));
    let stray = Router::new().route("/stray", axum::routing::get(async || "stray"));
    let router = middleware::around(stray, &app);
    for (who, status) in [("", 403), ("reader", 403), ("admin", 200)] {
        let answer = answered(router.clone(), request(who, "GET", "/stray", &Value::Null)).await;
        assert_eq!(answer.status, status, "{who}");
    }
}

#[tokio::test(start_paused = true)]
async fn without_a_token_or_with_a_wrong_one_everything_is_refused() {
    let guarded = Guarded::new().await;
    let before = guarded.state().await;
    for mut case in guarded.cases() {
        let uri = case.uris[0].clone();
        let (status, text) = guarded.attempt("", &case, &uri).await;
        assert!(status == 403 && text.starts_with("Permission denied"), "{uri}: {status} {text}");
        let wrong = guarded.attempt("wrong", &case, &uri).await;
        assert_eq!((wrong.0, &*wrong.1), (403, "ACL not found"), "{} {uri}", case.method);
        if case.method == Method::GET {
            case.method = Method::HEAD;
            assert_eq!(guarded.attempt("", &case, &uri).await.0, 403, "HEAD {uri}");
        }
    }
    assert_eq!(guarded.state().await, before);
}

#[tokio::test(start_paused = true)]
async fn a_reader_reads_everything_and_changes_nothing() {
    let guarded = Guarded::new().await;
    let before = guarded.state().await;
    let mut revealing = 0;
    for case in guarded.cases() {
        let mut reveals = false;
        for uri in case.uris.iter().step_by(3) {
            let (status, text) = guarded.attempt("reader", &case, uri).await;
            // Flagger can only post its question.
            let is_read = case.method == Method::GET || case.route == native::gate::PATH;
            // Prometheus can only ask for a probe with GET.
            let is_refused = !is_read || case.is_for_admins || case.route == "/probe";
            assert_eq!(status == 403, is_refused, "{} {uri}: {text}", case.method);
            reveals |= text.contains("hush");
        }
        revealing += usize::from(reveals);
    }
    assert!(revealing >= 18, "the walk must reach what there is to hide: {revealing}");
    assert_eq!(guarded.state().await, before);
}

#[tokio::test(start_paused = true)]
async fn a_services_token_neither_sees_nor_changes_another_service() {
    let guarded = Guarded::new().await;
    let before = guarded.state().await;
    for case in guarded.cases() {
        let mut statuses = Vec::new();
        for uri in &case.uris {
            // Another caller's response is in the cache.
            if case.method == Method::GET {
                guarded.attempt("admin", &case, uri).await;
            }
            let (status, text) = guarded.attempt("web", &case, uri).await;
            // The page's links repeat its query.
            let asked = uri.split('&').filter(|pair| pair.contains("=vault"));
            let text = asked.fold(text, |text, pair| text.replace(pair, ""));
            // An error may repeat the name that it was given.
            let may_name = status >= 400 && (uri.contains("vault") || case.body.is_string());
            assert!(
                !text.contains("hush") && (may_name || !text.contains("vault")),
                "{uri}: {text}"
            );
            statuses.push(status);
        }
        // Some routes only say that an id is missing, or that there is no such instance.
        let is_idle = statuses.iter().all(|status| matches!(status, 400 | 404));
        let is_refused = case.method == Method::GET || statuses.contains(&403) || is_idle;
        assert!(is_refused, "{} {}: {statuses:?}", case.method, case.route);
    }
    assert_eq!(guarded.state().await, before);
}

#[tokio::test(start_paused = true)]
async fn a_services_token_does_what_a_service_needs() {
    let guarded = Guarded::new().await;
    let session = guarded.session("web", &Value::Null).await;
    let sidecar = json!({"Name": "Web", "ID": "w", "Port": 1, "Connect": {"SidecarService": {}}});
    let external = json!({"Node": "node-1", "SkipNodeUpdate": true, "Service": {"Service": "web"}});
    for (uri, body) in [
        ("/v1/agent/service/register", sidecar),
        ("/v1/agent/check/register", json!({"Name": "more", "ServiceID": "w", "TTL": "1h"})),
        ("/v1/agent/check/pass/web-ttl", Value::Null),
        ("/v1/agent/check/update/more", json!({"Status": "warning"})),
        ("/v1/agent/service/maintenance/w?enable=true", Value::Null),
        ("/v1/rollcall/maintenance/web?enable=true&for=1h&scope=service", Value::Null),
        ("/v1/rollcall/mutes/web?for=1h", Value::Null),
        ("/v1/agent/check/deregister/_service_maintenance:w", Value::Null),
        ("/v1/agent/service/deregister/w", Value::Null),
        ("/v1/catalog/register", external),
        ("/v1/catalog/deregister", json!({"Node": "node-1", "ServiceID": "web"})),
        ("/v1/rollcall/recheck/web-2", Value::Null),
        ("/v1/event/fire/web", Value::Null),
        ("/v1/txn", json!([{"KV": {"Verb": "set", "Key": "web/new"}}])),
        (&format!("/v1/kv/web/lock?acquire={session}"), Value::Null),
        (&format!("/v1/session/renew/{session}"), Value::Null),
        (&format!("/v1/session/destroy/{session}"), Value::Null),
    ] {
        guarded.must("web", uri, &body).await;
    }
    for (uri, expected) in [
        ("/v1/health/service/web", "web-ttl"),
        ("/v1/health/state/any", "serfHealth"),
        ("/v1/catalog/services", "\"web\""),
        ("/v1/catalog/node/node-1", "web-1"),
        ("/v1/agent/checks", "web-ttl"),
        ("/v1/agent/services", "web-1"),
        ("/v1/agent/self", "node-1"),
        ("/v1/kv/?keys&separator=/", "web/"),
        ("/v1/event/list", "\"web\""),
        ("/ui/", "name=web"),
        ("/ui/instance?id=web-2", "<button"),
        ("/v1/rollcall/services", "web-2"),
        ("/v1/rollcall/events", "web-2"),
        ("/v1/rollcall/sd", "web-2"),
        ("/v1/rollcall/explain/web-2", "web-2:http"),
    ] {
        let answer = guarded.get("web", uri).await;
        assert!(answer.status == 200 && answer.body.contains(expected), "{uri}: {}", answer.body);
    }
    let listed = guarded.get("web", "/v1/catalog/nodes").await;
    assert_eq!(listed.header("x-consul-default-acl-policy"), "deny");
}

#[tokio::test]
async fn a_snapshot_takes_write_on_everything() {
    let mut settings = settings();
    let all = ["services", "nodes", "keys", "sessions", "events", "probes", "metrics", "operator"];
    settings["roles"]["web"] = all.into_iter().map(|resource| (resource, "write")).collect();
    let guarded = Guarded::with(&settings).await;
    let status = async |who| {
        let request = request(who, "GET", native::SNAPSHOT, &Value::Null);
        guarded.router.clone().oneshot(request).await.unwrap().status().as_u16()
    };
    assert_eq!(
        [status("admin").await, status("web").await, status("reader").await],
        [200, 200, 403]
    );
    settings["roles"]["web"]["keys"] = json!({"*": "write", "vault/key": "deny"});
    guarded.reload(&settings);
    assert_eq!(status("web").await, 403);
}

#[tokio::test]
async fn the_metrics_port_asks_for_a_token_too() {
    let Guarded { rig, .. } = Guarded::new().await;
    let router = router::monitoring_router(rig.view.clone(), &rig.limits, rig.stop.clone());
    for (who, uri, status) in [
        ("", "/metrics", 403),
        ("web", "/metrics", 403),
        ("reader", "/metrics", 200),
        ("", "/-/ready", 200),
    ] {
        let answer = answered(router.clone(), request(who, "GET", uri, &Value::Null)).await;
        assert_eq!(answer.status, status, "{who} {uri}");
    }
}
