# Daemons that send alerts themselves.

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
  - name: a reaches one of two receivers, b none
    interval: 1m
    input_series:
      - series: rollcall_notifications_errors_total{job="rollcall", instance="a:8500", alertmanager="one"}
        values: 0+1x30
      - series: rollcall_notifications_sent_total{job="rollcall", instance="a:8500", alertmanager="one"}
        values: 0x30
      - series: rollcall_notifications_errors_total{job="rollcall", instance="a:8500", alertmanager="two"}
        values: 0x30
      - series: rollcall_notifications_sent_total{job="rollcall", instance="a:8500", alertmanager="two"}
        values: 0x30
      - series: rollcall_notifications_errors_total{job="rollcall", instance="b:8500", alertmanager="one"}
        values: 0+1x30
      - series: rollcall_notifications_sent_total{job="rollcall", instance="b:8500", alertmanager="one"}
        values: 0x30
    alert_rule_test:
      - eval_time: 10m
        alertname: RollcallNotificationErrors
        exp_alerts: []
      - eval_time: 10m
        alertname: RollcallNotificationErrorsEverywhere
        exp_alerts: []
      - eval_time: 20m
        alertname: RollcallNotificationErrors
        exp_alerts:
          - exp_labels:
              job: rollcall
              instance: a:8500
              alertmanager: one
              severity: warning
            exp_annotations:
              summary: Notifications to an Alertmanager or webhook are failing.
              description: "100% of the notifications of the rollcall daemon a:8500 to one fail."
              runbook_url: docs/runbooks/RollcallNotificationErrors.md
          - exp_labels:
              job: rollcall
              instance: b:8500
              alertmanager: one
              severity: warning
            exp_annotations:
              summary: Notifications to an Alertmanager or webhook are failing.
              description: "100% of the notifications of the rollcall daemon b:8500 to one fail."
              runbook_url: docs/runbooks/RollcallNotificationErrors.md
      - eval_time: 20m
        alertname: RollcallNotificationErrorsEverywhere
        exp_alerts:
          - exp_labels:
              job: rollcall
              instance: b:8500
              severity: critical
            exp_annotations:
              summary: A daemon reaches none of its Alertmanagers and webhooks.
              description: "Most notifications of the rollcall daemon b:8500 fail, to every receiver."
              runbook_url: docs/runbooks/RollcallNotificationErrorsEverywhere.md
