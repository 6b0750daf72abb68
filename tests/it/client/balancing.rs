//! A channel over instances in two data centres.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::Relaxed},
};

use axum::{Router, routing::get};
use http::{Request, StatusCode};
use http_body_util::BodyExt as _;
use tokio::{net::TcpListener, task::JoinSet};
use tower::ServiceExt as _;

use super::*;

/// Serves its name, with status 500 while `fails` is set, and nothing at `/hang`.
async fn serve(name: &'static str, fails: Arc<AtomicBool>, tasks: &mut JoinSet<()>) -> u16 {
    let answer = move || {
        let status = if fails.load(Relaxed) { 500 } else { 200 };
        std::future::ready((StatusCode::from_u16(status).unwrap(), name))
    };
    let router =
        Router::new().route("/name", get(answer)).route("/hang", get(std::future::pending::<()>));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tasks.spawn(async move { axum::serve(listener, router).await.unwrap() });
    port
}

async fn call(channel: &Channel, path: &str) -> Result<String, Code> {
    let request = Request::get(path).body(String::new()).unwrap();
    let response = channel.clone().oneshot(request).await.map_err(|status| status.code())?;
    let body = response.into_body().collect().await.unwrap().to_bytes();
    Ok(String::from_utf8(body.to_vec()).unwrap())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn calls_go_to_the_other_data_centre_only_while_the_local_instance_fails() {
    let folders = [tempdir().unwrap(), tempdir().unwrap()];
    let [near, far] = folders.each_ref().map(|folder| Daemon::start(folder.path(), None));
    let client = Client::builder(url(near.grpc)).second_registry(url(far.grpc)).build().unwrap();
    let discovery = client.follow("web").await.unwrap();
    let channel = Channel::builder(&discovery).http1().build().unwrap();
    assert_eq!(call(&channel, "/name").await, Err(Code::Unavailable));

    let (fails, mut tasks) = (Arc::new(AtomicBool::new(false)), JoinSet::new());
    web(&near, serve("near", Arc::clone(&fails), &mut tasks).await);
    web(&far, serve("far", Arc::default(), &mut tasks).await);
    wait_for("both are known", || ports(&discovery).len() == 2);
    for _ in 0..5 {
        assert_eq!(call(&channel, "/name").await.unwrap(), "near");
    }
    fails.store(true, Relaxed);
    for expected in ["near", "near", "near", "far"] {
        assert_eq!(call(&channel, "/name").await.unwrap(), expected);
    }
    fails.store(false, Relaxed);
    wait_for("it is taken back", || discovery.pick().unwrap().instance().is_local);
    assert_eq!(call(&channel, "/name").await.unwrap(), "near");

    let hasty = Channel::builder(&discovery).http1().timeout(Duration::from_millis(50));
    assert_eq!(call(&hasty.build().unwrap(), "/hang").await, Err(Code::DeadlineExceeded));
}
