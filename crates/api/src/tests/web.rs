//! The web page, without a browser; `tests/browser` has one.

use axum::response::{IntoResponse, Response};
use regex::Regex;
use serde_json::json;

use rollcall_judge::service::Condition;
use rollcall_model::clock;
use rollcall_monitor::availability::Window;

use super::*;
use crate::{
    auth::AuditLine,
    state::App,
    web::{action, badge, directory::Directory, instance, overview, service},
};

/// `api` is up, `shop` degraded and `zoo` down.
async fn outage() -> Rig {
    let rig = Rig::new(&[
        "api api-1 http http://10.0.0.1/",
        "shop shop-1 http http://10.0.1.1/",
        "shop shop-2 http http://10.0.1.2/",
        "zoo zoo-1 http http://10.0.2.1/",
    ])
    .await;
    for (passing, critical) in [("api-1", "shop-2"), ("shop-1", "zoo-1")] {
        rig.pass(passing);
        rig.pass(critical);
        rig.fail(critical);
    }
    rig.sample_without_incidents();
    rig
}

/// The names in the rows of a page's lists, in order.
fn rows(page: &str) -> Vec<String> {
    let row = Regex::new(r#"<li[^>]* data-key="([a-z][^"]*)""#).unwrap();
    row.captures_iter(page).map(|found| found[1].to_owned()).collect()
}

fn show_publicly(rig: &Rig, services: &[&str]) {
    let services = services.iter().map(ToString::to_string).collect();
    rig.view.services.configure(StatusPage { services, ..StatusPage::default() });
}

async fn send(
    rig: &Rig,
    request: http::request::Builder,
    headers: &[(&str, &str)],
    body: &str,
) -> Answered {
    let request =
        headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
    answered(rig.router(), request.body(Body::from(body.to_owned())).unwrap()).await
}

#[tokio::test]
async fn only_browsers_are_sent_to_the_page() {
    let rig = Rig::new(&[]).await;
    for (accept, agent, status, location) in [
        ("text/html,*/*;q=0.8", "Mozilla/5.0 (X11; Linux x86_64)", 303, "ui/"),
        ("text/html, image/gif, */*; q=.2", "Java/17.0.2", 200, ""),
        ("*/*", "Mozilla/5.0 (Windows NT 10.0) PowerShell/7.4", 200, ""),
    ] {
        let headers = [("accept", accept), ("user-agent", agent)];
        let answer = send(&rig, Request::get("/"), &headers, "").await;
        assert_eq!((answer.status.as_u16(), answer.header("location")), (status, location));
    }
}

#[tokio::test]
async fn what_is_wrong_comes_first_and_filters_narrow_both_lists() {
    let rig = outage().await;
    let page = rig.get("/ui/").await;
    assert!(page.body.contains("<title>1 service is down, 1 degraded"), "{}", page.body);
    let policy = page.header("content-security-policy");
    assert!(
        policy.starts_with("default-src 'none';") && policy.ends_with("frame-ancestors 'none'")
    );
    for (uri, wanted) in [
        ("/ui/", &["shop-2", "zoo-1", "zoo", "shop", "api"][..]),
        ("/ui/?status=passing", &["api-1", "shop-1", "shop", "api"]),
        ("/ui/?q=+SHOP+", &["shop-2", "shop-1", "shop"]),
        ("/ui/?q=10.0.2.&tag=blue", &["zoo-1", "zoo"]),
        ("/ui/?tag=blu", &[]),
        ("/ui/?namespace=shop", &[]),
        ("/ui/service?name=shop", &["shop-2", "shop-1"]),
        ("/ui/service?name=shop&status=passing", &["shop-1"]),
    ] {
        assert_eq!(rows(&rig.get(uri).await.body), wanted, "{uri}");
    }
}

#[tokio::test]
async fn long_lists_have_pages() {
    let instances: Vec<_> =
        (0..1030).map(|n| format!("s{:04} i{n:04} http http://10.0.0.1/", n / 10)).collect();
    let rig = Rig::new(&instances.iter().map(String::as_str).collect::<Vec<_>>()).await;
    let second = rig.get("/ui/?page=2&window=7d").await.body;
    assert!(second.contains("103 services, 1,030 instances") && second.contains("51–100 of 103"));
    assert!(second.contains(r#"rel="next" href="?window=7d&#38;page=3""#), "{second}");
    assert_eq!((rows(&second).len(), &*rows(&second)[0]), (50, "s0050"));
    assert_eq!(rows(&rig.get("/ui/?page=99").await.body), ["s0100", "s0101", "s0102"]);
}

#[tokio::test]
async fn a_wrong_address_says_what_is_wrong() {
    let rig = outage().await;
    for (uri, status, text) in [
        ("/ui/?status=red", 400, "“red” is not one of the statuses"),
        ("/ui/?window=1y", 400, "“1y” is not one of the windows"),
        ("/ui/?page=-1", 400, "must be a number"),
        ("/ui/service?name=%3Cb%3E", 404, "no service “&#60;b&#62;”"),
        ("/ui/instance", 404, "no instance “”"),
        ("/ui/badge.svg?service=nothing", 404, "no service “nothing”"),
        ("/ui/status", 404, "status_page.services is empty"),
        ("/ui/assets/nothing.js", 404, "no such file"),
    ] {
        let answer = rig.get(uri).await;
        assert_eq!(answer.status, status, "{uri}");
        assert!(answer.body.contains(text), "{uri}: {}", answer.body);
    }
}

#[tokio::test]
async fn an_instance_shows_its_evidence() {
    let rig = outage().await;
    rig.view.agent.maintain("api-1", Some("new disk".into())).await.unwrap();
    let page = rig.get("/ui/instance?id=zoo-1").await.body;
    for text in [
        "GET it: connection_refused",
        "critical: 1 failure in a row",
        "passing after 1 more success",
        "connection_refused · took 12.0 ms · 10.0.0.1:80 · connect 2.00 ms",
        r#"<rect x="0.0%" width="16.7%""#,
    ] {
        assert!(page.contains(text), "{text} in {page}");
    }
    let page = rig.get("/ui/instance?id=api-1").await.body;
    assert!(page.contains("an operator put the instance into maintenance (new disk)"), "{page}");
}

#[tokio::test(start_paused = true)]
async fn buttons_work_only_from_our_own_pages() {
    let rig = outage().await;
    let host = ("host", "node-1:8500");
    let own = ("origin", "http://node-1:8500");
    let post = async |path, headers: &[_]| {
        send(&rig, Request::post(path), headers, "id=api-1&enable=true&reason=new+disk").await
    };
    for headers in [
        &[host][..],
        &[host, ("origin", "null")],
        &[host, ("origin", "http://node-1:8501")],
        &[host, own, ("sec-fetch-site", "same-site")],
        &[host, own, ("sec-fetch-site", "cross-site")],
    ] {
        for path in ["/ui/maintenance", "/ui/recheck", "/ui/acknowledgement"] {
            assert_eq!(post(path, headers).await.status, 403, "{path} {headers:?}");
        }
    }
    assert_eq!(rig.get("/ui/maintenance?id=api-1&enable=true").await.status, 405);
    let reason = || rig.view.check_table.maintenance(&"api-1".parse().unwrap());
    assert_eq!(reason(), None);
    let answer = post("/ui/maintenance", &[host, own]).await;
    assert_eq!(answer.header("location"), "instance?id=api-1&done=maintenance");
    assert_eq!(reason().unwrap(), "new disk");
}

async fn read(response: impl IntoResponse) -> (u16, String) {
    let response: Response = response.into_response();
    let status = response.status().as_u16();
    let body = response.into_body().collect().await.unwrap().to_bytes();
    (status, String::from_utf8(body.to_vec()).unwrap())
}

#[tokio::test]
async fn a_service_that_is_not_visible_leaves_no_trace() {
    let rig = outage().await;
    let app = Arc::new(App::new(
        rig.view.clone(),
        auth::rule::Rules::default(),
        &rig.limits,
        rig.stop.clone(),
    ));
    let settings = r#"{"roles": {"api": {"services": {"api": "read"}}}, "anonymous_role": "api"}"#;
    let policy = auth::Policy::new(&serde_json::from_str(settings).unwrap()).unwrap();
    let access = auth::Access::new(Some(&policy), &[]);
    let caller = access.identify(None, &http::HeaderMap::new(), &http::Extensions::new()).unwrap();
    let reader = || Directory::new(Arc::clone(&app), caller.clone());
    let query = |text: &str| crate::web::filter::Filter::parse(Some(text)).unwrap();
    let (_, page) = read(overview::show(reader(), query("")).await).await;
    assert!(page.contains("1 service, 1 instance") && page.contains("1 service is up"), "{page}");
    assert!(!page.contains("shop") && !page.contains("zoo"), "{page}");
    assert_eq!(read(service::show(reader(), query("name=zoo")).await).await.0, 404);
    assert_eq!(read(instance::show(reader(), query("id=zoo-1")).await).await.0, 404);
    assert_eq!(read(badge::of_visible(reader(), query("service=zoo")).await).await.0, 404);
    let (status, page) = read(instance::show(reader(), query("id=api-1")).await).await;
    assert!(status == 200 && !page.contains("<button"), "{page}");
    let headers = http::HeaderMap::from_iter([(
        http::HeaderName::from_static("sec-fetch-site"),
        http::HeaderValue::from_static("same-origin"),
    )]);
    for (id, status) in [("zoo-1", 404), ("api-1", 403)] {
        let form = format!("id={id}&enable=true");
        let answer = action::maintain(reader(), AuditLine::default(), headers.clone(), form);
        assert_eq!(read(answer.await).await.0, status);
    }
}

#[tokio::test]
async fn the_public_port_shows_the_chosen_services_and_nothing_about_them() {
    let rig = outage().await;
    show_publicly(&rig, &["zoo", "sh*", "shop", "later"]);
    let public = async |uri: &str| {
        let router = router::monitoring_router(rig.view.clone(), &rig.limits, rig.stop.clone());
        answered(router, Request::get(uri).body(Body::empty()).unwrap()).await
    };
    let page = public("/ui/status").await.body;
    assert_eq!(rows(&page), ["zoo", "shop", "later"]);
    for private in ["api", "zoo-1", "10.0.", "refused", "Blue", "node-1", "<form"] {
        assert!(!page.contains(private), "{private} in {page}");
    }
    let badge = public("/ui/status.svg?service=shop").await;
    assert_eq!(badge.header("content-type"), "image/svg+xml");
    assert!(badge.body.contains("<title>shop: degraded</title>"), "{}", badge.body);
    for uri in
        ["/ui/catalog", "/ui/status.svg?service=api", "/ui/badge.svg?service=zoo", "/ui/changes"]
    {
        assert_eq!(public(uri).await.status, 404, "{uri}");
    }
    let tag = public("/ui/assets/style.css").await.header("etag").to_owned();
    for (file, status) in [("style.css", 304), ("live.js", 200)] {
        let request = Request::get(format!("/ui/assets/{file}"));
        assert_eq!(send(&rig, request, &[("if-none-match", &tag)], "").await.status, status);
    }
}

#[tokio::test]
async fn the_public_port_leads_to_its_status_page_if_it_has_one() {
    let rig = outage().await;
    let public = async |uri: &str| {
        let router = router::monitoring_router(rig.view.clone(), &rig.limits, rig.stop.clone());
        answered(router, Request::get(uri).body(Body::empty()).unwrap()).await
    };
    let without = public("/ui/").await;
    assert_eq!(without.status, 404);
    assert!(without.body.contains("serves only /metrics"), "{}", without.body);
    show_publicly(&rig, &["zoo"]);
    for (uri, location) in [("/ui", "ui/status/"), ("/ui/", "status/")] {
        let answer = public(uri).await;
        assert_eq!(answer.status, 303, "{uri}");
        assert_eq!(answer.header("location"), location);
    }
    let unknown = public("/").await;
    assert_eq!(unknown.status, 404);
    assert!(unknown.body.contains("the status page at /ui/status/"), "{}", unknown.body);
}

/// Asks `web_listen`, as a form of the page does.
async fn on_web_port(rig: &Rig, request: http::request::Builder, form: &str) -> Answered {
    let router = router::web_router(rig.view.clone(), &rig.limits, rig.stop.clone());
    let request = request.header("sec-fetch-site", "same-origin");
    answered(router, request.body(Body::from(form.to_owned())).unwrap()).await
}

#[tokio::test]
async fn the_web_port_serves_the_pages_and_no_api() {
    let rig = outage().await;
    show_publicly(&rig, &["zoo"]);
    let get = async |uri| on_web_port(&rig, Request::get(uri), "").await;
    assert_eq!(get("/").await.header("location"), "ui/");
    assert_eq!(rows(&get("/ui/").await.body), rows(&rig.get("/ui/").await.body));
    for uri in ["/ui/incidents", "/ui/assets/live.js", "/ui/status/", "/-/healthy"] {
        assert_eq!(get(uri).await.status, 200, "{uri}");
    }
    for uri in [
        "/metrics",
        "/probe",
        "/-/reload",
        "/v1/kv/a",
        "/v1/agent/monitor",
        "/v1/catalog/nodes",
        "/v1/rollcall/probe/zoo-1",
    ] {
        let answer = get(uri).await;
        assert!(answer.status == 404 && answer.body.contains("only the web page"), "{uri}");
    }
    let foreign = Request::get("/ui/").header("host", "evil.example");
    assert_eq!(on_web_port(&rig, foreign, "").await.status, 403);
}

#[tokio::test]
async fn without_access_control_the_web_port_has_no_button_and_takes_no_write() {
    let rig = outage().await;
    rig.sample();
    let id = rig.view.incidents.present().history.incidents().next().unwrap().id.clone();
    for uri in ["/ui/instance?id=zoo-1", "/ui/service?name=zoo", &format!("/ui/incident?id={id}")] {
        let page = on_web_port(&rig, Request::get(uri), "").await;
        assert!(page.status == 200 && !page.body.contains("method=\"post\""), "{}", page.body);
        assert!(rig.get(uri).await.body.contains("method=\"post\""), "{uri}");
    }
    for (uri, form) in [
        ("/ui/recheck", "id=zoo-1"),
        ("/ui/maintenance", "id=zoo-1&enable=true"),
        ("/ui/acknowledgement", &format!("id={id}&by=me")),
    ] {
        let answer = on_web_port(&rig, Request::post(uri), form).await;
        assert!(answer.status == 401 && answer.body.contains("lacks write"), "{}", answer.body);
    }
}

#[tokio::test]
async fn with_access_control_roles_decide_on_the_web_port() {
    const TOKEN: &str = "0123456789abcdef";
    let mut rig = outage().await;
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), TOKEN).unwrap();
    let auth = json!({"tokens": [{"name": "ops", "role": "admin", "token_file": file.path()}]});
    let policy = auth::Policy::new(&serde_json::from_value(auth).unwrap()).unwrap();
    rig.view.access = auth::Access::new(Some(&policy), &[]);
    rig.sample();
    let id = rig.view.incidents.present().history.incidents().next().unwrap().id.clone();
    assert_eq!(on_web_port(&rig, Request::get("/ui/"), "").await.status, 401);
    let request = Request::post("/ui/acknowledgement").header("x-consul-token", TOKEN);
    let answer = on_web_port(&rig, request, &format!("id={id}")).await;
    assert!(answer.header("location").ends_with("done=acknowledged"));
}

#[tokio::test(start_paused = true)]
async fn an_open_page_is_told_of_a_transition_at_once() {
    let rig = outage().await;
    let (uri, began) =
        (format!("/ui/changes?after={}", rig.view.events.last()), tokio::time::Instant::now());
    tokio::join!(rig.get(&uri), async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        rig.fail("api-1");
    });
    assert_eq!(began.elapsed(), Duration::from_secs(1));
    assert_eq!(rig.get(&uri).await.status, 200);
    assert_eq!(began.elapsed(), Duration::from_secs(1), "it has missed one");
}

