# When the rules stand down for a daemon's own alerts, and when they end.

rule_files:
  - ../rollcall.rules.yml
  - ../rollcall.alerts.yml

evaluation_interval: 15s

group_eval_order:
  - rollcall-checks.rules
  - rollcall-annotations.rules
  - rollcall-checks.alerts
  - rollcall-trends.alerts

tests:
  - name: a rule stands down for the alert that was delivered, and for no other
    interval: 1m
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 1x6
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 0x6
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="db", protocol="http", state="critical"}
        values: 1x6
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="db", protocol="http", state="passing"}
        values: 0x6
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="web-1"}
        values: 0x6
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="web-2"}
        values: 0x6
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="http", service_name="db", protocol="http", target="db-1"}
        values: 0x6
      - series: rollcall_alert_delivered{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", alert="RollcallCheckDown"}
        values: 1x6
      - series: rollcall_alert_delivered{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", alert="RollcallTargetDown", target="web-1"}
        values: 1x6
      - series: rollcall_alert_delivered{job="rollcall", instance="a:8500", check="http", service_name="db", protocol="http", alert="RollcallTargetDown", target="db-1"}
        values: 1x6
      - series: rollcall_alerts_direct{job="rollcall", instance="a:8500", alert="RollcallCheckDown"}
        values: 1x6
    promql_expr_test:
      - expr: count by (service_name) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{service_name="db"}', value: 1 }
      - expr: count by (target) (ALERTS{alertname="RollcallTargetDown", alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{target="web-2"}', value: 1 }

  - name: what one daemon has delivered about its own instances does not cover those of another
    interval: 1m
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 1x6
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 0x6
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 1x6
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 0x6
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="web"}
        values: 0x6
      - series: rollcall_target_healthy{job="rollcall", instance="b:8500", check="http", service_name="web", protocol="http", target="web"}
        values: 0x6
      - series: rollcall_alert_delivered{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", alert="RollcallCheckDown"}
        values: 1x6
      - series: rollcall_alert_delivered{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", alert="RollcallTargetDown", target="web"}
        values: 1x6
    promql_expr_test:
      - expr: count by (service_name) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{service_name="web"}', value: 1 }
      - expr: count by (target) (ALERTS{alertname="RollcallTargetDown", alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{target="web"}', value: 1 }

  - name: one daemon pages for a shared check, and the rule does if none has
    interval: 1m
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 1x6
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 0x6
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 1x6
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 0x6
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="db", protocol="http", state="critical"}
        values: 1x6
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="db", protocol="http", state="passing"}
        values: 0x6
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="db", protocol="http", state="critical"}
        values: 1x6
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="db", protocol="http", state="passing"}
        values: 0x6
      - series: rollcall_alert_delivered{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", alert="RollcallCheckDown"}
        values: 1x6
      - series: rollcall_cluster_joined{job="rollcall", instance="a:8500"}
        values: 1x6
    promql_expr_test:
      - expr: count by (service_name) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{service_name="db"}', value: 1 }

  - name: delivery is seen a scrape after the verdict, ends at minute 5 and is back at minute 8
    interval: 1m
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 1x11 0x2
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 0x11 1x2
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="web-1"}
        values: 0x11 1x2
      - series: rollcall_alert_delivered{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", alert="RollcallCheckDown"}
        values: _ 1x3 stale _ _ 1x3 stale
      - series: rollcall_alert_delivered{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", alert="RollcallTargetDown", target="web-1"}
        values: _ 1x3 stale _ _ 1x3 stale
    promql_expr_test:
      - expr: count by (service_name) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 1m
        exp_samples: []
      - expr: count by (service_name) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 5m45s
        exp_samples: []
      - expr: count by (service_name) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - { labels: '{service_name="web"}', value: 1 }
      - expr: count by (service_name) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 11m45s
        exp_samples:
          - { labels: '{service_name="web"}', value: 1 }
      - expr: count by (service_name) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - { labels: '{service_name="web"}', value: 1 }
      - expr: count by (service_name) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 12m15s
        exp_samples: []
      - expr: count by (target) (ALERTS{alertname="RollcallTargetDown", alertstate="firing"})
        eval_time: 1m
        exp_samples: []
      - expr: count by (target) (ALERTS{alertname="RollcallTargetDown", alertstate="firing"})
        eval_time: 5m45s
        exp_samples: []
      - expr: count by (target) (ALERTS{alertname="RollcallTargetDown", alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - { labels: '{target="web-1"}', value: 1 }
      - expr: count by (target) (ALERTS{alertname="RollcallTargetDown", alertstate="firing"})
        eval_time: 11m45s
        exp_samples:
          - { labels: '{target="web-1"}', value: 1 }
      - expr: count by (target) (ALERTS{alertname="RollcallTargetDown", alertstate="firing"})
        eval_time: 12m
        exp_samples: []

  - name: maintenance from minute 3 on ends the ticket after the evaluation that says so, and then the page
    interval: 1m
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 1x2 0x3
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 0x6
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="maintenance"}
        values: 0x2 1x3
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="web-1"}
        values: 0x2 stale
    promql_expr_test:
      - expr: count by (service_name) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 2m45s
        exp_samples:
          - { labels: '{service_name="web"}', value: 1 }
      - expr: count by (service_name) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 3m15s
        exp_samples:
          - { labels: '{service_name="web"}', value: 1 }
      - expr: count by (service_name) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 3m30s
        exp_samples: []
      - expr: count by (target) (ALERTS{alertname="RollcallTargetDown", alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - { labels: '{target="web-1"}', value: 1 }
      - expr: count by (target) (ALERTS{alertname="RollcallTargetDown", alertstate="firing"})
        eval_time: 3m15s
        exp_samples: []

  - name: the majority is back at minute 3; the page waits for the last target, but not for ever
    interval: 1m
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 3x2 1 0x3
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 0x2 2 3x3
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="db", protocol="http", state="critical"}
        values: 3x2 1x4
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="db", protocol="http", state="passing"}
        values: 0x2 2x4
    promql_expr_test:
      - expr: count by (service_name) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 3m45s
        exp_samples:
          - { labels: '{service_name="web"}', value: 1 }
          - { labels: '{service_name="db"}', value: 1 }
      - expr: count by (service_name) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - { labels: '{service_name="db"}', value: 1 }
      - expr: count by (service_name) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 4m30s
        exp_samples: []

  - name: a failure soon after a recovery does not bring the page back at once
    interval: 1m
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 3x2 0 1x3
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 0x2 3 2x3
    promql_expr_test:
      - expr: count by (service_name) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 3m
        exp_samples: []
      - expr: count by (service_name) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 4m
        exp_samples: []
      - expr: count by (service_name) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 5m15s
        exp_samples: []

  - name: the daemon with the failing targets is lost at minute 3, and another has a healthy one
    interval: 1m
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 2x2 stale
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 0x2 stale
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="web-1"}
        values: 0x2 stale
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 0x8
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 1x8
    promql_expr_test:
      - expr: count by (service_name) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{service_name="web"}', value: 1 }
      - expr: count by (service_name) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 5m30s
        exp_samples: []
      - expr: count by (target) (ALERTS{alertname="RollcallTargetDown", alertstate="firing"})
        eval_time: 4m15s
        exp_samples:
          - { labels: '{target="web-1"}', value: 1 }
      - expr: count by (target) (ALERTS{alertname="RollcallTargetDown", alertstate="firing"})
        eval_time: 4m45s
        exp_samples: []

  - name: a target moves at minute 3, and its heir finds it healthy
    interval: 1m
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 1x2 stale
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 0x2 stale
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="web-1"}
        values: 0x2 stale
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: _x3 0x3
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="web", protocol="http", state="unknown"}
        values: _x3 1 0x2
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: _x3 0 1x2
      - series: rollcall_target_healthy{job="rollcall", instance="b:8500", check="http", service_name="web", protocol="http", target="web-1"}
        values: _x4 1x2
    promql_expr_test:
      - expr: count by (service_name) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 3m45s
        exp_samples:
          - { labels: '{service_name="web"}', value: 1 }
      - expr: count by (service_name) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - { labels: '{service_name="web"}', value: 1 }
      - expr: count by (service_name) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 4m15s
        exp_samples: []
      - expr: count by (target) (ALERTS{alertname="RollcallTargetDown", alertstate="firing"})
        eval_time: 3m45s
        exp_samples:
          - { labels: '{target="web-1"}', value: 1 }
      - expr: count by (target) (ALERTS{alertname="RollcallTargetDown", alertstate="firing"})
        eval_time: 4m
        exp_samples: []

  - name: the failing targets are replaced at minute 3, and no ticket outlasts the page that mutes it
    interval: 1m
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 2x2 0x3
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 0x2 2x3
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="old-1"}
        values: 0x2 stale
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="old-2"}
        values: 0x2 stale
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="new-1"}
        values: _x3 1x3
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="new-2"}
        values: _x3 1x3
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing", check="http"})
        eval_time: 2m45s
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown"}', value: 1 }
          - { labels: '{alertname="RollcallTargetDown"}', value: 2 }
      - expr: count by (alertname) (ALERTS{alertstate="firing", check="http"})
        eval_time: 3m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown"}', value: 1 }
      - expr: count by (alertname) (ALERTS{alertstate="firing", check="http"})
        eval_time: 3m15s
        exp_samples: []

  - name: the timeouts of an outage, which ends at minute 8, raise no ticket after it
    interval: 1m
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 1x7 0x12
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 0x7 1x12
      - series: rollcall_check_timeout_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http"}
        values: 2x20
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", le="1.0"}
        values: 0x8 6+6x11
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", le="2.5"}
        values: 0+6x20
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", le="+Inf"}
        values: 0+6x20
    promql_expr_test:
      - expr: count by (service_name) (ALERTS{alertname="RollcallProbeLatencyHigh", alertstate="firing"})
        eval_time: 11m30s
        exp_samples: []
      - expr: count by (service_name) (ALERTS{alertname="RollcallProbeLatencyHigh", alertstate="firing"})
        eval_time: 20m
        exp_samples: []

  - name: of two certificates that expire, the rules take the one that was not delivered
    interval: 1m
    input_series:
      - series: rollcall_target_cert_expiry_timestamp_seconds{job="rollcall", instance="a:8500", check="tls", service_name="web", protocol="certificate", target="w1"}
        values: 86400x90
      - series: rollcall_target_cert_expiry_timestamp_seconds{job="rollcall", instance="a:8500", check="tls", service_name="web", protocol="certificate", target="w2"}
        values: 86400x90
      - series: rollcall_alert_delivered{job="rollcall", instance="a:8500", alert="RollcallCertificateExpiry", check="tls", service_name="web", target="w1"}
        values: 1x90
    promql_expr_test:
      - expr: count by (target) (ALERTS{alertname="RollcallCertificateExpiry", alertstate="firing"})
        eval_time: 70m
        exp_samples:
          - { labels: '{target="w2"}', value: 2 }

  - name: a six-day certificate with two days left does not page while a restarted daemon has not seen it again
    interval: 1m
    input_series:
      - series: rollcall_target_cert_expiry_timestamp_seconds{job="rollcall", instance="a:8500", check="tls", service_name="web", protocol="certificate", target="w1"}
        values: 172800x90
      - series: rollcall_target_cert_lifetime_seconds{job="rollcall", instance="a:8500", check="tls", service_name="web", protocol="certificate", target="w1"}
        values: 576000x10
    promql_expr_test:
      - expr: ALERTS{alertname="RollcallCertificateExpiry"}
        eval_time: 70m
        exp_samples: []
