//! Tokens, roles, limits and TLS.

use std::fs;

use rollcall_client::Tls;
use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};

use super::*;
use crate::support::pki::Authority;

const AUTH: &str = "
auth:
  roles:
    web: { services: { web: write }, nodes: { near: read } }
    blind: { services: { web: read } }
  tokens:
    - { name: ops, role: admin, token_file: ops }
    - { name: blind, role: blind, token_file: blind }
    - { name: web, role: web, token_file: web }
";

fn token(name: &str) -> String {
    format!("the-token-for-the-tests-of-{name}")
}

fn start(folder: &Path, settings: &str) -> Daemon {
    for name in ["ops", "web", "blind"] {
        fs::write(folder.join(name), token(name)).unwrap();
    }
    let config = folder.join("rollcall.yml");
    fs::write(&config, format!("node_name: near\n{settings}{AUTH}")).unwrap();
    Daemon::start(folder, Some(&config))
}

fn by<T>(name: &str, message: T) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    request.metadata_mut().insert("x-consul-token", token(name).parse().unwrap());
    request
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_role_confines_each_call_and_a_reload_ends_its_streams() {
    let folder = tempdir().unwrap();
    let limits = "limits: { identities: { web: { heartbeats: { per_second: 1, burst: 5 } } } }";
    let daemon = start(folder.path(), limits);
    let mut client = raw(daemon.grpc).await;
    let wanted = |service: &str, id: &str| proto::RegisterRequest {
        service: service.into(),
        id: id.into(),
        ttl_ms: 600_000,
        ..Default::default()
    };
    client.register(by("ops", wanted("db", "db"))).await.unwrap();
    client.register(by("web", wanted("web", "web"))).await.unwrap();
    let far = json!({"Node": "far", "Address": "::1", "Service": {"Service": "web"}});
    put(&daemon, &format!("/v1/catalog/register?token={}", token("ops")), &far);
    let watch =
        |service: &str| proto::WatchRequest { service: service.into(), ..Default::default() };
    for status in [
        client.register(by("web", wanted("db", "new"))).await.unwrap_err(),
        client.register(by("web", wanted("web", "db"))).await.unwrap_err(),
        client
            .deregister(by("web", proto::DeregisterRequest { id: "db".into() }))
            .await
            .unwrap_err(),
        client.watch(by("web", watch("db"))).await.unwrap_err(),
        client.watch(by("blind", watch("web"))).await.unwrap_err(),
        client.watch(watch("web")).await.unwrap_err(),
        client.heartbeat(tokio_stream::pending()).await.unwrap_err(),
    ] {
        assert_eq!(status.code(), Code::PermissionDenied, "{status}");
    }
    let mut watched = client.watch(by("web", watch("web"))).await.unwrap().into_inner();
    let shown = next(&mut watched).await.unwrap().changed;
    assert_eq!(shown.iter().map(|one| &*one.node).collect::<Vec<_>>(), ["near"]);

    for (check, code) in [("db", Code::PermissionDenied), ("web", Code::ResourceExhausted)] {
        let heartbeat = proto::HeartbeatRequest {
            check_id: format!("service:{check}"),
            health: proto::Health::Critical.into(),
            output: String::new(),
        };
        let heartbeats = by("web", tokio_stream::iter(vec![heartbeat; 200]));
        let mut answers = client.heartbeat(heartbeats).await.unwrap().into_inner();
        let end = loop {
            if let Err(end) = next(&mut answers).await {
                break end;
            }
        };
        assert_eq!(end, code);
    }

    let without_web = AUTH.trim_end().rsplit_once('\n').unwrap().0;
    let settings = format!("node_name: near\n{limits}{without_web}");
    fs::write(folder.path().join("rollcall.yml"), settings).unwrap();
    put(&daemon, &format!("/-/reload?token={}", token("ops")), &Value::Null);
    assert_eq!(next(&mut watched).await, Err(Code::PermissionDenied));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_client_sends_its_token_over_mutual_tls() {
    let folder = tempdir().unwrap();
    let authority = Authority::new(folder.path(), "ca");
    authority.issue("server", 2100);
    let own = authority.issue("client", 2100);
    let files = "cert_file: server.pem, key_file: server.key, client_ca_file: ca.pem";
    let daemon = start(folder.path(), &format!("tls: {{ {files}, listeners: [grpc] }}"));
    let tls = Tls::default().ca_file(&authority.file).identity(&own.cert, &own.key);
    let client = |name: &str, tls: Tls| {
        let builder = Client::builder(format!("https://{}", daemon.grpc));
        builder.token(token(name)).tls(tls).build().unwrap()
    };
    // The daemon's own port stands for the instance.
    let service = || Service::new("web", "127.0.0.1", daemon.grpc.port());
    let registration = client("web", tls.clone()).register(service()).await.unwrap();
    assert_eq!(registration.listing(), Listing::First);
    let web = client("web", tls.clone()).follow("web").await.unwrap();
    let channel = Channel::builder(&web).tls(tls.clone()).build().unwrap();
    HealthClient::new(channel).check(HealthCheckRequest::default()).await.unwrap();

    let refused = client("nobody", tls.clone()).register(service()).await;
    assert!(matches!(refused, Err(Error::Refused { .. })), "{refused:?}");
    let refused = client("web", tls.clone()).follow("db").await;
    assert!(matches!(refused, Err(Error::Refused { .. })), "{refused:?}");
    let stranger = Authority::new(folder.path(), "other");
    for wrong in [tls.clone().ca_file(&stranger.file), tls.server_name("other.example")] {
        let error = client("web", wrong).follow("web").await.unwrap_err().to_string();
        assert!(error.contains("certificate"), "{error}");
    }
    registration.deregister().await.unwrap();
}
