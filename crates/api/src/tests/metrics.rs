//! The exposition, line by line against the catalogue.

use std::{collections::BTreeSet, io::Read as _};

use rollcall_model::Certificate;
use rollcall_runtime::metrics::{
    PerTarget,
    catalogue::{self, Family, Kind},
};

use super::*;

const ALL: &[&str] = &[
    "cart cart-1 grpc grpc://10.0.0.3:50051/shop.v1.Cart",
    "redis redis-1 tcp tcp://10.0.0.2:6379",
    "web web-1 http http://10.0.0.1:80/healthz",
    "web web-2 http http://10.0.0.4:80/healthz",
];

/// A sample: name, labels, value.
type Sample = (String, BTreeMap<String, String>, f64);

/// Reads a scrape, and fails on everything that is not well formed.
#[track_caller]
fn parse(text: &str) -> Vec<(String, Vec<Sample>)> {
    let mut families: Vec<(String, Vec<Sample>)> = Vec::new();
    let mut typed = None;
    for line in text.lines() {
        if let Some(rest) = line.strip_prefix("# HELP ") {
            let name = rest.split(' ').next().unwrap();
            assert!(families.iter().all(|(held, _)| held != name), "{name} comes twice");
            families.push((name.to_owned(), Vec::new()));
            continue;
        }
        let (family, samples) = families.last_mut().expect("a head before the first sample");
        if let Some(rest) = line.strip_prefix("# TYPE ") {
            typed = Some(rest.to_owned());
            continue;
        }
        let kind = typed.as_deref().and_then(|t| t.strip_prefix(&format!("{family} "))).unwrap();
        let (series, value) = line.rsplit_once(' ').unwrap();
        let (name, labels) = series.split_once('{').unwrap_or((series, "}"));
        let suffix =
            name.strip_prefix(family.as_str()).unwrap_or_else(|| panic!("{line} in {family}"));
        let suffixes: &[&str] =
            if kind == "histogram" { &["_bucket", "_sum", "_count"] } else { &[""] };
        assert!(suffixes.contains(&suffix), "{line}");
        samples.push((
            name.to_owned(),
            pairs(labels.strip_suffix('}').unwrap()),
            value.parse().unwrap(),
        ));
    }
    families
}

/// The labels; the tests' values hold neither commas nor quotes.
fn pairs(labels: &str) -> BTreeMap<String, String> {
    let pair = |pair: &str| {
        let (name, value) = pair.split_once('=').unwrap();
        (name.to_owned(), value.strip_prefix('"').unwrap().strip_suffix('"').unwrap().to_owned())
    };
    labels.split(',').filter(|label| !label.is_empty()).map(pair).collect()
}

fn family(name: &str) -> &'static Family {
    let mut all = catalogue::ALL.iter().chain(catalogue::SERVICES).chain(catalogue::FAILURES);
    all.find(|family| family.name == name).unwrap_or_else(|| panic!("{name}"))
}

fn names(families: &[(String, Vec<Sample>)]) -> BTreeSet<&str> {
    families.iter().map(|(name, _)| name.as_str()).collect()
}

fn lines<'a>(text: &'a str, family: &str) -> Vec<&'a str> {
    text.lines().filter(|line| line.split(['{', ' ']).next() == Some(family)).collect()
}

async fn busy() -> Rig {
    let rig = Rig::new(ALL).await;
    rig.view.metrics.blind_spots.with_label_values(&["reload"]).set(1);
    rig.pass("web-1");
    rig.fail("web-2");
    rig.observe("cart-1", Outcome::Success, Answer::Grpc(Serving::Serving));
    let mut with_tls = observation(Outcome::Success, Answer::None);
    with_tls.certificate = Some(Arc::new(Certificate {
        start: Timestamp::from_seconds(1_900_000_000),
        expiry: Timestamp::from_seconds(2_000_000_000),
        chain_expiry: Timestamp::from_seconds(2_000_000_000),
        is_for_name: true,
        subject: "CN=redis".into(),
        issuer: "CN=ours".into(),
    }));
    let check = rig.check("redis-1");
    rig.monitor.observe(&check, &mut Machine::default(), with_tls);
    // What other parts of the daemon count.
    rig.view.metrics.discovery_last_success.with_label_values(&["config"]).set(1.0);
    rig.get("/").await;
    rig
}

