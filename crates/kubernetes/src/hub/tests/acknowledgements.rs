//! Replicas and the annotations of their `ConfigMap`, in paused time.

use std::{io, sync::Arc, time::Duration};

use http::{Request, Response};
use http_body_util::BodyExt as _;
use kube::{Client, client::Body};
use serde_json::{Value, json};
use tokio::time::timeout;

use rollcall_judge::incident::testing::World;
use rollcall_model::sync::Mutex;
use rollcall_monitor::{incidents::Incidents, shared_list::Keeper as _};

use crate::hub::{keeper::Annotation, state::Store};

fn store(object: &Arc<Mutex<Value>>) -> Store {
    let object = Arc::clone(object);
    let service = tower::service_fn(move |request: Request<Body>| {
        let object = Arc::clone(&object);
        async move {
            let body = request.into_body().collect().await.unwrap().to_bytes();
            if let Ok(sent) = serde_json::from_slice(&body) {
                *object.lock() = sent;
            }
            let answer = object.lock().to_string().into_bytes();
            Ok::<_, io::Error>(Response::new(Body::from(answer)))
        }
    });
    Store::new(Client::new(service, "rollcall"), "hub")
}

#[tokio::test(start_paused = true)]
async fn an_acknowledgement_reaches_the_other_replica_and_outlasts_both() {
    let object = Arc::new(Mutex::new(json!({
        "metadata": { "name": "hub-state", "annotations": { "rollcall.dev/maintenance": "{\"a\":\"b\"}" } },
        "binaryData": { "state.json.gz": "AAAA" },
    })));
    let replica = || {
        let incidents = Incidents::default();
        incidents.share_through(|list| Annotation::new(store(&object), list));
        incidents
    };
    let mut world = World::of(&["web-1"]);
    let incident = world.fail("web").wait(5).history.incidents().next().unwrap();
    let seen_by = async |replica: &Incidents| {
        let following = Box::pin(replica.clone().keep_lists());
        assert!(timeout(Duration::from_secs(3), following).await.is_err());
        replica.present().acknowledgement_of(incident).map(|it| it.by.clone())
    };
    let (a, b) = (replica(), replica());
    a.acknowledge((incident, None), "ada", "").await.unwrap();
    assert_eq!(seen_by(&b).await.as_deref(), Some("ada"));
    assert_eq!(seen_by(&replica()).await.as_deref(), Some("ada"));
    let annotation = Annotation::new(store(&object), "acknowledgements");
    assert_eq!(annotation.replace("", "[]".into()).await, Ok(false));
    b.withdraw((incident, None)).await.unwrap();
    assert_eq!(seen_by(&a).await, None);
    assert_eq!(store(&object).read_maintenance().await.unwrap().len(), 1);
    assert_eq!(object.lock()["binaryData"]["state.json.gz"], "AAAA");
}
