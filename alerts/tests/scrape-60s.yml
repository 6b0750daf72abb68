# No alert for a healthy check, and an alert for a broken one, with a scrape every 60 s.
# Rules are evaluated slightly more often, so that they see samples of every age, the oldest
# first. Each test lists all alerts that fired at any time. (RollcallDown is left out: there
# is no `up` here.)

rule_files:
  - ../rollcall.rules.yml
  - ../rollcall.alerts.yml

evaluation_interval: 59s

group_eval_order:
  - rollcall-checks.rules
  - rollcall-slo.rules
  - rollcall-slo-30d.rules
  - rollcall-slo.alerts
  - rollcall-annotations.rules
  - rollcall-checks.alerts
  - rollcall-trends.alerts
  - rollcall-daemon.alerts
  - rollcall-operation.alerts

tests:
  - name: checks that are probed on time
    interval: 60s
    input_series:
      - series: rollcall_target_last_probe_timestamp_seconds{job="rollcall", instance="a:8500", check="http", service_name="fast", protocol="http", target="fast-1"}
        values: -1+60x30
      - series: rollcall_check_interval_seconds{job="rollcall", instance="a:8500", check="http", service_name="fast", protocol="http"}
        values: 1x30
      - series: rollcall_check_timeout_seconds{job="rollcall", instance="a:8500", check="http", service_name="fast", protocol="http"}
        values: 1x30
      - series: rollcall_target_consecutive_failures{job="rollcall", instance="a:8500", check="http", service_name="fast", protocol="http", target="fast-1"}
        values: 0x30
      - series: rollcall_target_last_probe_timestamp_seconds{job="rollcall", instance="a:8500", check="http", service_name="default", protocol="http", target="default-1"}
        values: -5+60x30
      - series: rollcall_check_interval_seconds{job="rollcall", instance="a:8500", check="http", service_name="default", protocol="http"}
        values: 10x30
      - series: rollcall_check_timeout_seconds{job="rollcall", instance="a:8500", check="http", service_name="default", protocol="http"}
        values: 5x30
      - series: rollcall_target_consecutive_failures{job="rollcall", instance="a:8500", check="http", service_name="default", protocol="http", target="default-1"}
        values: 0x30
      - series: rollcall_target_last_probe_timestamp_seconds{job="rollcall", instance="a:8500", check="http", service_name="daily", protocol="http", target="daily-1"}
        values: -80000x30
      - series: rollcall_check_interval_seconds{job="rollcall", instance="a:8500", check="http", service_name="daily", protocol="http"}
        values: 86400x30
      - series: rollcall_check_timeout_seconds{job="rollcall", instance="a:8500", check="http", service_name="daily", protocol="http"}
        values: 5x30
      - series: rollcall_target_consecutive_failures{job="rollcall", instance="a:8500", check="http", service_name="daily", protocol="http", target="daily-1"}
        values: 0x30
      # The daemon's clock is ten minutes behind.
      - series: rollcall_target_last_probe_timestamp_seconds{job="rollcall", instance="a:8500", check="http", service_name="skewed", protocol="http", target="skewed-1"}
        values: -600+60x30
      - series: rollcall_check_interval_seconds{job="rollcall", instance="a:8500", check="http", service_name="skewed", protocol="http"}
        values: 10x30
      - series: rollcall_check_timeout_seconds{job="rollcall", instance="a:8500", check="http", service_name="skewed", protocol="http"}
        values: 5x30
      - series: rollcall_target_consecutive_failures{job="rollcall", instance="a:8500", check="http", service_name="skewed", protocol="http", target="skewed-1"}
        values: 0x30
      # A program that runs for nine minutes delays its next run.
      - series: rollcall_target_last_probe_timestamp_seconds{job="rollcall", instance="a:8500", check="exec", service_name="backup", protocol="exec", target="backup-1"}
        values: 0x8 540x8 1080x8 1620x8
      - series: rollcall_check_interval_seconds{job="rollcall", instance="a:8500", check="exec", service_name="backup", protocol="exec"}
        values: 10x30
      - series: rollcall_check_timeout_seconds{job="rollcall", instance="a:8500", check="exec", service_name="backup", protocol="exec"}
        values: 600x30
      - series: rollcall_target_consecutive_failures{job="rollcall", instance="a:8500", check="exec", service_name="backup", protocol="exec", target="backup-1"}
        values: 0x30
      # Critical, and probed every sixteenth interval.
      - series: rollcall_target_last_probe_timestamp_seconds{job="rollcall", instance="a:8500", check="http", service_name="dead", protocol="http", target="dead-1"}
        values: 0x15 960x16
      - series: rollcall_check_interval_seconds{job="rollcall", instance="a:8500", check="http", service_name="dead", protocol="http"}
        values: 60x30
      - series: rollcall_check_timeout_seconds{job="rollcall", instance="a:8500", check="http", service_name="dead", protocol="http"}
        values: 5x30
      - series: rollcall_target_consecutive_failures{job="rollcall", instance="a:8500", check="http", service_name="dead", protocol="http", target="dead-1"}
        values: 50x30
      # The last heartbeat, and the last change of what the alias follows, are long ago.
      - series: rollcall_target_last_probe_timestamp_seconds{job="rollcall", instance="a:8500", check="ttl", service_name="cron", protocol="ttl", target="cron-1"}
        values: -9000x30
      - series: rollcall_check_interval_seconds{job="rollcall", instance="a:8500", check="ttl", service_name="cron", protocol="ttl"}
        values: 10x30
      - series: rollcall_check_timeout_seconds{job="rollcall", instance="a:8500", check="ttl", service_name="cron", protocol="ttl"}
        values: 0x30
      - series: rollcall_target_consecutive_failures{job="rollcall", instance="a:8500", check="ttl", service_name="cron", protocol="ttl", target="cron-1"}
        values: 0x30
      - series: rollcall_target_last_probe_timestamp_seconds{job="rollcall", instance="a:8500", check="alias", service_name="proxy", protocol="alias", target="proxy-1"}
        values: -9000x30
      - series: rollcall_check_interval_seconds{job="rollcall", instance="a:8500", check="alias", service_name="proxy", protocol="alias"}
        values: 10x30
      - series: rollcall_check_timeout_seconds{job="rollcall", instance="a:8500", check="alias", service_name="proxy", protocol="alias"}
        values: 0x30
      - series: rollcall_target_consecutive_failures{job="rollcall", instance="a:8500", check="alias", service_name="proxy", protocol="alias", target="proxy-1"}
        values: 0x30
    promql_expr_test:
      - expr: group without (alertstate) (count_over_time(ALERTS{alertstate="firing", alertname!~"RollcallWatchdog|RollcallDown"}[1d]))
        eval_time: 30m
        exp_samples: []

  - name: checks whose probes have stopped
    interval: 60s
    input_series:
      - series: rollcall_target_last_probe_timestamp_seconds{job="rollcall", instance="a:8500", check="http", service_name="fast", protocol="http", target="fast-1"}
        values: 0x30
      - series: rollcall_check_interval_seconds{job="rollcall", instance="a:8500", check="http", service_name="fast", protocol="http"}
        values: 1x30
      - series: rollcall_check_timeout_seconds{job="rollcall", instance="a:8500", check="http", service_name="fast", protocol="http"}
        values: 1x30
      - series: rollcall_target_consecutive_failures{job="rollcall", instance="a:8500", check="http", service_name="fast", protocol="http", target="fast-1"}
        values: 0x30
      - series: rollcall_target_last_probe_timestamp_seconds{job="rollcall", instance="a:8500", check="http", service_name="hourly", protocol="http", target="hourly-1"}
        values: -18000x30
      - series: rollcall_check_interval_seconds{job="rollcall", instance="a:8500", check="http", service_name="hourly", protocol="http"}
        values: 3600x30
      - series: rollcall_check_timeout_seconds{job="rollcall", instance="a:8500", check="http", service_name="hourly", protocol="http"}
        values: 5x30
      - series: rollcall_target_consecutive_failures{job="rollcall", instance="a:8500", check="http", service_name="hourly", protocol="http", target="hourly-1"}
        values: 0x30
      - series: rollcall_target_last_probe_timestamp_seconds{job="rollcall", instance="a:8500", check="http", service_name="dead", protocol="http", target="dead-1"}
        values: 0x30
      - series: rollcall_check_interval_seconds{job="rollcall", instance="a:8500", check="http", service_name="dead", protocol="http"}
        values: 10x30
      - series: rollcall_check_timeout_seconds{job="rollcall", instance="a:8500", check="http", service_name="dead", protocol="http"}
        values: 5x30
      - series: rollcall_target_consecutive_failures{job="rollcall", instance="a:8500", check="http", service_name="dead", protocol="http", target="dead-1"}
        values: 50x30
    promql_expr_test:
      - expr: group without (alertstate) (count_over_time(ALERTS{alertstate="firing", alertname!~"RollcallWatchdog|RollcallDown"}[1d]))
        eval_time: 8m
        exp_samples:
          - labels: '{alertname="RollcallProbesStalled", job="rollcall", check="http", service_name="fast", severity="critical"}'
            value: 1
          - labels: '{alertname="RollcallProbesStalled", job="rollcall", check="http", service_name="hourly", severity="critical"}'
            value: 1
          - labels: '{alertname="RollcallProbesStalled", job="rollcall", check="http", service_name="dead", severity="critical"}'
            value: 1

  - name: one failed probe of a check that is seldom probed does not page, three do
    interval: 60s
    input_series:
      - series: rollcall_probes_total{job="rollcall", instance="a:8500", check="http", service_name="once", protocol="http", target="once-1"}
        values: 0x9 1x9 2x20
      - series: rollcall_probe_failures_total{job="rollcall", instance="a:8500", check="http", service_name="once", protocol="http", target="once-1"}
        values: 0x19 1x20
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="once"}
        values: 0.99x40
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="http", service_name="once"}
        values: 1x40
      - series: rollcall_probes_total{job="rollcall", instance="a:8500", check="http", service_name="thrice", protocol="http", target="thrice-1"}
        values: 0x9 1x9 2x3 3x3 4x12
      - series: rollcall_probe_failures_total{job="rollcall", instance="a:8500", check="http", service_name="thrice", protocol="http", target="thrice-1"}
        values: 0x19 1x3 2x3 3x12
      - series: rollcall_check_slo_objective_ratio{job="rollcall", instance="a:8500", check="http", service_name="thrice"}
        values: 0.99x40
      - series: rollcall_check_slo_configured{job="rollcall", instance="a:8500", check="http", service_name="thrice"}
        values: 1x40
    promql_expr_test:
      - expr: group without (alertstate) (count_over_time(ALERTS{alertstate="firing", alertname!~"RollcallWatchdog|RollcallDown"}[1d]))
        eval_time: 40m
        exp_samples:
          - labels: '{alertname="RollcallErrorBudgetBurn", job="rollcall", check="http", service_name="thrice", severity="critical", long="1h", short="5m"}'
            value: 1

  - name: targets without a verdict, or with a stale one, are not down
    interval: 60s
    input_series:
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="starting", protocol="http", state="passing"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="starting", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="starting", protocol="http", state="unknown"}
        values: 5x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="stale", protocol="http", state="passing"}
        values: 0x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="stale", protocol="http", state="critical"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="stale", protocol="http", state="stale"}
        values: 5x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="down", protocol="http", state="passing"}
        values: 1x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="down", protocol="http", state="critical"}
        values: 2x10
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="down", protocol="http", state="unknown"}
        values: 5x10
    promql_expr_test:
      - expr: group without (alertstate) (count_over_time(ALERTS{alertstate="firing", alertname!~"RollcallWatchdog|RollcallDown"}[1d]))
        eval_time: 10m
        exp_samples:
          - labels: '{alertname="RollcallCheckDown", job="rollcall", check="http", service_name="down", protocol="http", severity="critical"}'
            value: 1
          - labels: '{alertname="RollcallCheckUnknown", job="rollcall", check="http", service_name="stale", protocol="http", severity="warning"}'
            value: 1

  - name: changes of state count once, however many daemons see them
    interval: 60s
    input_series:
      - series: rollcall_target_state_changes_total{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="restarted"}
        values: 1x5 2x1 3x40
      - series: rollcall_target_state_changes_total{job="rollcall", instance="b:8500", check="http", service_name="web", protocol="http", target="restarted"}
        values: 1x5 2x1 3x40
      - series: rollcall_target_state_changes_total{job="rollcall", instance="c:8500", check="http", service_name="web", protocol="http", target="restarted"}
        values: 1x5 2x1 3x40
      - series: rollcall_target_state_changes_total{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="five"}
        values: 1x31 2+1x4 6x10
      - series: rollcall_target_state_changes_total{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="six"}
        values: 1x31 2+1x5 7x10
    promql_expr_test:
      - expr: group without (alertstate) (count_over_time(ALERTS{alertstate="firing", alertname!~"RollcallWatchdog|RollcallDown"}[1d]))
        eval_time: 40m
        exp_samples:
          - labels: '{alertname="RollcallTargetFlapping", job="rollcall", check="http", service_name="web", protocol="http", target="six", severity="warning"}'
            value: 1

  - name: latency is judged by real durations, not by the bounds of a bucket
    interval: 60s
    input_series:
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="a:8500", check="http", service_name="steady", protocol="http", le="1.0"}
        values: 0+0x20
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="a:8500", check="http", service_name="steady", protocol="http", le="2.5"}
        values: 0+3x20
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="a:8500", check="http", service_name="steady", protocol="http", le="+Inf"}
        values: 0+3x20
      - series: rollcall_check_timeout_seconds{job="rollcall", instance="a:8500", check="http", service_name="steady", protocol="http"}
        values: 3x20
      - series: rollcall_target_last_probe_duration_seconds{job="rollcall", instance="a:8500", check="http", service_name="steady", protocol="http", target="steady-1"}
        values: 1.1x20
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="a:8500", check="http", service_name="slow", protocol="http", le="1.0"}
        values: 0+0x20
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="a:8500", check="http", service_name="slow", protocol="http", le="2.5"}
        values: 0+3x20
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="a:8500", check="http", service_name="slow", protocol="http", le="+Inf"}
        values: 0+3x20
      - series: rollcall_check_timeout_seconds{job="rollcall", instance="a:8500", check="http", service_name="slow", protocol="http"}
        values: 3x20
      - series: rollcall_target_last_probe_duration_seconds{job="rollcall", instance="a:8500", check="http", service_name="slow", protocol="http", target="slow-1"}
        values: 2.45x20
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="a:8500", check="ttl", service_name="cron", protocol="ttl", le="0.005"}
        values: 0+1x20
      - series: rollcall_probe_duration_seconds_bucket{job="rollcall", instance="a:8500", check="ttl", service_name="cron", protocol="ttl", le="+Inf"}
        values: 0+1x20
      - series: rollcall_check_timeout_seconds{job="rollcall", instance="a:8500", check="ttl", service_name="cron", protocol="ttl"}
        values: 0x20
    promql_expr_test:
      - expr: group without (alertstate) (count_over_time(ALERTS{alertstate="firing", alertname!~"RollcallWatchdog|RollcallDown"}[1d]))
        eval_time: 20m
        exp_samples:
          - labels: '{alertname="RollcallProbeLatencyHigh", job="rollcall", check="http", service_name="slow", protocol="http", severity="warning"}'
            value: 1

  - name: trouble that a single scrape sees
    interval: 60s
    input_series:
      - series: up{job="rollcall", instance="a:8500"}
        values: 1x5 0 1x20
      - series: rollcall_abstaining{job="rollcall", instance="a:8500"}
        values: 0x5 1 0x20
      - series: rollcall_checks_flapping{job="rollcall", instance="a:8500"}
        values: 0x5 1 0x20
      - series: rollcall_checks_stale{job="rollcall", instance="a:8500"}
        values: 0x5 1 0x20
      - series: rollcall_deregistrations_held{job="rollcall", instance="a:8500"}
        values: 0x5 1 0x20
      - series: rollcall_config_last_reload_successful{job="rollcall", instance="a:8500"}
        values: 1x5 0 1x20
      - series: rollcall_probes_in_flight{job="rollcall", instance="a:8500"}
        values: 0x5 10 0x20
      - series: rollcall_probes_in_flight_limit{job="rollcall", instance="a:8500"}
        values: 10x25
      - series: rollcall_blocking_queries{job="rollcall", instance="a:8500"}
        values: 0x5 10 0x20
      - series: rollcall_blocking_queries_limit{job="rollcall", instance="a:8500"}
        values: 10x25
      - series: rollcall_scheduler_skipped_runs_total{job="rollcall", instance="a:8500", reason="late"}
        values: 0x5 1x20
      - series: rollcall_scheduler_lag_seconds_bucket{job="rollcall", instance="a:8500", le="0.5"}
        values: 0x25
      - series: rollcall_scheduler_lag_seconds_bucket{job="rollcall", instance="a:8500", le="1.0"}
        values: 0x5 1x20
      - series: rollcall_scheduler_lag_seconds_bucket{job="rollcall", instance="a:8500", le="+Inf"}
        values: 0x5 1x20
      - series: rollcall_discovery_last_success_timestamp_seconds{job="rollcall", instance="a:8500", source="files"}
        values: -600+60x25
      - series: rollcall_probe_inconclusive_total{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", reason="internal"}
        values: 0x5 1x20
      - series: rollcall_probe_duration_seconds_count{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http"}
        values: 0x5 1x20
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="passing"}
        values: 1x5 0 1x20
      - series: rollcall_targets{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", state="critical"}
        values: 0x5 1 0x20
      - series: rollcall_target_healthy{job="rollcall", instance="a:8500", check="http", service_name="web", protocol="http", target="web-1"}
        values: 1x5 0 1x20
    promql_expr_test:
      - expr: group without (alertstate) (count_over_time(ALERTS{alertstate="firing", alertname!~"RollcallWatchdog|RollcallDown"}[1d]))
        eval_time: 25m
        exp_samples: []

  - name: a daemon that keeps abstaining, with one scrape missing
    interval: 60s
    input_series:
      - series: rollcall_abstaining{job="rollcall", instance="a:8500"}
        values: 1x1 _ 1x3
    promql_expr_test:
      - expr: group without (alertstate) (count_over_time(ALERTS{alertstate="firing", alertname!~"RollcallWatchdog|RollcallDown"}[1d]))
        eval_time: 3m
        exp_samples:
          - labels: '{alertname="RollcallAbstaining", job="rollcall", instance="a:8500", severity="critical"}'
            value: 1

  - name: a daemon whose writes to etcd keep failing, and one with a single burst of errors
    interval: 60s
    input_series:
      - series: rollcall_cluster_sync_errors_total{job="rollcall", instance="a:8500"}
        values: 0+60x10
      - series: rollcall_cluster_sync_errors_total{job="rollcall", instance="b:8500"}
        values: 0x2 500x8
    promql_expr_test:
      - expr: group without (alertstate) (count_over_time(ALERTS{alertstate="firing", alertname!~"RollcallWatchdog|RollcallDown"}[1d]))
        eval_time: 10m
        exp_samples:
          - labels: '{alertname="RollcallClusterDisconnected", job="rollcall", instance="a:8500", severity="critical"}'
            value: 1
