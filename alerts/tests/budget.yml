# The time that a check or a service has spent of its error budget, in minutes or hours.

rule_files:
  - ../rollcall.rules.yml

# The rule reads no other group, and seldom runs.
evaluation_interval: 3h

tests:
  - name: a check spends the time for which it failed, however short its history
    interval: 1m
    input_series:
      # New, and down for three of its five minutes.
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="tcp", service_name="new"}
        values: _x175 0+60x5
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="tcp", service_name="new"}
        values: _x175 0 0 0 60 120 180
      # One of three targets is down for an hour, as two daemons see it.
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="tcp", service_name="third"}
        values: 0+180x180
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="tcp", service_name="third"}
        values: 0x119 0+60x60
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="b:8500", check="tcp", service_name="third"}
        values: 0+180x180
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="b:8500", check="tcp", service_name="third"}
        values: 0x119 0+60x60
      # A job without a result until it fails.
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="heartbeat", service_name="backup"}
        values: 0x176 0+60x3
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="heartbeat", service_name="backup"}
        values: 0x176 0+60x3
      # A daemon of an older release, half of whose probes fail.
      - series: rollcall_probes_total{job="rollcall", instance="c:8500", check="tcp", service_name="old"}
        values: 0+6x180
      - series: rollcall_probe_failures_total{job="rollcall", instance="c:8500", check="tcp", service_name="old"}
        values: 0+3x180
    promql_expr_test:
      - expr: sum by (service_name) (round(check:rollcall_check_failing_seconds:increase30d / 60))
        eval_time: 3h
        exp_samples:
          - { labels: '{service_name="new"}', value: 3 }
          - { labels: '{service_name="third"}', value: 20 }
          - { labels: '{service_name="backup"}', value: 3 }
          - { labels: '{service_name="old"}', value: 90 }

  - name: what lies more than twelve hours back counts too
    interval: 1m
    input_series:
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="tcp", service_name="web"}
        values: 0+60x2880
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="tcp", service_name="web"}
        values: 0x59 0+60x240 14400x2579
    promql_expr_test:
      - expr: sum by (service_name) (round(check:rollcall_check_failing_seconds:increase30d / 3600, 0.25))
        eval_time: 48h
        exp_samples:
          - { labels: '{service_name="web"}', value: 4 }

  - name: a service spends its downtime once, however many daemons count it
    interval: 1m
    input_series:
      - series: rollcall_service_observed_seconds_total{job="rollcall", instance="a", service_name="new"}
        values: _x175 0+60x5
      - series: rollcall_service_downtime_seconds_total{job="rollcall", instance="a", service_name="new"}
        values: _x175 0 0 0 60 120 180
      - series: rollcall_service_observed_seconds_total{job="rollcall", instance="a", service_name="well"}
        values: 0+60x180
      - series: rollcall_service_downtime_seconds_total{job="rollcall", instance="a", service_name="well"}
        values: 0x180
      - series: rollcall_service_observed_seconds_total{job="rollcall", instance="a", service_name="cluster"}
        values: 0+60x180
      - series: rollcall_service_downtime_seconds_total{job="rollcall", instance="a", service_name="cluster"}
        values: 0x60 60+60x29 1800x89
      - series: rollcall_service_observed_seconds_total{job="rollcall", instance="b", service_name="cluster"}
        values: 0+60x180
      - series: rollcall_service_downtime_seconds_total{job="rollcall", instance="b", service_name="cluster"}
        values: 0x60 60+60x29 1800x89
      - series: rollcall_service_observed_seconds_total{job="rollcall", instance="c", service_name="cluster"}
        values: 0+60x180
      - series: rollcall_service_downtime_seconds_total{job="rollcall", instance="c", service_name="cluster"}
        values: 0x60 60+60x29 1800x89
      - series: rollcall_service_observed_seconds_total{job="rollcall", instance="a", service_name="restarted"}
        values: 0+60x89 0+60x90
      - series: rollcall_service_downtime_seconds_total{job="rollcall", instance="a", service_name="restarted"}
        values: 0x30 60+60x9 600x48 0x30 60+60x9 600x49
    promql_expr_test:
      - expr: sum by (service_name) (round(service:rollcall_downtime_seconds:increase30d / 60))
        eval_time: 3h
        exp_samples:
          - { labels: '{service_name="new"}', value: 3 }
          - { labels: '{service_name="well"}', value: 0 }
          - { labels: '{service_name="cluster"}', value: 30 }
          - { labels: '{service_name="restarted"}', value: 20 }

  - name: hubs that replace each other add up
    interval: 1m
    input_series:
      - series: rollcall_service_observed_seconds_total{job="rollcall", instance="hub-1", service_name="web"}
        values: 0+60x1440 stale
      - series: rollcall_service_downtime_seconds_total{job="rollcall", instance="hub-1", service_name="web"}
        values: 0x59 0+60x120 7200x1259 stale
      - series: rollcall_service_observed_seconds_total{job="rollcall", instance="hub-2", service_name="web"}
        values: 0+60x1440 stale
      - series: rollcall_service_downtime_seconds_total{job="rollcall", instance="hub-2", service_name="web"}
        values: 0x59 0+60x120 7200x1259 stale
      - series: rollcall_service_observed_seconds_total{job="rollcall", instance="hub-3", service_name="web"}
        values: _x1440 0+60x1440
      - series: rollcall_service_downtime_seconds_total{job="rollcall", instance="hub-3", service_name="web"}
        values: _x1440 0x59 0+60x120 7200x1259
      - series: rollcall_service_observed_seconds_total{job="rollcall", instance="hub-4", service_name="web"}
        values: _x1440 0+60x1440
      - series: rollcall_service_downtime_seconds_total{job="rollcall", instance="hub-4", service_name="web"}
        values: _x1440 0x59 0+60x120 7200x1259
    promql_expr_test:
      - expr: sum(round(service:rollcall_downtime_seconds:increase30d / 3600, 0.25))
        eval_time: 48h
        exp_samples:
          - { labels: '{}', value: 4 }
