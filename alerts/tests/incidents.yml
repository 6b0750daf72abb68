# What the rules take from incidents: the cause, and which alerts are withheld.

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
  - name: a dependent is silent while it follows, and pages if it stays down
    interval: 1m
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="redis", protocol="http", state="critical"}
        values: 0 0 1 1 1 0x5
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="redis", protocol="http", state="passing"}
        values: 1 1 0 0 0 1x5
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 0 1x9
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 1 0x9
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="web-1"}
        values: 1 0x9
      - series: rollcall_service_follows{job="rollcall", instance="a:8500", service_name="web", dependency="redis"}
        values: _ _ 1 1 1 1 stale
      - series: 'rollcall_service_failing_timestamp_seconds{job="rollcall", instance="a:8500", service_name="redis", incident="5be1c07a94", title="redis is down: connection refused (affects web)", cause="redis went down; web depends on it", link="https://rollcall.example/ui/service?name=redis"}'
        values: _ _ 1795183203x2 stale
    promql_expr_test:
      - expr: count by (service_name) (ALERTS{alertname=~"RollcallCheckDown|RollcallTargetDown", alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: count by (service_name) (ALERTS{alertname=~"RollcallCheckDown|RollcallTargetDown", alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - { labels: '{service_name="redis"}', value: 1 }
      - expr: count by (service_name) (ALERTS{alertname=~"RollcallCheckDown|RollcallTargetDown", alertstate="firing"})
        eval_time: 6m
        exp_samples: []
      - expr: count by (service_name) (ALERTS{alertname=~"RollcallCheckDown|RollcallTargetDown", alertstate="firing"})
        eval_time: 7m
        exp_samples:
          - { labels: '{service_name="web"}', value: 2 }
    alert_rule_test:
      - alertname: RollcallCheckDown
        eval_time: 4m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: rollcall
              check: http
              service_name: redis
              protocol: http
            exp_annotations:
              summary: "redis is down: connection refused (affects web)"
              lasted: ""
              closed_by: ""
              condition: ""
              description: >-
                Only 0% of the targets of http check http of service redis are healthy. Cause: redis went down; web
                depends on it
              cause: redis went down; web depends on it
              since: "2026-11-20T14:00:03Z"
              link: https://rollcall.example/ui/service?name=redis
              service_description: ""
              service_runbook_url: ""
              runbook_url: docs/runbooks/RollcallCheckDown.md

  - name: a dependency that is down only as far as one agent sees stands for nobody
    interval: 1m
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="redis", protocol="http", state="critical"}
        values: 1x4
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="redis", protocol="http", state="passing"}
        values: 0x4
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="redis", protocol="http", state="critical"}
        values: 0x4
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="redis", protocol="http", state="passing"}
        values: 2x4
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 1x4
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 0x4
      - series: rollcall_service_follows{job="rollcall", instance="a:8500", service_name="web", dependency="redis"}
        values: 1x4
    promql_expr_test:
      - expr: count by (service_name) (ALERTS{alertname=~"RollcallCheckDown|RollcallTargetDown", alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - { labels: '{service_name="web"}', value: 1 }

  - name: a window keeps alerts from beginning until it ends, and ends none
    interval: 1m
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 1x8
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 0x8
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="web-1"}
        values: 0x8
      - series: rollcall_service_muted{job="rollcall", instance="a:8500", service_name="web"}
        values: 1x3 stale _ _ 1 1
    promql_expr_test:
      - expr: count by (service_name) (ALERTS{alertname=~"RollcallCheckDown|RollcallTargetDown", alertstate="firing"})
        eval_time: 3m
        exp_samples: []
      - expr: check:rollcall_down:group
        eval_time: 1m
        exp_samples:
          - { labels: 'check:rollcall_down:group{job="rollcall", check="http", service_name="web"}', value: 1 }
      - expr: count by (service_name) (ALERTS{alertname=~"RollcallCheckDown|RollcallTargetDown", alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{service_name="web"}', value: 2 }
      - expr: count by (service_name) (ALERTS{alertname=~"RollcallCheckDown|RollcallTargetDown", alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - { labels: '{service_name="web"}', value: 2 }

  - name: the page keeps its cause in the evaluation after the recovery
    interval: 1m
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="redis", protocol="http", state="critical"}
        values: 1x2 0x2
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="redis", protocol="http", state="passing"}
        values: 0x2 1x2
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="http", service_name="redis", protocol="http", target="redis-1"}
        values: 0x2 1x2
      - series: rollcall_service_failing_timestamp_seconds{job="rollcall", instance="a:8500", service_name="redis", cause="redis went down", link="https://rollcall.example/ui/service?name=redis"}
        values: 1795183203x2 stale
    alert_rule_test:
      - alertname: RollcallCheckDown
        eval_time: 3m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: rollcall
              check: http
              service_name: redis
              protocol: http
            exp_annotations:
              summary: redis is down
              lasted: ""
              closed_by: ""
              condition: ""
              description: >-
                100% of the targets of http check http of service redis are healthy. Cause: redis went down
              cause: redis went down
              since: "2026-11-20T14:00:03Z"
              link: https://rollcall.example/ui/service?name=redis
              service_description: ""
              service_runbook_url: ""
              runbook_url: docs/runbooks/RollcallCheckDown.md
