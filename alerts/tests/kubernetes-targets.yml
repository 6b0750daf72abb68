# Pods, Services, annotations and readiness gates.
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
  - name: one broken pod of three, alone on its node, is not a broken workload
    interval: 1m
    input_series:
      - series: rollcall_target_healthy{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1", target="web-1.shop"}
        values: 1x5
      - series: rollcall_targets{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1", state="passing"}
        values: 1x5
      - series: rollcall_targets{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1", state="critical"}
        values: 0x5
      - series: rollcall_target_healthy{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n2", target="web-2.shop"}
        values: 1x5
      - series: rollcall_targets{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n2", state="passing"}
        values: 1x5
      - series: rollcall_targets{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n2", state="critical"}
        values: 0x5
      - series: rollcall_target_healthy{job="rollcall", instance="n3:9850", node="n3", namespace="rollcall", pod="rollcall-n3", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n3", target="web-3.shop"}
        values: 0x5
      - series: rollcall_targets{job="rollcall", instance="n3:9850", node="n3", namespace="rollcall", pod="rollcall-n3", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n3", state="passing"}
        values: 0x5
      - series: rollcall_targets{job="rollcall", instance="n3:9850", node="n3", namespace="rollcall", pod="rollcall-n3", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n3", state="critical"}
        values: 1x5
    promql_expr_test:
      - expr: group without (alertstate) (count_over_time(ALERTS{alertstate="firing", alertname!~"RollcallWatchdog|RollcallDown"}[1d]))
        eval_time: 5m
        exp_samples:
          - labels: '{alertname="RollcallTargetDown", job="rollcall", severity="warning", namespace="shop", target_namespace="shop", check="web", service_name="web.shop", node="n3", target_node="n3", target="web-3.shop", protocol="http"}'
            value: 1

  - name: two broken pods of three are one broken workload
    interval: 1m
    input_series:
      - series: rollcall_target_healthy{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1", target="web-1.shop"}
        values: 1x5
      - series: rollcall_targets{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1", state="passing"}
        values: 1x5
      - series: rollcall_targets{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1", state="critical"}
        values: 0x5
      - series: rollcall_target_healthy{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n2", target="web-2.shop"}
        values: 0x5
      - series: rollcall_targets{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n2", state="passing"}
        values: 0x5
      - series: rollcall_targets{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n2", state="critical"}
        values: 1x5
      - series: rollcall_target_healthy{job="rollcall", instance="n3:9850", node="n3", namespace="rollcall", pod="rollcall-n3", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n3", target="web-3.shop"}
        values: 0x5
      - series: rollcall_targets{job="rollcall", instance="n3:9850", node="n3", namespace="rollcall", pod="rollcall-n3", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n3", state="passing"}
        values: 0x5
      - series: rollcall_targets{job="rollcall", instance="n3:9850", node="n3", namespace="rollcall", pod="rollcall-n3", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n3", state="critical"}
        values: 1x5
    promql_expr_test:
      - expr: group without (alertstate) (count_over_time(ALERTS{alertstate="firing", alertname!~"RollcallWatchdog|RollcallDown"}[1d]))
        eval_time: 5m
        exp_samples:
          - labels: '{alertname="RollcallCheckDown", job="rollcall", severity="critical", namespace="shop", target_namespace="shop", check="web", service_name="web.shop", protocol="http"}'
            value: 1
          - labels: '{alertname="RollcallTargetDown", job="rollcall", severity="warning", namespace="shop", target_namespace="shop", check="web", service_name="web.shop", node="n2", target_node="n2", target="web-2.shop", protocol="http"}'
            value: 1
          - labels: '{alertname="RollcallTargetDown", job="rollcall", severity="warning", namespace="shop", target_namespace="shop", check="web", service_name="web.shop", node="n3", target_node="n3", target="web-3.shop", protocol="http"}'
            value: 1

  - name: a rolling update, scraped every 15 s
    interval: 15s
    input_series:
      # The old pod fails as it stops. The new one, on another node, starts for three minutes.
      - series: rollcall_target_healthy{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1", target="web-old.shop"}
        values: 1x8 0 stale
      - series: rollcall_targets{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1", state="passing"}
        values: 1x8 0 stale
      - series: rollcall_targets{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1", state="critical"}
        values: 0x8 1 stale
      - series: rollcall_probes_total{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1", target="web-old.shop"}
        values: 0+3x9 stale
      - series: rollcall_probe_failures_total{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1", target="web-old.shop"}
        values: 0x8 1 stale
      - series: rollcall_target_healthy{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n2", target="web-new.shop"}
        values: _x12 1x80
      - series: rollcall_targets{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n2", state="passing"}
        values: 0x11 1x80
      - series: rollcall_targets{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n2", state="critical"}
        values: 0x92
      - series: rollcall_targets{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n2", state="unknown"}
        values: 1x11 0x80
      - series: rollcall_target_unreachable{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n2", target="web-new.shop"}
        values: _x11 1 stale
      - series: rollcall_probes_total{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n2", target="web-new.shop"}
        values: 0x11 1+3x80
      - series: rollcall_probe_failures_total{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n2", target="web-new.shop"}
        values: 0x92
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="web", service_name="web.shop", target_namespace="shop", target_node="n2"}
        values: 0.99x92
      - series: rollcall_check_slo_configured{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="web", service_name="web.shop", target_namespace="shop", target_node="n2"}
        values: 1x92
    promql_expr_test:
      - expr: group without (alertstate) (count_over_time(ALERTS{alertstate="firing", alertname!~"RollcallWatchdog|RollcallDown"}[1d]))
        eval_time: 23m
        exp_samples: []

  - name: a rolling update, scraped every 60 s
    interval: 60s
    input_series:
      # The old pod fails as it stops. The new one, on another node, starts for three minutes.
      - series: rollcall_target_healthy{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1", target="web-old.shop"}
        values: 1x2 0 stale
      - series: rollcall_targets{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1", state="passing"}
        values: 1x2 0 stale
      - series: rollcall_targets{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1", state="critical"}
        values: 0x2 1 stale
      - series: rollcall_probes_total{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1", target="web-old.shop"}
        values: 0+12x3 stale
      - series: rollcall_probe_failures_total{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1", target="web-old.shop"}
        values: 0x2 1 stale
      - series: rollcall_target_healthy{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n2", target="web-new.shop"}
        values: _x3 1x20
      - series: rollcall_targets{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n2", state="passing"}
        values: 0x2 1x20
      - series: rollcall_targets{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n2", state="critical"}
        values: 0x23
      - series: rollcall_targets{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n2", state="unknown"}
        values: 1x2 0x20
      - series: rollcall_target_unreachable{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n2", target="web-new.shop"}
        values: _x2 1 stale
      - series: rollcall_probes_total{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n2", target="web-new.shop"}
        values: 0x2 1+12x20
      - series: rollcall_probe_failures_total{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n2", target="web-new.shop"}
        values: 0x23
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="web", service_name="web.shop", target_namespace="shop", target_node="n2"}
        values: 0.99x23
      - series: rollcall_check_slo_configured{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="web", service_name="web.shop", target_namespace="shop", target_node="n2"}
        values: 1x23
    promql_expr_test:
      - expr: group without (alertstate) (count_over_time(ALERTS{alertstate="firing", alertname!~"RollcallWatchdog|RollcallDown"}[1d]))
        eval_time: 23m
        exp_samples: []

  - name: a broken Service moves to another agent, and its alerts go on
    interval: 1m
    input_series:
      - series: rollcall_target_healthy{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="http", service_name="web.shop.svc", protocol="http", target_namespace="shop", target="web.shop.svc"}
        values: 0x4 stale
      - series: rollcall_targets{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="http", service_name="web.shop.svc", protocol="http", target_namespace="shop", state="passing"}
        values: 0x4 stale
      - series: rollcall_targets{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="http", service_name="web.shop.svc", protocol="http", target_namespace="shop", state="critical"}
        values: 1x4 stale
      - series: rollcall_target_healthy{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="http", service_name="web.shop.svc", protocol="http", target_namespace="shop", target="web.shop.svc"}
        values: _x6 0x6
      - series: rollcall_targets{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="http", service_name="web.shop.svc", protocol="http", target_namespace="shop", state="passing"}
        values: _x6 0x6
      - series: rollcall_targets{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", check="http", service_name="web.shop.svc", protocol="http", target_namespace="shop", state="critical"}
        values: _x6 1x6
    promql_expr_test:
      - expr: count(ALERTS{alertstate="firing", alertname=~"RollcallCheckDown|RollcallTargetDown"})
        eval_time: 5m45s
        exp_samples: &both
          - value: 2
      - expr: count(ALERTS{alertstate="firing", alertname=~"RollcallCheckDown|RollcallTargetDown"})
        eval_time: 6m30s
        exp_samples: *both

  - name: every alert about a target has the target's namespace
    interval: 1m
    input_series:
      - series: rollcall_probes_total{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1", target="web-1.shop"}
        values: 0+6x20
      - series: rollcall_probe_failures_total{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1", target="web-1.shop"}
        values: 0+3x20
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", target_namespace="shop", target_node="n1"}
        values: 0.99x20
      - series: rollcall_check_slo_configured{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", target_namespace="shop", target_node="n1"}
        values: 1x20
      - series: rollcall_target_state_changes_total{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1", target="web-1.shop"}
        values: 0+1x20
      - series: rollcall_target_cert_expiry_timestamp_seconds{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1", target="web-1.shop"}
        values: 9000x20
      - series: rollcall_target_last_probe_timestamp_seconds{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1", target="web-1.shop"}
        values: 0x20
      - series: rollcall_check_interval_seconds{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1"}
        values: 10x20
      - series: rollcall_check_timeout_seconds{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1"}
        values: 1x20
      - series: rollcall_probe_inconclusive_total{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1", reason="internal"}
        values: 0+6x20
      - series: rollcall_probe_duration_seconds_count{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1"}
        values: 0+12x20
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1", le="0.5"}
        values: 0+0x20
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1", le="1.0"}
        values: 0+12x20
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1", le="+Inf"}
        values: 0+12x20
    promql_expr_test:
      - expr: group without (alertstate) (count_over_time(ALERTS{alertstate="firing", alertname!~"RollcallWatchdog|RollcallDown"}[1d]))
        eval_time: 20m
        exp_samples:
          - labels: '{alertname="RollcallErrorBudgetBurn", job="rollcall", severity="critical", namespace="shop", target_namespace="shop", check="web", service_name="web.shop", long="1h", short="5m"}'
            value: 1
          - labels: '{alertname="RollcallTargetFlapping", job="rollcall", severity="warning", namespace="shop", target_namespace="shop", check="web", service_name="web.shop", node="n1", target_node="n1", target="web-1.shop", protocol="http"}'
            value: 1
          - labels: '{alertname="RollcallCertificateExpiry", job="rollcall", severity="critical", namespace="shop", target_namespace="shop", check="web", incident="certificate-9000", service_name="web.shop", node="n1", target_node="n1", target="web-1.shop"}'
            value: 1
          - labels: '{alertname="RollcallProbesStalled", job="rollcall", severity="critical", namespace="shop", target_namespace="shop", check="web", service_name="web.shop"}'
            value: 1
          - labels: '{alertname="RollcallProbesInconclusive", job="rollcall", severity="warning", namespace="shop", target_namespace="shop", check="web", service_name="web.shop", protocol="http"}'
            value: 1
          - labels: '{alertname="RollcallProbeLatencyHigh", job="rollcall", severity="warning", namespace="shop", target_namespace="shop", check="web", service_name="web.shop", protocol="http"}'
            value: 1

  - name: a pod that was never reached is no outage
    interval: 1m
    input_series:
      - series: rollcall_target_unreachable{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1", target="web-1.shop"}
        values: 1x5 stale
      - series: rollcall_targets{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1", state="unknown"}
        values: 1x5 0x4
      - series: rollcall_targets{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1", state="passing"}
        values: 0x5 1x4
      - series: rollcall_targets{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", check="web", service_name="web.shop", protocol="http", target_namespace="shop", target_node="n1", state="critical"}
        values: 0x10
    alert_rule_test:
      - eval_time: 1m45s
        alertname: RollcallPodUnreachable
        exp_alerts: []
      - eval_time: 2m
        alertname: RollcallPodUnreachable
        exp_alerts:
          - exp_labels:
              job: rollcall
              namespace: shop
              target_namespace: shop
              check: web
              service_name: web.shop
              node: n1
              target_node: n1
              target: web-1.shop
              protocol: http
              severity: warning
            exp_annotations:
              summary: rollcall has never reached web-1.shop of web.shop
              description: "Kubelet calls pod web-1.shop ready, but no probe of its http check web has ever reached it. This is not an outage: the pod is not monitored, probably because of a NetworkPolicy."
              runbook_url: docs/runbooks/RollcallPodUnreachable.md
      - eval_time: 6m
        alertname: RollcallPodUnreachable
        exp_alerts: []
    promql_expr_test:
      - expr: group without (alertstate) (count_over_time(ALERTS{alertstate="firing", alertname!~"RollcallWatchdog|RollcallDown"}[1d]))
        eval_time: 10m
        exp_samples:
          - labels: '{alertname="RollcallPodUnreachable", job="rollcall", namespace="shop", target_namespace="shop", check="web", service_name="web.shop", node="n1", target_node="n1", target="web-1.shop", protocol="http", severity="warning"}'
            value: 1

  - name: bad annotations raise one alert for each object
    interval: 1m
    input_series:
      - series: rollcall_kubernetes_invalid_annotations{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", target_namespace="shop", target_kind="Pod", target_name="web-1"}
        values: 2x4 stale
      - series: rollcall_kubernetes_invalid_annotations{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", target_namespace="shop", target_kind="Service", target_name="web"}
        values: 1x4 stale
      - series: rollcall_kubernetes_invalid_annotations{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", target_namespace="shop", target_kind="Service", target_name="web"}
        values: 1x4 stale
    alert_rule_test:
      - eval_time: 1m
        alertname: RollcallInvalidAnnotations
        exp_alerts: []
      - eval_time: 2m
        alertname: RollcallInvalidAnnotations
        exp_alerts:
          - exp_labels:
              job: rollcall
              namespace: shop
              target_namespace: shop
              node: n1
              target_kind: Pod
              target_name: web-1
              severity: warning
            exp_annotations:
              summary: An object has invalid rollcall annotations.
              description: "2 of the rollcall.dev annotations of Pod shop/web-1 cannot be used, so it is not probed as intended. Its Events say why."
              runbook_url: docs/runbooks/RollcallInvalidAnnotations.md
          - exp_labels:
              job: rollcall
              namespace: shop
              target_namespace: shop
              target_kind: Service
              target_name: web
              severity: warning
            exp_annotations:
              summary: An object has invalid rollcall annotations.
              description: "1 of the rollcall.dev annotations of Service shop/web cannot be used, so it is not probed as intended. Its Events say why."
              runbook_url: docs/runbooks/RollcallInvalidAnnotations.md
      - eval_time: 5m
        alertname: RollcallInvalidAnnotations
        exp_alerts: []

  - name: gate updates fail on n1 for good, on n2 for two minutes
    interval: 1m
    input_series:
      - series: rollcall_readiness_gate_updates_total{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", result="failure"}
        values: 0+6x15
      - series: rollcall_readiness_gate_updates_total{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", result="failure"}
        values: 0 6 12x13
      - series: rollcall_readiness_gate_updates_total{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", result="success"}
        values: 0+6x15
    alert_rule_test:
      - eval_time: 10m
        alertname: RollcallReadinessGateUpdatesFailing
        exp_alerts: []
      - eval_time: 11m
        alertname: RollcallReadinessGateUpdatesFailing
        exp_alerts:
          - exp_labels:
              job: rollcall
              instance: n1:9850
              node: n1
              severity: warning
            exp_annotations:
              summary: An agent cannot update readiness gates.
              description: "The rollcall agent on node n1 keeps failing to set the condition rollcall.dev/ready. New pods with that gate do not become ready, and failing ones stay in their Services."
              runbook_url: docs/runbooks/RollcallReadinessGateUpdatesFailing.md
    promql_expr_test:
      - expr: group without (alertstate) (count_over_time(ALERTS{alertstate="firing", alertname!~"RollcallWatchdog|RollcallDown"}[1d]))
        eval_time: 15m
        exp_samples:
          - labels: '{alertname="RollcallReadinessGateUpdatesFailing", job="rollcall", instance="n1:9850", node="n1", severity="warning"}'
            value: 1

  - name: a last ready pod is kept in
    interval: 1m
    input_series:
      - series: rollcall_readiness_gate_pods{job="rollcall", instance="n1:9850", node="n1", namespace="rollcall", pod="rollcall-n1", container="rollcall", state="last_ready"}
        values: 1x4 0x2
      - series: rollcall_readiness_gate_pods{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", state="last_ready"}
        values: 0x7
      - series: rollcall_readiness_gate_pods{job="rollcall", instance="n2:9850", node="n2", namespace="rollcall", pod="rollcall-n2", container="rollcall", state="unready"}
        values: 2x7
    alert_rule_test:
      - eval_time: 1m
        alertname: RollcallLastReadyPodKept
        exp_alerts: []
      - eval_time: 2m
        alertname: RollcallLastReadyPodKept
        exp_alerts:
          - exp_labels:
              job: rollcall
              instance: n1:9850
              node: n1
              severity: warning
            exp_annotations:
              summary: A failing pod is kept ready because it is its workload's last.
              description: "On node n1, the readiness gate keeps 1 of the failing pods in their Services, because their workloads have no other ready pod."
              runbook_url: docs/runbooks/RollcallLastReadyPodKept.md
      - eval_time: 5m
        alertname: RollcallLastReadyPodKept
        exp_alerts: []
