# Agents that get their work from the hub: the upgrade to them, and peers that are out of date.
# Each test lists the minute at which each alert first fired. (RollcallDown is left out: no test has `up`.)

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
  - name: an agent of the previous release loses permissions at minute 2, and is replaced at minute 31
    interval: 1m
    input_series:
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-pods"}
        values: 1x30 stale
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-agents"}
        values: 1x30 stale
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-services"}
        values: 1 1 0x28 stale
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-endpointslices"}
        values: 1 1 0x28 stale
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-ingresses"}
        values: 1 1 0x28 stale
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-gateways"}
        values: 1 1 0x28 stale
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-httproutes"}
        values: 1 1 0x28 stale
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-grpcroutes"}
        values: 1 1 0x28 stale
      - series: rollcall_discovery_refreshes_total{job="rollcall", instance="n1", node="n1", source="kubernetes-services", result="failure"}
        values: 0 0 1+2x28 stale
      - series: rollcall_discovery_last_success_timestamp_seconds{job="rollcall", instance="n1", node="n1", source="kubernetes-services"}
        values: 0x30 stale
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n2"}
        values: _ _ 0 1x32
    promql_expr_test:
      - expr: &first min by (alertname, service_name, node) (min_over_time(timestamp(ALERTS{alertstate="firing", alertname!~"RollcallWatchdog|RollcallDown"})[1h:15s])) / 60
        eval_time: 35m
        exp_samples: []

  - name: the same, if a new agent is scraped before the hub
    interval: 1m
    input_series:
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-pods"}
        values: 1x30 stale
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-agents"}
        values: 1x30 stale
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-services"}
        values: 1 1 0x28 stale
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-endpointslices"}
        values: 1 1 0x28 stale
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-ingresses"}
        values: 1 1 0x28 stale
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-gateways"}
        values: 1 1 0x28 stale
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-httproutes"}
        values: 1 1 0x28 stale
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-grpcroutes"}
        values: 1 1 0x28 stale
      - series: rollcall_discovery_refreshes_total{job="rollcall", instance="n1", node="n1", source="kubernetes-services", result="failure"}
        values: 0 0 1+2x28 stale
      - series: rollcall_discovery_last_success_timestamp_seconds{job="rollcall", instance="n1", node="n1", source="kubernetes-services"}
        values: 0x30 stale
      - series: rollcall_hub_expected{job="rollcall", instance="n2", node="n2"}
        values: _ _ 1x33
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n2"}
        values: _x4 1x31
    promql_expr_test:
      - expr: *first
        eval_time: 35m
        exp_samples: []

  - name: the API server is away from minute 10 of that upgrade
    interval: 1m
    input_series:
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-pods"}
        values: 1x9 0x4 1x15 stale
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-agents"}
        values: 1x9 0x4 1x15 stale
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-services"}
        values: 1 1 0x28 stale
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-endpointslices"}
        values: 1 1 0x28 stale
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-ingresses"}
        values: 1 1 0x28 stale
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-gateways"}
        values: 1 1 0x28 stale
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-httproutes"}
        values: 1 1 0x28 stale
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-grpcroutes"}
        values: 1 1 0x28 stale
      - series: rollcall_discovery_refreshes_total{job="rollcall", instance="n1", node="n1", source="kubernetes-services", result="failure"}
        values: 0 0 1+2x28 stale
      - series: rollcall_discovery_last_success_timestamp_seconds{job="rollcall", instance="n1", node="n1", source="kubernetes-services"}
        values: 0x30 stale
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n2"}
        values: _ _ 0 1x32
    promql_expr_test:
      - expr: *first
        eval_time: 35m
        exp_samples:
          - { labels: '{alertname="RollcallKubernetesApiUnreachable"}', value: 10.5 }

  - name: without a hub, the same refusals are a ticket
    interval: 1m
    input_series:
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-pods"}
        values: 1x30 stale
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-agents"}
        values: 1x30 stale
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-services"}
        values: 1 1 0x28 stale
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-endpointslices"}
        values: 1 1 0x28 stale
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-ingresses"}
        values: 1 1 0x28 stale
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-gateways"}
        values: 1 1 0x28 stale
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-httproutes"}
        values: 1 1 0x28 stale
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-grpcroutes"}
        values: 1 1 0x28 stale
      - series: rollcall_discovery_refreshes_total{job="rollcall", instance="n1", node="n1", source="kubernetes-services", result="failure"}
        values: 0 0 1+2x28 stale
      - series: rollcall_discovery_last_success_timestamp_seconds{job="rollcall", instance="n1", node="n1", source="kubernetes-services"}
        values: 0x30 stale
    promql_expr_test:
      - expr: *first
        eval_time: 35m
        exp_samples:
          - { labels: '{alertname="RollcallKubernetesApiUnreachable"}', value: 2.5 }

  - name: so is a failing watch of Services at a hub
    interval: 1m
    input_series:
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x15
      - series: rollcall_discovery_up{job="rollcall", instance="h1", node="n1", source="kubernetes-pods"}
        values: 1x15
      - series: rollcall_discovery_up{job="rollcall", instance="h1", node="n1", source="kubernetes-services"}
        values: 1 1 0x13
    promql_expr_test:
      - expr: *first
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="RollcallKubernetesApiUnreachable"}', value: 2.5 }

  - name: or at an agent that does not report to its hub
    interval: 1m
    input_series:
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x15
      - series: rollcall_hub_expected{job="rollcall", instance="n1", node="n1"}
        values: 1x15
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-pods"}
        values: 1x15
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-services"}
        values: 1 1 0x13
    promql_expr_test:
      - expr: *first
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="RollcallKubernetesApiUnreachable"}', value: 2.5 }

  - name: and a failing watch of an agent's work
    interval: 1m
    input_series:
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x15
      - series: rollcall_hub_expected{job="rollcall", instance="n1", node="n1"}
        values: 1x15
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-pods"}
        values: 1x15
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-work"}
        values: 1 1 0x13
    promql_expr_test:
      - expr: *first
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="RollcallKubernetesApiUnreachable"}', value: 2.5 }

  - name: no hub runs, and the agent of n3 has a new address from minute 2
    interval: 1m
    input_series:
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.1.1:9850", node="n1", source="kubernetes-work"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n2.peer"}
        values: 1x15
      - series: rollcall_target_info{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n2.peer", address="10.0.2.1:9850"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n3.peer"}
        values: 1 1 0x13
      - series: rollcall_target_info{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n3.peer", address="10.0.3.1:9850"}
        values: 1x15
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.2.1:9850", node="n2", source="kubernetes-work"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.2.1:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n1.peer"}
        values: 1x15
      - series: rollcall_target_info{job="rollcall", instance="10.0.2.1:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n1.peer", address="10.0.1.1:9850"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.2.1:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n3.peer"}
        values: 1 1 0x13
      - series: rollcall_target_info{job="rollcall", instance="10.0.2.1:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n3.peer", address="10.0.3.1:9850"}
        values: 1x15
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.3.1:9850", node="n3", source="kubernetes-work"}
        values: 1 1 stale
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.3.2:9850", node="n3", source="kubernetes-work"}
        values: _ _ 1x13
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.3.2:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n1.peer"}
        values: _ _ 1x13
      - series: rollcall_target_info{job="rollcall", instance="10.0.3.2:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n1.peer", address="10.0.1.1:9850"}
        values: _ _ 1x13
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.3.2:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n2.peer"}
        values: _ _ 1x13
      - series: rollcall_target_info{job="rollcall", instance="10.0.3.2:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n2.peer", address="10.0.2.1:9850"}
        values: _ _ 1x13
    promql_expr_test:
      - expr: *first
        eval_time: 15m
        exp_samples: []

  - name: the same with IPv6, while the last scrape of the old agent lingers
    interval: 1m
    input_series:
      - series: rollcall_discovery_up{job="rollcall", instance="[fd00:1::1]:9850", node="n1", source="kubernetes-work"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="[fd00:1::1]:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n2.peer"}
        values: 1x15
      - series: rollcall_target_info{job="rollcall", instance="[fd00:1::1]:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n2.peer", address="[fd00:2::1]:9850"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="[fd00:1::1]:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n3.peer"}
        values: 1 1 0x13
      - series: rollcall_target_info{job="rollcall", instance="[fd00:1::1]:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n3.peer", address="[fd00:3::1]:9850"}
        values: 1x15
      - series: rollcall_discovery_up{job="rollcall", instance="[fd00:2::1]:9850", node="n2", source="kubernetes-work"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="[fd00:2::1]:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n1.peer"}
        values: 1x15
      - series: rollcall_target_info{job="rollcall", instance="[fd00:2::1]:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n1.peer", address="[fd00:1::1]:9850"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="[fd00:2::1]:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n3.peer"}
        values: 1 1 0x13
      - series: rollcall_target_info{job="rollcall", instance="[fd00:2::1]:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n3.peer", address="[fd00:3::1]:9850"}
        values: 1x15
      - series: rollcall_discovery_up{job="rollcall", instance="[fd00:3::1]:9850", node="n3", source="kubernetes-work"}
        values: 1 1
      - series: rollcall_discovery_up{job="rollcall", instance="[fd00:3::2]:9850", node="n3", source="kubernetes-work"}
        values: _ _ 1x13
      - series: rollcall_target_healthy{job="rollcall", instance="[fd00:3::2]:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n1.peer"}
        values: _ _ 1x13
      - series: rollcall_target_info{job="rollcall", instance="[fd00:3::2]:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n1.peer", address="[fd00:1::1]:9850"}
        values: _ _ 1x13
      - series: rollcall_target_healthy{job="rollcall", instance="[fd00:3::2]:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n2.peer"}
        values: _ _ 1x13
      - series: rollcall_target_info{job="rollcall", instance="[fd00:3::2]:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n2.peer", address="[fd00:2::1]:9850"}
        values: _ _ 1x13
    promql_expr_test:
      - expr: *first
        eval_time: 15m
        exp_samples: []

  - name: the same beside a hub that is late
    interval: 1m
    input_series:
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.1.1:9850", node="n1", source="kubernetes-work"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n2.peer"}
        values: 1x15
      - series: rollcall_target_info{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n2.peer", address="10.0.2.1:9850"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n3.peer"}
        values: 1 1 0x13
      - series: rollcall_target_info{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n3.peer", address="10.0.3.1:9850"}
        values: 1x15
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.2.1:9850", node="n2", source="kubernetes-work"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.2.1:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n1.peer"}
        values: 1x15
      - series: rollcall_target_info{job="rollcall", instance="10.0.2.1:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n1.peer", address="10.0.1.1:9850"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.2.1:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n3.peer"}
        values: 1 1 0x13
      - series: rollcall_target_info{job="rollcall", instance="10.0.2.1:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n3.peer", address="10.0.3.1:9850"}
        values: 1x15
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.3.1:9850", node="n3", source="kubernetes-work"}
        values: 1 1 stale
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.3.2:9850", node="n3", source="kubernetes-work"}
        values: _ _ 1x13
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.3.2:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n1.peer"}
        values: _ _ 1x13
      - series: rollcall_target_info{job="rollcall", instance="10.0.3.2:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n1.peer", address="10.0.1.1:9850"}
        values: _ _ 1x13
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.3.2:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n2.peer"}
        values: _ _ 1x13
      - series: rollcall_target_info{job="rollcall", instance="10.0.3.2:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n2.peer", address="10.0.2.1:9850"}
        values: _ _ 1x13
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x15
    promql_expr_test:
      - expr: *first
        eval_time: 15m
        exp_samples: []

  - name: n3 dies at minute 6
    interval: 1m
    input_series:
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.1.1:9850", node="n1", source="kubernetes-work"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n2.peer"}
        values: 1x15
      - series: rollcall_target_info{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n2.peer", address="10.0.2.1:9850"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n3.peer"}
        values: 1 1 0x13
      - series: rollcall_target_info{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n3.peer", address="10.0.3.1:9850"}
        values: 1x15
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.2.1:9850", node="n2", source="kubernetes-work"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.2.1:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n1.peer"}
        values: 1x15
      - series: rollcall_target_info{job="rollcall", instance="10.0.2.1:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n1.peer", address="10.0.1.1:9850"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.2.1:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n3.peer"}
        values: 1 1 0x13
      - series: rollcall_target_info{job="rollcall", instance="10.0.2.1:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n3.peer", address="10.0.3.1:9850"}
        values: 1x15
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.3.1:9850", node="n3", source="kubernetes-work"}
        values: 1 1 stale
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.3.2:9850", node="n3", source="kubernetes-work"}
        values: _ _ 1x3 stale
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.3.2:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n1.peer"}
        values: _ _ 1x3 stale
      - series: rollcall_target_info{job="rollcall", instance="10.0.3.2:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n1.peer", address="10.0.1.1:9850"}
        values: _ _ 1x3 stale
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.3.2:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n2.peer"}
        values: _ _ 1x3 stale
      - series: rollcall_target_info{job="rollcall", instance="10.0.3.2:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n2.peer", address="10.0.2.1:9850"}
        values: _ _ 1x3 stale
    promql_expr_test:
      - expr: *first
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="RollcallNodeUnreachable", node="n3"}', value: 7 }

  - name: n3 is cut off at minute 6, and its new agent is still scraped
    interval: 1m
    input_series:
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.1.1:9850", node="n1", source="kubernetes-work"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n2.peer"}
        values: 1x15
      - series: rollcall_target_info{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n2.peer", address="10.0.2.1:9850"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n3.peer"}
        values: 1 1 0x13
      - series: rollcall_target_info{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n3.peer", address="10.0.3.1:9850"}
        values: 1x15
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.2.1:9850", node="n2", source="kubernetes-work"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.2.1:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n1.peer"}
        values: 1x15
      - series: rollcall_target_info{job="rollcall", instance="10.0.2.1:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n1.peer", address="10.0.1.1:9850"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.2.1:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n3.peer"}
        values: 1 1 0x13
      - series: rollcall_target_info{job="rollcall", instance="10.0.2.1:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n3.peer", address="10.0.3.1:9850"}
        values: 1x15
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.3.1:9850", node="n3", source="kubernetes-work"}
        values: 1 1 stale
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.3.2:9850", node="n3", source="kubernetes-work"}
        values: _ _ 1x13
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.3.2:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n1.peer"}
        values: _ _ 1x3 0x9
      - series: rollcall_target_info{job="rollcall", instance="10.0.3.2:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n1.peer", address="10.0.1.1:9850"}
        values: _ _ 1x13
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.3.2:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n2.peer"}
        values: _ _ 1x3 0x9
      - series: rollcall_target_info{job="rollcall", instance="10.0.3.2:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n2.peer", address="10.0.2.1:9850"}
        values: _ _ 1x13
    promql_expr_test:
      - expr: *first
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="RollcallNodeUnreachable", node="n3"}', value: 7 }

  - name: its new agent loses the API server at minute 6
    interval: 1m
    input_series:
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.1.1:9850", node="n1", source="kubernetes-work"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n2.peer"}
        values: 1x15
      - series: rollcall_target_info{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n2.peer", address="10.0.2.1:9850"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n3.peer"}
        values: 1 1 0x13
      - series: rollcall_target_info{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n3.peer", address="10.0.3.1:9850"}
        values: 1x15
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.2.1:9850", node="n2", source="kubernetes-work"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.2.1:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n1.peer"}
        values: 1x15
      - series: rollcall_target_info{job="rollcall", instance="10.0.2.1:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n1.peer", address="10.0.1.1:9850"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.2.1:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n3.peer"}
        values: 1 1 0x13
      - series: rollcall_target_info{job="rollcall", instance="10.0.2.1:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n3.peer", address="10.0.3.1:9850"}
        values: 1x15
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.3.1:9850", node="n3", source="kubernetes-work"}
        values: 1 1 stale
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.3.2:9850", node="n3", source="kubernetes-work"}
        values: _ _ 1x13
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.3.2:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n1.peer"}
        values: _ _ 1x13
      - series: rollcall_target_info{job="rollcall", instance="10.0.3.2:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n1.peer", address="10.0.1.1:9850"}
        values: _ _ 1x13
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.3.2:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n2.peer"}
        values: _ _ 1x13
      - series: rollcall_target_info{job="rollcall", instance="10.0.3.2:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n2.peer", address="10.0.2.1:9850"}
        values: _ _ 1x13
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.3.2:9850", node="n3", source="kubernetes-pods"}
        values: _ _ 1x3 0x9
    promql_expr_test:
      - expr: *first
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="RollcallKubernetesApiUnreachable"}', value: 6.5 }

  - name: agents that find their own peers are always believed
    interval: 1m
    input_series:
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.1.1:9850", node="n1", source="kubernetes-agents"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n2.peer"}
        values: 1x15
      - series: rollcall_target_info{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n2.peer", address="10.0.2.1:9850"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n3.peer"}
        values: 1 1 0x13
      - series: rollcall_target_info{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n3.peer", address="10.0.3.1:9850"}
        values: 1x15
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.2.1:9850", node="n2", source="kubernetes-agents"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.2.1:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n1.peer"}
        values: 1x15
      - series: rollcall_target_info{job="rollcall", instance="10.0.2.1:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n1.peer", address="10.0.1.1:9850"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.2.1:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n3.peer"}
        values: 1 1 0x13
      - series: rollcall_target_info{job="rollcall", instance="10.0.2.1:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n3.peer", address="10.0.3.1:9850"}
        values: 1x15
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.3.1:9850", node="n3", source="kubernetes-agents"}
        values: 1 1 stale
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.3.2:9850", node="n3", source="kubernetes-agents"}
        values: _ _ 1x13
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.3.2:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n1.peer"}
        values: _ _ 1x13
      - series: rollcall_target_info{job="rollcall", instance="10.0.3.2:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n1.peer", address="10.0.1.1:9850"}
        values: _ _ 1x13
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.3.2:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n2.peer"}
        values: _ _ 1x13
      - series: rollcall_target_info{job="rollcall", instance="10.0.3.2:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n2.peer", address="10.0.2.1:9850"}
        values: _ _ 1x13
    promql_expr_test:
      - expr: *first
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="RollcallNodeUnreachable", node="n3"}', value: 3 }

  - name: no hub runs, and nothing reaches an agent that has kept its address
    interval: 1m
    input_series:
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.1.1:9850", node="n1", source="kubernetes-work"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n2.peer"}
        values: 1x15
      - series: rollcall_target_info{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n2.peer", address="10.0.2.1:9850"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n3.peer"}
        values: 1 1 0x13
      - series: rollcall_target_info{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n3.peer", address="10.0.3.1:9850"}
        values: 1x15
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.2.1:9850", node="n2", source="kubernetes-work"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.2.1:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n1.peer"}
        values: 1x15
      - series: rollcall_target_info{job="rollcall", instance="10.0.2.1:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n1.peer", address="10.0.1.1:9850"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.2.1:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n3.peer"}
        values: 1 1 0x13
      - series: rollcall_target_info{job="rollcall", instance="10.0.2.1:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n3.peer", address="10.0.3.1:9850"}
        values: 1x15
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.3.1:9850", node="n3", source="kubernetes-work"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.3.1:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n1.peer"}
        values: 1x15
      - series: rollcall_target_info{job="rollcall", instance="10.0.3.1:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n1.peer", address="10.0.1.1:9850"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.3.1:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n2.peer"}
        values: 1x15
      - series: rollcall_target_info{job="rollcall", instance="10.0.3.1:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n2.peer", address="10.0.2.1:9850"}
        values: 1x15
    promql_expr_test:
      - expr: *first
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="RollcallNodeUnreachable", node="n3"}', value: 3 }

  - name: the same, if `instance` is the node's name
    interval: 1m
    input_series:
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-work"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="rollcall-peers", source_node="n1", target="n2.peer"}
        values: 1x15
      - series: rollcall_target_info{job="rollcall", instance="n1", node="n1", service_name="rollcall-peers", source_node="n1", target="n2.peer", address="10.0.2.1:9850"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="rollcall-peers", source_node="n1", target="n3.peer"}
        values: 1 1 0x13
      - series: rollcall_target_info{job="rollcall", instance="n1", node="n1", service_name="rollcall-peers", source_node="n1", target="n3.peer", address="10.0.3.1:9850"}
        values: 1x15
      - series: rollcall_discovery_up{job="rollcall", instance="n2", node="n2", source="kubernetes-work"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="n2", node="n2", service_name="rollcall-peers", source_node="n2", target="n1.peer"}
        values: 1x15
      - series: rollcall_target_info{job="rollcall", instance="n2", node="n2", service_name="rollcall-peers", source_node="n2", target="n1.peer", address="10.0.1.1:9850"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="n2", node="n2", service_name="rollcall-peers", source_node="n2", target="n3.peer"}
        values: 1 1 0x13
      - series: rollcall_target_info{job="rollcall", instance="n2", node="n2", service_name="rollcall-peers", source_node="n2", target="n3.peer", address="10.0.3.1:9850"}
        values: 1x15
      - series: rollcall_discovery_up{job="rollcall", instance="n3", node="n3", source="kubernetes-work"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="n3", node="n3", service_name="rollcall-peers", source_node="n3", target="n1.peer"}
        values: 1x15
      - series: rollcall_target_info{job="rollcall", instance="n3", node="n3", service_name="rollcall-peers", source_node="n3", target="n1.peer", address="10.0.1.1:9850"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="n3", node="n3", service_name="rollcall-peers", source_node="n3", target="n2.peer"}
        values: 1x15
      - series: rollcall_target_info{job="rollcall", instance="n3", node="n3", service_name="rollcall-peers", source_node="n3", target="n2.peer", address="10.0.2.1:9850"}
        values: 1x15
    promql_expr_test:
      - expr: *first
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="RollcallNodeUnreachable", node="n3"}', value: 3 }

  - name: the same, if `instance` is the node's address
    interval: 1m
    input_series:
      - series: rollcall_discovery_up{job="rollcall", instance="192.0.2.1:9850", node="n1", source="kubernetes-work"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="192.0.2.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n2.peer"}
        values: 1x15
      - series: rollcall_target_info{job="rollcall", instance="192.0.2.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n2.peer", address="10.0.2.1:9850"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="192.0.2.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n3.peer"}
        values: 1 1 0x13
      - series: rollcall_target_info{job="rollcall", instance="192.0.2.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n3.peer", address="10.0.3.1:9850"}
        values: 1x15
      - series: rollcall_discovery_up{job="rollcall", instance="192.0.2.2:9850", node="n2", source="kubernetes-work"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="192.0.2.2:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n1.peer"}
        values: 1x15
      - series: rollcall_target_info{job="rollcall", instance="192.0.2.2:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n1.peer", address="10.0.1.1:9850"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="192.0.2.2:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n3.peer"}
        values: 1 1 0x13
      - series: rollcall_target_info{job="rollcall", instance="192.0.2.2:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n3.peer", address="10.0.3.1:9850"}
        values: 1x15
      - series: rollcall_discovery_up{job="rollcall", instance="192.0.2.3:9850", node="n3", source="kubernetes-work"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="192.0.2.3:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n1.peer"}
        values: 1x15
      - series: rollcall_target_info{job="rollcall", instance="192.0.2.3:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n1.peer", address="10.0.1.1:9850"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="192.0.2.3:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n2.peer"}
        values: 1x15
      - series: rollcall_target_info{job="rollcall", instance="192.0.2.3:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n2.peer", address="10.0.2.1:9850"}
        values: 1x15
    promql_expr_test:
      - expr: *first
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="RollcallNodeUnreachable", node="n3"}', value: 3 }

  - name: all agents are replaced while no hub runs, and a Service fails at minute 6
    interval: 1m
    input_series:
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.1.1:9850", node="n1", source="kubernetes-work"}
        values: 1 1 stale
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n2.peer"}
        values: 1 1 stale
      - series: rollcall_target_info{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n2.peer", address="10.0.2.1:9850"}
        values: 1 1 stale
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.1.2:9850", node="n1", source="kubernetes-work"}
        values: _ _ 1x13
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.1.2:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n2.peer"}
        values: _ _ 0x13
      - series: rollcall_target_info{job="rollcall", instance="10.0.1.2:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n2.peer", address="10.0.2.1:9850"}
        values: _ _ 1x13
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.1.2:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n3.peer"}
        values: _ _ 0x13
      - series: rollcall_target_info{job="rollcall", instance="10.0.1.2:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n3.peer", address="10.0.3.1:9850"}
        values: _ _ 1x13
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.2.1:9850", node="n2", source="kubernetes-work"}
        values: 1 1 stale
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.2.1:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n3.peer"}
        values: 1 1 stale
      - series: rollcall_target_info{job="rollcall", instance="10.0.2.1:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n3.peer", address="10.0.3.1:9850"}
        values: 1 1 stale
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.2.2:9850", node="n2", source="kubernetes-work"}
        values: _ _ 1x13
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.2.2:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n1.peer"}
        values: _ _ 0x13
      - series: rollcall_target_info{job="rollcall", instance="10.0.2.2:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n1.peer", address="10.0.1.1:9850"}
        values: _ _ 1x13
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.2.2:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n3.peer"}
        values: _ _ 0x13
      - series: rollcall_target_info{job="rollcall", instance="10.0.2.2:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n3.peer", address="10.0.3.1:9850"}
        values: _ _ 1x13
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.3.1:9850", node="n3", source="kubernetes-work"}
        values: 1 1 stale
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.3.1:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n1.peer"}
        values: 1 1 stale
      - series: rollcall_target_info{job="rollcall", instance="10.0.3.1:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n1.peer", address="10.0.1.1:9850"}
        values: 1 1 stale
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.3.2:9850", node="n3", source="kubernetes-work"}
        values: _ _ 1x13
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.3.2:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n1.peer"}
        values: _ _ 0x13
      - series: rollcall_target_info{job="rollcall", instance="10.0.3.2:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n1.peer", address="10.0.1.1:9850"}
        values: _ _ 1x13
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.3.2:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n2.peer"}
        values: _ _ 0x13
      - series: rollcall_target_info{job="rollcall", instance="10.0.3.2:9850", node="n3", service_name="rollcall-peers", source_node="n3", target="n2.peer", address="10.0.2.1:9850"}
        values: _ _ 1x13
      - series: rollcall_targets{job="rollcall", instance="10.0.1.2:9850", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", state="passing"}
        values: _ _ 1x3 0x9
      - series: rollcall_targets{job="rollcall", instance="10.0.1.2:9850", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", state="critical"}
        values: _ _ 0x3 1x9
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.1.2:9850", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", target="web.shop.svc"}
        values: _ _ 1x3 0x9
    promql_expr_test:
      - expr: *first
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web.shop.svc"}', value: 7 }
          - { labels: '{alertname="RollcallTargetDown", service_name="web.shop.svc"}', value: 7 }

  - name: n3 dies at minute 6, and its only witness has been replaced
    interval: 1m
    input_series:
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.1.1:9850", node="n1", source="kubernetes-work"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n2.peer"}
        values: 1 1 0x13
      - series: rollcall_target_info{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n2.peer", address="10.0.2.1:9850"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n4.peer"}
        values: 1x15
      - series: rollcall_target_info{job="rollcall", instance="10.0.1.1:9850", node="n1", service_name="rollcall-peers", source_node="n1", target="n4.peer", address="10.0.4.1:9850"}
        values: 1x15
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.2.1:9850", node="n2", source="kubernetes-work"}
        values: 1 1 stale
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.2.2:9850", node="n2", source="kubernetes-work"}
        values: _ _ 1x13
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.2.2:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n3.peer"}
        values: _ _ 1x3 0x9
      - series: rollcall_target_info{job="rollcall", instance="10.0.2.2:9850", node="n2", service_name="rollcall-peers", source_node="n2", target="n3.peer", address="10.0.3.1:9850"}
        values: _ _ 1x13
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.3.1:9850", node="n3", source="kubernetes-work"}
        values: 1x5 stale
      - series: rollcall_discovery_up{job="rollcall", instance="10.0.4.1:9850", node="n4", source="kubernetes-work"}
        values: 1x15
      - series: rollcall_target_healthy{job="rollcall", instance="10.0.4.1:9850", node="n4", service_name="rollcall-peers", source_node="n4", target="n1.peer"}
        values: 1x15
      - series: rollcall_target_info{job="rollcall", instance="10.0.4.1:9850", node="n4", service_name="rollcall-peers", source_node="n4", target="n1.peer", address="10.0.1.1:9850"}
        values: 1x15
    promql_expr_test:
      - expr: *first
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="RollcallNodeUnreachable", node="n3"}', value: 7 }
