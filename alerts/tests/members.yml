# Alerts on the members of a cluster.

rule_files:
  - ../rollcall.alerts.yml

evaluation_interval: 1m

tests:
  - name: no lease, no watch, no writes; a short loss is silent
    interval: 30s
    input_series:
      - series: rollcall_cluster_joined{job="rollcall", instance="a:8500"}
        values: 1x9 0x10 1x20
      - series: rollcall_cluster_catalog_stale{job="rollcall", instance="b:8500"}
        values: 0x9 1x10 0x20
      - series: rollcall_cluster_sync_errors_total{job="rollcall", instance="c:8500"}
        values: 0x9 100+100x9 1000x20
      - series: rollcall_cluster_joined{job="rollcall", instance="d:8500"}
        values: 1x13 0 0 1x20
    alert_rule_test:
      - eval_time: 6m
        alertname: RollcallClusterDisconnected
        exp_alerts: []
      - eval_time: 8m
        alertname: RollcallClusterDisconnected
        exp_alerts:
          - exp_labels:
              job: rollcall
              instance: a:8500
              severity: critical
            exp_annotations:
              summary: A daemon is cut off from its cluster.
              description: "The rollcall daemon a:8500 cannot read or write the catalog in etcd. It goes on probing, but its clients get old answers and cannot take locks."
              runbook_url: docs/runbooks/RollcallClusterDisconnected.md
          - exp_labels:
              job: rollcall
              instance: b:8500
              severity: critical
            exp_annotations:
              summary: A daemon is cut off from its cluster.
              description: "The rollcall daemon b:8500 cannot read or write the catalog in etcd. It goes on probing, but its clients get old answers and cannot take locks."
              runbook_url: docs/runbooks/RollcallClusterDisconnected.md
          - exp_labels:
              job: rollcall
              instance: c:8500
              severity: critical
            exp_annotations:
              summary: A daemon is cut off from its cluster.
              description: "The rollcall daemon c:8500 cannot read or write the catalog in etcd. It goes on probing, but its clients get old answers and cannot take locks."
              runbook_url: docs/runbooks/RollcallClusterDisconnected.md
      - eval_time: 13m
        alertname: RollcallClusterDisconnected
        exp_alerts: []

  - name: a failed member, without the old view of a daemon that is cut off
    interval: 1m
    input_series:
      - series: rollcall_cluster_joined{job="rollcall", instance="a:8500"}
        values: 1x20
      - series: rollcall_cluster_members{job="rollcall", instance="a:8500", state="failed"}
        values: 0x2 1x8 0x8
      - series: rollcall_cluster_members{job="rollcall", instance="a:8500", state="alive"}
        values: 3x20
      - series: rollcall_cluster_joined{job="rollcall", instance="b:8500"}
        values: 0x20
      - series: rollcall_cluster_members{job="rollcall", instance="b:8500", state="failed"}
        values: 2x20
    alert_rule_test:
      - eval_time: 7m
        alertname: RollcallClusterMemberFailed
        exp_alerts: []
      - eval_time: 9m
        alertname: RollcallClusterMemberFailed
        exp_alerts:
          - exp_labels:
              job: rollcall
              severity: warning
            exp_annotations:
              summary: A daemon of the cluster has failed.
              description: "1 daemon(s) of the cluster have stopped or cannot reach etcd. Their instances are critical for all clients."
              runbook_url: docs/runbooks/RollcallClusterMemberFailed.md
      - eval_time: 14m
        alertname: RollcallClusterMemberFailed
        exp_alerts: []
