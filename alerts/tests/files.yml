# Only one of the other two files is loaded. tests/rules/mixed.py has those of earlier releases.

rule_files:
  - ../rollcall.rules.yml
  - ../rollcall.alerts.yml

evaluation_interval: 1m

tests:
  - name: outside Kubernetes, no further file is needed
    interval: 1m
    input_series:
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a", check="http", service_name="web"}
        values: 0.99x12
    alert_rule_test:
      - eval_time: 12m
        alertname: RollcallRulesOutdated
        exp_alerts: []

  - name: a hub needs the file for Kubernetes
    interval: 1m
    input_series:
      - series: rollcall_hub_ready{job="rollcall", instance="hub"}
        values: 1x12
    alert_rule_test:
      - eval_time: 12m
        alertname: RollcallRulesOutdated
        exp_alerts:
          - exp_labels:
              severity: warning
              job: rollcall
              file: rollcall-kubernetes.alerts.yml
            exp_annotations:
              summary: A file of rollcall's rules is missing or of another release.
              description: >-
                Prometheus has not loaded the rollcall-kubernetes.alerts.yml that goes with rollcall.alerts.yml. Some outages may
                page nobody.
              runbook_url: docs/runbooks/RollcallRulesOutdated.md