#[tokio::test(start_paused = true)]
async fn availability_follows_the_checks_and_survives_a_restart() {
    let _clock = clock::played::begin(Timestamp::from_seconds(1_795_183_200));
    let folder = tempfile::tempdir().unwrap();
    let pass = |seconds: u64| tokio::time::sleep(Duration::from_millis(seconds * 1000 + 1));
    let run = async |rig: &Rig| {
        let DaemonView { services, incidents, metrics, check_table, .. } = &rig.view;
        services.load(folder.path()).await;
        let population = Arc::new(Local::new(Arc::clone(check_table)));
        let following = services.follow(population, incidents, &metrics.incidents);
        tokio::join!(
            services.keep(folder.path(), Default::default, &rig.stop),
            rig.stop.run_until_cancelled(following)
        );
    };
    let api = "api".parse().unwrap();
    let rig = outage().await;
    tokio::join!(run(&rig), async {
        pass(90).await;
        rig.fail("api-1");
        pass(10).await;
        rig.stop.cancel();
    });
    pass(500).await;
    let rig = outage().await;
    rig.check("api-1").slot.grow_stale();
    tokio::join!(run(&rig), async {
        pass(20).await;
        rig.stop.cancel();
    });
    let availability = &rig.view.services.availability;
    assert_eq!(rig.view.services.public_verdict("api").condition, Condition::Unknown);
    let last = availability.buckets(&api, Window::Day, clock::now())[23];
    assert_eq!((last.up, last.down, last.unknown), (90, 10, 520));
    let badge = rig.get("/ui/badge.svg?service=api&window=30d").await.body;
    assert!(badge.contains("<title>api: unknown, 90.00% in 30d</title>"), "{badge}");
}

