//! The limits, on a paused clock.

use http::Method;
use serde_json::{Value, json};
use tokio::time::advance;

use super::*;

const READ: (Method, &str) = (Method::GET, "/v1/catalog/nodes");
const WRITE: (Method, &str) = (Method::PUT, "/v1/txn");
const RESERVED: [(Method, &str); 5] = [
    (Method::PUT, "/v1/agent/check/pass/{id}"),
    (Method::PUT, "/v1/session/renew/{id}"),
    (Method::GET, "/-/healthy"),
    (Method::GET, "/-/ready"),
    (Method::GET, "/metrics"),
];

fn limiter(limits: Value) -> Limiter {
    Limiter::new(&serde_json::from_value(limits).unwrap(), &metrics::Daemon::new())
}

impl Limiter {
    fn ask(&self, from: &str, route: (Method, &str), query: &str) -> Result<Permit, Overloaded> {
        let request = Request::builder().method(route.0).uri(format!("/?{query}"));
        let request = request.extension(Peer(from.parse().unwrap())).body(()).unwrap();
        self.admit_http(route.1, &request)
    }

    /// How many of a thousand requests in a row are admitted.
    fn flood(&self, route: &(Method, &str)) -> usize {
        (0..1000).filter(|_| self.ask("10.0.0.1", route.clone(), "").is_ok()).count()
    }
}

#[tokio::test(start_paused = true)]
async fn a_burst_is_followed_by_the_sustained_rate() {
    let limiter = limiter(json!({ "requests_per_second": 10, "request_burst": 30 }));
    assert_eq!(limiter.flood(&READ), 30);
    let refused = limiter.ask("10.0.0.1", READ, "").unwrap_err();
    assert_eq!(refused.retry_after, Duration::from_millis(100));
    advance(refused.retry_after).await;
    assert_eq!(limiter.flood(&READ), 1);
    advance(Duration::from_secs(2)).await;
    assert_eq!(limiter.flood(&WRITE), 20);
    assert_eq!(limiter.flood(&READ), 0);
    advance(Duration::from_secs(3600)).await;
    assert_eq!(limiter.flood(&READ), 30);
    assert_eq!(limiter.common[Kind::Write as usize].too_fast.get(), 980);
}

#[tokio::test(start_paused = true)]
async fn visitors_behind_a_proxy_take_nothing_from_the_programs_at_its_address() {
    let limiter = limiter(json!({ "requests_per_second": 10, "request_burst": 30 }));
    let visit = |path: &&str| {
        let request = Request::get(*path).extension(Peer("10.0.0.1".parse().unwrap()));
        limiter.admit_http("unmatched", &request.body(()).unwrap()).is_ok()
    };
    assert_eq!(
        ["/ui/status/", "/ui/status/none"].repeat(500).into_iter().filter(visit).count(),
        30
    );
    assert_eq!(limiter.flood(&READ), 30);
}

#[tokio::test(start_paused = true)]
async fn a_flood_of_one_kind_leaves_the_others_their_room() {
    let limiter = limiter(json!({
        "requests_per_second": 5, "request_burst": 5, "kinds": { "reads": { "per_second": 10 } },
    }));
    assert_eq!([limiter.flood(&READ), limiter.flood(&WRITE)], [20, 5]);
    assert_eq!(RESERVED.map(|route| limiter.flood(&route)), [1000; 5]);
}

#[tokio::test(start_paused = true)]
async fn reserved_kinds_have_limits_too() {
    let burst = |burst: u32| json!({ "per_second": 1, "burst": burst });
    let kinds = json!({ "heartbeats": burst(2), "health": burst(3), "scrapes": burst(4) });
    let limiter = limiter(json!({ "kinds": kinds }));
    assert_eq!(RESERVED.map(|route| limiter.flood(&route)), [2, 0, 3, 0, 4]);
    assert_eq!(limiter.flood(&READ), 1000);
}

#[tokio::test(start_paused = true)]
async fn only_so_many_run_at_once_but_blocking_queries_do_not_count() {
    let reads = json!({ "per_second": 1, "burst": 6, "concurrent": 2 });
    let limiter = limiter(json!({ "kinds": { "reads": reads, "writes": { "concurrent": 1 } } }));
    let read = |query| limiter.ask("10.0.0.1", READ, query);
    let waiting = [read("index=7").unwrap(), read("wait=1s&hash=ab").unwrap()];
    let (first, second) = (read("").unwrap(), read("index=0").unwrap());
    for query in ["", "index=", "myindex=7"] {
        assert_eq!(read(query).unwrap_err().retry_after, BUSY_RETRY, "{query}");
    }
    assert!(limiter.ask("10.0.0.1", (Method::GET, "/ui/"), "index=7").is_err());
    assert!(limiter.ask("10.0.0.2", READ, "").is_ok());
    drop((waiting, first));
    // The refused ones have taken nothing from the rate.
    assert_eq!(limiter.flood(&READ), 2);
    assert!(read("index=7").is_err());
    drop(second);
    assert_eq!(limiter.common[Kind::Read as usize].too_many.get(), 4);
    let _write = limiter.ask("10.0.0.1", WRITE, "index=7").unwrap();
    assert!(limiter.ask("10.0.0.1", WRITE, "index=7").is_err());
}

#[tokio::test(start_paused = true)]
async fn an_identity_can_have_more_or_less_than_others() {
    let limiter = limiter(json!({
        "kinds": { "reads": { "per_second": 10, "burst": 15 } },
        "identities": {
            "batch": { "reads": { "per_second": 2 } },
            "proxy": { "reads": { "burst": 100 } },
            "writer": { "writes": { "per_second": 1 } },
        },
    }));
    let admitted = ["batch", "proxy", "writer", "web", "shop"].map(|name| {
        let client = Client::Identity(name.into());
        (0..1000).filter(|_| limiter.allowance(&client, Kind::Read).enter(&client).is_ok()).count()
    });
    assert_eq!(admitted, [4, 100, 15, 15, 15]);
}

#[tokio::test(start_paused = true)]
async fn ipv6_clients_share_the_allowance_of_their_network() {
    let limiter = limiter(json!({ "requests_per_second": 1, "request_burst": 2 }));
    let from = ["2001:db8::1", "2001:db8::2", "2001:db8::3", "2001:db8:0:1::1", "127.0.0.1"];
    let admitted = from.map(|from| limiter.ask(from, READ, "").is_ok());
    assert_eq!(admitted, [true, true, false, true, true]);
}

#[test]
fn grpc_is_told_when_to_retry() {
    let status = tonic::Status::from(Overloaded { retry_after: Duration::from_micros(250_001) });
    assert_eq!(status.code(), tonic::Code::ResourceExhausted);
    assert_eq!(status.metadata().get("grpc-retry-pushback-ms").unwrap(), "251");
}
