# The burn-rate alerts, steady burns over hours: each burn fires its own pair of windows and
# nothing faster. The checks have 50 or 100 targets. The objective is 99 %, of a check
# called strict 99.9 %. A burn of 2 fails twice what the objective allows.

rule_files:
  - ../rollcall.rules.yml
  - ../rollcall.alerts.yml

evaluation_interval: 1m

group_eval_order:
  - rollcall-checks.rules
  - rollcall-slo.rules
  - rollcall-slo-30d.rules
  - rollcall-slo.alerts

tests:
  - name: steady burns of 6.2 and 14 fire 6h/30m and nothing faster, 5.8 does not
    interval: 1m
    input_series:
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="burn-5-8", service_name="web", protocol="http"}
        values: 0+3000x40
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="burn-5-8", service_name="web", protocol="http"}
        values: 0+174x40
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="burn-5-8", service_name="web"}
        values: 0.99x40
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="burn-5-8", service_name="web"}
        values: 1x40
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="burn-6-2", service_name="web", protocol="http"}
        values: 0+3000x40
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="burn-6-2", service_name="web", protocol="http"}
        values: 0+186x40
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="burn-6-2", service_name="web"}
        values: 0.99x40
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="burn-6-2", service_name="web"}
        values: 1x40
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="burn-14", service_name="web", protocol="http"}
        values: 0+3000x40
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="burn-14", service_name="web", protocol="http"}
        values: 0+420x40
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="burn-14", service_name="web"}
        values: 0.99x40
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="burn-14", service_name="web"}
        values: 1x40
    alert_rule_test:
      - eval_time: 15m
        alertname: RollcallErrorBudgetBurn
        exp_alerts: []
      - eval_time: 30m
        alertname: RollcallErrorBudgetBurn
        exp_alerts:
          - exp_labels:
              job: rollcall
              check: burn-6-2
              service_name: web
              severity: critical
              long: 6h
              short: 30m
            exp_annotations:
              summary: web is burning its error budget too fast
              description: "Check burn-6-2 of service web failed 6.2% of the time over the last 6h and is still failing over the last 30m: more than 6 times what its 30-day objective allows."
              runbook_url: docs/runbooks/RollcallErrorBudgetBurn.md
          - exp_labels:
              job: rollcall
              check: burn-14
              service_name: web
              severity: critical
              long: 6h
              short: 30m
            exp_annotations:
              summary: web is burning its error budget too fast
              description: "Check burn-14 of service web failed 14% of the time over the last 6h and is still failing over the last 30m: more than 6 times what its 30-day objective allows."
              runbook_url: docs/runbooks/RollcallErrorBudgetBurn.md

  - name: steady burns of 3.1 and 5.8 fire 1d/2h and nothing faster, 2.9 does not
    interval: 1m
    input_series:
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="burn-2-9", service_name="web", protocol="http"}
        values: 0+3000x100
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="burn-2-9", service_name="web", protocol="http"}
        values: 0+87x100
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="burn-2-9", service_name="web"}
        values: 0.99x100
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="burn-2-9", service_name="web"}
        values: 1x100
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="burn-3-1", service_name="web", protocol="http"}
        values: 0+3000x100
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="burn-3-1", service_name="web", protocol="http"}
        values: 0+93x100
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="burn-3-1", service_name="web"}
        values: 0.99x100
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="burn-3-1", service_name="web"}
        values: 1x100
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="burn-5-8", service_name="web", protocol="http"}
        values: 0+3000x100
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="burn-5-8", service_name="web", protocol="http"}
        values: 0+174x100
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="burn-5-8", service_name="web"}
        values: 0.99x100
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="burn-5-8", service_name="web"}
        values: 1x100
    alert_rule_test:
      - eval_time: 60m
        alertname: RollcallErrorBudgetBurn
        exp_alerts: []
      - eval_time: 90m
        alertname: RollcallErrorBudgetBurn
        exp_alerts:
          - exp_labels:
              job: rollcall
              check: burn-3-1
              service_name: web
              severity: warning
              long: 1d
              short: 2h
            exp_annotations:
              summary: web is burning its error budget too fast
              description: "Check burn-3-1 of service web failed 3.1% of the time over the last 1d and is still failing over the last 2h: more than 3 times what its 30-day objective allows."
              runbook_url: docs/runbooks/RollcallErrorBudgetBurn.md
          - exp_labels:
              job: rollcall
              check: burn-5-8
              service_name: web
              severity: warning
              long: 1d
              short: 2h
            exp_annotations:
              summary: web is burning its error budget too fast
              description: "Check burn-5-8 of service web failed 5.8% of the time over the last 1d and is still failing over the last 2h: more than 3 times what its 30-day objective allows."
              runbook_url: docs/runbooks/RollcallErrorBudgetBurn.md

  - name: a slow burn of 1.5 fires only 3d/6h, for both objectives
    interval: 1m
    input_series:
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="lax", service_name="web", protocol="http"}
        values: 0+6000x250
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="lax", service_name="web", protocol="http"}
        values: 0+90x250
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="lax", service_name="web"}
        values: 0.99x250
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="lax", service_name="web"}
        values: 1x250
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="strict", service_name="web", protocol="http"}
        values: 0+6000x250
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="strict", service_name="web", protocol="http"}
        values: 0+9x250
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="strict", service_name="web"}
        values: 0.999x250
    alert_rule_test:
      - eval_time: 180m
        alertname: RollcallErrorBudgetBurn
        exp_alerts: []
      - eval_time: 4h
        alertname: RollcallErrorBudgetBurn
        exp_alerts:
          - exp_labels:
              job: rollcall
              check: lax
              service_name: web
              severity: warning
              long: 3d
              short: 6h
            exp_annotations:
              summary: web is burning its error budget too fast
              description: "Check lax of service web failed 1.5% of the time over the last 3d and is still failing over the last 6h: more than its 30-day objective allows."
              runbook_url: docs/runbooks/RollcallErrorBudgetBurn.md
          - exp_labels:
              job: rollcall
              check: strict
              service_name: web
              severity: warning
              long: 3d
              short: 6h
            exp_annotations:
              summary: web is burning its error budget too fast
              description: "Check strict of service web failed 0.15% of the time over the last 3d and is still failing over the last 6h: more than its 30-day objective allows."
              runbook_url: docs/runbooks/RollcallErrorBudgetBurn.md

  - name: a burn just within the budget, a check that is not observed and one without objective stay silent
    interval: 1m
    input_series:
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="lax", service_name="web", protocol="http"}
        values: 0+6000x250
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="lax", service_name="web", protocol="http"}
        values: 0+57x250
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="lax", service_name="web"}
        values: 0.99x250
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="lax", service_name="web"}
        values: 1x250
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="idle", service_name="web", protocol="http"}
        values: 0x250
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="idle", service_name="web", protocol="http"}
        values: 0x250
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="idle", service_name="web"}
        values: 0.99x250
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="idle", service_name="web"}
        values: 1x250
      # Same id as the first check, another service, no objective: it must not borrow one.
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="lax", service_name="shop", protocol="http"}
        values: 0+60x250
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="lax", service_name="shop", protocol="http"}
        values: 0+60x250
    alert_rule_test:
      - eval_time: 4m
        alertname: RollcallErrorBudgetBurn
        exp_alerts: []
      - eval_time: 4h
        alertname: RollcallErrorBudgetBurn
        exp_alerts: []
