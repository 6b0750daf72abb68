# Alerts on the daemon itself.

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
  - name: one of two daemons cannot be scraped
    interval: 1m
    input_series:
      - series: up{job="rollcall", instance="a:8500"}
        values: 1x20
      - series: up{job="rollcall", instance="b:8500"}
        values: 1 1 0x18
      - series: up{job="node", instance="c:9100"}
        values: 0x20
    alert_rule_test:
      - eval_time: 6m
        alertname: RollcallInstanceUnreachable
        exp_alerts: []
      - eval_time: 10m
        alertname: RollcallInstanceUnreachable
        exp_alerts:
          - exp_labels:
              job: rollcall
              instance: b:8500
              severity: warning
            exp_annotations:
              summary: A rollcall daemon cannot be scraped.
              description: "Prometheus has failed to scrape the rollcall daemon b:8500 for 5 minutes."
              runbook_url: docs/runbooks/RollcallInstanceUnreachable.md
      - eval_time: 20m
        alertname: RollcallDown
        exp_alerts: []

  - name: every daemon is down
    interval: 1m
    input_series:
      - series: up{job="rollcall", instance="a:8500"}
        values: 1 0x20
      - series: up{job="node", instance="c:9100"}
        values: 1x20
    alert_rule_test:
      - eval_time: 5m
        alertname: RollcallDown
        exp_alerts: []
      - eval_time: 8m
        alertname: RollcallDown
        exp_alerts:
          - exp_labels: &down
              job: rollcall
              severity: critical
            exp_annotations: &down_text
              summary: No rollcall daemon can be scraped.
              description: "Prometheus has not been able to scrape any rollcall daemon for 5 minutes. The health of all services is unknown, and no other rollcall alert can be trusted."
              runbook_url: docs/runbooks/RollcallDown.md

  - name: no daemon is known to Prometheus at all
    interval: 1m
    input_series:
      - series: up{job="node", instance="c:9100"}
        values: 1x20
    alert_rule_test:
      - eval_time: 8m
        alertname: RollcallDown
        exp_alerts:
          - exp_labels: *down
            exp_annotations: *down_text
      - eval_time: 8m
        alertname: RollcallInstanceUnreachable
        exp_alerts: []

  - name: scheduler lag
    interval: 1m
    input_series:
      # Of 1000 probes a minute, 11 start 0.5 to 1 s late on a, 9 on b. The quantile is
      # interpolated within the bucket.
      - series: rollcall_scheduler_lag_seconds_bucket{job="rollcall", instance="a:8500", le="0.5"}
        values: 0+989x30
      - series: rollcall_scheduler_lag_seconds_bucket{job="rollcall", instance="a:8500", le="1.0"}
        values: 0+1000x30
      - series: rollcall_scheduler_lag_seconds_bucket{job="rollcall", instance="a:8500", le="5.0"}
        values: 0+1000x30
      - series: rollcall_scheduler_lag_seconds_bucket{job="rollcall", instance="a:8500", le="+Inf"}
        values: 0+1000x30
      - series: rollcall_scheduler_lag_seconds_bucket{job="rollcall", instance="b:8500", le="0.5"}
        values: 0+991x30
      - series: rollcall_scheduler_lag_seconds_bucket{job="rollcall", instance="b:8500", le="1.0"}
        values: 0+1000x30
      - series: rollcall_scheduler_lag_seconds_bucket{job="rollcall", instance="b:8500", le="5.0"}
        values: 0+1000x30
      - series: rollcall_scheduler_lag_seconds_bucket{job="rollcall", instance="b:8500", le="+Inf"}
        values: 0+1000x30
    alert_rule_test:
      - eval_time: 9m
        alertname: RollcallSchedulerLagging
        exp_alerts: []
      - eval_time: 15m
        alertname: RollcallSchedulerLagging
        exp_alerts:
          - exp_labels:
              job: rollcall
              instance: a:8500
              severity: warning
            exp_annotations:
              summary: Probes start late.
              description: "The rollcall daemon a:8500 starts 1% of its probes 545.5ms or more after they are due."
              runbook_url: docs/runbooks/RollcallSchedulerLagging.md

  - name: skipped runs, for each reason
    interval: 1m
    input_series:
      - series: rollcall_scheduler_skipped_runs_total{job="rollcall", instance="a:8500", reason="overrun"}
        values: 0+30x30
      - series: rollcall_scheduler_skipped_runs_total{job="rollcall", instance="a:8500", reason="saturated"}
        values: 0+60x30
      - series: rollcall_scheduler_skipped_runs_total{job="rollcall", instance="a:8500", reason="destination"}
        values: 0+120x30
      - series: rollcall_scheduler_skipped_runs_total{job="rollcall", instance="a:8500", reason="late"}
        values: 0+6x30
      # A reason that a later version may add is still reported.
      - series: rollcall_scheduler_skipped_runs_total{job="rollcall", instance="a:8500", reason="other"}
        values: 0+60x30
      # What is skipped on the way down is meant to be.
      - series: rollcall_scheduler_skipped_runs_total{job="rollcall", instance="a:8500", reason="shutdown"}
        values: 0+600x30
    alert_rule_test:
      - eval_time: 9m
        alertname: RollcallProbesSkipped
        exp_alerts: []
      - eval_time: 15m
        alertname: RollcallProbesSkipped
        exp_alerts:
          - exp_labels:
              job: rollcall
              instance: a:8500
              reason: overrun
              severity: warning
            exp_annotations:
              summary: Probes are being skipped.
              description: "The rollcall daemon a:8500 skips 0.500 runs per second (reason overrun: the previous run is still in progress)."
              runbook_url: docs/runbooks/RollcallProbesSkipped.md
          - exp_labels:
              job: rollcall
              instance: a:8500
              reason: saturated
              severity: warning
            exp_annotations:
              summary: Probes are being skipped.
              description: "The rollcall daemon a:8500 skips 1.000 runs per second (reason saturated: the limit on all probes in flight is reached)."
              runbook_url: docs/runbooks/RollcallProbesSkipped.md
          - exp_labels:
              job: rollcall
              instance: a:8500
              reason: destination
              severity: warning
            exp_annotations:
              summary: Probes are being skipped.
              description: "The rollcall daemon a:8500 skips 2.000 runs per second (reason destination: the limit on probes in flight to one host is reached)."
              runbook_url: docs/runbooks/RollcallProbesSkipped.md
          - exp_labels:
              job: rollcall
              instance: a:8500
              reason: late
              severity: warning
            exp_annotations:
              summary: Probes are being skipped.
              description: "The rollcall daemon a:8500 skips 0.100 runs per second (reason late: the daemon was too late to start them)."
              runbook_url: docs/runbooks/RollcallProbesSkipped.md
          - exp_labels:
              job: rollcall
              instance: a:8500
              reason: other
              severity: warning
            exp_annotations:
              summary: Probes are being skipped.
              description: "The rollcall daemon a:8500 skips 1.000 runs per second (reason other: see the runbook)."
              runbook_url: docs/runbooks/RollcallProbesSkipped.md

  - name: skipped runs that do not last, or belong to a shutdown
    interval: 1m
    input_series:
      - series: rollcall_scheduler_skipped_runs_total{job="rollcall", instance="a:8500", reason="late"}
        values: 0x5 200x25
      - series: rollcall_scheduler_skipped_runs_total{job="rollcall", instance="a:8500", reason="overrun"}
        values: 0x30
      - series: rollcall_scheduler_skipped_runs_total{job="rollcall", instance="a:8500", reason="shutdown"}
        values: 0+600x30
    alert_rule_test:
      - eval_time: 10m
        alertname: RollcallProbesSkipped
        exp_alerts: []
      - eval_time: 20m
        alertname: RollcallProbesSkipped
        exp_alerts: []

  - name: probe capacity
    interval: 1m
    input_series:
      # One limit holds for all protocols together: a uses 950 of 1000, b 700.
      - series: rollcall_probes_in_flight{job="rollcall", instance="a:8500", protocol="http"}
        values: 800x20
      - series: rollcall_probes_in_flight{job="rollcall", instance="a:8500", protocol="tcp"}
        values: 150x20
      - series: rollcall_probes_in_flight_limit{job="rollcall", instance="a:8500", protocol="any"}
        values: 1000x20
      - series: rollcall_probes_in_flight{job="rollcall", instance="b:8500", protocol="http"}
        values: 700x20
      - series: rollcall_probes_in_flight_limit{job="rollcall", instance="b:8500", protocol="any"}
        values: 1000x20
    alert_rule_test:
      - eval_time: 9m
        alertname: RollcallProbeCapacitySaturated
        exp_alerts: []
      - eval_time: 12m
        alertname: RollcallProbeCapacitySaturated
        exp_alerts:
          - exp_labels:
              job: rollcall
              instance: a:8500
              severity: warning
            exp_annotations:
              summary: The limit on probes in flight is nearly reached.
              description: "The rollcall daemon a:8500 has reached 95% of its limit on probes in flight; from 75% on, runs of failing checks are skipped."
              runbook_url: docs/runbooks/RollcallProbeCapacitySaturated.md

  # A missed scrape (minute 8) must not restart the wait.
  - name: reload failed
    interval: 1m
    input_series:
      - series: rollcall_config_last_reload_successful{job="rollcall", instance="a:8500"}
        values: 0 0 0 0 0 0 0 0 _ 0x12 1x10
      - series: rollcall_config_last_reload_successful{job="rollcall", instance="b:8500"}
        values: 1x30
    alert_rule_test:
      - eval_time: 9m
        alertname: RollcallConfigReloadFailed
        exp_alerts: []
      - eval_time: 11m
        alertname: RollcallConfigReloadFailed
        exp_alerts:
          - exp_labels:
              job: rollcall
              instance: a:8500
              severity: warning
            exp_annotations:
              summary: The last configuration reload failed.
              description: "The rollcall daemon a:8500 rejected its new configuration and keeps using the old one, or could not write the changes to disk."
              runbook_url: docs/runbooks/RollcallConfigReloadFailed.md
      - eval_time: 25m
        alertname: RollcallConfigReloadFailed
        exp_alerts: []

  - name: discovery source stopped
    interval: 1m
    input_series:
      - series: rollcall_discovery_last_success_timestamp_seconds{job="rollcall", instance="a:8500", source="etcd"}
        values: 0+60x10 600x40
      # Refreshed all the time, but 14 minutes old.
      - series: rollcall_discovery_last_success_timestamp_seconds{job="rollcall", instance="a:8500", source="files"}
        values: -840+60x50
      # Read once, at the start.
      - series: rollcall_discovery_last_success_timestamp_seconds{job="rollcall", instance="a:8500", source="config"}
        values: 0x50
    alert_rule_test:
      - eval_time: 30m
        alertname: RollcallDiscoveryFailing
        exp_alerts: []
      - eval_time: 31m
        alertname: RollcallDiscoveryFailing
        exp_alerts:
          - exp_labels:
              job: rollcall
              instance: a:8500
              source: etcd
              severity: warning
            exp_annotations:
              summary: A discovery source has stopped refreshing.
              description: "The rollcall daemon a:8500 last refreshed discovery source etcd 21m 0s ago; its targets may be out of date."
              runbook_url: docs/runbooks/RollcallDiscoveryFailing.md

  - name: a daemon without targets
    interval: 1m
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 3x5 0x25
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 0x30
      # Nothing healthy is not the same as nothing there.
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 0x30
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 3x30
    alert_rule_test:
      - eval_time: 20m
        alertname: RollcallNoTargets
        exp_alerts: []
      - eval_time: 21m
        alertname: RollcallNoTargets
        exp_alerts:
          - exp_labels:
              job: rollcall
              instance: a:8500
              severity: warning
            exp_annotations:
              summary: A rollcall daemon has no targets.
              description: "The rollcall daemon a:8500 has no targets to probe."
              runbook_url: docs/runbooks/RollcallNoTargets.md

  # The registry of a is emptied at minute 6, and with it go the series. b is not scraped any
  # more from minute 6 on, which is another matter.
  - name: a daemon without services
    interval: 1m
    input_series:
      - series: rollcall_build_info{job="rollcall", instance="a:8500", version="0.1.0", revision="unknown", rustversion="1.95.0"}
        values: 1x30
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 3x5 stale
      - series: rollcall_build_info{job="rollcall", instance="b:8500", version="0.1.0", revision="unknown", rustversion="1.95.0"}
        values: 1x5 stale
      - series: rollcall_targets{job="rollcall", instance="b:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 3x5 stale
      - series: rollcall_build_info{job="rollcall", instance="c:8500", version="0.1.0", revision="unknown", rustversion="1.95.0"}
        values: 1x30
      - series: rollcall_targets{job="rollcall", instance="c:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 3x30
    alert_rule_test:
      - eval_time: 20m
        alertname: RollcallNoTargets
        exp_alerts: []
      - eval_time: 21m
        alertname: RollcallNoTargets
        exp_alerts:
          - exp_labels:
              job: rollcall
              instance: a:8500
              severity: warning
            exp_annotations:
              summary: A rollcall daemon has no targets.
              description: "The rollcall daemon a:8500 has no targets to probe."
              runbook_url: docs/runbooks/RollcallNoTargets.md

  - name: series limit
    interval: 1m
    input_series:
      - series: rollcall_series_dropped_total{job="rollcall", instance="a:8500", metric="rollcall_target_info"}
        values: 0x10 30x30
      - series: rollcall_series_dropped_total{job="rollcall", instance="a:8500", metric="rollcall_target_healthy"}
        values: 0x40
    alert_rule_test:
      - eval_time: 10m
        alertname: RollcallSeriesLimitHit
        exp_alerts: []
      - eval_time: 12m
        alertname: RollcallSeriesLimitHit
        exp_alerts:
          - exp_labels:
              job: rollcall
              instance: a:8500
              metric: rollcall_target_info
              severity: warning
            exp_annotations:
              summary: Metrics are dropped because of the series limit.
              description: "The rollcall daemon a:8500 omits series of rollcall_target_info from its metrics because its series limit is reached."
              runbook_url: docs/runbooks/RollcallSeriesLimitHit.md
      - eval_time: 30m
        alertname: RollcallSeriesLimitHit
        exp_alerts: []

  - name: the watchdog barks without any data
    interval: 1m
    input_series: []
    alert_rule_test:
      - eval_time: 0m
        alertname: RollcallWatchdog
        exp_alerts:
          - exp_labels: &watchdog
              severity: none
              namespace: _watchdog
            exp_annotations: &watchdog_text
              summary: The alerting path works.
              description: "This alert always fires. It is meant for a dead man's switch outside this Prometheus and Alertmanager, which must raise the alarm when it stops arriving."
              runbook_url: docs/runbooks/RollcallWatchdog.md
      - eval_time: 30m
        alertname: RollcallWatchdog
        exp_alerts:
          - exp_labels: *watchdog
            exp_annotations: *watchdog_text
