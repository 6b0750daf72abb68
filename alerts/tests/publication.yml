# Alerts on what consumers are told otherwise than is observed.

rule_files:
  - ../rollcall.rules.yml
  - ../rollcall.alerts.yml

evaluation_interval: 1m

group_eval_order:
  - rollcall-checks.rules
  - rollcall-slo.rules
  - rollcall-slo-30d.rules
  - rollcall-daemon.alerts
  - rollcall-operation.alerts

tests:
  # a holds for long; b held for so short a time that no scrape saw it; c never.
  - name: failures held by the guard
    interval: 1m
    input_series:
      - series: rollcall_guard_active{job="rollcall", instance="a:8500"}
        values: 0x5 1x10 0x20
      - series: rollcall_guard_holds_total{job="rollcall", instance="a:8500", limit="service"}
        values: 0x5 7x30
      - series: rollcall_guard_active{job="rollcall", instance="b:8500"}
        values: 0x40
      - series: rollcall_guard_holds_total{job="rollcall", instance="b:8500", limit="all"}
        values: 0x25 3x20
      - series: rollcall_guard_active{job="rollcall", instance="c:8500"}
        values: 0x40
      - series: rollcall_guard_holds_total{job="rollcall", instance="c:8500", limit="all"}
        values: 9x40
    alert_rule_test:
      - eval_time: 5m
        alertname: RollcallGuardHolding
        exp_alerts: []
      - eval_time: 14m
        alertname: RollcallGuardHolding
        exp_alerts:
          - exp_labels:
              job: rollcall
              instance: a:8500
              severity: warning
            exp_annotations:
              summary: The mass-failure guard is holding back failures.
              description: "On the rollcall daemon a:8500, more checks turned critical at once than may be published, or the daemon doubts itself. Metrics and alerts show the observed status. Consumers see the previous one until the failures are confirmed, or for 10 minutes unless configured otherwise."
              runbook_url: docs/runbooks/RollcallGuardHolding.md
      - eval_time: 20m
        alertname: RollcallGuardHolding
        exp_alerts: []
      - eval_time: 27m
        alertname: RollcallGuardHolding
        exp_alerts:
          - exp_labels:
              job: rollcall
              instance: b:8500
              severity: warning
            exp_annotations:
              summary: The mass-failure guard is holding back failures.
              description: "On the rollcall daemon b:8500, more checks turned critical at once than may be published, or the daemon doubts itself. Metrics and alerts show the observed status. Consumers see the previous one until the failures are confirmed, or for 10 minutes unless configured otherwise."
              runbook_url: docs/runbooks/RollcallGuardHolding.md
      - eval_time: 38m
        alertname: RollcallGuardHolding
        exp_alerts: []

  - name: a short hold is no news beside an incident, and a long one is
    interval: 1m
    input_series:
      - series: rollcall_incidents_open{job="rollcall", instance="a:8500"}
        values: 0 1x20
      - series: rollcall_guard_active{job="rollcall", instance="a:8500"}
        values: 0 1 0x7 1x10
      - series: rollcall_guard_holds_total{job="rollcall", instance="a:8500", limit="all"}
        values: 0 3x8 6x10
    promql_expr_test:
      - expr: count(count_over_time(ALERTS{alertname="RollcallGuardHolding"}[1h]))
        eval_time: 11m
        exp_samples: []
      - expr: count(ALERTS{alertname="RollcallGuardHolding"})
        eval_time: 13m
        exp_samples:
          - { labels: "{}", value: 1 }

  - name: checks that come and go
    interval: 1m
    input_series:
      - series: rollcall_checks_flapping{job="rollcall", instance="a:8500"}
        values: 0x5 2x20 0x10
      - series: rollcall_checks_flapping{job="rollcall", instance="b:8500"}
        values: 0x5 1x8 0x20
    alert_rule_test:
      - eval_time: 14m
        alertname: RollcallCheckFlapping
        exp_alerts: []
      - eval_time: 18m
        alertname: RollcallCheckFlapping
        exp_alerts:
          - exp_labels:
              job: rollcall
              instance: a:8500
              severity: warning
            exp_annotations:
              summary: Checks are flapping.
              description: "On the rollcall daemon a:8500, 2 checks have been flapping for 10 minutes. They are published as critical until they are stable."
              runbook_url: docs/runbooks/RollcallCheckFlapping.md
      - eval_time: 30m
        alertname: RollcallCheckFlapping
        exp_alerts: []
