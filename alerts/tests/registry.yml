# Alerts on the registry: what is kept, what is stale, who is in whose way.

rule_files:
  - ../rollcall.rules.yml
  - ../rollcall.alerts.yml

evaluation_interval: 1m

group_eval_order:
  - rollcall-checks.rules
  - rollcall-slo.rules
  - rollcall-slo-30d.rules
  - rollcall-daemon.alerts
  - rollcall-operation.alerts

tests:
  - name: commits that fail
    interval: 1m
    input_series:
      - series: rollcall_registry_commit_failures_total{job="rollcall", instance="a:8500"}
        values: 0x10 4x30
      - series: rollcall_registry_commit_failures_total{job="rollcall", instance="b:8500"}
        values: 7x40
    alert_rule_test:
      - eval_time: 10m
        alertname: RollcallRegistryWriteFailing
        exp_alerts: []
      - eval_time: 12m
        alertname: RollcallRegistryWriteFailing
        exp_alerts:
          - exp_labels:
              job: rollcall
              instance: a:8500
              severity: critical
            exp_annotations:
              summary: The registry cannot be written to disk.
              description: "The rollcall daemon a:8500 could not write registry changes to disk in the last 5 minutes. It rejects registrations, locks and keys, and does not publish status changes."
              runbook_url: docs/runbooks/RollcallRegistryWriteFailing.md
      - eval_time: 20m
        alertname: RollcallRegistryWriteFailing
        exp_alerts: []

  - name: a data directory that is removed just before its daemon
    interval: 1m
    input_series:
      - series: rollcall_registry_commit_failures_total{job="rollcall", instance="a:8500"}
        values: 0x10 1 stale
    promql_expr_test:
      - eval_time: 20m
        expr: max_over_time(ALERTS{alertname="RollcallRegistryWriteFailing", alertstate="firing"}[20m])
        exp_samples: []

  - name: deregistrations held back
    interval: 1m
    input_series:
      - series: rollcall_deregistrations_held{job="rollcall", instance="a:8500"}
        values: 0x5 3x10 0x10
      - series: rollcall_deregistrations_held{job="rollcall", instance="b:8500"}
        values: 0x5 1 0x20
    alert_rule_test:
      - eval_time: 7m
        alertname: RollcallDeregistrationHeld
        exp_alerts: []
      - eval_time: 9m
        alertname: RollcallDeregistrationHeld
        exp_alerts:
          - exp_labels:
              job: rollcall
              instance: a:8500
              severity: warning
            exp_annotations:
              summary: Deregistrations of critical instances are held back.
              description: "The rollcall daemon a:8500 keeps 3 instances that have been critical long enough to be deregistered, because their service has no healthy instance or the results are in doubt. If they are gone for good, deregister them."
              runbook_url: docs/runbooks/RollcallDeregistrationHeld.md
      - eval_time: 20m
        alertname: RollcallDeregistrationHeld
        exp_alerts: []

  # 6 of 100 checks on a, 5 of 100 on b.
  - name: checks without a fresh result
    interval: 1m
    input_series:
      - series: rollcall_checks_stale{job="rollcall", instance="a:8500"}
        values: 6x30
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 60x30
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="tcp", service_name="db", protocol="tcp", state="critical"}
        values: 40x30
      - series: rollcall_checks_stale{job="rollcall", instance="b:8500"}
        values: 5x30
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 100x30
    alert_rule_test:
      - eval_time: 9m
        alertname: RollcallChecksStale
        exp_alerts: []
      - eval_time: 11m
        alertname: RollcallChecksStale
        exp_alerts:
          - exp_labels:
              job: rollcall
              instance: a:8500
              severity: warning
            exp_annotations:
              summary: Many checks have stale results.
              description: "6% of the checks of the rollcall daemon a:8500 have had no result for more than three intervals plus the timeout. Their last status is still published."
              runbook_url: docs/runbooks/RollcallChecksStale.md

  - name: one id, two owners
    interval: 1m
    input_series:
      - series: rollcall_registration_conflicts_total{job="rollcall", instance="a:8500"}
        values: 0x10 1x40
      - series: rollcall_registration_conflicts_total{job="rollcall", instance="b:8500"}
        values: 9x50
    alert_rule_test:
      - eval_time: 10m
        alertname: RollcallRegistrationConflicts
        exp_alerts: []
      - eval_time: 12m
        alertname: RollcallRegistrationConflicts
        exp_alerts:
          - exp_labels:
              job: rollcall
              instance: a:8500
              severity: warning
            exp_annotations:
              summary: Two owners use the same instance id.
              description: "On the rollcall daemon a:8500, an owner registered, or tried to register, an instance under the id of another owner's in the last 15 minutes. Consul's endpoints accept the last one, rollcall's own reject it."
              runbook_url: docs/runbooks/RollcallRegistrationConflicts.md
      - eval_time: 40m
        alertname: RollcallRegistrationConflicts
        exp_alerts: []

  - name: requests held
    interval: 1m
    input_series:
      - series: rollcall_blocking_queries{job="rollcall", instance="a:8500"}
        values: 17000x30
      - series: rollcall_blocking_queries_limit{job="rollcall", instance="a:8500"}
        values: 20000x30
      - series: rollcall_blocking_queries{job="rollcall", instance="b:8500"}
        values: 16000x30
      - series: rollcall_blocking_queries_limit{job="rollcall", instance="b:8500"}
        values: 20000x30
    alert_rule_test:
      - eval_time: 9m
        alertname: RollcallBlockingQueriesNearLimit
        exp_alerts: []
      - eval_time: 11m
        alertname: RollcallBlockingQueriesNearLimit
        exp_alerts:
          - exp_labels:
              job: rollcall
              instance: a:8500
              severity: warning
            exp_annotations:
              summary: The limit on blocking queries is nearly reached.
              description: "The rollcall daemon a:8500 has reached 85% of its limit on blocking queries. Beyond the limit, they are rejected with 429."
              runbook_url: docs/runbooks/RollcallBlockingQueriesNearLimit.md
