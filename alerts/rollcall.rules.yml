# Recording rules over the metrics of the rollcall daemon.
#
# Names follow level:metric:operations. Every level keeps `job`, and always both
# `check` and `service_name`: check ids repeat across services. `target_namespace`
# exists in Kubernetes only. The service rollcall-peers, the agents' probes of each other,
# is left out: it has an alert of its own.
# The `> 0` on denominators keeps 0/0 = NaN out of the recorded series: a check that
# has no probes has no ratio, instead of a ratio that is not a number.
#
# Write `le` in full ("1.0", never "1") in any rule you add, and keep ranges at least
# four times the scrape interval.

groups:
  - name: rollcall-checks.rules
    rules:
      - record: check:rollcall_probes:rate5m
        expr: |
          sum by (job, target_namespace, check, service_name, protocol) (
            rate(rollcall_probes_total{service_name!="rollcall-peers"}[5m])
          )

      - record: check_reason:rollcall_probe_failures_by_reason:rate5m
        expr: |
          sum by (job, target_namespace, check, service_name, protocol, reason) (
            rate(rollcall_probe_failures_by_reason_total{service_name!="rollcall-peers"}[5m])
          )

      - record: check:rollcall_probe_duration_seconds:p50_5m
        expr: |
          histogram_quantile(0.5,
            sum by (job, target_namespace, check, service_name, protocol, le) (
              rate(rollcall_probe_duration_seconds_bucket{service_name!="rollcall-peers"}[5m])
            )
          )

      - record: check:rollcall_probe_duration_seconds:p95_5m
        expr: |
          histogram_quantile(0.95,
            sum by (job, target_namespace, check, service_name, protocol, le) (
              rate(rollcall_probe_duration_seconds_bucket{service_name!="rollcall-peers"}[5m])
            )
          )

      - record: check:rollcall_probe_duration_seconds:p99_5m
        expr: |
          histogram_quantile(0.99,
            sum by (job, target_namespace, check, service_name, protocol, le) (
              rate(rollcall_probe_duration_seconds_bucket{service_name!="rollcall-peers"}[5m])
            )
          )

      - record: check:rollcall_targets:sum
        expr: |
          sum by (job, target_namespace, check, service_name, protocol) (
            rollcall_targets{service_name!="rollcall-peers"}
          )

      # Of the targets in service: those in maintenance, or whose last success is stale, are
      # neither healthy nor missing.
      - record: check:rollcall_targets_healthy:ratio
        expr: |
          sum by (job, target_namespace, check, service_name, protocol) (
            rollcall_targets{service_name!="rollcall-peers", state=~"passing|warning"}
          )
          /
          (
            sum by (job, target_namespace, check, service_name, protocol) (
              rollcall_targets{service_name!="rollcall-peers", state!~"maintenance|stale"}
            )
            > 0
          )

  # The share of probes that failed, over each window of the burn-rate alerts.
  - name: rollcall-slo.rules
    rules:
      - record: check:rollcall_check_slo_objective:ratio
        expr: |
          max by (job, target_namespace, check, service_name) (
            rollcall_check_slo_objective_ratio{service_name!="rollcall-peers"}
          )

      - record: check:rollcall_probe_failures_per_probes:ratio_rate5m
        expr: |
          sum by (job, target_namespace, check, service_name) (
            rate(rollcall_probe_failures_total{service_name!="rollcall-peers"}[5m])
          )
          /
          (sum by (job, target_namespace, check, service_name) (
            rate(rollcall_probes_total{service_name!="rollcall-peers"}[5m])
          ) > 0)

      - record: check:rollcall_probe_failures_per_probes:ratio_rate30m
        expr: |
          sum by (job, target_namespace, check, service_name) (
            rate(rollcall_probe_failures_total{service_name!="rollcall-peers"}[30m])
          )
          /
          (sum by (job, target_namespace, check, service_name) (
            rate(rollcall_probes_total{service_name!="rollcall-peers"}[30m])
          ) > 0)

      - record: check:rollcall_probe_failures_per_probes:ratio_rate1h
        expr: |
          sum by (job, target_namespace, check, service_name) (
            rate(rollcall_probe_failures_total{service_name!="rollcall-peers"}[1h])
          )
          /
          (sum by (job, target_namespace, check, service_name) (
            rate(rollcall_probes_total{service_name!="rollcall-peers"}[1h])
          ) > 0)

      - record: check:rollcall_probe_failures_per_probes:ratio_rate2h
        expr: |
          sum by (job, target_namespace, check, service_name) (
            rate(rollcall_probe_failures_total{service_name!="rollcall-peers"}[2h])
          )
          /
          (sum by (job, target_namespace, check, service_name) (
            rate(rollcall_probes_total{service_name!="rollcall-peers"}[2h])
          ) > 0)

      - record: check:rollcall_probe_failures_per_probes:ratio_rate6h
        expr: |
          sum by (job, target_namespace, check, service_name) (
            rate(rollcall_probe_failures_total{service_name!="rollcall-peers"}[6h])
          )
          /
          (sum by (job, target_namespace, check, service_name) (
            rate(rollcall_probes_total{service_name!="rollcall-peers"}[6h])
          ) > 0)

      - record: check:rollcall_probe_failures_per_probes:ratio_rate1d
        expr: |
          sum by (job, target_namespace, check, service_name) (
            rate(rollcall_probe_failures_total{service_name!="rollcall-peers"}[1d])
          )
          /
          (sum by (job, target_namespace, check, service_name) (
            rate(rollcall_probes_total{service_name!="rollcall-peers"}[1d])
          ) > 0)

      - record: check:rollcall_probe_failures_per_probes:ratio_rate3d
        expr: |
          sum by (job, target_namespace, check, service_name) (
            rate(rollcall_probe_failures_total{service_name!="rollcall-peers"}[3d])
          )
          /
          (sum by (job, target_namespace, check, service_name) (
            rate(rollcall_probes_total{service_name!="rollcall-peers"}[3d])
          ) > 0)

  # For the error-budget panels only. Reading 30 days is dear and the answer moves
  # slowly, so this group runs every 5 minutes.
  - name: rollcall-slo-30d.rules
    interval: 5m
    rules:
      - record: check:rollcall_probe_failures_per_probes:ratio_rate30d
        expr: |
          sum by (job, target_namespace, check, service_name) (
            rate(rollcall_probe_failures_total{service_name!="rollcall-peers"}[30d])
          )
          /
          (sum by (job, target_namespace, check, service_name) (
            rate(rollcall_probes_total{service_name!="rollcall-peers"}[30d])
          ) > 0)
