# Alerts for the /probe endpoint of rollcall or blackbox_exporter, which Prometheus scrapes
# once per target. rollcall's scheduled checks do not need these alerts.
#
# `job` and `instance` are those of the probe job: `instance` is the probed target, by
# the usual relabelling of __address__ to __param_target to instance. On the alert about
# the reload, they are the job and address of the listener's own /metrics.

groups:
  - name: rollcall-blackbox.alerts
    rules:
      - alert: BlackboxProbeFailed
        expr: probe_success == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: The probe of a target is failing.
          description: >-
            The probe of {{ $labels.instance }} (job {{ $labels.job }}) has failed for more than
            2 minutes.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/BlackboxProbeFailed.md'

      # Needs probe_timeout_seconds, which blackbox_exporter itself lacks up to 0.28.
      - alert: BlackboxProbeSlow
        expr: probe_duration_seconds / probe_timeout_seconds > 0.8
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The probe of a target is close to its timeout.
          description: >-
            The probe of {{ $labels.instance }} (job {{ $labels.job }}) takes
            {{ $value | humanizePercentage }} of its timeout.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/BlackboxProbeSlow.md'

      # last_over_time, so that a few failed scrapes do not restart the `for`.
      - alert: BlackboxCertExpiry
        expr: |
          last_over_time(probe_ssl_earliest_cert_expiry[10m]) - time() < 14 * 86400
          unless
          last_over_time(probe_ssl_earliest_cert_expiry[10m]) - time()
            >= last_over_time(probe_ssl_earliest_cert_lifetime_seconds[10m]) / 4
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: The certificate of a probed target expires soon.
          description: >-
            The certificate chain presented by {{ $labels.instance }} (job {{ $labels.job }})
            {{ if gt $value 0.0 }}expires in {{ $value | humanizeDuration }}{{ else }}has expired{{ end }}.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/BlackboxCertExpiry.md'

      - alert: BlackboxCertExpiry
        expr: |
          last_over_time(probe_ssl_earliest_cert_expiry[10m]) - time() < 3 * 86400
          unless
          last_over_time(probe_ssl_earliest_cert_expiry[10m]) - time()
            >= last_over_time(probe_ssl_earliest_cert_lifetime_seconds[10m]) / 10
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: The certificate of a probed target expires soon.
          description: >-
            The certificate chain presented by {{ $labels.instance }} (job {{ $labels.job }})
            {{ if gt $value 0.0 }}expires in {{ $value | humanizeDuration }}{{ else }}has expired{{ end }}.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/BlackboxCertExpiry.md'

      - alert: BlackboxReloadFailed
        expr: max_over_time(blackbox_exporter_config_last_reload_successful[5m]) == 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The last reload of the probe modules failed.
          description: >-
            The /probe listener {{ $labels.instance }} (job {{ $labels.job }}) rejected its new
            module file and keeps using the old one.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/BlackboxReloadFailed.md'
