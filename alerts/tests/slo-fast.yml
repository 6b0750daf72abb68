# The burn-rate alerts, sudden failures of one target that does not turn critical. Two checks stand
# side by side, so that the objective of the one cannot leak into the other:
#   web/lax     objective 99 %,   1h/5m fires above 14.4 % of failures
#   web/strict  objective 99.9 %, 1h/5m fires above 1.44 %

rule_files:
  - ../rollcall.rules.yml
  - ../rollcall.alerts.yml

evaluation_interval: 1m

# In this order, or the alerts would see the ratios of one evaluation ago.
group_eval_order:
  - rollcall-checks.rules
  - rollcall-slo.rules
  - rollcall-slo-30d.rules
  - rollcall-slo.alerts

tests:
  # Three good hours, 14 minutes in which every probe fails (minutes 181 to 194), recovery.
  - name: outage after three good hours, then recovery
    interval: 1m
    input_series:
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="lax", service_name="web", protocol="http"}
        values: 0+60x300
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="lax", service_name="web", protocol="http"}
        values: 0x180 60+60x13 840x105
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="lax", service_name="web"}
        values: 0.99x300
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="lax", service_name="web"}
        values: 1x300
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="strict", service_name="web", protocol="http"}
        values: 0+60x300
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="strict", service_name="web", protocol="http"}
        values: 0x180 60+60x13 840x105
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="strict", service_name="web"}
        values: 0.999x300
    alert_rule_test:
      - eval_time: 180m
        alertname: RollcallErrorBudgetBurn
        exp_alerts: []
      # It has not failed for three minutes yet.
      - eval_time: 183m
        alertname: RollcallErrorBudgetBurn
        exp_alerts: []
      # Three minutes after the first failure the fast alert fires for the strict check; the
      # other needs 14.4 % of an hour to fail.
      - eval_time: 184m
        alertname: RollcallErrorBudgetBurn
        exp_alerts:
          - exp_labels: &strict_1h
              job: rollcall
              check: strict
              service_name: web
              severity: critical
              long: 1h
              short: 5m
            exp_annotations:
              summary: web is burning its error budget too fast
              description: "Check strict of service web failed 6.667% of the time over the last 1h and is still failing over the last 5m: more than 14.4 times what its 30-day objective allows."
              runbook_url: &runbook docs/runbooks/RollcallErrorBudgetBurn.md
      - eval_time: 192m
        alertname: RollcallErrorBudgetBurn
        exp_alerts:
          - exp_labels: *strict_1h
            exp_annotations:
              summary: web is burning its error budget too fast
              description: "Check strict of service web failed 20% of the time over the last 1h and is still failing over the last 5m: more than 14.4 times what its 30-day objective allows."
              runbook_url: *runbook
          - exp_labels:
              job: rollcall
              check: lax
              service_name: web
              severity: critical
              long: 1h
              short: 5m
            exp_annotations:
              summary: web is burning its error budget too fast
              description: "Check lax of service web failed 20% of the time over the last 1h and is still failing over the last 5m: more than 14.4 times what its 30-day objective allows."
              runbook_url: *runbook
      # Six minutes after the last failure the 5m window is clean. The 6h/30m windows of the
      # strict check are still above their limit, and do not page again.
      - eval_time: 200m
        alertname: RollcallErrorBudgetBurn
        exp_alerts: []
      - eval_time: 226m
        alertname: RollcallErrorBudgetBurn
        exp_alerts: []
      # The slow windows remember: 14 minutes are a third of the 43 that 99.9 % allows in 30
      # days. A ticket an hour after the page is right.
      - eval_time: 243m
        alertname: RollcallErrorBudgetBurn
        exp_alerts:
          - exp_labels:
              job: rollcall
              check: strict
              service_name: web
              severity: warning
              long: 1d
              short: 2h
            exp_annotations:
              summary: web is burning its error budget too fast
              description: "Check strict of service web failed 5.761% of the time over the last 1d and is still failing over the last 2h: more than 3 times what its 30-day objective allows."
              runbook_url: *runbook

  - name: everything fails from the start
    interval: 1m
    input_series:
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="lax", service_name="web", protocol="http"}
        values: 0+60x10
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="lax", service_name="web", protocol="http"}
        values: 0+60x10
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="lax", service_name="web"}
        values: 0.99x10
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="lax", service_name="web"}
        values: 1x10
    alert_rule_test:
      - eval_time: 3m
        alertname: RollcallErrorBudgetBurn
        exp_alerts: []
      - eval_time: 4m
        alertname: RollcallErrorBudgetBurn
        exp_alerts:
          - exp_labels:
              job: rollcall
              check: lax
              service_name: web
              severity: critical
              long: 1h
              short: 5m
            exp_annotations:
              summary: web is burning its error budget too fast
              description: "Check lax of service web failed 100% of the time over the last 1h and is still failing over the last 5m: more than 14.4 times what its 30-day objective allows."
              runbook_url: *runbook
