# A service's labels, description and runbook on the alerts about outages, and services that never page. h1 and h2 are hubs.
# The queries `first` and `last` give the first and last minute in which each alert has fired.

rule_files:
  - ../rollcall.rules.yml
  - ../rollcall.alerts.yml
  - ../rollcall-kubernetes.alerts.yml

evaluation_interval: 30s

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
  - name: labels that change, appear, vanish or are disputed leave an alert and its times alone
    interval: 30s
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a", service_name="plain", check="http", protocol="http", state="passing"}
        values: 0x20
      - series: rollcall_targets{job="rollcall", instance="a", service_name="plain", check="http", protocol="http", state="critical"}
        values: 1x20
      - series: rollcall_target_healthy{job="rollcall", instance="a", service_name="plain", check="http", protocol="http", target="plain-a"}
        values: 0x20
      - series: rollcall_targets{job="rollcall", instance="a", service_name="changes", check="http", protocol="http", state="passing"}
        values: 0x20
      - series: rollcall_targets{job="rollcall", instance="a", service_name="changes", check="http", protocol="http", state="critical"}
        values: 1x20
      - series: rollcall_target_healthy{job="rollcall", instance="a", service_name="changes", check="http", protocol="http", target="changes-a"}
        values: 0x20
      - series: rollcall_targets{job="rollcall", instance="a", service_name="appears", check="http", protocol="http", state="passing"}
        values: 0x20
      - series: rollcall_targets{job="rollcall", instance="a", service_name="appears", check="http", protocol="http", state="critical"}
        values: 1x20
      - series: rollcall_target_healthy{job="rollcall", instance="a", service_name="appears", check="http", protocol="http", target="appears-a"}
        values: 0x20
      - series: rollcall_targets{job="rollcall", instance="a", service_name="vanishes", check="http", protocol="http", state="passing"}
        values: 0x20
      - series: rollcall_targets{job="rollcall", instance="a", service_name="vanishes", check="http", protocol="http", state="critical"}
        values: 1x20
      - series: rollcall_target_healthy{job="rollcall", instance="a", service_name="vanishes", check="http", protocol="http", target="vanishes-a"}
        values: 0x20
      - series: rollcall_targets{job="rollcall", instance="a", service_name="disputed", check="http", protocol="http", state="passing"}
        values: 0x20
      - series: rollcall_targets{job="rollcall", instance="a", service_name="disputed", check="http", protocol="http", state="critical"}
        values: 1x20
      - series: rollcall_target_healthy{job="rollcall", instance="a", service_name="disputed", check="http", protocol="http", target="disputed-a"}
        values: 0x20
      # Once while the alerts are pending, and once while they fire.
      - series: rollcall_service_labels{job="rollcall", instance="a", service_name="changes", team="shop", pod="p", node="n1", namespace="rollcall"}
        values: 1 stale
      - series: rollcall_service_labels{job="rollcall", instance="a", service_name="changes", team="data"}
        values: _ 1x4 stale
      - series: rollcall_service_labels{job="rollcall", instance="a", service_name="changes", team="web", env="prod"}
        values: _x6 1x14
      - series: rollcall_service_labels{job="rollcall", instance="a", service_name="appears", team="shop"}
        values: _x6 1x14
      - series: rollcall_service_labels{job="rollcall", instance="a", service_name="vanishes", team="shop"}
        values: 1x2 stale
      # The daemon that was scraped last changes with every evaluation.
      - series: rollcall_service_labels{job="rollcall", instance="a", service_name="disputed", team="shop"}
        values: 1 _ 1 _ 1 _ 1 _ 1 _ 1 _ 1 _ 1 _ 1 _ 1 _ 1 _
      - series: rollcall_service_labels{job="rollcall", instance="b", service_name="disputed", team="data"}
        values: _ 1 _ 1 _ 1 _ 1 _ 1 _ 1 _ 1 _ 1 _ 1 _ 1 _ 1
    promql_expr_test:
      - expr: &first min by (alertname, service_name, severity, now_down, team, env) (min_over_time(timestamp(ALERTS{alertstate="firing", service_name!=""})[1h:30s])) / 60
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="plain", severity="critical"}', value: 1 }
          - { labels: '{alertname="RollcallTargetDown", service_name="plain", severity="warning"}', value: 1 }
          - { labels: '{alertname="RollcallCheckDown", service_name="changes", severity="critical", team="shop"}', value: 1 }
          - { labels: '{alertname="RollcallTargetDown", service_name="changes", severity="warning", team="shop"}', value: 1 }
          - { labels: '{alertname="RollcallCheckDown", service_name="appears", severity="critical"}', value: 1 }
          - { labels: '{alertname="RollcallTargetDown", service_name="appears", severity="warning"}', value: 1 }
          - { labels: '{alertname="RollcallCheckDown", service_name="vanishes", severity="critical", team="shop"}', value: 1 }
          - { labels: '{alertname="RollcallTargetDown", service_name="vanishes", severity="warning", team="shop"}', value: 1 }
          - { labels: '{alertname="RollcallCheckDown", service_name="disputed", severity="critical", team="shop"}', value: 1 }
          - { labels: '{alertname="RollcallTargetDown", service_name="disputed", severity="warning", team="shop"}', value: 1 }
      - expr: &last max by (alertname, service_name, severity, now_down, team, env) (max_over_time(timestamp(ALERTS{alertstate="firing", service_name!=""})[1h:30s])) / 60
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="plain", severity="critical"}', value: 10 }
          - { labels: '{alertname="RollcallTargetDown", service_name="plain", severity="warning"}', value: 10 }
          - { labels: '{alertname="RollcallCheckDown", service_name="changes", severity="critical", team="shop"}', value: 10 }
          - { labels: '{alertname="RollcallTargetDown", service_name="changes", severity="warning", team="shop"}', value: 10 }
          - { labels: '{alertname="RollcallCheckDown", service_name="appears", severity="critical"}', value: 10 }
          - { labels: '{alertname="RollcallTargetDown", service_name="appears", severity="warning"}', value: 10 }
          - { labels: '{alertname="RollcallCheckDown", service_name="vanishes", severity="critical", team="shop"}', value: 10 }
          - { labels: '{alertname="RollcallTargetDown", service_name="vanishes", severity="warning", team="shop"}', value: 10 }
          - { labels: '{alertname="RollcallCheckDown", service_name="disputed", severity="critical", team="shop"}', value: 10 }
          - { labels: '{alertname="RollcallTargetDown", service_name="disputed", severity="warning", team="shop"}', value: 10 }

  - name: the next outage has the new labels, although an older ticket goes on
    interval: 30s
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a", service_name="web", check="http", protocol="http", state="passing"}
        values: 0x5 1x9 0x8
      - series: rollcall_targets{job="rollcall", instance="a", service_name="web", check="http", protocol="http", state="critical"}
        values: 1x5 0x9 1x8
      - series: rollcall_target_unreachable{job="rollcall", instance="a", service_name="web", check="tcp", protocol="tcp", target="web-2"}
        values: 1x24
      - series: rollcall_service_labels{job="rollcall", instance="a", service_name="web", team="shop"}
        values: 1x5 stale
      - series: rollcall_service_labels{job="rollcall", instance="a", service_name="web", team="data"}
        values: _x6 1x18
    promql_expr_test:
      - expr: *first
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web", severity="critical", team="shop"}', value: 1 }
          - { labels: '{alertname="RollcallPodUnreachable", service_name="web", severity="warning", team="shop"}', value: 2.5 }
          - { labels: '{alertname="RollcallCheckDown", service_name="web", severity="critical", team="data"}', value: 9 }

  - name: an exported page and the alert that it has grown keep their labels while the daemon is away
    interval: 30s
    input_series:
      - series: up{job="rollcall", instance="a"}
        values: 1x7 0x16
      - series: rollcall_pages_exported{job="rollcall", instance="a"}
        values: 1x7 stale
      - series: rollcall_targets{job="rollcall", instance="a", service_name="web", check="http", protocol="http", state="passing"}
        values: 0x7 stale
      - series: rollcall_targets{job="rollcall", instance="a", service_name="web", check="http", protocol="http", state="critical"}
        values: 1x7 stale
      - series: rollcall_service_page{job="rollcall", instance="a", service_name="web", check="http"}
        values: 1x7 stale
      - series: rollcall_service_now_down{job="rollcall", instance="a", service_name="web", check="http", now_down="api"}
        values: _x6 1x1 stale
      - series: rollcall_service_labels{job="rollcall", instance="a", service_name="web", team="shop"}
        values: 1x3 stale
      - series: rollcall_service_labels{job="rollcall", instance="a", service_name="web", team="data"}
        values: _x4 1x3 stale
    promql_expr_test:
      - expr: *last
        eval_time: 12m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web", severity="critical", team="shop"}', value: 12 }
          - { labels: '{alertname="RollcallCheckDown", service_name="web", severity="critical", team="shop", now_down="api"}', value: 12 }

  - name: a label of the scrape gives way to the service's, and does not reach a service without labels
    interval: 30s
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a", service_name="own", check="http", protocol="http", env="prod", team="platform", state="passing"}
        values: 0x4
      - series: rollcall_targets{job="rollcall", instance="a", service_name="own", check="http", protocol="http", env="prod", team="platform", state="critical"}
        values: 1x4
      - series: rollcall_targets{job="rollcall", instance="a", service_name="plain", check="http", protocol="http", env="prod", team="platform", state="passing"}
        values: 0x4
      - series: rollcall_targets{job="rollcall", instance="a", service_name="plain", check="http", protocol="http", env="prod", team="platform", state="critical"}
        values: 1x4
      - series: rollcall_service_labels{job="rollcall", instance="a", service_name="own", env="prod", team="platform", exported_env="dev", exported_team="shop", pod="p", node="n1", namespace="rollcall", unlisted="x"}
        values: 1x4
    promql_expr_test:
      - expr: ALERTS{service_name!=""}
        eval_time: 2m
        exp_samples:
          - { labels: '{__name__="ALERTS", alertstate="firing", job="rollcall", check="http", protocol="http", alertname="RollcallCheckDown", service_name="own", severity="critical", team="shop", env="dev"}', value: 1 }
          - { labels: '{__name__="ALERTS", alertstate="firing", job="rollcall", check="http", protocol="http", alertname="RollcallCheckDown", service_name="plain", severity="critical"}', value: 1 }

  - name: the hub's labels come first, also after it has gone in minute 3
    interval: 30s
    input_series:
      - series: rollcall_hub_ready{job="rollcall", instance="h1"}
        values: 1x5 stale
      - series: rollcall_hub_ready{job="rollcall", instance="h2"}
        values: 0x30
      - series: rollcall_hub_expected{job="rollcall", instance="a"}
        values: 1x30
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", service_name="down", target_namespace="shop", condition="down"}
        values: 1x5 stale
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", service_name="slow", target_namespace="shop", condition="degraded"}
        values: 1x5 stale
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", service_name="plain", target_namespace="shop", condition="down"}
        values: 1x5 stale
      - series: rollcall_service_labels{job="rollcall", instance="h1", service_name="down", team="shop"}
        values: 1x5 stale
      - series: rollcall_service_labels{job="rollcall", instance="h2", service_name="down", team="unready"}
        values: 1x30
      - series: rollcall_service_labels{job="rollcall", instance="a", service_name="down", team="namespace"}
        values: 1x30
      - series: rollcall_service_labels{job="rollcall", instance="h1", service_name="slow", team="shop"}
        values: 1x5 stale
      - series: rollcall_service_labels{job="rollcall", instance="h2", service_name="slow", team="unready"}
        values: 1x30
      - series: rollcall_service_labels{job="rollcall", instance="a", service_name="slow", team="namespace"}
        values: 1x30
      - series: rollcall_service_labels{job="rollcall", instance="h1", service_name="later", team="shop"}
        values: 1x5 stale
      - series: rollcall_service_labels{job="rollcall", instance="h2", service_name="later", team="unready"}
        values: 1x30
      - series: rollcall_service_labels{job="rollcall", instance="a", service_name="later", team="namespace"}
        values: 1x30
      # These fail in minute 10. The hub has no labels for the second.
      - series: rollcall_targets{job="rollcall", instance="a", service_name="later", check="http", protocol="http", state="passing"}
        values: 1x19 0x10
      - series: rollcall_targets{job="rollcall", instance="a", service_name="later", check="http", protocol="http", state="critical"}
        values: 0x19 1x10
      - series: rollcall_targets{job="rollcall", instance="a", service_name="unknown", check="http", protocol="http", state="passing"}
        values: 1x19 0x10
      - series: rollcall_targets{job="rollcall", instance="a", service_name="unknown", check="http", protocol="http", state="critical"}
        values: 0x19 1x10
      - series: rollcall_service_labels{job="rollcall", instance="a", service_name="unknown", team="namespace"}
        values: 1x30
    promql_expr_test:
      - expr: *first
        eval_time: 12m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="down", severity="critical", team="shop"}', value: 1 }
          - { labels: '{alertname="RollcallWorkloadDegraded", service_name="slow", severity="warning", team="shop"}', value: 1 }
          - { labels: '{alertname="RollcallCheckDown", service_name="plain", severity="critical"}', value: 1 }
          - { labels: '{alertname="RollcallCheckDown", service_name="later", severity="critical", team="shop"}', value: 11 }
          - { labels: '{alertname="RollcallCheckDown", service_name="unknown", severity="critical", team="namespace"}', value: 11 }
      - expr: *last
        eval_time: 12m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="down", severity="critical", team="shop"}', value: 12 }
          - { labels: '{alertname="RollcallWorkloadDegraded", service_name="slow", severity="warning", team="shop"}', value: 12 }
          - { labels: '{alertname="RollcallCheckDown", service_name="plain", severity="critical"}', value: 12 }
          - { labels: '{alertname="RollcallCheckDown", service_name="later", severity="critical", team="shop"}', value: 12 }
          - { labels: '{alertname="RollcallCheckDown", service_name="unknown", severity="critical", team="namespace"}', value: 12 }

  - name: replicas of the hub that disagree are one page
    interval: 30s
    input_series:
      - series: rollcall_hub_ready{job="rollcall", instance="h1"}
        values: 1x8
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", service_name="web", target_namespace="shop", condition="down"}
        values: 1x8
      - series: rollcall_hub_ready{job="rollcall", instance="h2"}
        values: 1x8
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h2", service_name="web", target_namespace="shop", condition="down"}
        values: 1x8
      - series: rollcall_service_labels{job="rollcall", instance="h1", service_name="web", team="shop"}
        values: 1 _ 1 _ 1 _ 1 _ 1 _
      - series: rollcall_service_labels{job="rollcall", instance="h2", service_name="web", team="data"}
        values: _ 1 _ 1 _ 1 _ 1 _ 1
    promql_expr_test:
      - expr: *first
        eval_time: 4m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web", severity="critical", team="shop"}', value: 1 }
      - expr: *last
        eval_time: 4m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="web", severity="critical", team="shop"}', value: 4 }

  - name: after a restart of Prometheus, old series are visible beside the new ones
    interval: 30s
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a", service_name="late", check="http", protocol="http", state="passing"}
        values: 1 1 0x4
      - series: rollcall_targets{job="rollcall", instance="a", service_name="late", check="http", protocol="http", state="critical"}
        values: 0 0 1x4
      - series: rollcall_service_labels{job="rollcall", instance="a", service_name="late", team="old"}
        values: 1 _x5
      - series: rollcall_service_labels{job="rollcall", instance="a", service_name="late", team="new"}
        values: _ 1x5
      - series: service:rollcall_labels:timestamp{job="rollcall", service_name="late", team="older"}
        values: 0 _x5
    promql_expr_test:
      - expr: *first
        eval_time: 3m
        exp_samples:
          - { labels: '{alertname="RollcallCheckDown", service_name="late", severity="critical", team="new"}', value: 2 }

  - name: a service that never pages has its tickets, and one that depends on it pages
    interval: 30s
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a", service_name="dev", check="http", protocol="http", state="passing"}
        values: 0x6
      - series: rollcall_targets{job="rollcall", instance="a", service_name="dev", check="http", protocol="http", state="critical"}
        values: 1x6
      - series: rollcall_target_healthy{job="rollcall", instance="a", service_name="dev", check="http", protocol="http", target="dev-a"}
        values: 0x6
      - series: rollcall_service_never_pages{job="rollcall", instance="a", service_name="dev"}
        values: 1x6
      - series: rollcall_targets{job="rollcall", instance="a", service_name="web", check="http", protocol="http", state="passing"}
        values: 0x6
      - series: rollcall_targets{job="rollcall", instance="a", service_name="web", check="http", protocol="http", state="critical"}
        values: 1x6
      - series: rollcall_target_healthy{job="rollcall", instance="a", service_name="web", check="http", protocol="http", target="web-a"}
        values: 0x6
      - series: rollcall_service_follows{job="rollcall", instance="a", service_name="web", dependency="dev"}
        values: 1x6
      # It also fails at an agent that would page for it.
      - series: rollcall_targets{job="rollcall", instance="a", service_name="mixed", check="http", protocol="http", state="passing"}
        values: 0x6
      - series: rollcall_targets{job="rollcall", instance="a", service_name="mixed", check="http", protocol="http", state="critical"}
        values: 1x6
      - series: rollcall_targets{job="rollcall", instance="b", service_name="mixed", check="http", protocol="http", state="passing"}
        values: 0x6
      - series: rollcall_targets{job="rollcall", instance="b", service_name="mixed", check="http", protocol="http", state="critical"}
        values: 1x6
      - series: rollcall_service_never_pages{job="rollcall", instance="a", service_name="mixed"}
        values: 1x6
    promql_expr_test:
      - expr: *first
        eval_time: 3m
        exp_samples:
          - { labels: '{alertname="RollcallTargetDown", service_name="dev", severity="warning"}', value: 1 }
          - { labels: '{alertname="RollcallCheckDown", service_name="web", severity="critical"}', value: 1 }
          - { labels: '{alertname="RollcallTargetDown", service_name="web", severity="warning"}', value: 1 }
          - { labels: '{alertname="RollcallCheckDown", service_name="mixed", severity="critical"}', value: 1 }

  - name: the hub says which workloads never page, also after it has gone in minute 3
    interval: 30s
    input_series:
      - series: rollcall_hub_ready{job="rollcall", instance="h1"}
        values: 1x5 stale
      - series: rollcall_hub_expected{job="rollcall", instance="a"}
        values: 1x30
      # Its Deployment asks for tickets. The hub's ticket stands for those of the agents, until they take over.
      - series: rollcall_targets{job="rollcall", instance="a", service_name="dev", check="http", protocol="http", target_node="n1", state="passing"}
        values: 0x30
      - series: rollcall_targets{job="rollcall", instance="a", service_name="dev", check="http", protocol="http", target_node="n1", state="critical"}
        values: 1x30
      - series: rollcall_target_healthy{job="rollcall", instance="a", service_name="dev", check="http", protocol="http", target_node="n1", target="dev-a"}
        values: 0x30
      - series: rollcall_service_never_pages{job="rollcall", instance="h1", service_name="dev"}
        values: 1x5 stale
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", service_name="dev", target_namespace="shop", condition="degraded"}
        values: 1x5 stale
      # Its Namespace asks for tickets, and its Deployment for pages.
      - series: rollcall_targets{job="rollcall", instance="a", service_name="live", check="http", protocol="http", target_node="n1", state="passing"}
        values: 1x19 0x10
      - series: rollcall_targets{job="rollcall", instance="a", service_name="live", check="http", protocol="http", target_node="n1", state="critical"}
        values: 0x19 1x10
      - series: rollcall_service_never_pages{job="rollcall", instance="a", service_name="live"}
        values: 1x30
      # A Service, which the hub does not know.
      - series: rollcall_targets{job="rollcall", instance="a", service_name="web.svc", check="http", protocol="http", state="passing"}
        values: 0x30
      - series: rollcall_targets{job="rollcall", instance="a", service_name="web.svc", check="http", protocol="http", state="critical"}
        values: 1x30
      - series: rollcall_target_healthy{job="rollcall", instance="a", service_name="web.svc", check="http", protocol="http", target="web.svc-a"}
        values: 0x30
      - series: rollcall_service_never_pages{job="rollcall", instance="a", service_name="web.svc"}
        values: 1x30
    promql_expr_test:
      - expr: *first
        eval_time: 12m
        exp_samples:
          - { labels: '{alertname="RollcallWorkloadDegraded", service_name="dev", severity="warning"}', value: 1 }
          - { labels: '{alertname="RollcallTargetDown", service_name="dev", severity="warning"}', value: 9 }
          - { labels: '{alertname="RollcallCheckDown", service_name="live", severity="critical"}', value: 11 }
          - { labels: '{alertname="RollcallTargetDown", service_name="web.svc", severity="warning"}', value: 1 }

  - name: outages have the description and the runbook, the hub's first, up to their last evaluation
    interval: 30s
    input_series:
      - series: rollcall_hub_ready{job="rollcall", instance="h1"}
        values: 1x8
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", service_name="db", target_namespace="shop", condition="down"}
        values: 1x8
      - series: rollcall_workload_condition_timestamp_seconds{job="rollcall", instance="h1", service_name="api", target_namespace="shop", condition="degraded"}
        values: 1x8
      - series: rollcall_targets{job="rollcall", instance="a", service_name="web", check="http", protocol="http", state="passing"}
        values: 0x8
      - series: rollcall_targets{job="rollcall", instance="a", service_name="web", check="http", protocol="http", state="critical"}
        values: 1x8
      - series: rollcall_target_healthy{job="rollcall", instance="a", service_name="web", check="http", protocol="http", target="web-a"}
        values: 0x8
      - series: rollcall_service_info{job="rollcall", instance="h1", service_name="db", description="Orders {{ . }}", runbook_url="https://wiki.example.org/db"}
        values: 1x2 stale
      - series: rollcall_service_info{job="rollcall", instance="h1", service_name="api", runbook_url="https://wiki.example.org/api"}
        values: 1x8
      - series: rollcall_service_info{job="rollcall", instance="a", service_name="api", description="Of the namespace"}
        values: 1x8
      - series: rollcall_service_info{job="rollcall", instance="a", service_name="web", description="The shop", runbook_url="https://wiki.example.org/web"}
        values: 1x2 stale
    alert_rule_test:
      - eval_time: 4m
        alertname: RollcallCheckDown
        exp_alerts:
          - exp_labels:
              job: rollcall
              namespace: shop
              target_namespace: shop
              service_name: db
              check: available
              protocol: kubernetes
              severity: critical
            exp_annotations:
              summary: db is down
              description: "Most pods of workload db are failing, or none serves."
              cause: ""
              pods: ""
              hint: ""
              since: "1970-01-01T00:00:01Z"
              link: ""
              lasted: ""
              service_description: "Orders {{ . }}"
              service_runbook_url: "https://wiki.example.org/db"
              runbook_url: "docs/runbooks/RollcallCheckDown.md"
          - exp_labels:
              job: rollcall
              service_name: web
              check: http
              protocol: http
              severity: critical
            exp_annotations:
              summary: web is down
              description: "Only 0% of the targets of http check http of service web are healthy."
              condition: ""
              closed_by: ""
              cause: ""
              since: ""
              link: ""
              lasted: ""
              service_description: "The shop"
              service_runbook_url: "https://wiki.example.org/web"
              runbook_url: "docs/runbooks/RollcallCheckDown.md"
      - eval_time: 4m
        alertname: RollcallTargetDown
        exp_alerts:
          - exp_labels:
              job: rollcall
              service_name: web
              check: http
              protocol: http
              target: web-a
              severity: warning
            exp_annotations:
              summary: web-a of web fails its check http
              description: "Target web-a of service web has been failing its http check http for more than a minute."
              closed_by: ""
              cause: ""
              since: ""
              link: ""
              service_description: "The shop"
              service_runbook_url: "https://wiki.example.org/web"
              runbook_url: "docs/runbooks/RollcallTargetDown.md"
      - eval_time: 4m
        alertname: RollcallWorkloadDegraded
        exp_alerts:
          - exp_labels:
              job: rollcall
              namespace: shop
              target_namespace: shop
              service_name: api
              severity: warning
            exp_annotations:
              summary: api is degraded
              description: "Pods of workload api are failing or cannot start, or its rollout or job has failed."
              closed_by: ""
              cause: ""
              pods: ""
              hint: ""
              since: "1970-01-01T00:00:01Z"
              link: ""
              service_description: ""
              service_runbook_url: "https://wiki.example.org/api"
              runbook_url: "docs/runbooks/RollcallWorkloadDegraded.md"
