# The end of the 24 hours for which verdicts stand. Evaluations are four minutes apart, to keep this cheap.

rule_files:
  - ../rollcall.alerts.yml
  - ../rollcall-kubernetes.alerts.yml

evaluation_interval: 4m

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
  - name: the agents take over a day after minute 12, when the hub was last scraped
    interval: 4m
    input_series:
      - series: up{job="rollcall", instance="n1", node="n1"}
        values: 1x365
      - series: rollcall_hub_expected{job="rollcall", instance="n1", node="n1"}
        values: 1x365
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x3 stale
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", condition="down", cause="c", pods="p"}
        values: 60x3 stale
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="web", protocol="http", state="passing"}
        values: 0x365
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="web", protocol="http", state="critical"}
        values: 1x365
    promql_expr_test:
      - expr: group by (check) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 24h8m
        exp_samples:
          - { labels: '{check="available"}', value: 1 }
      - expr: group by (check) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 24h20m
        exp_samples:
          - { labels: '{check="web"}', value: 1 }
