# The recording rules: what is summed, which labels stay, and no NaN where nothing happens.

rule_files:
  - ../rollcall.rules.yml

evaluation_interval: 1m

group_eval_order:
  - rollcall-checks.rules
  - rollcall-slo.rules
  - rollcall-slo-30d.rules

tests:
  # The dead target backs off to a quarter of the probes, so 0.11 of all probes fail.
  - name: one dead instance of three reads a third for an hour, in every window
    interval: 15s
    input_series:
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http"}
        values: 900+45x244
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http"}
        values: 300+15x244
      - series: rollcall_probes_total{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="web-1"}
        values: 0+1.5x244
      - series: rollcall_probes_total{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="web-2"}
        values: 0+1.5x244
      - series: rollcall_probes_total{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="web-3"}
        values: 0+0.375x244
      - series: rollcall_probe_failures_total{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="web-3"}
        values: 0+0.375x244
    promql_expr_test:
      - expr: round(min_over_time(check:rollcall_probe_failures_per_probes:ratio_rate5m[1h]), 0.001)
        eval_time: 61m
        exp_samples: &third
          - labels: '{job="rollcall", check="http", service_name="web"}'
            value: 0.333
      - expr: round(max_over_time(check:rollcall_probe_failures_per_probes:ratio_rate5m[1h]), 0.001)
        eval_time: 61m
        exp_samples: *third
      - expr: count({__name__=~"check:rollcall_probe_failures_per_probes:ratio_rate.+"} > 0.333 < 0.334)
        eval_time: 61m
        exp_samples:
          - value: 8

  - name: the failed probes of a service in maintenance give no ratio, also after it is removed
    interval: 1m
    input_series:
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http"}
        values: 600x10 stale
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http"}
        values: 0x10 stale
      - series: rollcall_probes_total{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="web-1"}
        values: 0+6x10 stale
      - series: rollcall_probe_failures_total{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="web-1"}
        values: 0+6x10 stale
    promql_expr_test:
      - expr: '{__name__=~"check:rollcall_probe_failures_per_probes:ratio_rate.+"}'
        eval_time: 10m
        exp_samples: []
      - expr: '{__name__=~"check:rollcall_probe_failures_per_probes:ratio_rate.+"}'
        eval_time: 12m
        exp_samples: []

  # They are of an older release, and count no time.
  - name: two targets of one check, seen by two daemons, add up
    interval: 1m
    input_series:
      - series: rollcall_probes_total{job="rollcall", instance="a:8500", check="http", service_name="web", target="web-1", protocol="http"}
        values: 0+60x20
      - series: rollcall_probes_total{job="rollcall", instance="a:8500", check="http", service_name="web", target="web-2", protocol="http"}
        values: 0+60x20
      - series: rollcall_probes_total{job="rollcall", instance="b:8500", check="http", service_name="web", target="web-1", protocol="http"}
        values: 0+60x20
      - series: rollcall_probe_failures_total{job="rollcall", instance="a:8500", check="http", service_name="web", target="web-1", protocol="http"}
        values: 0x20
      - series: rollcall_probe_failures_total{job="rollcall", instance="a:8500", check="http", service_name="web", target="web-2", protocol="http"}
        values: 0+18x20
      - series: rollcall_probe_failures_total{job="rollcall", instance="b:8500", check="http", service_name="web", target="web-1", protocol="http"}
        values: 0x20
      - series: rollcall_probe_failures_by_reason_total{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", reason="status"}
        values: 0+12x20
      - series: rollcall_probe_failures_by_reason_total{job="rollcall", instance="b:8500", check="http", service_name="web", protocol="http", reason="status"}
        values: 0+6x20
      # The same check id in another service must not leak in.
      - series: rollcall_probes_total{job="rollcall", instance="a:8500", check="http", service_name="shop", target="shop-1", protocol="http"}
        values: 0+60x20
      - series: rollcall_probe_failures_total{job="rollcall", instance="a:8500", check="http", service_name="shop", target="shop-1", protocol="http"}
        values: 0+60x20
      # Both daemons export the objective; it must not add up.
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="web"}
        values: 0.99x20
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="http", service_name="web"}
        values: 1x20
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="b:8500", check="http", service_name="web"}
        values: 0.99x20
      - series: rollcall_check_slo_configured{job="rollcall", instance="b:8500", check="http", service_name="web"}
        values: 1x20
    promql_expr_test:
      - expr: check:rollcall_probes:rate5m
        eval_time: 10m
        exp_samples:
          - labels: check:rollcall_probes:rate5m{job="rollcall", check="http", service_name="web", protocol="http"}
            value: 3
          - labels: check:rollcall_probes:rate5m{job="rollcall", check="http", service_name="shop", protocol="http"}
            value: 1
      - expr: round(check_reason:rollcall_probe_failures_by_reason:rate5m, 0.001)
        eval_time: 10m
        exp_samples:
          - labels: '{job="rollcall", check="http", service_name="web", protocol="http", reason="status"}'
            value: 0.3
      - expr: round(check:rollcall_probe_failures_per_probes:ratio_rate5m, 0.001)
        eval_time: 10m
        exp_samples:
          - labels: '{job="rollcall", check="http", service_name="web"}'
            value: 0.1
          - labels: '{job="rollcall", check="http", service_name="shop"}'
            value: 1
      - expr: check:rollcall_check_slo_objective:ratio
        eval_time: 10m
        exp_samples:
          - labels: check:rollcall_check_slo_objective:ratio{job="rollcall", check="http", service_name="web"}
            value: 0.99
      # Every window has its rule, and all agree on a steady share of failures.
      - expr: count by (__name__) ({__name__=~"check:rollcall_probe_failures_per_probes:ratio_rate.+", service_name="shop"} == 1)
        eval_time: 10m
        exp_samples:
          - labels: check:rollcall_probe_failures_per_probes:ratio_rate5m
            value: 1
          - labels: check:rollcall_probe_failures_per_probes:ratio_rate30m
            value: 1
          - labels: check:rollcall_probe_failures_per_probes:ratio_rate1h
            value: 1
          - labels: check:rollcall_probe_failures_per_probes:ratio_rate2h
            value: 1
          - labels: check:rollcall_probe_failures_per_probes:ratio_rate6h
            value: 1
          - labels: check:rollcall_probe_failures_per_probes:ratio_rate1d
            value: 1
          - labels: check:rollcall_probe_failures_per_probes:ratio_rate3d
            value: 1
          - labels: check:rollcall_probe_failures_per_probes:ratio_rate30d
            value: 1

  - name: a check without probes or targets has no ratio, not NaN
    interval: 1m
    input_series:
      - series: rollcall_probes_total{job="rollcall", instance="a:8500", check="http", service_name="idle", target="idle-1", protocol="http"}
        values: 7x20
      - series: rollcall_probe_failures_total{job="rollcall", instance="a:8500", check="http", service_name="idle", target="idle-1", protocol="http"}
        values: 0x20
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="idle", protocol="http", state="passing"}
        values: 0x20
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="idle", protocol="http", state="critical"}
        values: 0x20
    promql_expr_test:
      - expr: '{__name__=~"check:rollcall_probe_failures_per_probes:ratio_rate.+"}'
        eval_time: 10m
        exp_samples: []
      - expr: check:rollcall_targets_healthy:ratio
        eval_time: 10m
        exp_samples: []
      - expr: check:rollcall_targets:sum
        eval_time: 10m
        exp_samples:
          - labels: check:rollcall_targets:sum{job="rollcall", check="http", service_name="idle", protocol="http"}
            value: 0

  - name: warning counts as healthy, critical and unknown do not
    interval: 1m
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 3x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="warning"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 3x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="unknown"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="maintenance"}
        values: 12x10
    promql_expr_test:
      - expr: check:rollcall_targets:sum
        eval_time: 5m
        exp_samples:
          - labels: check:rollcall_targets:sum{job="rollcall", check="http", service_name="web", protocol="http"}
            value: 20
      - expr: check:rollcall_targets_healthy:ratio
        eval_time: 5m
        exp_samples:
          - labels: check:rollcall_targets_healthy:ratio{job="rollcall", check="http", service_name="web", protocol="http"}
            value: 0.5

  - name: quantiles of the duration
    interval: 1m
    input_series:
      # Of 100 probes a minute, 80 take up to 0.1 s, 18 up to 0.25 s and 2 up to 0.5 s.
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", le="0.1"}
        values: 0+80x20
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", le="0.25"}
        values: 0+98x20
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", le="0.5"}
        values: 0+100x20
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", le="+Inf"}
        values: 0+100x20
    promql_expr_test:
      - expr: round(check:rollcall_probe_duration_seconds:p50_5m, 0.0001)
        eval_time: 10m
        exp_samples:
          - labels: '{job="rollcall", check="http", service_name="web", protocol="http"}'
            value: 0.0625
      - expr: round(check:rollcall_probe_duration_seconds:p95_5m, 0.0001)
        eval_time: 10m
        exp_samples:
          - labels: '{job="rollcall", check="http", service_name="web", protocol="http"}'
            value: 0.225
      - expr: round(check:rollcall_probe_duration_seconds:p99_5m, 0.0001)
        eval_time: 10m
        exp_samples:
          - labels: '{job="rollcall", check="http", service_name="web", protocol="http"}'
            value: 0.375
