# Agents that report their failing checks to the hub h1, and permissions that are missing.
# The queries `first` and `minutes` give the minute in which each alert begins, and how long it fires in all.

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
  - name: an annotated check fails on all pods from minute 2 to 12, and the agents are restarted
    interval: 15s
    input_series:
      - &a1
        series: up{job="rollcall", instance="n1", node="n1"}
        values: 1x19 0x1 stale
      - &a2
        series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x100
      - &a3
        series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", state="serving"}
        values: _x9 0x39 stale
      - &a4
        series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", state="failing"}
        values: _x9 2x39 stale
      - &a5
        series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", condition="down", cause="c", pods="web-1, web-2"}
        values: _x9 135x39 stale
      - &a6
        series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="http", protocol="http", target_node="n1", state="passing"}
        values: 1x7 0x11 stale
      - &a7
        series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="http", protocol="http", target_node="n1", state="critical"}
        values: 0x7 1x11 stale
      - &a8
        series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", state="passing"}
        values: 1x7 0x11 stale
      - &a9
        series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", state="critical"}
        values: 0x7 1x11 stale
      - &a10
        series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="http", protocol="http", target_node="n1", target="web-1.shop"}
        values: 1x7 0x11 stale
      - &a11
        series: rollcall_targets{job="rollcall", instance="n2", node="n2", service_name="web.shop", target_namespace="shop", check="http", protocol="http", target_node="n2", state="passing"}
        values: 1x7 0x15 stale
      - &a12
        series: rollcall_targets{job="rollcall", instance="n2", node="n2", service_name="web.shop", target_namespace="shop", check="http", protocol="http", target_node="n2", state="critical"}
        values: 0x7 1x15 stale
      - &a13
        series: rollcall_service_instances{job="rollcall", instance="n2", node="n2", service_name="web.shop", target_namespace="shop", state="passing"}
        values: 1x7 0x15 stale
      - &a14
        series: rollcall_service_instances{job="rollcall", instance="n2", node="n2", service_name="web.shop", target_namespace="shop", state="critical"}
        values: 0x7 1x15 stale
      - &a15
        series: rollcall_target_healthy{job="rollcall", instance="n2", node="n2", service_name="web.shop", target_namespace="shop", check="http", protocol="http", target_node="n2", target="web-2.shop"}
        values: 1x7 0x15 stale
      # Their successors.
      - &a16
        series: rollcall_targets{job="rollcall", instance="n1b", node="n1", service_name="web.shop", target_namespace="shop", check="http", protocol="http", target_node="n1", state="passing"}
        values: _x25 0x22 1x52
      - &a17
        series: rollcall_targets{job="rollcall", instance="n1b", node="n1", service_name="web.shop", target_namespace="shop", check="http", protocol="http", target_node="n1", state="critical"}
        values: _x25 1x22 0x52
      - &a18
        series: rollcall_service_instances{job="rollcall", instance="n1b", node="n1", service_name="web.shop", target_namespace="shop", state="passing"}
        values: _x25 0x22 1x52
      - &a19
        series: rollcall_service_instances{job="rollcall", instance="n1b", node="n1", service_name="web.shop", target_namespace="shop", state="critical"}
        values: _x25 1x22 0x52
      - &a20
        series: rollcall_target_healthy{job="rollcall", instance="n1b", node="n1", service_name="web.shop", target_namespace="shop", check="http", protocol="http", target_node="n1", target="web-1.shop"}
        values: _x25 0x22 1x52
      - &a21
        series: rollcall_targets{job="rollcall", instance="n2b", node="n2", service_name="web.shop", target_namespace="shop", check="http", protocol="http", target_node="n2", state="passing"}
        values: _x29 0x18 1x52
      - &a22
        series: rollcall_targets{job="rollcall", instance="n2b", node="n2", service_name="web.shop", target_namespace="shop", check="http", protocol="http", target_node="n2", state="critical"}
        values: _x29 1x18 0x52
      - &a23
        series: rollcall_service_instances{job="rollcall", instance="n2b", node="n2", service_name="web.shop", target_namespace="shop", state="passing"}
        values: _x29 0x18 1x52
      - &a24
        series: rollcall_service_instances{job="rollcall", instance="n2b", node="n2", service_name="web.shop", target_namespace="shop", state="critical"}
        values: _x29 1x18 0x52
      - &a25
        series: rollcall_target_healthy{job="rollcall", instance="n2b", node="n2", service_name="web.shop", target_namespace="shop", check="http", protocol="http", target_node="n2", target="web-2.shop"}
        values: _x29 0x18 1x52
      - &a26
        series: up{job="rollcall", instance="n1b", node="n1"}
        values: _x24 1x76
    promql_expr_test:
      - expr: &first min by (alertname, service_name, check, node, long) (min_over_time(timestamp(ALERTS{alertstate="firing", alertname!="RollcallWatchdog"})[1h:15s])) / 60
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web.shop", check="available"}', value: 3.25 }
      - expr: &minutes sum by (alertname, service_name, check, node, long) (count_over_time(ALERTS{alertstate="firing", alertname!="RollcallWatchdog"}[1h])) / 4
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web.shop", check="available"}', value: 10.5 }

  - name: the same with direct delivery
    interval: 15s
    input_series: [
      *a1, *a2, *a3, *a4, *a5, *a6, *a7, *a8, *a9, *a10, *a11, *a12, *a13, *a14, *a15, *a16,
      *a17, *a18, *a19, *a20, *a21, *a22, *a23, *a24, *a25, *a26,
      { series: 'rollcall_alert_delivered{job="rollcall", instance="h1", node="n1", alert="RollcallCheckDown", service_name="web.shop", check="available", protocol="kubernetes"}', values: _x10 1x44 stale },
    ]
    promql_expr_test:
      - expr: *first
        eval_time: 25m
        exp_samples: []

  - name: a pod fails only for its agent, which leaves that to the hub until minute 15
    interval: 15s
    input_series: [
      *a2,
      { series: 'up{job="rollcall", instance="n1", node="n1"}', values: 1x100 },
      { series: 'rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="http", protocol="http", target_node="n1", state="passing"}', values: 1x7 0x92 },
      { series: 'rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="http", protocol="http", target_node="n1", state="critical"}', values: 0x7 1x92 },
      { series: 'rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", state="passing"}', values: 1x7 0x92 },
      { series: 'rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", state="critical"}', values: 0x7 1x92 },
      { series: 'rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="http", protocol="http", target_node="n1", target="web-1.shop"}', values: 1x7 0x92 },
      { series: 'rollcall_service_left_to_hub{job="rollcall", instance="n1", node="n1", service_name="web.shop"}', values: _x8 1x51 stale },
    ]
    promql_expr_test:
      - expr: *first
        eval_time: 17m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web.shop", check="http"}', value: 16 }

  - name: a workload behind a Service and an Ingress is down until minute 10
    interval: 15s
    input_series:
      - &b1
        series: up{job="rollcall", instance="n1", node="n1"}
        values: 1x100
      - &b2
        series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x100
      - &b3
        series: rollcall_hub_report_writes_total{job="rollcall", instance="n1", node="n1", result="success"}
        values: 0x7 1x92
      - &b4
        series: rollcall_hub_report_writes_total{job="rollcall", instance="n2", node="n2", result="success"}
        values: 0x7 1x92
      - &b5
        series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", state="serving"}
        values: _x9 0x30 stale
      - &b6
        series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", state="starting"}
        values: _x9 1 0x29 stale
      - &b7
        series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", state="failing"}
        values: _x9 0 1x29 stale
      - &b8
        series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", condition="down", cause="c", pods="web-1"}
        values: _x10 150x29 stale
      - &b9
        series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="http", protocol="http", target_node="n1", state="passing"}
        values: 1x7 0x31 1x60
      - &b10
        series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="http", protocol="http", target_node="n1", state="critical"}
        values: 0x7 1x31 0x60
      - &b11
        series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", state="passing"}
        values: 1x7 0x31 1x60
      - &b12
        series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", state="critical"}
        values: 0x7 1x31 0x60
      - &b13
        series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="http", protocol="http", target_node="n1", target="web-1.shop"}
        values: 1x7 0x31 1x60
      - &b14
        series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="web.shop.svc", target_namespace="shop", workload_kind="Service", state="serving"}
        values: _x9 0x30 stale
      - &b15
        series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="web.shop.svc", target_namespace="shop", workload_kind="Service", state="starting"}
        values: _x9 1 0x29 stale
      - &b16
        series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="web.shop.svc", target_namespace="shop", workload_kind="Service", state="failing"}
        values: _x9 0 1x29 stale
      - &b17
        series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="web.shop.svc", target_namespace="shop", workload_kind="Service", condition="down", cause="c"}
        values: _x10 150x29 stale
      - &b18
        series: rollcall_service_follows{job="rollcall", instance="h1", node="n1", service_name="web.shop.svc", dependency="web.shop"}
        values: _x10 1x29 stale
      - &b19
        series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", state="passing"}
        values: 1x7 0x32 1x59
      - &b20
        series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", state="critical"}
        values: 0x7 1x32 0x59
      - &b21
        series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", state="passing"}
        values: 1x7 0x32 1x59
      - &b22
        series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", state="critical"}
        values: 0x7 1x32 0x59
      - &b23
        series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", target="web.shop.svc"}
        values: 1x7 0x32 1x59
      - &b24
        series: rollcall_check_slo_objective_ratio{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http"}
        values: 0.999x100
      - &b25
        series: rollcall_check_observed_seconds_total{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http"}
        values: 0+15x100
      - &b26
        series: rollcall_check_failing_seconds_total{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http"}
        values: 0x8 15+15x32 495x58
      - &b27
        series: rollcall_targets{job="rollcall", instance="n2", node="n2", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", state="passing"}
        values: 1x7 0x33 1x58
      - &b28
        series: rollcall_targets{job="rollcall", instance="n2", node="n2", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", state="critical"}
        values: 0x7 1x33 0x58
      - &b29
        series: rollcall_service_instances{job="rollcall", instance="n2", node="n2", service_name="web.shop.svc", target_namespace="shop", state="passing"}
        values: 1x7 0x33 1x58
      - &b30
        series: rollcall_service_instances{job="rollcall", instance="n2", node="n2", service_name="web.shop.svc", target_namespace="shop", state="critical"}
        values: 0x7 1x33 0x58
      - &b31
        series: rollcall_target_healthy{job="rollcall", instance="n2", node="n2", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", target="web.shop.svc"}
        values: 1x7 0x33 1x58
      - &b32
        series: rollcall_target_state_changes_total{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", target="web.shop.svc"}
        values: 0x7 1x32 2x59
      - &b33
        series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="web.shop.ing", target_namespace="shop", workload_kind="Ingress", state="serving"}
        values: _x9 0x30 stale
      - &b34
        series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="web.shop.ing", target_namespace="shop", workload_kind="Ingress", state="starting"}
        values: _x9 1 0x29 stale
      - &b35
        series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="web.shop.ing", target_namespace="shop", workload_kind="Ingress", state="failing"}
        values: _x9 0 1x29 stale
      - &b36
        series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="web.shop.ing", target_namespace="shop", workload_kind="Ingress", condition="down", cause="c"}
        values: _x10 150x29 stale
      - &b37
        series: rollcall_service_follows{job="rollcall", instance="h1", node="n1", service_name="web.shop.ing", dependency="web.shop"}
        values: _x10 1x29 stale
      - &b38
        series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop.ing", target_namespace="shop", check="http", protocol="http", state="passing"}
        values: 1x7 0x32 1x59
      - &b39
        series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop.ing", target_namespace="shop", check="http", protocol="http", state="critical"}
        values: 0x7 1x32 0x59
      - &b40
        series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="web.shop.ing", target_namespace="shop", state="passing"}
        values: 1x7 0x32 1x59
      - &b41
        series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="web.shop.ing", target_namespace="shop", state="critical"}
        values: 0x7 1x32 0x59
      - &b42
        series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="web.shop.ing", target_namespace="shop", check="http", protocol="http", target="web.shop.ing"}
        values: 1x7 0x32 1x59
      - &b43
        series: rollcall_check_slo_objective_ratio{job="rollcall", instance="n1", node="n1", service_name="web.shop.ing", target_namespace="shop", check="http"}
        values: 0.999x100
      - &b44
        series: rollcall_check_observed_seconds_total{job="rollcall", instance="n1", node="n1", service_name="web.shop.ing", target_namespace="shop", check="http", protocol="http"}
        values: 0+15x100
      - &b45
        series: rollcall_check_failing_seconds_total{job="rollcall", instance="n1", node="n1", service_name="web.shop.ing", target_namespace="shop", check="http", protocol="http"}
        values: 0x8 15+15x32 495x58
      - &b46
        series: rollcall_targets{job="rollcall", instance="n2", node="n2", service_name="web.shop.ing", target_namespace="shop", check="http", protocol="http", state="passing"}
        values: 1x7 0x33 1x58
      - &b47
        series: rollcall_targets{job="rollcall", instance="n2", node="n2", service_name="web.shop.ing", target_namespace="shop", check="http", protocol="http", state="critical"}
        values: 0x7 1x33 0x58
      - &b48
        series: rollcall_service_instances{job="rollcall", instance="n2", node="n2", service_name="web.shop.ing", target_namespace="shop", state="passing"}
        values: 1x7 0x33 1x58
      - &b49
        series: rollcall_service_instances{job="rollcall", instance="n2", node="n2", service_name="web.shop.ing", target_namespace="shop", state="critical"}
        values: 0x7 1x33 0x58
      - &b50
        series: rollcall_target_healthy{job="rollcall", instance="n2", node="n2", service_name="web.shop.ing", target_namespace="shop", check="http", protocol="http", target="web.shop.ing"}
        values: 1x7 0x33 1x58
      - &b51
        series: rollcall_target_state_changes_total{job="rollcall", instance="n1", node="n1", service_name="web.shop.ing", target_namespace="shop", check="http", protocol="http", target="web.shop.ing"}
        values: 0x7 1x32 2x59
    promql_expr_test:
      - expr: *first
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web.shop", check="available"}', value: 3.5 }
      - expr: *minutes
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web.shop", check="available"}', value: 8 }

  - name: the same with direct delivery
    interval: 15s
    input_series: [
      *b1, *b2, *b3, *b4, *b5, *b6, *b7, *b8, *b9, *b10, *b11, *b12, *b13, *b14, *b15, *b16,
      *b17, *b18, *b19, *b20, *b21, *b22, *b23, *b24, *b25, *b26, *b27, *b28, *b29, *b30, *b31, *b32,
      *b33, *b34, *b35, *b36, *b37, *b38, *b39, *b40, *b41, *b42, *b43, *b44, *b45, *b46, *b47, *b48,
      *b49, *b50, *b51,
      { series: 'rollcall_alert_delivered{job="rollcall", instance="h1", node="n1", alert="RollcallCheckDown", service_name="web.shop", check="available", protocol="kubernetes"}', values: _x11 1x34 stale },
    ]
    promql_expr_test:
      - expr: *first
        eval_time: 25m
        exp_samples: []

  - name: one of the two agents of a Service is cut from the other nodes, and the hub has nothing to deliver
    interval: 15s
    input_series:
      - series: up{job="rollcall", instance="n1", node="n1"}
        values: 1x100
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x100
      - series: rollcall_hub_report_writes_total{job="rollcall", instance="n3", node="n3", result="success"}
        values: 0x7 1x92
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", state="passing"}
        values: 1x100
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", state="critical"}
        values: 0x100
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", state="passing"}
        values: 1x100
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", state="critical"}
        values: 0x100
      - series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", target="web.shop.svc"}
        values: 1x100
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http"}
        values: 0.999x100
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http"}
        values: 0+15x100
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http"}
        values: 0x100
      - series: rollcall_targets{job="rollcall", instance="n3", node="n3", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", state="passing"}
        values: 1x7 0x33 1x58
      - series: rollcall_targets{job="rollcall", instance="n3", node="n3", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", state="critical"}
        values: 0x7 1x33 0x58
      - series: rollcall_service_instances{job="rollcall", instance="n3", node="n3", service_name="web.shop.svc", target_namespace="shop", state="passing"}
        values: 1x7 0x33 1x58
      - series: rollcall_service_instances{job="rollcall", instance="n3", node="n3", service_name="web.shop.svc", target_namespace="shop", state="critical"}
        values: 0x7 1x33 0x58
      - series: rollcall_target_healthy{job="rollcall", instance="n3", node="n3", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", target="web.shop.svc"}
        values: 1x7 0x33 1x58
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="n3", node="n3", service_name="web.shop.svc", target_namespace="shop", check="http"}
        values: 0.999x100
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="n3", node="n3", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http"}
        values: 0+15x100
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="n3", node="n3", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http"}
        values: 0x8 15+15x33 510x57
      - series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="rollcall-peers", target="n2.peer", source_node="n1"}
        values: 1x100
      - series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="rollcall-peers", target="n3.peer", source_node="n1"}
        values: 1x8 0x30 1x60
      - series: rollcall_target_healthy{job="rollcall", instance="n2", node="n2", service_name="rollcall-peers", target="n1.peer", source_node="n2"}
        values: 1x100
      - series: rollcall_target_healthy{job="rollcall", instance="n2", node="n2", service_name="rollcall-peers", target="n3.peer", source_node="n2"}
        values: 1x8 0x30 1x60
      - series: rollcall_target_healthy{job="rollcall", instance="n3", node="n3", service_name="rollcall-peers", target="n1.peer", source_node="n3"}
        values: 1x8 0x30 1x60
      - series: rollcall_target_healthy{job="rollcall", instance="n3", node="n3", service_name="rollcall-peers", target="n2.peer", source_node="n3"}
        values: 1x8 0x30 1x60
    promql_expr_test:
      - expr: *first
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="RollcallNodeUnreachable", node="n3"}', value: 4.25 }
      - expr: *minutes
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="RollcallNodeUnreachable", node="n3"}', value: 7.25 }

  - name: a Service fails for both agents while its workload is fine
    interval: 15s
    input_series:
      - &d1
        series: up{job="rollcall", instance="n1", node="n1"}
        values: 1x100
      - &d2
        series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x100
      - &d3
        series: rollcall_hub_report_writes_total{job="rollcall", instance="n1", node="n1", result="success"}
        values: 0x7 1x92
      - &d4
        series: rollcall_hub_report_writes_total{job="rollcall", instance="n2", node="n2", result="success"}
        values: 0x8 1x91
      - &d5
        series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="web.shop.svc", target_namespace="shop", workload_kind="Service", state="serving"}
        values: _x9 0x31 stale
      - &d6
        series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="web.shop.svc", target_namespace="shop", workload_kind="Service", state="starting"}
        values: _x9 1x3 0x27 stale
      - &d7
        series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="web.shop.svc", target_namespace="shop", workload_kind="Service", state="failing"}
        values: _x9 0x3 1x27 stale
      - &d8
        series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="web.shop.svc", target_namespace="shop", workload_kind="Service", condition="down", cause="connection refused"}
        values: _x13 195x27 stale
      - &d9
        series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", state="passing"}
        values: 1x7 0x31 1x60
      - &d10
        series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", state="critical"}
        values: 0x7 1x31 0x60
      - &d11
        series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", state="passing"}
        values: 1x7 0x31 1x60
      - &d12
        series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", state="critical"}
        values: 0x7 1x31 0x60
      - &d13
        series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", target="web.shop.svc"}
        values: 1x7 0x31 1x60
      - &d14
        series: rollcall_check_slo_objective_ratio{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http"}
        values: 0.999x100
      - &d15
        series: rollcall_check_observed_seconds_total{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http"}
        values: 0+15x100
      - &d16
        series: rollcall_check_failing_seconds_total{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http"}
        values: 0x8 15+15x31 480x59
      - &d17
        series: rollcall_targets{job="rollcall", instance="n2", node="n2", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", state="passing"}
        values: 1x8 0x32 1x58
      - &d18
        series: rollcall_targets{job="rollcall", instance="n2", node="n2", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", state="critical"}
        values: 0x8 1x32 0x58
      - &d19
        series: rollcall_service_instances{job="rollcall", instance="n2", node="n2", service_name="web.shop.svc", target_namespace="shop", state="passing"}
        values: 1x8 0x32 1x58
      - &d20
        series: rollcall_service_instances{job="rollcall", instance="n2", node="n2", service_name="web.shop.svc", target_namespace="shop", state="critical"}
        values: 0x8 1x32 0x58
      - &d21
        series: rollcall_target_healthy{job="rollcall", instance="n2", node="n2", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", target="web.shop.svc"}
        values: 1x8 0x32 1x58
    alert_rule_test:
      - eval_time: 4m15s
        alertname: RollcallCheckDown
        exp_alerts: &service
          - exp_labels:
              job: rollcall
              service_name: web.shop.svc
              namespace: shop
              target_namespace: shop
              severity: critical
              check: available
              protocol: kubernetes
            exp_annotations:
              summary: web.shop.svc is down
              lasted: ""
              description: >-
                Service web.shop.svc fails for the agents that probe it. Cause: connection refused
              cause: "connection refused"
              pods: ""
              hint: ""
              since: "1970-01-01T00:03:15Z"
              link: ""
              service_description: ""
              service_runbook_url: ""
              runbook_url: "docs/runbooks/RollcallCheckDown.md"
      - eval_time: 11m30s
        alertname: RollcallCheckDown
        exp_alerts: *service
    promql_expr_test:
      - expr: *first
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web.shop.svc", check="available"}', value: 4.25 }
      - expr: *minutes
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web.shop.svc", check="available"}', value: 7.5 }

  - name: the same with direct delivery
    interval: 15s
    input_series: [
      *d1, *d2, *d3, *d4, *d5, *d6, *d7, *d8, *d9, *d10, *d11, *d12, *d13, *d14, *d15, *d16,
      *d17, *d18, *d19, *d20, *d21,
      { series: 'rollcall_alert_delivered{job="rollcall", instance="h1", node="n1", alert="RollcallCheckDown", service_name="web.shop.svc", check="available", protocol="kubernetes"}', values: _x14 1x32 stale },
    ]
    promql_expr_test:
      - expr: *first
        eval_time: 25m
        exp_samples: []

  - name: the hub is seen to know of a failing Service 75 s after the agents
    interval: 15s
    input_series:
      - series: up{job="rollcall", instance="n1", node="n1"}
        values: 1x100
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x100
      - series: rollcall_hub_report_writes_total{job="rollcall", instance="n1", node="n1", result="success"}
        values: 0x7 1x92
      - series: rollcall_hub_report_writes_total{job="rollcall", instance="n2", node="n2", result="success"}
        values: 0x7 1x92
      # With scrapes a minute apart, the first may just miss the reports.
      - series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="web.shop.svc", target_namespace="shop", workload_kind="Service", state="serving"}
        values: _x13 0x27 stale
      - series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="web.shop.svc", target_namespace="shop", workload_kind="Service", state="failing"}
        values: _x13 1x27 stale
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="web.shop.svc", target_namespace="shop", workload_kind="Service", condition="down", cause="c"}
        values: _x13 195x27 stale
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", state="passing"}
        values: 1x7 0x31 1x60
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", state="critical"}
        values: 0x7 1x31 0x60
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", state="passing"}
        values: 1x7 0x31 1x60
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", state="critical"}
        values: 0x7 1x31 0x60
      - series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", target="web.shop.svc"}
        values: 1x7 0x31 1x60
      - series: rollcall_targets{job="rollcall", instance="n2", node="n2", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", state="passing"}
        values: 1x7 0x31 1x60
      - series: rollcall_targets{job="rollcall", instance="n2", node="n2", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", state="critical"}
        values: 0x7 1x31 0x60
      - series: rollcall_service_instances{job="rollcall", instance="n2", node="n2", service_name="web.shop.svc", target_namespace="shop", state="passing"}
        values: 1x7 0x31 1x60
      - series: rollcall_service_instances{job="rollcall", instance="n2", node="n2", service_name="web.shop.svc", target_namespace="shop", state="critical"}
        values: 0x7 1x31 0x60
      - series: rollcall_target_healthy{job="rollcall", instance="n2", node="n2", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", target="web.shop.svc"}
        values: 1x7 0x31 1x60
      # A target outside Kubernetes does not wait for the hub.
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="partner", check="http", protocol="http", state="passing"}
        values: 1x7 0x31 1x60
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="partner", check="http", protocol="http", state="critical"}
        values: 0x7 1x31 0x60
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="partner", state="passing"}
        values: 1x7 0x31 1x60
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="partner", state="critical"}
        values: 0x7 1x31 0x60
      - series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="partner", check="http", protocol="http", target="partner"}
        values: 1x7 0x31 1x60
    promql_expr_test:
      - expr: *first
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web.shop.svc", check="available"}', value: 4.25 }
          - { labels: '{alertname="RollcallCheckDown", service_name="partner", check="http"}', value: 3 }
          - { labels: '{alertname="RollcallTargetDown", service_name="partner", check="http"}', value: 3 }
      - expr: *minutes
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web.shop.svc", check="available"}', value: 7.5 }
          - { labels: '{alertname="RollcallCheckDown", service_name="partner", check="http"}', value: 7.25 }
          - { labels: '{alertname="RollcallTargetDown", service_name="partner", check="http"}', value: 7 }

  - name: a Recreate rollout behind a Service takes two minutes, and the hub has nothing to deliver
    interval: 15s
    input_series:
      - series: up{job="rollcall", instance="n1", node="n1"}
        values: 1x100
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x100
      - series: rollcall_hub_report_writes_total{job="rollcall", instance="n1", node="n1", result="success"}
        values: 0x7 1x92
      - series: rollcall_hub_report_writes_total{job="rollcall", instance="n2", node="n2", result="success"}
        values: 0x7 1x92
      - series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", state="serving"}
        values: _x8 0x7 stale
      - series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", state="starting"}
        values: _x8 1x7 stale
      - series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="web.shop.svc", target_namespace="shop", workload_kind="Service", state="serving"}
        values: _x9 0x7 stale
      - series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="web.shop.svc", target_namespace="shop", workload_kind="Service", state="starting"}
        values: _x9 1x7 stale
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", state="passing"}
        values: 1x7 0x8 1x83
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", state="critical"}
        values: 0x7 1x8 0x83
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", state="passing"}
        values: 1x7 0x8 1x83
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", state="critical"}
        values: 0x7 1x8 0x83
      - series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", target="web.shop.svc"}
        values: 1x7 0x8 1x83
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http"}
        values: 0.999x100
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http"}
        values: 0+15x100
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http"}
        values: 0x8 15+15x8 135x82
      - series: rollcall_targets{job="rollcall", instance="n2", node="n2", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", state="passing"}
        values: 1x7 0x9 1x82
      - series: rollcall_targets{job="rollcall", instance="n2", node="n2", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", state="critical"}
        values: 0x7 1x9 0x82
      - series: rollcall_service_instances{job="rollcall", instance="n2", node="n2", service_name="web.shop.svc", target_namespace="shop", state="passing"}
        values: 1x7 0x9 1x82
      - series: rollcall_service_instances{job="rollcall", instance="n2", node="n2", service_name="web.shop.svc", target_namespace="shop", state="critical"}
        values: 0x7 1x9 0x82
      - series: rollcall_target_healthy{job="rollcall", instance="n2", node="n2", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", target="web.shop.svc"}
        values: 1x7 0x9 1x82
    promql_expr_test:
      - expr: *first
        eval_time: 25m
        exp_samples: []

  - name: without a hub, the agents page for a Service
    interval: 15s
    input_series:
      - &f1
        series: up{job="rollcall", instance="n1", node="n1"}
        values: 1x100
      - &f2
        series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", state="passing"}
        values: 1x7 0x31 1x60
      - &f3
        series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", state="critical"}
        values: 0x7 1x31 0x60
      - &f4
        series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", state="passing"}
        values: 1x7 0x31 1x60
      - &f5
        series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", state="critical"}
        values: 0x7 1x31 0x60
      - &f6
        series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", target="web.shop.svc"}
        values: 1x7 0x31 1x60
      - &f7
        series: rollcall_targets{job="rollcall", instance="n2", node="n2", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", state="passing"}
        values: 1x7 0x31 1x60
      - &f8
        series: rollcall_targets{job="rollcall", instance="n2", node="n2", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", state="critical"}
        values: 0x7 1x31 0x60
      - &f9
        series: rollcall_service_instances{job="rollcall", instance="n2", node="n2", service_name="web.shop.svc", target_namespace="shop", state="passing"}
        values: 1x7 0x31 1x60
      - &f10
        series: rollcall_service_instances{job="rollcall", instance="n2", node="n2", service_name="web.shop.svc", target_namespace="shop", state="critical"}
        values: 0x7 1x31 0x60
      - &f11
        series: rollcall_target_healthy{job="rollcall", instance="n2", node="n2", service_name="web.shop.svc", target_namespace="shop", check="http", protocol="http", target="web.shop.svc"}
        values: 1x7 0x31 1x60
    promql_expr_test:
      - expr: *first
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web.shop.svc", check="http"}', value: 3 }
          - { labels: '{alertname="RollcallTargetDown", service_name="web.shop.svc", check="http"}', value: 3 }
      - expr: *minutes
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web.shop.svc", check="http"}', value: 7.25 }
          - { labels: '{alertname="RollcallTargetDown", service_name="web.shop.svc", check="http"}', value: 7 }

  - name: so they do beside a hub that gets no reports
    interval: 15s
    input_series: [
      *f1, *f2, *f3, *f4, *f5, *f6, *f7, *f8, *f9, *f10, *f11,
      { series: 'rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}', values: 1x100 },
      { series: 'rollcall_hub_report_writes_total{job="rollcall", instance="n1", node="n1", result="success"}', values: 0x100 },
      { series: 'rollcall_hub_report_writes_total{job="rollcall", instance="n2", node="n2", result="success"}', values: 0x100 },
    ]
    promql_expr_test:
      - expr: *first
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web.shop.svc", check="http"}', value: 3 }
          - { labels: '{alertname="RollcallTargetDown", service_name="web.shop.svc", check="http"}', value: 3 }
      - expr: *minutes
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web.shop.svc", check="http"}', value: 7.25 }
          - { labels: '{alertname="RollcallTargetDown", service_name="web.shop.svc", check="http"}', value: 7 }

  - name: and when the hub that they report to is gone
    interval: 15s
    input_series: [
      *f1, *f2, *f3, *f4, *f5, *f6, *f7, *f8, *f9, *f10, *f11,
      { series: 'rollcall_hub_report_writes_total{job="rollcall", instance="n1", node="n1", result="success"}', values: 0x7 1x92 },
      { series: 'rollcall_hub_report_writes_total{job="rollcall", instance="n2", node="n2", result="success"}', values: 0x7 1x92 },
    ]
    promql_expr_test:
      - expr: *first
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web.shop.svc", check="http"}', value: 3 }
          - { labels: '{alertname="RollcallTargetDown", service_name="web.shop.svc", check="http"}', value: 3 }
      - expr: *minutes
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web.shop.svc", check="http"}', value: 7.25 }
          - { labels: '{alertname="RollcallTargetDown", service_name="web.shop.svc", check="http"}', value: 7 }

  - name: unless they have delivered the alerts themselves
    interval: 15s
    input_series: [
      *f1, *f2, *f3, *f4, *f5, *f6, *f7, *f8, *f9, *f10, *f11,
      { series: 'rollcall_alert_delivered{job="rollcall", instance="n1", node="n1", alert="RollcallCheckDown", service_name="web.shop.svc", check="http", protocol="http"}', values: _x9 1x36 stale },
      { series: 'rollcall_alert_delivered{job="rollcall", instance="n1", node="n1", alert="RollcallTargetDown", service_name="web.shop.svc", check="http", protocol="http", target="web.shop.svc"}', values: _x9 1x30 stale },
      { series: 'rollcall_alert_delivered{job="rollcall", instance="n2", node="n2", alert="RollcallCheckDown", service_name="web.shop.svc", check="http", protocol="http"}', values: _x9 1x36 stale },
      { series: 'rollcall_alert_delivered{job="rollcall", instance="n2", node="n2", alert="RollcallTargetDown", service_name="web.shop.svc", check="http", protocol="http", target="web.shop.svc"}', values: _x9 1x30 stale },
    ]
    promql_expr_test:
      - expr: *first
        eval_time: 25m
        exp_samples: []

  - name: refusals are one ticket, which outlasts a restart from minute 6 to 8
    interval: 15s
    input_series:
      - series: up{job="rollcall", instance="n1", node="n1"}
        values: 1x100
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x100
      - series: rollcall_kubernetes_forbidden{job="rollcall", instance="n1", node="n1", resource="services"}
        values: _x4 1x19 stale
      - series: rollcall_kubernetes_forbidden{job="rollcall", instance="n1", node="n1", resource="httproutes"}
        values: _x4 1x19 stale
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-services"}
        values: 1x3 0x19 stale
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-pods"}
        values: 1x23 stale
      - series: rollcall_kubernetes_forbidden{job="rollcall", instance="h1", node="n1", resource="leases"}
        values: _x4 1x15 stale
      - series: rollcall_discovery_up{job="rollcall", instance="h1", node="n1", source="kubernetes-hubs"}
        values: 1x3 0x15 1x80
      - series: rollcall_discovery_up{job="rollcall", instance="h1", node="n1", source="kubernetes-pods"}
        values: 1x100
      # The successor of n1 may watch nothing at all.
      - series: rollcall_kubernetes_forbidden{job="rollcall", instance="n1b", node="n1", resource="services"}
        values: _x32 1x15 stale
      - series: rollcall_kubernetes_forbidden{job="rollcall", instance="n1b", node="n1", resource="pods"}
        values: _x32 1x15 stale
      - series: rollcall_discovery_up{job="rollcall", instance="n1b", node="n1", source="kubernetes-services"}
        values: _x32 0x15 1x52
      - series: rollcall_discovery_up{job="rollcall", instance="n1b", node="n1", source="kubernetes-pods"}
        values: _x32 0x15 1x52
      - series: rollcall_kubernetes_forbidden{job="rollcall", instance="n2", node="n2", resource="services"}
        values: _x4 1x19 stale
    alert_rule_test:
      - eval_time: 2m45s
        alertname: RollcallKubernetesForbidden
        exp_alerts: []
      - eval_time: 3m
        alertname: RollcallKubernetesForbidden
        exp_alerts:
          - exp_labels:
              job: rollcall
              severity: warning
            exp_annotations:
              summary: "A Kubernetes permission is missing."
              description: "The Kubernetes API refuses rollcall agents or hubs access to httproutes, leases, services. Failures may go unnoticed."
              runbook_url: "docs/runbooks/RollcallKubernetesForbidden.md"
    promql_expr_test:
      - expr: *first
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="RollcallKubernetesForbidden"}', value: 3 }
      - expr: *minutes
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="RollcallKubernetesForbidden"}', value: 14 }

  - name: a lasting refusal does not hide that the API server is away from minute 5 to 8
    interval: 15s
    input_series:
      - series: up{job="rollcall", instance="n1", node="n1"}
        values: 1x100
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x100
      - series: rollcall_kubernetes_forbidden{job="rollcall", instance="n1", node="n1", resource="httproutes"}
        values: 1x100
      - series: rollcall_kubernetes_forbidden{job="rollcall", instance="n1", node="n1", resource="leases"}
        values: 1x100
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-pods"}
        values: 1x19 0x11 1x68
      - series: rollcall_discovery_up{job="rollcall", instance="n1", node="n1", source="kubernetes-services"}
        values: 1x19 0x11 1x68
    promql_expr_test:
      - expr: *first
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="RollcallKubernetesForbidden"}', value: 2 }
          - { labels: '{alertname="RollcallKubernetesApiUnreachable"}', value: 5.5 }
      - expr: *minutes
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="RollcallKubernetesForbidden"}', value: 23.25 }
          - { labels: '{alertname="RollcallKubernetesApiUnreachable"}', value: 2.5 }
