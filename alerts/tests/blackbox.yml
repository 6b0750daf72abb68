# Alerts for users of the /probe endpoint.

rule_files:
  - ../blackbox-compat.rules.yml

evaluation_interval: 1m

group_eval_order:
  - rollcall-blackbox.alerts

tests:
  - name: failing probe
    interval: 1m
    input_series:
      - series: probe_success{job="blackbox", instance="https://example.org"}
        values: 1 1 0x10 1x10
      - series: probe_success{job="blackbox", instance="https://example.com"}
        values: 1 0 1x20
    alert_rule_test:
      - eval_time: 3m
        alertname: BlackboxProbeFailed
        exp_alerts: []
      - eval_time: 5m
        alertname: BlackboxProbeFailed
        exp_alerts:
          - exp_labels:
              job: blackbox
              instance: https://example.org
              severity: critical
            exp_annotations:
              summary: The probe of a target is failing.
              description: "The probe of https://example.org (job blackbox) has failed for more than 2 minutes."
              runbook_url: docs/runbooks/BlackboxProbeFailed.md
      - eval_time: 15m
        alertname: BlackboxProbeFailed
        exp_alerts: []

  - name: slow probe, and one that does not say its timeout
    interval: 1m
    input_series:
      - series: probe_duration_seconds{job="blackbox", instance="https://example.org"}
        values: 4.5x20
      - series: probe_timeout_seconds{job="blackbox", instance="https://example.org"}
        values: 5x20
      - series: probe_duration_seconds{job="blackbox", instance="https://example.com"}
        values: 3.9x20
      - series: probe_timeout_seconds{job="blackbox", instance="https://example.com"}
        values: 5x20
      - series: probe_duration_seconds{job="blackbox", instance="https://example.net"}
        values: 9x20
    alert_rule_test:
      - eval_time: 9m
        alertname: BlackboxProbeSlow
        exp_alerts: []
      - eval_time: 11m
        alertname: BlackboxProbeSlow
        exp_alerts:
          - exp_labels:
              job: blackbox
              instance: https://example.org
              severity: warning
            exp_annotations:
              summary: The probe of a target is close to its timeout.
              description: "The probe of https://example.org (job blackbox) takes 90% of its timeout."
              runbook_url: docs/runbooks/BlackboxProbeSlow.md

  # The tests' clock starts at 0. A few missed scrapes must not restart the wait.
  - name: certificate in its last two weeks
    interval: 1m
    input_series:
      - series: probe_ssl_earliest_cert_expiry{job="blackbox", instance="https://example.org"}
        values: 1209000x30 _x7 1209000x40
      - series: probe_ssl_earliest_cert_expiry{job="blackbox", instance="https://example.com"}
        values: 1216800x80
    alert_rule_test:
      - eval_time: 59m
        alertname: BlackboxCertExpiry
        exp_alerts: []
      - eval_time: 60m
        alertname: BlackboxCertExpiry
        exp_alerts:
          - exp_labels:
              job: blackbox
              instance: https://example.org
              severity: warning
            exp_annotations:
              summary: The certificate of a probed target expires soon.
              description: "The certificate chain presented by https://example.org (job blackbox) expires in 13d 22h 50m 0s."
              runbook_url: docs/runbooks/BlackboxCertExpiry.md

  - name: certificate in its last three days, and one already expired
    interval: 1m
    input_series:
      - series: probe_ssl_earliest_cert_expiry{job="blackbox", instance="https://example.org"}
        values: 258900x20
      - series: probe_ssl_earliest_cert_expiry{job="blackbox", instance="https://example.com"}
        values: 300x20
      - series: probe_ssl_earliest_cert_expiry{job="blackbox", instance="https://example.net"}
        values: 260400x20
    alert_rule_test:
      - eval_time: 9m
        alertname: BlackboxCertExpiry
        exp_alerts: []
      - eval_time: 15m
        alertname: BlackboxCertExpiry
        exp_alerts:
          - exp_labels:
              job: blackbox
              instance: https://example.org
              severity: critical
            exp_annotations:
              summary: The certificate of a probed target expires soon.
              description: "The certificate chain presented by https://example.org (job blackbox) expires in 2d 23h 40m 0s."
              runbook_url: docs/runbooks/BlackboxCertExpiry.md
          - exp_labels:
              job: blackbox
              instance: https://example.com
              severity: critical
            exp_annotations:
              summary: The certificate of a probed target expires soon.
              description: "The certificate chain presented by https://example.com (job blackbox) has expired."
              runbook_url: docs/runbooks/BlackboxCertExpiry.md

  - name: reload of the modules failed
    interval: 1m
    input_series:
      - series: blackbox_exporter_config_last_reload_successful{job="blackbox-self", instance="a:9115"}
        values: 0 0 0 0 0 0 0 0 _ 0x12 1x10
      - series: blackbox_exporter_config_last_reload_successful{job="blackbox-self", instance="b:9115"}
        values: 1x30
    alert_rule_test:
      - eval_time: 9m
        alertname: BlackboxReloadFailed
        exp_alerts: []
      - eval_time: 11m
        alertname: BlackboxReloadFailed
        exp_alerts:
          - exp_labels:
              job: blackbox-self
              instance: a:9115
              severity: warning
            exp_annotations:
              summary: The last reload of the probe modules failed.
              description: "The /probe listener a:9115 (job blackbox-self) rejected its new module file and keeps using the old one."
              runbook_url: docs/runbooks/BlackboxReloadFailed.md
      - eval_time: 25m
        alertname: BlackboxReloadFailed
        exp_alerts: []

  - name: a certificate of 160 hours warns with 40 hours left, and pages with 16
    interval: 1m
    input_series:
      - series: probe_ssl_earliest_cert_expiry{job="blackbox", instance="https://shop"}
        values: 151200x1700
      - series: probe_ssl_earliest_cert_lifetime_seconds{job="blackbox", instance="https://shop"}
        values: 576000x1700
    promql_expr_test:
      - expr: count(ALERTS{alertname="BlackboxCertExpiry"})
        eval_time: 110m
        exp_samples: []
      - expr: count by (severity) (ALERTS{alertname="BlackboxCertExpiry"})
        eval_time: 130m
        exp_samples:
          - { labels: '{severity="warning"}', value: 1 }
      - expr: count by (severity) (ALERTS{alertname="BlackboxCertExpiry"})
        eval_time: 1570m
        exp_samples:
          - { labels: '{severity="warning"}', value: 1 }
          - { labels: '{severity="critical"}', value: 1 }
