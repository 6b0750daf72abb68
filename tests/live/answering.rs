//! Statements on what the dashboards tell.

use crate::{
    dashboards::{Query, queries},
    monitoring::Series,
    rig::{SOON, wait_for, words},
    stage::Stage,
};

const OVERVIEW: &str = "rollcall-overview";

pub(crate) fn what_is_down(stage: &mut Stage) {
    let changed = [("target", "closed")];
    let changed =
        stage.daemon.metrics().sum("rollcall_target_last_state_change_timestamp_seconds", &changed);
    let cause = "the only instance of closed fails (connection refused)";
    let wanted = [("target", "closed"), ("reason", "connection_refused"), ("cause", cause)];
    let target = row(stage, OVERVIEW, "Failing targets", &wanted);
    assert!((target.values[0] / 1000.0 - changed.unwrap()).abs() < 0.01, "{target:?}");

    // The incident that the target links to is listed, and its detail has the target's service.
    let id = target.labels["incident"].as_str().unwrap();
    let incident = row(stage, OVERVIEW, "Incidents", &[("incident", id)]);
    assert!(incident.values[0] > 0.0 && incident.values[0] <= target.values[0] + 1.0);
    assert!(incident.labels["severity"].as_str().unwrap().ends_with("outage"), "{incident:?}");
    assert!(incident.labels["cause"].as_str().unwrap().contains("fail"), "{incident:?}");
    row(stage, "rollcall-incident", "Services", &[("service_name", "closed"), ("cause", cause)]);

    wait_for("the alerts that are counted are listed", SOON, || {
        let count = stage.monitoring.query(&panel(OVERVIEW, "Firing alerts").expr);
        let list = stage.monitoring.query(panel(OVERVIEW, "Alerts").own());
        let listed = f64::from(u32::try_from(list.len()).unwrap());
        let is_same = listed > 0.0 && count[0].values == [listed];
        if is_same { Ok(()) } else { Err(format!("{count:?} and {list:?}")) }
    });

    let all = panel("rollcall-check", "Failing targets").expr;
    let of_one = all.replace(r#"service_name=~".+""#, r#"service_name="ok""#);
    wait_for("a service that is well is said to be", SOON, || {
        let rows = stage.monitoring.query(&of_one);
        let passes = matches!(&rows[..], [only] if only.labels["note"] == "All targets pass");
        if passes { Ok(()) } else { Err(format!("{rows:?}")) }
    });
}

/// The shipped rule is evaluated every five minutes, which is also when Prometheus forgets a series.
pub(crate) fn the_budget_stays(stage: &mut Stage) {
    let budget = panel("rollcall-slo", "Services (30d)");
    let (closed, ok) = wait_for("both services have a budget", SOON, || {
        let rows = stage.monitoring.query_later(budget.own(), 400.0);
        let left = |service: &str| {
            let row = rows.iter().find(|row| row.labels["service_name"] == service);
            row.map(|row| row.values[0]).ok_or_else(|| format!("no {service} in {rows:?}"))
        };
        Ok((left("closed")?, left("ok")?))
    });
    // It has never passed, but minutes are little of a budget for 30 days.
    assert!(closed > 0.9 && closed < ok && ok <= 1.0, "{closed} and {ok}");
}

pub(crate) fn maintenance_shows(stage: &mut Stage) {
    let maintain = |switch| {
        let output = stage.daemon.client(&["maint", switch, "etcd"]);
        assert!(output.status.success(), "{}", words(&output));
    };
    maintain("on");
    let about: Vec<_> = queries().into_iter().filter(|it| it.title == "Maintenance").collect();
    assert!(!about.is_empty());
    for query in about {
        wait_for(&format!("{} has the service", query.dashboard), SOON, || {
            let rows = stage.monitoring.query(query.own());
            let is_shown = matches!(&rows[..], [only] if only.labels["service_name"] == "etcd");
            if is_shown { Ok(()) } else { Err(format!("{rows:?}")) }
        });
    }
    maintain("off");
}

pub(crate) fn nothing_passes(stage: &mut Stage) {
    let down = row(stage, OVERVIEW, "Incidents", &[("cause", "Prometheus cannot scrape it")]);
    assert_eq!(down.labels["services"], format!("daemon 127.0.0.1:{}", stage.daemon.http.port()));
    for title in ["Targets healthy", "Targets unhealthy", "Targets unknown", "In maintenance"] {
        let shown = stage.monitoring.query(&panel(OVERVIEW, title).expr);
        assert!(shown.is_empty(), "{title}: {shown:?}");
    }
    // The blackbox dashboard is about another process.
    let tables = queries().into_iter().filter(|it| {
        it.is_instant() && it.title == "Failing targets" && it.dashboard != "rollcall-blackbox"
    });
    let said: Vec<_> = tables.flat_map(|it| stage.monitoring.query(&it.expr)).collect();
    assert_eq!(said.len(), 4, "{said:?}");
    for row in said {
        assert_eq!(row.labels["note"], "No daemon reports: the state is unknown");
    }
}

fn panel(dashboard: &str, title: &str) -> Query {
    let found = queries().into_iter().find(|it| it.dashboard == dashboard && it.title == title);
    found.unwrap_or_else(|| panic!("{dashboard} has no panel {title}"))
}

/// Waits for the row of a table that has these labels, in a time range that covers the whole stage.
fn row(stage: &Stage, dashboard: &str, title: &str, labels: &[(&str, &str)]) -> Series {
    let expr = panel(dashboard, title).expr.replace("[60s", "[1h");
    wait_for(&format!("{title} has {labels:?}"), SOON, || {
        let mut rows = stage.monitoring.query(&expr);
        let fits = |row: &Series| labels.iter().all(|(name, value)| row.labels[*name] == *value);
        let found = rows.iter().position(fits);
        found.map(|at| rows.swap_remove(at)).ok_or_else(|| format!("{rows:?}"))
    })
}
