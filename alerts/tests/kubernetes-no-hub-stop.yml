# Evaluations are ten minutes apart, so that each is like the first after a stop of Prometheus.

rule_files:
  - ../rollcall.alerts.yml
  - ../rollcall-kubernetes.alerts.yml

evaluation_interval: 10m

group_eval_order:
  - rollcall-slo.alerts
  - rollcall-daemon.alerts
  - rollcall-operation.alerts
  - rollcall-peers.rules
  - rollcall-kubernetes.alerts
  - rollcall-agents.alerts
  - rollcall-annotations.rules
  - rollcall-checks.alerts
  - rollcall-trends.alerts
  - rollcall-files.alerts

tests:
  - name: the agents page only for the outage that the hub had not delivered when it was last scraped
    interval: 10m
    input_series:
      - series: up{job="rollcall", instance="n1"}
        values: 1x5
      - series: rollcall_hub_expected{job="rollcall", instance="n1"}
        values: 1x5
      - series: rollcall_hub_ready{job="rollcall", instance="h1"}
        values: 1 1
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", service_name="web.shop", target_namespace="shop", condition="down"}
        values: 1 1
      - series: rollcall_alert_delivered{job="rollcall", instance="h1", service_name="web.shop", alert="RollcallCheckDown", check="available", protocol="kubernetes"}
        values: 1 1
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", service_name="api.shop", target_namespace="shop", condition="down"}
        values: 1 stale
      - series: rollcall_alert_delivered{job="rollcall", instance="h1", service_name="api.shop", alert="RollcallCheckDown", check="available", protocol="kubernetes"}
        values: 1 stale
      - series: rollcall_targets{job="rollcall", instance="n1", service_name="web.shop", target_namespace="shop", check="web", protocol="http", state="passing"}
        values: 0x5
      - series: rollcall_targets{job="rollcall", instance="n1", service_name="web.shop", target_namespace="shop", check="web", protocol="http", state="critical"}
        values: 1x5
      - series: rollcall_targets{job="rollcall", instance="n1", service_name="api.shop", target_namespace="shop", check="web", protocol="http", state="passing"}
        values: 0 1 0x3
      - series: rollcall_targets{job="rollcall", instance="n1", service_name="api.shop", target_namespace="shop", check="web", protocol="http", state="critical"}
        values: 1 0 1x3
    promql_expr_test:
      - expr: group by (service_name) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 50m
        exp_samples:
          - { labels: '{service_name="api.shop"}', value: 1 }
