# Alerts on a daemon that does not trust itself, and on probes that say nothing.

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
  - name: a daemon abstains
    interval: 30s
    input_series:
      - series: rollcall_abstaining{job="rollcall", instance="a:8500"}
        values: 0x20 1x9 0 1x10 0x20
      # A moment is no alert.
      - series: rollcall_abstaining{job="rollcall", instance="b:8500"}
        values: 0x20 1x2 0x40
    alert_rule_test:
      - eval_time: 10m
        alertname: RollcallAbstaining
        exp_alerts: []
      - eval_time: 12m
        alertname: RollcallAbstaining
        exp_alerts: []
      - eval_time: 18m
        alertname: RollcallAbstaining
        exp_alerts:
          - exp_labels:
              job: rollcall
              instance: a:8500
              severity: critical
            exp_annotations:
              summary: A rollcall daemon does not trust itself and ignores failures.
              description: "The rollcall daemon a:8500 is unhealthy or cut off from the network. It has been ignoring failed probes for more than 2 minutes and cannot detect outages."
              runbook_url: docs/runbooks/RollcallAbstaining.md
      - eval_time: 28m
        alertname: RollcallAbstaining
        exp_alerts: []

  - name: probes that say nothing
    interval: 1m
    input_series:
      - series: rollcall_probe_inconclusive_total{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", reason="internal"}
        values: 0x10 0+12x30
      - series: rollcall_probe_duration_seconds_count{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http"}
        values: 0+60x40
      # One in a hundred.
      - series: rollcall_probe_inconclusive_total{job="rollcall", instance="a:8500", check="tcp", service_name="db", protocol="tcp", reason="internal"}
        values: 0+1x40
      - series: rollcall_probe_duration_seconds_count{job="rollcall", instance="a:8500", check="tcp", service_name="db", protocol="tcp"}
        values: 0+100x40
      # Not asked at all.
      - series: rollcall_probe_inconclusive_total{job="rollcall", instance="a:8500", check="ttl", service_name="job", protocol="ttl", reason="internal"}
        values: 0x40
      - series: rollcall_probe_duration_seconds_count{job="rollcall", instance="a:8500", check="ttl", service_name="job", protocol="ttl"}
        values: 0x40
    alert_rule_test:
      - eval_time: 18m
        alertname: RollcallProbesInconclusive
        exp_alerts: []
      - eval_time: 30m
        alertname: RollcallProbesInconclusive
        exp_alerts:
          - exp_labels:
              job: rollcall
              check: http
              service_name: web
              protocol: http
              severity: warning
            exp_annotations:
              summary: many probes of web are inconclusive
              description: "20% of the http probes of check http of service web are inconclusive because of problems on the side of the daemon. The targets are monitored less than they should be."
              runbook_url: docs/runbooks/RollcallProbesInconclusive.md

  - name: a dead resolver is a ticket, and a page once the daemon says so
    interval: 1m
    input_series:
      - series: rollcall_blind_spot{job="rollcall", instance="a:8500", pod="a", blind_spot="resolver"}
        values: 0 0 1 stale 1x10 2x4 0x10
      - series: rollcall_blind_spot{job="rollcall", instance="b:8500", blind_spot="reload"}
        values: 1x30
      - series: rollcall_blind_spot{job="rollcall", instance="b:8500", blind_spot="abstaining"}
        values: 2x30
    alert_rule_test:
      - eval_time: 1m
        alertname: RollcallResolverFailing
        exp_alerts: []
      - eval_time: 3m
        alertname: RollcallResolverFailing
        exp_alerts:
          - exp_labels:
              job: rollcall
              instance: a:8500
              blind_spot: resolver
              severity: warning
            exp_annotations:
              summary: A rollcall daemon cannot resolve names.
              description: "The name servers of the rollcall daemon a:8500 have been failing for a minute. Its checks use the last known addresses for ten minutes, and then have no result."
              runbook_url: docs/runbooks/RollcallResolverFailing.md
      - eval_time: 18m
        alertname: RollcallResolverFailing
        exp_alerts:
          - exp_labels:
              job: rollcall
              instance: a:8500
              blind_spot: resolver
              severity: critical
            exp_annotations:
              summary: A rollcall daemon cannot resolve names, and cannot notice outages.
              description: "The name servers of the rollcall daemon a:8500 fail, and its checks have had no addresses for five minutes."
              runbook_url: docs/runbooks/RollcallResolverFailing.md
      - eval_time: 23m
        alertname: RollcallResolverFailing
        exp_alerts: []