#[tokio::test]
async fn each_service_has_its_instances_counted_once_and_the_node_has_not() {
    // Only instances that come after the first sample can be starting.
    let rig = Rig::new(&[]).await;
    rig.sample();
    rig.register(&[
        "_node _node http http://10.0.0.9/",
        "web web-1 http http://10.0.0.1/",
        "web web-2 tcp tcp://10.0.0.2:80",
        "web web-3 http http://10.0.0.3/",
    ])
    .await;
    rig.pass("web-1");
    rig.fail("web-1");
    rig.fail("web-3");
    rig.sample();
    let body = rig.get("/metrics").await.body;
    let lines = body.lines().filter_map(|line| line.strip_prefix("rollcall_service_instances"));
    let expected = ["pending", "starting", "critical"]
        .map(|it| format!(r#"{{service_name="web",state="{it}"}} 1"#));
    assert_eq!(lines.collect::<Vec<_>>(), expected);
}

#[tokio::test]
async fn an_outdated_sample_leaves_the_pages_to_the_rules() {
    let rig = Rig::new(ALL).await;
    let exported = async || {
        let body = rig.get("/metrics").await.body;
        ["targets{", "service_instances{", "pages_exported 1"]
            .map(|it| body.contains(&format!("\nrollcall_{it}")))
    };
    rig.sample();
    assert_eq!(exported().await, [true, true, true]);
    rig.view.incidents.set_sampled_at(Timestamp::from_seconds(1));
    assert_eq!(exported().await, [true, false, false]);
}

#[tokio::test]
async fn every_family_of_the_catalogue_is_there_and_nothing_else() {
    let rig = busy().await;
    rig.sample_without_incidents();
    let answer = rig.get("/metrics").await;
    assert_eq!(answer.header("content-type"), "text/plain; version=0.0.4; charset=utf-8");
    let families = parse(&answer.body);
    let all = catalogue::ALL.iter().chain([&&catalogue::TARGET_FAILING]);
    let all = all.chain([&&catalogue::SERVICE_OBSERVED, &&catalogue::SERVICE_DOWNTIME]);
    let expected: BTreeSet<_> = all.map(|family| family.name).collect();
    assert_eq!(names(&families), expected);
    for (name, samples) in &families {
        let family = family(name);
        assert!(!samples.is_empty(), "{name}");
        for (_, labels, _) in samples {
            let mut expected: BTreeSet<_> = family.labels.iter().copied().collect();
            if labels.contains_key("le") && family.kind == Kind::Histogram {
                expected.insert("le");
            }
            assert_eq!(
                labels.keys().map(String::as_str).collect::<BTreeSet<_>>(),
                expected,
                "{name}"
            );
        }
    }
}

#[tokio::test]
async fn no_series_comes_twice() {
    let rig = busy().await;
    // The same check of the same service over another protocol.
    let both = ["web web-1 main http://10.0.0.1/", "web web-2 main tcp://10.0.0.1:1"];
    for registered in [ALL, &both] {
        rig.register(registered).await;
        let text = rig.get("/metrics").await.body;
        let series: Vec<_> = text.lines().filter_map(|line| line.rsplit_once(' ')).collect();
        let distinct: BTreeSet<_> = series.iter().map(|(name, _)| name).collect();
        assert_eq!(distinct.len(), series.iter().filter(|(n, _)| !n.is_empty()).count());
    }
}

#[tokio::test]
async fn values_and_labels_are_those_of_the_slots() {
    let rig = busy().await;
    let text = rig.get("/metrics").await.body;
    let web = "check=\"http\",service_name=\"web\",protocol=\"http\"";
    for line in [
        format!("rollcall_probes_total{{{web},target=\"web-1\"}} 1"),
        format!("rollcall_probe_failures_total{{{web},target=\"web-2\"}} 1"),
        format!("rollcall_probe_failures_by_reason_total{{{web},reason=\"connection_refused\"}} 1"),
        format!("rollcall_probe_failures_by_reason_total{{{web},reason=\"tls_name\"}} 0"),
        format!("rollcall_probe_duration_seconds_bucket{{{web},le=\"0.025\"}} 2"),
        format!("rollcall_probe_duration_seconds_sum{{{web}}} 0.024"),
        format!("rollcall_probe_phase_seconds_total{{{web},phase=\"connect\"}} 0.004"),
        format!("rollcall_probe_phase_seconds_total{{{web},phase=\"transfer\"}} 0"),
        format!("rollcall_probe_http_responses_total{{{web},code=\"200\"}} 1"),
        format!("rollcall_target_healthy{{{web},target=\"web-1\"}} 1"),
        format!("rollcall_target_healthy{{{web},target=\"web-2\"}} 0"),
        format!("rollcall_target_last_probe_duration_seconds{{{web},target=\"web-1\"}} 0.012"),
        format!("rollcall_target_last_probe_timestamp_seconds{{{web},target=\"web-1\"}} 1795183201"),
        format!("rollcall_target_consecutive_failures{{{web},target=\"web-2\"}} 1"),
        format!("rollcall_target_info{{{web},target=\"web-1\",address=\"10.0.0.1:80\"}} 1"),
        format!("rollcall_targets{{{web},state=\"passing\"}} 1"),
        format!("rollcall_targets{{{web},state=\"critical\"}} 1"),
        format!("rollcall_targets{{{web},state=\"stale\"}} 0"),
        format!("rollcall_check_interval_seconds{{{web}}} 90"),
        format!("rollcall_check_timeout_seconds{{{web}}} 0.5"),
        "rollcall_check_slo_objective_ratio{check=\"http\",service_name=\"web\"} 0.99".to_owned(),
        "rollcall_probe_grpc_responses_total{check=\"grpc\",service_name=\"cart\",protocol=\"grpc\",serving_status=\"SERVING\"} 1".to_owned(),
        "rollcall_probe_grpc_responses_total{check=\"grpc\",service_name=\"cart\",protocol=\"grpc\",serving_status=\"UNIMPLEMENTED\"} 0".to_owned(),
        "rollcall_target_cert_expiry_timestamp_seconds{check=\"tcp\",service_name=\"redis\",protocol=\"tcp\",target=\"redis-1\"} 2000000000".to_owned(),
        "rollcall_target_cert_lifetime_seconds{check=\"tcp\",service_name=\"redis\",protocol=\"tcp\",target=\"redis-1\"} 100000000".to_owned(),
        "rollcall_series{metric=\"rollcall_target_healthy\"} 4".to_owned(),
        "rollcall_series{metric=\"rollcall_target_cert_expiry_timestamp_seconds\"} 1".to_owned(),
    ] {
        assert!(text.lines().any(|held| held == line), "{line} in\n{text}");
    }
}

#[tokio::test]
async fn what_is_not_known_is_absent() {
    let rig = Rig::new(ALL).await;
    let families = parse(&rig.get("/metrics").await.body);
    let names = names(&families);
    for absent in [
        &catalogue::TARGET_HEALTHY,
        &catalogue::TARGET_LAST_DURATION,
        &catalogue::TARGET_LAST_PROBE,
        &catalogue::TARGET_LAST_CHANGE,
        &catalogue::TARGET_CERT_EXPIRY,
        &catalogue::PROBE_HTTP_RESPONSES,
        &catalogue::TARGET_FAILING,
        &catalogue::INCIDENT_START,
    ] {
        assert!(!names.contains(absent.name), "{}", absent.name);
    }
    assert!(names.contains(catalogue::TARGETS.name));
}

#[tokio::test]
async fn a_stale_target_is_not_healthy_until_its_next_result_and_a_critical_one_stays_so() {
    use rollcall_judge::{Machine, Maintenance, Streak, Verdict};
    let rig = busy().await;
    let check = rig.check("web-1");
    let shown = async || {
        let text = rig.get("/metrics").await.body;
        let healthy = lines(&text, "rollcall_target_healthy");
        let healthy = healthy.iter().find(|line| line.contains("\"web-1\""));
        let count = |state: &str| -> u32 {
            let label = format!("state=\"{state}\"}} ");
            let states = lines(&text, "rollcall_targets");
            states.iter().filter_map(|line| line.split_once(&label)?.1.parse::<u32>().ok()).sum()
        };
        (healthy.and_then(|line| line.chars().last()), count("stale"), count("passing"))
    };
    let judge = |verdict| {
        check.slot.judged(&Machine::restore(verdict, Streak::NONE, Maintenance::Off));
    };
    let record = |outcome| {
        check
            .slot
            .record(&Observation::new(rollcall_model::clock::now(), Duration::ZERO, outcome), 0)
    };
    judge(Verdict::Passing);
    let (_, _, passing) = shown().await;
    check.slot.grow_stale();
    record(Outcome::Inconclusive(Reason::Dns));
    assert_eq!(shown().await, (None, 1, passing - 1));
    record(Outcome::Success);
    assert_eq!(shown().await, (Some('1'), 0, passing));
    judge(Verdict::Critical);
    check.slot.grow_stale();
    assert_eq!(shown().await, (Some('0'), 0, passing - 1));
}

#[tokio::test]
async fn a_target_in_maintenance_is_neither_well_nor_ill() {
    let mut rig = busy().await;
    rig.view.check_table.maintain("web-1", Some("test".into())).await.unwrap();
    rig.obey();
    let text = rig.get("/metrics").await.body;
    assert!(!lines(&text, "rollcall_target_healthy").iter().any(|line| line.contains("web-1")));
    let states = lines(&text, "rollcall_targets");
    assert!(
        states.iter().any(|l| l.contains("\"web\"") && l.ends_with("state=\"maintenance\"} 1"))
    );
}

#[tokio::test]
async fn time_is_counted_up_to_the_scrape_and_without_per_target_series() {
    let mut rig = busy().await;
    rig.view.metrics_config.per_target = PerTarget::Off;
    tokio::time::pause();
    let read = async || {
        let text = rig.get("/metrics").await.body;
        ["observed", "failing"].map(|name| {
            let all = lines(&text, &format!("rollcall_check_{name}_seconds_total"));
            let web = all.iter().find(|line| line.contains("\"web\"")).unwrap();
            web.rsplit_once(' ').unwrap().1.parse::<f64>().unwrap()
        })
    };
    let began = tokio::time::Instant::now();
    let before = read().await;
    tokio::time::advance(Duration::from_secs(15)).await;
    let after = read().await;
    let [observed, failing] = [0, 1].map(|at| after[at] - before[at]);
    // Paused time may also pass while a scrape waits.
    assert!((14.999..began.elapsed().as_secs_f64() + 0.001).contains(&failing), "{failing}");
    assert!((failing / observed - 0.5).abs() < 1e-6, "{failing} of {observed}");
}

#[tokio::test]
async fn a_failure_has_its_start_reason_and_cause_while_it_lasts() {
    let rig = busy().await;
    rig.pass("web-2");
    rig.fail("web-2");
    rig.sample();
    let since = rig.check("web-2").slot.read().changed.unwrap().seconds();
    let shown = async |family: &Family| -> Vec<String> {
        let text = rig.get("/metrics").await.body;
        let labels = |line: &str| {
            let (series, value) = line.rsplit_once(' ').unwrap();
            assert!((value.parse::<f64>().unwrap() - since).abs() < 0.001, "{line}");
            series[family.name.len()..].replace('"', "")
        };
        lines(&text, family.name).into_iter().map(labels).collect()
    };
    assert_eq!(
        shown(&catalogue::TARGET_FAILING).await,
        ["{check=http,service_name=web,protocol=http,target=web-2,reason=connection_refused}"]
    );
    let id = rig.view.incidents.present().history.incidents().next().unwrap().id.clone();
    let cause = "1 of 2 instances of web fails (connection refused)";
    assert_eq!(
        shown(&catalogue::INCIDENT_START).await,
        [format!("{{incident={id},services=web,cause={cause},severity=warning}}")]
    );

    rig.pass("web-2");
    rig.sample();
    for family in catalogue::FAILURES {
        assert_eq!(shown(family).await, Vec::<String>::new());
    }
}

#[tokio::test]
async fn a_large_outage_has_limited_series_and_crowds_out_no_service() {
    let mut ids: Vec<_> = (0..1100).map(|n| ("web", format!("web-{n:04}"))).collect();
    ids.push(("zoo", "zoo-1".to_owned()));
    let written = |(service, id): &(&str, String)| format!("{service} {id} http http://10.0.0.1/");
    let many: Vec<_> = ids.iter().map(written).collect();
    let rig = Rig::new(&many.iter().map(String::as_str).collect::<Vec<_>>()).await;
    for (_, id) in &ids {
        rig.probed(id, Outcome::Failure(Reason::ConnectionRefused), Answer::None);
    }
    let text = rig.get("/metrics").await.body;
    let failing = lines(&text, catalogue::TARGET_FAILING.name);
    assert_eq!(failing.len(), 1000);
    assert!(failing[999].contains("\"zoo-1\""), "{}", failing[999]);
}

#[tokio::test]
async fn prometheus_gets_a_counter_that_appears_with_its_first_event_as_zero_first() {
    const REASON: &str =
        r#"by_reason_total{check="http",service_name="web",protocol="http",reason="status"}"#;
    const LAZY: [&str; 4] = [
        r#"responses_total{check="http",service_name="web",protocol="http",code="429"}"#,
        r#"inconclusive_total{check="http",service_name="web",protocol="http",reason="dns"}"#,
        r#"requests_total{code="404",handler="unmatched",method="GET"}"#,
        r#"duration_seconds_count{handler="unmatched"}"#,
    ];
    for (is_compact, series) in [(false, &LAZY[..]), (true, &[LAZY[0], LAZY[1], REASON])] {
        let mut rig = Rig::new(ALL).await;
        rig.view.metrics_config.compact = is_compact;
        let scrape = async || {
            let request = Request::get("/metrics")
                .header("x-prometheus-scrape-timeout-seconds", "10")
                .extension(peer::Peer(Ipv4Addr::LOCALHOST.into()));
            answered(rig.router(), request.body(Body::empty()).unwrap()).await.body
        };
        let assert_all = |text: String, value: u8| {
            for series in series {
                assert!(text.contains(&format!("{series} {value}\n")), "{series} in {text}");
            }
        };
        scrape().await;
        rig.observe("web-1", Outcome::Failure(Reason::Status), Answer::Http(429));
        rig.observe("web-2", Outcome::Inconclusive(Reason::Dns), Answer::None);
        rig.get("/nowhere").await;
        assert_all(rig.get("/metrics").await.body, 1);
        assert_all(scrape().await, 0);
        assert_all(scrape().await, 1);
    }
}

#[tokio::test]
async fn a_removed_target_is_gone_from_the_next_scrape() {
    let rig = busy().await;
    rig.register(&ALL[..3]).await;
    assert!(!rig.get("/metrics").await.body.contains("web-2"));
}

#[tokio::test]
async fn per_target_series_can_be_cut_down_or_off() {
    let mut rig = busy().await;
    let mut shown = async |per_target| {
        rig.view.metrics_config.per_target = per_target;
        let families = parse(&rig.get("/metrics").await.body);
        let of_targets = |name: &&str| family(name).class == catalogue::Class::Target;
        names(&families).into_iter().filter(of_targets).map(str::to_owned).collect::<Vec<_>>()
    };
    assert_eq!(
        shown(PerTarget::State).await,
        ["rollcall_target_healthy", "rollcall_target_state_changes_total"]
    );
    assert!(shown(PerTarget::Off).await.is_empty());
}

#[tokio::test]
async fn a_compact_scrape_has_fewer_families_zeros_and_buckets() {
    let mut rig = busy().await;
    rig.observe("web-1", Outcome::Warning(Reason::Status), Answer::Http(429));
    let full = rig.get("/metrics").await.body;
    rig.view.metrics_config.compact = true;
    let compact = rig.get("/metrics").await.body;
    let families = parse(&compact);
    assert!(names(&families).contains("rollcall_build_info"));
    for name in ["rollcall_probe_phase_seconds_total", "rollcall_http_request_duration_seconds"] {
        assert!(full.contains(name) && !compact.contains(name), "{name}");
    }

    let same_but = |name: &str, is_kept: fn(&str) -> bool| {
        let all = lines(&full, name);
        let kept: Vec<&str> = all.iter().copied().filter(|line| is_kept(line)).collect();
        assert!(!kept.is_empty() && kept.len() < all.len(), "{name}");
        assert_eq!(lines(&compact, name), kept);
    };
    same_but("rollcall_probe_failures_by_reason_total", |line| !line.ends_with(" 0"));
    same_but("rollcall_target_consecutive_failures", |line| !line.ends_with(" 0"));
    same_but("rollcall_targets", |line| !line.ends_with(" 0") || line.contains("\"passing\""));
    same_but("rollcall_probe_http_responses_total", |line| line.contains("code=\"429\""));
    same_but("rollcall_probe_duration_seconds_bucket", |line| {
        let bounds = ["0.025", "0.25", "2.5", "30.0", "+Inf"];
        bounds.iter().any(|bound| line.contains(&format!("le=\"{bound}\"")))
    });
    for name in ["rollcall_probe_failures_total", "rollcall_probe_duration_seconds_count"] {
        assert_eq!(lines(&compact, name), lines(&full, name));
    }
}

#[tokio::test]
async fn series_beyond_the_limit_are_left_out_and_counted() {
    let mut rig = busy().await;
    rig.view.metrics_config.max_series = 3;
    let text = rig.get("/metrics").await.body;
    assert_eq!(lines(&text, "rollcall_probes_total").len(), 3);
    assert!(lines(&text, "rollcall_probe_duration_seconds_bucket").is_empty());
    let dropped = |family: &str, n| {
        let line = format!("rollcall_series_dropped_total{{metric=\"{family}\"}} {n}");
        assert!(text.lines().any(|held| held == line), "{line} in\n{text}");
    };
    dropped("rollcall_probes_total", 1);
    dropped("rollcall_probe_duration_seconds", 45);
    dropped("rollcall_target_cert_expiry_timestamp_seconds", 0);
}

#[tokio::test]
async fn listed_metadata_are_labels_of_the_info() {
    let mut rig = busy().await;
    rig.view.metrics_config.metadata_labels = vec!["team".into(), "missing".into()];
    let text = rig.get("/metrics").await.body;
    let infos = lines(&text, "rollcall_target_info");
    assert_eq!(infos.len(), 4);
    assert!(infos.iter().all(|line| line.ends_with(",team=\"shop\"} 1")), "{infos:?}");
}

#[tokio::test]
async fn a_large_scrape_comes_in_chunks_and_in_order() {
    let many: Vec<_> = (0..3000).map(|n| format!("web web-{n:04} http http://10.0.0.1/")).collect();
    let rig = Rig::new(&many.iter().map(String::as_str).collect::<Vec<_>>()).await;
    let response = rig.router().oneshot(Request::get("/metrics").body(Body::empty()).unwrap());
    let mut body = response.await.unwrap().into_body();
    let (mut text, mut chunks) = (Vec::new(), 0);
    while let Some(frame) = body.frame().await {
        let data = frame.unwrap().into_data().unwrap();
        assert!(data.len() <= 64 * 1024, "{}", data.len());
        text.extend_from_slice(&data);
        chunks += 1;
    }
    assert!(chunks > 20, "{chunks}");
    let text = String::from_utf8(text).unwrap();
    let probes = lines(&text, "rollcall_probes_total");
    assert_eq!(probes.len(), 3000);
    assert!(probes.is_sorted());
    parse(&text);
}

#[tokio::test(start_paused = true)]
async fn requests_held_are_counted_and_those_beyond_the_limit_too() {
    let mut rig = Rig::new(ALL).await;
    rig.limits.max_waiters_per_client = NonZeroU32::MIN;
    rig.limits.max_connections = NonZeroU32::new(32_768);
    let router = rig.router();
    let ask = |uri: String| {
        let request = Request::get(uri).body(Body::empty()).unwrap();
        answered(router.clone(), request)
    };
    let shown = |text: &str| {
        let lines = [
            "rollcall_blocking_queries ",
            "rollcall_blocking_queries_limit ",
            "rollcall_blocking_queries_refused_total{limit=\"client\"} ",
        ];
        lines.map(|start| {
            let line = text.lines().find_map(|line| line.strip_prefix(start));
            line.unwrap_or_else(|| panic!("{start}")).parse::<u32>().unwrap()
        })
    };
    let uri = format!("/v1/health/service/web?index={}&wait=10s", rig.index());
    let (first, ()) = tokio::join!(ask(uri.clone()), async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert_eq!(shown(&ask("/metrics".to_owned()).await.body), [1, 20_000, 0]);
        assert_eq!(ask(uri.clone()).await.status, 429);
        assert_eq!(shown(&ask("/metrics".to_owned()).await.body), [1, 20_000, 1]);
    });
    assert_eq!(first.status, 200);
    assert_eq!(shown(&ask("/metrics".to_owned()).await.body), [0, 20_000, 1]);
}

#[tokio::test(start_paused = true)]
async fn blocking_queries_of_all_clients_leave_connections_to_others() {
    let mut rig = Rig::new(ALL).await;
    let connections = |n| Limits { max_connections: NonZeroU32::new(n), ..Limits::default() };
    assert_eq!(connections(32_768).waiters(), (20_000, 4096));
    assert_eq!(connections(256).waiters(), (192, 64));
    assert_eq!(connections(5).waiters(), (3, 1));
    rig.limits = connections(1);
    rig.limits.max_waiters = NonZeroU32::MIN;
    let router = rig.router();
    let uri = format!("/v1/health/service/web?index={}&wait=10s", rig.index());
    let ask = || answered(router.clone(), Request::get(&uri).body(Body::empty()).unwrap());
    let (first, second) = tokio::join!(ask(), ask());
    assert_eq!((first.status.as_u16(), second.status.as_u16()), (200, 429));
    assert_eq!(second.body, "too many blocking queries: all clients may have 1 at once");
    assert_eq!(second.header("connection"), "close");
}

#[tokio::test]
async fn the_rows_and_the_index_of_the_registry_are_shown() {
    let rig = Rig::new(ALL).await;
    rig.put("/v1/kv/a", "1").await;
    let text = rig.get("/metrics").await.body;
    for line in [
        format!("rollcall_registry_index {}", rig.index()),
        "rollcall_registry_rows{kind=\"node\"} 1".to_owned(),
        "rollcall_registry_rows{kind=\"service\"} 5".to_owned(),
        "rollcall_registry_rows{kind=\"check\"} 5".to_owned(),
        "rollcall_registry_rows{kind=\"pair\"} 1".to_owned(),
        "rollcall_registry_rows{kind=\"session\"} 0".to_owned(),
    ] {
        assert!(text.contains(&format!("{line}\n")), "{line} in {text}");
    }
}

#[tokio::test(start_paused = true)]
async fn heartbeats_and_those_that_did_not_come_are_counted() {
    let rig = Rig::new(&[]).await;
    let body = r#"{"Name": "job", "Check": {"TTL": "10s"}}"#;
    assert_eq!(rig.put("/v1/agent/service/register", body).await.status, 200);
    assert_eq!(rig.put("/v1/agent/check/pass/service:job", "").await.status, 200);
    tokio::time::sleep(Duration::from_secs(60)).await;
    let metrics = &rig.view.metrics;
    assert_eq!((metrics.heartbeats.get(), metrics.heartbeats_missed.get()), (1, 1));
}

/// Asks with headers; the answer's bytes as they come.
async fn asked_with(rig: &Rig, request: http::request::Builder) -> (http::HeaderMap, Vec<u8>) {
    let request = request.body(Body::empty()).unwrap();
    let (head, body) = rig.router().oneshot(request).await.unwrap().into_parts();
    (head.headers, body.collect().await.unwrap().to_bytes().to_vec())
}

/// What gzip makes of bytes, unmade.
fn unpacked(bytes: &[u8]) -> String {
    let mut text = String::new();
    flate2::read::GzDecoder::new(bytes).read_to_string(&mut text).unwrap();
    text
}

#[tokio::test]
async fn who_takes_gzip_is_given_the_same_packed() {
    let many: Vec<_> =
        (0..3000).map(|n| format!("web web-{n} http http://10.0.0.1:80/healthz")).collect();
    let rig = Rig::new(&many.iter().map(String::as_str).collect::<Vec<_>>()).await;
    for path in ["/metrics", "/v1/agent/metrics?format=prometheus"] {
        let packed = Request::get(path).header("accept-encoding", "deflate, gzip;q=0.9");
        let (headers, packed) = asked_with(&rig, packed).await;
        assert_eq!(headers["content-encoding"], "gzip");
        assert_eq!(headers["vary"], "Accept, Accept-Encoding");
        assert_eq!(headers["content-type"], "text/plain; version=0.0.4; charset=utf-8");
        let (headers, plain) = asked_with(&rig, Request::get(path)).await;
        assert!(!headers.contains_key("content-encoding"), "{path}");
        let plain = String::from_utf8(plain).unwrap();
        let of_targets = |text: &str| {
            let lines = text.lines().filter(|line| line.contains("target=\"web-"));
            lines.map(str::to_owned).collect::<Vec<_>>()
        };
        let unpacked = unpacked(&packed);
        assert_eq!(of_targets(&unpacked), of_targets(&plain));
        assert_eq!(names(&parse(&unpacked)), names(&parse(&plain)));
        assert!(packed.len() * 5 < plain.len(), "{} of {}", packed.len(), plain.len());
    }
}

#[tokio::test]
async fn head_says_how_it_would_come_and_nothing_else() {
    let rig = busy().await;
    let head = Request::head("/metrics").header("accept-encoding", "gzip");
    let (headers, body) = asked_with(&rig, head).await;
    assert_eq!((&headers["content-encoding"], body.len()), (&"gzip".parse().unwrap(), 0));
}

/// Labels that are the same for a class are written out once; they must not outlive it.
#[tokio::test]
async fn targets_of_many_classes_stand_in_order_with_labels_of_their_own() {
    let rig = Rig::new(&[
        "b one http http://10.0.0.1/",
        "a two http http://10.0.0.2/",
        "b three http http://10.0.0.3/",
        "a four tcp tcp://10.0.0.4:1",
        "a five http http://10.0.0.5/",
    ])
    .await;
    let text = rig.get("/metrics").await.body;
    let seen: Vec<_> = lines(&text, "rollcall_probes_total")
        .iter()
        .map(|line| {
            let labels = line.split_once('{').unwrap().1.strip_suffix("} 0").unwrap();
            let labels = pairs(labels);
            ["service_name", "target", "check"].map(|name| labels[name].clone()).join(" ")
        })
        .collect();
    assert_eq!(seen, ["a five http", "a four tcp", "a two http", "b one http", "b three http"]);
}

#[tokio::test]
async fn the_id_of_a_target_is_escaped() {
    let rig = Rig::new(&[r#"web a"b\c tcp tcp://10.0.0.2:6379"#]).await;
    let text = rig.get("/metrics").await.body;
    let probes = lines(&text, catalogue::PROBES.name);
    assert!(probes[0].ends_with(r#",target="a\"b\\c"} 0"#), "{probes:?}");
}

#[tokio::test]
async fn what_a_source_has_found_carries_its_namespace_in_every_series() {
    use rollcall_monitor::checks::grace::Grace;
    use rollcall_source::{SourceId, testing::discovered};
    let rig = Rig::new(&[]).await;
    let pod = discovered(SourceId("pods"), "a", "1").registration;
    rig.view
        .check_table
        .graces()
        .set(&pod.instance.id, &[("tcp".parse().unwrap(), Grace::PodReady)]);
    rig.view.agent.configure(vec![pod]).await;
    rig.observe("a", Outcome::Failure(Reason::TimeoutConnect), Answer::None);
    let text = rig.get("/metrics").await.body;
    let of_service: Vec<_> = text.lines().filter(|line| line.contains("web.shop")).collect();
    assert!(of_service.len() > 20);
    assert!(of_service.iter().all(|line| line.contains("target_namespace=\"shop\"")), "{text}");
    assert!(lines(&text, "rollcall_target_info")[0].contains("target_pod=\"a\""));
    assert_eq!(
        lines(&text, "rollcall_target_unreachable"),
        ["rollcall_target_unreachable{check=\"tcp\",service_name=\"web.shop\",protocol=\"tcp\",\
          target_namespace=\"shop\",target=\"a\"} 1"]
    );
    assert!(lines(&text, "rollcall_probe_failures_total")[0].ends_with(" 0"));
}

#[tokio::test]
async fn a_warning_has_its_target_and_its_words_and_is_not_due_under_a_window() {
    use rollcall_monitor::{mutes::Selector, notices::Symptom};
    let rig = Rig::new(ALL).await;
    rig.pass("web-1");
    rig.observe("web-2", Outcome::Warning(Reason::TimeoutResponse), Answer::Http(200));
    let symptom = Symptom { is_slow: true, evidence: "2 s".to_owned() };
    rig.view.check_table.set_warnings([("web".into(), Some(symptom))].into());
    let text = rig.get("/metrics").await.body;
    let targets = lines(&text, catalogue::TARGET_WARNING.name);
    assert!(matches!(targets[..], [only] if only.ends_with("\"web-2\"} 1")), "{targets:?}");
    let series = "rollcall_service_warning{service_name=\"web\",target_namespace=\"\",\
                  symptom=\"web is slow: 2 s\"}";
    assert_eq!(lines(&text, catalogue::SERVICE_WARNING.name), [format!("{series} 1")]);
    rig.view.incidents.mutes.set(vec![Selector::default()]);
    let text = rig.get("/metrics").await.body;
    assert_eq!(lines(&text, catalogue::SERVICE_WARNING.name), [format!("{series} 0")]);
}
