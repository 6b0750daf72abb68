//! What a reload does to requests that are under way.

use std::pin::pin;

use futures_util::{StreamExt as _, stream};
use tokio::sync::oneshot;

use super::*;

const SECOND: Duration = Duration::from_secs(1);

/// Ways in which `web` loses something.
fn losses() -> [Value; 3] {
    let [mut removed, mut replaced, mut narrowed] = [(); 3].map(|()| settings());
    removed["tokens"].as_array_mut().unwrap().remove(2);
    replaced["tokens"][2]["sha256"] = json!(Digest::of(b"next-token").to_string());
    narrowed["roles"]["web"]["services"]["web"] = json!("deny");
    [removed, replaced, narrowed]
}

#[tokio::test(start_paused = true)]
async fn waiting_queries_end_when_their_caller_loses_a_permission() {
    let guarded = Guarded::new().await;
    let mut wider = settings();
    wider["roles"]["web"]["metrics"] = json!("read");
    for loss in losses() {
        for (path, header, parameter) in [
            ("/v1/health/service/web", "x-consul-index", "index"),
            ("/v1/event/list", "x-consul-index", "index"),
            ("/v1/agent/service/web-1", "x-consul-contenthash", "hash"),
        ] {
            guarded.reload(&settings());
            let uri = async |who| {
                format!("{path}?{parameter}={}", guarded.get(who, path).await.header(header))
            };
            let (own, others) = (uri("web").await, uri("reader").await);
            let mut waiting = pin!(guarded.get("web", &own));
            let mut bystander = pin!(guarded.get("reader", &others));
            assert!(timeout(SECOND, &mut bystander).await.is_err(), "{path}");
            for harmless in [settings(), settings(), wider.clone()] {
                guarded.reload(&harmless);
                assert!(timeout(SECOND, &mut waiting).await.is_err(), "{path}");
            }
            guarded.reload(&loss);
            assert_eq!(timeout(SECOND, waiting).await.unwrap().status, 403, "{path}");
            assert!(timeout(SECOND, bystander).await.is_err(), "{path}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_stream_shows_what_may_be_read_and_breaks_off_when_that_shrinks() {
    for loss in losses() {
        let guarded = Guarded::new().await;
        let mut request = request("web", "GET", native::EVENTS, &Value::Null);
        request.headers_mut().insert("accept", "text/event-stream".parse().unwrap());
        let response = guarded.router.clone().oneshot(request).await.unwrap();
        let mut pieces = response.into_body().into_data_stream();
        assert!(pieces.next().await.unwrap().unwrap().starts_with(b"id:"));
        guarded.rig.pass("vault-2");
        guarded.rig.pass("web-2");
        let event = pieces.next().await.unwrap().unwrap();
        assert!(String::from_utf8_lossy(&event).contains("\"instance\":\"web-2\""), "{event:?}");
        guarded.reload(&loss);
        guarded.rig.fail("web-2");
        assert!(timeout(SECOND, pieces.next()).await.unwrap().unwrap().is_err());
    }
}

#[tokio::test(start_paused = true)]
async fn a_write_whose_body_comes_after_the_revocation_is_refused() {
    let guarded = Guarded::new().await;
    let (sender, body) = oneshot::channel::<&str>();
    let request = request("web", "PUT", "/v1/kv/web/late", &Value::Null);
    let mut writing = pin!(guarded.send(request.map(|_| Body::from_stream(stream::once(body)))));
    assert!(timeout(SECOND, &mut writing).await.is_err());
    guarded.reload(&losses()[0]);
    sender.send("late").unwrap();
    assert_eq!(writing.await.status, 403);
    assert_eq!(guarded.get("admin", "/v1/kv/web/late").await.status, 404);
}

#[tokio::test]
async fn a_cached_response_does_not_outlive_the_role_that_it_was_made_for() {
    let guarded = Guarded::new().await;
    assert_eq!(guarded.get("web", "/v1/catalog/services").await.json()["web"], json!(["Blue"]));
    guarded.reload(&losses()[2]);
    assert_eq!(guarded.get("web", "/v1/catalog/services").await.json(), json!({}));
}

#[tokio::test]
async fn a_reload_does_not_turn_access_control_off() {
    let guarded = Guarded::new().await;
    guarded.rig.view.access.reload(None, &[]);
    assert_eq!(guarded.get("", "/v1/kv/web/key").await.status, 403);
    assert_eq!(guarded.get("web", "/v1/kv/web/key").await.status, 200);
}
