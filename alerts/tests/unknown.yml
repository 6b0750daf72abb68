# Checks whose targets stay unknown or stale.

rule_files:
  - ../rollcall.rules.yml
  - ../rollcall.alerts.yml

evaluation_interval: 1m

group_eval_order:
  - rollcall-checks.rules
  - rollcall-annotations.rules
  - rollcall-checks.alerts
  - rollcall-trends.alerts

tests:
  - name: stale at once, unknown if probes are inconclusive or after ten minutes
    interval: 1m
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="stale", protocol="http", state="stale"}
        values: 2x5 0x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="unresolved", protocol="http", state="unknown"}
        values: 1x16
      - series: rollcall_probe_inconclusive_total{job="rollcall", instance="a:8500", check="http", service_name="unresolved", protocol="http", reason="dns"}
        values: 0+6x16
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="starting", protocol="http", state="unknown"}
        values: 1x8 0x7
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="never", protocol="http", state="unknown"}
        values: 1x16
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="heartbeat", service_name="monthly", protocol="ttl", state="unknown"}
        values: 1x16
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="rolling", protocol="http", state="unknown"}
        values: 1x4 0 1x4 0 1x4
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="firewalled", protocol="http", state="unknown"}
        values: 1x16
      - series: rollcall_target_unreachable{job="rollcall", instance="a:8500", check="http", service_name="firewalled", protocol="http", target="pod"}
        values: 1x16
    alert_rule_test:
      - eval_time: 1m
        alertname: RollcallCheckUnknown
        exp_alerts: []
      - eval_time: 2m
        alertname: RollcallCheckUnknown
        exp_alerts:
          - exp_labels:
              job: rollcall
              check: http
              service_name: stale
              protocol: http
              severity: warning
            exp_annotations:
              summary: stale cannot be checked
              description: "2 of the targets of http check http of service stale stay unknown or stale, or answer only 429. Their failure would go unnoticed."
              runbook_url: docs/runbooks/RollcallCheckUnknown.md
    promql_expr_test:
      - expr: count by (service_name) (ALERTS{alertname="RollcallCheckUnknown", alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - { labels: '{service_name="unresolved"}', value: 1 }
      - expr: count by (service_name) (ALERTS{alertname="RollcallCheckUnknown", alertstate="firing"})
        eval_time: 11m
        exp_samples:
          - { labels: '{service_name="unresolved"}', value: 1 }
      - expr: count by (service_name) (ALERTS{alertname="RollcallCheckUnknown", alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - { labels: '{service_name="unresolved"}', value: 1 }
          - { labels: '{service_name="never"}', value: 1 }

  - name: the rule stands down for what was delivered, unless it fires already
    interval: 1m
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="stale"}
        values: 1x8
      - series: rollcall_alert_delivered{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", alert="RollcallCheckUnknown"}
        values: 1x8
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="late", protocol="http", state="stale"}
        values: 1x8
      - series: rollcall_alert_delivered{job="rollcall", instance="a:8500", check="http", service_name="late", protocol="http", alert="RollcallCheckUnknown"}
        values: _x4 1x4
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="other", protocol="http", state="stale"}
        values: 1x8
      - series: rollcall_alert_delivered{job="rollcall", instance="a:8500", check="http", service_name="other", protocol="http", alert="RollcallCheckDown"}
        values: 1x8
    promql_expr_test:
      - expr: count by (service_name) (ALERTS{alertname="RollcallCheckUnknown", alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - { labels: '{service_name="late"}', value: 1 }
          - { labels: '{service_name="other"}', value: 1 }

  - name: a target that keeps answering 429, but not one that is slow or is throttled for a moment
    interval: 1m
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="throttled", protocol="http", state="warning"}
        values: 0 1x14 0x4
      - series: rollcall_probe_http_responses_total{job="rollcall", instance="a:8500", check="http", service_name="throttled", protocol="http", code="429"}
        values: 0+6x20
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="slow", protocol="http", state="warning"}
        values: 1x20
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="burst", protocol="http", state="warning"}
        values: 0 1 1 0x17
      - series: rollcall_probe_http_responses_total{job="rollcall", instance="a:8500", check="http", service_name="burst", protocol="http", code="429"}
        values: 0 6 12x18
    promql_expr_test:
      - expr: count by (service_name) (ALERTS{alertname="RollcallCheckUnknown", alertstate="firing"})
        eval_time: 5m
        exp_samples: []
      - expr: count by (service_name) (ALERTS{alertname="RollcallCheckUnknown", alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - { labels: '{service_name="throttled"}', value: 1 }
      - expr: count by (service_name) (ALERTS{alertname="RollcallCheckUnknown", alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - { labels: '{service_name="throttled"}', value: 1 }
      - expr: count by (service_name) (ALERTS{alertname="RollcallCheckUnknown", alertstate="firing"})
        eval_time: 16m
        exp_samples: []
