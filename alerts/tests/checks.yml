# Alerts on checks and targets.

rule_files:
  - ../rollcall.rules.yml
  - ../rollcall.alerts.yml

evaluation_interval: 1m

group_eval_order:
  - rollcall-checks.rules
  - rollcall-slo.rules
  - rollcall-slo-30d.rules
  - rollcall-annotations.rules
  - rollcall-checks.alerts
  - rollcall-trends.alerts

tests:
  - name: check down, while a same-named check of another service is well
    interval: 1m
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 5x4 2x5 5x5
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 0x4 3x5 0x5
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="shop", protocol="http", state="passing"}
        values: 1x15
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="shop", protocol="http", state="critical"}
        values: 1x15
      # Just registered, no verdict yet.
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="new", protocol="http", state="unknown"}
        values: 3x15
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="new", protocol="http", state="passing"}
        values: 0x15
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="new", protocol="http", state="critical"}
        values: 0x15
      # Three of four taken out by an operator.
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="rebuilt", protocol="http", state="maintenance"}
        values: 3x15
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="rebuilt", protocol="http", state="passing"}
        values: 1x15
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="rebuilt", protocol="http", state="critical"}
        values: 0x15
    alert_rule_test:
      # Half of the targets of shop are down; fewer than half must be healthy.
      - eval_time: 4m
        alertname: RollcallCheckDown
        exp_alerts: []
      - eval_time: 5m
        alertname: RollcallCheckDown
        exp_alerts: []
      - eval_time: 6m
        alertname: RollcallCheckDown
        exp_alerts:
          - exp_labels:
              job: rollcall
              check: http
              service_name: web
              protocol: http
              severity: critical
            exp_annotations:
              summary: web is down
              lasted: ""
              closed_by: ""
              condition: ""
              description: "Only 40% of the targets of http check http of service web are healthy."
              cause: ""
              since: ""
              link: ""
              service_description: ""
              service_runbook_url: ""
              runbook_url: docs/runbooks/RollcallCheckDown.md
      - eval_time: 11m
        alertname: RollcallCheckDown
        exp_alerts: []

  # Two daemons look at web-1; one that sees it down is enough. It heals at minute 6.
  - name: target down, until it heals
    interval: 1m
    input_series:
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="http", service_name="web", target="web-1", protocol="http"}
        values: 1 1 0 0 0 0 1x10
      - series: rollcall_target_healthy{job="rollcall", instance="b:8500", check="http", service_name="web", target="web-1", protocol="http"}
        values: 1x16
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="http", service_name="web", target="web-2", protocol="http"}
        values: 1x16
    alert_rule_test:
      - eval_time: 2m
        alertname: RollcallTargetDown
        exp_alerts: []
      - eval_time: 3m
        alertname: RollcallTargetDown
        exp_alerts:
          - exp_labels: &web_1
              job: rollcall
              check: http
              service_name: web
              protocol: http
              target: web-1
              severity: warning
            exp_annotations: &web_1_down
              summary: web-1 of web fails its check http
              description: "Target web-1 of service web has been failing its http check http for more than a minute."
              closed_by: ""
              cause: ""
              since: ""
              link: ""
              service_description: ""
              service_runbook_url: ""
              runbook_url: docs/runbooks/RollcallTargetDown.md
      - eval_time: 5m
        alertname: RollcallTargetDown
        exp_alerts:
          - exp_labels: *web_1
            exp_annotations: *web_1_down
      - eval_time: 6m
        alertname: RollcallTargetDown
        exp_alerts: []

  - name: a target that is deregistered while down stops alerting
    interval: 1m
    input_series:
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="http", service_name="web", target="web-1", protocol="http"}
        values: 0 0 0 0 0 stale
    alert_rule_test:
      - eval_time: 10m
        alertname: RollcallTargetDown
        exp_alerts: []

  - name: flapping target
    interval: 1m
    input_series:
      # Six changes, one every other minute.
      - series: rollcall_target_state_changes_total{job="rollcall", instance="a:8500", check="tcp", service_name="db", target="db-1", protocol="tcp"}
        values: 0x10 1 1 2 2 3 3 4 4 5 5 6x60
      # Five are still borne.
      - series: rollcall_target_state_changes_total{job="rollcall", instance="a:8500", check="tcp", service_name="db", target="db-2", protocol="tcp"}
        values: 0x10 1 1 2 2 3 3 4 4 5x62
    alert_rule_test:
      - eval_time: 20m
        alertname: RollcallTargetFlapping
        exp_alerts: []
      - eval_time: 22m
        alertname: RollcallTargetFlapping
        exp_alerts:
          - exp_labels:
              job: rollcall
              check: tcp
              service_name: db
              protocol: tcp
              target: db-1
              severity: warning
            exp_annotations:
              summary: db-1 of db is flapping
              description: "Target db-1 of service db changed state 6 times within 30 minutes, according to its tcp check tcp."
              runbook_url: docs/runbooks/RollcallTargetFlapping.md
      - eval_time: 70m
        alertname: RollcallTargetFlapping
        exp_alerts: []

  - name: latency close to the timeout
    interval: 1m
    input_series:
      # Timeout 0.5 s. Of 100 probes a minute, 2 take 0.25 to 0.5 s: p99 = 0.375 s is below
      # 0.4 s. From minute 31 on, 50 do: p99 = 0.495 s.
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", le="0.25"}
        values: 0+98x30 2990+50x30
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", le="0.5"}
        values: 0+100x61
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", le="+Inf"}
        values: 0+100x61
      - series: rollcall_check_timeout_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http"}
        values: 0.5x61
      # Just as slow, but its timeout is 5 s.
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="a:8500", check="http", service_name="batch", protocol="http", le="0.25"}
        values: 0+50x61
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="a:8500", check="http", service_name="batch", protocol="http", le="0.5"}
        values: 0+100x61
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="a:8500", check="http", service_name="batch", protocol="http", le="+Inf"}
        values: 0+100x61
      - series: rollcall_check_timeout_seconds{job="rollcall", instance="a:8500", check="http", service_name="batch", protocol="http"}
        values: 5x61
    alert_rule_test:
      - eval_time: 30m
        alertname: RollcallProbeLatencyHigh
        exp_alerts: []
      - eval_time: 39m
        alertname: RollcallProbeLatencyHigh
        exp_alerts: []
      - eval_time: 50m
        alertname: RollcallProbeLatencyHigh
        exp_alerts:
          - exp_labels:
              job: rollcall
              check: http
              service_name: web
              protocol: http
              severity: warning
            exp_annotations:
              summary: the probes of web are close to their timeout
              description: "The slowest 1% of the http probes of check http of service web take 495ms or longer, more than 80% of the timeout."
              runbook_url: docs/runbooks/RollcallProbeLatencyHigh.md

  # The clock of the tests starts at 0, so an expiry of 1209600 is 14 days away.
  - name: certificate in its last two weeks
    interval: 1m
    input_series:
      - series: rollcall_target_cert_expiry_timestamp_seconds{job="rollcall", instance="a:8500", check="https", service_name="web", target="web-1", protocol="http"}
        values: 1209000x80
      # A second daemon is handed an older certificate by the same target: the earliest counts.
      - series: rollcall_target_cert_expiry_timestamp_seconds{job="rollcall", instance="b:8500", check="https", service_name="web", target="web-2", protocol="http"}
        values: 90000000x80
      - series: rollcall_target_cert_expiry_timestamp_seconds{job="rollcall", instance="a:8500", check="https", service_name="web", target="web-2", protocol="http"}
        values: 435600x80
      # 14 days and an hour from the moment of the last evaluation.
      - series: rollcall_target_cert_expiry_timestamp_seconds{job="rollcall", instance="a:8500", check="https", service_name="web", target="web-3", protocol="http"}
        values: 1216800x80
    alert_rule_test:
      - eval_time: 59m
        alertname: RollcallCertificateExpiry
        exp_alerts: []
      - eval_time: 60m
        alertname: RollcallCertificateExpiry
        exp_alerts:
          - exp_labels:
              job: rollcall
              check: https
              service_name: web
              target: web-1
              incident: certificate-1209000
              severity: warning
            exp_annotations:
              summary: the certificate of web expires in 13d
              description: "The certificate presented by target web-1 of service web (check https) expires in 13d 22h 50m 0s."
              runbook_url: docs/runbooks/RollcallCertificateExpiry.md
          - exp_labels:
              job: rollcall
              check: https
              service_name: web
              target: web-2
              incident: certificate-435600
              severity: warning
            exp_annotations:
              summary: the certificate of web expires in 5d
              description: "The certificate presented by target web-2 of service web (check https) expires in 5d 0h 0m 0s."
              runbook_url: docs/runbooks/RollcallCertificateExpiry.md

  - name: certificate in its last three days, and one already expired
    interval: 1m
    input_series:
      - series: rollcall_target_cert_expiry_timestamp_seconds{job="rollcall", instance="a:8500", check="https", service_name="web", target="web-1", protocol="http"}
        values: 258900x20
      - series: rollcall_target_cert_expiry_timestamp_seconds{job="rollcall", instance="a:8500", check="https", service_name="web", target="web-2", protocol="http"}
        values: 300x20
      # Three days and five minutes from the moment of the last evaluation.
      - series: rollcall_target_cert_expiry_timestamp_seconds{job="rollcall", instance="a:8500", check="https", service_name="web", target="web-3", protocol="http"}
        values: 260400x20
    alert_rule_test:
      - eval_time: 9m
        alertname: RollcallCertificateExpiry
        exp_alerts: []
      - eval_time: 15m
        alertname: RollcallCertificateExpiry
        exp_alerts:
          - exp_labels:
              job: rollcall
              check: https
              service_name: web
              target: web-1
              incident: certificate-258900
              severity: critical
            exp_annotations:
              summary: the certificate of web expires in 2d
              description: "The certificate presented by target web-1 of service web (check https) expires in 2d 23h 40m 0s."
              runbook_url: docs/runbooks/RollcallCertificateExpiry.md
          - exp_labels:
              job: rollcall
              check: https
              service_name: web
              target: web-2
              incident: certificate-300
              severity: critical
            exp_annotations:
              summary: the certificate of web has expired
              description: "The certificate presented by target web-2 of service web (check https) has expired."
              runbook_url: docs/runbooks/RollcallCertificateExpiry.md

  # Interval 30 s. web was last probed at minute 10; for shop it is enough that one of two
  # targets is probed, if four intervals ago.
  - name: probes stalled
    interval: 1m
    input_series:
      - series: rollcall_target_last_probe_timestamp_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", target="web-1", protocol="http"}
        values: 0+60x10 600x20
      - series: rollcall_target_last_probe_timestamp_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", target="web-2", protocol="http"}
        values: 0+60x10 600x20
      - series: rollcall_check_interval_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http"}
        values: 30x30
      - series: rollcall_target_last_probe_timestamp_seconds{job="rollcall", instance="a:8500", check="http", service_name="shop", target="shop-1", protocol="http"}
        values: -120+60x30
      - series: rollcall_target_last_probe_timestamp_seconds{job="rollcall", instance="a:8500", check="http", service_name="shop", target="shop-2", protocol="http"}
        values: 0x30
      - series: rollcall_check_interval_seconds{job="rollcall", instance="a:8500", check="http", service_name="shop", protocol="http"}
        values: 30x30
    alert_rule_test:
      - eval_time: 14m
        alertname: RollcallProbesStalled
        exp_alerts: []
      - eval_time: 15m
        alertname: RollcallProbesStalled
        exp_alerts:
          - exp_labels:
              job: rollcall
              check: http
              service_name: web
              severity: critical
            exp_annotations:
              summary: the probes of web have stopped
              description: "No target of check http of service web has been probed for 5m 0s, more than five intervals. Its status is out of date."
              runbook_url: docs/runbooks/RollcallProbesStalled.md

  - name: thresholds follow the lifetime; a target is named by it and by the time left after an hour
    interval: 1m
    input_series:
      - series: rollcall_target_cert_expiry_timestamp_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="6d-37h"}
        values: 136800x60
      - series: rollcall_target_cert_lifetime_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="6d-37h"}
        values: 518400x60
      - series: rollcall_target_cert_expiry_timestamp_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="6d-34h"}
        values: 126000x60
      - series: rollcall_target_cert_lifetime_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="6d-34h"}
        values: 518400x60
      - series: rollcall_target_cert_expiry_timestamp_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="6d-15h"}
        values: 57600x60
      - series: rollcall_target_cert_lifetime_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="6d-15h"}
        values: 518400x60
      - series: rollcall_target_cert_expiry_timestamp_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="6d-14h"}
        values: 54000x60
      - series: rollcall_target_cert_lifetime_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="6d-14h"}
        values: 518400x60
      - series: rollcall_target_cert_expiry_timestamp_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="90d-15d"}
        values: 1299600x60
      - series: rollcall_target_cert_lifetime_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="90d-15d"}
        values: 7776000x60
      - series: rollcall_target_cert_expiry_timestamp_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="90d-13d"}
        values: 1126800x60
      - series: rollcall_target_cert_lifetime_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="90d-13d"}
        values: 7776000x60
      - series: rollcall_target_cert_expiry_timestamp_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="90d-4d"}
        values: 349200x60
      - series: rollcall_target_cert_lifetime_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="90d-4d"}
        values: 7776000x60
      - series: rollcall_target_cert_expiry_timestamp_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="90d-2d"}
        values: 176400x60
      - series: rollcall_target_cert_lifetime_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="90d-2d"}
        values: 7776000x60
    promql_expr_test:
      - expr: count by (target) (ALERTS{alertname="RollcallCertificateExpiry", alertstate="firing", severity="warning"})
        eval_time: 60m
        exp_samples:
          - { labels: '{target="6d-34h"}', value: 1 }
          - { labels: '{target="6d-15h"}', value: 1 }
          - { labels: '{target="6d-14h"}', value: 1 }
          - { labels: '{target="90d-13d"}', value: 1 }
          - { labels: '{target="90d-4d"}', value: 1 }
          - { labels: '{target="90d-2d"}', value: 1 }
      - expr: count by (target) (ALERTS{alertname="RollcallCertificateExpiry", alertstate="firing", severity="critical"})
        eval_time: 60m
        exp_samples:
          - { labels: '{target="6d-14h"}', value: 1 }
          - { labels: '{target="90d-2d"}', value: 1 }

  - name: an intermediate expires before the target's own certificate
    interval: 1m
    input_series:
      - series: rollcall_target_cert_expiry_timestamp_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="15d"}
        values: 6912000x60
      - series: rollcall_target_cert_lifetime_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="15d"}
        values: 7776000x60
      - series: rollcall_target_cert_chain_expiry_timestamp_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="15d"}
        values: 1296000x60
      - series: rollcall_target_cert_chain_lifetime_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="15d"}
        values: 86400000x60
      - series: rollcall_target_cert_expiry_timestamp_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="13d"}
        values: 6912000x60
      - series: rollcall_target_cert_lifetime_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="13d"}
        values: 7776000x60
      - series: rollcall_target_cert_chain_expiry_timestamp_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="13d"}
        values: 1123200x60
      - series: rollcall_target_cert_chain_lifetime_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="13d"}
        values: 86400000x60
      - series: rollcall_target_cert_expiry_timestamp_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="2d"}
        values: 6912000x60
      - series: rollcall_target_cert_lifetime_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="2d"}
        values: 7776000x60
      - series: rollcall_target_cert_chain_expiry_timestamp_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="2d"}
        values: 172800x60
      - series: rollcall_target_cert_chain_lifetime_seconds{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="2d"}
        values: 86400000x60
    promql_expr_test:
      - expr: count by (target) (ALERTS{alertname="RollcallCertificateExpiry", alertstate="firing", severity="warning"})
        eval_time: 60m
        exp_samples:
          - { labels: '{target="13d"}', value: 1 }
          - { labels: '{target="2d"}', value: 1 }
      - expr: count by (target) (ALERTS{alertname="RollcallCertificateExpiry", alertstate="firing", severity="critical"})
        eval_time: 60m
        exp_samples:
          - { labels: '{target="2d"}', value: 1 }
