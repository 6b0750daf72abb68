//! What keeps a crowd on the status page cheap, and out of the way of others.

use std::io::Read as _;

use futures_util::future::join_all;
use serde_json::json;

use rollcall_model::{clock, sync::Mutex};

use super::{
    status_page::{START, shop},
    *,
};
use crate::public::{
    cache::Cache,
    document::{Document, LOADS_NOTHING},
};

const PATHS: [&str; 4] = ["", "feed.atom", "badge.svg?service=db", "api/v2/summary.json"];

fn request(path: &str, headers: &[(&str, &str)]) -> Request<Body> {
    let request = Request::get(format!("/ui/status/{path}"));
    let request = headers.iter().fold(request, |it, (name, value)| it.header(*name, *value));
    request.body(Body::empty()).unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_rendering_is_kept_until_a_change_or_for_five_seconds() {
    let _clock = clock::played::begin(START);
    let rig = shop(json!({"services": ["*"]})).await;
    let router = rig.router();
    let page = async |query| answered(router.clone(), request(query, &[])).await.body;
    let first = page("").await;
    tokio::time::sleep(Duration::from_secs(4)).await;
    rig.sample();
    for query in ["", "?nonce=1", "?page=9&q=a", "?history=none"] {
        assert!(page(query).await == first, "{query} has had it rendered again");
    }
    assert!(page("?window=7d&nonce=1").await.contains("7 days ago"));
    for n in 0..6000 {
        answered(router.clone(), request(&format!("badge.svg?service=none-{n}"), &[])).await;
    }
    assert!(page("").await == first, "a crawler has displaced it");
    assert!(!page("?window=7d").await.contains("nonce"));
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert!(page("").await.contains("14:00:05 UTC"));

    let all = async || join_all(PATHS.map(&page)).await;
    assert!(all().await.iter().all(|it| !it.contains("db is down") && !it.contains("db: down")));
    rig.fail("db-1");
    rig.sample();
    assert!(all().await.iter().all(|it| it.contains("db is down") || it.contains("db: down")));
    rig.write_message("", json!({"title": "We know"})).await;
    assert!(page("").await.contains("We know"));
    rig.set_page(json!({"services": ["shop"]}));
    assert!(all().await.iter().all(|it| !it.contains("db is down") && !it.contains("db: down")));
}

#[tokio::test]
async fn those_who_ask_at_once_share_one_rendering_and_memory_is_bounded() {
    let (rig, cache) = (Rig::new(&[]).await, Arc::<Cache>::default());
    let rendered = Arc::<Mutex<Vec<usize>>>::new(Mutex::new(Vec::new()));
    let ask = |key: usize, size: usize| {
        let rendered = Arc::clone(&rendered);
        cache.document(&rig.view, key.to_string(), move |_, _| {
            rendered.lock().push(key);
            Ok(Document::new("text/plain", LOADS_NOTHING, vec![0; size]))
        })
    };
    // Its time stands still, however long this takes.
    tokio::time::pause();
    join_all((0..100).map(|n| ask(n % 2, 1))).await;
    assert_eq!(*rendered.lock(), [0, 1]);
    for (key, size) in [(2, 9 << 20), (3, 1), (3, 1), (0, 1)] {
        ask(key, size).await.unwrap();
    }
    assert_eq!(*rendered.lock(), [0, 1, 2, 3, 0]);
}

#[tokio::test(start_paused = true)]
async fn a_proxy_may_keep_what_is_public_and_a_browser_gets_it_compressed() {
    let _clock = clock::played::begin(START);
    let rig = shop(json!({"services": ["*"]})).await;
    for path in PATHS.into_iter().chain(["assets/style.css"]) {
        let whole = answered(rig.router(), request(path, &[])).await;
        assert_eq!(whole.header("cache-control"), "public, max-age=5", "{path}");
        assert_eq!(whole.header("vary"), "accept-encoding");
        let known = format!("\"other\", {}", whole.header("etag"));
        let same = answered(rig.router(), request(path, &[("if-none-match", &known)])).await;
        assert_eq!((same.status.as_u16(), same.body.as_str()), (304, ""), "{path}");
        let other = answered(rig.router(), request(path, &[("if-none-match", "\"other\"")])).await;
        assert_eq!(other.body, whole.body);
    }
    let packed = rig.router().oneshot(request("", &[("accept-encoding", "gzip")])).await.unwrap();
    assert_eq!(packed.headers()["content-encoding"], "gzip");
    let (packed, mut text) =
        (packed.into_body().collect().await.unwrap().to_bytes(), String::new());
    flate2::read::GzDecoder::new(&*packed).read_to_string(&mut text).unwrap();
    assert_eq!(text, rig.get("/ui/status/").await.body);
    for (path, rule) in [("/ui/badge.svg?service=db", "private, no-cache"), ("/ui/", "no-store")] {
        assert_eq!(rig.get(path).await.header("cache-control"), rule);
    }
}

#[tokio::test]
async fn a_request_for_the_api_overtakes_a_crowd() {
    let rig = shop(json!({"services": ["*"]})).await;
    let (router, mut clients) = (rig.router(), tokio::task::JoinSet::new());
    // Also what has no route, and so no rendering to wait for.
    let paths = ["/ui/status/assets/icon.svg", "/ui/status/none"].repeat(100);
    for path in paths.into_iter().chain(["/v1/status/leader"]) {
        let answer = router.clone().oneshot(Request::get(path).body(Body::empty()).unwrap());
        clients.spawn(async move { answer.await.map(|_| path).unwrap() });
    }
    let place = clients.join_all().await.iter().position(|path| path.starts_with("/v1/"));
    assert!(place.unwrap() < 10, "it is answered after {place:?} visitors");
}
