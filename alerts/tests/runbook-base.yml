# The other tests expect the links without this setting.

rule_files:
  - ../rollcall.alerts.yml

evaluation_interval: 1m

tests:
  - name: the external label runbook_base says where the runbooks are
    interval: 1m
    external_labels:
      runbook_base: https://wiki.example.com/runbooks
    input_series: []
    alert_rule_test:
      - eval_time: 1m
        alertname: RollcallWatchdog
        exp_alerts:
          - exp_labels:
              severity: none
              namespace: _watchdog
            exp_annotations:
              summary: The alerting path works.
              description: >-
                This alert always fires. It is meant for a dead man's switch outside this Prometheus and
                Alertmanager, which must raise the alarm when it stops arriving.
              runbook_url: https://wiki.example.com/runbooks/RollcallWatchdog.md
