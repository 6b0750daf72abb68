//! Registration and discovery while a registry is away, and when it is back.

use rollcall_client::Health;

use super::*;

fn service() -> Service {
    Service::new("web", "127.0.0.1", 1).ttl(Duration::from_secs(120))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_registration_reports_returns_by_itself_and_ends() {
    let folder = tempdir().unwrap();
    let daemon = Daemon::start(folder.path(), None);
    let client = Client::builder(url(daemon.grpc)).datacenter("east").build().unwrap();
    let described = service().id("a").tag("blue").meta("version", "2");
    let registration = client.register(described).await.unwrap();
    assert_eq!(registration.listing(), Listing::First);
    let web = client.follow("web").await.unwrap();
    let one = web.instances()[0].clone();
    assert_eq!((&*one.id, &*one.address(), &*one.tags[0]), ("a", "127.0.0.1:1", "blue"));
    assert_eq!(json!(one.meta), json!({"datacenter": "east", "version": "2"}));

    let rival = client.register(Service::new("web", "127.0.0.1", 2).id("a")).await;
    assert!(matches!(rival, Err(Error::Refused { .. })), "{rival:?}");
    registration.report(Health::Critical, "overloaded");
    wait_for("it is not offered", || web.pick().is_err());
    assert_eq!(daemon.json("/v1/agent/checks")["service:a"]["Output"], "overloaded");
    put(&daemon, "/v1/agent/service/deregister/a", &Value::Null);
    registration.report(Health::Warning, "");
    wait_for("it has registered again", || ports(&web) == [1]);
    assert_eq!(statuses(&daemon, "web"), ["warning"]);
    drop(registration);
    wait_for("it is gone", || statuses(&daemon, "web").is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_registration_moves_to_the_second_registry_and_is_cleaned_up_there() {
    let folders = [tempdir().unwrap(), tempdir().unwrap()];
    let (address, second) = (own_address(1), Daemon::start(folders[1].path(), None));
    let proxy = Proxy::to(second.grpc).await;
    let client = Client::builder(url(address)).second_registry(url(proxy.address)).build().unwrap();
    let registration = client.register(service()).await.unwrap();
    assert_eq!(registration.listing(), Listing::Second);
    assert_eq!(statuses(&second, "web"), ["passing"]);
    let explained = second.json("/v1/rollcall/explain/web-127.0.0.1-1");
    assert_eq!(explained[0]["interval_seconds"], 60.0, "half the TTL");
    let web = client.follow("web").await.unwrap();
    assert_eq!(ports(&web), [1]);
    proxy.cut();
    wait_for("it has lost both", || matches!(registration.listing(), Listing::Nowhere(_)));

    let first = daemon_at(folders[0].path(), address);
    wait_for("it is at the first", || registration.listing() == Listing::First);
    assert_eq!(statuses(&first, "web"), ["passing"]);
    wait_for("the first lists it", || web.instances().iter().any(|one| one.is_local));
    registration.report(Health::Critical, "");
    wait_for("the second's last list does not hide the failure", || ports(&web).is_empty());
    registration.report(Health::Passing, "");
    proxy.restore();
    wait_for("the second is cleaned up", || statuses(&second, "web").is_empty());

    first.stop();
    wait_for("it is at the second again", || registration.listing() == Listing::Second);
    let ended = registration.deregister().await;
    assert!(matches!(ended, Err(Error::Unavailable { .. })), "{ended:?}");
    assert!(statuses(&second, "web").is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn discovery_falls_back_to_dns_and_to_the_cache_and_returns() {
    let folder = tempdir().unwrap();
    let daemon = Daemon::start(folder.path(), None);
    (1..=4).for_each(|port| web(&daemon, port));
    let (api, dns) = (Proxy::to(daemon.grpc).await, Proxy::to(daemon.dns.unwrap()).await);
    let builder = Client::builder(url(api.address)).dns(dns.address, "consul");
    let client = builder.clone().cache_dir(folder.path().join("cache")).build().unwrap();
    let running = client.follow("web").await.unwrap();
    let state = |of: &Discovery| (of.source(), ports(of));
    assert_eq!(state(&running), (Source::Api, vec![1, 2, 3, 4]));

    api.cut();
    wait_for("the API is lost", || running.source() != Source::Api);
    web(&daemon, 5);
    wait_for("DNS is followed", || state(&running) == (Source::Dns, vec![1, 2, 3, 4, 5]));
    assert_eq!(running.instances()[0].id, "web-1");

    dns.cut();
    wait_for("DNS is lost", || state(&running) == (Source::Cache, vec![1, 2, 3, 4, 5]));
    put(&daemon, "/v1/agent/service/deregister/web-1", &Value::Null);
    let started = client.follow("web").await.unwrap();
    assert_eq!(state(&started), (Source::Cache, vec![1, 2, 3, 4, 5]));
    let uncached = builder.build().unwrap().follow("web").await;
    assert!(matches!(uncached, Err(Error::Unavailable { .. })), "{uncached:?}");

    for (proxy, source) in [(&dns, Source::Dns), (&api, Source::Api)] {
        proxy.restore();
        for one in [&running, &started] {
            wait_for("it is back", || state(one) == (source, vec![2, 3, 4, 5]));
        }
    }
}
