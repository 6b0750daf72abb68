# With `metrics.compact`, some series are absent instead of 0. Each case gives what it would with zeros.

rule_files:
  - ../rollcall.rules.yml
  - ../rollcall.alerts.yml

evaluation_interval: 1m

group_eval_order:
  - rollcall-checks.rules
  - rollcall-slo.rules
  - rollcall-annotations.rules
  - rollcall-checks.alerts
  - rollcall-trends.alerts

tests:
  - name: unknown twice is not unknown throughout, and the alert ends with the state
    interval: 1m
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="twice", protocol="http", state="unknown"}
        values: 1x4 stale _x3 1x6
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="twice", protocol="http", state="passing"}
        values: 0x4 1x3 0x6
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="long", protocol="http", state="unknown"}
        values: 1x13 stale
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="long", protocol="http", state="passing"}
        values: 0x13 1 1
    promql_expr_test:
      - expr: count by (service_name) (ALERTS{alertname="RollcallCheckUnknown", alertstate="firing"})
        eval_time: 13m
        exp_samples:
          - { labels: '{service_name="long"}', value: 1 }
      - expr: ALERTS{alertname="RollcallCheckUnknown"}
        eval_time: 14m
        exp_samples: []

  - name: a check is not down from its first critical scrape on
    interval: 1m
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: _x4 1x4
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 1x3 0x4
    promql_expr_test:
      - expr: check:rollcall_down:group
        eval_time: 4m
        exp_samples: []
      - expr: count(ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: "{}", value: 1 }
      - expr: count(check:rollcall_down:group)
        eval_time: 7m
        exp_samples:
          - { labels: "{}", value: 1 }

  - name: one failing target of two does not give the check the time of a backoff
    interval: 1m
    input_series:
      - series: rollcall_check_interval_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http"}
        values: 30x7
      - series: rollcall_target_last_probe_timestamp_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="good"}
        values: 0x7
      - series: rollcall_target_last_probe_timestamp_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="bad"}
        values: 0x7
      - series: rollcall_probe_failures_total{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="good"}
        values: 0x7
      - series: rollcall_probe_failures_total{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="bad"}
        values: 3x7
      - series: rollcall_target_consecutive_failures{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="bad"}
        values: 3x7
    promql_expr_test:
      - expr: count(ALERTS{alertname="RollcallProbesStalled", alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - { labels: "{}", value: 1 }

  - name: with five buckets, probes near a short or a long timeout are still seen
    interval: 1m
    input_series:
      - series: rollcall_check_timeout_seconds{job="rollcall", instance="a:8500", check="http", service_name="short", protocol="http"}
        values: 1x13
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="a:8500", check="http", service_name="short", protocol="http", le="0.25"}
        values: 0+98x13
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="a:8500", check="http", service_name="short", protocol="http", le="2.5"}
        values: 0+100x13
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="a:8500", check="http", service_name="short", protocol="http", le="+Inf"}
        values: 0+100x13
      - series: rollcall_check_timeout_seconds{job="rollcall", instance="a:8500", check="http", service_name="long", protocol="http"}
        values: 15x13
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="a:8500", check="http", service_name="long", protocol="http", le="2.5"}
        values: 0+98x13
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="a:8500", check="http", service_name="long", protocol="http", le="30.0"}
        values: 0+100x13
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="a:8500", check="http", service_name="long", protocol="http", le="+Inf"}
        values: 0+100x13
    promql_expr_test:
      - expr: count(ALERTS{alertname="RollcallProbeLatencyHigh", alertstate="firing"})
        eval_time: 13m
        exp_samples:
          - { labels: "{}", value: 2 }

  - name: the passing targets of an agent without counts weigh as its instances would
    interval: 1m
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="most", protocol="http", state="critical"}
        values: 2x5
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="most", protocol="http", state="passing"}
        values: 0x5
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="most", state="critical"}
        values: 2x5
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="most", protocol="http", state="passing"}
        values: 1x5
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="few", protocol="http", state="critical"}
        values: 1x5
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="few", protocol="http", state="passing"}
        values: 0x5
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="few", state="critical"}
        values: 1x5
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="few", protocol="http", state="passing"}
        values: 2x5
    promql_expr_test:
      - expr: count by (service_name) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - { labels: '{service_name="most"}', value: 1 }

  - name: a throttled target is a ticket although its series begin with the first 429
    interval: 1m
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="warning"}
        values: _ 1x14 stale
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 1 0x14 1x3
      - series: rollcall_probe_http_responses_total{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", code="429"}
        values: _ 6+6x14 90x3
    promql_expr_test:
      - expr: ALERTS{alertname="RollcallCheckUnknown", alertstate="firing"}
        eval_time: 5m
        exp_samples: []
      - expr: count(ALERTS{alertname="RollcallCheckUnknown", alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - { labels: "{}", value: 1 }
      - expr: ALERTS{alertname="RollcallCheckUnknown"}
        eval_time: 16m
        exp_samples: []
