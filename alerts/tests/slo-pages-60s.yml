# When the burn-rate alerts page, and when they must not, with a scrape and an evaluation every 60 s.
# Each service is a scene with three targets, unless it says otherwise. Times are minutes.

rule_files:
  - ../rollcall.rules.yml
  - ../rollcall.alerts.yml

evaluation_interval: 60s

group_eval_order:
  - rollcall-checks.rules
  - rollcall-slo.rules
  - rollcall-slo-30d.rules
  - rollcall-slo.alerts

tests:
  - name: no page begins after a recovery, for a blip, or beside RollcallCheckDown
    interval: 60s
    input_series:
      - series: rollcall_alerts_direct{job="rollcall", instance="b:8500", alert="RollcallCheckDown"}
        values: 1x180
      # All are down from 120 to 150, and the daemon sends RollcallCheckDown.
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="b:8500", check="http", service_name="direct"}
        values: 0.999x180
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="b:8500", check="http", service_name="direct", protocol="http"}
        values: 0+180x180
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="b:8500", check="http", service_name="direct", protocol="http"}
        values: 0x120 180+180x29 5400x29
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="direct", protocol="http", state="passing"}
        values: 3x119 0x29 3x30
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="direct", protocol="http", state="critical"}
        values: 0x119 3x29 0x30
      # The same from 120 to 122, and again from 124 to 125.
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="b:8500", check="http", service_name="brief"}
        values: 0.999x180
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="b:8500", check="http", service_name="brief", protocol="http"}
        values: 0+180x180
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="b:8500", check="http", service_name="brief", protocol="http"}
        values: 0x120 180 360x2 540x55
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="brief", protocol="http", state="passing"}
        values: 3x119 0x1 3x1 0 3x55
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="brief", protocol="http", state="critical"}
        values: 0x119 3x1 0x1 3 0x55
      # The rule sends it. Two recover at 140, the third at 145.
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="staggered"}
        values: 0.999x180
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="staggered", protocol="http"}
        values: 0+180x180
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="staggered", protocol="http"}
        values: 0x120 180+180x19 3660+60x4 3900x34
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="staggered", protocol="http", state="passing"}
        values: 3x119 0x19 2x4 3x35
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="staggered", protocol="http", state="critical"}
        values: 0x119 3x19 1x4 0x35
      # All fail for a minute.
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="blip"}
        values: 0.999x180
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="blip", protocol="http"}
        values: 0+180x180
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="blip", protocol="http"}
        values: 0x120 180x59
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="blip", protocol="http", state="passing"}
        values: 3x119 0 3x59
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="blip", protocol="http", state="critical"}
        values: 0x119 3 0x59
      # One is down from 120 to 145, just too short to page, and fails for a minute at 155.
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="recovered"}
        values: 0.99x180
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="http", service_name="recovered"}
        values: 1x180
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="recovered", protocol="http"}
        values: 0+180x180
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="recovered", protocol="http"}
        values: 0x120 60+60x24 1500x9 1560x24
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="recovered", protocol="http", state="passing"}
        values: 3x119 2x24 3x9 2 3x24
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="recovered", protocol="http", state="critical"}
        values: 0x119 1x24 0x9 1 0x24
      # It goes into maintenance at 145, so that its share of the hour goes on rising.
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="maintained"}
        values: 0.99x180
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="http", service_name="maintained"}
        values: 1x180
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="maintained", protocol="http"}
        values: 0+180x145 26220+120x34
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="maintained", protocol="http"}
        values: 0x120 60+60x24 1500x34
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="maintained", protocol="http", state="passing"}
        values: 3x119 2x60
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="maintained", protocol="http", state="critical"}
        values: 0x119 1x24 0x35
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="maintained", protocol="http", state="maintenance"}
        values: 0x144 1x35
      # It is removed at 145.
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="removed"}
        values: 0.99x180
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="http", service_name="removed"}
        values: 1x180
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="removed", protocol="http"}
        values: 0+180x145 26220+120x34
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="removed", protocol="http"}
        values: 0x120 60+60x24 1500x34
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="removed", protocol="http", state="passing"}
        values: 3x119 2x60
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="removed", protocol="http", state="critical"}
        values: 0x119 1x24 0x35
      # It is down until 165: one page, which ends within five minutes.
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="partial"}
        values: 0.99x180
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="http", service_name="partial"}
        values: 1x180
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="partial", protocol="http"}
        values: 0+180x180
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="partial", protocol="http"}
        values: 0x120 60+60x44 2700x14
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="partial", protocol="http", state="passing"}
        values: 3x119 2x44 3x15
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="partial", protocol="http", state="critical"}
        values: 0x119 1x44 0x15
      # The others follow from 150 to 160: the page ends before the daemon resolves its own.
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="b:8500", check="http", service_name="worse"}
        values: 0.99x180
      - series: rollcall_check_slo_configured{job="rollcall", instance="b:8500", check="http", service_name="worse"}
        values: 1x180
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="b:8500", check="http", service_name="worse", protocol="http"}
        values: 0+180x180
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="b:8500", check="http", service_name="worse", protocol="http"}
        values: 0x120 60+60x29 1980+180x9 3600x19
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="worse", protocol="http", state="passing"}
        values: 3x119 2x29 0x9 3x20
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="worse", protocol="http", state="critical"}
        values: 0x119 1x29 3x9 0x20
      # One of ten is down from 0 to 150: the slower page, which also ends within five minutes.
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="slow"}
        values: 0.99x180
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="http", service_name="slow"}
        values: 1x180
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="slow", protocol="http"}
        values: 0+600x180
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="slow", protocol="http"}
        values: 0+60x150 9000x29
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="slow", protocol="http", state="passing"}
        values: 9x149 10x30
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="slow", protocol="http", state="critical"}
        values: 1x149 0x30
      # Until 140, one fails for a minute in three without turning critical: one unbroken page.
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="flaky"}
        values: 0.999x180
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="flaky", protocol="http"}
        values: 0+180x180
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="flaky", protocol="http"}
        values: 0x120 60x2 120x2 180x2 240x2 300x2 360x2 420x41
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="flaky", protocol="http", state="passing"}
        values: 3x180
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="flaky", protocol="http", state="critical"}
        values: 0x180
      # Until 140, all are down every other minute, too short for the rule RollcallCheckDown.
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="crashing"}
        values: 0.999x180
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="crashing", protocol="http"}
        values: 0+180x180
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="crashing", protocol="http"}
        values: 0x120 180x1 360x1 540x1 720x1 900x1 1080x1 1260x1 1440x1 1620x1 1800x41
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="crashing", protocol="http", state="passing"}
        values: 3x119 0 3 0 3 0 3 0 3 0 3 0 3 0 3 0 3 0 3 0 3x41
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="crashing", protocol="http", state="critical"}
        values: 0x119 3 0 3 0 3 0 3 0 3 0 3 0 3 0 3 0 3 0 3 0x41
    promql_expr_test:
      # When each page begins.
      - expr: sum by (service_name, long) (min_over_time(timestamp(ALERTS{alertname="RollcallErrorBudgetBurn", severity="critical", alertstate="firing"})[3h:60s])) / 60
        eval_time: 180m
        exp_samples:
          - labels: '{service_name="crashing", long="1h"}'
            value: 124
          - labels: '{service_name="flaky", long="1h"}'
            value: 127
          - labels: '{service_name="partial", long="1h"}'
            value: 146
          - labels: '{service_name="worse", long="1h"}'
            value: 146
          - labels: '{service_name="slow", long="6h"}'
            value: 16
      # For how long it fires in all.
      - expr: sum by (service_name, long) (count_over_time(ALERTS{alertname="RollcallErrorBudgetBurn", severity="critical", alertstate="firing"}[3h]) * 60) / 60
        eval_time: 180m
        exp_samples:
          - labels: '{service_name="crashing", long="1h"}'
            value: 20
          - labels: '{service_name="flaky", long="1h"}'
            value: 17
          - labels: '{service_name="partial", long="1h"}'
            value: 22
          - labels: '{service_name="worse", long="1h"}'
            value: 4
          - labels: '{service_name="slow", long="6h"}'
            value: 139
      # When it fires for the last time.
      - expr: sum by (service_name, long) (max_over_time(timestamp(ALERTS{alertname="RollcallErrorBudgetBurn", severity="critical", alertstate="firing"})[3h:60s])) / 60
        eval_time: 180m
        exp_samples:
          - labels: '{service_name="crashing", long="1h"}'
            value: 143
          - labels: '{service_name="flaky", long="1h"}'
            value: 143
          - labels: '{service_name="partial", long="1h"}'
            value: 167
          - labels: '{service_name="worse", long="1h"}'
            value: 149
          - labels: '{service_name="slow", long="6h"}'
            value: 154
