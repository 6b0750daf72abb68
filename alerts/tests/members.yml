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

  - name: a full etcd is one page, whatever else it causes
    interval: 1m
    input_series:
      - series: rollcall_cluster_etcd_full{job="rollcall", instance="a:8500"}
        values: 0x1 1x7 0x5
      - series: rollcall_cluster_sync_errors_total{job="rollcall", instance="a:8500"}
        values: 0x1 100+100x7 800x5
      - series: rollcall_cluster_etcd_full{job="rollcall", instance="b:8500"}
        values: 0x1 1x7 0x5
      - series: rollcall_cluster_sync_errors_total{job="rollcall", instance="b:8500"}
        values: 0x1 100+100x7 800x5
      - series: rollcall_cluster_catalog_stale{job="rollcall", instance="a:8500"}
        values: 0x1 1x7 0x5
    alert_rule_test:
      - eval_time: 2m
        alertname: RollcallEtcdFull
        exp_alerts: []
      - eval_time: 3m
        alertname: RollcallEtcdFull
        exp_alerts:
          - exp_labels:
              job: rollcall
              severity: critical
            exp_annotations:
              summary: The cluster's etcd is out of space.
              description: "etcd refuses the writes of the daemons of the job rollcall for lack of space. They go on probing, but the catalog is frozen and clients cannot take locks."
              runbook_url: docs/runbooks/RollcallEtcdFull.md
      - eval_time: 10m
        alertname: RollcallEtcdFull
        exp_alerts: []
    promql_expr_test:
      - expr: count(count_over_time(ALERTS{alertname="RollcallClusterDisconnected", alertstate="firing"}[1h]))
        eval_time: 15m
        exp_samples: []