#[tokio::test]
async fn a_critical_check_of_the_node_takes_its_services_down_and_is_not_public() {
    let rig =
        Rig::new(&["api api-1 http http://10.0.0.1/", "_node _node http http://10.0.0.2/"]).await;
    rig.pass("api-1");
    rig.fail("_node");
    rig.sample();
    show_publicly(&rig, &["*"]);
    let page = rig.get("/ui/status").await.body;
    assert!(page.contains(">api is down<") && !page.contains("_node"), "{page}");
    let present = rig.view.incidents.present();
    let (api, node) =
        (present.services.failure("api").unwrap(), present.services.failure("_node").unwrap());
    assert!(
        node.health.pages() && api.follows.as_deref() == Some("_node"),
        "one page: {present:?}"
    );
}

#[tokio::test]
async fn pages_do_not_show_checks_without_results_as_up_and_the_api_marks_them_stale() {
    use rollcall_monitor::checks::grace::Grace;
    let rig = Rig::new(&[
        "api api-1 http http://10.0.0.1/",
        "api api-2 http http://10.0.0.2/",
        "api api-3 http http://10.0.0.3/",
    ])
    .await;
    show_publicly(&rig, &["api"]);
    let shows = async |condition: &str, headline: &str| {
        rig.sample();
        let badge = rig.get("/ui/status.svg?service=api").await.body;
        assert!(badge.contains(&format!("<title>api: {condition}</title>")), "{badge}");
        for path in ["/ui/status", "/ui/"] {
            let page = rig.get(path).await.body;
            let is_named = path == "/ui/status" && matches!(headline, "down" | "degraded");
            let subject = if is_named { "api" } else { "1 service" };
            assert!(page.contains(&format!(">{subject} is {headline}</h")), "{page}");
        }
    };
    rig.pass("api-1");
    rig.pass("api-2");
    // An instance that has just been registered is no reason for alarm.
    shows("up", "up").await;
    for condition in ["up", "up", "degraded"] {
        rig.observe("api-3", Outcome::Inconclusive(Reason::Dns), Answer::None);
        shows(condition, condition).await;
    }
    let starting = [("http".parse().unwrap(), Grace::Starting)];
    rig.view.check_table.graces().set(&"api-3".parse().unwrap(), &starting);
    shows("up", "up").await;
    rig.check("api-1").slot.grow_stale();
    shows("degraded", "degraded").await;
    let overview = rig.get("/ui/").await.body;
    assert!(overview.contains("api-1") && !overview.contains("api-3"), "{overview}");
    rig.check("api-2").slot.grow_stale();
    shows("unknown", "of unknown status").await;
    for path in ["/ui/", "/ui/service?name=api", "/ui/instance?id=api-1"] {
        let page = rig.get(path).await.body;
        // The tiles that count instances name every status, and past changes name theirs.
        let is_row = |line: &&str| !line.contains("</b> <span") && !line.contains("\"change\"");
        let rows: String = page.lines().filter(is_row).collect();
        assert!(rows.contains("unknown</span>") && !rows.contains("state good"), "{page}");
    }
    let listed = rig.get("/v1/rollcall/services").await.body;
    let listed: Value = serde_json::from_str(&listed).unwrap();
    let check = &listed[0]["instances"][0]["checks"][0];
    assert_eq!((check["status"].as_str(), check["stale"].as_bool()), (Some("passing"), Some(true)));
}
