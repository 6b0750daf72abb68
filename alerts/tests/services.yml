# RollcallCheckDown follows the verdict of the service, with scrapes 15 s and 60 s apart. The other
# files have no rollcall_service_instances, and so show what the rules do for older daemons.
# An alert that fires without a break from minute 1 to minute 10 has 37 samples.

rule_files:
  - ../rollcall.rules.yml
  - ../rollcall.alerts.yml

evaluation_interval: 15s

group_eval_order:
  - rollcall-checks.rules
  - rollcall-slo.rules
  - rollcall-slo-30d.rules
  - rollcall-slo.alerts
  - rollcall-annotations.rules
  - rollcall-checks.alerts
  - rollcall-trends.alerts
  - rollcall-daemon.alerts
  - rollcall-operation.alerts

tests:
  - name: three instances that each fail another check page once, after a minute and without a break (15 s)
    interval: 15s
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 2x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 1x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="web", protocol="http", state="passing"}
        values: 2x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="web", protocol="http", state="critical"}
        values: 1x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="queue", service_name="web", protocol="http", state="passing"}
        values: 2x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="queue", service_name="web", protocol="http", state="critical"}
        values: 1x40
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="web", state="critical"}
        values: 3x40
    promql_expr_test:
      - expr: count by (service_name, check) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 45s
        exp_samples: []
      - expr: count(ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 1m
        exp_samples:
          - { labels: '{}', value: 1 }
      - expr: count(count by (check) (count_over_time(ALERTS{alertname="RollcallCheckDown"}[1h])))
        eval_time: 10m
        exp_samples:
          - { labels: '{}', value: 1 }
      - expr: sum(count_over_time(ALERTS{alertname="RollcallCheckDown", alertstate="firing"}[1h]))
        eval_time: 10m
        exp_samples:
          - { labels: '{}', value: 37 }

  - name: three instances that each fail another check page once, after a minute and without a break (60 s)
    interval: 60s
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="web", protocol="http", state="passing"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="web", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="queue", service_name="web", protocol="http", state="passing"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="queue", service_name="web", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="web", state="critical"}
        values: 3x10
    promql_expr_test:
      - expr: count by (service_name, check) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 45s
        exp_samples: []
      - expr: count(ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 1m
        exp_samples:
          - { labels: '{}', value: 1 }
      - expr: count(count by (check) (count_over_time(ALERTS{alertname="RollcallCheckDown"}[1h])))
        eval_time: 10m
        exp_samples:
          - { labels: '{}', value: 1 }
      - expr: sum(count_over_time(ALERTS{alertname="RollcallCheckDown", alertstate="firing"}[1h]))
        eval_time: 10m
        exp_samples:
          - { labels: '{}', value: 37 }

  - name: the page is for the check with the most critical targets, and has its labels
    interval: 60s
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", target_namespace="shop", target_node="n1", check="http", service_name="shop/web", protocol="http", state="passing"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", target_namespace="shop", target_node="n1", check="http", service_name="shop/web", protocol="http", state="critical"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", target_namespace="shop", target_node="n1", check="disk", service_name="shop/web", protocol="http", state="passing"}
        values: 3x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", target_namespace="shop", target_node="n1", check="disk", service_name="shop/web", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="shop/web", state="critical"}
        values: 3x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="shop/web", state="passing"}
        values: 1x10
    promql_expr_test:
      - expr: count(ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{}', value: 1 }
    alert_rule_test:
      - alertname: RollcallCheckDown
        eval_time: 1m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: rollcall
              namespace: shop
              target_namespace: shop
              check: http
              service_name: shop/web
              protocol: http
            exp_annotations:
              summary: shop/web is down
              lasted: ""
              closed_by: ""
              condition: ""
              description: Only 50% of the targets of http check http of service shop/web are healthy.
              cause: ""
              since: ""
              link: ""
              service_description: ""
              service_runbook_url: ""
              runbook_url: docs/runbooks/RollcallCheckDown.md

  - name: a daemon that is scraped later than the others has a say in the choice of the check
    interval: 15s
    input_series:
      # From minute 1 on, three of seven instances fail disk, two http and one queue. Prometheus hears
      # of those at b a scrape later, when the page is already pending for http.
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 4x3 2x36
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 0x3 2x36
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="web", protocol="http", state="passing"}
        values: 4x3 3x36
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="web", protocol="http", state="critical"}
        values: 0x3 1x36
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="queue", service_name="web", protocol="http", state="passing"}
        values: 4x3 3x36
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="queue", service_name="web", protocol="http", state="critical"}
        values: 0x3 1x36
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="web", state="passing"}
        values: 4x3 stale
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="web", state="critical"}
        values: _x4 4x36
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 3x40
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="queue", service_name="web", protocol="http", state="passing"}
        values: 3x40
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="disk", service_name="web", protocol="http", state="passing"}
        values: 3x4 1x35
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="disk", service_name="web", protocol="http", state="critical"}
        values: 0x4 2x35
      - series: rollcall_service_instances{job="rollcall", instance="b:8500", service_name="web", state="passing"}
        values: 3x4 1x35
      - series: rollcall_service_instances{job="rollcall", instance="b:8500", service_name="web", state="critical"}
        values: _x5 2x35
    promql_expr_test:
      - expr: count by (check) (ALERTS{alertname="RollcallCheckDown", alertstate="pending"})
        eval_time: 1m
        exp_samples:
          - { labels: '{check="http"}', value: 1 }
      # From 2:15 on.
      - expr: sum by (check) (count_over_time(ALERTS{alertname="RollcallCheckDown", alertstate="firing"}[1h]))
        eval_time: 10m
        exp_samples:
          - { labels: '{check="disk"}', value: 32 }

  - name: each check that fails at most of its targets pages, and then no other
    interval: 60s
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 4x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="web", protocol="http", state="passing"}
        values: 0x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="web", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="web", protocol="http", state="passing"}
        values: 3x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="web", protocol="http", state="critical"}
        values: 2x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="web", state="critical"}
        values: 5x10
      # The check with the most critical targets is not the one that fails at most of its own.
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="db", protocol="http", state="passing"}
        values: 0x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="db", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="db", protocol="http", state="passing"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="db", protocol="http", state="critical"}
        values: 2x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="db", state="critical"}
        values: 3x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="db", state="passing"}
        values: 1x10
    promql_expr_test:
      - expr: count by (service_name, check) (count_over_time(ALERTS{alertname="RollcallCheckDown", alertstate="firing"}[1h]))
        eval_time: 10m
        exp_samples:
          - { labels: '{service_name="web", check="http"}', value: 1 }
          - { labels: '{service_name="web", check="primary"}', value: 1 }
          - { labels: '{service_name="db", check="primary"}', value: 1 }

  - name: a check that only one instance of ten has opens a ticket
    interval: 60s
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="db", protocol="http", state="passing"}
        values: 10x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="db", protocol="http", state="passing"}
        values: 0x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="db", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="db", state="passing"}
        values: 9x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="db", state="critical"}
        values: 1x10
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="primary", service_name="db", protocol="http", target="db-10"}
        values: 0x10
    promql_expr_test:
      - expr: count by (alertname) (count_over_time(ALERTS{service_name="db", alertstate="firing"}[1h]))
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="RollcallTargetDown"}', value: 1 }

  - name: one critical instance against one of each other state
    interval: 60s
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="passing", protocol="http", state="passing"}
        values: 0x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="passing", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="passing", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="passing", state="passing"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="warning", protocol="http", state="passing"}
        values: 0x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="warning", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="warning", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="warning", state="warning"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="pending", protocol="http", state="passing"}
        values: 0x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="pending", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="pending", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="pending", state="pending"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="stale", protocol="http", state="passing"}
        values: 0x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="stale", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="stale", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="stale", state="stale"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="starting", protocol="http", state="passing"}
        values: 0x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="starting", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="starting", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="starting", state="starting"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="inconclusive", protocol="http", state="passing"}
        values: 0x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="inconclusive", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="inconclusive", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="inconclusive", state="inconclusive"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="maintenance", protocol="http", state="passing"}
        values: 0x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="maintenance", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="maintenance", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="maintenance", state="maintenance"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="peer", service_name="rollcall-peers", protocol="http", state="passing"}
        values: 0x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="peer", service_name="rollcall-peers", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="rollcall-peers", state="critical"}
        values: 1x10
    promql_expr_test:
      - expr: count by (service_name, check) (count_over_time(ALERTS{alertname="RollcallCheckDown", alertstate="firing"}[1h]))
        eval_time: 10m
        exp_samples:
          - { labels: '{service_name="starting", check="primary"}', value: 1 }
          - { labels: '{service_name="inconclusive", check="primary"}', value: 1 }
          - { labels: '{service_name="maintenance", check="primary"}', value: 1 }

  - name: the counts of agents are summed
    interval: 60s
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="up", protocol="http", state="passing"}
        values: 0x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="up", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="up", state="critical"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="up", protocol="http", state="passing"}
        values: 2x10
      - series: rollcall_service_instances{job="rollcall", instance="b:8500", service_name="up", state="passing"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="down", protocol="http", state="passing"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="down", protocol="http", state="critical"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="down", protocol="http", state="passing"}
        values: 3x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="down", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="down", state="critical"}
        values: 3x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="down", state="passing"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="down", protocol="http", state="passing"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="b:8500", service_name="down", state="passing"}
        values: 1x10
    promql_expr_test:
      - expr: count by (service_name, check) (count_over_time(ALERTS{alertname="RollcallCheckDown", alertstate="firing"}[1h]))
        eval_time: 10m
        exp_samples:
          - { labels: '{service_name="down", check="http"}', value: 1 }

  - name: each daemon of a cluster exports the counts of all
    interval: 60s
    input_series:
      - series: rollcall_cluster_joined{job="rollcall", instance="a:8500"}
        values: 1x10
      - series: rollcall_cluster_joined{job="rollcall", instance="b:8500"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="up", protocol="http", state="passing"}
        values: 0x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="up", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="up", protocol="http", state="passing"}
        values: 2x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="up", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="up", state="passing"}
        values: 2x10
      - series: rollcall_service_instances{job="rollcall", instance="b:8500", service_name="up", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="b:8500", service_name="up", state="passing"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="down", protocol="http", state="passing"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="down", protocol="http", state="critical"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="down", protocol="http", state="passing"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="down", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="down", protocol="http", state="passing"}
        values: 2x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="down", state="critical"}
        values: 3x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="down", state="passing"}
        values: 2x10
      - series: rollcall_service_instances{job="rollcall", instance="b:8500", service_name="down", state="critical"}
        values: 3x10
      - series: rollcall_service_instances{job="rollcall", instance="b:8500", service_name="down", state="passing"}
        values: 2x10
      # Only a has a window. The failures at b are enough for the first service, and not for the second.
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="enough", protocol="http", state="passing"}
        values: 0x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="enough", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="enough", protocol="http", state="passing"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="enough", protocol="http", state="critical"}
        values: 3x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="enough", state="critical"}
        values: 4x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="enough", state="passing"}
        values: 2x10
      - series: rollcall_service_instances{job="rollcall", instance="b:8500", service_name="enough", state="critical"}
        values: 4x10
      - series: rollcall_service_instances{job="rollcall", instance="b:8500", service_name="enough", state="passing"}
        values: 2x10
      - series: rollcall_service_muted{job="rollcall", instance="a:8500", service_name="enough"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="few", protocol="http", state="passing"}
        values: 0x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="few", protocol="http", state="critical"}
        values: 5x10
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="few", protocol="http", state="passing"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="few", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="few", state="critical"}
        values: 6x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="few", state="passing"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="b:8500", service_name="few", state="critical"}
        values: 6x10
      - series: rollcall_service_instances{job="rollcall", instance="b:8500", service_name="few", state="passing"}
        values: 1x10
      - series: rollcall_service_muted{job="rollcall", instance="a:8500", service_name="few"}
        values: 1x10
    promql_expr_test:
      - expr: count by (service_name, check) (count_over_time(ALERTS{alertname="RollcallCheckDown", alertstate="firing"}[1h]))
        eval_time: 10m
        exp_samples:
          - { labels: '{service_name="down", check="http"}', value: 1 }
          - { labels: '{service_name="enough", check="http"}', value: 1 }

  - name: while b is of an older release, until minute 5, each check is judged by its own targets (15 s)
    interval: 15s
    input_series:
      # The counts of a alone would lose this page,
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="down", protocol="http", state="passing"}
        values: 1x40
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="down", state="passing"}
        values: 1x40
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="down", protocol="http", state="passing"}
        values: 0x40
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="down", protocol="http", state="critical"}
        values: 2x40
      - series: rollcall_service_instances{job="rollcall", instance="b:8500", service_name="down", state="critical"}
        values: _x20 2x20
      # and would raise this one.
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="up", protocol="http", state="passing"}
        values: 0x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="up", protocol="http", state="critical"}
        values: 1x40
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="up", state="critical"}
        values: 1x40
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="up", protocol="http", state="passing"}
        values: 2x40
      - series: rollcall_service_instances{job="rollcall", instance="b:8500", service_name="up", state="passing"}
        values: _x20 2x20
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="lone", protocol="http", state="passing"}
        values: 9x40
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="lone", state="passing"}
        values: 9x40
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="primary", service_name="lone", protocol="http", state="passing"}
        values: 0x40
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="primary", service_name="lone", protocol="http", state="critical"}
        values: 1x40
      - series: rollcall_service_instances{job="rollcall", instance="b:8500", service_name="lone", state="critical"}
        values: _x20 1x20
      # A daemon without targets of a service has nothing to count.
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="left", protocol="http", state="passing"}
        values: 2x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="left", protocol="http", state="critical"}
        values: 2x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="left", protocol="http", state="passing"}
        values: 3x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="left", protocol="http", state="critical"}
        values: 1x40
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="left", state="critical"}
        values: 3x40
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="left", state="passing"}
        values: 1x40
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="left", protocol="http", state="passing"}
        values: 0x40
    promql_expr_test:
      - expr: count by (service_name, check) (count_over_time(ALERTS{alertname="RollcallCheckDown", alertstate="firing"}[1h]))
        eval_time: 4m45s
        exp_samples:
          - { labels: '{service_name="down", check="http"}', value: 1 }
          - { labels: '{service_name="lone", check="primary"}', value: 1 }
          - { labels: '{service_name="left", check="http"}', value: 1 }
      - expr: count by (service_name, check) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 6m15s
        exp_samples:
          - { labels: '{service_name="down", check="http"}', value: 1 }
          - { labels: '{service_name="lone", check="primary"}', value: 1 }
          - { labels: '{service_name="left", check="http"}', value: 1 }
      - expr: count by (service_name, check) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 6m30s
        exp_samples:
          - { labels: '{service_name="down", check="http"}', value: 1 }
          - { labels: '{service_name="left", check="http"}', value: 1 }
      - expr: sum(count_over_time(ALERTS{alertname="RollcallCheckDown", alertstate="firing", service_name="down"}[1h]))
        eval_time: 10m
        exp_samples:
          - { labels: '{}', value: 37 }

  - name: while b is of an older release, until minute 5, each check is judged by its own targets (60 s)
    interval: 60s
    input_series:
      # The counts of a alone would lose this page,
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="down", protocol="http", state="passing"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="down", state="passing"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="down", protocol="http", state="passing"}
        values: 0x10
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="down", protocol="http", state="critical"}
        values: 2x10
      - series: rollcall_service_instances{job="rollcall", instance="b:8500", service_name="down", state="critical"}
        values: _x5 2x5
      # and would raise this one.
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="up", protocol="http", state="passing"}
        values: 0x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="up", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="up", state="critical"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="up", protocol="http", state="passing"}
        values: 2x10
      - series: rollcall_service_instances{job="rollcall", instance="b:8500", service_name="up", state="passing"}
        values: _x5 2x5
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="lone", protocol="http", state="passing"}
        values: 9x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="lone", state="passing"}
        values: 9x10
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="primary", service_name="lone", protocol="http", state="passing"}
        values: 0x10
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="primary", service_name="lone", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="b:8500", service_name="lone", state="critical"}
        values: _x5 1x5
      # A daemon without targets of a service has nothing to count.
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="left", protocol="http", state="passing"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="left", protocol="http", state="critical"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="left", protocol="http", state="passing"}
        values: 3x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="left", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="left", state="critical"}
        values: 3x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="left", state="passing"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="left", protocol="http", state="passing"}
        values: 0x10
    promql_expr_test:
      - expr: count by (service_name, check) (count_over_time(ALERTS{alertname="RollcallCheckDown", alertstate="firing"}[1h]))
        eval_time: 4m45s
        exp_samples:
          - { labels: '{service_name="down", check="http"}', value: 1 }
          - { labels: '{service_name="lone", check="primary"}', value: 1 }
          - { labels: '{service_name="left", check="http"}', value: 1 }
      - expr: count by (service_name, check) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 6m15s
        exp_samples:
          - { labels: '{service_name="down", check="http"}', value: 1 }
          - { labels: '{service_name="lone", check="primary"}', value: 1 }
          - { labels: '{service_name="left", check="http"}', value: 1 }
      - expr: count by (service_name, check) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 6m30s
        exp_samples:
          - { labels: '{service_name="down", check="http"}', value: 1 }
          - { labels: '{service_name="left", check="http"}', value: 1 }
      - expr: sum(count_over_time(ALERTS{alertname="RollcallCheckDown", alertstate="firing", service_name="down"}[1h]))
        eval_time: 10m
        exp_samples:
          - { labels: '{}', value: 37 }

  - name: counts that are a scrape behind the targets raise no page
    interval: 60s
    input_series:
      # A new service.
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="new", protocol="http", state="passing"}
        values: _x2 10x8
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="new", protocol="http", state="passing"}
        values: _x2 0x8
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="new", protocol="http", state="critical"}
        values: _x2 1x8
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="new", state="passing"}
        values: _x3 9x7
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="new", state="critical"}
        values: _x3 1x7
    promql_expr_test:
      - expr: count by (service_name, check) (count_over_time(ALERTS{alertname="RollcallCheckDown", alertstate="firing"}[1h]))
        eval_time: 10m
        exp_samples: []

  - name: the page stays with its check when the failures move (15 s)
    interval: 15s
    input_series:
      # Another check has more critical targets from 30 s on, or from the next scrape, and the first has none from minute 4 on.
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 4x15 6x24
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 2x15 0x24
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="web", protocol="http", state="passing"}
        values: 5x1 3x29 6x8
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="web", protocol="http", state="critical"}
        values: 1x1 3x29 0x8
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="queue", service_name="web", protocol="http", state="passing"}
        values: 5x31 6x8
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="queue", service_name="web", protocol="http", state="critical"}
        values: 1x31 0x8
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="web", state="critical"}
        values: 4x31 stale
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="web", state="passing"}
        values: 2x31 6x8
      # The check loses its majority at minute 3, and the daemon delivers another at minute 5.
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="db", protocol="http", state="passing"}
        values: 1x11 3x3 4x24
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="db", protocol="http", state="critical"}
        values: 3x11 1x3 0x24
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="db", protocol="http", state="passing"}
        values: 4x11 2x19 4x8
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="db", protocol="http", state="critical"}
        values: 0x11 2x19 0x8
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="queue", service_name="db", protocol="http", state="passing"}
        values: 4x15 3x15 4x8
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="queue", service_name="db", protocol="http", state="critical"}
        values: 0x15 1x15 0x8
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="db", state="critical"}
        values: 3x31 stale
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="db", state="passing"}
        values: 1x31 4x8
      - series: rollcall_alert_delivered{job="rollcall", instance="a:8500", check="disk", service_name="db", protocol="http", alert="RollcallCheckDown"}
        values: _x20 1x11 stale
    promql_expr_test:
      - expr: count by (service_name, check) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 1m
        exp_samples:
          - { labels: '{service_name="web", check="http"}', value: 1 }
          - { labels: '{service_name="db", check="http"}', value: 1 }
      - expr: count by (service_name, check) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 7m45s
        exp_samples:
          - { labels: '{service_name="web", check="http"}', value: 1 }
          - { labels: '{service_name="db", check="http"}', value: 1 }
      - expr: count by (service_name, check) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 8m
        exp_samples: []
      - expr: sum by (service_name, check) (count_over_time(ALERTS{alertname="RollcallCheckDown", alertstate="firing"}[1h]))
        eval_time: 10m
        exp_samples:
          - { labels: '{service_name="web", check="http"}', value: 28 }
          - { labels: '{service_name="db", check="http"}', value: 28 }

  - name: the page stays with its check when the failures move (60 s)
    interval: 60s
    input_series:
      # Another check has more critical targets from 30 s on, or from the next scrape, and the first has none from minute 4 on.
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 4x3 6x6
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 2x3 0x6
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="web", protocol="http", state="passing"}
        values: 5 3x6 6x2
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="web", protocol="http", state="critical"}
        values: 1 3x6 0x2
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="queue", service_name="web", protocol="http", state="passing"}
        values: 5x7 6x2
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="queue", service_name="web", protocol="http", state="critical"}
        values: 1x7 0x2
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="web", state="critical"}
        values: 4x7 stale
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="web", state="passing"}
        values: 2x7 6x2
      # The check loses its majority at minute 3, and the daemon delivers another at minute 5.
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="db", protocol="http", state="passing"}
        values: 1x2 3 4x6
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="db", protocol="http", state="critical"}
        values: 3x2 1 0x6
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="db", protocol="http", state="passing"}
        values: 4x2 2x4 4x2
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="db", protocol="http", state="critical"}
        values: 0x2 2x4 0x2
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="queue", service_name="db", protocol="http", state="passing"}
        values: 4x3 3x3 4x2
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="queue", service_name="db", protocol="http", state="critical"}
        values: 0x3 1x3 0x2
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="db", state="critical"}
        values: 3x7 stale
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="db", state="passing"}
        values: 1x7 4x2
      - series: rollcall_alert_delivered{job="rollcall", instance="a:8500", check="disk", service_name="db", protocol="http", alert="RollcallCheckDown"}
        values: _x5 1x2 stale
    promql_expr_test:
      - expr: count by (service_name, check) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 1m
        exp_samples:
          - { labels: '{service_name="web", check="http"}', value: 1 }
          - { labels: '{service_name="db", check="http"}', value: 1 }
      - expr: count by (service_name, check) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 7m45s
        exp_samples:
          - { labels: '{service_name="web", check="http"}', value: 1 }
          - { labels: '{service_name="db", check="http"}', value: 1 }
      - expr: count by (service_name, check) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 8m
        exp_samples: []
      - expr: sum by (service_name, check) (count_over_time(ALERTS{alertname="RollcallCheckDown", alertstate="firing"}[1h]))
        eval_time: 10m
        exp_samples:
          - { labels: '{service_name="web", check="http"}', value: 28 }
          - { labels: '{service_name="db", check="http"}', value: 28 }

  - name: a check that comes to fail at most of its targets pages too, and one that recovers leaves the page to it
    interval: 60s
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 2x5 4x4
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 2x5 0x4
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="web", protocol="http", state="passing"}
        values: 3x2 1x7
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="web", protocol="http", state="critical"}
        values: 1x2 3x7
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="web", state="critical"}
        values: 3x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="web", state="passing"}
        values: 1x10
    promql_expr_test:
      - expr: count by (service_name, check) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 3m45s
        exp_samples:
          - { labels: '{service_name="web", check="http"}', value: 1 }
      - expr: count by (service_name, check) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - { labels: '{service_name="web", check="http"}', value: 1 }
          - { labels: '{service_name="web", check="disk"}', value: 1 }
      - expr: count by (service_name, check) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - { labels: '{service_name="web", check="disk"}', value: 1 }

  - name: the rule chooses no check while any daemon has delivered one, until minute 5
    interval: 60s
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="own", protocol="http", state="passing"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="own", protocol="http", state="critical"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="own", protocol="http", state="passing"}
        values: 3x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="own", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="own", state="critical"}
        values: 3x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="own", state="passing"}
        values: 1x10
      - series: rollcall_alert_delivered{job="rollcall", instance="a:8500", check="disk", service_name="own", protocol="http", alert="RollcallCheckDown"}
        values: 1x4 stale
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="other", protocol="http", state="passing"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="other", protocol="http", state="critical"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="other", protocol="http", state="passing"}
        values: 3x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="other", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="other", state="critical"}
        values: 3x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="other", state="passing"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="queue", service_name="other", protocol="http", state="passing"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="b:8500", service_name="other", state="passing"}
        values: 1x10
      - series: rollcall_alert_delivered{job="rollcall", instance="b:8500", check="queue", service_name="other", protocol="http", alert="RollcallCheckDown"}
        values: 1x10
      # Nor does it choose one in the place of a delivered check that fails at most of its targets.
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="most", protocol="http", state="passing"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="most", protocol="http", state="critical"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="most", protocol="http", state="passing"}
        values: 3x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="most", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="most", state="critical"}
        values: 3x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="most", state="passing"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="most", protocol="http", state="passing"}
        values: 0x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="most", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_alert_delivered{job="rollcall", instance="a:8500", check="primary", service_name="most", protocol="http", alert="RollcallCheckDown"}
        values: 1x10
    promql_expr_test:
      - expr: count by (service_name, check) (count_over_time(ALERTS{alertname="RollcallCheckDown", alertstate="firing"}[1h]))
        eval_time: 5m45s
        exp_samples: []
      - expr: count by (service_name, check) (count_over_time(ALERTS{alertname="RollcallCheckDown", alertstate="firing"}[1h]))
        eval_time: 10m
        exp_samples:
          - { labels: '{service_name="own", check="http"}', value: 1 }

  - name: a window keeps the chosen check from paging, and ends no page
    interval: 60s
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="muted", protocol="http", state="passing"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="muted", protocol="http", state="critical"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="muted", protocol="http", state="passing"}
        values: 3x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="muted", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="muted", state="critical"}
        values: 3x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="muted", state="passing"}
        values: 1x10
      - series: rollcall_service_muted{job="rollcall", instance="a:8500", service_name="muted"}
        values: 1x4 stale
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="later", protocol="http", state="passing"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="later", protocol="http", state="critical"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="later", protocol="http", state="passing"}
        values: 3x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="later", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="later", state="critical"}
        values: 3x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="later", state="passing"}
        values: 1x10
      - series: rollcall_service_muted{job="rollcall", instance="a:8500", service_name="later"}
        values: _x3 1x7
      # Without the muted instances of a, too few fail.
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="part", protocol="http", state="passing"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="part", protocol="http", state="critical"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="part", protocol="http", state="passing"}
        values: 3x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="part", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="part", state="critical"}
        values: 3x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="part", state="passing"}
        values: 1x10
      - series: rollcall_service_muted{job="rollcall", instance="a:8500", service_name="part"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="disk", service_name="part", protocol="http", state="passing"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="disk", service_name="part", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="b:8500", service_name="part", state="passing"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="b:8500", service_name="part", state="critical"}
        values: 1x10
    promql_expr_test:
      - expr: count by (service_name, check) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 5m45s
        exp_samples:
          - { labels: '{service_name="later", check="http"}', value: 1 }
      - expr: count by (service_name, check) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - { labels: '{service_name="later", check="http"}', value: 1 }
          - { labels: '{service_name="muted", check="http"}', value: 1 }
      - expr: count by (service_name, check) (count_over_time(ALERTS{alertname="RollcallCheckDown", alertstate="firing"}[1h]))
        eval_time: 10m
        exp_samples:
          - { labels: '{service_name="later", check="http"}', value: 1 }
          - { labels: '{service_name="muted", check="http"}', value: 1 }

  - name: a dependency stands for its dependents if its verdict pages
    interval: 60s
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="redis", protocol="http", state="passing"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="redis", protocol="http", state="critical"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="redis", protocol="http", state="passing"}
        values: 3x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="redis", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="redis", state="critical"}
        values: 3x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="redis", state="passing"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="web", protocol="http", state="passing"}
        values: 3x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="web", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="web", state="critical"}
        values: 3x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="web", state="passing"}
        values: 1x10
      - series: rollcall_service_follows{job="rollcall", instance="a:8500", service_name="web", dependency="redis"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="db", protocol="http", state="passing"}
        values: 10x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="db", protocol="http", state="passing"}
        values: 0x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="db", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="db", state="passing"}
        values: 9x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="db", state="critical"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="shop", protocol="http", state="passing"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="shop", protocol="http", state="critical"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="shop", protocol="http", state="passing"}
        values: 3x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="shop", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="shop", state="critical"}
        values: 3x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="shop", state="passing"}
        values: 1x10
      - series: rollcall_service_follows{job="rollcall", instance="a:8500", service_name="shop", dependency="db"}
        values: 1x10
    promql_expr_test:
      - expr: count by (service_name, check) (count_over_time(ALERTS{alertname="RollcallCheckDown", alertstate="firing"}[1h]))
        eval_time: 10m
        exp_samples:
          - { labels: '{service_name="redis", check="http"}', value: 1 }
          - { labels: '{service_name="shop", check="http"}', value: 1 }

  - name: an agent that is cut off is believed about its pods only
    interval: 60s
    input_series:
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="peer", service_name="rollcall-peers", protocol="http", target="x"}
        values: 0x10
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="peer", service_name="rollcall-peers", protocol="http", target="y"}
        values: 0x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", target_node="n1", check="http", service_name="pods", protocol="http", state="passing"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", target_node="n1", check="http", service_name="pods", protocol="http", state="critical"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", target_node="n1", check="disk", service_name="pods", protocol="http", state="passing"}
        values: 3x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", target_node="n1", check="disk", service_name="pods", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="pods", state="critical"}
        values: 3x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="pods", state="passing"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="ingress", protocol="http", state="passing"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="ingress", protocol="http", state="critical"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="ingress", protocol="http", state="passing"}
        values: 3x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="ingress", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="ingress", state="critical"}
        values: 3x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="ingress", state="passing"}
        values: 1x10
      # Its failures do not make up the verdict for those of another agent.
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="mixed", protocol="http", state="passing"}
        values: 0x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="mixed", protocol="http", state="critical"}
        values: 3x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="mixed", state="critical"}
        values: 3x10
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="mixed", protocol="http", state="passing"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="primary", service_name="mixed", protocol="http", state="passing"}
        values: 0x10
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="primary", service_name="mixed", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="b:8500", service_name="mixed", state="passing"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="b:8500", service_name="mixed", state="critical"}
        values: 1x10
      # Nor do they keep another agent's check from being chosen.
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="far", service_name="both", protocol="http", state="passing"}
        values: 0x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="far", service_name="both", protocol="http", state="critical"}
        values: 5x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="both", state="critical"}
        values: 5x10
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="both", protocol="http", state="passing"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="both", protocol="http", state="critical"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="disk", service_name="both", protocol="http", state="passing"}
        values: 3x10
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="disk", service_name="both", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="b:8500", service_name="both", state="critical"}
        values: 3x10
      - series: rollcall_service_instances{job="rollcall", instance="b:8500", service_name="both", state="passing"}
        values: 1x10
    promql_expr_test:
      - expr: count by (service_name, check) (count_over_time(ALERTS{alertname="RollcallCheckDown", alertstate="firing"}[1h]))
        eval_time: 10m
        exp_samples:
          - { labels: '{service_name="pods", check="http"}', value: 1 }
          - { labels: '{service_name="both", check="http"}', value: 1 }

  - name: the page ends 90 s after the service has stopped paging, at minute 5 (15 s)
    interval: 15s
    input_series:
      # The check stays critical at all its targets.
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="db", protocol="http", state="passing"}
        values: 0x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="db", protocol="http", state="critical"}
        values: 1x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="db", protocol="http", state="passing"}
        values: 5x19 10x20
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="db", protocol="http", state="critical"}
        values: 5x19 0x20
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="db", state="critical"}
        values: 6x19 1x20
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="db", state="passing"}
        values: 4x19 9x20
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 2x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 2x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="web", protocol="http", state="passing"}
        values: 3x19 4x20
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="web", protocol="http", state="critical"}
        values: 1x19 0x20
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="web", state="critical"}
        values: 3x19 2x20
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="web", state="passing"}
        values: 1x19 2x20
    promql_expr_test:
      - expr: count by (service_name, check) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 6m15s
        exp_samples:
          - { labels: '{service_name="db", check="primary"}', value: 1 }
          - { labels: '{service_name="web", check="http"}', value: 1 }
      - expr: count by (service_name, check) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 6m30s
        exp_samples: []
      - expr: count by (service_name, check) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 10m
        exp_samples: []

  - name: the page ends 90 s after the service has stopped paging, at minute 5 (60 s)
    interval: 60s
    input_series:
      # The check stays critical at all its targets.
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="db", protocol="http", state="passing"}
        values: 0x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="db", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="db", protocol="http", state="passing"}
        values: 5x4 10x5
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="db", protocol="http", state="critical"}
        values: 5x4 0x5
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="db", state="critical"}
        values: 6x4 1x5
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="db", state="passing"}
        values: 4x4 9x5
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="web", protocol="http", state="passing"}
        values: 3x4 4x5
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="web", protocol="http", state="critical"}
        values: 1x4 0x5
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="web", state="critical"}
        values: 3x4 2x5
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="web", state="passing"}
        values: 1x4 2x5
    promql_expr_test:
      - expr: count by (service_name, check) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 6m15s
        exp_samples:
          - { labels: '{service_name="db", check="primary"}', value: 1 }
          - { labels: '{service_name="web", check="http"}', value: 1 }
      - expr: count by (service_name, check) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 6m30s
        exp_samples: []
      - expr: count by (service_name, check) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 10m
        exp_samples: []

  - name: the page outlasts 150 s in which the failing instances have no verdict, from minute 3 on (15 s)
    interval: 15s
    input_series:
      # They stay without one. The check has as many passing targets as it had critical ones.
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="gone", protocol="http", state="passing"}
        values: 3x11 2x28
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="gone", protocol="http", state="critical"}
        values: 2x11 0x28
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="gone", protocol="http", state="unknown"}
        values: _x12 3x28
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="gone", protocol="http", state="passing"}
        values: 4x11 2x28
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="gone", protocol="http", state="critical"}
        values: 1x11 0x28
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="gone", protocol="http", state="unknown"}
        values: _x12 3x28
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="gone", state="critical"}
        values: 3x11 stale
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="gone", state="pending"}
        values: _x12 3x28
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="gone", state="passing"}
        values: 2x40
      # They fail again, which the targets show a scrape before minute 5, and the counts at minute 5.
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="back", protocol="http", state="passing"}
        values: 2x11 0x6 2x21
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="back", protocol="http", state="critical"}
        values: 2x11 0x6 2x21
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="back", protocol="http", state="unknown"}
        values: _x12 4x6 0x21
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="back", protocol="http", state="passing"}
        values: 3x11 0x6 3x21
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="back", protocol="http", state="critical"}
        values: 1x11 0x6 1x21
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="back", protocol="http", state="unknown"}
        values: _x12 4x6 0x21
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="back", state="critical"}
        values: 3x11 stale _x7 3x20
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="back", state="passing"}
        values: 1x11 stale _x7 1x20
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="back", state="pending"}
        values: _x12 4x7 stale
    promql_expr_test:
      - expr: count by (service_name, check) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 5m15s
        exp_samples:
          - { labels: '{service_name="gone", check="http"}', value: 1 }
          - { labels: '{service_name="back", check="http"}', value: 1 }
      - expr: count by (service_name, check) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 5m30s
        exp_samples:
          - { labels: '{service_name="back", check="http"}', value: 1 }
      - expr: sum(count_over_time(ALERTS{alertname="RollcallCheckDown", alertstate="firing", service_name="back"}[1h]))
        eval_time: 10m
        exp_samples:
          - { labels: '{}', value: 37 }

  - name: the page outlasts 150 s in which the failing instances have no verdict, from minute 3 on (60 s)
    interval: 60s
    input_series:
      # They stay without one. The check has as many passing targets as it had critical ones.
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="gone", protocol="http", state="passing"}
        values: 3x2 2x7
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="gone", protocol="http", state="critical"}
        values: 2x2 0x7
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="gone", protocol="http", state="unknown"}
        values: _x3 3x7
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="gone", protocol="http", state="passing"}
        values: 4x2 2x7
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="gone", protocol="http", state="critical"}
        values: 1x2 0x7
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="gone", protocol="http", state="unknown"}
        values: _x3 3x7
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="gone", state="critical"}
        values: 3x2 stale
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="gone", state="pending"}
        values: _x3 3x7
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="gone", state="passing"}
        values: 2x10
      # They fail again, which the targets show a scrape before minute 5, and the counts at minute 5.
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="back", protocol="http", state="passing"}
        values: 2x2 0 2x6
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="back", protocol="http", state="critical"}
        values: 2x2 0 2x6
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="back", protocol="http", state="unknown"}
        values: _x3 4 0x6
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="back", protocol="http", state="passing"}
        values: 3x2 0 3x6
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="back", protocol="http", state="critical"}
        values: 1x2 0 1x6
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="back", protocol="http", state="unknown"}
        values: _x3 4 0x6
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="back", state="critical"}
        values: 3x2 stale _ 3x5
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="back", state="passing"}
        values: 1x2 stale _ 1x5
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="back", state="pending"}
        values: _x3 4x1 stale
    promql_expr_test:
      - expr: count by (service_name, check) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 5m15s
        exp_samples:
          - { labels: '{service_name="gone", check="http"}', value: 1 }
          - { labels: '{service_name="back", check="http"}', value: 1 }
      - expr: count by (service_name, check) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 5m30s
        exp_samples:
          - { labels: '{service_name="back", check="http"}', value: 1 }
      - expr: sum(count_over_time(ALERTS{alertname="RollcallCheckDown", alertstate="firing", service_name="back"}[1h]))
        eval_time: 10m
        exp_samples:
          - { labels: '{}', value: 37 }

  - name: the page of a chosen check ends an evaluation after its tickets (15 s)
    interval: 15s
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 2x19 4x20
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 2x19 0x20
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="web", protocol="http", state="passing"}
        values: 3x19 4x20
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="web", protocol="http", state="critical"}
        values: 1x19 0x20
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="web", state="critical"}
        values: 3x19 stale
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="web", state="passing"}
        values: 1x19 4x20
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="web-1"}
        values: 0x19 1x20
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{service_name="web"})
        eval_time: 4m45s
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown"}', value: 1 }
          - { labels: '{alertname="RollcallTargetDown"}', value: 1 }
      - expr: count by (alertname) (ALERTS{service_name="web"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown"}', value: 1 }
      - expr: count by (service_name, check) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 5m15s
        exp_samples: []

  - name: the page of a chosen check ends an evaluation after its tickets (60 s)
    interval: 60s
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 2x4 4x5
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 2x4 0x5
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="web", protocol="http", state="passing"}
        values: 3x4 4x5
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="web", protocol="http", state="critical"}
        values: 1x4 0x5
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="web", state="critical"}
        values: 3x4 stale
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="web", state="passing"}
        values: 1x4 4x5
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="web-1"}
        values: 0x4 1x5
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{service_name="web"})
        eval_time: 4m45s
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown"}', value: 1 }
          - { labels: '{alertname="RollcallTargetDown"}', value: 1 }
      - expr: count by (alertname) (ALERTS{service_name="web"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown"}', value: 1 }
      - expr: count by (service_name, check) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 5m15s
        exp_samples: []

  - name: the burn alerts do not page beside the service's page, nor in its place (15 s)
    interval: 15s
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="rule", protocol="http", state="passing"}
        values: 2x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="rule", protocol="http", state="critical"}
        values: 2x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="rule", protocol="http", state="passing"}
        values: 3x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="rule", protocol="http", state="critical"}
        values: 1x40
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="rule", state="critical"}
        values: 3x40
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="rule", state="passing"}
        values: 1x40
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="rule"}
        values: 0.999x40
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="rule", protocol="http"}
        values: 0+60x40
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="rule", protocol="http"}
        values: 0+30x40
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="disk", service_name="rule"}
        values: 0.999x40
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="disk", service_name="rule", protocol="http"}
        values: 0+60x40
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="disk", service_name="rule", protocol="http"}
        values: 0+15x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="direct", protocol="http", state="passing"}
        values: 2x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="direct", protocol="http", state="critical"}
        values: 2x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="direct", protocol="http", state="passing"}
        values: 3x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="direct", protocol="http", state="critical"}
        values: 1x40
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="direct", state="critical"}
        values: 3x40
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="direct", state="passing"}
        values: 1x40
      - series: rollcall_alert_delivered{job="rollcall", instance="a:8500", check="http", service_name="direct", protocol="http", alert="RollcallCheckDown"}
        values: 1x40
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="disk", service_name="direct"}
        values: 0.999x40
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="disk", service_name="direct", protocol="http"}
        values: 0+60x40
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="disk", service_name="direct", protocol="http"}
        values: 0+15x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="lone", protocol="http", state="passing"}
        values: 10x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="lone", protocol="http", state="passing"}
        values: 0x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="lone", protocol="http", state="critical"}
        values: 1x40
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="lone", state="passing"}
        values: 9x40
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="lone", state="critical"}
        values: 1x40
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="primary", service_name="lone"}
        values: 0.999x40
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="primary", service_name="lone", protocol="http"}
        values: 0+15x40
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="primary", service_name="lone", protocol="http"}
        values: 0+15x40
      # The tenth instance fails for two minutes of every three.
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="often", protocol="http", state="passing"}
        values: 1x3 0x7 1x3 0x7 1x3 0x7 1x4
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="often", protocol="http", state="critical"}
        values: 0x3 1x7 0x3 1x7 0x3 1x7 0x4
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="often", state="passing"}
        values: 10x3 9x7 10x3 9x7 10x3 9x7 10x4
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="often", state="critical"}
        values: _x4 1x7 stale _x3 1x7 stale _x3 1x7 stale
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="primary", service_name="often"}
        values: 0.999x40
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="primary", service_name="often", protocol="http"}
        values: 0+15x40
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="primary", service_name="often", protocol="http"}
        values: 0+15x40
      # They do page for a minority that fails, and for the other checks of an older daemon.
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="few", protocol="http", state="passing"}
        values: 3x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="few", protocol="http", state="critical"}
        values: 1x40
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="few", state="passing"}
        values: 3x40
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="few", state="critical"}
        values: 1x40
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="few"}
        values: 0.999x40
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="few", protocol="http"}
        values: 0+60x40
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="few", protocol="http"}
        values: 0+15x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="old", protocol="http", state="passing"}
        values: 0x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="old", protocol="http", state="critical"}
        values: 4x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="old", protocol="http", state="passing"}
        values: 3x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="old", protocol="http", state="critical"}
        values: 1x40
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="disk", service_name="old"}
        values: 0.999x40
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="disk", service_name="old", protocol="http"}
        values: 0+60x40
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="disk", service_name="old", protocol="http"}
        values: 0+15x40
    promql_expr_test:
      - expr: count by (service_name, check) (count_over_time(ALERTS{alertname="RollcallErrorBudgetBurn", severity="critical"}[1h]))
        eval_time: 10m
        exp_samples:
          - { labels: '{service_name="few", check="http"}', value: 1 }
          - { labels: '{service_name="old", check="disk"}', value: 1 }

  - name: the burn alerts do not page beside the service's page, nor in its place (60 s)
    interval: 60s
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="rule", protocol="http", state="passing"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="rule", protocol="http", state="critical"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="rule", protocol="http", state="passing"}
        values: 3x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="rule", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="rule", state="critical"}
        values: 3x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="rule", state="passing"}
        values: 1x10
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="rule"}
        values: 0.999x10
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="rule", protocol="http"}
        values: 0+240x10
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="rule", protocol="http"}
        values: 0+120x10
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="disk", service_name="rule"}
        values: 0.999x10
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="disk", service_name="rule", protocol="http"}
        values: 0+240x10
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="disk", service_name="rule", protocol="http"}
        values: 0+60x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="direct", protocol="http", state="passing"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="direct", protocol="http", state="critical"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="direct", protocol="http", state="passing"}
        values: 3x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="direct", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="direct", state="critical"}
        values: 3x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="direct", state="passing"}
        values: 1x10
      - series: rollcall_alert_delivered{job="rollcall", instance="a:8500", check="http", service_name="direct", protocol="http", alert="RollcallCheckDown"}
        values: 1x10
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="disk", service_name="direct"}
        values: 0.999x10
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="disk", service_name="direct", protocol="http"}
        values: 0+240x10
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="disk", service_name="direct", protocol="http"}
        values: 0+60x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="lone", protocol="http", state="passing"}
        values: 10x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="lone", protocol="http", state="passing"}
        values: 0x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="lone", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="lone", state="passing"}
        values: 9x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="lone", state="critical"}
        values: 1x10
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="primary", service_name="lone"}
        values: 0.999x10
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="primary", service_name="lone", protocol="http"}
        values: 0+60x10
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="primary", service_name="lone", protocol="http"}
        values: 0+60x10
      # The tenth instance fails for two minutes of every three.
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="often", protocol="http", state="passing"}
        values: 1 0x1 1 0x1 1 0x1 1x1
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="primary", service_name="often", protocol="http", state="critical"}
        values: 0 1x1 0 1x1 0 1x1 0x1
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="often", state="passing"}
        values: 10 9x1 10 9x1 10 9x1 10x1
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="often", state="critical"}
        values: _ 1x1 stale 1x1 stale 1x1 stale
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="primary", service_name="often"}
        values: 0.999x10
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="primary", service_name="often", protocol="http"}
        values: 0+60x10
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="primary", service_name="often", protocol="http"}
        values: 0+60x10
      # They do page for a minority that fails, and for the other checks of an older daemon.
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="few", protocol="http", state="passing"}
        values: 3x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="few", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="few", state="passing"}
        values: 3x10
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="few", state="critical"}
        values: 1x10
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="few"}
        values: 0.999x10
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="few", protocol="http"}
        values: 0+240x10
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="http", service_name="few", protocol="http"}
        values: 0+60x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="old", protocol="http", state="passing"}
        values: 0x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="old", protocol="http", state="critical"}
        values: 4x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="old", protocol="http", state="passing"}
        values: 3x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="old", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="disk", service_name="old"}
        values: 0.999x10
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="a:8500", check="disk", service_name="old", protocol="http"}
        values: 0+240x10
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="a:8500", check="disk", service_name="old", protocol="http"}
        values: 0+60x10
    promql_expr_test:
      - expr: count by (service_name, check) (count_over_time(ALERTS{alertname="RollcallErrorBudgetBurn", severity="critical"}[1h]))
        eval_time: 10m
        exp_samples:
          - { labels: '{service_name="few", check="http"}', value: 1 }
          - { labels: '{service_name="old", check="disk"}', value: 1 }

  - name: one node of three that fails a check pages for the instances on it
    interval: 15s
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="disk", service_name="_node", protocol="exec", state="critical"}
        values: 1x40
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="disk", service_name="_node", protocol="exec", state="passing"}
        values: 1x40
      - series: rollcall_targets{job="rollcall", instance="c:8500", check="disk", service_name="_node", protocol="exec", state="passing"}
        values: 1x40
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="disk", service_name="_node", protocol="exec", target="_node"}
        values: 0x40
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="tcp", service_name="db", protocol="tcp", state="passing"}
        values: 1x40
      - series: rollcall_service_instances{job="rollcall", instance="a:8500", service_name="db", state="critical"}
        values: 1x40
    promql_expr_test:
      - expr: sum by (service_name, check) (count_over_time(ALERTS{alertname="RollcallCheckDown", alertstate="firing"}[1h]))
        eval_time: 10m
        exp_samples:
          - { labels: '{service_name="_node", check="disk"}', value: 37 }
