# What becomes of a page and its ticket when their daemon can no longer be scraped.

rule_files:
  - ../rollcall.rules.yml
  - ../rollcall.alerts.yml

evaluation_interval: 1m

group_eval_order:
  - rollcall-checks.rules
  - rollcall-annotations.rules
  - rollcall-checks.alerts
  - rollcall-trends.alerts
  - rollcall-daemon.alerts

tests:
  - name: they go on until the daemon is back and has seen the recovery
    interval: 1m
    input_series:
      - series: up{job="rollcall", instance="a:8500"}
        values: 1x3 0x25 1x5
      - series: up{job="rollcall", instance="b:8500"}
        values: 1x35
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 1x3 stale _x26 0x5
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 0x3 stale _x26 1x5
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="web-1"}
        values: 0x3 stale _x26 1x5
    promql_expr_test:
      - expr: count(ALERTS{alertname=~"Rollcall(Check|Target)Down", alertstate="firing"})
        eval_time: 30m
        exp_samples: [{ labels: '{}', value: 2 }]
      - expr: count(ALERTS{alertname=~"Rollcall(Check|Target)Down", alertstate="firing"})
        eval_time: 33m
        exp_samples: []

  - name: the page goes on without series of targets
    interval: 1m
    input_series:
      - series: up{job="rollcall", instance="a:8500"}
        values: 1x3 0x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 1x3 stale
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 0x3 stale
    promql_expr_test:
      - expr: count(ALERTS{alertname=~"Rollcall(Check|Target)Down", alertstate="firing"})
        eval_time: 12m
        exp_samples: [{ labels: '{}', value: 1 }]

  - name: they end when another daemon finds the target well
    interval: 1m
    input_series:
      - series: up{job="rollcall", instance="a:8500"}
        values: 1x3 0x12
      - series: up{job="rollcall", instance="b:8500"}
        values: 1x15
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 1x3 stale
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 0x3 stale
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="web-1"}
        values: 0x3 stale
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: _x10 0x5
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: _x10 1x5
      - series: rollcall_target_healthy{job="rollcall", instance="b:8500", check="http", service_name="web", protocol="http", target="web-1"}
        values: _x10 1x5
    promql_expr_test:
      - expr: count(ALERTS{alertname=~"Rollcall(Check|Target)Down", alertstate="firing"})
        eval_time: 9m
        exp_samples: [{ labels: '{}', value: 2 }]
      - expr: count(ALERTS{alertname=~"Rollcall(Check|Target)Down", alertstate="firing"})
        eval_time: 12m
        exp_samples: []

  - name: they end with a daemon that is taken out of the job
    interval: 1m
    input_series:
      - series: up{job="rollcall", instance="a:8500"}
        values: 1x3 stale
      - series: up{job="rollcall", instance="b:8500"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 1x3 stale
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 0x3 stale
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="web-1"}
        values: 0x3 stale
    promql_expr_test:
      - expr: count(ALERTS{alertname=~"Rollcall(Check|Target)Down", alertstate="firing"})
        eval_time: 3m
        exp_samples: [{ labels: '{}', value: 2 }]
      - expr: count(ALERTS{alertname=~"Rollcall(Check|Target)Down", alertstate="firing"})
        eval_time: 9m
        exp_samples: []

  - name: they go on if that was the last daemon
    interval: 1m
    input_series:
      - series: up{job="rollcall", instance="a:8500"}
        values: 1x3 stale
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 1x3 stale
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 0x3 stale
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="web-1"}
        values: 0x3 stale
    promql_expr_test:
      - expr: count(ALERTS{alertname=~"Rollcall(Check|Target)Down", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{}', value: 2 }]

  - name: a direct alert is unconfirmed from five to twenty minutes after the last daemon was scraped
    interval: 1m
    input_series:
      - series: up{job="rollcall", instance="a:8500"}
        values: 1x9 0x30
      - series: rollcall_alert_delivered{job="rollcall", instance="a:8500", alert="RollcallCheckDown", service_name="web", check="http", protocol="http"}
        values: 1x9 stale
      - series: rollcall_service_labels{job="rollcall", instance="a:8500", service_name="web", team="shop"}
        values: 1x9 stale
      # This one had ended before.
      - series: rollcall_alert_delivered{job="rollcall", instance="a:8500", alert="RollcallCheckDown", service_name="db", check="tcp", protocol="tcp"}
        values: 1x5 stale
      # A hub needs no agents, and goes on with its own alerts.
      - series: up{job="rollcall", instance="hub:8500"}
        values: 1x40
      - series: rollcall_hub_ready{job="rollcall", instance="hub:8500"}
        values: 1x40
      - series: rollcall_alert_delivered{job="rollcall", instance="hub:8500", alert="RollcallCheckDown", service_name="api.shop", check="available", protocol="kubernetes"}
        values: 1x40
    alert_rule_test:
      - eval_time: 14m
        alertname: RollcallAlertUnconfirmed
        exp_alerts: []
      - eval_time: 15m
        alertname: RollcallAlertUnconfirmed
        exp_alerts: &unconfirmed
          - exp_labels:
              severity: info
              job: rollcall
              service_name: web
              check: http
              protocol: http
              team: shop
            exp_annotations:
              summary: Nobody knows whether an alert still holds.
              description: rollcall had an alert about service web when Prometheus last scraped it. If that alert ends now, it may only have expired.
              runbook_url: docs/runbooks/RollcallAlertUnconfirmed.md
      - eval_time: 23m
        alertname: RollcallAlertUnconfirmed
        exp_alerts: *unconfirmed
      - eval_time: 25m
        alertname: RollcallAlertUnconfirmed
        exp_alerts: []

  - name: no alert is unconfirmed while another daemon is scraped
    interval: 1m
    input_series:
      - series: up{job="rollcall", instance="a:8500"}
        values: 1x9 0x10
      - series: up{job="rollcall", instance="b:8500"}
        values: 1x20
      - series: rollcall_alert_delivered{job="rollcall", instance="a:8500", alert="RollcallCheckDown", service_name="web", check="http", protocol="http"}
        values: 1x9 stale
    alert_rule_test:
      - eval_time: 17m
        alertname: RollcallAlertUnconfirmed
        exp_alerts: []
