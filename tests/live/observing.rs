//! Statements on what Prometheus makes of the daemon.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::Write,
    process::{Command, Stdio},
};

use rollcall_runtime::metrics::catalogue;
use serde_json::Value;

use crate::{
    dashboards::{outdated, queries, variables},
    probing::CHECKS,
    rig::{SOON, wait_for, wait_until, words},
    stage::Stage,
};

pub(crate) fn the_exposition_is_clean(stage: &mut Stage) {
    wait_for("everything is scraped", SOON, || {
        let scraped = stage.monitoring.scraped();
        let well = |target: &Value| target["health"] == "up" && target["lastError"] == "";
        let ill = scraped.iter().find(|target| !well(target));
        if let Some(target) = ill {
            return Err(format!("{target}"));
        }
        // What is scraped can be queried a moment later.
        let up = stage.monitoring.query("up{job=\"rollcall\"}");
        let is_up = up.len() == 1 && up[0].values == [1.0];
        if is_up { Ok(()) } else { Err(format!("{up:?}")) }
    });

    let mut promtool = Command::new("promtool")
        .args(["check", "metrics"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut pipe = promtool.stdin.take().unwrap();
    pipe.write_all(stage.daemon.metrics().text().as_bytes()).unwrap();
    drop(pipe);
    let output = promtool.wait_with_output().unwrap();
    let said = words(&output);
    assert!(output.status.success() && said.is_empty(), "{}: {said}", output.status);
}

pub(crate) fn every_metric_is_in_the_catalogue(stage: &mut Stage) {
    let of_ours = |name: &str| name.starts_with("rollcall_");
    // A service fails at this point.
    let known: BTreeMap<String, String> = catalogue::ALL
        .iter()
        .chain(catalogue::FAILURES)
        .chain([&&catalogue::SERVICE_FAILING, &&catalogue::SERVICE_OUTAGE])
        .chain([&&catalogue::SERVICE_OBSERVED, &&catalogue::SERVICE_DOWNTIME])
        .chain([&&catalogue::SERVICE_PAGE, &&catalogue::PAGES_EXPORTED])
        .map(|family| (family.name.to_owned(), family.kind.as_str().to_owned()))
        .filter(|(name, _)| of_ours(name))
        .collect();
    wait_for("Prometheus has seen these metrics", SOON, || {
        let mut seen = stage.monitoring.types();
        seen.retain(|name, _| of_ours(name));
        if seen == known { Ok(()) } else { Err(format!("{seen:?} instead of {known:?}")) }
    });
    for name in known.keys() {
        let histogram = known[name] == "histogram";
        let series = if histogram { format!("{name}_bucket") } else { name.clone() };
        wait_until(&format!("{name} has series"), SOON, || {
            !stage.monitoring.query(&series).is_empty()
        });
    }
    println!("     {} metrics", known.len());
}

pub(crate) fn every_check_is_probed_each_second(stage: &Stage) {
    wait_for("every target is probed once a second", SOON, || {
        // Counters that step once a second are read to within a tenth over ten.
        let rates = stage.monitoring.query("rate(rollcall_probes_total[10s])");
        let odd = rates.iter().find(|one| !(0.8..1.2).contains(&one.values[0]));
        match odd {
            _ if rates.len() != CHECKS => Err(format!("{} of {CHECKS} targets", rates.len())),
            Some(one) => Err(format!("{one:?}")),
            None => Ok(()),
        }
    });
}

pub(crate) fn every_rule_is_healthy(stage: &mut Stage) {
    let rules = wait_for("every rule has been evaluated", SOON, || {
        let rules = stage.monitoring.rules();
        let waits = rules.iter().find(|rule| rule["health"] == "unknown");
        waits.map_or_else(|| Ok(rules.clone()), |rule| Err(format!("{rule}")))
    });
    for rule in &rules {
        assert_eq!(rule["health"], "ok", "{rule}");
        assert!(rule["lastError"].is_null(), "{rule}");
    }
    let recorded: BTreeSet<&str> = rules
        .iter()
        .filter(|rule| rule["type"] == "recording")
        .map(|rule| rule["name"].as_str().unwrap())
        .collect();
    assert!(!recorded.is_empty());
    // Nothing here is muted, has a dependency, fails intermittently or different checks, loses its daemon or
    // goes into maintenance while down, and no daemon has peers; the drill, `verdicts` and alerts/tests have that.
    let absent = [
        "service:rollcall_intermittent_majority:sum",
        "service:rollcall_withheld:group",
        // The daemon exports its pages.
        "check:rollcall_counted_down:ratio",
        "check:rollcall_chosen_to_page:group",
        "instance_check:rollcall_critical_unobserved:group",
        "target:rollcall_closed_by_maintenance:group",
        "path:rollcall_peer_healthy:max",
        "instance:rollcall_cut_off:group",
        // No service has a profile.
        "service:rollcall_labels:timestamp",
        "service:rollcall_info:timestamp",
        "service:rollcall_never_pages:group",
    ];
    // Nor is there a hub, without which its records must stay empty.
    let (of_hub, others): (Vec<&&str>, Vec<_>) =
        recorded.iter().partition(|it| it.contains("_hub"));
    for name in of_hub {
        assert!(stage.monitoring.query(name).is_empty(), "{name} has data");
    }
    for name in others.into_iter().filter(|name| !absent.contains(name)) {
        wait_for(&format!("{name} has data"), SOON, || {
            let series = stage.monitoring.query(name);
            let any = series.iter().any(|one| one.values[0].is_finite());
            if any { Ok(()) } else { Err(format!("{series:?}")) }
        });
    }
    println!("     {} rules, {} of them recording", rules.len(), recorded.len());
}

pub(crate) fn blackbox_rules_have_data(stage: &mut Stage) {
    for (expr, count) in [
        (r#"ALERTS{alertname="BlackboxProbeFailed", alertstate="firing", instance=~".*/fail"}"#, 1),
        ("probe_duration_seconds / probe_timeout_seconds", 3),
        ("probe_ssl_earliest_cert_expiry > time()", 1),
        ("probe_ssl_earliest_cert_lifetime_seconds >= probe_ssl_earliest_cert_expiry - time()", 1),
        ("blackbox_exporter_config_last_reload_successful == 1", 1),
    ] {
        wait_for(&format!("{expr} has {count} series"), SOON, || {
            let series = stage.monitoring.query(expr);
            if series.len() == count { Ok(()) } else { Err(format!("{series:?}")) }
        });
    }
}

pub(crate) fn every_variable_has_values(stage: &mut Stage) {
    let variables = variables();
    assert!(!variables.is_empty());
    for (dashboard, name, selector, label) in &variables {
        let what = format!("${name} of {dashboard} has values: {label} of {selector}");
        wait_until(&what, SOON, || !stage.monitoring.label_values(selector, label).is_empty());
    }
    println!("     {} variables", variables.len());
}

pub(crate) fn every_query_has_data(stage: &mut Stage) {
    let queries = queries();
    assert!(!queries.is_empty());
    let outdated = outdated(&queries);
    assert!(outdated.is_empty(), "nothing to excuse any more: {outdated:?}");
    // Commits show only between two scrapes, and all so far may have come before the first.
    assert!(stage.daemon.client(&["kv", "put", "scraped", "yes"]).status.success());
    // What needs two scrapes, or an alert, has it after some seconds.
    wait_for("every query has data", SOON, || {
        let problems: Vec<String> =
            queries.iter().filter_map(|query| query.problem(&stage.monitoring)).collect();
        if problems.is_empty() { Ok(()) } else { Err(problems.join("\n  ")) }
    });
    println!("     {} queries", queries.len());
}
