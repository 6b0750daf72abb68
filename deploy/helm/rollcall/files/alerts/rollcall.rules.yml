# Recording rules over the metrics of the rollcall daemon.
#
# Names follow level:metric:operations. Every level keeps `job`, and never `check`
# without `service_name`: check ids repeat across services. `target_namespace`
# exists in Kubernetes only. The service rollcall-peers, the agents' probes of each other,
# is left out: it has an alert of its own.
# The `> 0` on denominators keeps 0/0 = NaN out of the recorded series: a check that
# was not observed has no ratio, instead of a ratio that is not a number.
#
# Write `le` in full ("1.0", never "1") in any rule you add, and keep ranges at least
# four times the scrape interval. With `metrics.compact`, the states of rollcall_targets other than
# passing are absent instead of 0, and so are a few other series; tests/compact.yml has such cases.

groups:
  - name: rollcall-checks.rules
    rules:
      # RollcallRulesOutdated says what this is for.
      - record: file:rollcall_rules_version:info
        expr: vector(1)
        labels:
          file: rollcall.rules.yml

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

  # The share of the observed time in which targets were failing, over each window of the burn-rate
  # alerts. It leaves out maintenance, and does not depend on how often a target is probed. If no daemon
  # of a check counts time, because they are of an older release, it is the share of probes that failed.
  - name: rollcall-slo.rules
    rules:
      - record: check:rollcall_check_slo_objective:ratio
        expr: |
          max by (job, target_namespace, check, service_name) (
            rollcall_check_slo_objective_ratio{service_name!="rollcall-peers"}
          )

      - record: check:rollcall_probe_failures_per_probes:ratio_rate5m
        expr: |
          (
            sum by (job, target_namespace, check, service_name) (
              rate(rollcall_check_failing_seconds_total{service_name!="rollcall-peers"}[5m1s])
            )
            /
            (sum by (job, target_namespace, check, service_name) (
              rate(rollcall_check_observed_seconds_total{service_name!="rollcall-peers"}[5m1s])
            ) > 0)
          ) or (
            sum by (job, target_namespace, check, service_name) (
              rate(rollcall_probe_failures_total{service_name!="rollcall-peers"}[5m1s])
            )
            /
            (sum by (job, target_namespace, check, service_name) (
              rate(rollcall_probes_total{service_name!="rollcall-peers"}[5m1s])
            ) > 0)
            unless on (job, target_namespace, check, service_name)
            last_over_time(rollcall_check_observed_seconds_total[5m1s])
          )

      - record: check:rollcall_probe_failures_per_probes:ratio_rate30m
        expr: |
          (
            sum by (job, target_namespace, check, service_name) (
              rate(rollcall_check_failing_seconds_total{service_name!="rollcall-peers"}[30m1s])
            )
            /
            (sum by (job, target_namespace, check, service_name) (
              rate(rollcall_check_observed_seconds_total{service_name!="rollcall-peers"}[30m1s])
            ) > 0)
          ) or (
            sum by (job, target_namespace, check, service_name) (
              rate(rollcall_probe_failures_total{service_name!="rollcall-peers"}[30m1s])
            )
            /
            (sum by (job, target_namespace, check, service_name) (
              rate(rollcall_probes_total{service_name!="rollcall-peers"}[30m1s])
            ) > 0)
            unless on (job, target_namespace, check, service_name)
            last_over_time(rollcall_check_observed_seconds_total[30m1s])
          )

      - record: check:rollcall_probe_failures_per_probes:ratio_rate1h
        expr: |
          (
            sum by (job, target_namespace, check, service_name) (
              rate(rollcall_check_failing_seconds_total{service_name!="rollcall-peers"}[1h])
            )
            /
            (sum by (job, target_namespace, check, service_name) (
              rate(rollcall_check_observed_seconds_total{service_name!="rollcall-peers"}[1h])
            ) > 0)
          ) or (
            sum by (job, target_namespace, check, service_name) (
              rate(rollcall_probe_failures_total{service_name!="rollcall-peers"}[1h])
            )
            /
            (sum by (job, target_namespace, check, service_name) (
              rate(rollcall_probes_total{service_name!="rollcall-peers"}[1h])
            ) > 0)
            unless on (job, target_namespace, check, service_name)
            last_over_time(rollcall_check_observed_seconds_total[1h])
          )

      - record: check:rollcall_probe_failures_per_probes:ratio_rate2h
        expr: |
          (
            sum by (job, target_namespace, check, service_name) (
              rate(rollcall_check_failing_seconds_total{service_name!="rollcall-peers"}[2h])
            )
            /
            (sum by (job, target_namespace, check, service_name) (
              rate(rollcall_check_observed_seconds_total{service_name!="rollcall-peers"}[2h])
            ) > 0)
          ) or (
            sum by (job, target_namespace, check, service_name) (
              rate(rollcall_probe_failures_total{service_name!="rollcall-peers"}[2h])
            )
            /
            (sum by (job, target_namespace, check, service_name) (
              rate(rollcall_probes_total{service_name!="rollcall-peers"}[2h])
            ) > 0)
            unless on (job, target_namespace, check, service_name)
            last_over_time(rollcall_check_observed_seconds_total[2h])
          )

      - record: check:rollcall_probe_failures_per_probes:ratio_rate6h
        expr: |
          (
            sum by (job, target_namespace, check, service_name) (
              rate(rollcall_check_failing_seconds_total{service_name!="rollcall-peers"}[6h])
            )
            /
            (sum by (job, target_namespace, check, service_name) (
              rate(rollcall_check_observed_seconds_total{service_name!="rollcall-peers"}[6h])
            ) > 0)
          ) or (
            sum by (job, target_namespace, check, service_name) (
              rate(rollcall_probe_failures_total{service_name!="rollcall-peers"}[6h])
            )
            /
            (sum by (job, target_namespace, check, service_name) (
              rate(rollcall_probes_total{service_name!="rollcall-peers"}[6h])
            ) > 0)
            unless on (job, target_namespace, check, service_name)
            last_over_time(rollcall_check_observed_seconds_total[6h])
          )

      - record: check:rollcall_probe_failures_per_probes:ratio_rate1d
        expr: |
          (
            sum by (job, target_namespace, check, service_name) (
              rate(rollcall_check_failing_seconds_total{service_name!="rollcall-peers"}[1d])
            )
            /
            (sum by (job, target_namespace, check, service_name) (
              rate(rollcall_check_observed_seconds_total{service_name!="rollcall-peers"}[1d])
            ) > 0)
          ) or (
            sum by (job, target_namespace, check, service_name) (
              rate(rollcall_probe_failures_total{service_name!="rollcall-peers"}[1d])
            )
            /
            (sum by (job, target_namespace, check, service_name) (
              rate(rollcall_probes_total{service_name!="rollcall-peers"}[1d])
            ) > 0)
            unless on (job, target_namespace, check, service_name)
            last_over_time(rollcall_check_observed_seconds_total[1d])
          )

      - record: check:rollcall_probe_failures_per_probes:ratio_rate3d
        expr: |
          (
            sum by (job, target_namespace, check, service_name) (
              rate(rollcall_check_failing_seconds_total{service_name!="rollcall-peers"}[3d])
            )
            /
            (sum by (job, target_namespace, check, service_name) (
              rate(rollcall_check_observed_seconds_total{service_name!="rollcall-peers"}[3d])
            ) > 0)
          ) or (
            sum by (job, target_namespace, check, service_name) (
              rate(rollcall_probe_failures_total{service_name!="rollcall-peers"}[3d])
            )
            /
            (sum by (job, target_namespace, check, service_name) (
              rate(rollcall_probes_total{service_name!="rollcall-peers"}[3d])
            ) > 0)
            unless on (job, target_namespace, check, service_name)
            last_over_time(rollcall_check_observed_seconds_total[3d])
          )

      # 1 while a check has a critical target, or has failed since the scrape before; otherwise absent.
      # The scrape after a recovery still shows failing time, which does not count here.
      #
      # An agent that was cut off (see RollcallCheckDown) is not believed for ten minutes. Nor is a
      # daemon that was outvoted on all its targets of a shared check.
      #
      # A burn page begins only with this series. So it is absent while outage alerts are withheld
      # (see service:rollcall_withheld:group, which may be an evaluation behind).
      - record: check:rollcall_failing:group
        expr: |
          group by (job, target_namespace, check, service_name) (
            (
              rollcall_targets{service_name!="rollcall-peers", state="critical"} > 0
              or
              (
                irate(rollcall_check_failing_seconds_total{service_name!="rollcall-peers"}[3m]) > 0
                and rollcall_check_failing_seconds_total
                or
                irate(rollcall_probe_failures_total{service_name!="rollcall-peers"}[3m]) > 0
                and rollcall_probe_failures_total
                unless on (job, instance, check, service_name)
                (rollcall_check_observed_seconds_total or rollcall_targets{state="maintenance"} > 0)
              )
              unless on (job, instance, check, service_name)
              max_over_time(rollcall_targets{state="critical"}[3m]) > 0
            )
            unless on (job, instance, target_node)
            last_over_time((
              count by (job, instance) (rollcall_target_healthy{service_name="rollcall-peers"} == 0) > 1
              unless on (job, instance) instance:rollcall_hub_peers_outdated:group
              unless on (job, instance)
              rollcall_target_healthy{service_name="rollcall-peers"} == 1
            )[10m:1m])
            unless on (job, instance, check, service_name)
            last_over_time((
              sum by (job, instance, check, service_name) (rollcall_quorum_dissenting{role="owner"})
                >=
              sum by (job, instance, check, service_name) (rollcall_targets{state!="critical"})
            )[10m:1m])
            unless on (job, instance, service_name)
            (
              rollcall_service_instances{state="starting"} > 0
              and on (job, instance, service_name) rollcall_targets{state="critical"} > 0
              unless on (job, instance, service_name) rollcall_service_instances{state="critical"} > 0
            )
          )
          unless on (job, service_name) (rollcall_service_muted or rollcall_service_delayed or rollcall_service_follows)

      # 1 while RollcallCheckDown pages for a check, otherwise absent: at once if a daemon sends it,
      # and after its `for` if the rule does. ALERTS alone could come an evaluation after a burn alert.
      # Outages that are too short for the rule are left to the burn alerts. Also 1 while a window
      # or a dependency keeps the page from beginning.
      #
      # The last three terms keep the burn alerts to the verdict of the service, which
      # rollcall.alerts.yml records. Its page, or a hub's, stands for all its failing checks. And a check
      # that is critical at most of its targets does not page through them for a service that does not.
      - record: check:rollcall_down:group
        expr: |
          group by (job, check, service_name) (
            ALERTS{alertname="RollcallCheckDown", alertstate="firing"}
            or
            rollcall_alert_delivered{alert="RollcallCheckDown"} == 1
            or
            rollcall_targets{state="critical"} > 0
            and on (job, instance, service_name) (rollcall_service_muted or rollcall_service_follows)
            or
            min_over_time((
              sum by (job, check, service_name, protocol) (
                rollcall_targets{service_name!="rollcall-peers", state="critical"}
                or
                0 * rollcall_targets{service_name!="rollcall-peers", state="passing"}
              )
                > bool
              sum by (job, check, service_name, protocol) (
                rollcall_targets{state=~"passing|warning|stale"}
              )
            )[2m30s:15s]) == 1
            or
            sum by (job, instance, check, service_name, protocol) (
              rollcall_targets{service_name!="rollcall-peers", state="critical"}
            )
              >
            sum by (job, instance, check, service_name, protocol) (
              rollcall_targets{state=~"passing|warning|stale"}
            )
            and on (job, instance) rollcall_alerts_direct{alert="RollcallCheckDown"} == 1
            or
            check:rollcall_failing:group
            and on (job, service_name) service:rollcall_intermittent_majority:sum
            or
            check:rollcall_failing:group
            and on (job, service_name) service:rollcall_paging:bool
            and on (job, service_name)
            (
              ALERTS{alertname="RollcallCheckDown", alertstate="firing"}
              or
              rollcall_alert_delivered{alert="RollcallCheckDown"} == 1
              or
              min_over_time(service:rollcall_paging:bool[2m30s:15s]) == 1
            )
            or
            min_over_time((
              sum by (job, check, service_name, protocol) (
                rollcall_targets{state="critical"} or 0 * rollcall_targets{state="passing"}
              )
                > bool
              sum by (job, check, service_name, protocol) (
                rollcall_targets{state=~"passing|warning|stale"}
              )
            )[1m:15s]) == 1
            and on (job, service_name) service:rollcall_paging:bool == 0
          )

  # The share of a service's observed time that counts against it, from the daemons that see it whole. Each daemon of
  # a cluster and each replica of a hub counts all of the time, so only ratios and maxima may be taken over them.
  # An outage is dated back once it is confirmed, so a window can hold more downtime than time.
  - name: rollcall-availability.rules
    rules:
      # The highest objective of the service's checks. Where this series exists, the burn alerts go by the service and
      # not by its checks. It outlasts a restart of the daemon.
      #
      # A hub's counters do not name the namespace. It is taken from other series, and kept when those end.
      - record: service:rollcall_slo_objective:ratio
        expr: |
          (
            max by (job, service_name) (last_over_time(rollcall_check_slo_objective_ratio[5m1s]))
            or
            0.99 * group by (job, service_name) (last_over_time(rollcall_service_observed_seconds_total[5m1s]))
          )
          * on (job, service_name) group_left (target_namespace) topk by (job, service_name) (1,
            group by (job, target_namespace, service_name) (
              service:rollcall_slo_objective:ratio{target_namespace!=""}
              or on (job, service_name) rollcall_check_slo_objective_ratio{target_namespace!=""}
              or on (job, service_name) rollcall_workload_condition_timestamp_seconds{target_namespace!=""}
              or on (job, service_name) last_over_time(rollcall_service_observed_seconds_total[5m1s])
            )
          )
          and on (job, service_name)
          last_over_time(rollcall_service_observed_seconds_total{service_name!="rollcall-peers"}[5m1s])

      - record: service:rollcall_downtime:ratio_rate5m
        expr: |
          clamp_max(
            sum by (job, service_name) (rate(rollcall_service_downtime_seconds_total{service_name!="rollcall-peers"}[5m1s]))
            /
            (sum by (job, service_name) (rate(rollcall_service_observed_seconds_total[5m1s])) > 0),
          1)

      - record: service:rollcall_downtime:ratio_rate30m
        expr: |
          clamp_max(
            sum by (job, service_name) (rate(rollcall_service_downtime_seconds_total{service_name!="rollcall-peers"}[30m1s]))
            /
            (sum by (job, service_name) (rate(rollcall_service_observed_seconds_total[30m1s])) > 0),
          1)

      - record: service:rollcall_downtime:ratio_rate1h
        expr: |
          clamp_max(
            sum by (job, service_name) (rate(rollcall_service_downtime_seconds_total{service_name!="rollcall-peers"}[1h]))
            /
            (sum by (job, service_name) (rate(rollcall_service_observed_seconds_total[1h])) > 0),
          1)

      - record: service:rollcall_downtime:ratio_rate2h
        expr: |
          clamp_max(
            sum by (job, service_name) (rate(rollcall_service_downtime_seconds_total{service_name!="rollcall-peers"}[2h]))
            /
            (sum by (job, service_name) (rate(rollcall_service_observed_seconds_total[2h])) > 0),
          1)

      - record: service:rollcall_downtime:ratio_rate6h
        expr: |
          clamp_max(
            sum by (job, service_name) (rate(rollcall_service_downtime_seconds_total{service_name!="rollcall-peers"}[6h]))
            /
            (sum by (job, service_name) (rate(rollcall_service_observed_seconds_total[6h])) > 0),
          1)

      - record: service:rollcall_downtime:ratio_rate1d
        expr: |
          clamp_max(
            sum by (job, service_name) (rate(rollcall_service_downtime_seconds_total{service_name!="rollcall-peers"}[1d]))
            /
            (sum by (job, service_name) (rate(rollcall_service_observed_seconds_total[1d])) > 0),
          1)

      - record: service:rollcall_downtime:ratio_rate3d
        expr: |
          clamp_max(
            sum by (job, service_name) (rate(rollcall_service_downtime_seconds_total{service_name!="rollcall-peers"}[3d]))
            /
            (sum by (job, service_name) (rate(rollcall_service_observed_seconds_total[3d])) > 0),
          1)

      # 1 while an outage of the service has its page, or is meant to have none of its own; otherwise absent. A hub
      # decides on the page of every workload that is down.
      - record: service:rollcall_outage_handled:group
        expr: |
          group by (job, service_name) (
            check:rollcall_down:group
            or on (job, service_name) rollcall_workload_condition_timestamp_seconds{condition="down"}
            or on (job, service_name) (rollcall_service_muted or rollcall_service_delayed or rollcall_service_follows)
          )

  # For the error-budget panels only. Reading 30 days is dear and the answer moves
  # slowly, so this group runs every 5 minutes.
  - name: rollcall-slo-30d.rules
    interval: 5m
    rules:
      - record: check:rollcall_probe_failures_per_probes:ratio_rate30d
        expr: |
          (
            sum by (job, target_namespace, check, service_name) (
              rate(rollcall_check_failing_seconds_total{service_name!="rollcall-peers"}[30d])
            )
            /
            (sum by (job, target_namespace, check, service_name) (
              rate(rollcall_check_observed_seconds_total{service_name!="rollcall-peers"}[30d])
            ) > 0)
          ) or (
            sum by (job, target_namespace, check, service_name) (
              rate(rollcall_probe_failures_total{service_name!="rollcall-peers"}[30d])
            )
            /
            (sum by (job, target_namespace, check, service_name) (
              rate(rollcall_probes_total{service_name!="rollcall-peers"}[30d])
            ) > 0)
            unless on (job, target_namespace, check, service_name)
            last_over_time(rollcall_check_observed_seconds_total[30d])
          )

      # What a check has spent of its budget: the ratio above, times the part of the 30 days in which
      # the check was observed. So three minutes of failure are three minutes for a new check, too.
      # That part is counted in minutes for the last 12 hours and in hours before, and is at least 30 s.
      - record: check:rollcall_check_failing_seconds:increase30d
        expr: |
          check:rollcall_probe_failures_per_probes:ratio_rate30d
          *
          clamp(
            sum by (job, target_namespace, check, service_name) (
              label_replace(60 * count_over_time(
                group by (job, target_namespace, check, service_name) (
                  rate(rollcall_check_observed_seconds_total[3m]) > 0
                  or
                  rate(rollcall_probes_total[3m]) > 0
                  unless on (job, instance, check, service_name) rollcall_check_observed_seconds_total
                )[12h:1m]
              ), "counted_in", "minutes", "", "")
              or
              3600 * count_over_time(
                group by (job, target_namespace, check, service_name) (
                  rate(rollcall_check_observed_seconds_total[3m]) > 0
                  or
                  rate(rollcall_probes_total[3m]) > 0
                  unless on (job, instance, check, service_name) rollcall_check_observed_seconds_total
                )[708h:1h] offset 12h
              )
            )
            or
            0 * check:rollcall_probe_failures_per_probes:ratio_rate30d,
            30, 30 * 86400
          )

      - record: service:rollcall_downtime:ratio_rate30d
        expr: |
          clamp_max(
            sum by (job, service_name) (rate(rollcall_service_downtime_seconds_total{service_name!="rollcall-peers"}[30d]))
            /
            (sum by (job, service_name) (rate(rollcall_service_observed_seconds_total[30d])) > 0),
          1)

      # What a service has spent of its budget: the ratio above, times the time for which it was observed. That is the
      # most that one daemon has counted. If daemons have replaced each other, as pods do, the half hours in which any
      # of them counted are more.
      - record: service:rollcall_downtime_seconds:increase30d
        expr: |
          service:rollcall_downtime:ratio_rate30d
          *
          max by (job, service_name) (
            increase(rollcall_service_observed_seconds_total[30d])
            or
            1800 * (count_over_time(
              group by (job, service_name) (rate(rollcall_service_observed_seconds_total[3m]) > 0)[30d:30m]
            ) - 1)
          )
