# When the burn-rate alerts page, and when they must not, with a scrape and an evaluation every 15 s.
# Each service is a scene with three targets, unless it says otherwise. Times are minutes.

rule_files:
  - ../rollcall.rules.yml
  - ../rollcall.alerts.yml

evaluation_interval: 15s

group_eval_order:
  - rollcall-checks.rules
  - rollcall-slo.rules
  - rollcall-slo-30d.rules
  - rollcall-slo.alerts

tests:
  - name: no page begins after a recovery, for a blip, or beside RollcallCheckDown
    interval: 15s
    input_series:
      - series: rollcall_alerts_direct{job="rollcall", instance="b:8500", alert="RollcallCheckDown"}
        values: 1x720
      # All are down from 120 to 150, and the daemon sends RollcallCheckDown.
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="b:8500", check="http", service_name="direct"}
        values: 0.999x720
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="b:8500", check="http", service_name="direct", protocol="http"}
        values: 0+45x720
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="b:8500", check="http", service_name="direct", protocol="http"}
        values: 0x480 45+45x119 5400x119
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="direct", protocol="http", state="passing"}
        values: 3x479 0x119 3x120
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="direct", protocol="http", state="critical"}
        values: 0x479 3x119 0x120
      # The same from 120 to 122, and again from 124 to 125.
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="b:8500", check="http", service_name="brief"}
        values: 0.999x720
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="b:8500", check="http", service_name="brief", protocol="http"}
        values: 0+45x720
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="b:8500", check="http", service_name="brief", protocol="http"}
        values: 0x480 45+45x7 360x7 405+45x3 540x219
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="brief", protocol="http", state="passing"}
        values: 3x479 0x7 3x7 0x3 3x220
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="brief", protocol="http", state="critical"}
        values: 0x479 3x7 0x7 3x3 0x220
      # The rule sends it. Two recover at 140, the third at 145.
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="staggered"}
        values: 0.999x720
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="staggered", protocol="http"}
        values: 0+45x720
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="staggered", protocol="http"}
        values: 0x480 45+45x79 3615+15x19 3900x139
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="staggered", protocol="http", state="passing"}
        values: 3x479 0x79 2x19 3x140
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="staggered", protocol="http", state="critical"}
        values: 0x479 3x79 1x19 0x140
      # All fail for a minute.
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="blip"}
        values: 0.999x720
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="blip", protocol="http"}
        values: 0+45x720
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="blip", protocol="http"}
        values: 0x480 45+45x3 180x235
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="blip", protocol="http", state="passing"}
        values: 3x479 0x3 3x236
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="blip", protocol="http", state="critical"}
        values: 0x479 3x3 0x236
      # One is down from 120 to 145, just too short to page, and fails for a minute at 155.
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="recovered"}
        values: 0.99x720
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="http", service_name="recovered"}
        values: 1x720
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="recovered", protocol="http"}
        values: 0+45x720
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="recovered", protocol="http"}
        values: 0x480 15+15x99 1500x39 1515+15x3 1560x95
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="recovered", protocol="http", state="passing"}
        values: 3x479 2x99 3x39 2x3 3x96
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="recovered", protocol="http", state="critical"}
        values: 0x479 1x99 0x39 1x3 0x96
      # It goes into maintenance at 145, so that its share of the hour goes on rising.
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="maintained"}
        values: 0.99x720
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="http", service_name="maintained"}
        values: 1x720
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="maintained", protocol="http"}
        values: 0+45x580 26130+30x139
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="maintained", protocol="http"}
        values: 0x480 15+15x99 1500x139
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="maintained", protocol="http", state="passing"}
        values: 3x479 2x240
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="maintained", protocol="http", state="critical"}
        values: 0x479 1x99 0x140
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="maintained", protocol="http", state="maintenance"}
        values: 0x579 1x140
      # It is removed at 145.
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="removed"}
        values: 0.99x720
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="http", service_name="removed"}
        values: 1x720
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="removed", protocol="http"}
        values: 0+45x580 26130+30x139
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="removed", protocol="http"}
        values: 0x480 15+15x99 1500x139
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="removed", protocol="http", state="passing"}
        values: 3x479 2x240
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="removed", protocol="http", state="critical"}
        values: 0x479 1x99 0x140
      # It is down until 165: one page, which ends within five minutes.
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="partial"}
        values: 0.99x720
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="http", service_name="partial"}
        values: 1x720
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="partial", protocol="http"}
        values: 0+45x720
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="partial", protocol="http"}
        values: 0x480 15+15x179 2700x59
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="partial", protocol="http", state="passing"}
        values: 3x479 2x179 3x60
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="partial", protocol="http", state="critical"}
        values: 0x479 1x179 0x60
      # The others follow from 150 to 160: the page ends before the daemon resolves its own.
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="b:8500", check="http", service_name="worse"}
        values: 0.99x720
      - series: rollcall_check_slo_configured{job="rollcall", instance="b:8500", check="http", service_name="worse"}
        values: 1x720
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="b:8500", check="http", service_name="worse", protocol="http"}
        values: 0+45x720
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="b:8500", check="http", service_name="worse", protocol="http"}
        values: 0x480 15+15x119 1845+45x39 3600x79
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="worse", protocol="http", state="passing"}
        values: 3x479 2x119 0x39 3x80
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="worse", protocol="http", state="critical"}
        values: 0x479 1x119 3x39 0x80
      # One of ten is down from 0 to 150: the slower page, which also ends within five minutes.
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="slow"}
        values: 0.99x720
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="http", service_name="slow"}
        values: 1x720
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="slow", protocol="http"}
        values: 0+150x720
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="slow", protocol="http"}
        values: 0+15x600 9000x119
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="slow", protocol="http", state="passing"}
        values: 9x599 10x120
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="slow", protocol="http", state="critical"}
        values: 1x599 0x120
      # Until 140, one fails for a minute in three without turning critical: one unbroken page.
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="flaky"}
        values: 0.999x720
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="flaky", protocol="http"}
        values: 0+45x720
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="flaky", protocol="http"}
        values: 0x480 15+15x3 60x7 75+15x3 120x7 135+15x3 180x7 195+15x3 240x7 255+15x3 300x7 315+15x3 360x7 375+15x3 420x163
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="flaky", protocol="http", state="passing"}
        values: 3x720
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="flaky", protocol="http", state="critical"}
        values: 0x720
      # Until 140, all are down every other minute, too short for the rule RollcallCheckDown.
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="crashing"}
        values: 0.999x720
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="crashing", protocol="http"}
        values: 0+45x720
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="crashing", protocol="http"}
        values: 0x480 45+45x3 180x3 225+45x3 360x3 405+45x3 540x3 585+45x3 720x3 765+45x3 900x3 945+45x3 1080x3 1125+45x3 1260x3 1305+45x3 1440x3 1485+45x3 1620x3 1665+45x3 1800x163
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="crashing", protocol="http", state="passing"}
        values: 3x479 0x3 3x3 0x3 3x3 0x3 3x3 0x3 3x3 0x3 3x3 0x3 3x3 0x3 3x3 0x3 3x3 0x3 3x3 0x3 3x164
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="crashing", protocol="http", state="critical"}
        values: 0x479 3x3 0x3 3x3 0x3 3x3 0x3 3x3 0x3 3x3 0x3 3x3 0x3 3x3 0x3 3x3 0x3 3x3 0x3 3x3 0x164
    promql_expr_test:
      # When each page begins.
      - expr: sum by (service_name, long) (min_over_time(timestamp(ALERTS{alertname="RollcallErrorBudgetBurn", severity="critical", alertstate="firing"})[3h:15s])) / 60
        eval_time: 180m
        exp_samples:
          - labels: '{service_name="crashing", long="1h"}'
            value: 124
          - labels: '{service_name="flaky", long="1h"}'
            value: 126.75
          - labels: '{service_name="partial", long="1h"}'
            value: 146
          - labels: '{service_name="worse", long="1h"}'
            value: 146
          - labels: '{service_name="slow", long="6h"}'
            value: 15.25
      # For how long it fires in all.
      - expr: sum by (service_name, long) (count_over_time(ALERTS{alertname="RollcallErrorBudgetBurn", severity="critical", alertstate="firing"}[3h]) * 15) / 60
        eval_time: 180m
        exp_samples:
          - labels: '{service_name="crashing", long="1h"}'
            value: 20
          - labels: '{service_name="flaky", long="1h"}'
            value: 17.25
          - labels: '{service_name="partial", long="1h"}'
            value: 22
          - labels: '{service_name="worse", long="1h"}'
            value: 4
          - labels: '{service_name="slow", long="6h"}'
            value: 139.75
      # When it fires for the last time.
      - expr: sum by (service_name, long) (max_over_time(timestamp(ALERTS{alertname="RollcallErrorBudgetBurn", severity="critical", alertstate="firing"})[3h:15s])) / 60
        eval_time: 180m
        exp_samples:
          - labels: '{service_name="crashing", long="1h"}'
            value: 143.75
          - labels: '{service_name="flaky", long="1h"}'
            value: 143.75
          - labels: '{service_name="partial", long="1h"}'
            value: 167.75
          - labels: '{service_name="worse", long="1h"}'
            value: 149.75
          - labels: '{service_name="slow", long="6h"}'
            value: 154.75
