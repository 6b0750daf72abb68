# The ticket for a service that is slow or warns, and the label that sites with one certificate share.

rule_files:
  - ../rollcall.rules.yml
  - ../rollcall.alerts.yml

evaluation_interval: 1m

tests:
  - name: a ticket begins when it is due, goes on while it may, and ends by itself
    interval: 1m
    input_series:
      - series: 'rollcall_service_warning{job="rollcall", instance="a:8500", service_name="login", symptom="login is slow: 1.2 s, where 300 ms is expected"}'
        values: _ 1x3 stale
      - series: rollcall_service_warning{job="rollcall", instance="a:8500", service_name="login"}
        values: _x5 0x5 stale
      - series: rollcall_service_labels{job="rollcall", instance="a:8500", service_name="login", team="shop"}
        values: 1x20
      - series: 'rollcall_service_warning{job="rollcall", instance="a:8500", service_name="muted", symptom="muted warns"}'
        values: 0x20
      - series: 'rollcall_service_warning{job="rollcall", instance="a:8500", service_name="told", symptom="told warns"}'
        values: 1x20
      - series: rollcall_alert_delivered{job="rollcall", instance="a:8500", service_name="told", alert="RollcallServiceWarning"}
        values: 1x20
    alert_rule_test:
      - eval_time: 1m
        alertname: RollcallServiceWarning
        exp_alerts: []
      - eval_time: 2m
        alertname: RollcallServiceWarning
        exp_alerts: &login
          - exp_labels:
              job: rollcall
              service_name: login
              team: shop
              severity: warning
            exp_annotations:
              summary: "login is slow: 1.2 s, where 300 ms is expected"
              description: "login is slow: 1.2 s, where 300 ms is expected."
              runbook_url: docs/runbooks/RollcallServiceWarning.md
      - eval_time: 10m
        alertname: RollcallServiceWarning
        exp_alerts: *login
      - eval_time: 13m
        alertname: RollcallServiceWarning
        exp_alerts: []

  - name: sites with the same certificate have the same incident, and another has its own
    interval: 1m
    input_series:
      - series: rollcall_target_cert_expiry_timestamp_seconds{job="rollcall", instance="a:8500", service_name="shop", check="https", target="shop"}
        values: 86400x70
      - series: rollcall_target_cert_expiry_timestamp_seconds{job="rollcall", instance="a:8500", service_name="blog", check="https", target="blog"}
        values: 86400x70
      - series: rollcall_target_cert_expiry_timestamp_seconds{job="rollcall", instance="a:8500", service_name="mail", check="https", target="mail"}
        values: 86401x70
    promql_expr_test:
      - expr: count by (severity, incident) (ALERTS{alertname="RollcallCertificateExpiry", alertstate="firing"})
        eval_time: 65m
        exp_samples:
          - { labels: '{severity="critical", incident="certificate-86400"}', value: 2 }
          - { labels: '{severity="critical", incident="certificate-86401"}', value: 1 }
          - { labels: '{severity="warning", incident="certificate-86400"}', value: 2 }
          - { labels: '{severity="warning", incident="certificate-86401"}', value: 1 }
