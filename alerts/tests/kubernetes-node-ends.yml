# How the alerts about nodes end, at the longest evaluation interval that the rules support.

rule_files:
  - ../rollcall.rules.yml
  - ../rollcall.alerts.yml
  - ../rollcall-kubernetes.alerts.yml

evaluation_interval: 1m

group_eval_order:
  - rollcall-checks.rules
  - rollcall-slo.rules
  - rollcall-slo-30d.rules
  - rollcall-slo.alerts
  - rollcall-peers.rules
  - rollcall-kubernetes.alerts
  - rollcall-agents.alerts
  - rollcall-annotations.rules
  - rollcall-checks.alerts
  - rollcall-trends.alerts
  - rollcall-daemon.alerts
  - rollcall-operation.alerts
  - rollcall-files.alerts

tests:
  - name: an alert that has ended is pending once, which stops the repeats of its end, and does not fire again
    interval: 1m
    input_series:
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x14
      - series: rollcall_node_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="n2.node", target_node="n2", condition="lost"}
        values: 0x5 stale
      - series: rollcall_node_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="n3.node", target_node="n3", condition="long_lost"}
        values: 0x5 stale
      - series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="rollcall-peers", target="n4.peer", source_node="n1"}
        values: 0x4 1x9
    promql_expr_test:
      # The last minute in each state. In minute 7 there is no alert, and its end is sent.
      - expr: max by (node, severity, alertstate) (max_over_time(timestamp(ALERTS{alertname=~"RollcallNode.+"})[1h:1m])) / 60
        eval_time: 14m
        exp_samples:
          - { labels: '{node="n2", severity="critical", alertstate="firing"}', value: 6 }
          - { labels: '{node="n2", severity="critical", alertstate="pending"}', value: 8 }
          - { labels: '{node="n3", severity="warning", alertstate="firing"}', value: 6 }
          - { labels: '{node="n3", severity="warning", alertstate="pending"}', value: 8 }
          - { labels: '{node="n4", severity="critical", alertstate="firing"}', value: 6 }
          - { labels: '{node="n4", severity="critical", alertstate="pending"}', value: 8 }
