# A service's labels on the alerts that are not about outages. The service dev never pages.
# The query gives every alert that has been pending or firing.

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
  - name: error budgets, with a label that changes in minute 21
    interval: 1m
    input_series:
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a", service_name="web", check="http", protocol="http"}
        values: 0+60x25
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a", service_name="web", check="http", protocol="http"}
        values: 0+30x25
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a", service_name="web", check="http"}
        values: 0.999x25
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a", service_name="dev", check="http", protocol="http"}
        values: 0+60x25
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a", service_name="dev", check="http", protocol="http"}
        values: 0+30x25
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a", service_name="dev", check="http"}
        values: 0.999x25
      # Too little for the fastest alert.
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a", service_name="web", check="slow", protocol="http"}
        values: 0+60x25
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a", service_name="web", check="slow", protocol="http"}
        values: 0+0.6x25
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a", service_name="web", check="slow"}
        values: 0.999x25
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a", service_name="dev", check="slow", protocol="http"}
        values: 0+60x25
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a", service_name="dev", check="slow", protocol="http"}
        values: 0+0.6x25
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a", service_name="dev", check="slow"}
        values: 0.999x25
      - series: rollcall_service_labels{job="rollcall", instance="a", service_name="web", team="shop"}
        values: 1x20 stale
      - series: rollcall_service_labels{job="rollcall", instance="a", service_name="web", team="data"}
        values: _x21 1x20
      - series: rollcall_service_labels{job="rollcall", instance="a", service_name="dev", team="shop"}
        values: 1x20 stale
      - series: rollcall_service_labels{job="rollcall", instance="a", service_name="dev", team="data"}
        values: _x21 1x20
      - series: rollcall_service_never_pages{job="rollcall", instance="a", service_name="dev"}
        values: 1x40
    promql_expr_test:
      - expr: &all group by (alertname, service_name, severity, long, team) (last_over_time(ALERTS{service_name!=""}[1h]))
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="RollcallErrorBudgetBurn", service_name="web", severity="critical", long="1h", team="shop"}', value: 1 }
          - { labels: '{alertname="RollcallErrorBudgetBurn", service_name="web", severity="critical", long="6h", team="shop"}', value: 1 }
          - { labels: '{alertname="RollcallErrorBudgetBurn", service_name="web", severity="warning", long="1d", team="shop"}', value: 1 }
          - { labels: '{alertname="RollcallErrorBudgetBurn", service_name="web", severity="warning", long="3d", team="shop"}', value: 1 }
          - { labels: '{alertname="RollcallErrorBudgetBurn", service_name="dev", severity="warning", long="1d", team="shop"}', value: 1 }
          - { labels: '{alertname="RollcallErrorBudgetBurn", service_name="dev", severity="warning", long="3d", team="shop"}', value: 1 }

  - name: certificates and probes, with a label that changes in minute 8
    interval: 1m
    input_series:
      - series: rollcall_target_cert_expiry_timestamp_seconds{job="rollcall", instance="a", service_name="web", check="http", protocol="http", target="t"}
        values: 86400x12
      - series: rollcall_targets{job="rollcall", instance="a", service_name="web", check="http", protocol="http", state="stale"}
        values: 1x12
      - series: rollcall_target_last_probe_timestamp_seconds{job="rollcall", instance="a", service_name="web", check="http", protocol="http", target="t"}
        values: 0x12
      - series: rollcall_check_interval_seconds{job="rollcall", instance="a", service_name="web", check="http", protocol="http"}
        values: 10x12
      - series: rollcall_target_cert_expiry_timestamp_seconds{job="rollcall", instance="a", service_name="dev", check="http", protocol="http", target="t"}
        values: 86400x12
      - series: rollcall_targets{job="rollcall", instance="a", service_name="dev", check="http", protocol="http", state="stale"}
        values: 1x12
      - series: rollcall_target_last_probe_timestamp_seconds{job="rollcall", instance="a", service_name="dev", check="http", protocol="http", target="t"}
        values: 0x12
      - series: rollcall_check_interval_seconds{job="rollcall", instance="a", service_name="dev", check="http", protocol="http"}
        values: 10x12
      - series: rollcall_target_state_changes_total{job="rollcall", instance="a", service_name="web", check="tcp", protocol="tcp", target="t"}
        values: 0+3x12
      - series: rollcall_probe_inconclusive_total{job="rollcall", instance="a", service_name="web", check="tcp", protocol="tcp"}
        values: 0+5x12
      - series: rollcall_probe_duration_seconds_count{job="rollcall", instance="a", service_name="web", check="tcp", protocol="tcp"}
        values: 0+10x12
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="a", service_name="web", check="tcp", protocol="tcp", le="0.25"}
        values: 0x12
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="a", service_name="web", check="tcp", protocol="tcp", le="0.5"}
        values: 0+10x12
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="a", service_name="web", check="tcp", protocol="tcp", le="+Inf"}
        values: 0+10x12
      - series: rollcall_check_timeout_seconds{job="rollcall", instance="a", service_name="web", check="tcp", protocol="tcp"}
        values: 0.5x12
      - series: rollcall_service_labels{job="rollcall", instance="a", service_name="web", team="shop"}
        values: 1x7 stale
      - series: rollcall_service_labels{job="rollcall", instance="a", service_name="web", team="data"}
        values: _x8 1x20
      - series: rollcall_service_labels{job="rollcall", instance="a", service_name="dev", team="shop"}
        values: 1x7 stale
      - series: rollcall_service_labels{job="rollcall", instance="a", service_name="dev", team="data"}
        values: _x8 1x20
      - series: rollcall_service_never_pages{job="rollcall", instance="a", service_name="dev"}
        values: 1x40
    promql_expr_test:
      - expr: *all
        eval_time: 12m
        exp_samples:
          - { labels: '{alertname="RollcallCertificateExpiry", service_name="web", severity="critical", team="shop"}', value: 1 }
          - { labels: '{alertname="RollcallProbesStalled", service_name="web", severity="critical", team="shop"}', value: 1 }
          - { labels: '{alertname="RollcallCertificateExpiry", service_name="web", severity="warning", team="shop"}', value: 1 }
          - { labels: '{alertname="RollcallCheckUnknown", service_name="web", severity="warning", team="shop"}', value: 1 }
          - { labels: '{alertname="RollcallCertificateExpiry", service_name="dev", severity="warning", team="shop"}', value: 1 }
          - { labels: '{alertname="RollcallCheckUnknown", service_name="dev", severity="warning", team="shop"}', value: 1 }
          - { labels: '{alertname="RollcallTargetFlapping", service_name="web", severity="warning", team="shop"}', value: 1 }
          - { labels: '{alertname="RollcallProbesInconclusive", service_name="web", severity="warning", team="shop"}', value: 1 }
          - { labels: '{alertname="RollcallProbeLatencyHigh", service_name="web", severity="warning", team="shop"}', value: 1 }
