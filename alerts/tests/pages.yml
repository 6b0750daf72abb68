# RollcallCheckDown for a daemon or cluster that exports its pages. Each case gives the first and the last second at
# which an alert fires.

rule_files:
  - ../rollcall.alerts.yml

evaluation_interval: 15s

tests:
  - name: it begins a minute after the page has opened, and ends when that has closed
    interval: 15s
    input_series:
      - series: rollcall_pages_exported{job="rollcall", instance="a"}
        values: 1x40
      - series: rollcall_targets{job="rollcall", instance="a", check="http", service_name="web", protocol="http", state="passing"}
        values: 0x11 1x28
      - series: rollcall_targets{job="rollcall", instance="a", check="http", service_name="web", protocol="http", state="critical"}
        values: 1x11 0x28
      - series: rollcall_service_page{job="rollcall", instance="a", service_name="web", check="http"}
        values: _x2 1x9 0x5 stale
    promql_expr_test:
      - expr: min by (check) (min_over_time(timestamp(ALERTS{alertname="RollcallCheckDown", alertstate="firing"})[1h:15s]))
        eval_time: 10m
        exp_samples:
          - { labels: '{check="http"}', value: 90 }
      - expr: max by (check) (max_over_time(timestamp(ALERTS{alertname="RollcallCheckDown", alertstate="firing"})[1h:15s]))
        eval_time: 10m
        exp_samples:
          - { labels: '{check="http"}', value: 255 }

  - name: it goes by the page, and does not count
    interval: 15s
    input_series:
      - series: rollcall_pages_exported{job="rollcall", instance="a"}
        values: 1x40
      - series: rollcall_targets{job="rollcall", instance="a", check="http", service_name="web", protocol="http", state="passing"}
        values: 3x40
      - series: rollcall_targets{job="rollcall", instance="a", check="http", service_name="web", protocol="http", state="critical"}
        values: 1x40
      - series: rollcall_service_page{job="rollcall", instance="a", service_name="web", check="http"}
        values: 1x40
    promql_expr_test:
      - expr: min by (check) (min_over_time(timestamp(ALERTS{alertname="RollcallCheckDown", alertstate="firing"})[1h:15s]))
        eval_time: 10m
        exp_samples:
          - { labels: '{check="http"}', value: 60 }
      - expr: max by (check) (max_over_time(timestamp(ALERTS{alertname="RollcallCheckDown", alertstate="firing"})[1h:15s]))
        eval_time: 10m
        exp_samples:
          - { labels: '{check="http"}', value: 600 }

  - name: a page that is held, withheld or over within a minute fires nothing
    interval: 15s
    input_series:
      - series: rollcall_pages_exported{job="rollcall", instance="a"}
        values: 1x40
      - series: rollcall_targets{job="rollcall", instance="a", check="http", service_name="web", protocol="http", state="passing"}
        values: 0x40
      - series: rollcall_targets{job="rollcall", instance="a", check="http", service_name="web", protocol="http", state="critical"}
        values: 1x40
      - series: rollcall_service_page{job="rollcall", instance="a", service_name="web", check="http"}
        values: _x10 0x9 1x2 0x17
    promql_expr_test:
      - expr: min by (check) (min_over_time(timestamp(ALERTS{alertname="RollcallCheckDown", alertstate="firing"})[1h:15s]))
        eval_time: 10m
        exp_samples: []

  - name: a page that any daemon of a cluster has delivered fires nothing
    interval: 15s
    input_series:
      - series: rollcall_pages_exported{job="rollcall", instance="a"}
        values: 1x40
      - series: rollcall_pages_exported{job="rollcall", instance="b"}
        values: 1x40
      - series: rollcall_cluster_joined{job="rollcall", instance="a"}
        values: 1x40
      - series: rollcall_cluster_joined{job="rollcall", instance="b"}
        values: 1x40
      - series: rollcall_targets{job="rollcall", instance="a", check="http", service_name="web", protocol="http", state="passing"}
        values: 0x40
      - series: rollcall_targets{job="rollcall", instance="a", check="http", service_name="web", protocol="http", state="critical"}
        values: 1x40
      - series: rollcall_targets{job="rollcall", instance="b", check="http", service_name="web", protocol="http", state="passing"}
        values: 0x40
      - series: rollcall_targets{job="rollcall", instance="b", check="http", service_name="web", protocol="http", state="critical"}
        values: 1x40
      - series: rollcall_service_page{job="rollcall", instance="a", service_name="web", check="http"}
        values: 1x40
      - series: rollcall_service_page{job="rollcall", instance="b", service_name="web", check="http"}
        values: 1x40
      - series: rollcall_alert_delivered{job="rollcall", instance="b", alert="RollcallCheckDown", service_name="web", check="http", protocol="http"}
        values: 1x40
    promql_expr_test:
      - expr: min by (check) (min_over_time(timestamp(ALERTS{alertname="RollcallCheckDown", alertstate="firing"})[1h:15s]))
        eval_time: 10m
        exp_samples: []

  - name: a cluster has one page
    interval: 15s
    input_series:
      - series: rollcall_pages_exported{job="rollcall", instance="a"}
        values: 1x40
      - series: rollcall_pages_exported{job="rollcall", instance="b"}
        values: 1x40
      - series: rollcall_cluster_joined{job="rollcall", instance="a"}
        values: 1x40
      - series: rollcall_cluster_joined{job="rollcall", instance="b"}
        values: 1x40
      - series: rollcall_targets{job="rollcall", instance="a", check="http", service_name="web", protocol="http", state="passing"}
        values: 2x40
      - series: rollcall_targets{job="rollcall", instance="a", check="http", service_name="web", protocol="http", state="critical"}
        values: 0x40
      - series: rollcall_targets{job="rollcall", instance="b", check="http", service_name="web", protocol="http", state="passing"}
        values: 0x40
      - series: rollcall_targets{job="rollcall", instance="b", check="http", service_name="web", protocol="http", state="critical"}
        values: 1x40
      - series: rollcall_service_page{job="rollcall", instance="a", service_name="web", check="http"}
        values: 1x40
      - series: rollcall_service_page{job="rollcall", instance="b", service_name="web", check="http"}
        values: 1x40
    promql_expr_test:
      - expr: min by (check) (min_over_time(timestamp(ALERTS{alertname="RollcallCheckDown", alertstate="firing"})[1h:15s]))
        eval_time: 10m
        exp_samples:
          - { labels: '{check="http"}', value: 60 }
      - expr: max by (check) (max_over_time(timestamp(ALERTS{alertname="RollcallCheckDown", alertstate="firing"})[1h:15s]))
        eval_time: 10m
        exp_samples:
          - { labels: '{check="http"}', value: 600 }

  - name: when the page gets another name, the old alert lasts until the new one fires
    interval: 15s
    input_series:
      - series: rollcall_pages_exported{job="rollcall", instance="a"}
        values: 1x40
      - series: rollcall_targets{job="rollcall", instance="a", check="http", service_name="web", protocol="http", state="passing"}
        values: 0x11 1x28
      - series: rollcall_targets{job="rollcall", instance="a", check="http", service_name="web", protocol="http", state="critical"}
        values: 1x11 0x28
      - series: rollcall_targets{job="rollcall", instance="a", check="tcp", service_name="web", protocol="http", state="passing"}
        values: 1x11 0x28
      - series: rollcall_targets{job="rollcall", instance="a", check="tcp", service_name="web", protocol="http", state="critical"}
        values: 0x11 1x28
      - series: rollcall_service_page{job="rollcall", instance="a", service_name="web", check="http"}
        values: 1x11 stale
      - series: rollcall_service_page{job="rollcall", instance="a", service_name="web", check="tcp"}
        values: _x12 1x28
    promql_expr_test:
      - expr: min by (check) (min_over_time(timestamp(ALERTS{alertname="RollcallCheckDown", alertstate="firing"})[1h:15s]))
        eval_time: 10m
        exp_samples:
          - { labels: '{check="http"}', value: 60 }
          - { labels: '{check="tcp"}', value: 240 }
      - expr: max by (check) (max_over_time(timestamp(ALERTS{alertname="RollcallCheckDown", alertstate="firing"})[1h:15s]))
        eval_time: 10m
        exp_samples:
          - { labels: '{check="http"}', value: 240 }
          - { labels: '{check="tcp"}', value: 600 }

  - name: daemons that are no cluster are counted together
    interval: 15s
    input_series:
      - series: rollcall_pages_exported{job="rollcall", instance="a"}
        values: 1x40
      - series: rollcall_pages_exported{job="rollcall", instance="b"}
        values: 1x40
      - series: rollcall_targets{job="rollcall", instance="a", check="http", service_name="web", protocol="http", state="passing"}
        values: 2x40
      - series: rollcall_targets{job="rollcall", instance="a", check="http", service_name="web", protocol="http", state="critical"}
        values: 0x40
      - series: rollcall_targets{job="rollcall", instance="b", check="http", service_name="web", protocol="http", state="passing"}
        values: 0x40
      - series: rollcall_targets{job="rollcall", instance="b", check="http", service_name="web", protocol="http", state="critical"}
        values: 1x40
      - series: rollcall_service_page{job="rollcall", instance="b", service_name="web", check="http"}
        values: 1x40
    promql_expr_test:
      - expr: min by (check) (min_over_time(timestamp(ALERTS{alertname="RollcallCheckDown", alertstate="firing"})[1h:15s]))
        eval_time: 10m
        exp_samples: []

  - name: a cluster without etcd is counted, and the alert goes on when that is back
    interval: 15s
    input_series:
      - series: rollcall_pages_exported{job="rollcall", instance="a"}
        values: _x12 1x28
      - series: rollcall_pages_exported{job="rollcall", instance="b"}
        values: _x12 1x28
      - series: rollcall_cluster_joined{job="rollcall", instance="a"}
        values: 1x40
      - series: rollcall_cluster_joined{job="rollcall", instance="b"}
        values: 1x40
      - series: rollcall_targets{job="rollcall", instance="a", check="http", service_name="web", protocol="http", state="passing"}
        values: 0x40
      - series: rollcall_targets{job="rollcall", instance="a", check="http", service_name="web", protocol="http", state="critical"}
        values: 1x40
      - series: rollcall_targets{job="rollcall", instance="b", check="http", service_name="web", protocol="http", state="passing"}
        values: 0x40
      - series: rollcall_targets{job="rollcall", instance="b", check="http", service_name="web", protocol="http", state="critical"}
        values: 1x40
      - series: rollcall_service_page{job="rollcall", instance="a", service_name="web", check="http"}
        values: _x12 1x17 stale
    promql_expr_test:
      - expr: min by (check) (min_over_time(timestamp(ALERTS{alertname="RollcallCheckDown", alertstate="firing"})[1h:15s]))
        eval_time: 10m
        exp_samples:
          - { labels: '{check="http"}', value: 60 }
      - expr: max by (check) (max_over_time(timestamp(ALERTS{alertname="RollcallCheckDown", alertstate="firing"})[1h:15s]))
        eval_time: 10m
        exp_samples:
          - { labels: '{check="http"}', value: 435 }

  - name: it goes on while its daemon is away, and keeps its incident
    interval: 15s
    input_series:
      - series: rollcall_pages_exported{job="rollcall", instance="a"}
        values: 1x11 stale
      - series: up{job="rollcall", instance="a"}
        values: 1x11 0x28
      - series: rollcall_targets{job="rollcall", instance="a", check="http", service_name="web", protocol="http", state="passing"}
        values: 0x11 stale
      - series: rollcall_targets{job="rollcall", instance="a", check="http", service_name="web", protocol="http", state="critical"}
        values: 1x11 stale
      - series: rollcall_service_page{job="rollcall", instance="a", service_name="web", check="http", incident="i1"}
        values: 1x11 stale
    promql_expr_test:
      - expr: min by (check, incident) (min_over_time(timestamp(ALERTS{alertname="RollcallCheckDown", alertstate="firing"})[1h:15s]))
        eval_time: 10m
        exp_samples:
          - { labels: '{check="http", incident="i1"}', value: 60 }
      - expr: max by (check, incident) (max_over_time(timestamp(ALERTS{alertname="RollcallCheckDown", alertstate="firing"})[1h:15s]))
        eval_time: 10m
        exp_samples:
          - { labels: '{check="http", incident="i1"}', value: 600 }

  - name: an outage that grows gets a further alert until its page ends, which says how long it lasted
    interval: 15s
    input_series:
      - series: rollcall_pages_exported{job="rollcall", instance="a"}
        values: 1x40
      - series: rollcall_targets{job="rollcall", instance="a", check="http", service_name="db", protocol="http", state="passing"}
        values: 0x19 1x20
      - series: rollcall_targets{job="rollcall", instance="a", check="http", service_name="db", protocol="http", state="critical"}
        values: 1x19 0x20
      - series: rollcall_service_page{job="rollcall", instance="a", service_name="db", check="http"}
        values: 1x19 0x5 stale
      - series: rollcall_service_outage_seconds{job="rollcall", instance="a", service_name="db"}
        values: 0+15x19 293x5 stale
      - series: rollcall_service_now_down{job="rollcall", instance="a", service_name="db", check="http", now_down="api"}
        values: _x10 1x5 stale
    alert_rule_test:
      - eval_time: 6m15s
        alertname: RollcallCheckDown
        exp_alerts:
          - exp_labels: { job: rollcall, service_name: db, check: http, protocol: http, severity: critical }
            exp_annotations:
              summary: db is down
              cause: ""
              closed_by: ""
              condition: ""
              link: ""
              since: ""
              description: 100% of the targets of http check http of service db are healthy.
              lasted: 4m53s
              service_description: ""
              service_runbook_url: ""
              runbook_url: docs/runbooks/RollcallCheckDown.md
          - exp_labels: { job: rollcall, service_name: db, check: http, protocol: http, severity: critical, now_down: api }
            exp_annotations:
              summary: api is now down
              description: "The outage has grown: api is now down."
              runbook_url: docs/runbooks/RollcallCheckDown.md
      - eval_time: 6m30s
        alertname: RollcallCheckDown
        exp_alerts: []

  - name: an incident that the daemons of a cluster agree on is passed on
    interval: 15s
    input_series:
      - series: rollcall_pages_exported{job="rollcall", instance="a"}
        values: 1x12
      - series: rollcall_cluster_joined{job="rollcall", instance="a"}
        values: 1x12
      - series: rollcall_targets{job="rollcall", instance="a", check="http", service_name="web", protocol="http", state="passing"}
        values: 1x12
      - series: rollcall_service_page{job="rollcall", instance="a", service_name="web", check="http", incident="x"}
        values: 1x12
      - series: rollcall_pages_exported{job="rollcall", instance="b"}
        values: 1x12
      - series: rollcall_cluster_joined{job="rollcall", instance="b"}
        values: 1x12
      - series: rollcall_targets{job="rollcall", instance="b", check="http", service_name="web", protocol="http", state="passing"}
        values: 1x12
      - series: rollcall_service_page{job="rollcall", instance="b", service_name="web", check="http", incident="x"}
        values: 1x12
    promql_expr_test:
      - expr: count by (incident) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - { labels: '{incident="x"}', value: 1 }

  - name: an incident that daemons disagree on is left out
    interval: 15s
    input_series:
      - series: rollcall_pages_exported{job="rollcall", instance="a"}
        values: 1x12
      - series: rollcall_cluster_joined{job="rollcall", instance="a"}
        values: 1x12
      - series: rollcall_targets{job="rollcall", instance="a", check="http", service_name="web", protocol="http", state="passing"}
        values: 1x12
      - series: rollcall_service_page{job="rollcall", instance="a", service_name="web", check="http", incident="x"}
        values: 1x12
      - series: rollcall_pages_exported{job="rollcall", instance="b"}
        values: 1x12
      - series: rollcall_cluster_joined{job="rollcall", instance="b"}
        values: 1x12
      - series: rollcall_targets{job="rollcall", instance="b", check="http", service_name="web", protocol="http", state="passing"}
        values: 1x12
      - series: rollcall_service_page{job="rollcall", instance="b", service_name="web", check="http", incident="y"}
        values: 1x12
    promql_expr_test:
      - expr: count by (incident) (ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - { labels: '{}', value: 1 }

  - name: with `target_down_with_page` off, a ticket begins only once the page has closed
    interval: 15s
    input_series:
      - series: rollcall_pages_exported{job="rollcall", instance="a"}
        values: 1x40
      - series: rollcall_pages_replace_tickets{job="rollcall", instance="a"}
        values: 1x40
      - series: rollcall_target_healthy{job="rollcall", instance="a", check="http", service_name="web", protocol="http", target="web-1"}
        values: 0x40
      - series: rollcall_service_page{job="rollcall", instance="a", service_name="web", check="http"}
        values: _ 1x12 0x5 stale
    promql_expr_test:
      - expr: min by (target) (min_over_time(timestamp(ALERTS{alertname="RollcallTargetDown", alertstate="firing"})[1h:15s]))
        eval_time: 10m
        exp_samples:
          - { labels: '{target="web-1"}', value: 360 }
