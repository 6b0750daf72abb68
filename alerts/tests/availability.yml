# The burn-rate alerts that page, for services that a daemon sees whole.

rule_files:
  - ../rollcall.rules.yml
  - ../rollcall.alerts.yml

evaluation_interval: 1m

group_eval_order:
  - rollcall-checks.rules
  - rollcall-slo.rules
  - rollcall-availability.rules
  - rollcall-checks.alerts
  - rollcall-slo.alerts

tests:
  - name: a dead replica of three pages only where no daemon sees the service whole
    interval: 1m
    input_series:
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a", service_name="web", check="http"}
        values: 0.999x30
      - series: rollcall_targets{job="rollcall", instance="a", service_name="web", state="passing", check="http", protocol="http"}
        values: 2x30
      - series: rollcall_targets{job="rollcall", instance="a", service_name="web", state="critical", check="http", protocol="http"}
        values: 1x30
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a", service_name="web", check="http", protocol="http"}
        values: 0+180x30
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a", service_name="web", check="http", protocol="http"}
        values: 0+60x30
      - series: rollcall_service_observed_seconds_total{job="rollcall", instance="a", service_name="web"}
        values: 0+60x30
      - series: rollcall_service_downtime_seconds_total{job="rollcall", instance="a", service_name="web"}
        values: 0x30
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a", service_name="old", check="http"}
        values: 0.999x30
      - series: rollcall_targets{job="rollcall", instance="a", service_name="old", state="passing", check="http", protocol="http"}
        values: 2x30
      - series: rollcall_targets{job="rollcall", instance="a", service_name="old", state="critical", check="http", protocol="http"}
        values: 1x30
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a", service_name="old", check="http", protocol="http"}
        values: 0+180x30
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a", service_name="old", check="http", protocol="http"}
        values: 0+60x30
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="agent", service_name="web.shop", check="http", target_namespace="shop"}
        values: 0.999x30
      - series: rollcall_targets{job="rollcall", instance="agent", service_name="web.shop", state="passing", check="http", protocol="http", target_namespace="shop"}
        values: 2x30
      - series: rollcall_targets{job="rollcall", instance="agent", service_name="web.shop", state="critical", check="http", protocol="http", target_namespace="shop"}
        values: 1x30
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="agent", service_name="web.shop", check="http", protocol="http", target_namespace="shop"}
        values: 0+180x30
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="agent", service_name="web.shop", check="http", protocol="http", target_namespace="shop"}
        values: 0+60x30
      - series: rollcall_service_observed_seconds_total{job="rollcall", instance="hub-1", service_name="web.shop"}
        values: 0+60x30
      - series: rollcall_service_downtime_seconds_total{job="rollcall", instance="hub-1", service_name="web.shop"}
        values: 0x30
    promql_expr_test:
      - expr: group by (service_name, long) (max_over_time(ALERTS{alertname="RollcallErrorBudgetBurn", alertstate="firing"}[30m]))
        eval_time: 30m
        exp_samples:
          - { labels: '{service_name="old", long="1h"}', value: 1 }

  - name: a restart does not hand the dead replica to the rules for checks
    interval: 1m
    input_series:
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a", service_name="web", check="http"}
        values: 0.999x30
      - series: rollcall_targets{job="rollcall", instance="a", service_name="web", state="passing", check="http", protocol="http"}
        values: 2x30
      - series: rollcall_targets{job="rollcall", instance="a", service_name="web", state="critical", check="http", protocol="http"}
        values: 1x30
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a", service_name="web", check="http", protocol="http"}
        values: 0+180x30
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a", service_name="web", check="http", protocol="http"}
        values: 0+60x30
      - series: rollcall_service_observed_seconds_total{job="rollcall", instance="a", service_name="web"}
        values: 0+60x15 stale _ _ 0+60x11
      - series: rollcall_service_downtime_seconds_total{job="rollcall", instance="a", service_name="web"}
        values: 0x15 stale _ _ 0x11
    promql_expr_test:
      - expr: group by (service_name, long) (max_over_time(ALERTS{alertname="RollcallErrorBudgetBurn", alertstate="firing"}[30m]))
        eval_time: 30m
        exp_samples: []

  - name: short outages that come again and again page once
    interval: 1m
    input_series:
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a", service_name="web", check="http"}
        values: 0.999x60
      - series: rollcall_service_observed_seconds_total{job="rollcall", instance="a", service_name="web"}
        values: 0+60x60
      - series: rollcall_service_downtime_seconds_total{job="rollcall", instance="a", service_name="web"}
        values: 0+15x45 675x14
    promql_expr_test:
      - expr: group by (service_name, long) (max_over_time(ALERTS{alertname="RollcallErrorBudgetBurn", alertstate="firing"}[1h]))
        eval_time: 1h
        exp_samples:
          - { labels: '{service_name="web", long="1h"}', value: 1 }
    alert_rule_test:
      - eval_time: 10m
        alertname: RollcallErrorBudgetBurn
        exp_alerts: []
      - eval_time: 12m
        alertname: RollcallErrorBudgetBurn
        exp_alerts:
          - exp_labels:
              job: rollcall
              service_name: web
              check: available
              severity: critical
              long: 1h
              short: 5m
            exp_annotations:
              summary: web is burning its error budget too fast
              description: "Service web was down 25% of the time over the last 1h, and also in the last 5m: more than 14.4 times what its 30-day objective allows."
              runbook_url: docs/runbooks/RollcallErrorBudgetBurn.md
      - eval_time: 52m
        alertname: RollcallErrorBudgetBurn
        exp_alerts: []

  - name: fewer of them page later
    interval: 1m
    input_series:
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a", service_name="web", check="http"}
        values: 0.999x40
      - series: rollcall_service_observed_seconds_total{job="rollcall", instance="a", service_name="web"}
        values: 0+60x40
      - series: rollcall_service_downtime_seconds_total{job="rollcall", instance="a", service_name="web"}
        values: 0+0.6x40
    alert_rule_test:
      - eval_time: 35m
        alertname: RollcallErrorBudgetBurn
        exp_alerts: []
      - eval_time: 37m
        alertname: RollcallErrorBudgetBurn
        exp_alerts:
          - exp_labels:
              job: rollcall
              service_name: web
              check: available
              severity: critical
              long: 6h
              short: 30m
            exp_annotations:
              summary: web is burning its error budget too fast
              description: "Service web was down 1% of the time over the last 6h, and also in the last 30m: more than 6 times what its 30-day objective allows."
              runbook_url: docs/runbooks/RollcallErrorBudgetBurn.md

  - name: one short outage does not page, however strict the objective
    interval: 1m
    input_series:
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a", service_name="web", check="http"}
        values: 0.9999x60
      - series: rollcall_service_observed_seconds_total{job="rollcall", instance="a", service_name="web"}
        values: 0+60x60
      - series: rollcall_service_downtime_seconds_total{job="rollcall", instance="a", service_name="web"}
        values: 0x10 30 55x48
    promql_expr_test:
      - expr: group by (service_name, long) (max_over_time(ALERTS{alertname="RollcallErrorBudgetBurn", alertstate="firing"}[1h]))
        eval_time: 1h
        exp_samples: []

  - name: only an objective that is set pages, and only for a service that may page
    interval: 1m
    input_series:
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a", service_name="default", check="http"}
        values: 0.99x25
      - series: rollcall_service_observed_seconds_total{job="rollcall", instance="a", service_name="default"}
        values: 0+60x25
      - series: rollcall_service_downtime_seconds_total{job="rollcall", instance="a", service_name="default"}
        values: 0+15x25
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a", service_name="set", check="http"}
        values: 0.99x25
      - series: rollcall_service_observed_seconds_total{job="rollcall", instance="a", service_name="set"}
        values: 0+60x25
      - series: rollcall_service_downtime_seconds_total{job="rollcall", instance="a", service_name="set"}
        values: 0+15x25
      - series: rollcall_check_slo_configured{job="rollcall", instance="a", service_name="set", check="http"}
        values: 1x25
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a", service_name="never", check="http"}
        values: 0.999x25
      - series: rollcall_service_observed_seconds_total{job="rollcall", instance="a", service_name="never"}
        values: 0+60x25
      - series: rollcall_service_downtime_seconds_total{job="rollcall", instance="a", service_name="never"}
        values: 0+15x25
      - series: rollcall_service_never_pages{job="rollcall", instance="a", service_name="never"}
        values: 1x25
    promql_expr_test:
      - expr: group by (service_name, long) (max_over_time(ALERTS{alertname="RollcallErrorBudgetBurn", alertstate="firing"}[25m]))
        eval_time: 25m
        exp_samples:
          - { labels: '{service_name="set", long="1h"}', value: 1 }

  # Half of all requests fail for 40 minutes, of which the first ten are counted at once.
  - name: errors that page spend the budget, and ring neither beside nor after their page
    interval: 1m
    input_series:
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a", service_name="direct", check="http"}
        values: 0.999x90
      - series: rollcall_service_observed_seconds_total{job="rollcall", instance="a", service_name="direct"}
        values: 0+60x90
      - series: rollcall_service_downtime_seconds_total{job="rollcall", instance="a", service_name="direct"}
        values: 0x10 300+30x39 1470x39
      - series: rollcall_alert_delivered{job="rollcall", instance="a", service_name="direct", alert="RollcallCheckDown", check="http"}
        values: _x11 1x40 stale
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a", service_name="rule", check="http"}
        values: 0.999x90
      - series: rollcall_service_observed_seconds_total{job="rollcall", instance="a", service_name="rule"}
        values: 0+60x90
      - series: rollcall_service_downtime_seconds_total{job="rollcall", instance="a", service_name="rule"}
        values: 0x10 300+30x39 1470x39
      - series: rollcall_pages_exported{job="rollcall", instance="a"}
        values: 1x90
      - series: rollcall_targets{job="rollcall", instance="a", service_name="rule", state="passing", check="http", protocol="http"}
        values: 1x90
      - series: rollcall_service_instances{job="rollcall", instance="a", service_name="rule", state="passing"}
        values: 1x90
      - series: rollcall_service_page{job="rollcall", instance="a", service_name="rule", check="http"}
        values: _x11 1x39 0 stale
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a", service_name="workload", check="http"}
        values: 0.999x90
      - series: rollcall_service_observed_seconds_total{job="rollcall", instance="a", service_name="workload"}
        values: 0+60x90
      - series: rollcall_service_downtime_seconds_total{job="rollcall", instance="a", service_name="workload"}
        values: 0x10 300+30x39 1470x39
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="a", service_name="workload", condition="down"}
        values: _x11 600x39 stale
    promql_expr_test:
      - expr: group by (service_name) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{service_name="rule"}', value: 1 }
      - expr: round(service:rollcall_downtime:ratio_rate5m{service_name="rule"}, 0.01)
        eval_time: 30m
        exp_samples:
          - { labels: '{job="rollcall", service_name="rule"}', value: 0.5 }
      - expr: group by (service_name, long) (max_over_time(ALERTS{alertname="RollcallErrorBudgetBurn", alertstate="firing", severity="critical"}[90m]))
        eval_time: 90m
        exp_samples: []

  - name: an outage whose page is withheld does not page through its budget
    interval: 1m
    input_series:
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a", service_name="muted", check="http"}
        values: 0.999x25
      - series: rollcall_service_observed_seconds_total{job="rollcall", instance="a", service_name="muted"}
        values: 0+60x25
      - series: rollcall_service_downtime_seconds_total{job="rollcall", instance="a", service_name="muted"}
        values: 0+15x25
      - series: rollcall_service_muted{job="rollcall", instance="a", service_name="muted"}
        values: 1x25
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a", service_name="delayed", check="http"}
        values: 0.999x25
      - series: rollcall_service_observed_seconds_total{job="rollcall", instance="a", service_name="delayed"}
        values: 0+60x25
      - series: rollcall_service_downtime_seconds_total{job="rollcall", instance="a", service_name="delayed"}
        values: 0+15x25
      - series: rollcall_service_delayed{job="rollcall", instance="a", service_name="delayed"}
        values: 1x25
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a", service_name="follows", check="http"}
        values: 0.999x25
      - series: rollcall_service_observed_seconds_total{job="rollcall", instance="a", service_name="follows"}
        values: 0+60x25
      - series: rollcall_service_downtime_seconds_total{job="rollcall", instance="a", service_name="follows"}
        values: 0+15x25
      - series: rollcall_service_follows{job="rollcall", instance="a", service_name="follows"}
        values: 1x25
    promql_expr_test:
      - expr: group by (service_name, long) (max_over_time(ALERTS{alertname="RollcallErrorBudgetBurn", alertstate="firing"}[25m]))
        eval_time: 25m
        exp_samples: []

  - name: an outage that is dated back is no more than all of the time
    interval: 1m
    input_series:
      - series: rollcall_service_observed_seconds_total{job="rollcall", instance="a", service_name="web"}
        values: 0+60x12
      - series: rollcall_service_downtime_seconds_total{job="rollcall", instance="a", service_name="web"}
        values: 0x10 600 660
    promql_expr_test:
      - expr: service:rollcall_downtime:ratio_rate5m + 0
        eval_time: 12m
        exp_samples:
          - { labels: '{job="rollcall", service_name="web"}', value: 1 }

  - name: three daemons of a cluster give one alert, by the highest objective
    interval: 1m
    input_series:
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a", service_name="web", check="lax"}
        values: 0.5x15
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="b", service_name="web", check="http"}
        values: 0.999x15
      - series: rollcall_service_observed_seconds_total{job="rollcall", instance="a", service_name="web"}
        values: 0+60x15
      - series: rollcall_service_downtime_seconds_total{job="rollcall", instance="a", service_name="web"}
        values: 0+6x15
      - series: rollcall_service_observed_seconds_total{job="rollcall", instance="b", service_name="web"}
        values: 0+60x15
      - series: rollcall_service_downtime_seconds_total{job="rollcall", instance="b", service_name="web"}
        values: 0+6x15
      - series: rollcall_service_observed_seconds_total{job="rollcall", instance="c", service_name="web"}
        values: 0+60x15
      - series: rollcall_service_downtime_seconds_total{job="rollcall", instance="c", service_name="web"}
        values: 0+6x15
      - series: rollcall_service_labels{job="rollcall", instance="a", service_name="web", team="shop"}
        values: 1x15
    alert_rule_test:
      - eval_time: 15m
        alertname: RollcallErrorBudgetBurn
        exp_alerts:
          - exp_labels:
              job: rollcall
              service_name: web
              check: available
              severity: critical
              long: 1h
              short: 5m
              team: shop
            exp_annotations:
              summary: web is burning its error budget too fast
              description: "Service web was down 10% of the time over the last 1h, and also in the last 5m: more than 14.4 times what its 30-day objective allows."
              runbook_url: docs/runbooks/RollcallErrorBudgetBurn.md
