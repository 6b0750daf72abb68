# What the rules do while no hub runs. The hub h1 is last scraped at minute 3.
# The queries `first` and `last` give the first and last minute in which each alert has fired.

rule_files:
  - ../rollcall.rules.yml
  - ../rollcall.alerts.yml
  - ../rollcall-kubernetes.alerts.yml

evaluation_interval: 1m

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
  - name: alerts keep their annotations and are not doubled, until a hub finds all well at minute 16
    interval: 1m
    input_series:
      - series: up{job="rollcall", instance="n1", node="n1"}
        values: 1x20
      - series: rollcall_hub_expected{job="rollcall", instance="n1", node="n1"}
        values: 1x20
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x3 stale _x10 0 1x4
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", condition="down", cause="c", pods="p"}
        values: 60x3 stale
      - series: rollcall_service_failing_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="web.shop", incident="a1", cause="c", link="https://rollcall.example.org/web.shop"}
        values: 60x3 stale
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="web", protocol="http", state="passing"}
        values: 0x15 1x4
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="web", protocol="http", state="critical"}
        values: 1x15 0x4
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="web.shop.svc", target_namespace="shop", workload_kind="Service", condition="down", cause="c", pods="p"}
        values: 60x3 stale
      - series: rollcall_service_follows{job="rollcall", instance="h1", node="n1", service_name="web.shop.svc", dependency="web.shop"}
        values: 1x3 stale
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", check="web", protocol="http", state="passing"}
        values: 0x15 1x4
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop.svc", target_namespace="shop", check="web", protocol="http", state="critical"}
        values: 1x15 0x4
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="api.shop", target_namespace="shop", workload_kind="Deployment", condition="degraded", cause="c", pods="p"}
        values: 60x3 stale
      - series: rollcall_service_failing_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="api.shop", incident="a1", cause="c", link="https://rollcall.example.org/api.shop"}
        values: 60x3 stale
      - series: rollcall_node_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="n3.node", target_node="n3", condition="lost"}
        values: 60x3 stale
      - series: rollcall_service_failing_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="n3.node", incident="a1", cause="c", link="https://rollcall.example.org/n3.node"}
        values: 60x3 stale
      - series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="rollcall-peers", target="n3.peer", source_node="n1"}
        values: 0x15 1x4
    alert_rule_test:
      - eval_time: 15m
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
              summary: web.shop is down
              lasted: ""
              description: >-
                Most pods of workload web.shop are failing, or none serves. Cause: c
              pods: "p"
              hint: ""
              cause: "c"
              since: "1970-01-01T00:01:00Z"
              link: "https://rollcall.example.org/web.shop"
              service_description: ""
              service_runbook_url: ""
              runbook_url: "docs/runbooks/RollcallCheckDown.md"
      - eval_time: 15m
        alertname: RollcallWorkloadDegraded
        exp_alerts:
          - exp_labels:
              job: rollcall
              service_name: api.shop
              namespace: shop
              target_namespace: shop
              severity: warning
            exp_annotations:
              summary: api.shop is degraded
              description: >-
                Pods of workload api.shop are failing or cannot start, or its rollout or job has failed. Cause: c
              pods: "p"
              hint: ""
              closed_by: ""
              cause: "c"
              since: "1970-01-01T00:01:00Z"
              link: "https://rollcall.example.org/api.shop"
              service_description: ""
              service_runbook_url: ""
              runbook_url: "docs/runbooks/RollcallWorkloadDegraded.md"
      - eval_time: 15m
        alertname: RollcallNodeLost
        exp_alerts:
          - exp_labels:
              job: rollcall
              service_name: n3.node
              node: n3
              severity: critical
            exp_annotations:
              summary: node n3 is lost
              description: >-
                Node n3 has stopped being ready, and was not marked for removal. Cause: c
              cause: "c"
              since: "1970-01-01T00:01:00Z"
              link: "https://rollcall.example.org/n3.node"
              runbook_url: "docs/runbooks/RollcallNodeLost.md"
    promql_expr_test:
      - expr: &last max by (alertname, service_name, check, node) (max_over_time(timestamp(ALERTS{alertstate="firing", alertname!~"Rollcall(Watchdog|HubAbsent|Down)"})[1h:1m])) / 60
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web.shop", check="available"}', value: 16 }
          - { labels: '{alertname="RollcallWorkloadDegraded", service_name="api.shop"}', value: 15 }
          - { labels: '{alertname="RollcallNodeLost", service_name="n3.node", node="n3"}', value: 16 }

  - name: direct alerts are not doubled, nor before a hub that returns at minute 16 has repeated them
    interval: 1m
    input_series:
      - series: up{job="rollcall", instance="n1", node="n1"}
        values: 1x20
      - series: rollcall_hub_expected{job="rollcall", instance="n1", node="n1"}
        values: 1x20
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x3 stale _x11 1x4
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", condition="down", cause="c", pods="p"}
        values: 60x3 stale _x11 60x4
      - series: rollcall_alert_delivered{job="rollcall", instance="h1", node="n1", alert="RollcallCheckDown", service_name="web.shop", check="available", protocol="kubernetes"}
        values: 1x3 stale _x13 1x2
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="web", protocol="http", state="passing"}
        values: 0x20
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="web", protocol="http", state="critical"}
        values: 1x20
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="api.shop", target_namespace="shop", workload_kind="Deployment", condition="degraded", cause="c", pods="p"}
        values: 60x3 stale _x11 60x4
      - series: rollcall_alert_delivered{job="rollcall", instance="h1", node="n1", alert="RollcallWorkloadDegraded", service_name="api.shop"}
        values: 1x3 stale _x13 1x2
      - series: rollcall_node_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="n3.node", target_node="n3", condition="lost"}
        values: 60x3 stale _x11 60x4
      - series: rollcall_alert_delivered{job="rollcall", instance="h1", node="n1", alert="RollcallNodeLost", service_name="n3.node"}
        values: 1x3 stale _x13 1x2
      - series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="rollcall-peers", target="n3.peer", source_node="n1"}
        values: 0x20
    promql_expr_test:
      - expr: &first min by (alertname, service_name, check, node) (min_over_time(timestamp(ALERTS{alertstate="firing", alertname!~"Rollcall(Watchdog|HubAbsent|Down)"})[1h:1m])) / 60
        eval_time: 20m
        exp_samples: []

  - name: the agents page for what is new or worse, and for what nobody was told
    interval: 1m
    input_series:
      - series: up{job="rollcall", instance="n1", node="n1"}
        values: 1x20
      - series: rollcall_hub_expected{job="rollcall", instance="n1", node="n1"}
        values: 1x20
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x3 stale
      # A degraded workload goes down at minute 12.
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="api.shop", target_namespace="shop", workload_kind="Deployment", condition="degraded", cause="c", pods="p"}
        values: 60x3 stale
      - series: rollcall_alert_delivered{job="rollcall", instance="h1", node="n1", alert="RollcallWorkloadDegraded", service_name="api.shop"}
        values: 1x3 stale
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="api.shop", target_namespace="shop", check="web", protocol="http", state="passing"}
        values: 1x11 0x8
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="api.shop", target_namespace="shop", check="web", protocol="http", state="critical"}
        values: 0x11 1x8
      # This one was starting.
      - series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="slow.shop", state="starting"}
        values: 1x3 stale
      - series: rollcall_workload_pods{job="rollcall", instance="h1", node="n1", service_name="slow.shop", state="serving"}
        values: 0x3 stale
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="slow.shop", target_namespace="shop", check="web", protocol="http", state="passing"}
        values: 0x20
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="slow.shop", target_namespace="shop", check="web", protocol="http", state="critical"}
        values: 1x20
      # The hub withheld this page, and had folded another into it.
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="db.shop", target_namespace="shop", workload_kind="Deployment", condition="down", cause="c", pods="p"}
        values: 60x3 stale
      - series: rollcall_service_delayed{job="rollcall", instance="h1", node="n1", service_name="db.shop"}
        values: 1x3 stale
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="db.shop", target_namespace="shop", check="web", protocol="http", state="passing"}
        values: 0x20
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="db.shop", target_namespace="shop", check="web", protocol="http", state="critical"}
        values: 1x20
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="db.shop.svc", target_namespace="shop", workload_kind="Service", condition="down", cause="c", pods="p"}
        values: 60x3 stale
      - series: rollcall_service_follows{job="rollcall", instance="h1", node="n1", service_name="db.shop.svc", dependency="db.shop"}
        values: 1x3 stale
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="db.shop.svc", target_namespace="shop", check="web", protocol="http", state="passing"}
        values: 0x20
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="db.shop.svc", target_namespace="shop", check="web", protocol="http", state="critical"}
        values: 1x20
      # n2 was leaving.
      - series: rollcall_node_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="n2.node", target_node="n2", condition="leaving"}
        values: 60x3 stale
      - series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="rollcall-peers", target="n2.peer", source_node="n1"}
        values: 0x20
      # n3 returns, and its agent sees a new outage at minute 12.
      - series: rollcall_node_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="n3.node", target_node="n3", condition="lost"}
        values: 60x3 stale
      - series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="rollcall-peers", target="n3.peer", source_node="n1"}
        values: 0x4 1x15
      - series: rollcall_targets{job="rollcall", instance="n3", node="n3", service_name="new.shop", target_namespace="shop", check="web", protocol="http", state="passing"}
        values: 1x11 0x8
      - series: rollcall_targets{job="rollcall", instance="n3", node="n3", service_name="new.shop", target_namespace="shop", check="web", protocol="http", state="critical"}
        values: 0x11 1x8
    promql_expr_test:
      - expr: *first
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="api.shop", check="web"}', value: 13 }
          - { labels: '{alertname="RollcallCheckDown", service_name="slow.shop", check="web"}', value: 7 }
          - { labels: '{alertname="RollcallCheckDown", service_name="db.shop", check="web"}', value: 10 }
          - { labels: '{alertname="RollcallCheckDown", service_name="db.shop.svc", check="web"}', value: 10 }
          - { labels: '{alertname="RollcallNodeUnreachable", node="n2"}', value: 10 }
          - { labels: '{alertname="RollcallNodeLost", service_name="n3.node", node="n3"}', value: 1 }
          - { labels: '{alertname="RollcallCheckDown", service_name="new.shop", check="web"}', value: 13 }

  - name: the agents take over when none expects a hub, from minute 13
    interval: 1m
    input_series:
      - series: up{job="rollcall", instance="n1", node="n1"}
        values: 1x20
      - series: rollcall_hub_expected{job="rollcall", instance="n1", node="n1"}
        values: 1x12 stale
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x3 stale
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", condition="down", cause="c", pods="p"}
        values: 60x3 stale
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="web", protocol="http", state="passing"}
        values: 0x20
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="web.shop", target_namespace="shop", check="web", protocol="http", state="critical"}
        values: 1x20
    promql_expr_test:
      - expr: *first
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web.shop", check="available"}', value: 1 }
          - { labels: '{alertname="RollcallCheckDown", service_name="web.shop", check="web"}', value: 14 }
      - expr: *last
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web.shop", check="available"}', value: 13 }
          - { labels: '{alertname="RollcallCheckDown", service_name="web.shop", check="web"}', value: 20 }

  - name: alerts go on if the agents are gone too, but none can begin from an old verdict
    interval: 1m
    input_series:
      - series: up{job="rollcall", instance="n1", node="n1"}
        values: 1x3 stale
      - series: rollcall_hub_expected{job="rollcall", instance="n1", node="n1"}
        values: 1x3 stale
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x3 stale
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="web.shop", target_namespace="shop", workload_kind="Deployment", condition="down", cause="c", pods="p"}
        values: 60x3 stale
      - series: rollcall_node_condition_timestamp_seconds{job="rollcall", instance="h1", node="n1", service_name="n3.node", target_node="n3", condition="long_lost"}
        values: 60x3 stale
    promql_expr_test:
      - expr: *last
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web.shop", check="available"}', value: 20 }
          - { labels: '{alertname="RollcallNodeLost", service_name="n3.node", node="n3"}', value: 20 }
      - expr: service:rollcall_hub_due:group
        eval_time: 9m
        exp_samples: []

  - name: a Service and a node that are deleted fail in one scrape, and raise nothing
    interval: 1m
    input_series:
      - series: up{job="rollcall", instance="n1", node="n1"}
        values: 1x20
      - series: rollcall_hub_expected{job="rollcall", instance="n1", node="n1"}
        values: 1x20
      - series: rollcall_hub_ready{job="rollcall", instance="h1", node="n1"}
        values: 1x3 stale
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="old.shop.svc", target_namespace="shop", check="web", protocol="http", state="passing"}
        values: 1x11 0 stale
      - series: rollcall_targets{job="rollcall", instance="n1", node="n1", service_name="old.shop.svc", target_namespace="shop", check="web", protocol="http", state="critical"}
        values: 0x11 1 stale
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="old.shop.svc", target_namespace="shop", state="passing"}
        values: 1x11 0 stale
      - series: rollcall_service_instances{job="rollcall", instance="n1", node="n1", service_name="old.shop.svc", target_namespace="shop", state="critical"}
        values: 0x11 1 stale
      - series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="old.shop.svc", target_namespace="shop", check="web", protocol="http", target="old.shop.svc"}
        values: 1x11 0 stale
      - series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="rollcall-peers", target="n2.peer", source_node="n1"}
        values: 1x20
      - series: rollcall_target_healthy{job="rollcall", instance="n1", node="n1", service_name="rollcall-peers", target="n3.peer", source_node="n1"}
        values: 1x11 0 stale
    promql_expr_test:
      - expr: *first
        eval_time: 20m
        exp_samples: []
      - expr: '{service_name="old.shop.svc"} or {target="n3.peer"} or ALERTS{node="n3"}'
        eval_time: 14m
        exp_samples: []
