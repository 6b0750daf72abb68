# RollcallCheckDown for a service with rollcall_service_intermittent. As in a compact scrape, what is 0 is
# mostly absent. An alert that fires without a break from minute 1 to minute 10 has 37 samples.

rule_files:
  - ../rollcall.rules.yml
  - ../rollcall.alerts.yml

evaluation_interval: 15s

group_eval_order:
  - rollcall-checks.rules
  - rollcall-slo.rules
  - rollcall-slo.alerts
  - rollcall-annotations.rules
  - rollcall-checks.alerts
  - rollcall-trends.alerts

tests:
  - name: one page, under the check with the most failed probes, for as long as the series lasts (15 s)
    interval: 15s
    input_series:
      # From minute 2 to 8, without a critical target. While the alert is pending, tcp comes to have more failures.
      - series: rollcall_service_intermittent{job="rollcall", instance="a:8500", service_name="api"}
        values: _x8 1x23 stale
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="api", protocol="http", state="passing"}
        values: 3x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="tcp", service_name="api", protocol="http", state="passing"}
        values: 3x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="api", protocol="http", state="passing"}
        values: 3x40
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="api", state="passing"}
        values: 3x40
      - series: rollcall_probe_failures_by_reason_total{job="rollcall", instance="a:8500", check="http", service_name="api", protocol="http", reason="status"}
        values: 0+4x40
      - series: rollcall_probe_failures_by_reason_total{job="rollcall", instance="a:8500", check="tcp", service_name="api", protocol="http", reason="status"}
        values: 0+1x8 100+100x32
      # A crash loop, in which both checks are critical for up to two minutes.
      - series: rollcall_service_intermittent{job="rollcall", instance="a:8500", service_name="loop"}
        values: 1x40
      - series: rollcall_probe_failures_by_reason_total{job="rollcall", instance="a:8500", check="http", service_name="loop", protocol="http", reason="status"}
        values: 0+4x40
      - series: rollcall_probe_failures_by_reason_total{job="rollcall", instance="a:8500", check="tcp", service_name="loop", protocol="http", reason="status"}
        values: 0+4x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="loop", protocol="http", state="passing"}
        values: 0 0 0 0 1 1 1 1 0 0 0 0 0 0 0 0 1 1 1 1 0 0 0 0 0 0 0 0 1 1 1 1 0 0 0 0 0 0 0 0 0
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="loop", protocol="http", state="critical"}
        values: 1 1 1 1 0 0 0 0 1 1 1 1 1 1 1 1 0 0 0 0 1 1 1 1 1 1 1 1 0 0 0 0 1 1 1 1 1 1 1 1 1
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="tcp", service_name="loop", protocol="http", state="passing"}
        values: 0 0 0 0 1 1 1 1 0 0 0 0 0 0 0 0 1 1 1 1 0 0 0 0 0 0 0 0 1 1 1 1 0 0 0 0 0 0 0 0 0
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="tcp", service_name="loop", protocol="http", state="critical"}
        values: 1 1 1 1 0 0 0 0 1 1 1 1 1 1 1 1 0 0 0 0 1 1 1 1 1 1 1 1 0 0 0 0 1 1 1 1 1 1 1 1 1
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="loop", state="passing"}
        values: 0 0 0 0 1 1 1 1 0 0 0 0 0 0 0 0 1 1 1 1 0 0 0 0 0 0 0 0 1 1 1 1 0 0 0 0 0 0 0 0 0
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="loop", state="critical"}
        values: 1 1 1 1 0 0 0 0 1 1 1 1 1 1 1 1 0 0 0 0 1 1 1 1 1 1 1 1 0 0 0 0 1 1 1 1 1 1 1 1 1
      # Down until minute 3, then intermittent until minute 8, by the failures of another check.
      - series: rollcall_service_intermittent{job="rollcall", instance="a:8500", service_name="after"}
        values: _x12 1x19 stale
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="after", protocol="http", state="passing"}
        values: 0x11 1x28
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="after", protocol="http", state="critical"}
        values: 1x11 stale
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="tcp", service_name="after", protocol="http", state="passing"}
        values: 1x40
      - series: rollcall_probe_failures_by_reason_total{job="rollcall", instance="a:8500", check="tcp", service_name="after", protocol="http", reason="status"}
        values: 0+4x40
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="after", state="passing"}
        values: _x12 1x28
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="after", state="critical"}
        values: 1x11 stale
      # The daemon has delivered the page, under another check.
      - series: rollcall_service_intermittent{job="rollcall", instance="a:8500", service_name="direct"}
        values: 1x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="direct", protocol="http", state="passing"}
        values: 3x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="tcp", service_name="direct", protocol="http", state="passing"}
        values: 3x40
      - series: rollcall_probe_failures_by_reason_total{job="rollcall", instance="a:8500", check="http", service_name="direct", protocol="http", reason="status"}
        values: 0+4x40
      - series: rollcall_alert_delivered{job="rollcall", instance="a:8500", alert="RollcallCheckDown", check="tcp", service_name="direct", protocol="http"}
        values: 1x40
    promql_expr_test:
      # The checks that were ever pending or firing.
      - expr: count by (service_name) (group by (service_name, check) (count_over_time(ALERTS{alertname="RollcallCheckDown"}[1h])))
        eval_time: 10m
        exp_samples:
          - { labels: '{service_name="api"}', value: 1 }
          - { labels: '{service_name="loop"}', value: 1 }
          - { labels: '{service_name="after"}', value: 1 }
      - expr: sum by (service_name, check) (count_over_time(ALERTS{alertname="RollcallCheckDown", alertstate="firing", service_name!="loop"}[1h]))
        eval_time: 10m
        exp_samples:
          - { labels: '{service_name="api", check="http"}', value: 20 }
          - { labels: '{service_name="after", check="http"}', value: 28 }
      - expr: sum(count_over_time(ALERTS{alertname="RollcallCheckDown", alertstate="firing", service_name="loop"}[1h]))
        eval_time: 10m
        exp_samples:
          - { labels: '{}', value: 37 }

  - name: one page, under the check with the most failed probes, for as long as the series lasts (60 s)
    interval: 60s
    input_series:
      # From minute 2 to 8, without a critical target. While the alert is pending, tcp comes to have more failures.
      - series: rollcall_service_intermittent{job="rollcall", instance="a:8500", service_name="api"}
        values: _x2 1x5 stale
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="api", protocol="http", state="passing"}
        values: 3x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="tcp", service_name="api", protocol="http", state="passing"}
        values: 3x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="api", protocol="http", state="passing"}
        values: 3x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="api", state="passing"}
        values: 3x10
      - series: rollcall_probe_failures_by_reason_total{job="rollcall", instance="a:8500", check="http", service_name="api", protocol="http", reason="status"}
        values: 0+4x10
      - series: rollcall_probe_failures_by_reason_total{job="rollcall", instance="a:8500", check="tcp", service_name="api", protocol="http", reason="status"}
        values: 0+1x2 100+100x8
      # A crash loop, in which both checks are critical for up to two minutes.
      - series: rollcall_service_intermittent{job="rollcall", instance="a:8500", service_name="loop"}
        values: 1x10
      - series: rollcall_probe_failures_by_reason_total{job="rollcall", instance="a:8500", check="http", service_name="loop", protocol="http", reason="status"}
        values: 0+4x10
      - series: rollcall_probe_failures_by_reason_total{job="rollcall", instance="a:8500", check="tcp", service_name="loop", protocol="http", reason="status"}
        values: 0+4x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="loop", protocol="http", state="passing"}
        values: 0 1 0 0 1 0 0 1 0 0 0
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="loop", protocol="http", state="critical"}
        values: 1 0 1 1 0 1 1 0 1 1 1
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="tcp", service_name="loop", protocol="http", state="passing"}
        values: 0 1 0 0 1 0 0 1 0 0 0
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="tcp", service_name="loop", protocol="http", state="critical"}
        values: 1 0 1 1 0 1 1 0 1 1 1
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="loop", state="passing"}
        values: 0 1 0 0 1 0 0 1 0 0 0
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="loop", state="critical"}
        values: 1 0 1 1 0 1 1 0 1 1 1
      # Down until minute 3, then intermittent until minute 8, by the failures of another check.
      - series: rollcall_service_intermittent{job="rollcall", instance="a:8500", service_name="after"}
        values: _x3 1x4 stale
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="after", protocol="http", state="passing"}
        values: 0x2 1x7
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="after", protocol="http", state="critical"}
        values: 1x2 stale
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="tcp", service_name="after", protocol="http", state="passing"}
        values: 1x10
      - series: rollcall_probe_failures_by_reason_total{job="rollcall", instance="a:8500", check="tcp", service_name="after", protocol="http", reason="status"}
        values: 0+4x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="after", state="passing"}
        values: _x3 1x7
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="after", state="critical"}
        values: 1x2 stale
      # The daemon has delivered the page, under another check.
      - series: rollcall_service_intermittent{job="rollcall", instance="a:8500", service_name="direct"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="direct", protocol="http", state="passing"}
        values: 3x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="tcp", service_name="direct", protocol="http", state="passing"}
        values: 3x10
      - series: rollcall_probe_failures_by_reason_total{job="rollcall", instance="a:8500", check="http", service_name="direct", protocol="http", reason="status"}
        values: 0+4x10
      - series: rollcall_alert_delivered{job="rollcall", instance="a:8500", alert="RollcallCheckDown", check="tcp", service_name="direct", protocol="http"}
        values: 1x10
    promql_expr_test:
      # The checks that were ever pending or firing.
      - expr: count by (service_name) (group by (service_name, check) (count_over_time(ALERTS{alertname="RollcallCheckDown"}[1h])))
        eval_time: 10m
        exp_samples:
          - { labels: '{service_name="api"}', value: 1 }
          - { labels: '{service_name="loop"}', value: 1 }
          - { labels: '{service_name="after"}', value: 1 }
      - expr: sum by (service_name, check) (count_over_time(ALERTS{alertname="RollcallCheckDown", alertstate="firing", service_name!="loop"}[1h]))
        eval_time: 10m
        exp_samples:
          - { labels: '{service_name="api", check="http"}', value: 20 }
          - { labels: '{service_name="after", check="http"}', value: 28 }
      - expr: sum(count_over_time(ALERTS{alertname="RollcallCheckDown", alertstate="firing", service_name="loop"}[1h]))
        eval_time: 10m
        exp_samples:
          - { labels: '{}', value: 37 }

  - name: the page says that the service fails intermittently, and why
    interval: 60s
    input_series:
      - series: rollcall_service_intermittent{job="rollcall", instance="a:8500", service_name="api"}
        values: 1x3
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="api", protocol="http", state="passing"}
        values: 3x3
      - series: rollcall_service_failing_timestamp_seconds{job="rollcall", instance="a:8500", service_name="api", cause="about 30 % of the requests to api fail with 500"}
        values: 1795183203x3
    alert_rule_test:
      - alertname: RollcallCheckDown
        eval_time: 2m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: rollcall
              check: http
              service_name: api
              protocol: http
            exp_annotations:
              summary: api fails intermittently
              lasted: ""
              description: >-
                Service api fails intermittently. At the moment, 100% of the targets of http check http of service api
                are healthy. Cause: about 30 % of the requests to api fail with 500
              closed_by: ""
              condition: intermittent
              cause: about 30 % of the requests to api fail with 500
              since: "2026-11-20T14:00:03Z"
              link: ""
              service_description: ""
              service_runbook_url: ""
              runbook_url: docs/runbooks/RollcallCheckDown.md

  - name: a window, notify_after and a dependency keep the page from beginning until minute 5, and end none
    interval: 60s
    input_series:
      - series: rollcall_service_intermittent{job="rollcall", instance="a:8500", service_name="muted"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="muted", protocol="http", state="passing"}
        values: 3x10
      - series: rollcall_service_muted{job="rollcall", instance="a:8500", service_name="muted"}
        values: 1x4 stale _ _ 1x2
      - series: rollcall_service_intermittent{job="rollcall", instance="a:8500", service_name="delayed"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="delayed", protocol="http", state="passing"}
        values: 3x10
      - series: rollcall_service_delayed{job="rollcall", instance="a:8500", service_name="delayed"}
        values: 1x4 stale _ _ 1x2
      # Its dependency fails intermittently too, and has one critical target of three.
      - series: rollcall_service_intermittent{job="rollcall", instance="a:8500", service_name="follows"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="follows", protocol="http", state="passing"}
        values: 3x10
      - series: rollcall_service_follows{job="rollcall", instance="a:8500", service_name="follows", dependency="db"}
        values: 1x4 stale
      - series: rollcall_service_intermittent{job="rollcall", instance="a:8500", service_name="db"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="db", protocol="http", state="passing"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="db", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="db", state="passing"}
        values: 2x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="db", state="critical"}
        values: 1x10
      # Its dependency does not page: one agent of two says that it is intermittent.
      - series: rollcall_service_intermittent{job="rollcall", instance="a:8500", service_name="alone"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="alone", protocol="http", state="passing"}
        values: 3x10
      - series: rollcall_service_follows{job="rollcall", instance="a:8500", service_name="alone", dependency="cache"}
        values: 1x10
      - series: rollcall_service_intermittent{job="rollcall", instance="a:8500", service_name="cache"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="cache", protocol="http", state="passing"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="cache", protocol="http", state="passing"}
        values: 1x10
      # An instance that is starting does not hide the errors of the others.
      - series: rollcall_service_intermittent{job="rollcall", instance="a:8500", service_name="rollout"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="rollout", protocol="http", state="passing"}
        values: 3x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="rollout", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="rollout", state="passing"}
        values: 3x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="rollout", state="starting"}
        values: 1x10
    promql_expr_test:
      - expr: sum by (service_name, check) (count_over_time(ALERTS{alertname="RollcallCheckDown", alertstate="firing"}[1h]))
        eval_time: 10m
        exp_samples:
          - { labels: '{service_name="muted", check="http"}', value: 17 }
          - { labels: '{service_name="delayed", check="http"}', value: 17 }
          - { labels: '{service_name="follows", check="http"}', value: 17 }
          - { labels: '{service_name="db", check="http"}', value: 37 }
          - { labels: '{service_name="alone", check="http"}', value: 37 }
          - { labels: '{service_name="rollout", check="http"}', value: 37 }

  - name: it takes most of the targets, at agents that are believed
    interval: 60s
    input_series:
      # Agent c is cut off.
      - series: rollcall_target_healthy{job="rollcall", instance="c:8500", check="peer", service_name="rollcall-peers", protocol="http", target="a.peer"}
        values: 0x10
      - series: rollcall_target_healthy{job="rollcall", instance="c:8500", check="peer", service_name="rollcall-peers", protocol="http", target="b.peer"}
        values: 0x10
      - series: rollcall_service_intermittent{job="rollcall", instance="a:8500", service_name="most"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", target_namespace="shop", target_node="a", check="http", service_name="most", protocol="http", state="passing"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="b:8500", target_namespace="shop", target_node="b", check="http", service_name="most", protocol="http", state="passing"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="b:8500", target_namespace="shop", target_node="b", check="http", service_name="most", protocol="http", state="maintenance"}
        values: 5x10
      - series: rollcall_service_intermittent{job="rollcall", instance="a:8500", service_name="half"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", target_namespace="shop", target_node="a", check="http", service_name="half", protocol="http", state="passing"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="b:8500", target_namespace="shop", target_node="b", check="http", service_name="half", protocol="http", state="passing"}
        values: 2x10
      # Without the agent that withholds, it is one against one.
      - series: rollcall_service_intermittent{job="rollcall", instance="a:8500", service_name="muted"}
        values: 1x10
      - series: rollcall_service_intermittent{job="rollcall", instance="d:8500", service_name="muted"}
        values: 1x10
      - series: rollcall_service_muted{job="rollcall", instance="d:8500", service_name="muted"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", target_namespace="shop", target_node="a", check="http", service_name="muted", protocol="http", state="passing"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="b:8500", target_namespace="shop", target_node="b", check="http", service_name="muted", protocol="http", state="passing"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="d:8500", target_namespace="shop", target_node="d", check="http", service_name="muted", protocol="http", state="passing"}
        values: 1x10
      # The majority is lost at minute 5.
      - series: rollcall_service_intermittent{job="rollcall", instance="a:8500", service_name="mended"}
        values: 1x10
      - series: rollcall_service_intermittent{job="rollcall", instance="b:8500", service_name="mended"}
        values: 1x4 stale
      - series: rollcall_targets{job="rollcall", instance="a:8500", target_namespace="shop", target_node="a", check="http", service_name="mended", protocol="http", state="passing"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="b:8500", target_namespace="shop", target_node="b", check="http", service_name="mended", protocol="http", state="passing"}
        values: 1x10
      - series: rollcall_service_intermittent{job="rollcall", instance="c:8500", service_name="pods"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="c:8500", target_namespace="shop", target_node="c", check="http", service_name="pods", protocol="http", state="passing"}
        values: 1x10
      - series: rollcall_service_intermittent{job="rollcall", instance="c:8500", service_name="ingress"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="c:8500", target_namespace="shop", check="http", service_name="ingress", protocol="http", state="passing"}
        values: 1x10
      - series: rollcall_service_intermittent{job="rollcall", instance="a:8500", service_name="rollcall-peers"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="peer", service_name="rollcall-peers", protocol="http", state="passing"}
        values: 2x10
    promql_expr_test:
      - expr: sum by (namespace, service_name) (count_over_time(ALERTS{alertname="RollcallCheckDown", alertstate="firing"}[1h]))
        eval_time: 10m
        exp_samples:
          - { labels: '{namespace="shop", service_name="most"}', value: 37 }
          - { labels: '{namespace="shop", service_name="pods"}', value: 37 }
          - { labels: '{namespace="shop", service_name="mended"}', value: 16 }

  - name: the page goes on while its daemon is away, from minute 3 to 9
    interval: 60s
    input_series:
      - series: up{job="rollcall", instance="a:8500"}
        values: 1x2 0x5 1x1
      - series: up{job="rollcall", instance="b:8500"}
        values: 1x10
      - series: rollcall_service_intermittent{job="rollcall", instance="a:8500", service_name="api"}
        values: 1x2 stale
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="api", protocol="http", state="passing"}
        values: 3x2 stale _x5 3x1
    promql_expr_test:
      - expr: sum by (service_name, check) (count_over_time(ALERTS{alertname="RollcallCheckDown", alertstate="firing"}[1h]))
        eval_time: 10m
        exp_samples:
          - { labels: '{service_name="api", check="http"}', value: 32 }
