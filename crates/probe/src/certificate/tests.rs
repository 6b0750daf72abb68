//! Certificate probes against servers whose certificates live long, briefly, or no more.

use std::time::Duration;

use rcgen::{CertificateParams, date_time_ymd};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use rollcall_model::Certificate;

use super::*;
use crate::{
    ProbeSpec as AnySpec, Target,
    testing::{self, Server, ask, target, verdict},
    tls::testing::Authority,
};

fn certificate(json: Value, endpoint: Endpoint) -> Target {
    target(&AnySpec::Certificate(testing::spec(json)), endpoint)
}

const fn at(seconds: i64) -> Timestamp {
    Timestamp::from_seconds(seconds)
}

const DAY: i64 = 86_400;
const NOW: Timestamp = at(1000 * DAY);

/// A certificate that expires so many days from now.
fn expiring(days: i64) -> Certificate {
    Certificate {
        start: at(0),
        expiry: at((1000 + days) * DAY),
        chain_expiry: at((1000 + days) * DAY),
        is_for_name: true,
        subject: "CN=shop".into(),
        issuer: "CN=ours".into(),
    }
}

#[track_caller]
fn judged(spec: &Spec, certificate: &Certificate) -> (Outcome, String) {
    match judge(spec, &Chain::new(certificate.clone(), certificate.start), NOW) {
        Ok(()) => (Outcome::Success, String::new()),
        Err(fault) => (fault.outcome, fault.detail),
    }
}

#[test]
fn the_life_that_is_left_decides() {
    let set = testing::spec(json!({ "warning_before": "30d", "critical_before": "7d" }));
    let expired = Outcome::Failure(Reason::TlsExpired);
    let soon = Outcome::Warning(Reason::TlsExpired);
    for (days, expected) in [
        (-1, expired),
        (0, expired),
        (6, expired),
        (7, soon),
        (29, soon),
        (30, Outcome::Success),
        (4000, Outcome::Success),
    ] {
        let (outcome, detail) = judged(&set, &expiring(days));
        assert_eq!(outcome, expected, "{days}: {detail}");
    }
    let (_, detail) = judged(&set, &expiring(12));
    assert_eq!(
        detail,
        "the certificate expires at 1972-10-09T00:00:00.000Z, in 12 days, which is less than 30d"
    );
}

/// A certificate with a lifetime of so many hours, and so many left.
fn living(lifetime: i64, left: i64) -> Certificate {
    let expiry = at(1000 * DAY + left * 3600);
    let start = at(1000 * DAY + (left - lifetime) * 3600);
    Certificate { start, expiry, chain_expiry: expiry, ..expiring(0) }
}

#[test]
fn by_default_the_bounds_follow_the_lifetime_and_a_valid_certificate_never_fails() {
    for (lifetime, left, bound) in [
        (160, 159, None),
        (160, 40, None),
        (160, 39, Some("in 39 hours, which is less than 1d16h")),
        (160, 16, Some("less than 1d16h")),
        (160, 15, Some("less than 16h")),
        (45 * 24, 270, None),
        (45 * 24, 269, Some("less than 11d6h")),
        (90 * 24, 14 * 24, None),
        (90 * 24, 14 * 24 - 1, Some("in 13 days, which is less than 14d")),
        (90 * 24, 71, Some("less than 3d")),
        (90 * 24, 1, Some("in 1 hour, which is less than 3d")),
    ] {
        let (outcome, detail) = judged(&Spec::default(), &living(lifetime, left));
        let expected = bound.map_or(Outcome::Success, |_| Outcome::Warning(Reason::TlsExpired));
        assert_eq!(outcome, expected, "{left} of {lifetime}");
        assert!(detail.ends_with(bound.unwrap_or_default()), "{detail}");
    }
    assert_eq!(judged(&Spec::default(), &living(160, 0)).0, Outcome::Failure(Reason::TlsExpired));
}

#[test]
fn a_fresh_short_lived_issuer_does_not_hide_an_overdue_certificate() {
    let facts = Certificate { chain_expiry: at(1001 * DAY), ..living(90 * 24, 10 * 24) };
    let fault = judge(&Spec::default(), &Chain::new(facts, NOW), NOW).unwrap_err();
    assert!(fault.detail.starts_with("the certificate expires"), "{fault:?}");
}

#[test]
fn only_the_expiry_of_a_valid_certificate_is_a_forecast() {
    let spec = AnySpec::Certificate(testing::spec(json!({ "critical_before": "7d" })));
    let probe = crate::Probe::new(&spec).unwrap();
    let failure = Outcome::Failure(Reason::TlsExpired);
    for (outcome, certificate, expected) in [
        (Outcome::Warning(Reason::TlsExpired), expiring(10), true),
        (failure, expiring(5), true),
        (failure, expiring(0), false),
        (failure, Certificate { start: at(1001 * DAY), ..expiring(5) }, false),
        (Outcome::Failure(Reason::TlsName), expiring(5), false),
        (Outcome::Warning(Reason::TimeoutResponse), expiring(400), false),
    ] {
        let certificate = Some(certificate.into());
        let seen = Observation { certificate, ..Observation::new(NOW, Duration::ZERO, outcome) };
        assert_eq!(probe.is_forecast(&seen), expected, "{seen:?}");
    }
}

