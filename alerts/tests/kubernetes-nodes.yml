# The paths between nodes, and the API server.
# Series carry the labels that the Prometheus Operator adds. A query of ALERTS lists all
# alerts that fired at any time. (RollcallDown is left out: most tests have no `up`.)

rule_files:
  - ../rollcall.rules.yml
  - ../rollcall.alerts.yml
  - ../rollcall-kubernetes.alerts.yml

evaluation_interval: 15s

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
  - name: a node is cut off from minute 2 to 6, and its agent is still scraped
    interval: 1m
    input_series:
      - series: rollcall_target_healthy{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n2.peer", source_node="n1"}
        values: 1x14
      - series: rollcall_target_healthy{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n3.peer", source_node="n1"}
        values: 1 1 0x3 1x8
      - series: rollcall_target_healthy{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n1.peer", source_node="n2"}
        values: 1x14
      - series: rollcall_target_healthy{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n3.peer", source_node="n2"}
        values: 1 1 0x3 1x8
      - series: rollcall_target_healthy{job="rollcall", instance="n3:9850", node="n3", namespace="rollcall", pod="rollcall-n3", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n1.peer", source_node="n3"}
        values: 1 1 0x3 1x8
      - series: rollcall_target_healthy{job="rollcall", instance="n3:9850", node="n3", namespace="rollcall", pod="rollcall-n3", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n2.peer", source_node="n3"}
        values: 1 1 0x3 1x8
      # It loses the API and the Service that it probes. Its pod, which really fails, is reported.
      - series: rollcall_discovery_up{job="rollcall", instance="n3:9850", node="n3", namespace="rollcall", pod="rollcall-n3", container="rollcall", source="kubernetes-pods"}
        values: 1 1 0x3 1x8
      - series: rollcall_target_healthy{job="rollcall", instance="n3:9850", node="n3", namespace="rollcall", pod="rollcall-n3", container="rollcall", check="http", service_name="web.shop.svc", protocol="http", target_namespace="shop", target="web.shop.svc"}
        values: 1 1 0x3 1x8
      - series: rollcall_targets{job="rollcall", instance="n3:9850", node="n3", namespace="rollcall", pod="rollcall-n3", container="rollcall", check="http", service_name="web.shop.svc", protocol="http", target_namespace="shop", state="passing"}
        values: 1 1 0x3 1x8
      - series: rollcall_targets{job="rollcall", instance="n3:9850", node="n3", namespace="rollcall", pod="rollcall-n3", container="rollcall", check="http", service_name="web.shop.svc", protocol="http", target_namespace="shop", state="critical"}
        values: 0 0 1x3 0x8
      - series: rollcall_target_healthy{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1", target="web-1.shop"}
        values: 1x14
      - series: rollcall_targets{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1", state="passing"}
        values: 1x14
      - series: rollcall_targets{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1", state="critical"}
        values: 0x14
      - series: rollcall_target_healthy{job="rollcall", instance="n3:9850", node="n3", namespace="rollcall", pod="rollcall-n3", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n3", target="web-3.shop"}
        values: 1 1 0x3 1x8
      - series: rollcall_targets{job="rollcall", instance="n3:9850", node="n3", namespace="rollcall", pod="rollcall-n3", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n3", state="passing"}
        values: 1 1 0x3 1x8
      - series: rollcall_targets{job="rollcall", instance="n3:9850", node="n3", namespace="rollcall", pod="rollcall-n3", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n3", state="critical"}
        values: 0 0 1x3 0x8
      # Peers are ordinary checks, with all their series.
      - series: rollcall_targets{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="peer", service_name="rollcall-peers", source_node="n1", protocol="http", state="passing"}
        values: 0x14
      - series: rollcall_targets{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="peer", service_name="rollcall-peers", source_node="n1", protocol="http", state="critical"}
        values: 1x14
      - series: rollcall_probes_total{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="peer", service_name="rollcall-peers", source_node="n1", protocol="http", target="n3.peer"}
        values: 0+12x14
      - series: rollcall_probe_failures_total{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="peer", service_name="rollcall-peers", source_node="n1", protocol="http", target="n3.peer"}
        values: 0+12x14
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="peer", service_name="rollcall-peers", source_node="n1"}
        values: 0.99x14
      - series: rollcall_check_slo_configured{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="peer", service_name="rollcall-peers", source_node="n1"}
        values: 1x14
      - series: rollcall_target_state_changes_total{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="peer", service_name="rollcall-peers", source_node="n1", protocol="http", target="n3.peer"}
        values: 0+1x14
      - series: rollcall_target_last_probe_timestamp_seconds{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="peer", service_name="rollcall-peers", source_node="n1", protocol="http", target="n3.peer"}
        values: 0x14
      - series: rollcall_check_interval_seconds{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="peer", service_name="rollcall-peers", source_node="n1", protocol="http"}
        values: 5x14
      - series: rollcall_probe_inconclusive_total{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="peer", service_name="rollcall-peers", source_node="n1", protocol="http", reason="internal"}
        values: 0+12x14
      - series: rollcall_probe_duration_seconds_count{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="peer", service_name="rollcall-peers", source_node="n1", protocol="http"}
        values: 0+24x14
    alert_rule_test:
      - eval_time: 2m45s
        alertname: RollcallNodeUnreachable
        exp_alerts: []
      - eval_time: 3m
        alertname: RollcallNodeUnreachable
        exp_alerts:
          - exp_labels:
              job: rollcall
              node: n3
              severity: critical
            exp_annotations:
              summary: no other node reaches n3 over the pod network
              description: "None of the agents that probe the agent on node n3 reach it. The node is down or cut off from the pod network, or its agent is not running."
              runbook_url: docs/runbooks/RollcallNodeUnreachable.md
      - eval_time: 7m15s
        alertname: RollcallNodeUnreachable
        exp_alerts:
          - exp_labels:
              job: rollcall
              node: n3
              severity: critical
            exp_annotations:
              summary: no other node reaches n3 over the pod network
              description: "None of the agents that probe the agent on node n3 reach it. The node is down or cut off from the pod network, or its agent is not running."
              runbook_url: docs/runbooks/RollcallNodeUnreachable.md
      - eval_time: 7m30s
        alertname: RollcallNodeUnreachable
        exp_alerts: []
    promql_expr_test:
      - expr: group without (alertstate) (count_over_time(ALERTS{alertstate="firing", alertname!~"RollcallWatchdog|RollcallDown"}[1d]))
        eval_time: 14m
        exp_samples:
          - labels: '{alertname="RollcallNodeUnreachable", job="rollcall", severity="critical", node="n3"}'
            value: 1
          - labels: '{alertname="RollcallTargetDown", job="rollcall", severity="warning", namespace="shop", target_namespace="shop", check="web", service_name="web.shop", node="n3", target_node="n3", target="web-3.shop", protocol="http"}'
            value: 1

  - name: the probes of a Service that fail while its agent is cut off do not page
    interval: 1m
    input_series:
      - series: rollcall_target_healthy{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n3.peer", source_node="n1"}
        values: 1 1 0x19 1x40
      - series: rollcall_target_healthy{job="rollcall", instance="n3:9850", node="n3", namespace="rollcall", pod="rollcall-n3", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n1.peer", source_node="n3"}
        values: 1 1 0x19 1x40
      - series: rollcall_target_healthy{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n3.peer", source_node="n2"}
        values: 1 1 0x19 1x40
      - series: rollcall_target_healthy{job="rollcall", instance="n3:9850", node="n3", namespace="rollcall", pod="rollcall-n3", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n2.peer", source_node="n3"}
        values: 1 1 0x19 1x40
      - series: rollcall_target_healthy{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n2.peer", source_node="n1"}
        values: 1x62
      - series: rollcall_target_healthy{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n1.peer", source_node="n2"}
        values: 1x62
      - series: rollcall_probes_total{job="rollcall", instance="n3:9850", node="n3", namespace="rollcall", pod="rollcall-n3", container="rollcall", check="http", service_name="web.shop.svc", protocol="http", target_namespace="shop", target="web.shop.svc"}
        values: 0+6x62
      - series: rollcall_probe_failures_total{job="rollcall", instance="n3:9850", node="n3", namespace="rollcall", pod="rollcall-n3", container="rollcall", check="http", service_name="web.shop.svc", protocol="http", target_namespace="shop", target="web.shop.svc"}
        values: 0 0 6+6x19 120x40
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="n3:9850", node="n3", namespace="rollcall", pod="rollcall-n3", container="rollcall", check="http", service_name="web.shop.svc", target_namespace="shop"}
        values: 0.99x62
      - series: rollcall_check_slo_configured{job="rollcall", instance="n3:9850", node="n3", namespace="rollcall", pod="rollcall-n3", container="rollcall", check="http", service_name="web.shop.svc", target_namespace="shop"}
        values: 1x62
    promql_expr_test:
      - expr: group without (alertstate) (count_over_time(ALERTS{alertstate="firing", alertname!~"RollcallWatchdog|RollcallDown"}[1d]))
        eval_time: 60m
        exp_samples:
          - labels: '{alertname="RollcallNodeUnreachable", job="rollcall", severity="critical", node="n3"}'
            value: 1

  - name: a node dies with its agent
    interval: 15s
    input_series:
      - series: rollcall_target_healthy{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n2.peer", source_node="n1"}
        values: 1x20
      - series: rollcall_target_healthy{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n1.peer", source_node="n2"}
        values: 1x20
      - series: rollcall_target_healthy{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n3.example.org.peer", source_node="n1"}
        values: 1 0x20
      - series: rollcall_target_healthy{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n3.example.org.peer", source_node="n2"}
        values: 1 0x20
      - series: rollcall_target_healthy{job="rollcall", instance="n3.example.org:9850", node="n3.example.org", namespace="rollcall", pod="rollcall-n3.example.org", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n1.peer", source_node="n3.example.org"}
        values: 1 stale
    promql_expr_test:
      - expr: group without (alertstate) (count_over_time(ALERTS{alertstate="firing", alertname!~"RollcallWatchdog|RollcallDown"}[1d]))
        eval_time: 5m
        exp_samples:
          - labels: '{alertname="RollcallNodeUnreachable", job="rollcall", severity="critical", node="n3.example.org"}'
            value: 1

  - name: with one peer each, the node that only the cut-off agent probes is not named
    interval: 1m
    input_series:
      - series: rollcall_target_healthy{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n2.peer", source_node="n1"}
        values: 1x5
      - series: rollcall_target_healthy{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n3.peer", source_node="n2"}
        values: 0x5
      - series: rollcall_target_healthy{job="rollcall", instance="n3:9850", node="n3", namespace="rollcall", pod="rollcall-n3", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n1.peer", source_node="n3"}
        values: 0x5
    promql_expr_test:
      - expr: group without (alertstate) (count_over_time(ALERTS{alertstate="firing", alertname!~"RollcallWatchdog|RollcallDown"}[1d]))
        eval_time: 5m
        exp_samples:
          - labels: '{alertname="RollcallNodeUnreachable", job="rollcall", severity="critical", node="n3"}'
            value: 1

  - name: one broken path names no node
    interval: 1m
    input_series:
      - series: rollcall_target_healthy{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n3.peer", source_node="n1"}
        values: 0x5
      - series: rollcall_target_healthy{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n3.peer", source_node="n2"}
        values: 1x5
      - series: rollcall_target_healthy{job="rollcall", instance="n3:9850", node="n3", namespace="rollcall", pod="rollcall-n3", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n1.peer", source_node="n3"}
        values: 0x5
      - series: rollcall_target_healthy{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n1.peer", source_node="n2"}
        values: 1x5
    promql_expr_test:
      - expr: group without (alertstate) (count_over_time(ALERTS{alertstate="firing", alertname!~"RollcallWatchdog|RollcallDown"}[1d]))
        eval_time: 5m
        exp_samples: []

  - name: if no path works, every node is named
    interval: 1m
    input_series:
      - series: rollcall_target_healthy{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n2.peer", source_node="n1"}
        values: 0x5
      - series: rollcall_target_healthy{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n1.peer", source_node="n2"}
        values: 0x5
    promql_expr_test:
      - expr: group without (alertstate) (count_over_time(ALERTS{alertstate="firing", alertname!~"RollcallWatchdog|RollcallDown"}[1d]))
        eval_time: 5m
        exp_samples:
          - labels: '{alertname="RollcallNodeUnreachable", job="rollcall", severity="critical", node="n1"}'
            value: 1
          - labels: '{alertname="RollcallNodeUnreachable", job="rollcall", severity="critical", node="n2"}'
            value: 1

  - name: an agent that reaches some peer is believed about a Service
    interval: 1m
    input_series:
      - series: rollcall_target_healthy{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n2.peer", source_node="n1"}
        values: 1x5
      - series: rollcall_target_healthy{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n3.peer", source_node="n1"}
        values: 0x5
      - series: rollcall_target_healthy{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n4.peer", source_node="n1"}
        values: 0x5
      - series: rollcall_target_healthy{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="http", service_name="web.shop.svc", protocol="http", target_namespace="shop", target="web.shop.svc"}
        values: 0x5
      - series: rollcall_targets{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="http", service_name="web.shop.svc", protocol="http", target_namespace="shop", state="passing"}
        values: 0x5
      - series: rollcall_targets{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="http", service_name="web.shop.svc", protocol="http", target_namespace="shop", state="critical"}
        values: 1x5
    promql_expr_test:
      - expr: group without (alertstate) (count_over_time(ALERTS{alertstate="firing", alertname!~"RollcallWatchdog|RollcallDown"}[1d]))
        eval_time: 5m
        exp_samples:
          - labels: '{alertname="RollcallNodeUnreachable", job="rollcall", severity="critical", node="n3"}'
            value: 1
          - labels: '{alertname="RollcallNodeUnreachable", job="rollcall", severity="critical", node="n4"}'
            value: 1
          - labels: '{alertname="RollcallCheckDown", job="rollcall", severity="critical", namespace="shop", target_namespace="shop", check="http", service_name="web.shop.svc", protocol="http"}'
            value: 1
          - labels: '{alertname="RollcallTargetDown", job="rollcall", severity="warning", namespace="shop", target_namespace="shop", check="http", service_name="web.shop.svc", protocol="http", target="web.shop.svc"}'
            value: 1

  - name: agents are replaced one after the other, scraped every 15 s
    interval: 15s
    input_series:
      - series: rollcall_target_healthy{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n2.peer", source_node="n1"}
        values: 1x4 0 stale _ 1x80
      - series: rollcall_target_healthy{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n1.peer", source_node="n2"}
        values: 1x4 stale
      - series: rollcall_target_healthy{job="rollcall", instance="n2b:9850", node="n2", namespace="rollcall", pod="rollcall-n2b", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n1.peer", source_node="n2"}
        values: _x7 1x80
      - series: up{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall"}
        values: 1x4 0 stale
      - series: up{job="rollcall", instance="n2b:9850", node="n2", namespace="rollcall", pod="rollcall-n2b", container="rollcall"}
        values: _x6 0 1x80
      # The Service moves to n1 and back.
      - series: rollcall_target_healthy{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="http", service_name="web.shop.svc", protocol="http", target_namespace="shop", target="web.shop.svc"}
        values: 1x4 stale
      - series: rollcall_targets{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="http", service_name="web.shop.svc", protocol="http", target_namespace="shop", state="passing"}
        values: 1x4 stale
      - series: rollcall_targets{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="http", service_name="web.shop.svc", protocol="http", target_namespace="shop", state="critical"}
        values: 0x4 stale
      - series: rollcall_target_healthy{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="http", service_name="web.shop.svc", protocol="http", target_namespace="shop", target="web.shop.svc"}
        values: _x6 1x1 stale
      - series: rollcall_targets{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="http", service_name="web.shop.svc", protocol="http", target_namespace="shop", state="passing"}
        values: _x6 1x1 stale
      - series: rollcall_targets{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="http", service_name="web.shop.svc", protocol="http", target_namespace="shop", state="critical"}
        values: _x6 0x1 stale
      - series: rollcall_target_healthy{job="rollcall", instance="n2b:9850", node="n2", namespace="rollcall", pod="rollcall-n2b", container="rollcall", check="http", service_name="web.shop.svc", protocol="http", target_namespace="shop", target="web.shop.svc"}
        values: _x7 1x80
      - series: rollcall_targets{job="rollcall", instance="n2b:9850", node="n2", namespace="rollcall", pod="rollcall-n2b", container="rollcall", check="http", service_name="web.shop.svc", protocol="http", target_namespace="shop", state="passing"}
        values: _x7 1x80
      - series: rollcall_targets{job="rollcall", instance="n2b:9850", node="n2", namespace="rollcall", pod="rollcall-n2b", container="rollcall", check="http", service_name="web.shop.svc", protocol="http", target_namespace="shop", state="critical"}
        values: _x7 0x80
    promql_expr_test:
      - expr: group without (alertstate) (count_over_time(ALERTS{alertstate="firing", alertname!~"RollcallWatchdog|RollcallDown"}[1d]))
        eval_time: 20m
        exp_samples: []

  - name: agents are replaced one after the other, scraped every 60 s
    interval: 60s
    input_series:
      - series: rollcall_target_healthy{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n2.peer", source_node="n1"}
        values: 1x1 0 stale _ 1x20
      - series: rollcall_target_healthy{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n1.peer", source_node="n2"}
        values: 1x1 stale
      - series: rollcall_target_healthy{job="rollcall", instance="n2b:9850", node="n2", namespace="rollcall", pod="rollcall-n2b", container="rollcall", check="peer", service_name="rollcall-peers", protocol="http", target="n1.peer", source_node="n2"}
        values: _x4 1x20
      - series: up{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall"}
        values: 1x1 0 stale
      - series: up{job="rollcall", instance="n2b:9850", node="n2", namespace="rollcall", pod="rollcall-n2b", container="rollcall"}
        values: _x3 0 1x20
      # The Service moves to n1 and back.
      - series: rollcall_target_healthy{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="http", service_name="web.shop.svc", protocol="http", target_namespace="shop", target="web.shop.svc"}
        values: 1x1 stale
      - series: rollcall_targets{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="http", service_name="web.shop.svc", protocol="http", target_namespace="shop", state="passing"}
        values: 1x1 stale
      - series: rollcall_targets{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="http", service_name="web.shop.svc", protocol="http", target_namespace="shop", state="critical"}
        values: 0x1 stale
      - series: rollcall_target_healthy{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="http", service_name="web.shop.svc", protocol="http", target_namespace="shop", target="web.shop.svc"}
        values: _x3 1x1 stale
      - series: rollcall_targets{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="http", service_name="web.shop.svc", protocol="http", target_namespace="shop", state="passing"}
        values: _x3 1x1 stale
      - series: rollcall_targets{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="http", service_name="web.shop.svc", protocol="http", target_namespace="shop", state="critical"}
        values: _x3 0x1 stale
      - series: rollcall_target_healthy{job="rollcall", instance="n2b:9850", node="n2", namespace="rollcall", pod="rollcall-n2b", container="rollcall", check="http", service_name="web.shop.svc", protocol="http", target_namespace="shop", target="web.shop.svc"}
        values: _x4 1x20
      - series: rollcall_targets{job="rollcall", instance="n2b:9850", node="n2", namespace="rollcall", pod="rollcall-n2b", container="rollcall", check="http", service_name="web.shop.svc", protocol="http", target_namespace="shop", state="passing"}
        values: _x4 1x20
      - series: rollcall_targets{job="rollcall", instance="n2b:9850", node="n2", namespace="rollcall", pod="rollcall-n2b", container="rollcall", check="http", service_name="web.shop.svc", protocol="http", target_namespace="shop", state="critical"}
        values: _x4 0x20
    promql_expr_test:
      - expr: group without (alertstate) (count_over_time(ALERTS{alertstate="firing", alertname!~"RollcallWatchdog|RollcallDown"}[1d]))
        eval_time: 20m
        exp_samples: []

  - name: the API server is away from minute 1 to 2
    interval: 15s
    input_series:
      - series: rollcall_discovery_up{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", source="kubernetes-pods"}
        values: 1x3 0x3 1x8
      - series: rollcall_discovery_up{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", source="kubernetes-services"}
        values: 1x3 0x3 1x8
      - series: rollcall_discovery_up{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", source="kubernetes-pods"}
        values: 1x3 0x3 1x8
      - series: rollcall_discovery_up{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", source="kubernetes-services"}
        values: 1x3 0x3 1x8
      - series: rollcall_discovery_up{job="rollcall", instance="n3:9850", node="n3", namespace="rollcall", pod="rollcall-n3", container="rollcall", source="kubernetes-pods"}
        values: 1x3 0x3 1x8
      - series: rollcall_discovery_up{job="rollcall", instance="n3:9850", node="n3", namespace="rollcall", pod="rollcall-n3", container="rollcall", source="kubernetes-services"}
        values: 1x3 0x3 1x8
    alert_rule_test:
      - eval_time: 1m15s
        alertname: RollcallKubernetesApiUnreachable
        exp_alerts: []
      - eval_time: 1m30s
        alertname: RollcallKubernetesApiUnreachable
        exp_alerts:
          - exp_labels:
              job: rollcall
              severity: warning
            exp_annotations:
              summary: Agents cannot watch the Kubernetes API.
              description: "3 of the rollcall agents cannot watch the Kubernetes API. They keep probing the targets they know, but see no new or deleted ones and leave readiness gates as they are."
              runbook_url: docs/runbooks/RollcallKubernetesApiUnreachable.md
      - eval_time: 2m
        alertname: RollcallKubernetesApiUnreachable
        exp_alerts: []

  - name: an agent without pods, whose watch is quiet
    interval: 1m
    input_series:
      - series: rollcall_build_info{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall"}
        values: 1x30
      - series: rollcall_discovery_up{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", source="kubernetes-pods"}
        values: 1x30
      - series: rollcall_discovery_last_success_timestamp_seconds{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", source="kubernetes-pods"}
        values: 0x30
    promql_expr_test:
      - expr: group without (alertstate) (count_over_time(ALERTS{alertstate="firing", alertname!~"RollcallWatchdog|RollcallDown"}[1d]))
        eval_time: 30m
        exp_samples: []

  - name: alerts about an agent have its node, and not its namespace
    interval: 1m
    input_series:
      - series: up{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall"}
        values: 0x25
      - series: rollcall_abstaining{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall"}
        values: 1x25
      - series: rollcall_config_last_reload_successful{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall"}
        values: 0x25
      - series: rollcall_deregistrations_held{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall"}
        values: 1x25
      - series: rollcall_guard_active{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall"}
        values: 1x25
      - series: rollcall_checks_flapping{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall"}
        values: 1x25
      - series: rollcall_registry_commit_failures_total{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall"}
        values: 0+1x25
    promql_expr_test:
      - expr: group without (alertstate) (count_over_time(ALERTS{alertstate="firing", alertname!~"RollcallWatchdog|RollcallDown"}[1d]))
        eval_time: 25m
        exp_samples:
          - labels: '{alertname="RollcallInstanceUnreachable", job="rollcall", severity="warning", instance="n1:9850", node="n1"}'
            value: 1
          - labels: '{alertname="RollcallAbstaining", job="rollcall", severity="critical", instance="n1:9850", node="n1"}'
            value: 1
          - labels: '{alertname="RollcallConfigReloadFailed", job="rollcall", severity="warning", instance="n1:9850", node="n1"}'
            value: 1
          - labels: '{alertname="RollcallDeregistrationHeld", job="rollcall", severity="warning", instance="n1:9850", node="n1"}'
            value: 1
          - labels: '{alertname="RollcallGuardHolding", job="rollcall", severity="warning", instance="n1:9850", node="n1"}'
            value: 1
          - labels: '{alertname="RollcallCheckFlapping", job="rollcall", severity="warning", instance="n1:9850", node="n1"}'
            value: 1
          - labels: '{alertname="RollcallRegistryWriteFailing", job="rollcall", severity="critical", instance="n1:9850", node="n1"}'
            value: 1
