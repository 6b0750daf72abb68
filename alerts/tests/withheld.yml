# What does not page or open a ticket: the default objective, an outage that is shorter than
# `notify_after`, instances that are starting. And what ends a ticket without a recovery.

rule_files:
  - ../rollcall.rules.yml
  - ../rollcall.alerts.yml

evaluation_interval: 1m

group_eval_order:
  - rollcall-checks.rules
  - rollcall-slo.rules
  - rollcall-slo.alerts
  - rollcall-annotations.rules
  - rollcall-checks.alerts
  - rollcall-trends.alerts

tests:
  - name: one dead instance of three pages only for an objective that the user has set
    interval: 1m
    input_series:
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="default"}
        values: 0.99x70
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="default", protocol="http"}
        values: 0+180x70
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="default", protocol="http"}
        values: 0+60x70
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="default", protocol="http", state="passing"}
        values: 2x70
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="default", protocol="http", state="critical"}
        values: 1x70
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="set"}
        values: 0.99x70
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="http", service_name="set"}
        values: 1x70
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="set", protocol="http"}
        values: 0+180x70
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="set", protocol="http"}
        values: 0+60x70
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="set", protocol="http", state="passing"}
        values: 2x70
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="set", protocol="http", state="critical"}
        values: 1x70
      # An older daemon does not say that it is set.
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="old"}
        values: 0.991x70
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="old", protocol="http"}
        values: 0+180x70
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="old", protocol="http"}
        values: 0+60x70
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="old", protocol="http", state="passing"}
        values: 2x70
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="old", protocol="http", state="critical"}
        values: 1x70
    promql_expr_test:
      # The minute at which each alert begins.
      - expr: min by (service_name, long) (min_over_time(timestamp(ALERTS{alertname="RollcallErrorBudgetBurn", alertstate="firing", severity="critical"})[2h:1m])) / 60
        eval_time: 70m
        exp_samples:
          - { labels: '{service_name="set", long="1h"}', value: 3 }
          - { labels: '{service_name="old", long="1h"}', value: 3 }
      - expr: min by (service_name, long) (min_over_time(timestamp(ALERTS{alertname="RollcallErrorBudgetBurn", alertstate="firing", service_name="default"})[2h:1m])) / 60
        eval_time: 70m
        exp_samples:
          - { labels: '{service_name="default", long="1d"}', value: 61 }

  - name: no 1h page begins while outage alerts are withheld, until minute 20
    interval: 1m
    input_series:
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="muted"}
        values: 0.99x30
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="http", service_name="muted"}
        values: 1x30
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="muted", protocol="http"}
        values: 0+180x30
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="muted", protocol="http"}
        values: 0+60x30
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="muted", protocol="http", state="passing"}
        values: 3x30
      - series: rollcall_service_muted{job="rollcall", instance="a:8500", service_name="muted"}
        values: 1x19 stale
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="delayed"}
        values: 0.99x30
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="http", service_name="delayed"}
        values: 1x30
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="delayed", protocol="http"}
        values: 0+180x30
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="delayed", protocol="http"}
        values: 0+60x30
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="delayed", protocol="http", state="passing"}
        values: 3x30
      - series: rollcall_service_delayed{job="rollcall", instance="a:8500", service_name="delayed"}
        values: 1x19 stale
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="follows"}
        values: 0.99x30
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="http", service_name="follows"}
        values: 1x30
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="follows", protocol="http"}
        values: 0+180x30
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="follows", protocol="http"}
        values: 0+60x30
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="follows", protocol="http", state="passing"}
        values: 3x30
      - series: rollcall_service_follows{job="rollcall", instance="a:8500", service_name="follows", dependency="db"}
        values: 1x19 stale
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="starting"}
        values: 0.99x30
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="http", service_name="starting"}
        values: 1x30
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="starting", protocol="http"}
        values: 0+180x30
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="starting", protocol="http"}
        values: 0+60x30
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="starting", protocol="http", state="passing"}
        values: 2x30
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="starting", protocol="http", state="critical"}
        values: 1x30
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="starting", state="passing"}
        values: 2x30
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="starting", state="starting"}
        values: 1x19 stale
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="starting", state="critical"}
        values: _x20 1x10
      # It has RollcallCheckDown instead.
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="intermittent"}
        values: 0.99x30
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="http", service_name="intermittent"}
        values: 1x30
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="intermittent", protocol="http"}
        values: 0+180x30
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="intermittent", protocol="http"}
        values: 0+60x30
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="intermittent", protocol="http", state="passing"}
        values: 3x30
      - series: rollcall_service_intermittent{job="rollcall", instance="a:8500", service_name="intermittent"}
        values: _x3 1x27
      # A pod that is starting has no critical target, and does not hide the errors of the others.
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="pod"}
        values: 0.99x30
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="http", service_name="pod"}
        values: 1x30
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="pod", protocol="http"}
        values: 0+180x30
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="pod", protocol="http"}
        values: 0+60x30
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="pod", protocol="http", state="passing"}
        values: 3x30
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="pod", state="passing"}
        values: 3x30
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="pod", state="starting"}
        values: 1x30
    promql_expr_test:
      - expr: min by (service_name, long) (min_over_time(timestamp(ALERTS{alertname="RollcallErrorBudgetBurn", alertstate="firing"})[2h:1m])) / 60
        eval_time: 30m
        exp_samples:
          - { labels: '{service_name="muted", long="1h"}', value: 23 }
          - { labels: '{service_name="delayed", long="1h"}', value: 23 }
          - { labels: '{service_name="follows", long="1h"}', value: 23 }
          - { labels: '{service_name="starting", long="1h"}', value: 23 }
          - { labels: '{service_name="pod", long="1h"}', value: 4 }

  - name: one dead instance of ten pages only for an objective that the user has set
    interval: 1m
    input_series:
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="default"}
        values: 0.99x40
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="default", protocol="http"}
        values: 0+600x40
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="default", protocol="http"}
        values: 0+60x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="default", protocol="http", state="passing"}
        values: 9x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="default", protocol="http", state="critical"}
        values: 1x40
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="set"}
        values: 0.99x40
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="http", service_name="set"}
        values: 1x40
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="set", protocol="http"}
        values: 0+600x40
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="set", protocol="http"}
        values: 0+60x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="set", protocol="http", state="passing"}
        values: 9x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="set", protocol="http", state="critical"}
        values: 1x40
      # An older daemon does not say that it is set.
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="old"}
        values: 0.991x40
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="old", protocol="http"}
        values: 0+600x40
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="old", protocol="http"}
        values: 0+60x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="old", protocol="http", state="passing"}
        values: 9x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="old", protocol="http", state="critical"}
        values: 1x40
    promql_expr_test:
      # The minute at which each alert begins.
      - expr: min by (service_name, long) (min_over_time(timestamp(ALERTS{alertname="RollcallErrorBudgetBurn", alertstate="firing", severity="critical"})[2h:1m])) / 60
        eval_time: 40m
        exp_samples:
          - { labels: '{service_name="set", long="6h"}', value: 16 }
          - { labels: '{service_name="old", long="6h"}', value: 16 }

  - name: no 6h page begins while outage alerts are withheld, until minute 20
    interval: 1m
    input_series:
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="muted"}
        values: 0.99x30
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="http", service_name="muted"}
        values: 1x30
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="muted", protocol="http"}
        values: 0+600x30
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="muted", protocol="http"}
        values: 0+60x30
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="muted", protocol="http", state="passing"}
        values: 10x30
      - series: rollcall_service_muted{job="rollcall", instance="a:8500", service_name="muted"}
        values: 1x19 stale
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="delayed"}
        values: 0.99x30
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="http", service_name="delayed"}
        values: 1x30
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="delayed", protocol="http"}
        values: 0+600x30
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="delayed", protocol="http"}
        values: 0+60x30
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="delayed", protocol="http", state="passing"}
        values: 10x30
      - series: rollcall_service_delayed{job="rollcall", instance="a:8500", service_name="delayed"}
        values: 1x19 stale
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="follows"}
        values: 0.99x30
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="http", service_name="follows"}
        values: 1x30
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="follows", protocol="http"}
        values: 0+600x30
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="follows", protocol="http"}
        values: 0+60x30
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="follows", protocol="http", state="passing"}
        values: 10x30
      - series: rollcall_service_follows{job="rollcall", instance="a:8500", service_name="follows", dependency="db"}
        values: 1x19 stale
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="starting"}
        values: 0.99x30
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="http", service_name="starting"}
        values: 1x30
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="starting", protocol="http"}
        values: 0+600x30
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="starting", protocol="http"}
        values: 0+60x30
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="starting", protocol="http", state="passing"}
        values: 9x30
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="starting", protocol="http", state="critical"}
        values: 1x30
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="starting", state="passing"}
        values: 9x30
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="starting", state="starting"}
        values: 1x19 stale
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="starting", state="critical"}
        values: _x20 1x10
      # It has RollcallCheckDown instead.
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="intermittent"}
        values: 0.99x30
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="http", service_name="intermittent"}
        values: 1x30
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="intermittent", protocol="http"}
        values: 0+600x30
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="intermittent", protocol="http"}
        values: 0+60x30
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="intermittent", protocol="http", state="passing"}
        values: 10x30
      - series: rollcall_service_intermittent{job="rollcall", instance="a:8500", service_name="intermittent"}
        values: _x3 1x27
      # A pod that is starting has no critical target, and does not hide the errors of the others.
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="pod"}
        values: 0.99x30
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="http", service_name="pod"}
        values: 1x30
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="pod", protocol="http"}
        values: 0+600x30
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="pod", protocol="http"}
        values: 0+60x30
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="pod", protocol="http", state="passing"}
        values: 10x30
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="pod", state="passing"}
        values: 10x30
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="pod", state="starting"}
        values: 1x30
    promql_expr_test:
      - expr: min by (service_name, long) (min_over_time(timestamp(ALERTS{alertname="RollcallErrorBudgetBurn", alertstate="firing"})[2h:1m])) / 60
        eval_time: 30m
        exp_samples:
          - { labels: '{service_name="muted", long="6h"}', value: 23 }
          - { labels: '{service_name="delayed", long="6h"}', value: 23 }
          - { labels: '{service_name="follows", long="6h"}', value: 23 }
          - { labels: '{service_name="starting", long="6h"}', value: 23 }
          - { labels: '{service_name="pod", long="6h"}', value: 16 }

  - name: notify_after does not end a burn page
    interval: 1m
    input_series:
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="web"}
        values: 0.99x20
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="http", service_name="web"}
        values: 1x20
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http"}
        values: 0+180x20
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http"}
        values: 0+60x20
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 2x20
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 1x20
      - series: rollcall_service_delayed{job="rollcall", instance="a:8500", service_name="web"}
        values: _x10 1 1 stale
    promql_expr_test:
      - expr: sum(count_over_time(ALERTS{alertname="RollcallErrorBudgetBurn", alertstate="firing"}[1h]))
        eval_time: 20m
        exp_samples:
          - { labels: '{}', value: 18 }

  - name: notify_after keeps alerts from beginning until minute 5, and ends none
    interval: 1m
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 0x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="web-1"}
        values: 0x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="web", state="critical"}
        values: 1x10
      - series: rollcall_service_delayed{job="rollcall", instance="a:8500", service_name="web"}
        values: 1x4 stale _ _ 1x2
    promql_expr_test:
      - expr: sum by (alertname, service_name) (count_over_time(ALERTS{alertname=~"RollcallCheckDown|RollcallTargetDown", alertstate="firing"}[1h]))
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web"}', value: 5 }
          - { labels: '{alertname="RollcallTargetDown", service_name="web"}', value: 5 }

  - name: two new instances beside one that serves raise no alert while they are starting, until minute 5
    interval: 1m
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 2x10
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="web-2"}
        values: 0x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="web", state="passing"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="web", state="starting"}
        values: 2x4 stale
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="web", state="critical"}
        values: _x5 2x5
      # A compact scrape of another agent has no counts, so the check is judged by its targets.
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="compact", protocol="http", state="passing"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="compact", protocol="http", state="critical"}
        values: 3x10
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="http", service_name="compact", protocol="http", target="compact-2"}
        values: 0x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="compact", state="passing"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="compact", state="starting"}
        values: 3x4 stale
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="compact", state="critical"}
        values: _x5 3x5
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="compact", protocol="http", state="passing"}
        values: 1x10
      # An instance that is starting does not hide those that have failed.
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="worse", protocol="http", state="passing"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="worse", protocol="http", state="critical"}
        values: 3x10
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="http", service_name="worse", protocol="http", target="worse-2"}
        values: 0x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="worse", state="passing"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="worse", state="starting"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="worse", state="critical"}
        values: 2x10
    promql_expr_test:
      - expr: sum by (alertname, service_name) (count_over_time(ALERTS{alertname=~"RollcallCheckDown|RollcallTargetDown", alertstate="firing"}[1h]))
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web"}', value: 5 }
          - { labels: '{alertname="RollcallTargetDown", service_name="web"}', value: 5 }
          - { labels: '{alertname="RollcallCheckDown", service_name="compact"}', value: 5 }
          - { labels: '{alertname="RollcallTargetDown", service_name="compact"}', value: 5 }
          - { labels: '{alertname="RollcallCheckDown", service_name="worse"}', value: 10 }
          - { labels: '{alertname="RollcallTargetDown", service_name="worse"}', value: 10 }

  - name: the last evaluation of a ticket says that maintenance has ended it, but not that of another target
    interval: 1m
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 2x8
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 1x2 0x5
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="maintenance"}
        values: 1x2 2x5
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="web-1"}
        values: 0x2 stale
    promql_expr_test:
      - expr: sum by (alertname, service_name) (count_over_time(ALERTS{alertname=~"RollcallCheckDown|RollcallTargetDown", alertstate="firing"}[1h]))
        eval_time: 8m
        exp_samples:
          - { labels: '{alertname="RollcallTargetDown", service_name="web"}', value: 3 }
    alert_rule_test:
      - alertname: RollcallTargetDown
        eval_time: 2m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: rollcall
              check: http
              service_name: web
              protocol: http
              target: web-1
            exp_annotations:
              summary: web-1 of web fails its check http
              description: Target web-1 of service web has been failing its http check http for more than a minute.
              closed_by: ""
              cause: ""
              since: ""
              link: ""
              service_description: ""
              service_runbook_url: ""
              runbook_url: docs/runbooks/RollcallTargetDown.md
      - alertname: RollcallTargetDown
        eval_time: 3m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: rollcall
              check: http
              service_name: web
              protocol: http
              target: web-1
            exp_annotations:
              summary: web-1 of web fails its check http
              description: Target web-1 of service web has been failing its http check http for more than a minute.
              closed_by: maintenance
              cause: ""
              since: ""
              link: ""
              service_description: ""
              service_runbook_url: ""
              runbook_url: docs/runbooks/RollcallTargetDown.md
