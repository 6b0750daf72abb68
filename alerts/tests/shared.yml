# Alerts on checks that the daemons of a cluster share.

rule_files:
  - ../rollcall.rules.yml
  - ../rollcall.alerts.yml

evaluation_interval: 1m

group_eval_order:
  - rollcall-checks.rules
  - rollcall-slo.rules
  - rollcall-slo-30d.rules
  - rollcall-slo.alerts
  - rollcall-annotations.rules
  - rollcall-checks.alerts
  - rollcall-trends.alerts
  - rollcall-daemon.alerts
  - rollcall-operation.alerts

tests:
  # d1 is outvoted as an owner and as a voter; d2 only for a moment.
  - name: one alert for a daemon that is outvoted
    interval: 1m
    input_series:
      - series: rollcall_quorum_dissenting{job="rollcall", instance="d1:8500", check="tcp", service_name="db", daemon="d1", daemon_zone="a", role="owner"}
        values: _x5 3x10 stale
      - series: rollcall_quorum_dissenting{job="rollcall", instance="d2:8500", check="tcp", service_name="db", daemon="d1", daemon_zone="a", role="voter"}
        values: _x5 1x10 stale
      - series: rollcall_quorum_dissenting{job="rollcall", instance="d2:8500", check="tcp", service_name="db", daemon="d2", daemon_zone="b", role="owner"}
        values: _x9 1x2 stale
    alert_rule_test:
      - eval_time: 9m
        alertname: RollcallPathDisagreement
        exp_alerts: []
      - eval_time: 11m
        alertname: RollcallPathDisagreement
        exp_alerts:
          - exp_labels:
              job: rollcall
              daemon: d1
              daemon_zone: a
              severity: warning
            exp_annotations:
              summary: A daemon sees targets differently from the others.
              description: "The rollcall daemon d1 is outvoted on 4 shared checks. Its network path to these targets differs from that of the other daemons."
              runbook_url: docs/runbooks/RollcallPathDisagreement.md
      - eval_time: 18m
        alertname: RollcallPathDisagreement
        exp_alerts: []

  - name: shared checks that nobody probes
    interval: 1m
    input_series:
      - series: rollcall_shared_unprobed{job="rollcall", instance="d1:8500"}
        values: 0x5 2x20 0x40
      - series: rollcall_shared_configurations{job="rollcall", instance="d1:8500"}
        values: 1x30 2x20 1x10
    alert_rule_test:
      - eval_time: 20m
        alertname: RollcallSharedChecksUnprobed
        exp_alerts: []
      - eval_time: 22m
        alertname: RollcallSharedChecksUnprobed
        exp_alerts: &unprobed
          - exp_labels:
              job: rollcall
              severity: warning
            exp_annotations:
              summary: Some shared checks are not probed.
              description: "The daemons of the job rollcall differ in their configured shared services, or one of them cannot use the definition of a check that it owns."
              runbook_url: docs/runbooks/RollcallSharedChecksUnprobed.md
      - eval_time: 48m
        alertname: RollcallSharedChecksUnprobed
        exp_alerts: *unprobed

  # The owner is killed at minute 6, and the heir is scraped from minute 7 on.
  - name: an alert goes on when its check moves
    interval: 1m
    input_series:
      - series: rollcall_target_healthy{job="rollcall", instance="d1:8500", check="tcp", service_name="db", protocol="tcp", target="rds/db-1"}
        values: 1x1 0x3 stale
      - series: rollcall_target_healthy{job="rollcall", instance="d2:8500", check="tcp", service_name="db", protocol="tcp", target="rds/db-1"}
        values: _x7 0x10
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RollcallTargetDown", alertstate="firing"}[9m30s])
        eval_time: 13m
        exp_samples:
          - labels: '{alertname="RollcallTargetDown", alertstate="firing", check="tcp", job="rollcall", protocol="tcp", service_name="db", severity="warning", target="rds/db-1"}'
            value: 10

  - name: the failures of an owner that is cut off page nobody
    interval: 1m
    input_series:
      - series: rollcall_probes_total{job="rollcall", instance="d1:8500", check="tcp", service_name="db", protocol="tcp", target="rds/db-1"}
        values: 0+6x40
      - series: rollcall_probe_failures_total{job="rollcall", instance="d1:8500", check="tcp", service_name="db", protocol="tcp", target="rds/db-1"}
        values: 0x5 6+6x35
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="d1:8500", check="tcp", service_name="db"}
        values: 0.99x40
      - series: rollcall_check_slo_configured{job="rollcall", instance="d1:8500", check="tcp", service_name="db"}
        values: 1x40
      - series: rollcall_targets{job="rollcall", instance="d1:8500", check="tcp", service_name="db", protocol="tcp", state="passing"}
        values: 1x40
      - series: rollcall_quorum_dissenting{job="rollcall", instance="d1:8500", check="tcp", service_name="db", daemon="d1", daemon_zone="a", role="owner"}
        values: _x6 1x34
    alert_rule_test:
      - eval_time: 30m
        alertname: RollcallErrorBudgetBurn
        exp_alerts: []
