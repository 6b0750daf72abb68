# The tickets about the error budget of services that a daemon sees whole.

rule_files:
  - ../rollcall.rules.yml
  - ../rollcall.alerts.yml

evaluation_interval: 150s

group_eval_order:
  - rollcall-checks.rules
  - rollcall-slo.rules
  - rollcall-availability.rules
  - rollcall-checks.alerts
  - rollcall-slo.alerts

tests:
  - name: a dead replica of three opens a ticket only where no daemon sees the service whole
    interval: 1m
    input_series:
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a", service_name="web", check="http"}
        values: 0.999x200
      - series: rollcall_targets{job="rollcall", instance="a", service_name="web", state="passing", check="http", protocol="http"}
        values: 2x200
      - series: rollcall_targets{job="rollcall", instance="a", service_name="web", state="critical", check="http", protocol="http"}
        values: 1x200
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a", service_name="web", check="http", protocol="http"}
        values: 0+180x200
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a", service_name="web", check="http", protocol="http"}
        values: 0+60x200
      - series: rollcall_service_observed_seconds_total{job="rollcall", instance="a", service_name="web"}
        values: 0+60x200
      - series: rollcall_service_downtime_seconds_total{job="rollcall", instance="a", service_name="web"}
        values: 0x200
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a", service_name="old", check="http"}
        values: 0.999x200
      - series: rollcall_targets{job="rollcall", instance="a", service_name="old", state="passing", check="http", protocol="http"}
        values: 2x200
      - series: rollcall_targets{job="rollcall", instance="a", service_name="old", state="critical", check="http", protocol="http"}
        values: 1x200
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a", service_name="old", check="http", protocol="http"}
        values: 0+180x200
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a", service_name="old", check="http", protocol="http"}
        values: 0+60x200
    promql_expr_test:
      - expr: group by (service_name, long) (max_over_time(ALERTS{alertname="RollcallErrorBudgetBurn", alertstate="firing", severity="warning"}[200m]))
        eval_time: 200m
        exp_samples:
          - { labels: '{service_name="old", long="1d"}', value: 1 }
          - { labels: '{service_name="old", long="3d"}', value: 1 }

  - name: two hubs give one ticket after the outage, in the namespace of the workload
    interval: 1m
    input_series:
      - series: rollcall_service_observed_seconds_total{job="rollcall", instance="hub-1", service_name="web.shop"}
        values: 0+60x250
      - series: rollcall_service_downtime_seconds_total{job="rollcall", instance="hub-1", service_name="web.shop"}
        values: 0+60x50 3000x199
      - series: rollcall_service_observed_seconds_total{job="rollcall", instance="hub-2", service_name="web.shop"}
        values: 0+60x250
      - series: rollcall_service_downtime_seconds_total{job="rollcall", instance="hub-2", service_name="web.shop"}
        values: 0+60x50 3000x199
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="hub-1", service_name="web.shop", target_namespace="shop", condition="down"}
        values: 1x50 stale
    promql_expr_test:
      - expr: service:rollcall_slo_objective:ratio + 0
        eval_time: 250m
        exp_samples:
          - { labels: '{job="rollcall", service_name="web.shop", target_namespace="shop"}', value: 0.99 }
    alert_rule_test:
      - eval_time: 100m
        alertname: RollcallErrorBudgetBurn
        exp_alerts: []
      - eval_time: 125m
        alertname: RollcallErrorBudgetBurn
        exp_alerts:
          - exp_labels:
              job: rollcall
              service_name: web.shop
              check: available
              severity: warning
              long: 1d
              short: 2h
              namespace: shop
              target_namespace: shop
            exp_annotations:
              summary: web.shop is burning its error budget too fast
              description: "Service web.shop was down 40% of the time over the last 1d, and also in the last 2h: more than 3 times what its 30-day objective allows."
              runbook_url: docs/runbooks/RollcallErrorBudgetBurn.md
      - eval_time: 250m
        alertname: RollcallErrorBudgetBurn
        exp_alerts:
          - exp_labels:
              job: rollcall
              service_name: web.shop
              check: available
              severity: warning
              long: 3d
              short: 6h
              namespace: shop
              target_namespace: shop
            exp_annotations:
              summary: web.shop is burning its error budget too fast
              description: "Service web.shop was down 20% of the time over the last 3d, and also in the last 6h: more than its 30-day objective allows."
              runbook_url: docs/runbooks/RollcallErrorBudgetBurn.md

  - name: a ticket goes on through a restart and a later page
    interval: 1m
    input_series:
      - series: rollcall_service_observed_seconds_total{job="rollcall", instance="a", service_name="web"}
        values: 0+60x80 stale _ 0+60x40
      - series: rollcall_service_downtime_seconds_total{job="rollcall", instance="a", service_name="web"}
        values: 0+6x80 stale _ 0+6x40
      - series: rollcall_alert_delivered{job="rollcall", instance="a", service_name="web", alert="RollcallCheckDown", check="http"}
        values: _x100 1x20
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RollcallErrorBudgetBurn", alertstate="firing", long="1d"}[49m]) > bool 19
        eval_time: 120m
        exp_samples:
          - { labels: '{alertname="RollcallErrorBudgetBurn", alertstate="firing", check="available", job="rollcall", long="1d", service_name="web", severity="warning", short="2h"}', value: 1 }
