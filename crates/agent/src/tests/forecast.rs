//! A certificate that will expire is observed, but neither takes its instance out nor is downtime.

use std::{sync::Arc, time::Duration};

use serde_json::{Value, json};

use rollcall_judge::{Machine, Maintenance, service::Condition};
use rollcall_model::{Certificate, CheckKey, Observation, Outcome, Reason, Status, clock};
use rollcall_monitor::{
    checks::Check,
    incidents::Incidents,
    services::{Local, Services},
};
use rollcall_probe::ProbeSpec;
use rollcall_runtime::metrics::Daemon;

use super::{FAILED, Rig, configured, observation};

const SOON: Outcome = Outcome::Warning(Reason::TlsExpired);
const TOO_SOON: Outcome = Outcome::Failure(Reason::TlsExpired);

async fn configure(rig: &Rig, settings: Value) -> Arc<Check> {
    let mut registration = configured::registration("site", "site", &[]);
    let spec = ProbeSpec::Certificate(serde_json::from_value(settings).unwrap());
    registration.checks.push(configured::assigned("tls", &spec));
    rig.agent.configure(vec![registration]).await;
    let key = CheckKey { instance: "site".parse().unwrap(), check: "tls".parse().unwrap() };
    rig.check_table.check(&key).unwrap()
}

/// Lets a probe find a certificate with so many days left, and ten seconds pass. Returns the published
/// status, the service's condition, and how many of the seconds count as failing.
async fn find(rig: &Rig, check: &Check, outcome: Outcome, days: i64) -> (String, Condition, u64) {
    let at = |day: i64| clock::Timestamp::from_millis(clock::now().millis() + day * 86_400_000);
    let (start, expiry) = (at(days - 90), at(days));
    let (subject, issuer) = ("CN=site".into(), "CN=ours".into());
    let certificate =
        Certificate { start, expiry, chain_expiry: expiry, is_for_name: true, subject, issuer };
    let seen = Observation { certificate: Some(certificate.into()), ..observation(outcome) };
    let stats = check.slot.read();
    let mut machine = Machine::restore(stats.verdict, stats.streak, Maintenance::Off);
    rig.monitor.observe(check, &mut machine, seen);
    rig.publish().await;
    let before = check.class.slot.time.read().failing;
    tokio::time::advance(Duration::from_secs(10)).await;
    let failing = check.class.slot.time.read().failing.saturating_sub(before);
    let (services, population) = (Services::default(), Local::new(Arc::clone(&rig.check_table)));
    services.sample(&population, &Incidents::default(), false, &Daemon::new().incidents);
    let condition = services.public_verdict("site").condition;
    let is_forecast = outcome != FAILED && outcome.reason() == Some(Reason::TlsExpired) && days > 0;
    assert_eq!(rig.row("site:tls").remarks().forecast, is_forecast, "other daemons go by the row");
    (rig.row("site:tls").status().to_owned(), condition, failing.as_secs())
}

#[tokio::test(start_paused = true)]
async fn only_bounds_that_are_set_reach_consumers_and_only_an_expiry_is_downtime() {
    let slow = Outcome::Warning(Reason::TimeoutResponse);
    for (settings, outcome, days, published, condition, failing) in [
        (json!({}), SOON, 5, "passing", Condition::Up, 0),
        (json!({ "warning_before": "14d" }), SOON, 5, "warning", Condition::Up, 0),
        (json!({ "critical_before": "7d" }), TOO_SOON, 5, "critical", Condition::Up, 0),
        (json!({ "critical_before": "7d" }), TOO_SOON, -1, "critical", Condition::Down, 10),
        (json!({}), slow, 50, "warning", Condition::Degraded, 0),
        (json!({}), FAILED, 5, "critical", Condition::Down, 10),
    ] {
        let rig = Rig::new().await.without_guard();
        let check = configure(&rig, settings.clone()).await;
        find(&rig, &check, SOON, 10).await;
        let found = find(&rig, &check, outcome, days).await;
        assert_eq!(found, (published.to_owned(), condition, failing), "{settings}, {outcome:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_warning_is_announced_once_and_survives_a_restart() {
    let rig = Rig::new().await;
    let check = configure(&rig, json!({})).await;
    find(&rig, &check, SOON, 5).await;
    let told: Vec<_> = rig.transitions().iter().map(|transition| transition.to).collect();
    assert_eq!(told, [Status::Warning]);
    assert_eq!(rig.freshest("site:tls").status(), "warning");

    let rig = rig.restarted().await;
    let check = configure(&rig, json!({})).await;
    assert_eq!(check.slot.status(), Status::Warning);
    assert_eq!(find(&rig, &check, SOON, 5).await.0, "passing");
    assert_eq!(rig.transitions(), []);
    find(&rig, &check, Outcome::Success, 90).await;
    assert_eq!(check.slot.status(), Status::Passing);
    assert!(!rig.row("site:tls").remarks().forecast);
}
