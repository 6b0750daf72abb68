# Alerts on the certificates of the daemon's own listeners.

rule_files:
  - ../rollcall.alerts.yml

evaluation_interval: 1m

tests:
  - name: one certificate with ten days left, one that has expired and is renewed, one that lasts
    interval: 1m
    input_series:
      - series: rollcall_tls_cert_expiry_timestamp_seconds{job="rollcall", instance="a:8500", file="client_ca_file"}
        values: 868200x90
      - series: rollcall_tls_cert_expiry_timestamp_seconds{job="rollcall", instance="b:8500", file="cert_file"}
        values: 60x20 7776000x70
      - series: rollcall_tls_cert_expiry_timestamp_seconds{job="rollcall", instance="a:8500", file="cert_file"}
        values: 1296000x90
    alert_rule_test:
      - eval_time: 5m
        alertname: RollcallOwnCertificateExpiry
        exp_alerts: []
      - eval_time: 15m
        alertname: RollcallOwnCertificateExpiry
        exp_alerts:
          - exp_labels:
              job: rollcall
              instance: b:8500
              file: cert_file
              severity: critical
            exp_annotations:
              summary: A certificate of the daemon expires soon.
              description: "A certificate in tls.cert_file of the rollcall daemon b:8500 has expired."
              runbook_url: docs/runbooks/RollcallOwnCertificateExpiry.md
      - eval_time: 22m
        alertname: RollcallOwnCertificateExpiry
        exp_alerts: []
      - eval_time: 70m
        alertname: RollcallOwnCertificateExpiry
        exp_alerts:
          - exp_labels:
              job: rollcall
              instance: a:8500
              file: client_ca_file
              severity: warning
            exp_annotations:
              summary: A certificate of the daemon expires soon.
              description: "A certificate in tls.client_ca_file of the rollcall daemon a:8500 expires in 10d 0h 0m 0s."
              runbook_url: docs/runbooks/RollcallOwnCertificateExpiry.md

  - name: a certificate of 160 hours warns with 40 hours left, and pages with 16
    interval: 1m
    input_series:
      - series: rollcall_tls_cert_expiry_timestamp_seconds{job="rollcall", instance="a:8500", file="cert_file"}
        values: 151200x1700
      - series: rollcall_tls_cert_lifetime_seconds{job="rollcall", instance="a:8500", file="cert_file"}
        values: 576000x1700
    promql_expr_test:
      - expr: count(ALERTS{alertname="RollcallOwnCertificateExpiry"})
        eval_time: 110m
        exp_samples: []
      - expr: count by (severity) (ALERTS{alertname="RollcallOwnCertificateExpiry"})
        eval_time: 130m
        exp_samples:
          - { labels: '{severity="warning"}', value: 1 }
      - expr: count by (severity) (ALERTS{alertname="RollcallOwnCertificateExpiry"})
        eval_time: 1570m
        exp_samples:
          - { labels: '{severity="warning"}', value: 1 }
          - { labels: '{severity="critical"}', value: 1 }