#[test]
fn the_first_of_the_chain_to_end_counts() {
    let facts = Certificate { chain_expiry: at(1003 * DAY), ..expiring(400) };
    let (outcome, detail) = judged(&Spec::default(), &facts);
    assert_eq!(outcome, Outcome::Warning(Reason::TlsExpired));
    assert!(detail.starts_with("a certificate in the chain expires"), "{detail}");
}

#[test]
fn a_name_and_a_beginning_count_too() {
    let other = Certificate { is_for_name: false, ..expiring(400) };
    assert_eq!(judged(&Spec::default(), &other).0, Outcome::Failure(Reason::TlsName));
    let spec = testing::spec(json!({ "tls": { "insecure_skip_verify": true } }));
    assert_eq!(judged(&spec, &other).0, Outcome::Success);
    let spec = testing::spec(json!({ "trust": false }));
    assert_eq!(judged(&spec, &other).0, Outcome::Failure(Reason::TlsName));
    let early = Certificate { start: at(1001 * DAY), ..expiring(400) };
    assert_eq!(judged(&spec, &early).0, Outcome::Failure(Reason::TlsExpired));
}

#[test]
fn a_bound_for_failures_is_not_above_the_one_for_warnings() {
    let spec = testing::spec::<Spec>(json!({ "warning_before": "6d", "critical_before": "7d" }));
    assert!(matches!(Probe::prepare(&spec), Err(PrepareError::Conflict(_))));
    let spec = testing::spec::<Spec>(json!({ "warning_before": "7d", "critical_before": "7d" }));
    assert!(Probe::prepare(&spec).is_ok());
}

async fn ask_with(more: Value, change: impl FnOnce(&mut CertificateParams)) -> Observation {
    let authority = Authority::new("ours");
    let server = authority.serve(change).await;
    let mut spec = json!({ "tls": authority.trust(&json!({})) });
    spec.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    ask(&certificate(spec, server.endpoint())).await
}

#[tokio::test]
async fn a_good_certificate_is_a_success_and_a_short_one_is_not() {
    assert_eq!(verdict(&ask_with(json!({}), |_| ()).await), "success");
    // Longer than any of the tests' certificates lives.
    let long = "36500d";
    let observation = ask_with(json!({ "warning_before": long }), |_| ()).await;
    assert_eq!(verdict(&observation), "warning tls_expired");
    assert!(observation.detail.as_deref().unwrap().contains("expires at 2040-01-01"));
    let both = json!({ "warning_before": long, "critical_before": long });
    let observation = ask_with(both, |_| ()).await;
    assert_eq!(verdict(&observation), "failure tls_expired");
    assert!(observation.certificate.is_some());
}

#[tokio::test]
async fn a_certificate_nobody_trusts_counts_as_far_as_is_asked() {
    let ask_untrusted = async |more: Value| {
        let more =
            [("tls".to_owned(), json!({}))].into_iter().chain(more.as_object().unwrap().clone());
        ask_with(Value::Object(more.collect()), |_| ()).await
    };
    assert_eq!(verdict(&ask_untrusted(json!({})).await), "failure tls_untrusted");
    assert_eq!(verdict(&ask_untrusted(json!({ "trust": false })).await), "success");
    let wrong = json!({ "trust": false, "tls": { "server_name": "else.example" } });
    assert_eq!(verdict(&ask_untrusted(wrong).await), "failure tls_name");
    let old = |params: &mut CertificateParams| params.not_after = date_time_ymd(2001, 9, 9);
    let observation = ask_with(json!({ "trust": false }), old).await;
    assert_eq!(verdict(&observation), "failure tls_expired");
    assert_eq!(verdict(&ask_with(json!({}), old).await), "failure tls_expired");
}

#[tokio::test]
async fn a_certificate_is_found_behind_starttls() {
    let server = Server::start(|mut stream| async move {
        let mut request = [0; 8];
        stream.read_exact(&mut request).await.unwrap();
        stream.write_all(b"N").await.unwrap();
        testing::hold(&mut stream).await;
    })
    .await;
    let spec = json!({ "starttls": "postgres" });
    let observation = ask(&certificate(spec, server.endpoint())).await;
    assert_eq!(verdict(&observation), "failure tls_other");
    assert!(observation.detail.unwrap().contains("rejected STARTTLS"));
}

#[tokio::test]
async fn a_target_without_tls_is_a_failure_within_the_timeout() {
    let silent = Server::start(|mut stream| async move { testing::hold(&mut stream).await }).await;
    let target = certificate(json!({}), silent.endpoint());
    let observation = testing::ask_within(&target, Duration::from_millis(150)).await;
    assert_eq!(verdict(&observation), "failure timeout_tls");
}
