# The hub's alerts, and what the other rules leave to it. h1 and h2 are hubs, on the nodes n1 and n2.
# The queries `first` and `last` give the first and last minute in which each alert has fired.

rule_files:
  - ../rollcall.rules.yml
  - ../rollcall.alerts.yml
  - ../rollcall-kubernetes.alerts.yml

evaluation_interval: 15s

group_eval_order:
  - rollcall-checks.rules
  - rollcall-slo.rules
  - rollcall-slo-30d.rules
  - rollcall-slo.alerts
  - rollcall-peers.rules
  - rollcall-kubernetes.alerts
  - rollcall-agents.alerts
  - rollcall-annotations.rules
  - rollcall-checks.alerts
  - rollcall-trends.alerts
  - rollcall-daemon.alerts
  - rollcall-operation.alerts
  - rollcall-files.alerts

tests:
  - name: a workload is down from minute 2 to 6 and again for 30 s, while its cause changes
    interval: 15s
    input_series:
      - series: up{job="rollcall", instance="n1", node="n1"}
        values: 1x44
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x44
      - series: rollcall_hub_ready{job="rollcall", instance="h2", node="n2"}
        values: 1x44
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", namespace="rollcall", pod="hub-1", container="hub", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", condition="down", cause="probe fails", pods="web-1"}
        values: _x8 120x1 stale
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", namespace="rollcall", pod="hub-1", container="hub", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", condition="down", cause="<b>crash</b> loop", pods="web-1, web-2"}
        values: _x10 120x13 stale _x3 120x1 stale
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h2", node="n2", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", condition="down", cause="crash loop", pods="web-2"}
        values: _x10 121x13 stale
      - series: 'rollcall_service_failing_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="web.shop", incident="a1", title="web.shop is down: crash loop", cause="x", link="https://rollcall.example.org/i"}'
        values: _x8 120x15 stale
    alert_rule_test:
      - eval_time: 2m45s
        alertname: RollcallCheckDown
        exp_alerts: []
      - eval_time: 3m
        alertname: RollcallCheckDown
        exp_alerts:
          - exp_labels:
              job: rollcall
              service_name: web.shop
              namespace: shop
              target_namespace: shop
              severity: critical
              check: available
              protocol: kubernetes
            exp_annotations:
              summary: "web.shop is down: crash loop"
              lasted: ""
              description: >-
                Most pods of workload web.shop are failing, or none serves. Cause: <b>crash</b> loop
              cause: "<b>crash</b> loop"
              pods: "web-1, web-2"
              hint: ""
              since: "1970-01-01T00:02:00Z"
              link: "https://rollcall.example.org/i"
              service_description: ""
              service_runbook_url: ""
              runbook_url: "docs/runbooks/RollcallCheckDown.md"
      - eval_time: 8m45s
        alertname: RollcallCheckDown
        exp_alerts:
          - exp_labels:
              job: rollcall
              service_name: web.shop
              namespace: shop
              target_namespace: shop
              severity: critical
              check: available
              protocol: kubernetes
            exp_annotations:
              summary: "web.shop is down: crash loop"
              lasted: ""
              description: >-
                Most pods of workload web.shop are failing, or none serves. Cause: <b>crash</b> loop
              cause: "<b>crash</b> loop"
              pods: "web-1, web-2"
              hint: ""
              since: "1970-01-01T00:02:00Z"
              link: "https://rollcall.example.org/i"
              service_description: ""
              service_runbook_url: ""
              runbook_url: "docs/runbooks/RollcallCheckDown.md"
    promql_expr_test:
      - expr: &first min by (alertname, service_name, check, node, long) (min_over_time(timestamp(ALERTS{alertstate="firing", alertname!="RollcallWatchdog"})[5h:15s])) / 60
        eval_time: 11m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web.shop", check="available"}', value: 3 }
      - expr: &last max by (alertname, service_name, check, node, long) (max_over_time(timestamp(ALERTS{alertstate="firing", alertname!="RollcallWatchdog"})[5h:15s])) / 60
        eval_time: 11m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web.shop", check="available"}', value: 8.75 }

  - name: a page takes the incident of the leader, and keeps what it has fired with
    interval: 15s
    input_series:
      - series: rollcall_hub_ready{job="rollcall", instance="h1"}
        values: 1x20
      - series: rollcall_hub_leader{job="rollcall", instance="h1"}
        values: 1x9 0x10
      - series: rollcall_hub_leader{job="rollcall", instance="h2"}
        values: 0x9 1x10
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", service_name="db.shop", target_namespace="shop", workload_kind="Deployment", condition="down"}
        values: 1x20
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", service_name="mail.shop", target_namespace="shop", workload_kind="Deployment", condition="down"}
        values: 1x20
      - series: rollcall_workload_incident{job="rollcall", instance="h1", service_name="db.shop", incident="a1"}
        values: _ 1x19
      - series: rollcall_workload_incident{job="rollcall", instance="h2", service_name="db.shop", incident="b2"}
        values: _ 1x19
      - series: rollcall_workload_incident{job="rollcall", instance="h2", service_name="mail.shop", incident="late"}
        values: _x10 1x10
    promql_expr_test:
      - expr: min by (service_name, incident) (min_over_time(timestamp(ALERTS{alertname="RollcallCheckDown", alertstate="firing"})[5m:15s]))
        eval_time: 4m45s
        exp_samples:
          - { labels: '{service_name="db.shop", incident="a1"}', value: 75 }
          - { labels: '{service_name="mail.shop"}', value: 60 }

  - name: a page replaces the ticket, and a new one waits for the end of the page
    interval: 15s
    input_series:
      - series: up{job="rollcall", instance="n1", node="n1"}
        values: 1x56
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x56
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", condition="degraded", cause="1 of 3 fail", pods="web-1"}
        values: _x4 60x11 stale _x15 480x15 stale
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", condition="down", cause="c", pods="p"}
        values: _x16 240x15 stale
      # It is down too briefly for a page, and keeps its ticket.
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="api.shop", target_namespace="shop", workload_kind="Deployment", condition="degraded", cause="c", pods="p"}
        values: _x4 60x11 stale _ 60x29 stale
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="api.shop", target_namespace="shop", workload_kind="Deployment", condition="down", cause="c", pods="p"}
        values: _x16 240x1 stale
    promql_expr_test:
      - expr: count by (service_name) (count_over_time(ALERTS{alertname="RollcallWorkloadDegraded", alertstate="firing"}[1h]) == 40)
        eval_time: 14m
        exp_samples:
          - { labels: '{service_name="api.shop"}', value: 1 }
      - expr: count(ALERTS{alertname="RollcallWorkloadDegraded", alertstate="firing", service_name="web.shop"}) or vector(0)
        eval_time: 5m45s
        exp_samples:
          - { labels: '{}', value: 1 }
      - expr: count(ALERTS{alertname="RollcallWorkloadDegraded", alertstate="firing", service_name="web.shop"}) or vector(0)
        eval_time: 6m
        exp_samples:
          - { labels: '{}', value: 0 }
      - expr: count(ALERTS{alertname="RollcallWorkloadDegraded", alertstate="firing", service_name="web.shop"}) or vector(0)
        eval_time: 10m15s
        exp_samples:
          - { labels: '{}', value: 0 }
      - expr: count(ALERTS{alertname="RollcallWorkloadDegraded", alertstate="firing", service_name="web.shop"}) or vector(0)
        eval_time: 10m30s
        exp_samples:
          - { labels: '{}', value: 1 }
      - expr: count(ALERTS{alertname="RollcallWorkloadDegraded", alertstate="firing", service_name="web.shop"}) or vector(0)
        eval_time: 12m
        exp_samples:
          - { labels: '{}', value: 0 }

  - name: the ticket says that a page has closed it
    interval: 15s
    input_series:
      - series: up{job="rollcall", instance="n1", node="n1"}
        values: 1x28
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x28
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", condition="degraded", cause="1 of 3 fail", pods="web-1"}
        values: _x4 60x11 stale
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", condition="down", cause="c", pods="p"}
        values: _x16 240x12
    alert_rule_test:
      - eval_time: 1m45s
        alertname: RollcallWorkloadDegraded
        exp_alerts: []
      - eval_time: 2m
        alertname: RollcallWorkloadDegraded
        exp_alerts:
          - exp_labels:
              job: rollcall
              service_name: web.shop
              namespace: shop
              target_namespace: shop
              severity: warning
            exp_annotations:
              summary: web.shop is degraded
              description: >-
                Pods of workload web.shop are failing or cannot start, or its rollout or job has failed. Cause: 1 of 3
                fail
              cause: "1 of 3 fail"
              pods: "web-1"
              hint: ""
              since: "1970-01-01T00:01:00Z"
              link: ""
              closed_by: ""
              service_description: ""
              service_runbook_url: ""
              runbook_url: "docs/runbooks/RollcallWorkloadDegraded.md"
      - eval_time: 5m45s
        alertname: RollcallWorkloadDegraded
        exp_alerts:
          - exp_labels:
              job: rollcall
              service_name: web.shop
              namespace: shop
              target_namespace: shop
              severity: warning
            exp_annotations:
              summary: web.shop is degraded
              description: >-
                Pods of workload web.shop are failing or cannot start, or its rollout or job has failed. Cause: 1 of 3
                fail
              cause: "1 of 3 fail"
              pods: "web-1"
              hint: ""
              since: "1970-01-01T00:01:00Z"
              link: ""
              closed_by: "page"
              service_description: ""
              service_runbook_url: ""
              runbook_url: "docs/runbooks/RollcallWorkloadDegraded.md"
      - eval_time: 6m
        alertname: RollcallWorkloadDegraded
        exp_alerts: []

  - name: direct alerts are not doubled by a fail-over at minute 4, nor while both hubs are away from 8 to 12
    interval: 15s
    input_series:
      - series: up{job="rollcall", instance="n1", node="n1"}
        values: 1x64
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x15 stale
      - series: rollcall_hub_ready{job="rollcall", instance="h2", node="n2"}
        values: 1x31 stale _x11 0x3 1x16
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", condition="down", cause="c", pods="p"}
        values: _x4 60x11 stale
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h2", node="n2", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", condition="down", cause="c", pods="p"}
        values: _x4 60x27 stale _x15 60x16
      - series: rollcall_alert_delivered{job="rollcall", instance="h1", node="n1", alert="RollcallCheckDown", service_name="web.shop", check="available", protocol="kubernetes"}
        values: _x5 1x10 stale
      - series: rollcall_alert_delivered{job="rollcall", instance="h2", node="n2", alert="RollcallCheckDown", service_name="web.shop", check="available", protocol="kubernetes"}
        values: _x19 1x12 stale _x18 1x13
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="api.shop", target_namespace="shop", workload_kind="Deployment", condition="degraded", cause="c", pods="p"}
        values: _x4 60x11 stale
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h2", node="n2", service_name="api.shop", target_namespace="shop", workload_kind="Deployment", condition="degraded", cause="c", pods="p"}
        values: _x4 60x27 stale _x15 60x16
      - series: rollcall_alert_delivered{job="rollcall", instance="h1", node="n1", alert="RollcallWorkloadDegraded", service_name="api.shop"}
        values: _x5 1x10 stale
      - series: rollcall_alert_delivered{job="rollcall", instance="h2", node="n2", alert="RollcallWorkloadDegraded", service_name="api.shop"}
        values: _x19 1x12 stale _x18 1x13
      - series: rollcall_node_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="n3.node", target_node="n3", condition="lost"}
        values: _x4 60x11 stale
      - series: rollcall_node_condition_timestamp_seconds{job="rollcall", instance="h2", node="n2", service_name="n3.node", target_node="n3", condition="lost"}
        values: _x4 60x27 stale _x15 60x16
      - series: rollcall_alert_delivered{job="rollcall", instance="h1", node="n1", alert="RollcallNodeLost", service_name="n3.node"}
        values: _x5 1x10 stale
      - series: rollcall_alert_delivered{job="rollcall", instance="h2", node="n2", alert="RollcallNodeLost", service_name="n3.node"}
        values: _x19 1x12 stale _x18 1x13
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="web", protocol="http", target_node="n1", state="passing"}
        values: 1x1 0x62
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="web", protocol="http", target_node="n1", state="critical"}
        values: 0x1 1x62
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", state="passing"}
        values: 1x1 0x62
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", state="critical"}
        values: 0x1 1x62
      - series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="web", protocol="http", target_node="n1", target="web-1.shop"}
        values: 1x1 0x62
    promql_expr_test:
      - expr: *first
        eval_time: 16m
        exp_samples: []

  - name: the rule steps in for a direct page that stops arriving, but not for what is withheld
    interval: 15s
    input_series:
      - series: up{job="rollcall", instance="n1", node="n1"}
        values: 1x40
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x40
      - series: rollcall_hub_ready{job="rollcall", instance="h2", node="n2"}
        values: 1x40
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", condition="down", cause="c", pods="p"}
        values: _x4 60x36
      - series: rollcall_alert_delivered{job="rollcall", instance="h1", node="n1", alert="RollcallCheckDown", service_name="web.shop", check="available", protocol="kubernetes"}
        values: _x4 1x7 stale _x19 1x8
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="muted.shop", target_namespace="shop", workload_kind="Deployment", condition="down", cause="c", pods="p"}
        values: _x4 60x36
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="delayed.shop", target_namespace="shop", workload_kind="Deployment", condition="down", cause="c", pods="p"}
        values: _x4 60x36
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="follows.shop", target_namespace="shop", workload_kind="Deployment", condition="down", cause="c", pods="p"}
        values: _x4 60x36
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="alone.shop", target_namespace="shop", workload_kind="Deployment", condition="down", cause="c", pods="p"}
        values: _x4 60x36
      # A window may exist at one replica only.
      - series: rollcall_service_muted{job="rollcall", instance="h2", node="n2", service_name="muted.shop"}
        values: _x4 1x36
      - series: rollcall_service_delayed{job="rollcall", instance="h1", node="n1", service_name="delayed.shop"}
        values: _x4 1x11 stale
      - series: rollcall_service_follows{job="rollcall", instance="h1", node="n1", service_name="follows.shop", dependency="web.shop"}
        values: _x4 1x36
      - series: rollcall_service_follows{job="rollcall", instance="h1", node="n1", service_name="alone.shop", dependency="api.shop"}
        values: _x4 1x36
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="api.shop", target_namespace="shop", workload_kind="Deployment", condition="degraded", cause="c", pods="p"}
        values: _x4 60x36
      - series: rollcall_service_muted{job="rollcall", instance="h1", node="n1", service_name="api.shop"}
        values: _x4 1x36
      - series: rollcall_node_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="n3.node", target_node="n3", condition="lost"}
        values: _x4 60x36
      - series: rollcall_service_muted{job="rollcall", instance="h1", node="n1", service_name="n3.node"}
        values: _x4 1x36
    promql_expr_test:
      - expr: *first
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web.shop", check="available"}', value: 6 }
          - { labels: '{alertname="RollcallCheckDown", service_name="delayed.shop", check="available"}', value: 5 }
          - { labels: '{alertname="RollcallCheckDown", service_name="alone.shop", check="available"}', value: 2 }
      - expr: *last
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web.shop", check="available"}', value: 10 }
          - { labels: '{alertname="RollcallCheckDown", service_name="delayed.shop", check="available"}', value: 10 }
          - { labels: '{alertname="RollcallCheckDown", service_name="alone.shop", check="available"}', value: 10 }

  - name: the alerts outlast a hub that is away from minute 4 to 8, and one that is pending begins
    interval: 15s
    input_series:
      - series: up{job="rollcall", instance="n1", node="n1"}
        values: 1x44
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x15 stale _x11 0x3 1x12
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", condition="down", cause="c", pods="p"}
        values: _x4 60x11 stale _x15 60x12
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="api.shop", target_namespace="shop", workload_kind="Deployment", condition="degraded", cause="c", pods="p"}
        values: _x4 60x11 stale _x15 60x12
      - series: rollcall_node_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="n3.node", target_node="n3", condition="lost"}
        values: _x4 60x11 stale _x15 60x12
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="db.shop", target_namespace="shop", workload_kind="Deployment", condition="down", cause="c", pods="p"}
        values: _x14 210x1 stale _x15 210x12
    promql_expr_test:
      - expr: sum by (service_name) (count_over_time(ALERTS{alertstate="firing", service_name!=""}[1h]))
        eval_time: 11m
        exp_samples:
          - { labels: '{service_name="web.shop"}', value: 37 }
          - { labels: '{service_name="api.shop"}', value: 37 }
          - { labels: '{service_name="n3.node"}', value: 37 }
          - { labels: '{service_name="db.shop"}', value: 27 }

  - name: after the last hub has gone, its page goes on, and the agents page only for what is new
    interval: 15s
    input_series:
      - series: up{job="rollcall", instance="n1", node="n1"}
        values: 1x52
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x15 stale
      - series: rollcall_hub_expected{job="rollcall", instance="n1", node="n1"}
        values: 1x52
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", condition="down", cause="c", pods="p"}
        values: _x7 105x8 stale
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="web", protocol="http", target_node="n1", state="passing"}
        values: 1x3 0x48
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="web", protocol="http", target_node="n1", state="critical"}
        values: 0x3 1x48
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", state="passing"}
        values: 1x3 0x48
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", state="critical"}
        values: 0x3 1x48
      - series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="web", protocol="http", target_node="n1", target="web-1.shop"}
        values: 1x3 0x48
      # A new failure does not wait for the hub.
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="api.shop", target_namespace="shop", check="web", protocol="http", target_node="n1", state="passing"}
        values: 1x19 0x32
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="api.shop", target_namespace="shop", check="web", protocol="http", target_node="n1", state="critical"}
        values: 0x19 1x32
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="api.shop", target_namespace="shop", state="passing"}
        values: 1x19 0x32
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="api.shop", target_namespace="shop", state="critical"}
        values: 0x19 1x32
    alert_rule_test:
      - eval_time: 5m45s
        alertname: RollcallHubAbsent
        exp_alerts: []
      - eval_time: 6m
        alertname: RollcallHubAbsent
        exp_alerts:
          - exp_labels:
              job: rollcall
              severity: warning
            exp_annotations:
              summary: "No hub is ready."
              description: "The rollcall agents expect a hub, but Prometheus has seen none ready for 2 minutes. Missing images, failing exec probes and other failures that only the hub sees may go unnoticed."
              runbook_url: "docs/runbooks/RollcallHubAbsent.md"
    promql_expr_test:
      - expr: *first
        eval_time: 13m
        exp_samples:
          - { labels: '{alertname="RollcallHubAbsent"}', value: 6 }
          - { labels: '{alertname="RollcallCheckDown", service_name="web.shop", check="available"}', value: 2.75 }
          - { labels: '{alertname="RollcallCheckDown", service_name="api.shop", check="web"}', value: 6 }
      - expr: *last
        eval_time: 13m
        exp_samples:
          - { labels: '{alertname="RollcallHubAbsent"}', value: 13 }
          - { labels: '{alertname="RollcallCheckDown", service_name="web.shop", check="available"}', value: 13 }
          - { labels: '{alertname="RollcallCheckDown", service_name="api.shop", check="web"}', value: 13 }

  - name: a hub without the API server is believed only if no other has it
    interval: 15s
    input_series:
      - series: up{job="rollcall", instance="n1", node="n1"}
        values: 1x36
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x36
      - series: rollcall_hub_ready{job="rollcall", instance="h2", node="n2"}
        values: 1x36
      - series: rollcall_discovery_up{job="rollcall", instance="h1", node="n1", source="kubernetes-pods"}
        values: 1x11 0x24
      - series: rollcall_discovery_up{job="rollcall", instance="h2", node="n2", source="kubernetes-pods"}
        values: 1x27 0x8
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", condition="degraded", cause="c", pods="p"}
        values: _x4 60x32
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h2", node="n2", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", condition="degraded", cause="c", pods="p"}
        values: _x4 60x11 stale
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h2", node="n2", service_name="db.shop", target_namespace="shop", workload_kind="Deployment", condition="down", cause="c", pods="p"}
        values: _x14 210x22
      # Its frozen counts excuse nothing.
      - series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="api.shop", target_namespace="shop", workload_kind="Deployment", state="serving"}
        values: _x10 0x26
      - series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="api.shop", target_namespace="shop", workload_kind="Deployment", state="starting"}
        values: _x10 1x26
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="api.shop", target_namespace="shop", check="web", protocol="http", target_node="n1", state="passing"}
        values: 1x19 0x16
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="api.shop", target_namespace="shop", check="web", protocol="http", target_node="n1", state="critical"}
        values: 0x19 1x16
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="api.shop", target_namespace="shop", state="passing"}
        values: 1x19 0x16
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="api.shop", target_namespace="shop", state="critical"}
        values: 0x19 1x16
    promql_expr_test:
      - expr: group by (service_name) (ALERTS{alertstate="firing", service_name!=""})
        eval_time: 6m30s
        exp_samples:
          - { labels: '{service_name="db.shop"}', value: 1 }
      - expr: group by (service_name) (ALERTS{alertstate="firing", service_name=~"db.shop|api.shop"})
        eval_time: 9m
        exp_samples:
          - { labels: '{service_name="db.shop"}', value: 1 }
          - { labels: '{service_name="api.shop"}', value: 1 }

  - name: one outage is one page, and what only agents see still pages
    interval: 15s
    input_series:
      - series: up{job="rollcall", instance="n1", node="n1"}
        values: 1x56
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x56
      # Kubelet needs 90 s, and the agent sees the recovery two minutes late.
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="web", protocol="http", target_node="n1", state="passing"}
        values: 1x7 0x27 1x20
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="web", protocol="http", target_node="n1", state="critical"}
        values: 0x7 1x27 0x20
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", state="passing"}
        values: 1x7 0x27 1x20
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", state="critical"}
        values: 0x7 1x27 0x20
      - series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="web", protocol="http", target_node="n1", target="web-1.shop"}
        values: 1x7 0x27 1x20
      - series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", state="serving"}
        values: _x14 0x13 stale
      - series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", state="starting"}
        values: _x14 1x1 0x11 stale
      - series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", state="failing"}
        values: _x14 0x1 1x11 stale
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", condition="down", cause="c", pods="p"}
        values: _x16 240x11 stale
      # It starts for four minutes.
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="slow.shop", target_namespace="shop", check="web", protocol="http", target_node="n1", state="passing"}
        values: 1x7 0x15 1x32
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="slow.shop", target_namespace="shop", check="web", protocol="http", target_node="n1", state="critical"}
        values: 0x7 1x15 0x32
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="slow.shop", target_namespace="shop", state="passing"}
        values: 1x7 0x15 1x32
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="slow.shop", target_namespace="shop", state="critical"}
        values: 0x7 1x15 0x32
      - series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="slow.shop", target_namespace="shop", check="web", protocol="http", target_node="n1", target="slow-1.shop"}
        values: 1x7 0x15 1x32
      - series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="slow.shop", target_namespace="shop", workload_kind="Deployment", state="serving"}
        values: _x8 0x15 stale
      - series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="slow.shop", target_namespace="shop", workload_kind="Deployment", state="starting"}
        values: _x8 1x15 stale
      # An annotated check fails, and the agent does not report it.
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="deep.shop", target_namespace="shop", check="web", protocol="http", target_node="n1", state="passing"}
        values: 1x7 0x23 1x24
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="deep.shop", target_namespace="shop", check="web", protocol="http", target_node="n1", state="critical"}
        values: 0x7 1x23 0x24
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="deep.shop", target_namespace="shop", state="passing"}
        values: 1x7 0x23 1x24
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="deep.shop", target_namespace="shop", state="critical"}
        values: 0x7 1x23 0x24
      - series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="deep.shop", target_namespace="shop", check="web", protocol="http", target_node="n1", target="deep-1.shop"}
        values: 1x7 0x23 1x24
      # It does so while a further pod is starting.
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="busy.shop", target_namespace="shop", check="web", protocol="http", target_node="n1", state="passing"}
        values: 1x7 0x23 1x24
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="busy.shop", target_namespace="shop", check="web", protocol="http", target_node="n1", state="critical"}
        values: 0x7 1x23 0x24
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="busy.shop", target_namespace="shop", state="passing"}
        values: 1x7 0x23 1x24
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="busy.shop", target_namespace="shop", state="critical"}
        values: 0x7 1x23 0x24
      - series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="busy.shop", target_namespace="shop", workload_kind="Deployment", state="serving"}
        values: 1x56
      - series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="busy.shop", target_namespace="shop", workload_kind="Deployment", state="starting"}
        values: 1x56
      # Without reports, a Service is not judged by the hub.
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="svc.shop", target_namespace="shop", check="web", protocol="http", state="passing"}
        values: 1x7 0x23 1x24
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="svc.shop", target_namespace="shop", check="web", protocol="http", state="critical"}
        values: 0x7 1x23 0x24
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="svc.shop", target_namespace="shop", state="passing"}
        values: 1x7 0x23 1x24
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="svc.shop", target_namespace="shop", state="critical"}
        values: 0x7 1x23 0x24
      # A page of the agents does not end when the hub begins its own.
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="first.shop", target_namespace="shop", check="web", protocol="http", target_node="n1", state="passing"}
        values: 1x7 0x31 1x16
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="first.shop", target_namespace="shop", check="web", protocol="http", target_node="n1", state="critical"}
        values: 0x7 1x31 0x16
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="first.shop", target_namespace="shop", state="passing"}
        values: 1x7 0x31 1x16
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="first.shop", target_namespace="shop", state="critical"}
        values: 0x7 1x31 0x16
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="first.shop", target_namespace="shop", workload_kind="Deployment", condition="down", cause="c", pods="p"}
        values: _x24 360x15 stale
      # One pod of three fails.
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="api.shop", target_namespace="shop", check="web", protocol="http", target_node="n1", state="passing"}
        values: 1x7 0x23 1x24
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="api.shop", target_namespace="shop", check="web", protocol="http", target_node="n1", state="critical"}
        values: 0x7 1x23 0x24
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="api.shop", target_namespace="shop", state="passing"}
        values: 1x7 0x23 1x24
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="api.shop", target_namespace="shop", state="critical"}
        values: 0x7 1x23 0x24
      - series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="api.shop", target_namespace="shop", check="web", protocol="http", target_node="n1", target="api-1.shop"}
        values: 1x7 0x23 1x24
      - series: rollcall_targets{job="rollcall", instance="n2", node="n2", service_name="api.shop", target_namespace="shop", check="web", protocol="http", target_node="n2", state="passing"}
        values: 1x56
      - series: rollcall_targets{job="rollcall", instance="n2", node="n2", service_name="api.shop", target_namespace="shop", check="web", protocol="http", target_node="n2", state="critical"}
        values: 0x56
      - series: rollcall_service_instances{job="rollcall", instance="n2", node="n2", service_name="api.shop", target_namespace="shop", state="passing"}
        values: 1x56
      - series: rollcall_service_instances{job="rollcall", instance="n2", node="n2", service_name="api.shop", target_namespace="shop", state="critical"}
        values: 0x56
      - series: rollcall_targets{job="rollcall", instance="n3", node="n3", service_name="api.shop", target_namespace="shop", check="web", protocol="http", target_node="n3", state="passing"}
        values: 1x56
      - series: rollcall_targets{job="rollcall", instance="n3", node="n3", service_name="api.shop", target_namespace="shop", check="web", protocol="http", target_node="n3", state="critical"}
        values: 0x56
      - series: rollcall_service_instances{job="rollcall", instance="n3", node="n3", service_name="api.shop", target_namespace="shop", state="passing"}
        values: 1x56
      - series: rollcall_service_instances{job="rollcall", instance="n3", node="n3", service_name="api.shop", target_namespace="shop", state="critical"}
        values: 0x56
      - series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="api.shop", target_namespace="shop", workload_kind="Deployment", state="serving"}
        values: _x11 2x20 stale
      - series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="api.shop", target_namespace="shop", workload_kind="Deployment", state="failing"}
        values: _x11 1x20 stale
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="api.shop", target_namespace="shop", workload_kind="Deployment", condition="degraded", cause="c", pods="p"}
        values: _x15 225x16 stale
    promql_expr_test:
      - expr: *first
        eval_time: 14m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web.shop", check="available"}', value: 5 }
          - { labels: '{alertname="RollcallCheckDown", service_name="deep.shop", check="web"}', value: 4 }
          - { labels: '{alertname="RollcallTargetDown", service_name="deep.shop", check="web", node="n1"}', value: 4 }
          - { labels: '{alertname="RollcallCheckDown", service_name="busy.shop", check="web"}', value: 4 }
          - { labels: '{alertname="RollcallCheckDown", service_name="svc.shop", check="web"}', value: 3 }
          - { labels: '{alertname="RollcallCheckDown", service_name="first.shop", check="web"}', value: 4 }
          - { labels: '{alertname="RollcallCheckDown", service_name="first.shop", check="available"}', value: 7 }
          - { labels: '{alertname="RollcallWorkloadDegraded", service_name="api.shop"}', value: 4.75 }
      - expr: *last
        eval_time: 14m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web.shop", check="available"}', value: 8.25 }
          - { labels: '{alertname="RollcallCheckDown", service_name="deep.shop", check="web"}', value: 8 }
          - { labels: '{alertname="RollcallTargetDown", service_name="deep.shop", check="web", node="n1"}', value: 7.75 }
          - { labels: '{alertname="RollcallCheckDown", service_name="busy.shop", check="web"}', value: 7.75 }
          - { labels: '{alertname="RollcallCheckDown", service_name="svc.shop", check="web"}', value: 7.75 }
          - { labels: '{alertname="RollcallCheckDown", service_name="first.shop", check="web"}', value: 9.75 }
          - { labels: '{alertname="RollcallCheckDown", service_name="first.shop", check="available"}', value: 11.25 }
          - { labels: '{alertname="RollcallWorkloadDegraded", service_name="api.shop"}', value: 7.75 }

  - name: an agent that sees intermittent errors for seven minutes after a crash loop does not page
    interval: 15s
    input_series:
      - series: up{job="rollcall", instance="n1", node="n1"}
        values: 1x60
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x60
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="web", protocol="http", target_node="n1", state="passing"}
        values: 1x3 0x15 1x40
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="web", protocol="http", target_node="n1", state="critical"}
        values: 0x3 1x15 0x40
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", state="passing"}
        values: 1x3 0x15 1x40
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", state="critical"}
        values: 0x3 1x15 0x40
      - series: rollcall_service_intermittent{job="rollcall", instance="n1", node="n1", service_name="web.shop"}
        values: _x8 1x39 stale
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", condition="down", cause="c", pods="p"}
        values: _x6 90x13 stale
    promql_expr_test:
      - expr: *first
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web.shop", check="available"}', value: 2.5 }
      - expr: *last
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web.shop", check="available"}', value: 6.25 }

  - name: nodes that are lost or leaving are left to the hub, and one that is only cut off is not
    interval: 15s
    input_series:
      - series: up{job="rollcall", instance="n1", node="n1"}
        values: 1x56
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x56
      - series: rollcall_target_healthy{job="rollcall", instance="n2", node="n2", service_name="rollcall-peers", target="n1.peer", source_node="n2"}
        values: 1x56
      # n2 dies with an agent and a hub, which Prometheus still scrapes, and its agent returns a minute after it.
      - series: rollcall_node_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="n2.node", target_node="n2", condition="lost"}
        values: _x8 120x27 stale
      - series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="rollcall-peers", target="n2.peer", source_node="n1"}
        values: 1x3 0x35 1x16
      - series: rollcall_hub_ready{job="rollcall", instance="h2", node="n2"}
        values: 1x56
      - series: rollcall_discovery_up{job="rollcall", instance="h2", node="n2", source="kubernetes-pods"}
        values: 1x5 0x33 1x16
      - series: up{job="rollcall", instance="n2", node="n2"}
        values: 1x3 0x35 1x16
      - series: rollcall_targets{job="rollcall", instance="n2", node="n2", service_name="web.shop", target_namespace="shop", check="web", protocol="http", target_node="n2", state="passing"}
        values: 1x3 0x35 1x16
      - series: rollcall_targets{job="rollcall", instance="n2", node="n2", service_name="web.shop", target_namespace="shop", check="web", protocol="http", target_node="n2", state="critical"}
        values: 0x3 1x35 0x16
      - series: rollcall_service_instances{job="rollcall", instance="n2", node="n2", service_name="web.shop", target_namespace="shop", state="passing"}
        values: 1x3 0x35 1x16
      - series: rollcall_service_instances{job="rollcall", instance="n2", node="n2", service_name="web.shop", target_namespace="shop", state="critical"}
        values: 0x3 1x35 0x16
      - series: rollcall_target_healthy{job="rollcall", instance="n2", node="n2", service_name="web.shop", target_namespace="shop", check="web", protocol="http", target_node="n2", target="web-1.shop"}
        values: 1x3 0x35 1x16
      - series: rollcall_service_failing_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="n2.node", incident="a1", cause="kubelet is silent", link="https://rollcall.example.org/i"}
        values: _x8 120x27 stale
      # n3 is removed, and its agent is listed for two more minutes.
      - series: rollcall_node_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="n3.node", target_node="n3", condition="leaving"}
        values: _x8 120x19 stale
      - series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="rollcall-peers", target="n3.peer", source_node="n1"}
        values: 1x3 0x31 stale
      - series: up{job="rollcall", instance="n3", node="n3"}
        values: 1x3 0x31 stale
      # n4 has lost only the pod network.
      - series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="rollcall-peers", target="n4.peer", source_node="n1"}
        values: 1x3 0x52
      # So has n5, which is lost later.
      - series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="rollcall-peers", target="n5.peer", source_node="n1"}
        values: 1x3 0x52
      - series: rollcall_node_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="n5.node", target_node="n5", condition="lost"}
        values: _x44 660x12
    alert_rule_test:
      - eval_time: 2m45s
        alertname: RollcallNodeLost
        exp_alerts: []
      - eval_time: 10m15s
        alertname: RollcallNodeLost
        exp_alerts:
          - exp_labels:
              job: rollcall
              service_name: n2.node
              node: n2
              severity: critical
            exp_annotations:
              summary: node n2 is lost
              description: >-
                Node n2 has stopped being ready, and was not marked for removal. Cause: kubelet is silent
              cause: "kubelet is silent"
              since: "1970-01-01T00:02:00Z"
              link: "https://rollcall.example.org/i"
              runbook_url: "docs/runbooks/RollcallNodeLost.md"
    promql_expr_test:
      - expr: *first
        eval_time: 14m
        exp_samples:
          - { labels: '{alertname="RollcallNodeLost", service_name="n2.node", node="n2"}', value: 3 }
          - { labels: '{alertname="RollcallNodeUnreachable", node="n4"}', value: 3 }
          - { labels: '{alertname="RollcallNodeUnreachable", node="n5"}', value: 3 }
          - { labels: '{alertname="RollcallNodeLost", service_name="n5.node", node="n5"}', value: 12 }
      - expr: *last
        eval_time: 14m
        exp_samples:
          - { labels: '{alertname="RollcallNodeLost", service_name="n2.node", node="n2"}', value: 10.25 }
          - { labels: '{alertname="RollcallNodeUnreachable", node="n4"}', value: 14 }
          - { labels: '{alertname="RollcallNodeUnreachable", node="n5"}', value: 14 }
          - { labels: '{alertname="RollcallNodeLost", service_name="n5.node", node="n5"}', value: 14 }

  - name: a node whose network the hub calls down is one page, unlike one with a workload of that name
    interval: 15s
    input_series:
      - series: up{job="rollcall", instance="n1", node="n1"}
        values: 1x20
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x20
      - series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="rollcall-peers", target="n2.peer", source_node="n1"}
        values: 1x3 0x16
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", service_name="n2.network", workload_kind="Network", condition="down"}
        values: _x6 90x14
      - series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="rollcall-peers", target="n3.peer", source_node="n1"}
        values: 1x3 0x16
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", service_name="n3.network", target_namespace="network", workload_kind="Deployment", condition="down"}
        values: _x6 90x14
    promql_expr_test:
      - expr: count by (alertname, service_name, node) (ALERTS{severity="critical", alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="n2.network"}', value: 1 }
          - { labels: '{alertname="RollcallCheckDown", service_name="n3.network"}', value: 1 }
          - { labels: '{alertname="RollcallNodeUnreachable", node="n3"}', value: 1 }

  - name: a node that was lost long before the hub came is a ticket
    interval: 15s
    input_series:
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x8
      - series: rollcall_node_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="n2.node", target_node="n2", condition="long_lost"}
        values: 0x8
    alert_rule_test:
      - eval_time: 1m
        alertname: RollcallNodeLost
        exp_alerts:
          - exp_labels:
              job: rollcall
              service_name: n2.node
              node: n2
              severity: warning
            exp_annotations:
              summary: node n2 is lost
              description: "Node n2 stopped being ready over an hour before the hub was installed."
              cause: ""
              since: "1970-01-01T00:00:00Z"
              link: ""
              runbook_url: "docs/runbooks/RollcallNodeLost.md"

  - name: a healthy hub raises nothing, and does not hide that all agents are gone from minute 16
    interval: 1m
    input_series:
      - series: up{job="rollcall", instance="n1", node="n1"}
        values: 1x15 0x6
      - series: rollcall_hub_expected{job="rollcall", instance="n1", node="n1"}
        values: 1x15 stale
      - series: up{job="rollcall", instance="h2", node="n2"}
        values: 1x22
      - series: rollcall_hub_ready{job="rollcall", instance="h2", node="n2"}
        values: 1x22
      - series: rollcall_build_info{job="rollcall", instance="h2", node="n2"}
        values: 1x22
      - series: rollcall_guard_active{job="rollcall", instance="h2", node="n2"}
        values: 1x22
      - series: rollcall_checks_flapping{job="rollcall", instance="h2", node="n2"}
        values: 1x22
    alert_rule_test:
      - eval_time: 21m
        alertname: RollcallDown
        exp_alerts:
          - exp_labels:
              job: rollcall
              severity: critical
            exp_annotations:
              summary: "No rollcall daemon can be scraped."
              description: "Prometheus has not been able to scrape any rollcall agent for 5 minutes. Only the hub's alerts about workloads and nodes can be trusted."
              runbook_url: "docs/runbooks/RollcallDown.md"
    promql_expr_test:
      - expr: *first
        eval_time: 22m
        exp_samples:
          - { labels: '{alertname="RollcallDown"}', value: 21 }
          - { labels: '{alertname="RollcallInstanceUnreachable", node="n1"}', value: 21 }
      - expr: *last
        eval_time: 22m
        exp_samples:
          - { labels: '{alertname="RollcallDown"}', value: 22 }
          - { labels: '{alertname="RollcallInstanceUnreachable", node="n1"}', value: 22 }

  - name: a failing pod opens no other ticket and burns no budget, unlike one that the hub does not see
    interval: 1m
    input_series:
      - series: up{job="rollcall", instance="n1", node="n1"}
        values: 1x40
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x40
      - series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", state="failing"}
        values: 1x24 stale
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="web"}
        values: 0.999x40
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="web", protocol="http"}
        values: 0+180x40
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="web", protocol="http"}
        values: 0+60x25 1500x14
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="web", protocol="http", state="passing"}
        values: 2x40
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="web", protocol="http", state="critical"}
        values: 1x24 0x15
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="web", protocol="http", state="stale"}
        values: 1x24 0x15
      - series: rollcall_target_state_changes_total{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="web", protocol="http", target="web-1.shop"}
        values: 0+1x25 25x14
      - series: rollcall_check_timeout_seconds{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="web"}
        values: 1x40
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="web", protocol="http", le="0.5"}
        values: 0x40
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="web", protocol="http", le="1.0"}
        values: 0+6x25 150x14
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="web", protocol="http", le="+Inf"}
        values: 0+6x25 150x14
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="slow"}
        values: 0.97x40
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="slow", protocol="http"}
        values: 0+180x40
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="slow", protocol="http"}
        values: 0+60x25 1500x14
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="slow", protocol="http", state="passing"}
        values: 2x40
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="slow", protocol="http", state="critical"}
        values: 1x24 0x15
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="n1", node="n1", service_name="api.shop", target_namespace="shop", check="web"}
        values: 0.999x40
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="n1", node="n1", service_name="api.shop", target_namespace="shop", check="web", protocol="http"}
        values: 0+180x40
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="n1", node="n1", service_name="api.shop", target_namespace="shop", check="web", protocol="http"}
        values: 0+60x25 1500x14
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="api.shop", target_namespace="shop", check="web", protocol="http", state="passing"}
        values: 2x40
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="api.shop", target_namespace="shop", check="web", protocol="http", state="critical"}
        values: 1x24 0x15
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="api.shop", target_namespace="shop", check="web", protocol="http", state="stale"}
        values: 1x24 0x15
      - series: rollcall_target_state_changes_total{job="rollcall", instance="n1", node="n1", service_name="api.shop", target_namespace="shop", check="web", protocol="http", target="api-1.shop"}
        values: 0+1x25 25x14
      - series: rollcall_check_timeout_seconds{job="rollcall", instance="n1", node="n1", service_name="api.shop", target_namespace="shop", check="web"}
        values: 1x40
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="n1", node="n1", service_name="api.shop", target_namespace="shop", check="web", protocol="http", le="0.5"}
        values: 0x40
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="n1", node="n1", service_name="api.shop", target_namespace="shop", check="web", protocol="http", le="1.0"}
        values: 0+6x25 150x14
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="n1", node="n1", service_name="api.shop", target_namespace="shop", check="web", protocol="http", le="+Inf"}
        values: 0+6x25 150x14
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="n1", node="n1", service_name="api.shop", target_namespace="shop", check="slow"}
        values: 0.97x40
      - series: rollcall_check_observed_seconds_total{job="rollcall", instance="n1", node="n1", service_name="api.shop", target_namespace="shop", check="slow", protocol="http"}
        values: 0+180x40
      - series: rollcall_check_failing_seconds_total{job="rollcall", instance="n1", node="n1", service_name="api.shop", target_namespace="shop", check="slow", protocol="http"}
        values: 0+60x25 1500x14
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="api.shop", target_namespace="shop", check="slow", protocol="http", state="passing"}
        values: 2x40
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="api.shop", target_namespace="shop", check="slow", protocol="http", state="critical"}
        values: 1x24 0x15
    promql_expr_test:
      - expr: group by (alertname, service_name, long) (count_over_time(ALERTS{alertname!~"RollcallWatchdog|RollcallCheckDown"}[1d]))
        eval_time: 40m
        exp_samples:
          - { labels: '{alertname="RollcallErrorBudgetBurn", long="1h", service_name="api.shop"}', value: 1 }
          - { labels: '{alertname="RollcallErrorBudgetBurn", long="6h", service_name="api.shop"}', value: 1 }
          - { labels: '{alertname="RollcallErrorBudgetBurn", long="1d", service_name="api.shop"}', value: 1 }
          - { labels: '{alertname="RollcallErrorBudgetBurn", long="3d", service_name="api.shop"}', value: 1 }
          - { labels: '{alertname="RollcallCheckUnknown", service_name="api.shop"}', value: 1 }
          - { labels: '{alertname="RollcallTargetFlapping", service_name="api.shop"}', value: 1 }
          - { labels: '{alertname="RollcallProbeLatencyHigh", service_name="api.shop"}', value: 1 }
